//! The input and the output of the Kubernetes scaling policy.
//!
//! The planner builds a [`ScalingInput`], passes it to [`decide`](super::decide()), and carries out the [`Decision`].
//! The policy keeps no state, so the planner copies parts of each decision, such as timers, into the next input.
//!
//! A *pool* is a group of nodes that the user configures, and an *offering* is one kind of machine that a pool can
//! launch. A *replacement* spans several plans: one launches the new machines, and later ones drain the old. *Headroom*
//! is room that is kept free for future pods. Prices are in millionths of the currency unit. *The policy* is the
//! scaling algorithm, whereas the field `policy` holds the user's settings.

use super::findings::Findings;
use super::overspend::Overspend;
use super::tuning::Tuning;
use crate::decision::{Launch, Removal, Unfit};
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scheduler::fit::{node_affinity, taints};
use crate::limits::WeightedLimit;
use crate::markets::SpotMarkets;
use crate::quote::Quote;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    CLOSED_TAINTS, CORDON_TAINT, Cluster, EvictionBlocker, Expander, KubeNode, KubePolicy, MovingApps, Pod,
    PodSpec, PoolRules, ProvisioningStatus, RecentDrain,
};
use ostler_model::{
    ChangeIx, DrainMotive, Millis, OfferingId, OfferingIx, Pool, Price, RemovalCause, SpecIx, Timestamp,
};
use serde::{Deserialize, Serialize};

pub use super::reasons::{KeepReason, NoPlaceReason};

/// Everything that the policy needs to decide which nodes should exist.
#[derive(Debug, Clone)]
pub struct ScalingInput<'a> {
    pub now: Timestamp,
    /// The observed pods and nodes.
    pub cluster: &'a Cluster,
    /// The user's settings for this cluster.
    pub policy: &'a KubePolicy,
    pub tuning: Tuning,
    /// The kinds of machine that can be launched, in the order of the configuration, which breaks ties. Shared,
    /// because there can be very many, and the input is copied to decide for pods with preferences.
    pub offerings: Arc<[OfferingOption]>,
    /// The machines that exist or are starting, oldest first, including nodes that Ostler does not manage.
    pub machines: Vec<Machine>,
    /// The maximum number of machines over all offerings. `None` means no limit.
    pub max_machines: Option<u64>,
    /// What is left of each of the configured `limits` after counting `machines`.
    pub weighted_limits: Vec<WeightedLimit>,
    /// The spot markets, with no machine counted in them yet.
    pub markets: SpotMarkets,
    /// The end of the scale-down cooldown, which follows a scale-up or a failed drain.
    pub cooldown_until: Option<Timestamp>,
    /// Whether so many nodes are NotReady that the cause is probably elsewhere. No NotReady node is removed then.
    pub too_many_unready: bool,
    /// Where earlier plans expected the pods of draining machines to move: a node name for each pod UID.
    pub planned_moves: BTreeMap<Arc<str>, Arc<str>>,
    /// The apps without a PodDisruptionBudget that earlier drains have begun to move.
    pub moving_apps: MovingApps,
    /// Whether pending pods have needed a new machine within the last `cost.lifetime`, the time for which a node is
    /// expected to be in use.
    pub is_growing: bool,
    /// Whether Ostler sets `pod-deletion-cost`, so that a shrinking Deployment empties the nodes to be removed.
    pub sets_deletion_costs: bool,
    /// The pod shapes for which the setting `headroom: auto` keeps room free, each with a number of pods. They follow
    /// the recent growth in demand.
    pub auto_headroom: Vec<(PodSpec, u64)>,
    /// Recent drains that still count toward drain budgets with a time window.
    pub recent_disruptions: Vec<RecentDrain>,
    /// How many checks of a node scale-down may make in this plan. The default is [`WORK_LIMIT`].
    pub work_limit: u64,
    /// Where scale-down resumes in a cluster that is too large for one plan: the last [`Decision::scan_cursor`].
    pub scan_cursor: ScanCursor,
    /// The last [`Decision::findings`], which take the place of a search for savings. With `None`, the policy searches.
    pub findings: Option<&'a Findings>,
}

/// How many checks of a node scale-down may make in one plan. Reaching the limit takes about a second.
pub const WORK_LIMIT: u64 = 60_000_000;

