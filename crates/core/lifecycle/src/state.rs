//! The states of an instance record, which is Ostler's stored state of one machine. Each state holds the data that is
//! valid only in that state.

use core::fmt;
use ostler_model::{CloudId, Failure, NodeId, RemovalCause, Timestamp};
use serde::{Deserialize, Serialize};

/// The lifecycle state of an instance.
///
/// In all variants, `cloud` is the provider's id of the machine, `node` is the workload's id of its node, and `cause`
/// is why the machine is being removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "name")]
pub enum State {
    /// Ostler has decided to launch a machine, but has not requested it yet.
    Queued,
    /// The launch has been requested from the provider.
    Requested,
    /// The machine exists, but its node has not joined the workload yet.
    Allocated { cloud: CloudId },
    /// Ostler is installing and starting the workload's software on the machine.
    Installing { cloud: CloudId },
    /// The machine's node is up.
    Running { cloud: CloudId, node: NodeId },
    /// Ostler has requested the workload to drain the node.
    DrainRequested {
        cloud: CloudId,
        node: NodeId,
        cause: RemovalCause,
        /// When the node's work must have finished or moved. `None` leaves the timing to the workload.
        deadline: Option<Timestamp>,
    },
    /// The node accepts no new work.
    Draining {
        cloud: CloudId,
        /// `None` if the node never came up.
        node: Option<NodeId>,
        cause: RemovalCause,
    },
    /// Ostler has requested the workload to cancel the drain, because the node should stay.
    UndrainRequested { cloud: CloudId, node: NodeId },
    /// The node is drained or gone, but the machine still exists.
    Drained { cloud: CloudId, cause: RemovalCause },
    /// Ostler has requested the provider to terminate the machine.
    Terminating { cloud: CloudId, cause: RemovalCause },
    /// The machine no longer exists. This state is final.
    Terminated {
        /// `None` if the launch was cancelled before a machine was created.
        cloud: Option<CloudId>,
        cause: RemovalCause,
    },
    /// The provider refused the launch. This state is final.
    AllocationFailed { failure: Failure },
    /// The machine was created, but its node did not join in time.
    AllocationTimedOut { cloud: CloudId },
    /// Setting up the machine failed.
    InstallFailed { cloud: CloudId, failure: Failure },
    /// The provider failed to terminate the machine. The termination will be retried.
    TerminationFailed { cloud: CloudId, cause: RemovalCause, failure: Failure },
}

/// A [`State`] without its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StateName {
    Queued,
    Requested,
    Allocated,
    Installing,
    Running,
    DrainRequested,
    Draining,
    UndrainRequested,
    Drained,
    Terminating,
    Terminated,
    AllocationFailed,
    AllocationTimedOut,
    InstallFailed,
    TerminationFailed,
}

impl StateName {
    /// All states: those of the normal lifecycle in order, and then the failure states.
    pub const ALL: [Self; 15] = [
        Self::Queued,
        Self::Requested,
        Self::Allocated,
        Self::Installing,
        Self::Running,
        Self::DrainRequested,
        Self::Draining,
        Self::UndrainRequested,
        Self::Drained,
        Self::Terminating,
        Self::Terminated,
        Self::AllocationFailed,
        Self::AllocationTimedOut,
        Self::InstallFailed,
        Self::TerminationFailed,
    ];

    /// Whether no transition leaves this state.
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Terminated | Self::AllocationFailed)
    }

    /// The name in journals and in `ostler status`. It is stable across releases.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Requested => "requested",
            Self::Allocated => "allocated",
            Self::Installing => "installing",
            Self::Running => "running",
            Self::DrainRequested => "drain_requested",
            Self::Draining => "draining",
            Self::UndrainRequested => "undrain_requested",
            Self::Drained => "drained",
            Self::Terminating => "terminating",
            Self::Terminated => "terminated",
            Self::AllocationFailed => "allocation_failed",
            Self::AllocationTimedOut => "allocation_timed_out",
            Self::InstallFailed => "install_failed",
            Self::TerminationFailed => "termination_failed",
        }
    }

    /// The name of the state in Ray's autoscaler. Ray never cancels a drain, so `UndrainRequested` maps to the closest
    /// one.
    pub const fn ray_name(self) -> &'static str {
        match self {
            Self::Queued => "QUEUED",
            Self::Requested => "REQUESTED",
            Self::Allocated => "ALLOCATED",
            Self::Installing => "RAY_INSTALLING",
            Self::Running => "RAY_RUNNING",
            Self::DrainRequested => "RAY_STOP_REQUESTED",
            Self::Draining | Self::UndrainRequested => "RAY_STOPPING",
            Self::Drained => "RAY_STOPPED",
            Self::Terminating => "TERMINATING",
            Self::Terminated => "TERMINATED",
            Self::AllocationFailed => "ALLOCATION_FAILED",
            Self::AllocationTimedOut => "ALLOCATION_TIMEOUT",
            Self::InstallFailed => "RAY_INSTALL_FAILED",
            Self::TerminationFailed => "TERMINATION_FAILED",
        }
    }
}

