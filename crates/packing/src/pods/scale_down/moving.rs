//! Takes a machine out of the simulation and finds a place for each of its pods.

use super::order::Values;
use super::spread::{self, SpreadOut};
use crate::fleet::MachineIx;
use crate::pods::ledger::{Ledger, NodeIx};
use crate::pods::scale_up::Grown;
use crate::pods::simulation::{Simulation, What};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Hindrance, Pod, PodSpec};

/// What a machine cannot go for.
pub(super) enum Stuck {
    /// This pod has no place.
    Pod(u32),
    /// This pod fits only where all other replicas are.
    Spread(u32),
    /// Room that is kept free has no other place.
    Headroom,
    /// The work of this plan is used up.
    Work,
    /// The last attempt saved nothing.
    Stalled,
}

/// Where pods of machines that go may be placed, and what was placed there.
pub(super) struct Mover {
    /// Nodes that stay, or may: the best to keep first.
    targets: Vec<NodeIx>,
    /// Plain specs that ask the same have the same number.
    sort_of: Vec<usize>,
    /// For each number the first target that may take such a pod; all before it have too little room, for
    /// good.
    first: Vec<usize>,
    /// Machines that were promised pods.
    received: Vec<bool>,
    /// Room that is kept free, by node.
    headroom: BTreeMap<NodeIx, Vec<(u32, Option<usize>)>>,
    /// How much each pool may still look at, then all of them. A machine that finds it used up has its turn later.
    shares: Vec<u64>,
    work: u64,
    /// Nodes that are no targets for all, by number.
    shut: Vec<Shut>,
    /// Some are reserved.
    reserves: bool,
    /// The machine that is being emptied is one of those that they are reserved for.
    replaced: bool,
    choice: Choice,
    spread_out: SpreadOut,
}

/// Whether a node takes pods that move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shut {
    No,
    /// Its own have been given other places.
    Emptied,
    /// Only of machines in whose place it came.
    Reserved,
}