/// The names of the first machines that scale-down left unexamined, because the cluster is too large for one plan. The
/// next plan resumes there, so that every machine is examined eventually.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ScanCursor {
    /// Where the search for machines to remove resumes. `None` if it examined all of them.
    #[serde(rename = "empty")]
    pub removal: Option<Arc<str>>,
    /// Where the search for cheaper replacements resumes. `None` if it examined all machines.
    #[serde(rename = "replace")]
    pub replacement: Option<Arc<str>>,
}

impl<'a> ScalingInput<'a> {
    /// Creates an input with no cluster-wide limits, and no state from earlier plans.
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
            offerings: offerings.into(),
            machines,
            tuning: Tuning::without(&policy.ablated_rules),
            max_machines: None,
            weighted_limits: Vec::new(),
            markets: SpotMarkets::default(),
            cooldown_until: None,
            too_many_unready: policy.is_too_many_lost(cluster.lost_node_count(), cluster.nodes.len()),
            planned_moves: BTreeMap::new(),
            moving_apps: MovingApps::default(),
            is_growing: false,
            sets_deletion_costs: policy.deletion_costs,
            auto_headroom: Vec::new(),
            recent_disruptions: Vec::new(),
            work_limit: WORK_LIMIT,
            scan_cursor: ScanCursor::default(),
            findings: None,
        }
    }

    /// Why the pod may not be evicted to save money. PodDisruptionBudgets are not checked.
    pub(super) fn eviction_blocker(&self, pod: &Pod) -> Option<EvictionBlocker> {
        self.cluster.eviction_blocker(pod, self.policy, DrainMotive::Saving, self.now)
    }

    /// Why the pod may not be evicted from this machine. PodDisruptionBudgets are not checked.
    ///
    /// On a machine that must be replaced, a busy Ray worker is no blocker, because the drain asks it to leave instead
    /// of evicting it. A worker that was asked and has not left in time blocks the drain again.
    pub(super) fn eviction_blocker_on(&self, machine: MachineIx, pod: &Pod) -> Option<EvictionBlocker> {
        let motive = match self.machines[machine].forced_replacement {
            None => DrainMotive::Saving,
            Some(_) if pod.has_replacement() => DrainMotive::Saving,
            Some(RemovalCause::Broken) => DrainMotive::Mandatory,
            // The machine is outdated, expired or no longer configured, so its removal has no deadline.
            Some(_) => DrainMotive::Renewal,
        };
        self.cluster.eviction_blocker(pod, self.policy, motive, self.now)
    }

    /// Whether the pod runs to completion, as a Job's does, and must not be evicted before then.
    pub fn must_complete(&self, pod: &Pod) -> bool {
        self.eviction_blocker(pod) == Some(EvictionBlocker::MustComplete)
    }

    pub fn offering_indices(&self) -> impl DoubleEndedIterator<Item = OfferingIx> + Clone + use<> {
        OfferingIx::all(self.offerings.len())
    }

    /// The priority of the offering's pool with the `priority` expander, and 0 with any other expander.
    pub(super) fn priority(&self, offering: OfferingIx) -> i32 {
        if self.policy.expander == Expander::Priority { self.offerings[offering].pool.priority } else { 0 }
    }

    /// The [priority](Self::priority) of the machine's offering. `None` if Ostler does not manage the machine.
    pub(super) fn machine_priority(&self, machine: MachineIx) -> Option<i32> {
        self.machines[machine].offering.map(|offering| self.priority(offering))
    }

    /// The hourly price of a list of offerings, each with a number of machines.
    pub(super) fn total_price(&self, machines: &[(OfferingIx, u64)]) -> Price {
        machines.iter().map(|&(offering, count)| self.offerings[offering].price.times(count)).sum()
    }

    /// Whether the pod was created within the last `cost.lifetime`, the time for which a node is expected to be in use.
    pub(super) fn is_young(&self, pod: &Pod) -> bool {
        self.now.since(pod.created_at) < self.policy.cost.lifetime
    }

    pub(super) fn machine_indices(&self) -> impl Iterator<Item = MachineIx> + use<> {
        (0..self.machines.len()).map(MachineIx)
    }

    /// The settings that the machine's pool overrides. `None` if it overrides none.
    pub fn pool_rules(&self, machine: MachineIx) -> Option<&'a PoolRules> {
        self.policy.rules(&self.offerings.get(self.machines[machine].offering?.0)?.id)
    }

    /// The utilization, in percent, below which the machine counts as underutilized.
    pub(super) fn utilization_threshold(&self, machine: MachineIx) -> u32 {
        let pool_threshold = self.pool_rules(machine).and_then(|rules| rules.utilization_threshold_percent);
        pool_threshold.unwrap_or(self.policy.utilization_threshold_percent)
    }

    /// Whether the machine may be removed or replaced to save money even if it is not underutilized.
    pub(super) fn may_consolidate(&self, machine: MachineIx) -> bool {
        self.pool_rules(machine).and_then(|rules| rules.consolidate).unwrap_or(self.policy.consolidate)
    }

    /// How long the machine must be unneeded before it is removed. Empty machines have a setting of their own.
    pub fn unneeded_time(&self, machine: MachineIx, is_empty: bool) -> Millis {
        let offering = self.machines[machine].offering.and_then(|offering| self.offerings.get(offering.0));
        offering.map_or(self.policy.unneeded, |offering| self.policy.unneeded_for(&offering.id, is_empty))
    }

    /// The [unneeded time](Self::unneeded_time) that applies to the machine while it is not empty.
    pub(super) fn unneeded_time_with_pods(&self, machine: MachineIx) -> Millis {
        let is_empty = false;
        self.unneeded_time(machine, is_empty)
    }

    /// The machine's Kubernetes node. `None` if it has not registered one.
    pub(super) fn node(&self, machine: MachineIx) -> Option<&'a KubeNode> {
        self.cluster.nodes.get(self.machines[machine].node?)
    }
}

