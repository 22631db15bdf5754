//! The nodes that pods may move to.

use super::reserve::Reserve;
use super::review::Review;
use super::spread::{self, SpreadOut};
use super::steering::Steering;
use super::verdict::Verdict;
use crate::fleet::MachineIx;
use crate::kubernetes::bound::BoundPod;
use crate::kubernetes::headroom::Claim;
use crate::kubernetes::problem::{Elsewhere, Keep};
use crate::kubernetes::scale_down::keep;
use crate::kubernetes::scale_up::{existing_nodes, has_room};
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::scheduler::predict::score::Score;
use crate::kubernetes::scheduler::predict::{self, Feasible};
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;

/// How many nodes with room are compared for a pod. kube-scheduler also stops early in a large cluster.
const WINDOW: usize = 32;

/// So many targets are passed over at once if none of them has room for a pod.
const BLOCK: usize = 64;

/// So many nodes are examined only to explain why a pod cannot move.
const EXAMINED_MAX: usize = 256;

/// Which pods may move to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Takes {
    Any,
    /// It was launched as a replacement, and its room is for the pods of the machines that it replaces.
    Replaced,
    /// Only new Jobs keep it, or it is overpriced. A pod that moved here to save money would have to move again.
    Passing,
    /// It goes.
    None,
}

/// A pod that looks for a node.
#[derive(Clone, Copy)]
pub(super) struct MovingPod {
    pub(super) spec: SpecIx,
    pub(super) from: MachineIx,
    /// It ends soon, or has to move whatever that costs.
    pub(super) takes_any_node: bool,
}

/// The work of this plan is used up.
pub(super) struct OutOfWork;

#[derive(Clone)]
pub(super) struct Targets {
    /// The best to keep first.
    order: Vec<NodeIx>,
    /// For each block of them, the most that one can have free of each resource. Changes free only the room of headroom.
    most_free: Vec<Vec<i64>>,
    /// By node.
    takes: Vec<Takes>,
    /// The nodes that a change would add. They come before all others.
    pub(super) added: Vec<NodeIx>,
    /// How many taints each closed node will have while the pods move. The scheduler prefers the node with the fewest.
    pub(super) closed: BTreeMap<NodeIx, usize>,
    steering: Rc<Steering>,
    /// Specs that ask the same of a node have the same number.
    sort_of: Vec<usize>,
    /// For each number, one of its specs and the targets that may still have room for it. So a pod that fits nowhere
    /// costs at most one pass over the nodes, however many of its kind there are.
    shortlists: BTreeMap<usize, (SpecIx, VecDeque<NodeIx>)>,
    /// How many nodes with room are compared for a pod.
    window: usize,
    work: u64,
}

impl Targets {
    pub(super) fn of(sim: &Simulation<'_>, review: &Review<'_>, reserve: &Reserve) -> Self {
        let mut takes = alloc::vec![Takes::None; sim.ledger.len()];
        let mut order = Vec::new();
        for &machine in &sim.order {
            let (record, state) = (sim.machine(machine), &review.machines[machine]);
            let is_replaced =
                record.is_being_replaced() || state.verdict == Verdict::Unneeded(Keep::ReplacementComing);
            let is_there = record.replaces_others() || !(record.stage.is_coming() || is_replaced);
            let Some(node) = sim.nodes[machine].filter(|_| sim.takes[machine] && is_there) else { continue };
            let is_fixed = matches!(state.verdict, Verdict::Fixed(_));
            takes[node.0 as usize] = match () {
                () if record.replaces_others() => Takes::Replaced,
                () if state.costs_more_than_spares || !is_fixed && is_passing(sim, machine) => Takes::Passing,
                () => Takes::Any,
            };
            // What was bought for this comes first, what is to go itself last. Those that stay whatever happens cost
            // nothing more.
            order.push((
                (
                    !record.replaces_others(),
                    record.needs_renewal(),
                    !is_fixed,
                    Reverse(review.removal_order(sim, machine)),
                ),
                node,
            ));
        }
        order.sort_unstable();
        let order: Vec<NodeIx> = order.into_iter().map(|(_, node)| node).collect();
        let mut sorts: BTreeMap<(u32, &[i64]), usize> = BTreeMap::new();
        let sort_of = |spec: SpecIx| {
            let next = sorts.len();
            *sorts.entry((sim.ledger.nature(spec), sim.ledger.request(spec))).or_insert(next)
        };
        Self {
            most_free: order.chunks(BLOCK).map(|nodes| most_free(sim, reserve, nodes)).collect(),
            order,
            takes,
            added: Vec::new(),
            closed: BTreeMap::new(),
            steering: Rc::clone(&review.steering),
            sort_of: SpecIx::all(sim.rank.len()).map(sort_of).collect(),
            shortlists: BTreeMap::new(),
            window: WINDOW,
            work: sim.problem.work,
        }
    }

