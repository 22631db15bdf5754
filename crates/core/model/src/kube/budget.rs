//! Drain budgets, which limit how many nodes Ostler drains, like Karpenter's NodePool disruption budgets.

use crate::calendar::Window;
use crate::cause::RemovalCause;
use crate::label::Labels;
use crate::time::{Millis, Timestamp};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A limit on the number of drains, either at the same time or within a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainBudget {
    /// How many nodes may be drained.
    pub nodes: NodeAllowance,
    /// If set, the limit applies separately to each value of this label, such as `topology.kubernetes.io/zone`.
    pub per: Option<Arc<str>>,
    /// The reasons that the budget limits. An empty set means all reasons. Empty nodes count against the budget only if
    /// it covers [`DrainReason::Empty`].
    pub reasons: BTreeSet<DrainReason>,
    /// When the budget applies. An empty list means always.
    pub windows: Vec<Window>,
    /// If set, the budget counts the drains that began within this period, instead of those in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Millis>,
    /// Restricts the budget to nodes with these labels.
    #[serde(default, skip_serializing_if = "super::cost::is_default")]
    pub labels: Labels,
}

/// The categories of removal causes that a budget can select.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrainReason {
    /// The node runs only DaemonSet pods.
    Empty,
    /// The node's pods fit on other or cheaper nodes.
    Underused,
    /// The node was launched with an older configuration of its pool, or has reached its maximum age.
    Outdated,
    /// There are more nodes than the maximum.
    OverMax,
    /// The node has not been ready for too long, or is broken.
    Unready,
}

/// The number of nodes that a budget allows to be drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeAllowance {
    Count(u32),
    /// A percentage of the nodes, rounded up.
    Percent(u32),
}

/// A recent drain, for budgets with [`DrainBudget::within`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecentDrain {
    /// When the drain began.
    pub at: Timestamp,
    /// Why the node was removed.
    pub reason: DrainReason,
    /// The labels of the node that budgets select or group by.
    pub labels: Labels,
}

impl DrainBudget {
    /// Whether an earlier drain still counts against this budget.
    pub fn counts(&self, drain: &RecentDrain, now: Timestamp) -> bool {
        self.covers(drain.reason)
            && self.selects(&drain.labels)
            && self.within.is_some_and(|span| now.since(drain.at) < span)
    }

    /// Whether one of the budget's windows is open at `now`, or it has none.
    pub fn applies_at(&self, now: Timestamp) -> bool {
        self.windows.is_empty() || self.windows.iter().any(|window| window.contains(now))
    }

    /// Whether the budget applies to a node with these labels.
    pub fn selects(&self, labels: &Labels) -> bool {
        self.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Whether the budget limits drains for this reason.
    pub fn covers(&self, reason: DrainReason) -> bool {
        self.reasons.is_empty() || self.reasons.contains(&reason)
    }
}

impl NodeAllowance {
    /// How many out of `nodes` may be drained. A percentage is rounded up, so 10% of 3 nodes allows one drain.
    pub const fn resolve(self, nodes: u64) -> u64 {
        match self {
            Self::Count(count) => count as u64,
            Self::Percent(percent) => nodes.saturating_mul(percent as u64).div_ceil(100),
        }
    }

    pub const fn is_zero(self) -> bool {
        matches!(self, Self::Count(0) | Self::Percent(0))
    }
}

impl From<RemovalCause> for DrainReason {
    fn from(cause: RemovalCause) -> Self {
        match cause {
            RemovalCause::Underused | RemovalCause::Consolidated => Self::Underused,
            RemovalCause::Unready | RemovalCause::Broken => Self::Unready,
            RemovalCause::MaxPerPool | RemovalCause::MaxTotal => Self::OverMax,
            RemovalCause::Outdated | RemovalCause::Expired | RemovalCause::RemovedFromConfig => {
                Self::Outdated
            }
            // The causes for idle nodes. Causes that no budget limits, such as an interruption, also end up here.
            _ => Self::Empty,
        }
    }
}

impl DrainReason {
    pub const ALL: [Self; 5] = [Self::Empty, Self::Underused, Self::Outdated, Self::OverMax, Self::Unready];

    /// The reason's name in the configuration.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Underused => "underused",
            Self::Outdated => "outdated",
            Self::OverMax => "over_max",
            Self::Unready => "unready",
        }
    }
}