/// An offering (one kind of machine of a pool), with what the planner knows about its nodes and its failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OfferingOption {
    pub id: OfferingId,
    /// The offering's pool. The policy removes no node that the pool needs for its minimum, but it is the planner that
    /// launches machines for a pool below its minimum.
    pub pool: Arc<Pool>,
    /// What a new node looks like once it accepts pods, with the real allocatable if one was ever observed. Each
    /// simulated node gets a hostname label of its own.
    pub template: KubeNode,
    /// The hourly price of one machine.
    pub price: Price,
    /// The minimum number of nodes.
    pub min: u32,
    /// The maximum number of nodes, including those that are starting.
    pub max: u32,
    /// Whether launches are ruled out for now, because the provider refused one or cannot be reached.
    pub unavailable: bool,
    /// Whether launches or machines of this offering have failed recently.
    pub recently_failed: bool,
    /// Whether the provider has answered that it cannot launch the offering. A timeout is no such answer, and neither
    /// is a machine that fails to start.
    pub is_refused: bool,
    /// Whether a maximum allows only a few more machines, and this offering is too small to be one of them.
    pub is_too_small: bool,
    /// Whether the offering is no longer configured. Its machines are then removed, and none are launched.
    pub removed_from_config: bool,
}

impl OfferingOption {
    /// Whether the offering is launched only for pods that no other offering can run.
    pub const fn is_last_resort(&self) -> bool {
        self.recently_failed || self.is_too_small
    }

    /// Whether the labels and taints of the offering's nodes allow a pod with this spec. Resources are not checked.
    pub fn allows_pod(&self, spec: &PodSpec) -> bool {
        node_affinity::allows(spec, &self.template)
            && taints::first_untolerated(&self.template.taints, spec).is_none()
    }
}

