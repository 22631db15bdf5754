//! Letting a node go, and what the workload says to it.

use ostler_drain::Marks;
use ostler_model::{EndCause, Millis, Motive, NodeId, OfferingId, Policy, Timestamp};

/// Why and how a node is to go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainRequest {
    /// Why.
    pub cause: DrainCause,
    /// The same for people; the workload may show it.
    pub message: String,
    /// When the machine will be taken away, drained or not; `None`: when the workload is done with it.
    pub deadline: Option<Timestamp>,
}

impl DrainRequest {
    /// The marks of a Kubernetes node whose drain begins now.
    pub fn marks(&self, timeout: Millis, now: Timestamp) -> Marks {
        let needs_no_traffic = self.cause.must_be_empty() || self.cause == DrainCause::Reclaimed;
        Marks {
            motive: self.cause.motive(),
            goes_first: self.cause == DrainCause::Renewal { goes_first: true },
            began: Some(now),
            until: self.deadline.unwrap_or(now + timeout),
            excluded_at: needs_no_traffic.then_some(now),
            ..Marks::default()
        }
    }
}

/// Why a node is to go; it decides whether the workload may say no.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainCause {
    /// Nothing has run on it for this long. The workload says no if that is no longer so.
    Idle {
        /// For how long.
        unused: Millis,
    },
    /// An operator has ordered it, or the node is broken.
    Preemption,
    /// It goes to save money. So the last ready replica of an app waits for another one, and the time to the deadline
    /// begins anew with each pod that is moved.
    Saving,
    /// It is too old, outdated or above a maximum. Replicas and time are treated as for [`Self::Saving`].
    Renewal {
        /// Its pool has `drain_first`, so the last ready replica does not wait for others that find no room.
        goes_first: bool,
    },
    /// Its machine will be taken away, whatever is on it. Everything that can be moved is moved.
    Reclaimed,
}

impl DrainCause {
    /// For a machine of this pool. `unused` is the time for which its node has been idle.
    pub fn of(cause: EndCause, policy: &Policy, pool: &OfferingId, unused: Millis) -> Self {
        // A node that gets a pod while it is being given up has started after all.
        if cause.is_idle() || matches!(cause, EndCause::NeverJoined | EndCause::PendingIdle) {
            return Self::Idle { unused };
        }

        match Motive::of(cause) {
            Motive::Saving => Self::Saving,
            Motive::Renewal => {
                let rules = policy.kubernetes().and_then(|policy| policy.rules(pool));
                Self::Renewal { goes_first: rules.is_some_and(|rules| rules.drain_first) }
            }
            Motive::Order => Self::Preemption,
            Motive::Notice => Self::Reclaimed,
        }
    }

    /// Whether any work on the node rules the drain out.
    pub const fn must_be_empty(self) -> bool {
        matches!(self, Self::Idle { .. })
    }

    /// The value of the taint on a Kubernetes node.
    pub const fn taint_value(self) -> &'static str {
        match self {
            Self::Idle { .. } => "idle",
            Self::Preemption | Self::Saving | Self::Renewal { .. } => "preemption",
            Self::Reclaimed => "reclaimed",
        }
    }

    /// What the drain may disturb.
    pub const fn motive(self) -> Motive {
        match self {
            Self::Idle { .. } | Self::Saving => Motive::Saving,
            Self::Renewal { .. } => Motive::Renewal,
            Self::Preemption => Motive::Order,
            Self::Reclaimed => Motive::Notice,
        }
    }
}

/// What the workload says to a drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainAnswer {
    /// The node takes no more work and will go.
    Accepted,
    /// The node stays at work, for this reason (the workload's words).
    Rejected(String),
}

/// An eviction that the API server has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Eviction {
    /// When the answer came.
    pub at: Timestamp,
    /// The node that is being drained.
    pub node: NodeId,
    /// Why it is drained.
    pub cause: EndCause,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The pod's controller, as `KIND/NAME`.
    pub owner: Option<String>,
}
