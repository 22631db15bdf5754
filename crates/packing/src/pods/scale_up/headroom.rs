//! Room that is kept free: placed last, and never more than a place in the simulation.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::seats::FreeSeats;
use super::{attempts, existing_nodes};
use crate::pods::ledger::NodeIx;
use crate::pods::problem::Problem;
use crate::pods::simulation::{Simulation, What};
use alloc::vec::Vec;
use ostler_model::LaunchCause;
use ostler_model::Quantity;
use ostler_model::kube::{PODS, PodSpec, Toleration};

/// Room that is kept free on a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::pods) struct Kept {
    pub(in crate::pods) node: NodeIx,
    pub(in crate::pods) spec: u32,
    pub(in crate::pods) only: Option<usize>,
}

/// Specs that stand for the shapes of the policy's headroom, in its order.
pub(in crate::pods) fn shapes(problem: &Problem<'_>) -> Vec<PodSpec> {
    let shape = |headroom: &ostler_model::kube::PoolHeadroom| {
        let mut requests = headroom.shape.clone();
        requests.0.insert(PODS.into(), Quantity::ONE);
        // The pool is named, so its taints do not matter.
        let bears_all = Toleration { key: None, value: None, effect: None, compare: None };
        PodSpec { requests, tolerations: alloc::vec![bears_all], ..PodSpec::default() }
    };
    problem.policy.headroom.iter().map(shape).collect()
}

/// Finds the room, opens machines for what is missing, and says what cannot be had.
pub(super) fn keep(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
) -> (Vec<Kept>, Vec<(usize, u32)>) {
    let problem = sim.problem;
    let cluster = problem.cluster;
    let mut pending: Vec<(usize, PendingGroup)> = Vec::new();
    // That of a pool has less choice, so it comes first.
    for (n, headroom) in problem.policy.headroom.iter().enumerate() {
        let Some(pool) = problem.pools.iter().position(|pool| pool.id == headroom.pool && !pool.gone) else {
            continue;
        };
        let mut group = PendingGroup::of_others((cluster.specs.len() + n) as u32, headroom.count.into());
        group.only = Some(pool);
        pending.push((cluster.headroom.len() + n, group));
    }
    for (n, headroom) in cluster.headroom.iter().enumerate() {
        if (headroom.spec as usize) < cluster.specs.len() {
            pending.push((n, PendingGroup::of_others(headroom.spec, headroom.count.into())));
        }
    }
    let mut kept = Vec::new();
    let mut short = Vec::new();
    // Whole pending one after the other: few, and each is of its own shape.
    for (place, group) in pending {
        let (spec, only) = (group.spec, group.only);
        let before = counts(sim, spec);
        let mut list = [group];
        place_on_up(sim, &mut list);
        seats.take(sim, &mut list);
        let [group] = list;
        let left = attempts::bring(sim, probes, &[alloc::vec![group]], LaunchCause::Headroom);
        let left: u64 = left.iter().map(PendingGroup::left).sum();
        if left > 0 {
            short.push((place, u32::try_from(left).unwrap_or(u32::MAX)));
        }
        kept.extend(placed_since(sim, &before, spec, only));
    }
    short.sort_unstable();
    (kept, short)
}

/// Places what fits on nodes that are up. Those that replace others come last: their room is for the pods of these.
pub(super) fn place_on_up(sim: &mut Simulation<'_>, pending: &mut [PendingGroup]) {
    let mut up = existing_nodes::up(sim);
    up.sort_by_key(|&node| matches!(sim.what(node), What::Machine(machine) if sim.machine(machine).replaces));
    existing_nodes::place(sim, pending, &up);
}

/// The room that a spec has got since its [`counts`] were `before`.
pub(super) fn placed_since(
    sim: &Simulation<'_>,
    before: &[usize],
    spec: u32,
    only: Option<usize>,
) -> Vec<Kept> {
    let on_node = |(n, count): (usize, usize)| {
        let new = count - before.get(n).copied().unwrap_or(0);
        core::iter::repeat_n(Kept { node: NodeIx(n as u32), spec, only }, new)
    };
    counts(sim, spec).into_iter().enumerate().flat_map(on_node).collect()
}

/// How many of a spec are on each node of the ledger.
pub(super) fn counts(sim: &Simulation<'_>, spec: u32) -> Vec<usize> {
    let on = |n: usize| sim.ledger.pods_on(NodeIx(n as u32)).filter(|&(on, _)| on == spec).count();
    (0..sim.ledger.len()).map(on).collect()
}
