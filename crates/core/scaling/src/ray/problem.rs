//! The question about a Ray cluster, and its answer. Both [`ray`](crate::ray) and [`ray_exact`](crate::ray_exact)
//! answer it.

use crate::decision::{Launch, Removal, Unfit};
use crate::fleet::{MachineIx, Stage};
use crate::supply::Allowance;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::{
    Floor, Gang, InstanceId, Labels, Millis, NodeId, NodeKind, Offering, OfferingId, OfferingIx, PoolName,
    Quantity, Resources, Task, Want,
};
use serde::{Deserialize, Serialize};

/// Which machines should exist for this demand?
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Problem {
    /// Offerings in the order of the configuration, which decides ties.
    pub offerings: Vec<OfferingOption>,
    /// How many offerings at the end of the list are no longer configured. They only describe their machines, and must
    /// be backing off.
    pub former_offerings: usize,
    /// The pool of the head. The head does not count toward its maximum.
    pub head_pool: Option<OfferingId>,
    /// Machines at most over all pools, the head included; `None` is no limit.
    pub max_machines: Option<u64>,
    /// What the `limits` allow beside `machines`.
    pub allowances: Vec<Allowance>,
    /// Pools whose provider gave fewer machines than were asked for, by place in `pools`.
    pub shortages: BTreeMap<OfferingIx, Shortage>,
    /// Offerings that are asked for one machine at a time, because the last launch was refused.
    pub probed: BTreeSet<OfferingIx>,
    /// Pools that are used only if no other will do, by place in `pools`.
    pub last_resort: BTreeSet<OfferingIx>,
    /// Offerings that launch machines only for work that asks for their accelerators or custom resources.
    pub reserved: BTreeSet<PoolName>,
    /// What exists or is on its way, oldest first.
    pub machines: Vec<Machine>,
    /// Independent requests.
    pub tasks: Vec<Task>,
    /// Requests placed as a whole.
    pub gangs: Vec<Gang>,
    /// Capacity that must exist, free or not.
    pub floors: Vec<Floor>,
    /// Room to keep free.
    pub headroom: Vec<Headroom>,
    /// Launches have just been decided or still wait for their turn, so none is added for headroom yet.
    pub is_launching: bool,
    /// A machine idle for strictly longer goes; `None` is never. An offering's own timeout overrides it.
    pub idle_timeout: Option<Millis>,
    /// A machine on its way that nothing has needed for strictly longer is withdrawn. With `None`, only queued
    /// launches are, and at once.
    pub pending_idle_timeout: Option<Millis>,
    /// Remove machines that are `outdated`.
    pub replace_outdated: bool,
    /// Take machines with GPUs last for demand that asks for none.
    pub conserve_gpu: bool,
}

impl Problem {
    /// All that is asked for.
    pub fn wants(&self) -> impl Iterator<Item = Want<'_>> {
        Want::all(&self.tasks, &self.gangs, &self.floors)
    }

    /// The offerings without the former ones.
    pub fn configured(&self) -> &[OfferingOption] {
        &self.offerings[..self.offerings.len().saturating_sub(self.former_offerings)]
    }
}

/// Equal places to keep free.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Headroom {
    pub places: Task,
    /// Their offering, by place in [`Problem::offerings`]; `None` is any.
    pub offering: Option<OfferingIx>,
}

/// An offering as an option: its shape and bounds, and how likely it is to be had.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferingOption {
    pub offering: Offering,
    /// 1 if its launches never timed out, and less the more recently they did.
    pub availability: Quantity,
    /// 0 after a time-out, recovering to 1 over [`ostler_model::Policy::availability_recovery`].
    pub recoverable: Quantity,
    /// Launch nothing of it now: the provider refused it or cannot be reached.
    pub backing_off: bool,
    /// For how long nothing has needed this offering's machines on their way (`None`: they are needed).
    pub pending_unneeded: Option<Millis>,
}

/// What a placement group may expect of an offering whose provider refused to give more machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    /// The refused machines will soon be requested again. Until then the group keeps the nodes that it has.
    Hold,
    /// The refused machines are requested first, and the group's other machines once these exist.
    Probe,
    /// The group may count on only this many machines in the offering. Trying for more would launch these in vain again.
    Only(u64),
}

