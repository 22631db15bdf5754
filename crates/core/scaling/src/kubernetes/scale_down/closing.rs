//! Closes the nodes that should go, so that new pods go elsewhere. Otherwise the scheduler fills them first, because they
//! are the emptiest, and one Job after the other keeps them for ever.

use super::change::Mover;
use super::review::Review;
use super::verdict::Verdict;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::mix;
use crate::kubernetes::problem::{Closed, Decision, Keep, Place};
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::{CLOSED_TAINTS, EvictionBlocker, ZONE};

/// New nodes get different ranks if one costs less than this percentage of the other.
const RANK_STEP_PERCENT: u64 = 80;
/// With fewer nodes, closing the emptiest ones would gather new replicas on the rest.
const FEWEST_NODES: usize = 4;
/// Each closed node takes two writes, so headroom on more nodes than this is not guarded.
const GUARDED_MAX: usize = 500;

pub(super) fn machines(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    review: &Review<'_>,
    mover: &Mover,
    decision: &Decision,
) -> Vec<(MachineIx, Closed)> {
    if !sim.problem.policy.close {
        return Vec::new();
    }
    let has_pods = |machine: MachineIx| sim.movable(machine).next().is_some();
    let is_draining = |machine: MachineIx| {
        sim.machine(machine).stage.is_leaving() || review.machines[machine].verdict == Verdict::Drain
    };
    let pods_move = sim.problem.each_machine().any(|machine| is_draining(machine) && has_pods(machine));
    let steered: Vec<MachineIx> = sim
        .problem
        .each_machine()
        .filter(|&machine| is_draining(machine) && review.steering.has_leaders(machine))
        .collect();
    let mut closed = if !steered.is_empty() {
        without_room_for_followers(sim, review, &steered)
    } else if pods_move {
        while_pods_move(sim, probes, review, mover, &BTreeSet::new())
    } else {
        emptiest(sim, probes, review, &BTreeSet::new())
    };

    let may_close = |&machine: &MachineIx| {
        let stays_open =
            mover.receivers.contains(&machine) && review.machines[machine].stays_open_as_target();
        sim.machine(machine).stage == Stage::Up && !stays_open
    };
    let up = sim.problem.each_machine().filter(may_close);
    closed.extend(reserved(sim, decision));
    closed.extend(up.filter_map(|machine| Some((machine, why(sim, review, machine, pods_move)?))));
    for (machine, why) in spares(sim, review) {
        // The moves were predicted with the rank that a guarded node has.
        if !matches!(closed.get(&machine), Some(Closed::Spare { .. })) {
            closed.insert(machine, why);
        }
    }
    closed.into_iter().collect()
}

