//! What the engine asks the daemon to do.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_audit::Finding;
use ostler_lifecycle::Effect;
use ostler_model::{ProviderId, Timestamp, WorkloadId};
use ostler_planner::{Plan, ScaleRefusal, Snapshot};

/// Something to do, in this order. Each results in an [`Input`](crate::Input), except where noted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Read the records of a workload, and retry until it works.
    Load { workload: WorkloadId },
    /// Plan this, on any thread.
    Plan {
        /// The question.
        snapshot: Arc<Snapshot>,
    },
    /// Write this plan, all of it or nothing, if the records still have this version.
    Commit {
        /// Whose.
        workload: WorkloadId,
        /// The version that it was planned from.
        expected_version: u64,
        /// What to write.
        plan: Arc<Plan>,
    },
    /// Carry out this effect. It is committed, and repeating it is harmless.
    Run {
        /// Whose.
        workload: WorkloadId,
        effect: Effect,
    },
    /// Report to the workload and to people. Results in no input.
    Publish {
        /// Whose.
        workload: WorkloadId,
        /// What was decided (empty of steps if nothing had to be), and the whole picture.
        plan: Arc<Plan>,
    },
    /// Answer a request. Its effect is on disk, or nothing has changed. Results in no input.
    Reply {
        /// The request's number.
        id: u64,
        /// Accepted, or why not.
        answer: Result<(), Declined>,
    },
    /// Observe this now, because it has just changed.
    Look(Source),
    /// Give a [`Tick`](crate::Input::Tick) at this time.
    WakeAt(Timestamp),
    /// Report a fault in Ostler. Results in no input.
    Alarm(Alarm),
}

/// Why a request is not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Declined {
    /// It cannot be done as it is.
    Refused(ScaleRefusal),
    /// The action is not possible, for this reason.
    Impossible(&'static str),
    /// It could not be saved in time, or the workload is no longer configured. Ask again.
    Unavailable,
    /// Too many wait already. Ask again later.
    Overloaded,
}

/// Something that is observed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// A workload.
    Workload(WorkloadId),
    /// A provider.
    Provider(ProviderId),
}

/// A fault in Ostler itself, which cost one pass of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Alarm {
    /// The plan would have broken promises and was dropped.
    PlanDropped {
        /// Whose.
        workload: WorkloadId,
        /// Which promises, and how.
        findings: Vec<Finding>,
    },
    /// Planning failed.
    PlanFailed {
        /// Whose.
        workload: WorkloadId,
        /// What happened.
        message: String,
    },
}
