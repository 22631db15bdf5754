//! How the machines of a simulated pool behave: its `template`, as for the provider type `kwok`.

use crate::configuration::OfferingConfig;
use crate::reader::quantity::with_unit;
use crate::reader::value::Text;
use ostler_model::kube::Taint;
use ostler_model::{FailureClass, Millis, Resources};
use serde_json::Value as Json;
use std::sync::Arc;

/// How machines behave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Habits {
    /// Time from a machine that is running to its node.
    pub boot: Millis,
    /// Time from then until the startup taints are gone.
    pub startup: Millis,
    /// Nodes never become ready.
    pub never_ready: bool,
    /// What nodes have where that is not what the pool says.
    pub allocatable: Resources,
    /// Taints of each node, where they are not those of the pool.
    pub taints: Option<Vec<Taint>>,
    /// Launches fail with this error.
    pub refuse: Option<FailureClass>,
    /// Launches fail once there are so many machines.
    pub stock: Option<usize>,
    /// So many machines are removed by somebody before they are listed.
    pub fleeting: u32,
}

impl Default for Habits {
    fn default() -> Self {
        let (boot, startup) = (Millis::secs(1), Millis(0));
        Self {
            boot,
            startup,
            never_ready: false,
            allocatable: Resources::default(),
            taints: None,
            refuse: None,
            stock: None,
            fleeting: 0,
        }
    }
}

impl Habits {
    /// From a template that has been checked.
    pub(super) fn of(offering: &OfferingConfig) -> Self {
        let template = &offering.template;
        let text = |key| template.get(key).and_then(Json::as_str);
        let span = |key| {
            let span = crate::parse_duration(text(key)?).ok()?;
            u64::try_from(span.as_millis()).ok().map(Millis)
        };
        let classes =
            [FailureClass::OutOfCapacity, FailureClass::Quota, FailureClass::Denied, FailureClass::Transient];
        let usual = Self::default();
        Self {
            boot: span("boot").unwrap_or(usual.boot),
            startup: span("startup").unwrap_or(usual.startup),
            never_ready: template.get("never_ready").and_then(Json::as_bool).unwrap_or_default(),
            allocatable: resources(template.get("allocatable")),
            taints: template.get("taints").and_then(Json::as_array).map(|taints| {
                taints.iter().filter_map(Json::as_str).filter_map(<Taint as Text>::parse).collect()
            }),
            refuse: classes.into_iter().find(|class| Some(class.code()) == text("refuse")),
            ..usual
        }
    }
}

fn resources(amounts: Option<&Json>) -> Resources {
    let amount = |(name, amount): (&String, &Json)| {
        let text = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
        Some((Arc::from(name.as_str()), with_unit(&text)?))
    };
    Resources(amounts.and_then(Json::as_object).into_iter().flatten().filter_map(amount).collect())
}