/// How good a node is for a pod; the highest wins.
pub(super) type Choice = fn(&Ledger<'_>, u32, NodeIx) -> i64;

/// How many nodes with room are compared for a pod. kube-scheduler also stops early in a large cluster.
const WINDOW: usize = 32;

/// Pods of a machine that have to go elsewhere if it goes, with their specs: in the order of their eviction. Those that are
/// let finish do not move.
pub(super) fn moving(sim: &Simulation<'_>, machine: MachineIx) -> Vec<(u32, u32)> {
    let problem = sim.problem;
    let ends = |pod: &Pod| pod.hindrance(&problem.policy.drain, problem.now) == Some(Hindrance::MustComplete);
    let pods = sim.movable(machine).map(|n| (n, &problem.cluster.pods[n as usize]));
    let mut pods: Vec<(u32, u32)> =
        pods.filter(|(_, pod)| !ends(pod)).map(|(n, pod)| (n, pod.spec)).collect();
    pods.sort_by_cached_key(|&(_, spec)| sim.ledger.spec(spec).map(PodSpec::eviction_order));
    pods
}

impl Mover {
    pub(super) fn of(
        sim: &Simulation<'_>,
        values: &Values,
        fixed: &BTreeSet<MachineIx>,
        grown: &Grown,
        choice: Choice,
    ) -> Self {
        let mut targets: Vec<_> = sim
            .order
            .iter()
            .enumerate()
            .filter_map(|(rank, &machine)| {
                let node = sim.nodes[machine].filter(|_| sim.takes[machine])?;
                let record = sim.machine(machine);
                let stands_in = record.stage.is_coming() && record.replaces;
                let there = !record.stage.is_coming() && !record.replaced;
                // What was bought for this comes first, what is to go itself last. Those that stay whatever happens
                // cost nothing more; the others are filled from the best on.
                let stays = fixed.contains(&machine);
                let key = (!record.replaces, record.outdated, !stays, -values.gives(machine), rank);
                (there || stands_in).then_some((key, node))
            })
            .collect();
        targets.sort_unstable();
        let mut shut = alloc::vec![Shut::No; sim.ledger.len()];
        let reserved = sim.problem.each_machine().filter(|&n| sim.machine(n).replaces);
        reserved.filter_map(|n| sim.nodes[n]).for_each(|node| shut[node.0 as usize] = Shut::Reserved);
        let mut headroom: BTreeMap<NodeIx, Vec<(u32, Option<usize>)>> = BTreeMap::new();
        for kept in &grown.headroom {
            headroom.entry(kept.node).or_default().push((kept.spec, kept.only));
        }
        let pools = sim.problem.pools.len().max(1) as u64;
        let mut sorts: BTreeMap<(u32, &[i64]), usize> = BTreeMap::new();
        let specs = sim.rank.len() as u32;
        let sort_of = (0..specs)
            .map(|spec| {
                let next = sorts.len();
                *sorts.entry((sim.ledger.nature(spec), sim.ledger.request(spec))).or_insert(next)
            })
            .collect();
        Self {
            targets: targets.into_iter().map(|(_, node)| node).collect(),
            first: alloc::vec![0; sorts.len()],
            sort_of,
            received: sim.problem.each_machine().map(|machine| grown.promised.contains(&machine)).collect(),
            headroom,
            shares: alloc::vec![sim.problem.work / 2 / pools; sim.problem.pools.len()],
            work: sim.problem.work / 2,
            reserves: shut.contains(&Shut::Reserved),
            shut,
            replaced: false,
            choice,
            spread_out: SpreadOut::default(),
        }
    }

    /// Was something promised to this machine?
    pub(super) fn is_target_of_moves(&self, machine: MachineIx) -> bool {
        self.received[machine]
    }

    /// Takes the machine out; where each of its pods goes, the largest first. If one has no place, nothing is
    /// changed.
    pub(super) fn empty(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
    ) -> Result<Vec<(u32, MachineIx)>, Stuck> {
        let spreads = |&pod: &u32| {
            let spec = sim.problem.cluster.pods[pod as usize].spec;
            sim.ledger.spec(spec).is_some_and(|spec| !spec.spread.is_empty())
        };
        if sim.movable(machine).any(|pod| spreads(&pod)) {
            match self.empty_with(sim, machine, true) {
                Err(Stuck::Pod(pod)) if !spread::may_vanish(sim, machine) => return Err(Stuck::Pod(pod)),
                Err(Stuck::Pod(_)) => {}
                other => return other,
            }
        }
        self.empty_with(sim, machine, false)
    }

    fn empty_with(
        &mut self,
        sim: &mut Simulation<'_>,
        machine: MachineIx,
        node_stays: bool,
    ) -> Result<Vec<(u32, MachineIx)>, Stuck> {
        let Some(node) = sim.nodes[machine] else { return Ok(Vec::new()) };
        self.replaced = sim.machine(machine).replaced;
        let pool = sim.machine(machine).pool.unwrap_or(0);
        let pods = moving(sim, machine);
        self.spread_out = SpreadOut::of(sim, &[machine]);
        let mark = sim.ledger.mark();
        for &(_, spec) in &pods {
            sim.ledger.unplace(spec, node);
        }
        if !node_stays {
            sim.ledger.remove_node(node);
        }
        let mut first = Vec::new();
        let before = core::mem::replace(&mut self.shut[node.0 as usize], Shut::Emptied);
        let moves = self.find_all(sim, &pods, pool, &mut first).inspect_err(|_| {
            self.shut[node.0 as usize] = before;
            sim.ledger.back_to(mark);
        })?;
        // For all others it stays where it is, without its pods, until it is gone indeed.
        sim.ledger.restore_node(node);
        let mut room = Vec::new();
        for (spec, only) in self.headroom.get(&node).cloned().unwrap_or_default() {
            let Ok(Some(to)) = self.find(sim, spec, only, pool, &mut first) else {
                self.shut[node.0 as usize] = before;
                sim.ledger.back_to(mark);
                return Err(Stuck::Headroom);
            };
            sim.ledger.place(spec, to);
            room.push((to, (spec, only)));
        }
        self.headroom.remove(&node);
        room.into_iter().for_each(|(to, one)| self.headroom.entry(to).or_default().push(one));
        first.into_iter().for_each(|(sort, at)| self.first[sort] = at);
        let machine_of = |node: NodeIx| match sim.what(node) {
            What::Machine(machine) => Some(machine),
            What::Opened(_) | What::Nobody => None,
        };
        let moves = moves.into_iter().filter_map(|(pod, node)| Some((pod, machine_of(node)?)));
        let moves: Vec<(u32, MachineIx)> = moves.collect();
        moves.iter().for_each(|&(_, target)| self.received[target] = true);
        Ok(moves)
    }

    fn find_all(
        &mut self,
        sim: &mut Simulation<'_>,
        pods: &[(u32, u32)],
        pool: usize,
        first: &mut Vec<(usize, usize)>,
    ) -> Result<Vec<(u32, NodeIx)>, Stuck> {
        let mut moves = Vec::with_capacity(pods.len());
        for &(pod, spec) in pods {
            match self.find(sim, spec, None, pool, first) {
                Ok(Some(to)) => {
                    sim.ledger.place(spec, to);
                    moves.push((pod, to));
                }
                Ok(None) => {
                    let at_risk = !core::mem::take(&mut self.spread_out).at_risk(sim, spec).is_empty();
                    let fits = at_risk && matches!(self.find(sim, spec, None, pool, first), Ok(Some(_)));
                    return Err(if fits { Stuck::Spread(pod) } else { Stuck::Pod(pod) });
                }
                Err(()) => return Err(Stuck::Work),
            }
        }
        Ok(moves)
    }

    /// Takes the pods and the headroom off these machines, and places what has room. Returns the specs of the rest, each
    /// with the pool that it needs.
    pub(super) fn rest(
        &mut self,
        sim: &mut Simulation<'_>,
        machines: &[MachineIx],
        vanish: bool,
    ) -> Option<Vec<(u32, Option<usize>)>> {
        let cluster = sim.problem.cluster;
        self.spread_out = SpreadOut::of(sim, machines);
        let (mut specs, shut) = (Vec::new(), self.shut.clone());
        for &machine in machines {
            let node = sim.nodes[machine]?;
            let pods = sim.movable(machine).map(|pod| (cluster.pods[pod as usize].spec, None));
            let load: Vec<_> = pods.chain(self.headroom.get(&node).into_iter().flatten().copied()).collect();
            for &(spec, _) in &load {
                sim.ledger.unplace(spec, node);
            }
            if vanish {
                sim.ledger.remove_node(node);
            }
            specs.extend(load);
            self.shut[node.0 as usize] = Shut::Emptied;
        }
        specs.sort_by_key(|&(spec, _)| Reverse((sim.ledger.request(spec), sim.rank[spec as usize])));
        let (mut fresh, mut has_time) = (Vec::new(), true);
        specs.retain(|&(spec, only)| {
            let to = self.find(sim, spec, only, 0, &mut fresh).inspect_err(|()| has_time = false);
            !to.is_ok_and(|to| to.is_some_and(|to| sim.ledger.place(spec, to)))
        });
        self.shut = shut;
        has_time.then_some(specs)
    }

    /// These machines take no pods, and the new nodes come before all others.
    pub(super) fn replace(
        &mut self,
        sim: &Simulation<'_>,
        old: impl Iterator<Item = MachineIx>,
        new: &[NodeIx],
    ) {
        old.filter_map(|machine| sim.nodes[machine])
            .for_each(|node| self.shut[node.0 as usize] = Shut::Emptied);
        self.targets.splice(0..0, new.iter().copied());
    }

    /// A machine that could not be emptied takes pods again.
    pub(super) fn reopen(&mut self, node: NodeIx) {
        self.shut[node.0 as usize] = Shut::No;
        self.first.fill(0);
    }

    /// The best target for such a pod. `fresh`: where plain specs were found not to fit in this
    /// trial.
    fn find(
        &mut self,
        sim: &Simulation<'_>,
        spec: u32,
        only: Option<usize>,
        pool: usize,
        fresh: &mut Vec<(usize, usize)>,
    ) -> Result<Option<NodeIx>, ()> {
        let ask = sim.ledger.request(spec);
        let plain = sim.is_plain(spec) && only.is_none();
        let sort = self.sort_of[spec as usize];
        let known = fresh.iter().rev().find(|(other, _)| *other == sort).map(|&(_, at)| at);
        let at_risk = self.spread_out.at_risk(sim, spec);
        // What is reserved for others was passed over, and may be for the next one.
        let in_order = plain && !self.reserves && at_risk.is_empty();
        let start = if in_order { known.unwrap_or(self.first[sort]) } else { 0 };
        let (mut best, mut seen) = (None::<(i64, NodeIx)>, 0);
        for at in start..self.targets.len() {
            let node = self.targets[at];
            // Outdated machines come last, and take only what no other does.
            if best.is_some()
                && matches!(sim.what(node), What::Machine(machine) if sim.machine(machine).outdated)
            {
                break;
            }
            self.charge(pool, 1)?;
            let free = sim.ledger.free(node);
            // A node that is gone has no columns.
            if free.is_empty()
                || ask.iter().zip(free).any(|(&ask, &free)| ask > 0 && ask > free)
                || !self.is_open(node)
                || at_risk.iter().any(|&group| sim.ledger.gathers(group, node))
            {
                continue;
            }
            let fits = if plain && !sim.ledger.is_awaited(node) {
                sim.ledger.static_fit(spec, node)
            } else {
                self.charge(pool, 8)?;
                sim.is_of(sim.pool_of(node), only) && sim.ledger.fits(spec, node)
            };
            if fits {
                if in_order && best.is_none() {
                    fresh.push((sort, at));
                }
                let score = (self.choice)(&sim.ledger, spec, node);
                if best.is_none_or(|(most, _)| score > most) {
                    best = Some((score, node));
                }
                seen += 1;
                if seen >= WINDOW {
                    break;
                }
            }
        }
        if in_order && best.is_none() {
            fresh.push((sort, self.targets.len()));
        }
        Ok(best.map(|(_, node)| node))
    }

    /// May the machine that is being emptied move pods there?
    fn is_open(&self, node: NodeIx) -> bool {
        match self.shut.get(node.0 as usize) {
            Some(Shut::Emptied) => false,
            Some(Shut::Reserved) => self.replaced,
            Some(Shut::No) | None => true,
        }
    }

    /// A pool first uses its own share of the work, then what all have together.
    fn charge(&mut self, pool: usize, work: u64) -> Result<(), ()> {
        let own = self.shares.get_mut(pool).filter(|share| **share >= work);
        let from = own.unwrap_or(&mut self.work);
        *from = from.checked_sub(work).ok_or(())?;
        Ok(())
    }
}
