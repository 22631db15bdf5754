//! The input and the result of a scaling decision for a Ray cluster. Both policies, [`ray`](crate::ray) and
//! [`ray_exact`](crate::ray_exact), use these types.
//!
//! A pool is a named group of machines in the configuration. An *offering* is one kind of machine that a pool can
//! launch, and corresponds to one of Ray's node types. As in Ray's autoscaler, a *gang* is a placement group.
//! *Headroom* is spare capacity that is kept free.

use crate::decision::{Launch, Removal, Unfit};
use crate::fleet::{MachineIx, Stage};
use crate::limits::WeightedLimit;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::{
    DemandRequest, ExplicitRequest, Gang, InstanceId, Labels, Millis, NodeId, NodeKind, Offering, OfferingId,
    OfferingIx, PoolName, Quantity, Resources, Task,
};
use serde::{Deserialize, Serialize};

/// The offerings, machines and demand of a Ray cluster, and the settings that a decision depends on.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScalingInput {
    /// The offerings in the order of the configuration, which breaks ties.
    pub offerings: Vec<OfferingState>,
    /// How many entries at the end of `offerings` are no longer configured. They only describe their remaining
    /// machines, and must have `backing_off` set.
    pub former_offerings: usize,
    /// The offering of the head node. The head does not count toward that offering's maximum.
    pub head_offering: Option<OfferingId>,
    /// The maximum number of machines in the cluster, including the head. `None` means no limit.
    pub max_machines: Option<u64>,
    /// What the configured `limits` on total resources and prices still allow, given the existing `machines`.
    pub weighted_limits: Vec<WeightedLimit>,
    /// The offerings whose provider launched fewer machines than were requested.
    pub shortages: BTreeMap<OfferingIx, Shortage>,
    /// The offerings whose last launch was refused. They launch a single machine, a probe, to test the provider's
    /// capacity before any others.
    pub refused_offerings: BTreeSet<OfferingIx>,
    /// The offerings that are used only for demand that no other offering can serve, because they are sold out or
    /// failed recently.
    pub last_resort: BTreeSet<OfferingIx>,
    /// The pools that launch machines only for work that requests their accelerators or custom resources.
    pub reserved: BTreeSet<PoolName>,
    /// All machines, including those that are starting or being removed, oldest first.
    pub machines: Vec<Machine>,
    /// Pending tasks and actors, each of which can be placed on its own.
    pub tasks: Vec<Task>,
    /// Pending placement groups (gangs), each of which is placed completely or not at all.
    pub gangs: Vec<Gang>,
    /// The `request_resources` calls: capacity that must exist, whether it is in use or not.
    pub explicit_requests: Vec<ExplicitRequest>,
    /// Capacity to keep free for future work.
    pub headroom: Vec<Headroom>,
    /// Whether launches have just been decided or are still queued. If so, nothing is launched for headroom yet.
    pub is_launching: bool,
    /// A machine that has been idle for strictly longer than this is removed. `None` means never. A pool's own
    /// timeout overrides this one.
    pub idle_timeout: Option<Millis>,
    /// A starting machine that has been unneeded for strictly longer than this is removed. With `None`, only queued
    /// launches are cancelled, without a timeout.
    pub pending_idle_timeout: Option<Millis>,
    /// Whether to remove machines that are [`outdated`](Machine::outdated).
    pub replace_outdated: bool,
    /// Whether machines with GPUs are the last choice for demand that requests no GPU.
    pub conserve_gpu: bool,
}

impl ScalingInput {
    /// All tasks, placement groups and `request_resources` calls, in a common form.
    pub fn demands(&self) -> impl Iterator<Item = DemandRequest<'_>> {
        DemandRequest::all(&self.tasks, &self.gangs, &self.explicit_requests)
    }

    /// The offerings that are still in the configuration.
    pub fn configured_offerings(&self) -> &[OfferingState] {
        &self.offerings[..self.offerings.len().saturating_sub(self.former_offerings)]
    }
}

/// Capacity to keep free for a number of identical tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Headroom {
    /// The shape and number of the tasks that must fit.
    pub tasks: Task,
    /// An offering of the pool in which the tasks must fit. `None` means any pool.
    pub offering: Option<OfferingIx>,
}

/// An offering, with the recent history of its launches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferingState {
    pub offering: Offering,
    /// A score from 0 to 1. It is 1 if no launch ever timed out, and lower the more recently one did. It decides only
    /// between offerings of equal `priority`.
    pub availability: Quantity,
    /// A score that is 0 after a launch timed out, and rises to 1 over
    /// [`ostler_model::Policy::availability_recovery`]. It takes precedence over `priority`.
    pub recoverable_availability: Quantity,
    /// Whether launches are paused, because the provider refused one or cannot be reached.
    pub backing_off: bool,
    /// For how long the offering has had starting machines that nothing needs. `None` if all are needed.
    pub unneeded_launches_for: Option<Millis>,
}

/// How a placement group treats an offering whose provider refused to launch more machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    /// The refused machines will soon be requested again. Until then the group keeps the nodes that it has.
    AwaitsRetry,
    /// The refused machines are requested first, and the group's other machines once these exist.
    Probe,
    /// The group may count on only this many machines of the offering. Planning with more would again launch machines
    /// for a group that cannot be completed.
    AtMost(u64),
}

/// A machine of the cluster, at any stage from a queued launch to termination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The id of Ostler's stored record of the machine.
    pub instance: InstanceId,
    /// The machine's offering, which may no longer be configured.
    pub offering: OfferingId,
    /// Whether the machine is the head or a worker.
    pub kind: NodeKind,
    pub stage: Stage,
    /// Whether the machine was launched with a configuration that has changed since.
    pub outdated: bool,
    /// Whether the machine must not be removed, because Ostler does not manage it or its provider cannot be reached.
    pub protected: bool,
    /// The machine's Ray node. `None` if Ray reports no node for it.
    pub node: Option<RunningNode>,
}

