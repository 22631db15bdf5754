//! One problem, laid out: which machine is which node of the ledger, who may take pods, and how many more
//! machines there may be.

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

/// One problem, laid out.
pub(super) struct Simulation<'a> {
    pub(super) problem: &'a Problem<'a>,
    pub(super) pools: Pools,
    pub(super) ledger: Ledger<'a>,
    /// The node of each machine, by place; none for those whose node is not known, and those that are gone.
    pub(super) nodes: Vec<Option<NodeIx>>,
    /// What each node of the ledger is.
    pub(super) what: Vec<What>,
    /// Machines whose nodes have not been ready for so long that they are as good as gone.
    pub(super) lost: Vec<bool>,
    /// So many nodes are not ready that none is given up for it.
    pub(super) too_many_unready: bool,
    /// A drain that is worth finishing is not cancelled to make room.
    pub(super) finishes_drains: bool,
    /// Machines that take pods: up and ready, or coming.
    pub(super) takes: Vec<bool>,
    /// Machines in an order that does not depend on that of the lists.
    pub(super) order: Vec<MachineIx>,
    /// What is bound to each machine, in the order of the pods' names.
    pub(super) pods: Vec<Vec<BoundPod>>,
    /// How much is on a coming machine without anything that was placed there in this plan.
    pub(super) base: Vec<usize>,
    /// Machines that are to be launched, oldest first.
    pub(super) opened: Vec<Opened>,
    /// How many of each offering are among them.
    new_of: Vec<usize>,
    /// Machines of each offering that are up or coming, those that are lost left out.
    there_of: Vec<usize>,
    pub(super) supply: Supply,
    /// Where waiting pods go.
    pub(super) placed: Vec<(usize, Place)>,
    /// Specs in an order that does not depend on that of the lists: the rank of each.
    pub(super) rank: Vec<u32>,
}

/// What a node of the ledger is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum What {
    /// A machine of the problem.
    Machine(MachineIx),
    /// A machine to be launched, by place in [`Simulation::opened`].
    Opened(usize),
    /// Neither: a node that no machine stands for.
    Nobody,
}

/// A checkpoint of a [`Simulation`].
#[derive(Clone)]
pub(super) struct Checkpoint {
    ledger: Mark,
    /// How many had been opened.
    pub(super) opened: usize,
    new_of: Vec<usize>,
    pub(super) supply: Supply,
    /// How many waiting pods had a place.
    pub(super) placed: usize,
}

/// A machine to be launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Opened {
    pub(super) offering: OfferingIx,
    /// Which of the new ones of its offering.
    pub(super) nth: usize,
    pub(super) node: NodeIx,
    pub(super) cause: LaunchCause,
}

impl<'a> Simulation<'a> {
    /// `extra`: specs beside those of the cluster.
    pub(super) fn of(problem: &'a Problem<'a>, extra: &'a [PodSpec]) -> Self {
        let cluster = problem.cluster;
        let ledger = Ledger::with(cluster, problem.policy, extra);
        let mut what = alloc::vec![What::Nobody; ledger.len()];
        let mut nodes = alloc::vec![None; problem.machines.len()];
        for (n, machine) in problem.machines.iter().enumerate() {
            let Some(at) = machine.node.filter(|&at| at < cluster.nodes.len()) else { continue };
            what[at] = What::Machine(MachineIx(n));
            nodes[n] = Some(NodeIx(at as u32));
        }
        let mut order: Vec<MachineIx> = problem.each_machine().collect();
        order.sort_by(|&a, &b| problem.machines[a].name.cmp(&problem.machines[b].name).then(a.cmp(&b)));
        let too_many_unready = problem.too_many_unready;
        let is_lost = |machine| !too_many_unready && is_lost(problem, machine);
        let pools = Pools::of(problem.offerings.iter().map(|offering| &offering.pool));
        let mut sim = Self {
            problem,
            ledger,
            nodes,
            what,
            lost: problem.each_machine().map(is_lost).collect(),
            finishes_drains: false,
            too_many_unready,
            takes: alloc::vec![false; problem.machines.len()],
            order,
            pods: alloc::vec![Vec::new(); problem.machines.len()],
            base: alloc::vec![0; problem.machines.len()],
            opened: Vec::new(),
            new_of: alloc::vec![0; problem.offerings.len()],
            there_of: alloc::vec![0; problem.offerings.len()],
            supply: supply(problem, &pools),
            pools,
            placed: Vec::new(),
            rank: ranks(cluster.specs.iter().chain(extra)),
        };
        sim.find_pods();
        sim.settle_machines();
        sim
    }

