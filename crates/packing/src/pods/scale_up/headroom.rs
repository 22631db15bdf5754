//! Room that is kept free: placed last, and never more than a place in the simulation.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::seats::FreeSeats;
use super::{attempts, existing_nodes, explain};
use crate::decision::Unfit;
use crate::fleet::{MachineIx, Stage};
use crate::pods::ledger::NodeIx;
use crate::pods::problem::{Problem, Unplaced};
use crate::pods::simulation::{Simulation, What};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::Quantity;
use ostler_model::kube::{PODS, PodSpec, Toleration};
use ostler_model::{LaunchCause, OfferingIx, PoolIx, PoolRef};

/// Room that is kept free on a node.
#[derive(Debug, Clone, Copy)]
pub(in crate::pods) struct Kept {
    pub(in crate::pods) node: NodeIx,
    pub(in crate::pods) spec: u32,
    pub(in crate::pods) only: Option<PoolIx>,
}

/// Room of one shape, with its place among the buffers and the pools' headroom. That of `headroom: auto` has none.
type Wanted = (Option<usize>, PendingGroup);

/// So many orders of the shapes are tried.
const ORDERS_MAX: usize = 4;

/// Specs that stand for the shapes of the policy's headroom in its order, and then for those of `headroom: auto`.
pub(in crate::pods) fn shapes(problem: &Problem<'_>) -> Vec<PodSpec> {
    let shape = |headroom: &ostler_model::kube::PoolHeadroom| {
        let mut requests = headroom.shape.clone();
        requests.0.insert(PODS.into(), Quantity::ONE);
        // The offering is named, so its taints do not matter.
        let bears_all = Toleration { key: None, value: None, effect: None, compare: None };
        PodSpec { requests, tolerations: alloc::vec![bears_all], ..PodSpec::default() }
    };
    let as_a_pod = |(spec, _): &(PodSpec, u64)| {
        let mut spec = spec.clone();
        spec.requests.0.insert(PODS.into(), Quantity::ONE);
        spec
    };
    problem.policy.headroom.iter().map(shape).chain(problem.auto_headroom.iter().map(as_a_pod)).collect()
}

/// The specs of the places of `headroom: auto`, and their numbers.
pub(super) fn automatic(problem: &Problem<'_>) -> impl Iterator<Item = (u32, u64)> {
    let specs = (problem.cluster.specs.len() + problem.policy.headroom.len()) as u32..;
    specs.zip(problem.auto_headroom.iter().map(|&(_, count)| count))
}

/// Finds the room, opens machines for what is missing, and says what cannot be had. `hopeless` are pods without a place.
pub(super) fn keep(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
    hopeless: &[PendingGroup],
    dearer_than_spares: &BTreeSet<MachineIx>,
) -> (Vec<Kept>, Vec<(usize, u32)>) {
    let problem = sim.problem;
    let cluster = problem.cluster;
    let mut pending: Vec<Wanted> = Vec::new();
    // That of an offering has less choice, so it comes first.
    for (n, headroom) in problem.policy.headroom.iter().enumerate() {
        let Some(pool) = configured_pool(sim, &headroom.pool) else { continue };
        let mut group = PendingGroup::of_others((cluster.specs.len() + n) as u32, headroom.count.into());
        group.only = Some(pool);
        pending.push((Some(cluster.headroom.len() + n), group));
    }
    for (n, headroom) in cluster.headroom.iter().enumerate() {
        if (headroom.spec as usize) < cluster.specs.len() {
            pending.push((Some(n), PendingGroup::of_others(headroom.spec, headroom.count.into())));
        }
    }
    if !problem.auto_headroom.is_empty() && !hopeless.iter().any(|group| is_crowded_out(sim, probes, group)) {
        pending.extend(automatic(problem).map(|(spec, count)| (None, PendingGroup::of_others(spec, count))));
    }
    if let Some(order) = order_without_launches(sim, &pending, dearer_than_spares) {
        pending = order;
    }

    let mut kept = Vec::new();
    let mut short = Vec::new();
    // Whole pending one after the other: few, and each is of its own shape.
    for (place, group) in pending {
        let (spec, only) = (group.spec, group.only);
        let before = counts(sim, spec);
        let mut list = [group];
        let up = hosts(sim, place, dearer_than_spares);
        existing_nodes::place(sim, &mut list, &up);
        seats.take(sim, &mut list);
        let [group] = list;
        let left = attempts::launch_for_pending(sim, probes, &[alloc::vec![group]], LaunchCause::Headroom);
        let left: u64 = left.iter().map(PendingGroup::left).sum();
        if let Some(place) = place.filter(|_| left > 0) {
            short.push((place, u32::try_from(left).unwrap_or(u32::MAX)));
        }
        kept.extend(placed_since(sim, &before, spec, only));
    }
    short.sort_unstable();
    (kept, short)
}