/// The resources and activity of a running node, as Ray reports them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunningNode {
    /// Ray's id of the node.
    pub id: NodeId,
    /// The node's capacity. It is empty if the node accepts no work.
    pub total: Resources,
    /// The part of `total` that is free.
    pub available: Resources,
    pub labels: Labels,
    /// For how long the node has neither run anything nor been needed by `request_resources` or headroom.
    pub idle: Millis,
    /// For how long the node has run nothing, whether or not `request_resources` or headroom needs it. A node that ran
    /// its last task an hour ago, and provided headroom until a minute ago, is unused for an hour and idle for a
    /// minute.
    pub unused: Millis,
    /// Whether Ray reports that the node is running work.
    pub busy: bool,
    /// Whether the node has actors or bundles. If so, neither a limit nor a new configuration removes it.
    pub stateful: bool,
    /// Whether Ostler has closed the node to new work. `total` and `available` are what it has once it is reopened.
    pub closed: bool,
    /// Whether Ray queues tasks on the closed node, which therefore stays full.
    pub holds_queue: bool,
}

impl Machine {
    /// Whether the machine's node is running, but reports no resources, so that no work can be placed on it.
    pub fn has_no_capacity(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.total.0.is_empty())
    }
}

/// What to launch, what to remove, and what cannot be placed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The new machines, ordered by offering. Every count is above zero.
    pub launches: Vec<Launch>,
    /// The cost of the new machines for tasks and placement groups. `None` if there are none, or no prices.
    pub quote: Option<crate::quote::Quote>,
    /// The machines to remove, each at most once.
    pub removals: Vec<Removal>,
    /// The entries of [`ScalingInput::tasks`] that could not be placed completely.
    pub unplaced_tasks: Vec<Unplaced>,
    /// The entries of [`ScalingInput::gangs`] that could not be placed.
    pub unplaced_gangs: Vec<Unplaced>,
    /// The entries of [`ScalingInput::explicit_requests`] that cannot be met.
    pub unmet_explicit_requests: Vec<Unplaced>,
    /// The entries of [`ScalingInput::headroom`] for which their pool cannot launch enough machines.
    pub unmet_headroom: Vec<Unplaced>,
    /// The indices of the placement groups that Ray should start at once, because each fits on the running nodes.
    pub startable_gangs: Vec<usize>,
    /// For each machine that is not removed, the reason to keep it.
    pub kept: Vec<(MachineIx, KeepReason)>,
    /// The offerings with starting machines that nothing needs. The planner remembers since when, and passes the
    /// duration back in [`OfferingState::unneeded_launches_for`].
    pub offerings_with_unneeded_launches: Vec<OfferingId>,
    /// The invalid machines, minimums and requests in the input.
    pub faults: Vec<Fault>,
}

/// Demand that could not be placed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unplaced {
    /// The index in the input's list of tasks, gangs, explicit requests or headroom.
    pub index: usize,
    /// The number of requests that were not placed. It is always 1 for a gang or an explicit request.
    pub count: u64,
    /// For each offering, in the order of the configuration, why it cannot serve the demand.
    pub reasons: Vec<(OfferingId, Unfit)>,
}

/// Why a machine of a Ray or Polars cluster is not removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeepReason {
    /// The machine is the head node.
    Head,
    /// The machine is running work.
    Busy,
    /// Pending tasks or placement groups are planned on the machine.
    NeededByDemand,
    /// A `request_resources` call counts on the machine's capacity.
    #[serde(rename = "needed_by_floor")]
    NeededByExplicitRequest,
    /// The machine provides headroom.
    Headroom,
    /// The machine's pool would fall below its minimum.
    Min,
    /// The machine is idle, but its idle timeout has not passed.
    NotIdleLongEnough,
    /// The machine is idle, but no idle timeout is set.
    NoTimeout,
    /// The machine is still starting.
    #[serde(rename = "coming")]
    Starting,
    /// Ostler may not remove the machine, for example because it cannot reach the provider, or does not know the
    /// machine's state.
    Protected,
    /// The machine's node has the label `ostler.dev/keep`.
    #[serde(rename = "marked")]
    KeepLabel,
    /// The Polars scheduler asked to keep the worker.
    #[serde(rename = "kept")]
    KeptByScheduler,
    /// The worker counts toward the number that the Polars scheduler requested.
    #[serde(rename = "counted")]
    CountsTowardTarget,
    /// The machine is already draining or terminating.
    #[serde(rename = "leaving")]
    ShuttingDown,
}

/// An invalid item of the input, which the policy ignored or corrected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The name of the item: a machine, an offering, a placement group or a request.
    #[serde(rename = "record")]
    pub item_name: String,
    pub kind: FaultKind,
}

/// What is wrong with an invalid item of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// The machine's offering is no longer in the configuration.
    UnknownPool,
    /// A node reports more of a resource as available than it has in total. The amount is used as reported.
    AvailableAboveTotal,
    /// An amount is negative. It counts as zero.
    NegativeAmount,
    /// The instance record says that the machine is running, but Ray has no node for it.
    NoNode,
    /// The sum of the pools' minimums is above the maximum of the cluster.
    MinAboveMax,
    /// A placement group has no bundles, or a request has a count of zero.
    Empty,
    /// A request contradicts itself: it has one label with two values, or two placement strategies.
    Contradiction,
}
