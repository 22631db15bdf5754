//! The question that placement answers for Kubernetes nodes, and its answer.

use super::overspend::Overspend;
use super::tuning::Tuning;
use crate::decision::{Launch, Removal, Unfit};
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scheduler::fit::{node_affinity, taints};
use crate::markets::Markets;
use crate::quote::Quote;
use crate::supply::Allowance;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    CLOSED_TAINTS, CORDON_TAINT, Cluster, Disruption, EvictionBlocker, Expander, KubeNode, KubePolicy, Pod,
    PodSpec, PoolRules, Provisioning,
};
use ostler_model::{
    ChangeIx, EndCause, Millis, Motive, OfferingId, OfferingIx, Pool, Price, SpecIx, Timestamp,
};
use serde::{Deserialize, Serialize};

pub use super::reasons::{Elsewhere, Keep};

/// Which nodes should exist for these pods, given those that do?
#[derive(Debug, Clone)]
pub struct Problem<'a> {
    /// The time.
    pub now: Timestamp,
    /// Pods and nodes.
    pub cluster: &'a Cluster,
    /// The settings.
    pub policy: &'a KubePolicy,
    pub tuning: Tuning,
    /// Offerings in the order of the configuration, which decides ties.
    pub offerings: Vec<OfferingOption>,
    /// What exists or is on its way, oldest first, including nodes that Ostler does not manage.
    pub machines: Vec<Machine>,
    /// Machines at most over all offerings; `None` is no limit.
    pub max_machines: Option<u64>,
    /// What the `limits` allow beside `machines`.
    pub allowances: Vec<Allowance>,
    /// The spot markets, without any machines.
    pub markets: Markets,
    /// Removals wait until then, because a node was added or could not be drained recently.
    pub quiet_until: Option<Timestamp>,
    /// So many nodes are out of touch that the fault is hardly theirs, so none of them goes.
    pub too_many_unready: bool,
    /// Where earlier plans expected the pods of leaving machines to go: the name of a node, by the unique id of a pod.
    pub moves: BTreeMap<Arc<str>, Arc<str>>,
    /// Pending pods have needed a new machine within the `lifetime` of the cost policy.
    pub is_growing: bool,
    /// Ostler sets `pod-deletion-cost`, so a shrinking Deployment empties the nodes that should be removed.
    pub sets_deletion_costs: bool,
    /// Places that `headroom: auto` keeps free, and how many of each.
    pub auto_headroom: Vec<(PodSpec, u64)>,
    /// Recent drains that budgets still count.
    pub disruptions: Vec<Disruption>,
    /// How many nodes may be examined for removals: [`WORK`].
    pub work: u64,
    /// Where to begin if the cluster is too large to examine at once: the last [`Decision::turn`].
    pub turn: Turn,
}

/// Examined nodes in one plan. This takes about a second.
pub const WORK: u64 = 60_000_000;

/// The first machine, by name, that a plan had no time to examine. The next plan begins with it, so each has its turn.
/// `None` if all were examined.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Turn {
    /// Of those that could be emptied.
    pub empty: Option<Arc<str>>,
    /// Of those that a cheaper machine could replace.
    pub replace: Option<Arc<str>>,
}

impl<'a> Problem<'a> {
    /// A question without limits, and without any memory of earlier plans.
    pub fn new(
        now: Timestamp,
        cluster: &'a Cluster,
        policy: &'a KubePolicy,
        offerings: Vec<OfferingOption>,
        machines: Vec<Machine>,
    ) -> Self {
        Self {
            now,
            cluster,
            policy,
            offerings,
            machines,
            tuning: Tuning::without(&policy.ablated_rules),
            max_machines: None,
            allowances: Vec::new(),
            markets: Markets::default(),
            quiet_until: None,
            too_many_unready: policy.is_too_many_lost(cluster.lost_nodes(), cluster.nodes.len()),
            moves: BTreeMap::new(),
            is_growing: false,
            sets_deletion_costs: policy.deletion_costs,
            auto_headroom: Vec::new(),
            disruptions: Vec::new(),
            work: WORK,
            turn: Turn::default(),
        }
    }

    /// Why the pod may not be evicted, budgets aside.
    pub(super) fn blocker(&self, pod: &Pod) -> Option<EvictionBlocker> {
        self.cluster.eviction_blocker(pod, self.policy, Motive::Saving, self.now)
    }

    /// The same on this machine. If that must go, its Ray workers are asked to leave. One that has not left in time is waited for.
    pub(super) fn blocker_on(&self, machine: MachineIx, pod: &Pod) -> Option<EvictionBlocker> {
        let motive = match self.machines[machine].renewal {
            None => Motive::Saving,
            Some(_) if pod.has_successor() => Motive::Saving,
            Some(EndCause::Broken) => Motive::Order,
            Some(_) => Motive::Renewal,
        };
        self.cluster.eviction_blocker(pod, self.policy, motive, self.now)
    }

