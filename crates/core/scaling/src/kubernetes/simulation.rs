//! The working state that scale-up and scale-down share while they make one decision.
//!
//! A [`Simulation`] ties the machines of the input to the nodes of a simulated cluster, and tracks the machines to be
//! launched and what is left of the launch limits. A step can try something out, and revert to a [`Checkpoint`].
//!
//! An *offering* is one kind of machine that a pool can launch, and its *template node* is what a new node of that kind
//! would look like.

use super::bound_pods::BoundPod;
use super::types::{Machine, PlannedNode, ScalingInput};
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scheduler::cluster::{ClusterCheckpoint, NodeIx, SimulatedCluster};
use crate::limits::LaunchLimits;
use crate::markets::SpotMarkets;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{LaunchCause, OfferingIx, PoolIx, Pools, SpecIx};

/// A simulated cluster, together with the machines that its nodes stand for.
pub(super) struct Simulation<'a> {
    pub(super) input: &'a ScalingInput<'a>,
    pub(super) pools: Pools,
    /// The nodes and pods, with all placements that this plan has made so far.
    pub(super) cluster: SimulatedCluster<'a>,
    /// For each machine, its simulated node. `None` if its node is unknown, or the machine is terminating.
    pub(super) nodes: Vec<Option<NodeIx>>,
    /// For each simulated node, the machine that it stands for.
    pub(super) origins: Vec<NodeOrigin>,
    /// For each machine, whether its node has been NotReady for at least the setting `unready`, so that it no longer
    /// counts as capacity. Always false while `too_many_unready` is set.
    pub(super) is_unready_too_long: Vec<bool>,
    /// Whether so many nodes are NotReady that a cluster-wide outage is likely.
    pub(super) too_many_unready: bool,
    /// Scale-up may cancel a drain to make room for pods. If this is set, it spares the drains that have already caused
    /// launches or evicted all their pods.
    pub(super) finishes_advanced_drains: bool,
    /// For each machine, whether pods may be placed on it: it is running and ready, or starting.
    pub(super) accepts_pods: Vec<bool>,
    /// All machines, sorted by name, so that results do not depend on the order of the input.
    pub(super) machines_by_name: Vec<MachineIx>,
    /// For each machine, the pods that are bound to it, sorted by name.
    pub(super) pods: Vec<Vec<BoundPod>>,
    /// For each app without a PodDisruptionBudget, how many of its ready replicas may be evicted now. The index is
    /// [`BoundPod::app_budget`].
    pub(super) app_allowances: Vec<u32>,
    /// For each machine, whether it is being renewed, and its replacement must be in the same topology domains. Only
    /// scale-down sets this.
    pub(super) renewal_keeps_domains: Vec<bool>,
    /// For each starting machine, how many pods its simulated node had before this plan placed any.
    pub(super) initial_pod_count: Vec<usize>,
    /// The machines to be launched, in the order in which they were added.
    pub(super) new_machines: Vec<NewMachine>,
    /// For each offering, how many machines are to be launched.
    new_per_offering: Vec<usize>,
    /// For each offering, how many machines are running or starting. Those that have been NotReady for too long do not
    /// count.
    existing_per_offering: Vec<usize>,
    /// How many more machines the maximums and limits allow.
    pub(super) limits: LaunchLimits,
    /// The pending pods that have been placed so far, by their index in the cluster's pods.
    pub(super) placed: Vec<(usize, PlannedNode)>,
    /// For each pod spec, a sort key that does not depend on the order of the input.
    pub(super) spec_rank: Vec<u32>,
}

/// The machine that a simulated node stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeOrigin {
    /// A machine of the input.
    Machine(MachineIx),
    /// A machine to be launched, by its index in [`Simulation::new_machines`].
    New(usize),
    /// A node that belongs to no machine of the input.
    Unknown,
}

/// A state of a [`Simulation`] to which it can be reverted.
#[derive(Clone)]
pub(super) struct Checkpoint {
    cluster: ClusterCheckpoint,
    /// The length of [`Simulation::new_machines`] at the checkpoint.
    pub(super) new_machine_count: usize,
    new_per_offering: Vec<usize>,
    pub(super) limits: LaunchLimits,
    /// The length of [`Simulation::placed`] at the checkpoint.
    pub(super) placed_count: usize,
}