    /// Compares only an eighth of the nodes. Each node that gets a pod has to stay, so a wide choice would keep them all.
    pub(super) fn fill_in_order(&mut self) {
        self.window = (self.order.len() / 8).clamp(1, WINDOW);
    }

    /// Returns what the node took before.
    pub(super) fn set(&mut self, node: NodeIx, takes: Takes) -> Takes {
        core::mem::replace(&mut self.takes[node.0 as usize], takes)
    }

    /// A node that was to go stays after all.
    pub(super) fn reopen(&mut self, sim: &Simulation<'_>, node: NodeIx, takes: Takes) {
        self.set(node, takes);
        let lists = self.shortlists.values_mut().filter(|(spec, _)| sim.ledger.static_fit(*spec, node));
        lists.for_each(|(_, list)| list.push_back(node));
    }

    /// Brings the shortlist of the spec up to date. This must come before a trial, which takes its placements back.
    pub(super) fn prepare(
        &mut self,
        sim: &Simulation<'_>,
        reserve: &Reserve,
        spec: SpecIx,
    ) -> Result<(), OutOfWork> {
        let (ledger, sort) = (&sim.ledger, self.sort_of[spec]);
        let may_take = |node: &NodeIx| {
            self.takes[node.0 as usize] != Takes::None
                && (has_space(sim, spec, *node) || reserve.is_on(*node))
        };
        let (_, list) = match self.shortlists.entry(sort) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                let blocks = self.order.chunks(BLOCK).zip(&self.most_free);
                let roomy = blocks.filter(|(_, most)| has_room(ledger.request(spec), most));
                let nodes = roomy.flat_map(|(nodes, _)| nodes).copied();
                let work = self.most_free.len() + nodes.clone().count();
                self.work = self.work.checked_sub(work as u64).ok_or(OutOfWork)?;
                new.insert((
                    spec,
                    nodes.filter(|node| may_take(node) && ledger.static_fit(spec, *node)).collect(),
                ))
            }
        };
        let first: Vec<NodeIx> =
            core::iter::from_fn(|| list.pop_front()).filter(may_take).take(WINDOW).collect();
        first.into_iter().rev().for_each(|node| list.push_front(node));
        Ok(())
    }

    pub(super) fn spend(&mut self, work: usize) -> Result<(), OutOfWork> {
        self.work = self.work.checked_sub(work as u64).ok_or(OutOfWork)?;
        Ok(())
    }

    /// Whether what is on the machine `from` may move to the node.
    pub(super) fn is_open(
        &self,
        sim: &Simulation<'_>,
        node: NodeIx,
        from: MachineIx,
        takes_any_node: bool,
    ) -> bool {
        match self.takes.get(node.0 as usize) {
            Some(Takes::Any) | None => true,
            Some(Takes::Replaced) => sim.machine(from).is_being_replaced(),
            Some(Takes::Passing) => takes_any_node,
            Some(Takes::None) => false,
        }
    }

    /// The targets with room for claims whose shortlists are prepared.
    pub(super) fn for_headroom(
        &mut self,
        sim: &Simulation<'_>,
        from: MachineIx,
        claims: &[Claim],
    ) -> Result<Vec<NodeIx>, OutOfWork> {
        let must_go = spread::must_go(sim, from);
        let places = claims.iter().map(Claim::left).sum::<u64>() as usize;

        let mut nodes: BTreeSet<NodeIx> = self.added.iter().copied().collect();
        for group in claims.iter().flat_map(|claim| &claim.groups) {
            // Once there is a node for each place, further ones cannot decide whether a plain shape fits.
            let enough = if sim.is_plain(group.spec) { places + WINDOW } else { usize::MAX };
            let suits = |&node: &NodeIx| {
                self.is_open(sim, node, from, must_go)
                    && sim.ledger.is_there(node)
                    && existing_nodes::may_take(sim, group, node)
            };

            let Some((_, listed)) = self.shortlists.get(&self.sort_of[group.spec]) else { continue };
            let mut unseen = listed.iter().copied();
            nodes.extend(unseen.by_ref().filter(suits).take(enough));
            self.spend(listed.len() - unseen.len())?;
        }
        Ok(nodes.into_iter().collect())
    }

    /// The best target for a pod whose shortlist is prepared.
    pub(super) fn find(
        &mut self,
        sim: &Simulation<'_>,
        moving_pod: MovingPod,
        spread_out: &SpreadOut,
        score: Score,
    ) -> Result<Option<NodeIx>, OutOfWork> {
        let mut feasible = Vec::new();
        self.filter(sim, moving_pod, spread_out, &mut feasible)?;
        Ok(predict::best(&sim.ledger, moving_pod.spec, &feasible, score))
    }

    /// Lists the targets that are compared for such a pod.
    pub(super) fn filter(
        &mut self,
        sim: &Simulation<'_>,
        moving_pod: MovingPod,
        spread_out: &SpreadOut,
        feasible: &mut Vec<Feasible>,
    ) -> Result<(), OutOfWork> {
        let (ledger, spec) = (&sim.ledger, moving_pod.spec);
        let is_plain = sim.is_plain(spec);
        let at_risk = spread_out.at_risk(sim, spec);
        let listed = self.shortlists.get(&self.sort_of[spec]).into_iter().flat_map(|(_, list)| list);
        // Most added nodes are soon full, which is the faster check.
        let added =
            self.added.iter().filter(|&&node| has_space(sim, spec, node) && ledger.static_fit(spec, node));
        let is_steered = self.steering.has_leaders(moving_pod.from);
        for &node in added.chain(listed) {
            // Outdated machines come last, and take only what no other does.
            let is_outdated =
                || matches!(sim.what(node), What::Machine(machine) if sim.machine(machine).needs_renewal());
            if feasible.len() == self.window || !feasible.is_empty() && is_outdated() {
                break;
            }
            self.work = self.work.checked_sub(1).ok_or(OutOfWork)?;
            if !self.is_open(sim, node, moving_pod.from, moving_pod.takes_any_node)
                || !has_space(sim, spec, node)
                || at_risk.iter().any(|&group| ledger.gathers(group, node))
            {
                continue;
            }
            if !is_plain || ledger.is_awaited(node) {
                self.work = self.work.checked_sub(8).ok_or(OutOfWork)?;
                if !ledger.fits(spec, node) {
                    continue;
                }
            }
            let taints = if is_steered {
                self.steering.closes(sim, moving_pod.from, node).into()
            } else {
                self.closed.get(&node).copied().unwrap_or(0)
            };
            feasible.push(Feasible { node, taints });
        }
        Ok(())
    }

    /// Why [`filter`](Self::filter) has found no target. It looks at a bounded number of nodes, and may not find out.
    pub(super) fn why_none(&self, sim: &Simulation<'_>, moving_pod: MovingPod) -> Option<Elsewhere> {
        if !self.added.is_empty() {
            return None;
        }

        let MovingPod { spec, from, .. } = moving_pod;
        let is_other =
            |node: &&NodeIx| Some(**node) != sim.nodes[from] && self.takes[node.0 as usize] != Takes::None;
        let (_, listed) = self.shortlists.get(&self.sort_of[spec])?;
        let listed = listed.iter().filter(is_other).take(WINDOW);

        let mut reason = None;
        for &node in listed.clone().filter(|&&node| has_space(sim, spec, node)) {
            match sim.ledger.why_not_beside_others(spec, node) {
                Some(why) => reason = reason.or(Some(why)),
                None => return Some(Elsewhere::ShortLived),
            }
        }
        if reason.is_some() {
            return reason;
        }
        if listed.count() > 0 {
            return Some(Elsewhere::TakenByOthers);
        }

        let others = || self.order.iter().take(EXAMINED_MAX).filter(is_other);
        if others().any(|&node| sim.ledger.static_fit(spec, node)) {
            return Some(Elsewhere::Full);
        }
        if self.order.len() > EXAMINED_MAX {
            return None;
        }
        Some(if others().next().is_some() { Elsewhere::Unsuitable } else { Elsewhere::Alone })
    }
}

fn most_free(sim: &Simulation<'_>, reserve: &Reserve, nodes: &[NodeIx]) -> Vec<i64> {
    let mut most = alloc::vec![0; sim.ledger.resource_names().len()];
    for &node in nodes {
        let free = if reserve.is_on(node) { sim.ledger.capacity(node) } else { sim.ledger.free(node) };
        most.iter_mut().zip(free).for_each(|(most, &free)| *most = free.max(*most));
    }
    most
}

fn has_space(sim: &Simulation<'_>, spec: SpecIx, node: NodeIx) -> bool {
    sim.ledger.is_there(node) && has_room(sim.ledger.request(spec), sim.ledger.free(node))
}

/// Do only new Jobs keep the machine?
fn is_passing(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let has_minimum = sim.machine(machine).offering.is_some_and(|own| {
        !sim.has_minimum(own, |offering| sim.size_of(offering).saturating_sub((offering == own).into()))
    });
    let mut pods = sim.movable(machine).peekable();
    pods.peek().is_some()
        && pods.all(BoundPod::must_complete)
        && keep::blockers_are_new(sim, machine)
        && !has_minimum
}