    /// Does the pod end by itself, and is it let finish?
    pub fn must_complete(&self, pod: &Pod) -> bool {
        self.blocker(pod) == Some(EvictionBlocker::MustComplete)
    }

    pub fn each_offering(&self) -> impl DoubleEndedIterator<Item = OfferingIx> + Clone + use<> {
        OfferingIx::all(self.offerings.len())
    }

    /// The priority of the offering's pool, if the expander follows priorities.
    pub(super) fn priority(&self, offering: OfferingIx) -> i32 {
        if self.policy.expander == Expander::Priority { self.offerings[offering].pool.priority } else { 0 }
    }

    pub(super) fn priority_of(&self, machine: MachineIx) -> Option<i32> {
        self.machines[machine].offering.map(|offering| self.priority(offering))
    }

    /// What so many machines of each of these offerings cost.
    pub(super) fn price_of(&self, machines: &[(OfferingIx, u64)]) -> Price {
        machines.iter().map(|&(offering, count)| self.offerings[offering].price.times(count)).sum()
    }

    pub(super) fn is_new(&self, pod: &Pod) -> bool {
        self.now.since(pod.created_at) < self.policy.cost.lifetime
    }

    /// Every machine.
    pub(super) fn each_machine(&self) -> impl Iterator<Item = MachineIx> + use<> {
        (0..self.machines.len()).map(MachineIx)
    }

    /// The settings of the machine's pool, if it has its own.
    pub fn rules(&self, machine: MachineIx) -> Option<&'a PoolRules> {
        self.policy.rules(&self.offerings.get(self.machines[machine].offering?.0)?.id)
    }

    /// Below which percentage the machine is underutilized.
    pub(super) fn threshold(&self, machine: MachineIx) -> u32 {
        let own = self.rules(machine).and_then(|rules| rules.utilization_threshold_percent);
        own.unwrap_or(self.policy.utilization_threshold_percent)
    }

    /// May the machine go to save money although it is not underutilized?
    pub(super) fn consolidates(&self, machine: MachineIx) -> bool {
        self.rules(machine).and_then(|rules| rules.consolidate).unwrap_or(self.policy.consolidate)
    }

    /// For how long the machine must have been unneeded.
    pub fn unneeded_for(&self, machine: MachineIx, is_empty: bool) -> Millis {
        let offering = self.machines[machine].offering.and_then(|offering| self.offerings.get(offering.0));
        offering.map_or(self.policy.unneeded, |offering| self.policy.unneeded_for(&offering.id, is_empty))
    }

    /// The node of a machine, if it has one.
    pub(super) fn node(&self, machine: MachineIx) -> Option<&'a KubeNode> {
        self.cluster.nodes.get(self.machines[machine].node?)
    }
}

/// An offering, with what the planner knows of its nodes and its failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferingOption {
    pub id: OfferingId,
    /// No node is removed that the pool needs for its minimum. The caller launches what the minimum lacks.
    pub pool: Arc<Pool>,
    /// A new node once it accepts pods, with the real allocatable if one was ever observed. Each node gets its own host
    /// name label.
    pub template: KubeNode,
    /// What one costs.
    pub price: Price,
    /// Nodes that exist at least.
    pub min: u32,
    /// Nodes that exist at most, those on their way included.
    pub max: u32,
    /// Launch nothing of it now: the provider refused it or cannot be reached.
    pub unavailable: bool,
    /// Its launches or its machines have failed recently.
    pub recently_failed: bool,
    /// Few machines are left under a maximum, and its machines are too small to spend one of those on.
    pub is_too_small: bool,
    /// It is no longer configured. Its machines go, and none are launched.
    pub gone: bool,
}

impl OfferingOption {
    /// Whether its nodes are launched only for pods that no other offering can take.
    pub const fn is_last_resort(&self) -> bool {
        self.recently_failed || self.is_too_small
    }

    /// Do the labels and taints of its nodes allow such a pod?
    pub fn suits(&self, spec: &PodSpec) -> bool {
        node_affinity::allows(spec, &self.template)
            && taints::first_untolerated(&self.template.taints, spec).is_none()
    }
}