impl fmt::Display for StateName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.code())
    }
}

impl State {
    pub const fn name(&self) -> StateName {
        match self {
            Self::Queued => StateName::Queued,
            Self::Requested => StateName::Requested,
            Self::Allocated { .. } => StateName::Allocated,
            Self::Installing { .. } => StateName::Installing,
            Self::Running { .. } => StateName::Running,
            Self::DrainRequested { .. } => StateName::DrainRequested,
            Self::Draining { .. } => StateName::Draining,
            Self::UndrainRequested { .. } => StateName::UndrainRequested,
            Self::Drained { .. } => StateName::Drained,
            Self::Terminating { .. } => StateName::Terminating,
            Self::Terminated { .. } => StateName::Terminated,
            Self::AllocationFailed { .. } => StateName::AllocationFailed,
            Self::AllocationTimedOut { .. } => StateName::AllocationTimedOut,
            Self::InstallFailed { .. } => StateName::InstallFailed,
            Self::TerminationFailed { .. } => StateName::TerminationFailed,
        }
    }

    /// The provider's id of the machine. `None` before the machine exists and after it is terminated.
    pub const fn cloud_id(&self) -> Option<&CloudId> {
        match self {
            Self::Allocated { cloud }
            | Self::Installing { cloud }
            | Self::Running { cloud, .. }
            | Self::DrainRequested { cloud, .. }
            | Self::Draining { cloud, .. }
            | Self::UndrainRequested { cloud, .. }
            | Self::Drained { cloud, .. }
            | Self::Terminating { cloud, .. }
            | Self::AllocationTimedOut { cloud }
            | Self::InstallFailed { cloud, .. }
            | Self::TerminationFailed { cloud, .. } => Some(cloud),
            Self::Queued | Self::Requested | Self::Terminated { .. } | Self::AllocationFailed { .. } => None,
        }
    }

    /// Returns a copy of the state with another machine id, or `None` if the state has no machine.
    pub(crate) fn with_cloud_id(&self, id: &CloudId) -> Option<Self> {
        let mut state = self.clone();
        let (Self::Allocated { cloud }
        | Self::Installing { cloud }
        | Self::Running { cloud, .. }
        | Self::DrainRequested { cloud, .. }
        | Self::Draining { cloud, .. }
        | Self::UndrainRequested { cloud, .. }
        | Self::Drained { cloud, .. }
        | Self::Terminating { cloud, .. }
        | Self::AllocationTimedOut { cloud }
        | Self::InstallFailed { cloud, .. }
        | Self::TerminationFailed { cloud, .. }) = &mut state
        else {
            return None;
        };
        cloud.clone_from(id);
        Some(state)
    }

    /// The workload's id of the node, from when the node is up until it is drained.
    pub const fn node(&self) -> Option<&NodeId> {
        match self {
            Self::Running { node, .. }
            | Self::DrainRequested { node, .. }
            | Self::UndrainRequested { node, .. } => Some(node),
            Self::Draining { node, .. } => node.as_ref(),
            _ => None,
        }
    }

    /// Why the machine is being removed, or `None` if no removal has been decided.
    pub const fn removal_cause(&self) -> Option<RemovalCause> {
        match self {
            Self::DrainRequested { cause, .. }
            | Self::Draining { cause, .. }
            | Self::Drained { cause, .. }
            | Self::Terminating { cause, .. }
            | Self::Terminated { cause, .. }
            | Self::TerminationFailed { cause, .. } => Some(*cause),
            Self::AllocationTimedOut { .. } => Some(RemovalCause::NeverJoined),
            Self::InstallFailed { .. } => Some(RemovalCause::InstallFailed),
            _ => None,
        }
    }
}
