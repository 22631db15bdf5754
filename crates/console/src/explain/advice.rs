//! What would change an answer, where that depends on more than the code of its reason.

use super::Because;
use ostler_packing::decision::Unfit;
use ostler_packing::ray::problem::Keep;
use ostler_planner::{DemandReport, InstanceReport, NodeStays, Reason};

impl Because {
    /// With what would let this node go.
    pub(super) fn of_node(self, record: Option<&InstanceReport>) -> Self {
        let advice = record.and_then(|record| match &record.reason {
            Some(Reason::NodeKept { why }) => kubernetes_node(why),
            Some(_) => None,
            None => node(record.kept?),
        });
        Self { advice: advice.unwrap_or(self.advice), ..self }
    }

    /// With the smallest change that would let this demand run.
    pub(super) fn of_demand(self, demand: Option<&DemandReport>) -> Self {
        let unfits = demand.into_iter().flat_map(|demand| &demand.why);
        let smallest = unfits.filter_map(|(_, unfit)| pool(unfit)).min();
        Self { advice: smallest.map_or(self.advice, |(_, advice)| advice), ..self }
    }
}

const MINIMUM: &str = "It can go if you lower the minimum of its pool.";

const fn node(why: Keep) -> Option<&'static str> {
    Some(match why {
        Keep::Busy => "It can go once its tasks and actors have ended and the idle timeout has passed.",
        Keep::NeededByFloor => "It can go if you ask for less with `request_resources`.",
        Keep::Min => MINIMUM,
        Keep::NotIdleLongEnough => "It goes sooner with a shorter idle timeout.",
        Keep::NoTimeout => "It can go if you set an idle timeout.",
        Keep::Kept | Keep::Counted => {
            "It can go once the scheduler requests fewer workers and does not keep this one."
        }
        _ => return None,
    })
}

const fn kubernetes_node(why: &NodeStays) -> Option<&'static str> {
    Some(match why {
        NodeStays::Min => MINIMUM,
        NodeStays::Headroom => "It can go if you configure less headroom.",
        NodeStays::Used { .. } => {
            "It can go once its utilization is below the threshold and its pods fit on other nodes."
        }
        NodeStays::NoPlace { .. } | NodeStays::Due { .. } => {
            "It can go once that pod ends or another node has room for it."
        }
        NodeStays::Blocked { .. } => "It can go once that pod ends or may be evicted.",
        NodeStays::PendingPod { .. } => "It can go once that pod is scheduled or deleted.",
        NodeStays::NotLongEnough => "It goes sooner with a shorter `scale_down.unneeded`.",
        NodeStays::DrainBudget => "It goes sooner with a larger disruption budget.",
        NodeStays::Held => "It can go if you remove the annotation.",
        NodeStays::Off => "It can go if you enable scale-down.",
        _ => return None,
    })
}

/// How large the change is, and the change.
const fn pool(unfit: &Unfit) -> Option<(u8, &'static str)> {
    Some(match unfit {
        Unfit::BackingOff => {
            (0, "Ostler tries again after the backoff. Another pool that fits would take over at once.")
        }
        Unfit::PoolAtMax { .. } | Unfit::TotalAtMax { .. } | Unfit::GroupAtMax { .. } => {
            (1, "It can run if you raise that maximum, or once other work ends.")
        }
        Unfit::Taint { .. } => (2, "Let it tolerate the taint, or add a pool without it."),
        Unfit::Labels | Unfit::NodeSelector { .. } => {
            (3, "Change its selector, or add a pool with those labels.")
        }
        Unfit::TooLarge { .. } | Unfit::TakenByDaemons { .. } => {
            (4, "Request less, or add a pool with machines that are large enough.")
        }
        _ => return None,
    })
}
