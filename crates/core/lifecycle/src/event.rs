//! The events that change the state of an instance record, which is Ostler's stored state of one machine.
//! `transition.rs` defines in which states each event is legal.

use alloc::string::String;
use core::fmt;
use ostler_model::{CloudId, Failure, NodeId, RemovalCause, Timestamp};
use serde::{Deserialize, Serialize};

/// Something that has happened to an instance, or that the planner has decided for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "event")]
pub enum Event {
    /// A new launch attempt begins for a queued instance.
    LaunchRequested {
        /// A hash of the configuration that the machine is launched with. The machine is outdated once that changes.
        launch_hash: String,
    },
    /// The launch request timed out, so the instance returns to the queue.
    LaunchRequeued,
    /// The launch was cancelled before a machine was created.
    Withdrawn { cause: RemovalCause },
    /// The provider lists a machine for the instance. `cloud` is the provider's id of that machine.
    Allocated { cloud: CloudId },
    /// The machine's id has changed, which happens with some providers once the machine has started.
    Renamed {
        /// The new id.
        cloud: CloudId,
    },
    /// The provider refused the launch.
    LaunchFailed { failure: Failure },
    /// The machine's node did not join in time.
    AllocationTimedOut,
    /// Ostler begins to install and start the workload's software on the machine.
    InstallStarted,
    /// Setting up the machine failed.
    InstallFailed { failure: Failure },
    /// The machine's node is up.
    NodeUp { node: NodeId },
    /// The planner has decided to drain the node.
    DrainRequested {
        cause: RemovalCause,
        /// When the node's work must have finished or moved. `None` leaves the timing to the workload.
        deadline: Option<Timestamp>,
        /// Set to the node if it has registered but has never been up, so that the record does not name it yet.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starting: Option<NodeId>,
    },
    /// The node stays in service, because the workload rejected the drain, did not begin it in time, or cancelled it.
    DrainCancelled,
    /// The workload reports that the node accepts no new work.
    NodeDraining,
    /// The planner has decided to cancel the drain, because the node should stay.
    UndrainRequested,
    /// The node is drained, dead or lost.
    NodeGone {
        /// Used only if the record has no removal cause yet.
        cause: RemovalCause,
    },
    /// The planner has decided to terminate the machine.
    TerminationRequested {
        /// Used only if the record has no removal cause yet.
        cause: RemovalCause,
    },
    /// The provider failed to terminate the machine.
    TerminationFailed { failure: Failure },
    /// The provider no longer lists the machine, or another record now owns it.
    MachineGone {
        /// Used only if the record has no removal cause yet.
        cause: RemovalCause,
    },
}

impl Event {
    /// The name in the event journal. It is stable across releases.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::LaunchRequested { .. } => "launch_requested",
            Self::LaunchRequeued => "launch_requeued",
            Self::Withdrawn { .. } => "withdrawn",
            Self::Allocated { .. } => "allocated",
            Self::Renamed { .. } => "renamed",
            Self::LaunchFailed { .. } => "launch_failed",
            Self::AllocationTimedOut => "allocation_timed_out",
            Self::InstallStarted => "install_started",
            Self::InstallFailed { .. } => "install_failed",
            Self::NodeUp { .. } => "node_up",
            Self::DrainRequested { .. } => "drain_requested",
            Self::DrainCancelled => "drain_cancelled",
            Self::NodeDraining => "node_draining",
            Self::UndrainRequested => "undrain_requested",
            Self::NodeGone { .. } => "node_gone",
            Self::TerminationRequested { .. } => "termination_requested",
            Self::TerminationFailed { .. } => "termination_failed",
            Self::MachineGone { .. } => "machine_gone",
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