/// One shape may take the only node on which another fits. Scale-down finds the better arrangement, so it would remove the
/// node that is launched for that.
fn order_without_launches(
    sim: &mut Simulation<'_>,
    wanted: &[Wanted],
    dearer_than_spares: &BTreeSet<MachineIx>,
) -> Option<Vec<Wanted>> {
    if wanted.len() < 2 {
        return None;
    }

    let mut order = wanted.to_vec();
    for _ in 0..ORDERS_MAX {
        let before = sim.mark();
        let without_room = order.iter().position(|(place, group)| {
            let nodes = [hosts(sim, *place, dearer_than_spares), existing_nodes::to_be(sim)].concat();
            let mut list = [group.clone()];
            existing_nodes::place(sim, &mut list, &nodes);
            list[0].left() > 0
        });
        sim.back_to(&before);

        match without_room {
            None => return Some(order),
            Some(0) => return None,
            Some(shape) => order[..=shape].rotate_right(1),
        }
    }
    None
}

fn hosts(
    sim: &Simulation<'_>,
    place: Option<usize>,
    dearer_than_spares: &BTreeSet<MachineIx>,
) -> Vec<NodeIx> {
    let is_dearer = |node: NodeIx| matches!(sim.what(node), What::Machine(machine) if dearer_than_spares.contains(&machine));
    nodes_up(sim).into_iter().filter(|&node| place.is_some() || !is_dearer(node)).collect()
}

fn configured_pool(sim: &Simulation<'_>, name: &PoolRef) -> Option<PoolIx> {
    let named =
        OfferingIx::find(&sim.problem.offerings, |one| !one.gone && name.is_either(&one.id, &one.pool.name))?;
    Some(sim.pools.pool_of(named))
}

/// Do these pods wait for room under a limit that several offerings share? Then spare nodes must not hold that room.
fn is_crowded_out(sim: &mut Simulation<'_>, probes: &mut Probes, group: &PendingGroup) -> bool {
    let is_shared = |limit: Unfit| !matches!(limit, Unfit::PoolAtMax { .. });
    probes.holds(sim, group.spec).iter().any(|offering| sim.supply.blocker(offering).is_some_and(is_shared))
}

/// Why pools cannot give their headroom, of all that is `short`.
pub(in crate::pods) fn explain_headroom(sim: &mut Simulation<'_>, short: &[(usize, u32)]) -> Vec<Unplaced> {
    let problem = sim.problem;
    let explain = |&(place, count): &(usize, u32)| {
        let n = place.checked_sub(problem.cluster.headroom.len())?;
        let own = sim.pools.offerings(configured_pool(sim, &problem.policy.headroom[n].pool)?);
        let offerings: Vec<OfferingIx> =
            own.iter().copied().filter(|&n| !problem.offerings[n].gone).collect();
        let spec = (problem.cluster.specs.len() + n) as u32;
        let why = offerings.into_iter().map(|offering| explain::why(sim, spec, offering)).collect();
        Some(Unplaced { spec, count: count.into(), why })
    };
    short.iter().filter_map(explain).collect()
}

/// The nodes on which room is looked for. Those that replace others come last until these drain: their room is for
/// pods that have not been placed yet.
pub(super) fn nodes_up(sim: &Simulation<'_>) -> Vec<NodeIx> {
    let mut up = existing_nodes::up(sim);
    let awaits_drain =
        |machine| sim.machine(machine).is_being_replaced() && sim.machine(machine).stage == Stage::Up;
    if !sim.problem.each_machine().any(awaits_drain) {
        return up;
    }
    up.sort_by_key(
        |&node| matches!(sim.what(node), What::Machine(machine) if sim.machine(machine).replaces_others()),
    );
    up
}

/// The room that a spec has got since its [`counts`] were `before`.
pub(super) fn placed_since(
    sim: &Simulation<'_>,
    before: &[usize],
    spec: u32,
    only: Option<PoolIx>,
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
