//! Everything that can wake the engine.

use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{
    CloudInstance, EffectReport, Observed, Offering, Policy, ProviderId, ScaleRequest, Timestamp, WorkloadId,
    WorkloadState,
};
use ostler_planner::{Action, Memory, Plan};

/// Something that happened.
#[allow(clippy::large_enum_variant, reason = "one at a time, and moved once")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The configuration was read, for the first time or again. Nothing is decided any longer for workloads that have
    /// left it, and their machines stay.
    Configured(Vec<Setup>),
    /// The store answered a [`Load`](crate::Output::Load).
    Loaded {
        /// Whose records.
        workload: WorkloadId,
        version: u64,
        /// The records.
        instances: Vec<Instance>,
        /// What the planner remembered.
        memory: Memory,
    },
    /// A workload was looked at.
    Observed {
        workload: WorkloadId,
        /// What was seen; `at` is when the look began.
        look: Observed<WorkloadState>,
    },
    /// A provider was listed.
    Listed {
        provider: ProviderId,
        /// What was seen; `at` is when the look began.
        look: Observed<Vec<CloudInstance>>,
        caveats: Caveats,
    },
    /// A plan is ready.
    Planned {
        /// Whose.
        workload: WorkloadId,
        plan: Plan,
    },
    /// Planning failed because of a fault in Ostler. Nothing is decided until something new is observed.
    PlanFailed {
        /// Whose.
        workload: WorkloadId,
        /// What happened.
        message: String,
    },
    /// The plan is on disk.
    Committed {
        /// Whose.
        workload: WorkloadId,
        /// The new version.
        version: u64,
    },
    /// The plan was not saved: another process wrote first, or the store failed. The records are read again, and
    /// everything is decided anew.
    CommitRefused {
        /// Whose.
        workload: WorkloadId,
    },
    /// An effect ended.
    EffectEnded {
        /// Whose.
        workload: WorkloadId,
        /// How.
        report: EffectReport,
    },
    /// A request from outside. Answered by a [`Reply`](crate::Output::Reply) once its effect is on disk.
    Asked {
        /// Of whom.
        workload: WorkloadId,
        request: Request,
    },
    /// Time passed.
    Tick,
}

/// Why a listing cannot be taken as it is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Caveats {
    /// Machines with the right tags that are not where the configuration puts them.
    pub strays: Vec<CloudInstance>,
    /// The provider can leave machines out without an error.
    pub may_omit_machines: bool,
}

/// What a request asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ask {
    /// A Polars scheduler wants a number of workers.
    ScaleTo(ScaleRequest),
    /// An operator does something by hand.
    Action(Action),
}

/// A request of a scheduler or an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The daemon's number for it, never reused.
    pub id: u64,
    /// What it asks for.
    pub ask: Ask,
    /// When the caller stops waiting. A request that is older has no effect.
    pub give_up_at: Timestamp,
}

/// One workload of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    /// Its name.
    pub workload: WorkloadId,
    /// How it wants to be scaled.
    pub policy: Policy,
    /// Its pools, in order.
    pub offerings: Vec<Offering>,
}
