//! The working state that scale-up and scale-down share while they make one decision.
//!
//! A [`Simulation`] ties the machines of the input to the nodes of a simulated cluster, and tracks the machines to be
//! launched and what is left of the launch limits. A step can try something out, and revert to a [`Checkpoint`].

use super::bound::BoundPod;
use super::problem::{Machine, Place, Problem};
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scheduler::ledger::{Ledger, Mark, NodeIx};
use crate::markets::Markets;
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::kube::PodSpec;
use ostler_model::{LaunchCause, OfferingIx, PoolIx, Pools, SpecIx};

/// A simulated cluster, together with the machines that its nodes stand for.
pub(super) struct Simulation<'a> {
    pub(super) problem: &'a Problem<'a>,
    pub(super) pools: Pools,
    /// The nodes and pods, with all placements that this plan has made so far.
    pub(super) ledger: Ledger<'a>,
    /// For each machine, its simulated node. `None` if its node is unknown, or the machine is terminating.
    pub(super) nodes: Vec<Option<NodeIx>>,
    /// For each simulated node, the machine that it stands for.
    pub(super) what: Vec<What>,
    /// For each machine, whether its node has been NotReady for so long that it no longer counts as capacity.
    pub(super) lost: Vec<bool>,
    /// Whether so many nodes are NotReady that none of them counts as lost.
    pub(super) too_many_unready: bool,
    /// Whether scale-up lets a drain that is worth finishing continue, instead of cancelling it to make room for pods.
    pub(super) finishes_drains: bool,
    /// For each machine, whether pods may be placed on it: it is up and ready, or starting.
    pub(super) takes: Vec<bool>,
    /// All machines, sorted by name, so that results do not depend on the order of the input.
    pub(super) order: Vec<MachineIx>,
    /// For each machine, the pods that are bound to it, sorted by name.
    pub(super) pods: Vec<Vec<BoundPod>>,
    /// For each starting machine, how many pods its simulated node had before this plan placed any.
    pub(super) base: Vec<usize>,
    /// The machines to be launched, in the order in which they were added.
    pub(super) opened: Vec<Opened>,
    /// For each offering, how many machines are to be launched.
    new_per_offering: Vec<usize>,
    /// For each offering, how many machines are up or starting. Lost machines do not count.
    existing_per_offering: Vec<usize>,
    /// How many more machines the maximums and limits allow.
    pub(super) supply: Supply,
    /// The pending pods that have been placed so far, by their index in the cluster's pods.
    pub(super) placed: Vec<(usize, Place)>,
    /// For each pod spec, a sort key that does not depend on the order of the input.
    pub(super) rank: Vec<u32>,
}

/// The machine that a simulated node stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum What {
    /// A machine of the input.
    Machine(MachineIx),
    /// A machine to be launched, by its index in [`Simulation::new_machines`].
    Opened(usize),
    /// A node that belongs to no machine of the input.
    Nobody,
}

/// A state of a [`Simulation`] to which it can be reverted.
#[derive(Clone)]
pub(super) struct Checkpoint {
    cluster: Mark,
    /// The length of [`Simulation::new_machines`] at the checkpoint.
    pub(super) opened: usize,
    new_per_offering: Vec<usize>,
    pub(super) supply: Supply,
    /// The length of [`Simulation::placed`] at the checkpoint.
    pub(super) placed: usize,
}

/// A machine to be launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Opened {
    pub(super) offering: OfferingIx,
    /// The machine's index among the new machines of its offering.
    pub(super) nth: usize,
    pub(super) node: NodeIx,
    pub(super) cause: LaunchCause,
}

impl<'a> Simulation<'a> {
    /// Builds the simulation. `extra_specs` are pod specs that the cluster does not have, such as those of headroom.
    pub(super) fn of(input: &'a Problem<'a>, extra_specs: &'a [PodSpec]) -> Self {
        let cluster = Ledger::with(input.cluster, input.policy, extra_specs);

        // The first simulated nodes are the real ones, in the same order.
        let mut origins = alloc::vec![What::Nobody; cluster.len()];
        let mut nodes = alloc::vec![None; input.machines.len()];
        for (index, machine) in input.machines.iter().enumerate() {
            let Some(node) = machine.node.filter(|&node| node < input.cluster.nodes.len()) else { continue };
            origins[node] = What::Machine(MachineIx(index));
            nodes[index] = Some(NodeIx(node as u32));
        }

        let mut by_name: Vec<MachineIx> = input.each_machine().collect();
        by_name.sort_by_key(|&machine| (&input.machines[machine].name, machine));

        let too_many_unready = input.too_many_unready;
        let is_lost = |machine| !too_many_unready && is_unready_for_too_long(input, machine);
        let pools = Pools::of(input.offerings.iter().map(|offering| &offering.pool));
        let mut sim = Self {
            problem: input,
            ledger: cluster,
            nodes,
            what: origins,
            lost: input.each_machine().map(is_lost).collect(),
            finishes_drains: false,
            too_many_unready,
            takes: alloc::vec![false; input.machines.len()],
            order: by_name,
            pods: alloc::vec![Vec::new(); input.machines.len()],
            base: alloc::vec![0; input.machines.len()],
            opened: Vec::new(),
            new_per_offering: alloc::vec![0; input.offerings.len()],
            existing_per_offering: alloc::vec![0; input.offerings.len()],
            supply: supply(input, &pools),
            pools,
            placed: Vec::new(),
            rank: rank_specs(input.cluster.specs.iter().chain(extra_specs)),
        };
        sim.find_pods();
        sim.apply_machine_stages();
        sim
    }

