//! The inputs of the engine: configuration changes, poll results, requests, timer ticks, and the results of the work
//! that the engine has requested with an [`Output`](crate::Output).
//!
//! A *workload* is one autoscaled Ray, Kubernetes or Polars cluster. An *instance record* is Ostler's stored state of
//! one machine. A *listing* is the machines that a provider reports.

use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{
    CloudInstance, EffectReport, Observed, Offering, Policy, ProviderId, ScaleRequest, Timestamp, WorkloadId,
    WorkloadState,
};
use ostler_planner::{Action, Memory, OfferingSources, Plan, SearchResult, Shortlist, Snapshot};

/// An event that the caller passes to [`Engine::handle`](crate::Engine::handle).
#[allow(clippy::large_enum_variant, reason = "inputs are handled one at a time, and moved only once")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The configuration was loaded or reloaded. The engine stops managing the workloads that are no longer in it, and
    /// leaves their machines running.
    Configured(Vec<WorkloadSetup>),
    /// A workload's state has been read from the store, as an [`Output::Load`](crate::Output::Load) requested.
    Loaded {
        workload: WorkloadId,
        /// The store version that was read, for the compare-and-swap of the next commit.
        version: u64,
        instances: Vec<Instance>,
        /// The planner's stored state.
        memory: Memory,
    },
    /// A poll of a workload's nodes and demand has finished, successfully or not. The [`Observed`] wrapper has the
    /// result, and the time at which the poll began.
    Observed { workload: WorkloadId, observation: Observed<WorkloadState> },
    /// A poll of a provider's machines has finished, successfully or not.
    Listed { provider: ProviderId, listing: Observed<Vec<CloudInstance>>, caveats: ListingCaveats },
    /// The planner has returned the plan that an [`Output::Plan`](crate::Output::Plan) requested.
    Planned { workload: WorkloadId, plan: Plan },
    /// The planner failed with an internal error. The engine plans again only after another observation or tick.
    PlanFailed { workload: WorkloadId, message: String },
    /// The search that an [`Output::Search`](crate::Output::Search) requested has ended.
    Searched {
        workload: WorkloadId,
        /// The time of the snapshot that was searched.
        snapshot_at: Timestamp,
        /// The findings, or the message of an internal error.
        result: Result<SearchResult, String>,
    },
    /// An [`Output::Commit`](crate::Output::Commit) has succeeded.
    Committed {
        workload: WorkloadId,
        /// The new store version.
        version: u64,
    },
    /// An [`Output::Commit`](crate::Output::Commit) has failed, because another process wrote first or the store had an
    /// error. The engine reloads the records and plans again.
    CommitRefused { workload: WorkloadId },
    /// A call to a provider or a workload, such as a launch or a drain, has finished. The engine requested it with an
    /// [`Output::Run`](crate::Output::Run).
    EffectEnded { workload: WorkloadId, report: EffectReport },
    /// A scheduler or an operator has sent a request. The engine [replies](crate::Output::Reply) once the resulting
    /// change is committed.
    RequestReceived { workload: WorkloadId, request: Request },
    /// A timer has fired, such as one from [`Output::WakeAt`](crate::Output::WakeAt).
    Tick,
}

/// The ways in which a provider's listing may be incomplete. The engine compares such a listing with its instance
/// records before any plan uses it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListingCaveats {
    /// Machines that have the workload's tags, but are outside of the configured groups or locations. One is added to
    /// the listing only if a record shows that Ostler launched it.
    pub strays: Vec<CloudInstance>,
    /// Whether the provider can omit machines without reporting an error. If so, a listing from which many machines
    /// have just disappeared counts as failed.
    pub may_omit_machines: bool,
}

/// The content of a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestKind {
    /// A Polars scheduler requests a number of workers.
    ScaleTo(ScaleRequest),
    /// An operator requests a manual action, such as pausing scaling or draining a node.
    Action(Action),
}

/// A request from a scheduler or an operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// A number that the daemon assigns to match the reply, and never reuses.
    pub id: u64,
    pub kind: RequestKind,
    /// When the client stops waiting. A request that is still queued at that time is declined.
    pub deadline: Timestamp,
}

/// The configuration of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadSetup {
    pub workload: WorkloadId,
    /// The scaling settings, such as limits and timeouts.
    pub policy: Policy,
    /// The kinds of machine that the pools can launch, in the order of the configuration. A pool in `sources` has only
    /// one here, which represents it.
    pub offerings: Vec<Offering>,
    /// Builds the offerings of the pools with `requirements`. Empty if `offerings` has them all.
    pub sources: OfferingSources,
}

impl WorkloadSetup {
    /// The offerings with which the engine would plan this snapshot, whose own offerings are not read.
    pub fn shortlist(&self, snapshot: &Snapshot) -> Vec<Offering> {
        let mut shortlist = Shortlist::default();
        shortlist.configure(self.offerings.clone(), self.sources.clone());
        shortlist.update(snapshot).unwrap_or_else(|| self.offerings.clone())
    }
}
