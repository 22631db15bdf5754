//! Which headroom is wanted, and the launches for what the nodes cannot hold.

use super::pending::PendingGroup;
use super::probe::Probes;
use super::seats::FreeSeats;
use super::{attempts, existing_nodes, explain};
use crate::decision::Unfit;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::headroom::{self, Claim, Hosts, Kept, Source};
use crate::kubernetes::problem::{Problem, Unplaced};
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{PODS, PodSpec, Toleration};
use ostler_model::{LaunchCause, OfferingIx, PoolIx, PoolRef};
use ostler_model::{Quantity, SpecIx};

/// Specs that stand for the shapes of the policy's headroom in its order, and then for those of `headroom: auto`.
pub(in crate::kubernetes) fn shapes(problem: &Problem<'_>) -> Vec<PodSpec> {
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
pub(super) fn automatic(problem: &Problem<'_>) -> impl Iterator<Item = (SpecIx, u64)> {
    let first = problem.cluster.specs.len() + problem.policy.headroom.len();
    (first..).map(SpecIx::from).zip(problem.auto_headroom.iter().map(|&(_, count)| count))
}

/// Finds the room, opens machines for what is missing, and says what cannot be had. `hopeless` are pods without a place.
pub(super) fn keep(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
    hopeless: &[PendingGroup],
    dearer_than_spares: &BTreeSet<MachineIx>,
) -> (Vec<Kept>, Vec<(usize, u32)>) {
    let claims = claims(sim, probes, hopeless);
    if claims.is_empty() {
        return (Vec::new(), Vec::new());
    }

    let hosts = hosts(sim, dearer_than_spares);
    let placement = headroom::place(sim, claims, &hosts, |sim, groups| {
        seats.take(sim, groups);
        launch(sim, probes, groups);
    });

    let mut short = Vec::new();
    for claim in placement.missing {
        let position = match claim.source {
            Source::Buffer(n) => n,
            Source::Pool(n) => sim.problem.cluster.headroom.len() + n,
            Source::Request(_) | Source::Auto(_) => continue,
        };
        short.push((position, u32::try_from(claim.left()).unwrap_or(u32::MAX)));
    }
    short.sort_unstable();
    (placement.kept, short)
}

/// Places the groups on starting and new nodes. What finds no place stays in the list.
pub(super) fn launch(sim: &mut Simulation<'_>, probes: &mut Probes, groups: &mut Vec<PendingGroup>) {
    *groups = attempts::launch_for_pending(sim, probes, &[core::mem::take(groups)], LaunchCause::Headroom);
}

fn claims(sim: &mut Simulation<'_>, probes: &mut Probes, hopeless: &[PendingGroup]) -> Vec<Claim> {
    let problem = sim.problem;
    let cluster = problem.cluster;
    let mut claims = Vec::new();
    let mut add = |source, group| claims.push(Claim { source, groups: alloc::vec![group] });

    for (n, headroom) in problem.policy.headroom.iter().enumerate() {
        let Some(pool) = configured_pool(sim, &headroom.pool) else { continue };
        let group = PendingGroup::of_others(SpecIx::from(cluster.specs.len() + n), headroom.count.into());
        add(Source::Pool(n), group.only_in(Some(pool)));
    }
    for (n, headroom) in cluster.headroom.iter().enumerate() {
        if (headroom.spec.index()) < cluster.specs.len() {
            add(Source::Buffer(n), PendingGroup::of_others(headroom.spec, headroom.count.into()));
        }
    }
    if !problem.auto_headroom.is_empty() && !hopeless.iter().any(|group| is_crowded_out(sim, probes, group)) {
        for (n, (spec, count)) in automatic(problem).enumerate() {
            add(Source::Auto(n), PendingGroup::of_others(spec, count));
        }
    }
    claims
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
pub(in crate::kubernetes) fn explain_headroom(
    sim: &mut Simulation<'_>,
    short: &[(usize, u32)],
) -> Vec<Unplaced> {
    let problem = sim.problem;
    let explain = |&(place, count): &(usize, u32)| {
        let n = place.checked_sub(problem.cluster.headroom.len())?;
        let own = sim.pools.offerings(configured_pool(sim, &problem.policy.headroom[n].pool)?);
        let offerings: Vec<OfferingIx> =
            own.iter().copied().filter(|&n| !problem.offerings[n].gone).collect();
        let spec = SpecIx::from(problem.cluster.specs.len() + n);
        let why = offerings.into_iter().map(|offering| explain::why(sim, spec, offering)).collect();
        Some(Unplaced { spec, count: count.into(), why, remedy: None })
    };
    short.iter().filter_map(explain).collect()
}

/// The nodes on which room is looked for. Those that replace others come last until these drain: their room is for
/// pods that have not been placed yet.
pub(super) fn hosts<'h>(sim: &Simulation<'_>, dearer_than_spares: &'h BTreeSet<MachineIx>) -> Hosts<'h> {
    let awaits_drain =
        sim.problem.machines.iter().any(|one| one.is_being_replaced() && one.stage == Stage::Up);
    let is_reserved = |&node: &NodeIx| {
        awaits_drain
            && matches!(sim.what(node), What::Machine(machine) if sim.machine(machine).replaces_others())
    };

    let (last_resort, up) = existing_nodes::up(sim).into_iter().partition(is_reserved);
    Hosts { up, last_resort, starting: existing_nodes::to_be(sim), dearer_than_spares }
}