    /// Removes the nodes of terminating machines, gives starting machines a template node, and records which machines
    /// accept pods.
    fn apply_machine_stages(&mut self) {
        let input = self.problem;
        for machine in self.order.clone() {
            let info = &input.machines[machine];
            let is_capacity = (info.stage.is_coming() || info.stage == Stage::Up) && !self.lost[machine];
            if is_capacity
                && let Some(offering) = info.offering
                && let Some(count) = self.existing_per_offering.get_mut(offering.0)
            {
                *count += 1;
            }

            match info.stage {
                Stage::Up => {
                    // A node that is still marked by a cancelled drain accepts pods too, as the mark is about to be
                    // removed.
                    self.takes[machine] = input.node(machine).is_some_and(|node| node.ready);
                }
                Stage::DrainRequested | Stage::Draining => {}
                Stage::Ending => {
                    if let Some(node) = self.nodes[machine].take() {
                        self.ledger.remove_node(node);
                    }
                }
                Stage::Queued | Stage::Requested | Stage::Allocated | Stage::Installing | Stage::Settling => {
                    self.use_template_node(machine)
                }
            }
        }
    }

    /// Simulates a starting machine by the template node of its offering, with the pods that are already bound to it.
    fn use_template_node(&mut self, machine: MachineIx) {
        let info = &self.problem.machines[machine];
        if let Some(node) = self.nodes[machine].take() {
            self.ledger.remove_node(node);
        }
        let Some(option) = info.offering.and_then(|offering| self.problem.offerings.get(offering.0)) else {
            return;
        };

        let node = self.ledger.add_node(&option.template);
        for pod in self.foreign(machine).collect::<Vec<_>>() {
            self.ledger.place(pod.spec, node);
        }
        self.base[machine] = self.ledger.pods_on(node).count();
        self.what.push(What::Machine(machine));
        self.nodes[machine] = Some(node);
        self.takes[machine] = true;
    }