/// A machine that exists or is on its way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Our record of it.
    pub instance: InstanceId,
    /// Its offering, which the configuration may no longer have.
    pub offering: OfferingId,
    /// Head or worker.
    pub kind: NodeKind,
    /// How far it is.
    pub stage: Stage,
    /// Made in a way that the configuration no longer asks for.
    pub outdated: bool,
    /// Must not be removed: it is not managed by Ostler, or its provider cannot be reached.
    pub keep: bool,
    /// What it has, once it is up.
    pub up: Option<Up>,
}

/// A machine that the workload sees.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Up {
    /// The workload's id.
    pub node: NodeId,
    /// Capacity. It is empty if the node takes no work.
    pub total: Resources,
    /// What of it is free.
    pub available: Resources,
    pub labels: Labels,
    /// How long nothing has run on it or needed it.
    pub idle: Millis,
    /// How long nothing has run on it, whether or not `request_resources` needs it.
    pub unused: Millis,
    /// The workload says that it is at work.
    pub busy: bool,
    /// It has actors or bundles, so no limit and no new configuration removes it.
    pub stateful: bool,
}

impl Machine {
    /// Is its node up, and of no use?
    pub fn takes_no_work(&self) -> bool {
        self.up.as_ref().is_some_and(|up| up.total.0.is_empty())
    }
}

/// What to launch, what to remove, and what cannot be placed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// New machines, offering by offering in the order of the configuration; counts above zero.
    pub launches: Vec<Launch>,
    /// The cost of the new machines for tasks and placement groups. `None` if there are none, or no prices.
    pub quote: Option<crate::quote::Quote>,
    /// Machines to end, each at most once.
    pub removals: Vec<Removal>,
    /// Independent requests that found no place, by index into `tasks`.
    pub unplaced_tasks: Vec<Unplaced>,
    /// Gangs that found no place, by index into `gangs`.
    pub unplaced_gangs: Vec<Unplaced>,
    /// Floors that cannot be met, by index into `floors`.
    pub unmet_floors: Vec<Unplaced>,
    /// Headroom that its pool cannot give, by index into `headroom`.
    pub headroom_short: Vec<Unplaced>,
    /// Gangs that Ray should start at once, because each fits on the nodes that are up.
    pub startable_gangs: Vec<usize>,
    /// Why each machine stays that does not go.
    pub kept: Vec<(MachineIx, Keep)>,
    /// Offerings whose machines on their way nothing needs, for the planner to remember since when.
    pub pending_unneeded: Vec<OfferingId>,
    /// Records that are wrong.
    pub faults: Vec<Fault>,
}

/// Demand that found no place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unplaced {
    /// Index into the list of the problem.
    pub index: usize,
    /// How many of it (1 for gangs and floors).
    pub count: u64,
    /// Why no offering could help, offering by offering in the order of the configuration.
    pub why: Vec<(OfferingId, Unfit)>,
}

/// Why a machine stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keep {
    /// It is the head.
    Head,
    /// Something runs on it.
    Busy,
    /// Waiting demand has its place here.
    NeededByDemand,
    /// A floor has its place here.
    NeededByFloor,
    /// It holds room that is kept free.
    Headroom,
    /// Its pool would fall below its minimum.
    Min,
    /// Idle, but not for long enough.
    NotIdleLongEnough,
    /// No idle timeout is set.
    NoTimeout,
    /// On its way.
    Coming,
    /// Protected, held, or not to be judged.
    Protected,
    /// A label keeps it.
    Marked,
    /// The scheduler wants to keep it.
    Kept,
    /// It counts toward the number of workers that was requested.
    Counted,
    /// Already on its way out.
    Leaving,
}

/// A record that is wrong and was ignored or corrected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Which record: an instance, a node, a pool.
    pub record: String,
    /// What is wrong with it.
    pub kind: FaultKind,
}

/// What is wrong with a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// Its pool is no longer in the configuration.
    UnknownPool,
    /// More is free than there is; taken as it is reported.
    AvailableAboveTotal,
    /// An amount below zero; counted as zero.
    NegativeAmount,
    /// The record says running, the workload has no such node.
    NoNode,
    /// The minimums of the pools together are above the maximum over all pools.
    MinAboveMax,
    /// A gang without bundles, or a request of zero count.
    Empty,
    /// Asks for what cannot be at once: one label with two values, or two placement strategies.
    Contradiction,
}
