//! How the simulated machines of an offering (one kind of machine in a pool) behave. In a scenario file of the
//! simulator, that is the `template` of a pool, which has the same settings as for the `kwok` provider.

use crate::configuration::OfferingConfig;
use crate::reader::quantity::parse_with_unit;
use crate::reader::value::Text;
use ostler_model::kube::Taint;
use ostler_model::{FailureClass, Millis, Resources};
use serde_json::Value as Json;
use std::sync::Arc;

/// The behaviour of the simulated machines of one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MachineBehaviour {
    /// The time from when a machine is running until it joins the cluster as a node.
    pub boot: Millis,
    /// The time from when the node joins until its startup taints are removed.
    pub startup: Millis,
    /// Nodes never become ready.
    pub never_ready: bool,
    /// The resources that nodes report where these differ from what the pool declares.
    pub allocatable: Resources,
    /// The taints of each node. `None` means those of the pool.
    pub taints: Option<Vec<Taint>>,
    /// If set, launches fail with this error.
    pub refuse: Option<FailureClass>,
    /// Launches fail once this many machines exist. `None` means no limit.
    pub stock: Option<usize>,
    /// This many of the next machines are deleted by a third party before the provider's list of machines ever shows
    /// them.
    pub vanishing_count: u32,
}

impl Default for MachineBehaviour {
    fn default() -> Self {
        Self {
            boot: Millis::secs(1),
            startup: Millis(0),
            never_ready: false,
            allocatable: Resources::default(),
            taints: None,
            refuse: None,
            stock: None,
            vanishing_count: 0,
        }
    }
}

impl MachineBehaviour {
    /// Reads the behaviour from the template of an offering. The template has already been validated, so errors are
    /// ignored.
    pub(super) fn from_offering(offering: &OfferingConfig) -> Self {
        let template = &offering.template;
        let failure_classes =
            [FailureClass::OutOfCapacity, FailureClass::Quota, FailureClass::Denied, FailureClass::Transient];
        let defaults = Self::default();
        Self {
            boot: parse_millis(&template["boot"]).unwrap_or(defaults.boot),
            startup: parse_millis(&template["startup"]).unwrap_or(defaults.startup),
            never_ready: template["never_ready"].as_bool().unwrap_or_default(),
            allocatable: parse_resources(&template["allocatable"]),
            taints: parse_taints(&template["taints"]),
            refuse: failure_classes.into_iter().find(|class| template["refuse"] == class.code()),
            ..defaults
        }
    }
}

fn parse_millis(value: &Json) -> Option<Millis> {
    let duration = crate::parse_duration(value.as_str()?).ok()?;
    u64::try_from(duration.as_millis()).ok().map(Millis)
}

fn parse_taints(value: &Json) -> Option<Vec<Taint>> {
    Some(value.as_array()?.iter().filter_map(Json::as_str).filter_map(<Taint as Text>::parse).collect())
}

fn parse_resources(value: &Json) -> Resources {
    let mut resources = Resources::default();
    for (name, amount) in value.as_object().into_iter().flatten() {
        let text = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
        if let Some(quantity) = parse_with_unit(&text) {
            resources.0.insert(Arc::from(name.as_str()), quantity);
        }
    }
    resources
}