    pub(super) fn machine(&self, machine: MachineIx) -> &'a Machine {
        &self.problem.machines[machine]
    }

    /// The machine that a simulated node stands for.
    pub(super) fn what(&self, node: NodeIx) -> What {
        self.what.get(node.0 as usize).copied().unwrap_or(What::Nobody)
    }

    /// The offering of a simulated node. `None` if Ostler does not manage the node.
    pub(super) fn offering_of(&self, node: NodeIx) -> Option<OfferingIx> {
        match self.what(node) {
            What::Machine(machine) => self.machine(machine).offering,
            What::Opened(index) => Some(self.opened[index].offering),
            What::Nobody => None,
        }
    }

    /// Whether the offering belongs to `required_pool`. Always true if no pool is required.
    pub(super) fn is_of(&self, offering: Option<OfferingIx>, required_pool: Option<PoolIx>) -> bool {
        required_pool.is_none() || offering.map(|offering| self.pools.pool_of(offering)) == required_pool
    }

    /// Adds a machine to be launched, and counts it against the launch limits. Returns its simulated node.
    pub(super) fn open(&mut self, offering: OfferingIx, cause: LaunchCause) -> NodeIx {
        let node = self.ledger.add_node(&self.problem.offerings[offering].template);
        let nth = self.new_per_offering[offering];
        self.new_per_offering[offering] += 1;
        self.what.truncate(node.0 as usize);
        self.what.push(What::Opened(self.opened.len()));
        self.opened.push(Opened { offering, nth, node, cause });
        self.supply.take(offering, 1);
        node
    }

    /// Counts the new machines by offering, from index `first` of [`Self::new_machines`] on.
    pub(super) fn opened_since(&self, first: usize) -> BTreeMap<OfferingIx, u64> {
        let mut counts = BTreeMap::new();
        for new_machine in &self.opened[first..] {
            *counts.entry(new_machine.offering).or_default() += 1;
        }
        counts
    }

    /// Saves the current state for [`Self::revert`].
    pub(super) fn mark(&self) -> Checkpoint {
        Checkpoint {
            cluster: self.ledger.mark(),
            opened: self.opened.len(),
            new_per_offering: self.new_per_offering.clone(),
            supply: self.supply.clone(),
            placed: self.placed.len(),
        }
    }

    /// Undoes the placements, the new machines and the changes to the launch limits since the checkpoint.
    pub(super) fn back_to(&mut self, checkpoint: &Checkpoint) {
        self.ledger.back_to(checkpoint.cluster);
        self.opened.truncate(checkpoint.opened);
        self.what.truncate(self.ledger.len());
        self.new_per_offering.clone_from(&checkpoint.new_per_offering);
        self.supply.clone_from(&checkpoint.supply);
        self.placed.truncate(checkpoint.placed);
    }

    /// How many machines of the offering are up, starting or to be launched. Lost machines do not count.
    pub(super) fn size_of(&self, offering: OfferingIx) -> u64 {
        (self.existing_per_offering[offering] + self.new_per_offering[offering]) as u64
    }

    /// The spot markets, with the machines that [remain](Self::remains) and the new machines counted in them.
    pub(super) fn markets(&self) -> Markets {
        let mut markets = self.problem.markets.clone();
        if markets.is_empty() {
            return markets;
        }

        let remaining = self.problem.each_machine().filter(|&machine| self.stays(machine));
        let existing = remaining.filter_map(|machine| self.machine(machine).offering);
        for offering in existing.chain(self.opened.iter().map(|new_machine| new_machine.offering)) {
            markets.add(offering, 1);
        }
        markets
    }

    /// Whether the machine accepts pods, and no replacement in progress will remove it.
    pub(super) fn stays(&self, machine: MachineIx) -> bool {
        self.takes[machine] && !self.machine(machine).is_being_replaced()
    }

    /// Whether the limits allow another machine of the offering, and it is neither unavailable nor a last resort.
    pub(super) fn can_launch(&self, offering: OfferingIx) -> bool {
        let option = &self.problem.offerings[offering];
        !option.unavailable && !option.is_last_resort() && self.supply.left(offering) > 0
    }

    /// Whether the offering and its pool would both meet their minimums if each offering had `count` machines.
    pub(super) fn has_minimum(&self, offering: OfferingIx, count: impl Fn(OfferingIx) -> u64) -> bool {
        let option = &self.problem.offerings[offering];
        let in_pool = self.pools.offerings(self.pools.pool_of(offering)).iter().copied();
        count(offering) >= option.min.into()
            && (option.pool.min == 0 || in_pool.map(count).sum::<u64>() >= option.pool.min.into())
    }

    /// How a decision refers to a simulated node. `None` if the node belongs to no machine.
    pub(super) fn place(&self, node: NodeIx) -> Option<Place> {
        match self.what(node) {
            What::Machine(machine) => Some(Place::Machine(machine)),
            What::Opened(index) => Some(Place::New(self.opened[index].offering, self.opened[index].nth)),
            What::Nobody => None,
        }
    }

    /// Whether pods of this spec have so low a priority that they neither keep a node nor cause a scale-up.
    pub(super) fn is_expendable(&self, spec: SpecIx) -> bool {
        self.ledger.spec(spec).is_some_and(|spec| self.problem.policy.is_expendable(spec))
    }

    /// Whether a pod of this spec fits on any node that has enough free resources and suitable labels and taints. That
    /// is not so for a pod that depends on other pods, or selects a node by its name.
    pub(super) fn is_plain(&self, spec: SpecIx) -> bool {
        self.ledger.is_plain(spec) && !self.ledger.goes_by_name(spec)
    }
}

/// Whether the machine has finished starting, and its node has been NotReady for at least the `unready` time.
fn is_unready_for_too_long(input: &Problem<'_>, machine: MachineIx) -> bool {
    let node = input.node(machine);
    let info = &input.machines[machine];
    let since = info.unready_since.unwrap_or(input.now);
    let has_timed_out = input.now.since(since) >= input.policy.unready;
    info.stage == Stage::Up && has_timed_out && node.is_some_and(|node| !node.ready)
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

/// The launch limits, with every managed machine counted. Unmanaged nodes count toward no limit.
pub(super) fn supply(input: &Problem<'_>, pools: &Pools) -> Supply {
    let mut limits = empty_supply(input, pools);
    for offering in input.machines.iter().filter_map(|machine| machine.offering) {
        if offering.0 < input.offerings.len() {
            limits.take(offering, 1);
        }
    }
    limits.within(&input.allowances)
}

/// The maximums of the offerings, the pools and the cluster, with no machine counted yet.
pub(super) fn empty_supply(input: &Problem<'_>, pools: &Pools) -> Supply {
    let maximums = input.offerings.iter().map(|offering| offering.max.into());
    Supply::new(maximums, input.max_machines).in_pools(pools)
}
