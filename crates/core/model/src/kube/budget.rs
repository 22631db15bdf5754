//! Limits on how many nodes are removed.

use crate::calendar::Window;
use crate::cause::EndCause;
use crate::label::Labels;
use crate::time::{Millis, Timestamp};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A limit on drains, at once or over time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainBudget {
    pub nodes: Share,
    /// Counted for each value of this label on its own (`topology.kubernetes.io/zone`); `None`: over all nodes.
    pub per: Option<Arc<str>>,
    /// Applies to drains for these reasons; empty means all. Without `Empty`, empty nodes do not count either.
    pub reasons: BTreeSet<DrainReason>,
    /// When it applies; empty means always.
    pub windows: Vec<Window>,
    /// Counts the drains that began within this time, instead of those in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub within: Option<Millis>,
    /// Applies to the nodes that have these labels, and counts only them.
    #[serde(default, skip_serializing_if = "super::cost::is_default")]
    pub labels: Labels,
}

/// Why a node is removed, as far as budgets distinguish it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DrainReason {
    /// It runs no pods except those of DaemonSets.
    Empty,
    /// Its pods fit on other or cheaper nodes.
    Underused,
    /// It was launched with an older configuration of its pool, or has reached its maximum age.
    Outdated,
    /// There are more nodes than the maximum.
    OverMax,
    /// Not ready for too long, or broken.
    Unready,
}

/// A number of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Share {
    /// This many.
    Count(u32),
    /// This percentage, rounded up.
    Percent(u32),
}

/// A recent drain, for budgets with [`DrainBudget::within`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disruption {
    /// When it began.
    pub at: Timestamp,
    /// Why the node was removed.
    pub reason: DrainReason,
    /// The node's labels that budgets count by.
    pub labels: Labels,
}

impl DrainBudget {
    /// Does an earlier drain still count against it?
    pub fn counts(&self, drain: &Disruption, now: Timestamp) -> bool {
        self.covers(drain.reason)
            && self.selects(&drain.labels)
            && self.within.is_some_and(|span| now.since(drain.at) < span)
    }

    pub fn applies_at(&self, now: Timestamp) -> bool {
        self.windows.is_empty() || self.windows.iter().any(|window| window.contains(now))
    }

    /// Does it apply to a node with these labels?
    pub fn selects(&self, labels: &Labels) -> bool {
        self.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
    }

    /// Does it limit drains for this reason?
    pub fn covers(&self, reason: DrainReason) -> bool {
        self.reasons.is_empty() || self.reasons.contains(&reason)
    }
}

impl Share {
    /// A percentage is rounded up, so that any above zero allows one node.
    pub const fn of(self, nodes: u64) -> u64 {
        match self {
            Self::Count(count) => count as u64,
            Self::Percent(percent) => nodes.saturating_mul(percent as u64).div_ceil(100),
        }
    }

    pub const fn is_zero(self) -> bool {
        matches!(self, Self::Count(0) | Self::Percent(0))
    }
}

impl From<EndCause> for DrainReason {
    fn from(cause: EndCause) -> Self {
        match cause {
            EndCause::Underused | EndCause::Consolidated => Self::Underused,
            EndCause::Unready | EndCause::Broken => Self::Unready,
            EndCause::MaxPerPool | EndCause::MaxTotal => Self::OverMax,
            EndCause::Outdated | EndCause::Expired | EndCause::PoolGone => Self::Outdated,
            _ => Self::Empty,
        }
    }
}

impl DrainReason {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Empty, Self::Underused, Self::Outdated, Self::OverMax, Self::Unready];

    /// Its name in the configuration.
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