/// A machine to be launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NewMachine {
    pub(super) offering: OfferingIx,
    /// The machine's index among the new machines of its offering.
    pub(super) index_in_offering: usize,
    pub(super) node: NodeIx,
    pub(super) cause: LaunchCause,
}

impl<'a> Simulation<'a> {
    /// Builds the simulation. `extra_specs` are pod specs that the cluster does not have, such as those of headroom.
    pub(super) fn new(input: &'a ScalingInput<'a>, extra_specs: &'a [PodSpec]) -> Self {
        let cluster = SimulatedCluster::with_extra_specs(input.cluster, input.policy, extra_specs);

        // The first simulated nodes are the real ones, in the same order.
        let mut origins = alloc::vec![NodeOrigin::Unknown; cluster.len()];
        let mut nodes = alloc::vec![None; input.machines.len()];
        for (index, machine) in input.machines.iter().enumerate() {
            let Some(node) = machine.node.filter(|&node| node < input.cluster.nodes.len()) else { continue };
            origins[node] = NodeOrigin::Machine(MachineIx(index));
            nodes[index] = Some(NodeIx(node as u32));
        }

        let mut by_name: Vec<MachineIx> = input.machine_indices().collect();
        by_name.sort_by_key(|&machine| (&input.machines[machine].name, machine));

        let too_many_unready = input.too_many_unready;
        let is_unready_too_long = |machine| !too_many_unready && has_exceeded_unready_time(input, machine);
        let pools = Pools::from_offerings(input.offerings.iter().map(|offering| &offering.pool));
        let mut sim = Self {
            input,
            cluster,
            nodes,
            origins,
            is_unready_too_long: input.machine_indices().map(is_unready_too_long).collect(),
            finishes_advanced_drains: false,
            too_many_unready,
            accepts_pods: alloc::vec![false; input.machines.len()],
            machines_by_name: by_name,
            pods: alloc::vec![Vec::new(); input.machines.len()],
            app_allowances: Vec::new(),
            renewal_keeps_domains: alloc::vec![false; input.machines.len()],
            initial_pod_count: alloc::vec![0; input.machines.len()],
            new_machines: Vec::new(),
            new_per_offering: alloc::vec![0; input.offerings.len()],
            existing_per_offering: alloc::vec![0; input.offerings.len()],
            limits: launch_limits(input, &pools),
            pools,
            placed: Vec::new(),
            spec_rank: rank_specs(input.cluster.specs.iter().chain(extra_specs)),
        };
        sim.index_bound_pods();
        sim.apply_machine_stages();
        sim
    }

    /// Removes the nodes of terminating machines, gives starting machines a template node, and records which machines
    /// accept pods.
    fn apply_machine_stages(&mut self) {
        let input = self.input;
        for machine in self.machines_by_name.clone() {
            let machine_info = &input.machines[machine];
            let is_capacity = (machine_info.stage.is_starting() || machine_info.stage == Stage::Running)
                && !self.is_unready_too_long[machine];
            if is_capacity
                && let Some(offering) = machine_info.offering
                && let Some(count) = self.existing_per_offering.get_mut(offering.0)
            {
                *count += 1;
            }

            match machine_info.stage {
                Stage::Running => {
                    // A node whose drain was cancelled accepts pods too, although it is still marked as draining.
                    self.accepts_pods[machine] = input.node(machine).is_some_and(|node| node.ready);
                }
                Stage::DrainRequested | Stage::Draining => {}
                Stage::Terminating => {
                    if let Some(node) = self.nodes[machine].take() {
                        self.cluster.remove_node(node);
                    }
                }
                Stage::Queued | Stage::Requested | Stage::Allocated | Stage::Installing | Stage::Settling => {
                    self.use_template_node(machine)
                }
            }
        }
    }

    /// Simulates a starting machine by the template node of its offering, with the pods that are already bound to it.
    /// If the machine has no known offering, it is left without a simulated node.
    fn use_template_node(&mut self, machine: MachineIx) {
        let machine_info = &self.input.machines[machine];
        if let Some(node) = self.nodes[machine].take() {
            self.cluster.remove_node(node);
        }
        let Some(offering_info) =
            machine_info.offering.and_then(|offering| self.input.offerings.get(offering.0))
        else {
            return;
        };

        let node = self.cluster.add_node(&offering_info.template);
        for pod in self.workload_pods(machine).collect::<Vec<_>>() {
            self.cluster.place(pod.spec, node);
        }
        self.initial_pod_count[machine] = self.cluster.pods_on(node).count();
        self.origins.push(NodeOrigin::Machine(machine));
        self.nodes[machine] = Some(node);
        self.accepts_pods[machine] = true;
    }