    /// Takes out what is gone, stands the template in for what is coming, and finds who takes pods.
    fn settle_machines(&mut self) {
        let problem = self.problem;
        for n in self.order.clone() {
            let machine = &problem.machines[n];
            let stays = (machine.stage.is_coming() || machine.stage == Stage::Up) && !self.lost[n];
            if let Some(there) =
                machine.offering.filter(|_| stays).and_then(|offering| self.there_of.get_mut(offering.0))
            {
                *there += 1;
            }
            match machine.stage {
                Stage::Up => {
                    // The mark of a cancelled drain is about to be removed.
                    self.takes[n] = problem.node(n).is_some_and(|node| node.ready);
                }
                Stage::DrainRequested | Stage::Draining => {}
                Stage::Ending => {
                    if let Some(node) = self.nodes[n].take() {
                        self.ledger.remove_node(node);
                    }
                }
                Stage::Queued | Stage::Requested | Stage::Allocated | Stage::Installing | Stage::Settling => {
                    self.stand_in(n)
                }
            }
        }
    }

    /// A machine on its way is what its offering's template says, with what is on it already.
    fn stand_in(&mut self, n: MachineIx) {
        let machine = &self.problem.machines[n];
        if let Some(node) = self.nodes[n].take() {
            self.ledger.remove_node(node);
        }
        let Some(option) = machine.offering.and_then(|offering| self.problem.offerings.get(offering.0))
        else {
            return;
        };
        let node = self.ledger.add_node(&option.template);
        for pod in self.foreign(n).collect::<Vec<_>>() {
            self.ledger.place(pod.spec, node);
        }
        self.base[n] = self.ledger.pods_on(node).count();
        self.what.push(What::Machine(n));
        self.nodes[n] = Some(node);
        self.takes[n] = true;
    }