/// A node, or a machine that will be one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The node's name, or the record's id if there is no node yet.
    pub name: Arc<str>,
    /// Its offering, by place in [`Problem::offerings`]; `None` if it is not ours.
    pub offering: Option<OfferingIx>,
    /// How far it is.
    pub stage: Stage,
    /// Its node, by place in [`Cluster::nodes`]; a machine that is coming may have one that is not ready.
    pub node: Option<usize>,
    /// What it costs.
    pub price: Price,
    pub is_spot: bool,
    /// Why it must be replaced whatever that costs: `PoolGone`, `Broken`, `Expired` or `Outdated`.
    pub renewal: Option<EndCause>,
    /// Why it must not be removed in any case.
    pub keep: Option<Keep>,
    /// It has been unneeded for as long as from then until now, after taking off the time in which it was needed.
    pub unneeded_since: Option<Timestamp>,
    /// From the last [`Decision::overspend`].
    pub overspend: Option<Overspend>,
    /// Since when its node has been observed not to be ready.
    pub unready_since: Option<Timestamp>,
    /// By Ostler's own clock; `None` if it was adopted.
    pub launched_at: Option<Timestamp>,
    /// Pods of each of its apps were moved at this time or later, and the load has been the same since.
    pub apps_moved_at: Option<Timestamp>,
    /// It was needed for pods that had just been moved to save money, so these are not moved again for now.
    pub has_bounced_pods: bool,
    /// The replacement in progress that has launched this machine. It counts as needed until the old ones are gone.
    pub new_in: Option<ChangeIx>,
    /// The replacement in progress that removes this machine. Only the pods of such machines may move to new ones.
    pub old_in: Option<ChangeIx>,
    /// Its drain has begun for this reason, and can still be cancelled.
    pub leaving_for: Option<EndCause>,
    /// The pods that the last plan placed on it, from [`Decision::seats`].
    pub seats: Seats,
}

impl Machine {
    pub const fn needs_renewal(&self) -> bool {
        self.renewal.is_some()
    }

    pub const fn replaces_others(&self) -> bool {
        self.new_in.is_some()
    }

    pub const fn is_being_replaced(&self) -> bool {
        self.old_in.is_some()
    }

    /// A machine of which nothing else is known.
    pub const fn new(
        name: Arc<str>,
        offering: Option<OfferingIx>,
        stage: Stage,
        node: Option<usize>,
        price: Price,
    ) -> Self {
        Self {
            name,
            offering,
            stage,
            node,
            price,
            is_spot: false,
            renewal: None,
            keep: None,
            unneeded_since: None,
            overspend: None,
            unready_since: None,
            launched_at: None,
            apps_moved_at: None,
            has_bounced_pods: false,
            new_in: None,
            old_in: None,
            leaving_for: None,
            seats: Vec::new(),
        }
    }
}

/// Pods that have their place on a new machine: a hash of what they ask for, and how many.
pub type Seats = Vec<(u64, u32)>;

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// New machines; counts above zero, at most one entry for each offering and cause.
    pub launches: Vec<Launch>,
    /// The cost of the replacements, or of the launches beyond minimums. `None` if there are none, or no prices.
    pub quote: Option<Quote>,
    /// For checking the bound of launches: specs, and a value in millionths of a [`Price`] for each pod of the same size
    /// that suits the same offerings.
    pub proof: Vec<(SpecIx, u64)>,
    /// By offering: no node holds more of that value. This is its price, unless a maximum makes the offering scarce.
    pub ceilings: Vec<u64>,
    /// Machines to drain and end, in the order in which to begin.
    pub removals: Vec<Removal>,
    /// Draining machines that stay after all, because their pods no longer fit elsewhere or they are needed again.
    pub stays: Vec<MachineIx>,
    /// Cheaper machines to launch now. Those that they replace go in a later plan.
    pub replacements: Vec<Change>,
    /// Machines that nothing needs, whether or not they may go yet. The planner remembers since when.
    pub unneeded: Vec<MachineIx>,
    /// Those of them that are used more than the threshold.
    pub used: Vec<MachineIx>,
    /// What those that a change could remove waste, and when their wait ends.
    pub waste: Vec<(MachineIx, Waste)>,
    /// What machines have cost beyond the worth of their pods. The planner remembers it.
    pub overspend: Vec<(MachineIx, Overspend)>,
    /// Why each machine stays that does not go.
    pub kept: Vec<(MachineIx, Keep)>,
    /// Machines that should go whatever that costs, and that a pod keeps.
    pub overdue: Vec<Overdue>,
    /// Machines on which room is kept free.
    pub with_headroom: BTreeSet<MachineIx>,
    /// Machines that should get no more pods, and why.
    pub closed: Vec<(MachineIx, Closed)>,
    /// The machines that Ostler may remove, in the order in which they should become empty.
    pub emptying: Vec<MachineIx>,
    /// What new machines are for. The next plan starts from it, because it might not find as tight a packing again.
    pub seats: Vec<(Place, Seats)>,
    /// Where pending pods would go, by place in [`Cluster::pods`].
    pub placed: Vec<(usize, Place)>,
    /// Where the pods of the machines that go fit: each by place in [`Cluster::pods`], and the machine. The scheduler
    /// may choose others; these show that there is room for all.
    pub moved: Vec<(usize, MachineIx)>,
    /// Pending pods that fit nowhere, equal ones together.
    pub unplaced: Vec<Unplaced>,
    /// Pods without a place that are on machines on their way out, or would make room for others.
    pub displaced: bool,
    /// The answer to each of [`Cluster::requests`].
    pub requests: Vec<Provisioning>,
    /// Where the next plan begins.
    pub turn: Turn,
    /// Headroom that no pool can give, by place in [`Cluster::headroom`] and then in the policy's; how many
    /// places.
    pub headroom_short: Vec<(usize, u32)>,
    /// The policy's part of that, with the reason for each offering of its pool.
    pub pool_headroom_short: Vec<Unplaced>,
}

