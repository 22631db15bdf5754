//! The request and response types of [`Workload::drain`](crate::Workload::drain).

use ostler_drain::DrainAnnotations;
use ostler_model::{DrainMotive, Millis, NodeId, OfferingId, Policy, RemovalCause, Timestamp};

/// The reason and the deadline for draining a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainRequest {
    /// Determines how the node is drained, and whether the workload may reject the drain.
    pub cause: DrainCause,
    /// The reason in human-readable form, which the workload may show to its users.
    pub message: String,
    /// When the machine is terminated even if the drain is incomplete. `None` if the request sets no deadline.
    pub deadline: Option<Timestamp>,
}

impl DrainRequest {
    /// Whether a Ray node must be idle for this drain. Only a deadline or a mandatory removal drains a busy one,
    /// because that can lose the result of its last task.
    pub const fn needs_idle_ray_node(&self) -> bool {
        match self.cause {
            DrainCause::Idle { .. } => true,
            DrainCause::Saving | DrainCause::Renewal { .. } | DrainCause::Reclaimed => {
                self.deadline.is_none()
            }
            DrainCause::Preemption => false,
        }
    }

    /// The annotations for a Kubernetes node whose drain begins at `now`. `timeout` applies if there is no deadline.
    pub fn annotations(&self, timeout: Millis, now: Timestamp) -> DrainAnnotations {
        // Empty nodes and interrupted machines are excluded from load balancers right away.
        let is_excluded = self.cause.must_be_empty() || self.cause == DrainCause::Reclaimed;
        DrainAnnotations {
            motive: self.cause.motive(),
            drain_first: self.cause == DrainCause::Renewal { drain_first: true },
            started_at: Some(now),
            deadline: self.deadline.unwrap_or(now + timeout),
            excluded_at: if is_excluded { Some(now) } else { None },
            ..DrainAnnotations::default()
        }
    }
}

/// Why a node is drained. The cause determines whether the workload may reject the drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DrainCause {
    /// The node is idle. The workload rejects the drain if that is no longer true.
    Idle {
        /// How long the node has been idle.
        unused: Millis,
    },
    /// The drain is mandatory, for example because an operator has requested it or the node is broken.
    Preemption,
    /// The node is removed to save money (consolidation). The last ready replica of an app is evicted only once another
    /// is ready, and the drain's timeout restarts whenever a pod has been moved.
    Saving,
    /// The node is expired, outdated or above a maximum. Replicas and the timeout are handled as for [`Self::Saving`].
    Renewal {
        /// The pool has the setting `drain_first`: at its limit, it drains a node before it launches the replacement.
        /// So the last ready replica does not wait for unschedulable replacements.
        drain_first: bool,
    },
    /// The provider is going to take the machine away regardless of its work. Everything that can be moved is moved.
    Reclaimed,
}

impl DrainCause {
    /// Chooses how to drain a machine that is removed for `cause`. `offering` is its kind of machine, which selects the
    /// pool's settings in `policy`. `unused` is its node's idle time.
    pub fn from_removal_cause(
        cause: RemovalCause,
        policy: &Policy,
        offering: &OfferingId,
        unused: Millis,
    ) -> Self {
        // A node that is removed for never starting counts as idle: if it gets a pod meanwhile, it did start and stays.
        if cause.is_idle() || matches!(cause, RemovalCause::NeverJoined | RemovalCause::UnneededWhileStarting)
        {
            return Self::Idle { unused };
        }

        match DrainMotive::from_cause(cause) {
            DrainMotive::Saving => Self::Saving,
            DrainMotive::Renewal => {
                let rules = policy.kubernetes().and_then(|policy| policy.rules(offering));
                Self::Renewal { drain_first: rules.is_some_and(|rules| rules.drain_first) }
            }
            DrainMotive::Mandatory => Self::Preemption,
            DrainMotive::Interruption => Self::Reclaimed,
        }
    }

    /// Whether the drain must be rejected if the node has any work.
    pub const fn must_be_empty(self) -> bool {
        matches!(self, Self::Idle { .. })
    }

    /// The value of the drain taint on a Kubernetes node.
    pub const fn taint_value(self) -> &'static str {
        match self {
            Self::Idle { .. } => "idle",
            Self::Preemption | Self::Saving | Self::Renewal { .. } => "preemption",
            Self::Reclaimed => "reclaimed",
        }
    }

    /// The motive of the drain, which determines what work it may disrupt.
    pub const fn motive(self) -> DrainMotive {
        match self {
            Self::Idle { .. } | Self::Saving => DrainMotive::Saving,
            Self::Renewal { .. } => DrainMotive::Renewal,
            Self::Preemption => DrainMotive::Mandatory,
            Self::Reclaimed => DrainMotive::Interruption,
        }
    }
}

/// The workload's response to a [`DrainRequest`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainResponse {
    /// The node accepts no new work, and will be removed.
    Accepted,
    /// The node keeps running. The string is the reason that the workload gave.
    Rejected(String),
}

/// A pod eviction that the Kubernetes API server has accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Eviction {
    /// When the API server responded.
    pub at: Timestamp,
    /// The node that is being drained.
    pub node: NodeId,
    /// Why the node is being removed.
    pub cause: RemovalCause,
    /// The evicted pod, as `NAMESPACE/NAME`.
    pub pod: String,
    /// The pod's controller, as `KIND/NAME`.
    pub owner: Option<String>,
}