    pub(super) fn machine(&self, n: MachineIx) -> &'a Machine {
        &self.problem.machines[n]
    }

    /// What this node of the ledger is.
    pub(super) fn what(&self, node: NodeIx) -> What {
        self.what.get(node.0 as usize).copied().unwrap_or(What::Nobody)
    }

    /// The offering of this node of the ledger.
    pub(super) fn offering_of(&self, node: NodeIx) -> Option<OfferingIx> {
        match self.what(node) {
            What::Machine(machine) => self.machine(machine).offering,
            What::Opened(n) => Some(self.opened[n].offering),
            What::Nobody => None,
        }
    }

    /// Whether a machine of this offering may take room that is `only` for one pool.
    pub(super) fn is_of(&self, offering: Option<OfferingIx>, only: Option<PoolIx>) -> bool {
        only.is_none() || offering.map(|offering| self.pools.pool_of(offering)) == only
    }

    /// One more machine of the offering, counted against the bounds.
    pub(super) fn open(&mut self, offering: OfferingIx, cause: LaunchCause) -> NodeIx {
        let node = self.ledger.add_node(&self.problem.offerings[offering].template);
        let nth = self.new_of[offering];
        self.new_of[offering] += 1;
        self.what.truncate(node.0 as usize);
        self.what.push(What::Opened(self.opened.len()));
        self.opened.push(Opened { offering, nth, node, cause });
        self.supply.take(offering, 1);
        node
    }

    /// How many machines of each offering have been opened, from this one on.
    pub(super) fn opened_since(&self, first: usize) -> BTreeMap<OfferingIx, u64> {
        let mut counts = BTreeMap::new();
        self.opened[first..].iter().for_each(|one| *counts.entry(one.offering).or_default() += 1);
        counts
    }

    /// A point to roll back to.
    pub(super) fn mark(&self) -> Checkpoint {
        Checkpoint {
            ledger: self.ledger.mark(),
            opened: self.opened.len(),
            new_of: self.new_of.clone(),
            supply: self.supply.clone(),
            placed: self.placed.len(),
        }
    }

    /// Takes back what was placed and opened since.
    pub(super) fn back_to(&mut self, checkpoint: &Checkpoint) {
        self.ledger.back_to(checkpoint.ledger);
        self.opened.truncate(checkpoint.opened);
        self.what.truncate(self.ledger.len());
        self.new_of.clone_from(&checkpoint.new_of);
        self.supply.clone_from(&checkpoint.supply);
        self.placed.truncate(checkpoint.placed);
    }

    /// Machines of an offering that are there to stay, or come; new ones too.
    pub(super) fn size_of(&self, offering: OfferingIx) -> u64 {
        (self.there_of[offering] + self.new_of[offering]) as u64
    }

    /// The spot markets, with the machines that stay and the new ones.
    pub(super) fn markets(&self) -> Markets {
        let mut markets = self.problem.markets.clone();
        if markets.is_empty() {
            return markets;
        }

        let staying = self.problem.each_machine().filter(|&machine| self.stays(machine));
        let old = staying.filter_map(|machine| self.machine(machine).offering);
        for offering in old.chain(self.opened.iter().map(|one| one.offering)) {
            markets.add(offering, 1);
        }
        markets
    }

    pub(super) fn stays(&self, machine: MachineIx) -> bool {
        self.takes[machine] && !self.machine(machine).is_being_replaced()
    }

    /// Is a further machine of the offering allowed, and likely to come?
    pub(super) fn can_launch(&self, offering: OfferingIx) -> bool {
        let option = &self.problem.offerings[offering];
        !option.unavailable && !option.is_last_resort() && self.supply.left(offering) > 0
    }

    /// Would the offering and its pool have their minimums at these sizes?
    pub(super) fn has_minimum(&self, offering: OfferingIx, size_of: impl Fn(OfferingIx) -> u64) -> bool {
        let option = &self.problem.offerings[offering];
        let siblings = self.pools.offerings(self.pools.pool_of(offering)).iter().copied();
        size_of(offering) >= option.min.into()
            && (option.pool.min == 0 || siblings.map(size_of).sum::<u64>() >= option.pool.min.into())
    }

    /// The place that this node is.
    pub(super) fn place(&self, node: NodeIx) -> Option<Place> {
        match self.what(node) {
            What::Machine(machine) => Some(Place::Machine(machine)),
            What::Opened(n) => Some(Place::New(self.opened[n].offering, self.opened[n].nth)),
            What::Nobody => None,
        }
    }

    /// May pods of this spec be lost, and wait without bringing a node?
    pub(super) fn is_expendable(&self, spec: SpecIx) -> bool {
        self.ledger.spec(spec).is_some_and(|spec| self.problem.policy.is_expendable(spec))
    }

    /// Do only columns and what never changes decide about this spec, and that alike for every node of a
    /// class?
    pub(super) fn is_plain(&self, spec: SpecIx) -> bool {
        self.ledger.is_plain(spec) && !self.ledger.goes_by_name(spec)
    }
}

/// Is the machine's node up, and has it not been ready for too long?
fn is_lost(problem: &Problem<'_>, machine: MachineIx) -> bool {
    let (node, machine) = (problem.node(machine), &problem.machines[machine]);
    let since = machine.unready_since.unwrap_or(problem.now);
    let for_long = problem.now.since(since) >= problem.policy.unready;
    machine.stage == Stage::Up && for_long && node.is_some_and(|node| !node.ready)
}

/// Equal specs have equal ranks.
fn ranks<'s>(specs: impl Iterator<Item = &'s PodSpec>) -> Vec<u32> {
    let specs: Vec<&PodSpec> = specs.collect();
    let mut order: Vec<SpecIx> = SpecIx::all(specs.len()).collect();
    order.sort_by(|&a, &b| specs[a].cmp(specs[b]));
    let mut rank = alloc::vec![0; specs.len()];
    let mut next = 0;
    for (n, &spec) in order.iter().enumerate() {
        if n > 0 && specs[order[n - 1]] != specs[spec] {
            next += 1;
        }
        rank[spec] = next;
    }
    rank
}

/// The limits, with every machine of ours counted. Those that are not ours count toward none.
pub(super) fn supply(problem: &Problem<'_>, pools: &Pools) -> Supply {
    let mut supply = empty_supply(problem, pools);
    let offerings = problem.machines.iter().filter_map(|machine| machine.offering);
    offerings
        .filter(|&offering| offering.0 < problem.offerings.len())
        .for_each(|offering| supply.take(offering, 1));
    supply.within(&problem.allowances)
}

/// The same before anything is counted.
pub(super) fn empty_supply(problem: &Problem<'_>, pools: &Pools) -> Supply {
    let maximums = problem.offerings.iter().map(|offering| offering.max.into());
    Supply::new(maximums, problem.max_machines).in_pools(pools)
}