    pub(super) fn machine(&self, machine: MachineIx) -> &'a Machine {
        &self.input.machines[machine]
    }

    /// The machine that a simulated node stands for.
    pub(super) fn origin(&self, node: NodeIx) -> NodeOrigin {
        self.origins.get(node.0 as usize).copied().unwrap_or(NodeOrigin::Unknown)
    }

    /// The offering of a simulated node. `None` if Ostler does not manage the node.
    pub(super) fn offering_of(&self, node: NodeIx) -> Option<OfferingIx> {
        match self.origin(node) {
            NodeOrigin::Machine(machine) => self.machine(machine).offering,
            NodeOrigin::New(index) => Some(self.new_machines[index].offering),
            NodeOrigin::Unknown => None,
        }
    }

    /// Whether the offering belongs to `required_pool`. Always true if no pool is required.
    pub(super) fn is_in_pool(&self, offering: Option<OfferingIx>, required_pool: Option<PoolIx>) -> bool {
        required_pool.is_none() || offering.map(|offering| self.pools.pool_of(offering)) == required_pool
    }

    /// Adds a machine to be launched, and counts it against the launch limits. Returns its simulated node.
    pub(super) fn add_machine(&mut self, offering: OfferingIx, cause: LaunchCause) -> NodeIx {
        let node = self.cluster.add_node(&self.input.offerings[offering].template);
        let index_in_offering = self.new_per_offering[offering];
        self.new_per_offering[offering] += 1;
        // Drop the origins of nodes that were reverted in the cluster alone, so that the new entry has the node's
        // index.
        self.origins.truncate(node.0 as usize);
        self.origins.push(NodeOrigin::New(self.new_machines.len()));
        self.new_machines.push(NewMachine { offering, index_in_offering, node, cause });
        self.limits.reserve(offering, 1);
        node
    }

    /// Counts the new machines by offering, from index `first` of [`Self::new_machines`] on.
    pub(super) fn count_new_machines_from(&self, first: usize) -> BTreeMap<OfferingIx, u64> {
        let mut counts = BTreeMap::new();
        for new_machine in &self.new_machines[first..] {
            *counts.entry(new_machine.offering).or_default() += 1;
        }
        counts
    }

    /// Saves the current state for [`Self::revert`].
    pub(super) fn checkpoint(&self) -> Checkpoint {
        Checkpoint {
            cluster: self.cluster.checkpoint(),
            new_machine_count: self.new_machines.len(),
            new_per_offering: self.new_per_offering.clone(),
            limits: self.limits.clone(),
            placed_count: self.placed.len(),
        }
    }

    /// Undoes the placements, the new machines and the changes to the launch limits since the checkpoint.
    pub(super) fn revert(&mut self, checkpoint: &Checkpoint) {
        self.cluster.revert(checkpoint.cluster);
        self.new_machines.truncate(checkpoint.new_machine_count);
        self.origins.truncate(self.cluster.len());
        self.new_per_offering.clone_from(&checkpoint.new_per_offering);
        self.limits.clone_from(&checkpoint.limits);
        self.placed.truncate(checkpoint.placed_count);
    }

    /// How many machines of the offering are running, starting or to be launched. Those that have been NotReady for too
    /// long do not count.
    pub(super) fn machine_count(&self, offering: OfferingIx) -> u64 {
        (self.existing_per_offering[offering] + self.new_per_offering[offering]) as u64
    }

    /// The spot markets, with the machines that [remain](Self::remains) and the new machines counted in them.
    pub(super) fn markets(&self) -> SpotMarkets {
        let mut markets = self.input.markets.clone();
        if markets.is_empty() {
            return markets;
        }

        let remaining = self.input.machine_indices().filter(|&machine| self.remains(machine));
        let existing = remaining.filter_map(|machine| self.machine(machine).offering);
        for offering in existing.chain(self.new_machines.iter().map(|new_machine| new_machine.offering)) {
            markets.add(offering, 1);
        }
        markets
    }

    /// Whether the machine accepts pods, and no replacement in progress will remove it.
    pub(super) fn remains(&self, machine: MachineIx) -> bool {
        self.accepts_pods[machine] && !self.machine(machine).is_being_replaced()
    }

    /// Whether the limits allow another machine of the offering, and it is neither unavailable nor a last resort (an
    /// offering that has failed recently, or is too small for the few machines that a maximum still allows).
    pub(super) fn can_launch(&self, offering: OfferingIx) -> bool {
        let offering_info = &self.input.offerings[offering];
        !offering_info.unavailable && !offering_info.is_last_resort() && self.limits.remaining(offering) > 0
    }

    /// Whether the offering and its pool would both meet their minimums if each offering had `count` machines.
    pub(super) fn meets_minimums(&self, offering: OfferingIx, count: impl Fn(OfferingIx) -> u64) -> bool {
        let offering_info = &self.input.offerings[offering];
        let in_pool = self.pools.offerings(self.pools.pool_of(offering)).iter().copied();
        count(offering) >= offering_info.min.into()
            && (offering_info.pool.min == 0
                || in_pool.map(count).sum::<u64>() >= offering_info.pool.min.into())
    }

    /// How a decision refers to a simulated node. `None` if the node belongs to no machine.
    pub(super) fn planned_node(&self, node: NodeIx) -> Option<PlannedNode> {
        match self.origin(node) {
            NodeOrigin::Machine(machine) => Some(PlannedNode::Machine(machine)),
            NodeOrigin::New(index) => Some(PlannedNode::New(
                self.new_machines[index].offering,
                self.new_machines[index].index_in_offering,
            )),
            NodeOrigin::Unknown => None,
        }
    }

    /// Whether pods of this spec have so low a priority that they neither keep a node nor cause a scale-up.
    pub(super) fn is_expendable(&self, spec: SpecIx) -> bool {
        self.cluster.spec(spec).is_some_and(|spec| self.input.policy.is_expendable(spec))
    }

    /// Whether a pod of this spec fits on any node that has enough free resources and suitable labels and taints. That
    /// is not so for a pod that depends on other pods, or selects a node by its name.
    pub(super) fn has_simple_constraints(&self, spec: SpecIx) -> bool {
        self.cluster.is_bin_packable(spec) && !self.cluster.selects_by_name(spec)
    }
}