/// A Kubernetes node, or a starting machine that will become one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The node's name. If there is no node yet, the id under which Ostler stores its record of the machine.
    pub name: Arc<str>,
    /// An index into [`ScalingInput::offerings`]. `None` if Ostler does not manage the machine.
    pub offering: Option<OfferingIx>,
    /// Where the machine is in its lifecycle.
    pub stage: Stage,
    /// An index into [`Cluster::nodes`]. A starting machine has no node, or one that may not be ready.
    pub node: Option<usize>,
    /// The hourly price.
    pub price: Price,
    pub is_spot: bool,
    /// Why the machine must be replaced regardless of cost: `RemovedFromConfig`, `Broken`, `Expired` or `Outdated`.
    pub forced_replacement: Option<RemovalCause>,
    /// Why the planner forbids removing the machine, whatever the policy finds.
    pub keep_reason: Option<KeepReason>,
    /// The start of the unneeded timer. The planner moves it forward to deduct time in which the machine was needed.
    pub unneeded_since: Option<Timestamp>,
    /// When a pod last arrived or stopped, or else when the unneeded timer began. Only set for `consolidate_after`.
    pub pods_changed_at: Option<Timestamp>,
    /// What the machine has cost so far beyond the best new nodes for its pods, from the last [`Decision::overspend`].
    pub overspend: Option<Overspend>,
    /// Since when the node has been observed as NotReady.
    pub unready_since: Option<Timestamp>,
    /// The launch time by Ostler's own clock. `None` if Ostler took over a machine that it had not launched.
    pub launched_at: Option<Timestamp>,
    /// Set if every app (such as a Deployment) with pods on the machine has had pods moved by a drain at this time or
    /// later, and the load has not changed since. The machine's unneeded wait can then end early, once no machine is
    /// draining or being terminated.
    pub apps_moved_at: Option<Timestamp>,
    /// Whether the machine runs pods whose last move saved nothing, because they needed a new machine right afterwards.
    /// They are not moved again for a while.
    pub in_move_backoff: bool,
    /// The replacement in progress that launched this machine. The machine is needed until the old ones are removed.
    pub launched_by: Option<ChangeIx>,
    /// The replacement in progress that will remove this machine. Only the pods of machines that are being replaced may
    /// move to the new machines of a replacement.
    pub replaced_by: Option<ChangeIx>,
    /// The cause of the machine's drain, if one has begun and can still be cancelled.
    pub drain_cause: Option<RemovalCause>,
    /// The pending pods that the last plan assigned to this machine, from [`Decision::planned_placements`].
    pub planned_placements: PlannedPlacements,
}

impl Machine {
    /// Whether the machine must be replaced regardless of cost.
    pub const fn must_be_replaced(&self) -> bool {
        self.forced_replacement.is_some()
    }

    /// Whether the machine was launched by a replacement that is still in progress.
    pub const fn is_replacement(&self) -> bool {
        self.launched_by.is_some()
    }

    pub const fn is_being_replaced(&self) -> bool {
        self.replaced_by.is_some()
    }

    /// Creates an on-demand machine with no state from earlier plans.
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
            forced_replacement: None,
            keep_reason: None,
            unneeded_since: None,
            pods_changed_at: None,
            overspend: None,
            unready_since: None,
            launched_at: None,
            apps_moved_at: None,
            in_move_backoff: false,
            launched_by: None,
            replaced_by: None,
            drain_cause: None,
            planned_placements: Vec::new(),
        }
    }
}

/// The pending pods that are assigned to one new machine: hashes of pod specs, each with a number of pods.
pub type PlannedPlacements = Vec<(u64, u32)>;