/// A machine that should have gone, and the pod that keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overdue {
    pub machine: MachineIx,
    pub cause: EndCause,
    pub pod: Arc<str>,
    pub by: EvictionBlocker,
}

/// Machines that go, and those that come in their place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub remove: Vec<MachineIx>,
    /// Places in [`Problem::offerings`], and how many machines of each.
    pub add: Vec<(OfferingIx, u64)>,
}

/// What an unneeded machine costs for nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waste {
    /// It has been unneeded for as long as from then until now.
    pub since: Timestamp,
    /// When it will have waited for long enough.
    pub until: Timestamp,
    /// What its removal or its replacement would save.
    pub per_hour: Price,
}

/// Where a pending pod would go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// On a machine that exists or is on its way.
    Machine(MachineIx),
    /// On a new one: its offering, and which of the new ones of that offering.
    New(OfferingIx, usize),
}

/// Pending pods that fit nowhere.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unplaced {
    /// What they ask for, by place in [`Cluster::specs`].
    pub spec: SpecIx,
    pub count: u64,
    /// Why no new node of each offering would do, in the order of the configuration.
    pub why: Vec<(OfferingId, Unfit)>,
    pub remedy: Option<Remedy>,
}

/// The offering that comes closest to a pending pod. It launches a node for the pod once all of the obstacles are gone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    pub offering: OfferingId,
    pub obstacles: Vec<Unfit>,
}

/// Why a node should get no more pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Closed {
    /// The other nodes, or cheaper ones, can take its pods.
    Unneeded,
    /// It must go, whatever it costs.
    Due {
        /// Why it is to go.
        cause: EndCause,
        /// Only a PodDisruptionBudget keeps it, which the pod's operator may lift once it knows.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        signals_operators: bool,
    },
    /// Its pods cannot be moved, and would run on cheaper nodes.
    Overpriced {
        /// What those would cost, in percent of its price.
        worth: u32,
        /// It takes pods only after the spare nodes of `headroom: auto`.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        last: bool,
    },
    /// It is among the emptiest of its zone, and takes only what fits on no other. So small pods fill the gaps on those, and the
    /// free room stays in one piece.
    Emptiest,
    /// It is among the first of its zone that should become empty, and other closed nodes should be filled before it.
    Emptying {
        /// How many taints it has.
        rank: usize,
    },
    /// It starts together with cheaper nodes, which the scheduler should fill first. Otherwise it gives the room that
    /// was bought for large pods to small ones.
    Reserved {
        /// After how many groups of cheaper ones it comes.
        rank: usize,
    },
    /// A pod that is being moved would fit on it, but the pods that must run beside that one would not.
    NoRoomForFollowers,
    /// It is empty and kept for `headroom: auto`, or holds any headroom while pods move. The scheduler would otherwise
    /// give it the next small pod.
    Spare {
        /// 1 for the nodes that should be used first.
        rank: usize,
    },
}

impl Closed {
    /// The keys of the taints that the node should have.
    pub fn taints(self) -> &'static [&'static str] {
        let count = match self {
            Self::Due { signals_operators: true, .. } => {
                return &[CLOSED_TAINTS[0], CLOSED_TAINTS[1], CLOSED_TAINTS[2], CORDON_TAINT];
            }
            Self::Emptying { rank } | Self::Reserved { rank } | Self::Spare { rank } => rank,
            Self::Unneeded
            | Self::Due { .. }
            | Self::NoRoomForFollowers
            | Self::Overpriced { last: true, .. } => CLOSED_TAINTS.len(),
            _ => 1,
        };
        &CLOSED_TAINTS[..count.min(CLOSED_TAINTS.len())]
    }
}