/// The machines that hold the headroom once the pods are packed tightly. Left open, they would draw the moving pods.
pub(super) fn guarded(
    sim: &Simulation<'_>,
    review: &Review<'_>,
    tight: &Mover,
    leaving: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, Closed> {
    let mut guarded = BTreeMap::new();
    if !sim.problem.policy.close {
        return guarded;
    }

    for node in tight.reserve.nodes() {
        let What::Machine(machine) = sim.what(node) else { continue };
        let record = sim.machine(machine);

        // A starting node may become ready in the middle of a drain. One that pending pods wait for is ranked for those.
        let is_starting_spare = record.stage.is_coming()
            && record.keep.is_none()
            && sim.ledger.pods_on(node).count() == sim.base[machine] + tight.reserve.on(node).len();
        if !(is_starting_spare || may_close_to_steer(review, leaving, machine)) || record.replaces_others() {
            continue;
        }

        // Only all taints against none surely outweigh the scheduler's liking for an empty node without replicas. So a node
        // that should take pods stays open, unless it is so empty that it would draw too many.
        if !tight.receivers.contains(&machine) {
            guarded.insert(machine, Closed::Spare { rank: CLOSED_TAINTS.len() });
        } else if tight.reserve.fills_most_of(sim, node) && !has_soft_spread(sim, node) {
            guarded.insert(machine, Closed::Spare { rank: 1 });
        }
    }

    if guarded.len() > GUARDED_MAX { BTreeMap::new() } else { guarded }
}

/// Which of the nodes that stay are closed during a drain.
pub(super) fn while_pods_move(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    review: &Review<'_>,
    mover: &Mover,
    leaving: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, Closed> {
    // An empty node could win against one with a single taint.
    let has_spare = mover.guarded.keys().any(|&machine| sim.movable(machine).next().is_none());
    let mut closed = if has_spare { BTreeMap::new() } else { emptiest(sim, probes, review, leaving) };
    if !mover.guarded.is_empty() {
        // No node that stays may come after those with headroom.
        closed.values_mut().for_each(|why| *why = Closed::Emptiest);
    }

    for (&machine, why) in &mover.guarded {
        // A pod that fits on no open node must prefer its target to the nodes that are removed next.
        let most = CLOSED_TAINTS.len() - usize::from(review.machines[machine].expects_pods);
        closed.insert(machine, Closed::Spare { rank: why.taints().len().min(most) });
    }
    closed
}

/// If such a node were closed, the replicas could gather on the open ones.
fn has_soft_spread(sim: &Simulation<'_>, node: NodeIx) -> bool {
    sim.ledger.pods_on(node).any(|(spec, _)| sim.ledger.soft_spreads(spec).next().is_some())
}

/// The machines in `leaving` are selected for removal, but have no verdict yet.
fn may_close_to_steer(review: &Review<'_>, leaving: &BTreeSet<MachineIx>, machine: MachineIx) -> bool {
    match &review.machines[machine].verdict {
        Verdict::Fixed(keep) => matches!(keep, Keep::Blocked { .. }),
        verdict => *verdict != Verdict::Drain && !leaving.contains(&machine),
    }
}

fn without_room_for_followers(
    sim: &Simulation<'_>,
    review: &Review<'_>,
    drained: &[MachineIx],
) -> BTreeMap<MachineIx, Closed> {
    let lacks_room = |&machine: &MachineIx| {
        let Some(node) = sim.nodes[machine].filter(|_| sim.takes[machine]) else { return false };
        drained.iter().any(|&from| review.steering.closes(sim, from, node))
    };
    sim.problem
        .each_machine()
        .filter(lacks_room)
        .map(|machine| (machine, Closed::NoRoomForFollowers))
        .collect()
}

/// Spare nodes take only the pods that fit on no other node, and the cheapest of them takes those first.
fn spares(sim: &Simulation<'_>, review: &Review<'_>) -> Vec<(MachineIx, Closed)> {
    let is_spare = |&machine: &MachineIx| {
        !sim.problem.auto_headroom.is_empty()
            && review.machines[machine].verdict.reason() == Some(&Keep::Headroom)
            && sim.movable(machine).next().is_none()
    };
    let spares: Vec<MachineIx> = sim.problem.each_machine().filter(is_spare).collect();
    let prices: BTreeSet<_> = spares.iter().map(|&machine| sim.machine(machine).price).collect();
    // The last rank is for overpriced nodes.
    let rank = |machine| prices.range(..=sim.machine(machine).price).count().min(CLOSED_TAINTS.len() - 1);
    spares.into_iter().map(|machine| (machine, Closed::Spare { rank: rank(machine) })).collect()
}

fn why(sim: &Simulation<'_>, review: &Review<'_>, machine: MachineIx, pods_move: bool) -> Option<Closed> {
    let (problem, record, state) = (sim.problem, sim.machine(machine), &review.machines[machine]);
    let is_pinned = matches!(state.verdict.reason()?, Keep::Blocked { .. });
    let is_replaced = record.is_being_replaced()
        && !matches!(&state.verdict, Verdict::Fixed(keep) if !keep.only_delays_a_replacement());
    if matches!(state.verdict, Verdict::Fixed(_)) && !is_pinned && !is_replaced {
        return None;
    }
    if let Some(cause) = state.due {
        let signals_operators =
            waits_for_a_budget(sim, review, machine) && review.drains.allow(sim, machine, cause);
        return Some(Closed::Due { cause, signals_operators });
    }
    if is_replaced {
        return Some(Closed::Unneeded);
    }
    if is_pinned
        && problem.tuning.closes_overpriced_nodes
        && review.worth.of_overpriced(sim, machine).is_some()
    {
        let worth = u32::try_from(state.efficiency / 1_000).unwrap_or(u32::MAX);
        return Some(Closed::Overpriced { worth, last: state.costs_more_than_spares });
    }

    // Changes are tried with all unneeded nodes closed.
    let is_unneeded = matches!(state.verdict, Verdict::Unneeded(_));
    let has_waited = state.waste.is_some_and(|waste| waste.until <= problem.now);
    (has_waited || is_unneeded && pods_move).then_some(Closed::Unneeded)
}

fn waits_for_a_budget(sim: &Simulation<'_>, review: &Review<'_>, machine: MachineIx) -> bool {
    matches!(
        review.machines[machine].verdict.reason(),
        Some(Keep::Blocked { by: EvictionBlocker::Budget, .. })
    ) && sim.movable(machine).all(|pod| pod.blocker.is_none())
}

/// The nodes of each zone that should become empty first, among those with a mix of small pods that Ostler may consolidate.
fn emptiest(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    review: &Review<'_>,
    leaving: &BTreeSet<MachineIx>,
) -> BTreeMap<MachineIx, Closed> {
    let problem = sim.problem;
    if !problem.policy.close || !problem.tuning.closes_the_emptiest {
        return BTreeMap::new();
    }
    let mut clusters: BTreeMap<_, BTreeMap<_, Vec<_>>> = BTreeMap::new();
    for machine in problem.each_machine().filter(|&machine| problem.consolidates(machine)) {
        let Some(node) = problem.node(machine).filter(|_| may_close_to_steer(review, leaving, machine))
        else {
            continue;
        };
        let specs: Vec<SpecIx> = sim.specs_on(machine).collect();
        if let Some(offerings) =
            specs.into_iter().filter_map(|spec| Some(probes.mix(sim, spec)?.offerings.clone())).max()
        {
            let zone = clusters.entry(offerings).or_default().entry(node.labels.get(ZONE)).or_default();
            zone.push((review.emptying_rank(sim, machine), &node.id, machine));
        }
    }
    let large =
        clusters.into_values().filter(|zones| zones.values().map(Vec::len).sum::<usize>() >= FEWEST_NODES);
    // Spare nodes must be taken after all of these.
    let ranks = if problem.auto_headroom.is_empty() { CLOSED_TAINTS.len() } else { 1 };

    let mut closed = BTreeMap::new();
    for mut zone in large.flat_map(BTreeMap::into_values) {
        // The fullest node of each zone stays open.
        zone.sort_unstable();
        zone.pop();
        for ((.., machine), rank) in zone.into_iter().zip((1..=ranks).rev()) {
            closed.insert(machine, if rank == 1 { Closed::Emptiest } else { Closed::Emptying { rank } });
        }
    }
    closed
}

/// Ranks the new machines that pending pods wait for, with the ranks at the largest steps between their prices. A machine
/// that the pods of cheaper ones cannot enter needs no rank.
fn reserved(sim: &Simulation<'_>, decision: &Decision) -> BTreeMap<MachineIx, Closed> {
    // Small machines that were bought to keep such pods apart must not fill up with others first.
    let specs =
        decision.placed.iter().filter_map(|&(pod, _)| sim.ledger.spec(sim.problem.cluster.pods[pod].spec));
    if !sim.problem.tuning.ranks_new_nodes
        || specs.into_iter().any(|spec| mix::needs_hosts(spec) || !spec.affinity.is_empty())
    {
        return BTreeMap::new();
    }

    let new = decision.seats.iter().filter_map(|&(place, _)| match place {
        Place::Machine(machine) => Some((machine, sim.machine(machine).price.0)),
        Place::New(..) => None,
    });
    // For each nature of pods, one of its specs and the lowest price of a machine that waits for it.
    let mut natures: BTreeMap<u32, (u64, SpecIx)> = BTreeMap::new();
    let has_seats: BTreeMap<MachineIx, u64> = new.clone().collect();
    for &(pod, place) in &decision.placed {
        let Place::Machine(machine) = place else { continue };
        let (spec, Some(&price)) = (sim.problem.cluster.pods[pod].spec, has_seats.get(&machine)) else {
            continue;
        };
        let known = natures.entry(sim.ledger.nature(spec)).or_insert((price, spec));
        known.0 = known.0.min(price);
    }
    let prices = Vec::from_iter(new.clone().map(|(_, price)| price).collect::<BTreeSet<u64>>());
    let step = |pair: &[u64]| (pair[0].saturating_mul(100) / pair[1], pair[1]);
    let mut steps: Vec<_> =
        prices.windows(2).map(step).filter(|&(percent, _)| percent < RANK_STEP_PERCENT).collect();
    steps.sort_unstable();
    steps.truncate(CLOSED_TAINTS.len());
    let rank_of = |price: u64| steps.iter().filter(|&&(_, from)| from <= price).count();
    let rank = |(machine, price): (MachineIx, u64)| {
        let (node, rank) = (sim.nodes[machine]?, rank_of(price));
        let is_entered =
            |&(price, spec): &(u64, SpecIx)| rank_of(price) < rank && sim.ledger.static_fit(spec, node);
        natures.values().any(is_entered).then_some((machine, Closed::Reserved { rank }))
    };
    new.filter_map(rank).collect()
}