/// What the policy decided: machines to launch, remove and replace, the reasons, and state for the next plan.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The machines to launch. There is at most one entry for each offering and cause, and no count is zero.
    pub launches: Vec<Launch>,
    /// The price of the replacements, or of the launches beyond minimums, with a proven lower bound on the price of any
    /// other machines for the same pods. `None` if there are no such launches, or no prices.
    pub quote: Option<Quote>,
    /// The values from which the quote's lower bound follows, so that it can be verified. Each is in millionths, as in
    /// a [`Price`], and applies to every pod with the same requests and the same suitable offerings as the given spec.
    pub dual_prices: Vec<(SpecIx, u64)>,
    /// For each offering, the most that the [`Self::dual_prices`] of the pods on one node can add up to. That is the
    /// offering's price, unless a maximum makes the offering scarce.
    pub dual_price_ceilings: Vec<u64>,
    /// The machines to drain and terminate, in the order in which to begin.
    pub removals: Vec<Removal>,
    /// Draining machines that are kept after all, because their pods no longer fit elsewhere or they are needed again.
    pub cancelled_drains: Vec<MachineIx>,
    /// Draining machines with a pod that fits on no running node.
    pub drains_needing_new_nodes: BTreeSet<MachineIx>,
    /// Machines whose drain waits, or has just timed out, because an app can spare no ready replica. The reason names
    /// it.
    pub drains_waiting_for_apps: Vec<(MachineIx, KeepReason)>,
    /// Replacements whose new machines are to be launched now. A later plan removes the old machines.
    pub replacements: Vec<Change>,
    /// Machines that nothing needs, whether or not they may be removed yet. The planner keeps a timer for each.
    pub unneeded: Vec<MachineIx>,
    /// The unneeded machines that are not below their utilization threshold.
    pub above_threshold: Vec<MachineIx>,
    /// For each machine that could be removed or replaced, the possible saving and the end of its wait.
    pub removal_waits: Vec<(MachineIx, RemovalWait)>,
    /// What machines have cost beyond the cheapest way to run their pods. The planner stores it for the next plan.
    pub overspend: Vec<(MachineIx, Overspend)>,
    /// The reason for each machine that is not removed.
    pub kept: Vec<(MachineIx, KeepReason)>,
    /// Machines that must be removed regardless of cost, but whose drain a pod blocks.
    pub overdue: Vec<BlockedRemoval>,
    /// Machines on which room is kept free as headroom.
    pub with_headroom: BTreeSet<MachineIx>,
    /// Machines to taint with `PreferNoSchedule` so that the scheduler prefers other nodes, each with the reason.
    pub closed: Vec<(MachineIx, CloseReason)>,
    /// The machines that Ostler may remove, in the order in which they should become empty.
    pub emptying_order: Vec<MachineIx>,
    /// The pending pods that are assigned to each new or starting machine. The next plan starts from this assignment,
    /// because it might not find as tight a packing again.
    pub planned_placements: Vec<(PlannedNode, PlannedPlacements)>,
    /// The planned node of each pending pod that has one. Pods are indices into [`Cluster::pods`].
    pub placed: Vec<(usize, PlannedNode)>,
    /// For each pod of a drained machine, its index in [`Cluster::pods`] and another machine on which it fits. The
    /// scheduler may choose differently. The list only shows that there is room for all of them.
    pub moved: Vec<(usize, MachineIx)>,
    /// Like `moved`, for the pods of earlier drains that get another machine than [`ScalingInput::planned_moves`] has.
    pub changed_moves: Vec<(usize, MachineIx)>,
    /// Pending pods that fit nowhere, grouped by spec.
    pub unplaced: Vec<UnplacedPods>,
    /// Whether some pods that fit nowhere still have a node: they are on a draining machine, or would be preempted.
    pub has_displaced_pods: bool,
    /// The response to each ProvisioningRequest in [`Cluster::provisioning_requests`].
    pub provisioning_statuses: Vec<ProvisioningStatus>,
    /// Where scale-down resumes in the next plan.
    pub scan_cursor: ScanCursor,
    /// What scale-down has found out about the machines that it tried to remove or replace.
    pub findings: Findings,
    /// Headroom that no pool can provide: an index, and the number of pods without room. The index counts through
    /// [`Cluster::capacity_buffers`], and then through the headroom of the policy.
    pub missing_headroom: Vec<(usize, u32)>,
    /// The missing headroom that the policy configures for pools, with a reason for each offering of the pool.
    pub missing_pool_headroom: Vec<UnplacedPods>,
}

/// A machine that must be removed, and the pod that blocks its drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockedRemoval {
    pub machine: MachineIx,
    /// Why the machine must be removed.
    pub cause: RemovalCause,
    /// The name of the blocking pod.
    pub pod: Arc<str>,
    /// Why the pod may not be evicted.
    pub blocker: EvictionBlocker,
}

/// A set of machines to remove, and the machines to launch in their place. A plain removal launches none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Change {
    pub remove: Vec<MachineIx>,
    /// The offerings to launch, each with a number of machines.
    pub add: Vec<(OfferingIx, u64)>,
    /// The machines that later steps are expected to launch, because the drains that need them cannot begin yet.
    pub add_later: Vec<(OfferingIx, u64)>,
}