/// Whether the machine has finished starting, and its node has been NotReady for at least the `unready` time.
fn has_exceeded_unready_time(input: &ScalingInput<'_>, machine: MachineIx) -> bool {
    let node = input.node(machine);
    let machine_info = &input.machines[machine];
    let since = machine_info.unready_since.unwrap_or(input.now);
    let has_timed_out = input.now.since(since) >= input.policy.unready;
    machine_info.stage == Stage::Running && has_timed_out && node.is_some_and(|node| !node.ready)
}

/// The rank of each spec in sorted order. Equal specs have equal ranks.
fn rank_specs<'s>(specs: impl Iterator<Item = &'s PodSpec>) -> Vec<u32> {
    let specs: Vec<&PodSpec> = specs.collect();
    let mut sorted: Vec<SpecIx> = SpecIx::all(specs.len()).collect();
    sorted.sort_by_key(|&spec| specs[spec]);

    let mut ranks = alloc::vec![0; specs.len()];
    let mut rank = 0;
    for (index, &spec) in sorted.iter().enumerate() {
        if index > 0 && specs[sorted[index - 1]] != specs[spec] {
            rank += 1;
        }
        ranks[spec] = rank;
    }
    ranks
}

/// The launch limits, with every managed machine counted. Unmanaged nodes count toward no limit. The weighted limits,
/// which cap a sum such as CPUs or the hourly price, come from the input with the machines already deducted.
pub(super) fn launch_limits(input: &ScalingInput<'_>, pools: &Pools) -> LaunchLimits {
    let mut limits = empty_launch_limits(input, pools);
    for offering in input.machines.iter().filter_map(|machine| machine.offering) {
        if offering.0 < input.offerings.len() {
            limits.reserve(offering, 1);
        }
    }
    limits.with_weighted_limits(&input.weighted_limits)
}

/// The maximums of the offerings, the pools and the cluster, with no machine counted yet.
pub(super) fn empty_launch_limits(input: &ScalingInput<'_>, pools: &Pools) -> LaunchLimits {
    let maximums = input.offerings.iter().map(|offering| offering.max.into());
    LaunchLimits::new(maximums, input.max_machines).with_pool_maximums(pools)
}
