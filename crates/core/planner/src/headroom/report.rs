//! Reports the headroom, which is spare capacity that is kept free, and the cost of the machines that run only to
//! provide it.

use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::{Reason, Vocabulary};
use crate::report::{InstanceReport, Report};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::kube::PODS;
use ostler_model::{LaunchCause, OfferingId, PoolRef, Price, pluralize};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::types::KeepReason as KubeKeepReason;
use ostler_scaling::ray::types::KeepReason;
use serde::{Deserialize, Serialize};

/// The most shapes that a summary names. Further ones are shown as an ellipsis.
const NAMED_SHAPES_MAX: usize = 3;

/// The headroom of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadroomReport {
    /// The slots to keep free. A slot is room for one task or pod.
    #[serde(rename = "places")]
    pub slots: Vec<HeadroomSlots>,
    /// How many machines are running or starting only for headroom. Free room on other machines costs nothing extra.
    pub machines: u64,
    /// The total price of those machines per hour.
    pub price: Price,
}

/// A number of headroom slots of the same shape.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadroomSlots {
    /// The resources of one slot, formatted for display.
    pub shape: String,
    pub count: u64,
    /// The pool whose `headroom` setting asks for the slots. `None` for `headroom: auto`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<PoolRef>,
}

impl HeadroomReport {
    /// A summary such as `Headroom: 2 × {CPU: 4}, with 1 spare node for 0.42 per hour`.
    pub fn text(&self, vocabulary: Vocabulary) -> String {
        let slots = self.slots_text();
        if slots.is_none() && self.machines == 0 {
            return "Headroom: none, because demand has not grown often enough".to_string();
        }

        let slots = slots.unwrap_or_else(|| "none".to_string());
        let spares = pluralize(self.machines, &format!("spare {}", vocabulary.node()));
        let cost = if self.price.is_zero() { String::new() } else { format!(" for {} per hour", self.price) };
        format!("Headroom: {slots}, with {spares}{cost}")
    }

    /// The slots as text, such as `2 × {CPU: 4} + 1 × {GPU: 1}`. `None` if there are none.
    pub fn slots_text(&self) -> Option<String> {
        let mut parts: Vec<String> = self
            .slots
            .iter()
            .take(NAMED_SHAPES_MAX)
            .map(|slots| format!("{} × {}", slots.count, slots.shape))
            .collect();
        if self.slots.len() > NAMED_SHAPES_MAX {
            parts.push("…".to_string());
        }
        (!parts.is_empty()).then(|| parts.join(" + "))
    }
}

impl Report {
    /// Adds up the number and the price of the spare machines. The report's instances must already be filled in.
    pub(crate) fn sum_headroom_cost(&mut self) {
        let Some(mut headroom) = self.headroom.take() else { return };
        for instance in self.instances.iter().filter(|instance| is_only_for_headroom(instance)) {
            headroom.machines += 1;
            headroom.price += self.price_of(&instance.offering);
        }
        self.headroom = Some(headroom);
    }
}

fn is_only_for_headroom(instance: &InstanceReport) -> bool {
    use StateName::{Allocated, Installing, Queued, Requested};

    match (instance.kept, &instance.reason) {
        // Ray's policy gives its reason in `kept`, and that of Kubernetes in `reason`.
        (Some(KeepReason::Headroom), _) | (_, Some(Reason::NodeKept { why: KubeKeepReason::Headroom })) => {
            true
        }
        (Some(KeepReason::NeededByDemand | KeepReason::NeededByExplicitRequest), _) => false,
        // A starting machine counts if it was launched for headroom.
        _ => {
            instance.launched_for == Some(LaunchCause::Headroom)
                && matches!(instance.state, Queued | Requested | Allocated | Installing)
        }
    }
}

/// Adds the headroom section to the report, if any headroom is configured. The section lists the slots of the pools,
/// and then `auto_slots`: the formatted shapes and the counts that `headroom: auto` has chosen.
pub(crate) fn add_to_report(draft: &mut Draft<'_>, auto_slots: impl Iterator<Item = (String, u64)>) {
    let policy = &draft.snapshot.policy;

    let mut slots = Vec::new();
    for configured in policy.pool_headroom().iter().filter(|configured| configured.count > 0) {
        // Every pod takes one of a node's `pods`, which is not worth showing.
        let mut resources = configured.shape.clone();
        resources.0.remove(PODS);
        let shape = Vocabulary::from_policy(policy).resources(&resources);
        slots.push(HeadroomSlots {
            shape,
            count: configured.count.into(),
            pool: Some(configured.pool.clone()),
        });
    }
    slots.extend(auto_slots.map(|(shape, count)| HeadroomSlots { shape, count, pool: None }));

    if policy.auto_headroom.is_some() || !slots.is_empty() {
        draft.report.headroom = Some(HeadroomReport { slots, machines: 0, price: Price::ZERO });
    }
}

/// Warns that a pool cannot provide `missing` of its slots. `why` has a reason for the pool, or for each of its
/// offerings (kinds of machine).
pub(crate) fn warn_of_shortfall(draft: &mut Draft<'_>, missing: u64, why: &[(OfferingId, Unfit)]) {
    if let Some((offering, _)) = why.first() {
        draft.warn(
            Subject::Pool(offering.as_str().into()),
            Reason::HeadroomShort { missing, why: why.to_vec() },
        );
    }
}