/// How long an unneeded machine waits before it is removed or replaced, and what that will save.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovalWait {
    /// The start of the machine's unneeded timer.
    #[serde(rename = "since")]
    pub unneeded_since: Timestamp,
    /// When the wait ends if replicas keep being created.
    #[serde(rename = "until")]
    pub ends_at: Timestamp,
    /// The earliest time at which the wait can end if no pod changes. Users see this time, and no decision depends on
    /// it. Not serialized.
    #[serde(skip)]
    pub earliest_end: Timestamp,
    /// What removing or replacing the machine would save per hour.
    #[serde(rename = "per_hour")]
    pub hourly_saving: Price,
}

/// The node on which a pending pod is planned to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlannedNode {
    /// A machine that exists or is starting.
    Machine(MachineIx),
    /// A machine that this decision launches: its offering, and its index among the new machines of that offering.
    New(OfferingIx, usize),
}

/// Pending pods of one spec that fit on no existing or new node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnplacedPods {
    /// An index into [`Cluster::specs`].
    pub spec: SpecIx,
    pub count: u64,
    /// For each offering, in the order of the configuration, why a new node would not help.
    pub reasons: Vec<(OfferingId, Unfit)>,
    /// What the user could change so that the pods get a node.
    pub remedy: Option<Remedy>,
}

/// The offering that comes closest to running a pending pod. A node is launched once all obstacles are resolved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remedy {
    pub offering: OfferingId,
    pub obstacles: Vec<Unfit>,
}

/// Why a node is closed. A closed node has one to three `PreferNoSchedule` taints, and kube-scheduler prefers the node
/// with the fewest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CloseReason {
    /// Other nodes, or cheaper new ones, can run the node's pods.
    Unneeded,
    /// The node must be removed regardless of cost, for example because it has expired.
    #[serde(rename = "due")]
    MustBeRemoved {
        cause: RemovalCause,
        /// Whether the node also gets the cordon taint. That is done if only a PodDisruptionBudget blocks the drain,
        /// because a Kubernetes operator may relax its budget when it sees the taint.
        #[serde(default, skip_serializing_if = "core::ops::Not::not")]
        signals_operators: bool,
    },
    /// The node's pods cannot be evicted, but could run on much cheaper nodes.
    Overpriced {
        /// What the pods would cost on those nodes, in percent of this node's price.
        #[serde(rename = "worth")]
        cost_percent: u32,
        /// Whether the node should get pods only after the spare nodes, the empty ones that `headroom: auto` keeps.
        #[serde(rename = "last", default, skip_serializing_if = "core::ops::Not::not")]
        ranks_after_spares: bool,
    },
    /// The node is among the emptiest of its zone, and should get only pods that fit nowhere else. Small pods then fill
    /// the gaps on the other nodes, and the free room does not fragment.
    Emptiest,
    /// The node is among the first of its zone that should become empty, so other closed nodes are filled before it.
    Emptying {
        /// The number of taints.
        rank: usize,
    },
    /// The node starts together with cheaper nodes, which the scheduler should fill first. Otherwise small pods would
    /// take the room that was launched for large ones.
    #[serde(rename = "reserved")]
    CostlierStartingNode {
        /// The number of taints, which is the number of cheaper price tiers.
        rank: usize,
    },
    /// A pod that is being moved would fit on the node, but the pods with a required affinity to that pod would not.
    #[serde(rename = "no_room_for_followers")]
    NoRoomForDependents,
    /// The node is empty and kept for `headroom: auto`, or holds any headroom during a drain. The scheduler would
    /// otherwise give it the next small pod.
    Spare {
        /// The number of taints: 1 for the spare nodes that should be used first.
        rank: usize,
    },
}

impl CloseReason {
    /// The keys of the taints that the node should have.
    pub fn taints(self) -> &'static [&'static str] {
        let count = match self {
            Self::MustBeRemoved { signals_operators: true, .. } => {
                return &[CLOSED_TAINTS[0], CLOSED_TAINTS[1], CLOSED_TAINTS[2], CORDON_TAINT];
            }
            Self::Emptying { rank } | Self::CostlierStartingNode { rank } | Self::Spare { rank } => rank,
            Self::Unneeded
            | Self::MustBeRemoved { .. }
            | Self::NoRoomForDependents
            | Self::Overpriced { ranks_after_spares: true, .. } => CLOSED_TAINTS.len(),
            _ => 1,
        };
        &CLOSED_TAINTS[..count.min(CLOSED_TAINTS.len())]
    }
}
