//! The outputs of the engine: the work that it requests from its caller, which is the daemon or the simulator.
//!
//! A *workload* is one Ray, Kubernetes or Polars cluster. An *instance record* is Ostler's stored state of one machine.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_audit::Violation;
use ostler_lifecycle::Effect;
use ostler_model::{ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, ScaleRefusal, Snapshot};

/// Work for the caller, to be started in the order in which it is returned. The caller reports each result as an
/// [`Input`](crate::Input), unless the variant says otherwise.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Read the workload's instance records and planner state from the store, retrying until that succeeds.
    Load { workload: WorkloadId },
    /// Run the planner on the snapshot. Any thread may do this.
    Plan { snapshot: Arc<Snapshot> },
    /// Search the snapshot for savings with [`ostler_planner::search_for_savings`]. Plans must not wait for this.
    Search { snapshot: Arc<Snapshot> },
    /// Write the plan to the store in one transaction.
    Commit {
        workload: WorkloadId,
        /// The store version that the plan is based on. The commit must fail if the store has another version.
        expected_version: u64,
        plan: Arc<Plan>,
    },
    /// Carry out an effect, such as a launch. Its record is already committed, and repeating the effect is harmless.
    Run { workload: WorkloadId, effect: Effect },
    /// Publish the status to the workload and to users. No input follows.
    Publish {
        workload: WorkloadId,
        /// The decisions, if there were any, and the full status report.
        plan: Arc<Plan>,
    },
    /// Reply to a [`Request`](crate::Request), whose change has been committed or which changed nothing. No input
    /// follows.
    Reply {
        /// The id of the request.
        id: u64,
        result: Result<(), DeclineReason>,
    },
    /// Poll the source now instead of at its next interval, because it has probably just changed.
    Observe(Source),
    /// Send an [`Input::Tick`](crate::Input::Tick) at this time.
    WakeAt(Timestamp),
    /// Report an internal error. No input follows.
    Alarm(Alarm),
}

/// Why a [`Request`](crate::Request) was not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeclineReason {
    /// The planner refused a scheduler's scale request.
    Refused(ScaleRefusal),
    /// An operator's action is not possible, for this reason.
    Impossible(&'static str),
    /// The request could not be committed in time, or the workload does not accept it at present. The client may retry.
    Unavailable,
    /// Too many requests are queued. The client should retry later.
    Overloaded,
}

/// A workload or provider that the caller polls.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    Workload(WorkloadId),
    Provider(ProviderId),
}

/// An internal error of Ostler that made one planning pass of one workload fail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Alarm {
    /// The audit found that the plan would violate invariants, so the plan was dropped.
    PlanDropped { workload: WorkloadId, violations: Vec<Violation> },
    /// The planner did not return a plan.
    PlanFailed { workload: WorkloadId, message: String },
}
