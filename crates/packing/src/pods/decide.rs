//! The whole decision: growth, then what can be spared.

use super::problem::{Decision, Keep, Place, Problem};
use super::purchase::Purchase;
use super::scale_down;
use super::scale_up;
use super::simulation::{Simulation, supply};
use super::unused;
use crate::decision::{Launch, Removal};
use crate::fleet::{MachineIx, Stage};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::Cluster;
use ostler_model::{LaunchCause, Price};

/// Which nodes should exist for these pods. The same for any order of the lists, but for the order of the pools.
///
/// Machines that are coming, or have come and carry nothing yet, are taken first in the order that suits nodes that are
/// there. That need not be the order in which they were bought: a pod that could go to two of them may take the place of
/// one that could not, and a machine would be bought twice. So if more would be launched although some are there, the
/// same is asked as if none were, which gives the machines that were bought; what is there is taken off them. The better
/// answer counts.
pub fn decide(problem: &Problem<'_>) -> Decision {
    let (mut decision, purchase) = choose(problem);
    if let Some(purchase) = purchase.filter(|purchase| !purchase.machines.is_empty()) {
        purchase.quote(problem, &mut decision);
    }
    decision
}

fn choose(problem: &Problem<'_>) -> (Decision, Option<Purchase>) {
    let onto = decide_once(problem);
    if !onto
        .0
        .launches
        .iter()
        .any(|launch| matches!(launch.cause, LaunchCause::Demand | LaunchCause::Headroom))
    {
        return onto;
    }
    let unused = unused::machines(problem);
    let mut best = onto;
    for last in last_purchases(problem, unused.clone()) {
        let (anew, purchase) = bought_anew(problem, &unused, &last);
        let is_better = cost(problem, &anew) < cost(problem, &best.0);
        // The limits of that question were widened by the unused machines of all pools.
        let is_within = supply(problem).allows(anew.launches.iter().map(|one| (one.pool, one.count)));
        if is_better && is_within && fits_together(problem, &unused, &anew) {
            best = (anew, purchase);
        }
    }
    best
}

/// Which of the unused machines may have been bought together: all of them, or all but the first few. The difference
/// matters to pods that keep apart, and is worth the time in a small cluster.
fn last_purchases(problem: &Problem<'_>, mut unused: Vec<MachineIx>) -> impl Iterator<Item = Vec<MachineIx>> {
    const SMALL: usize = 500;
    const TRIES: usize = 4;
    let Cluster { pods, specs, .. } = problem.cluster;
    let matters = pods.len() <= SMALL
        && specs.iter().any(|spec| !spec.spread.is_empty() || !spec.anti_affinity.is_empty());
    unused.sort_by_key(|&machine| &problem.machines[machine].name);
    (0..unused.len().min(if matters { TRIES } else { 1 })).map(move |earlier| {
        let mut last = unused[earlier..].to_vec();
        last.sort_unstable();
        last
    })
}

/// Pods and headroom without a place, the price of what is launched, and how much that is.
fn cost(problem: &Problem<'_>, decision: &Decision) -> (u64, Price, u64) {
    let headroom = decision.headroom_short.iter().map(|&(_, places)| u64::from(places));
    let left = decision.unplaced.iter().map(|left| left.count).chain(headroom).sum();
    let price = decision.launches.iter().map(|launch| problem.pools[launch.pool].price.times(launch.count));
    (left, price.sum(), decision.launches.iter().map(|launch| launch.count).sum())
}

/// Decides as if the `last` of the unused machines were not there and the others on their way, and takes them off what is
/// launched.
fn bought_anew(
    problem: &Problem<'_>,
    unused: &[MachineIx],
    last: &[MachineIx],
) -> (Decision, Option<Purchase>) {
    let mut before = unused::given_up(problem, last);
    for &earlier in unused.iter().filter(|machine| last.binary_search(machine).is_err()) {
        let machine = &mut before.machines[earlier];
        (machine.stage, machine.keep) = (Stage::Allocated, Some(Keep::Coming));
    }
    let (mut decision, mut purchase) = decide_once(&before);
    let mut free: BTreeMap<usize, Vec<MachineIx>> = BTreeMap::new();
    for &n in last {
        free.entry(problem.machines[n].pool.unwrap_or_default()).or_default().push(n);
    }
    for list in free.values_mut() {
        list.sort_by(|&a, &b| problem.machines[a].name.cmp(&problem.machines[b].name));
    }
    let mut used: BTreeMap<usize, u64> = free.iter().map(|(pool, list)| (*pool, list.len() as u64)).collect();
    for launch in &mut decision.launches {
        let used = used.entry(launch.pool).or_default();
        let taken = launch.count.min(*used);
        launch.count -= taken;
        *used -= taken;
    }
    decision.launches.retain(|launch| launch.count > 0);
    for (_, place) in &mut decision.placed {
        let Place::New(pool, nth) = *place else { continue };
        let there = free.get(&pool).map_or(&[][..], Vec::as_slice);
        *place = match there.get(nth) {
            Some(&machine) => Place::Machine(machine),
            None => Place::New(pool, nth - there.len()),
        };
    }
    decision.placed.sort_unstable();
    keep(problem, unused, &mut decision);
    if let Some(purchase) = &mut purchase {
        purchase.machines.retain(|(nth, batch)| *nth >= free.get(&batch.kind).map_or(0, Vec::len));
    }
    (decision, purchase)
}

/// Do pods that look at others fit where they were placed, now that the unused machines are there after all?
fn fits_together(problem: &Problem<'_>, unused: &[MachineIx], decision: &Decision) -> bool {
    let shapes = scale_up::shapes(problem);
    let mut sim = Simulation::of(problem, &shapes);
    for launch in &decision.launches {
        (0..launch.count).for_each(|_| {
            sim.open(launch.pool, launch.cause);
        });
    }
    let new: BTreeMap<_, _> = sim.opened.iter().map(|one| ((one.pool, one.nth), one.node)).collect();
    let mut seats = BTreeSet::new();
    for &(pod, place) in &decision.placed {
        let node = match place {
            Place::Machine(machine) => sim.nodes[machine],
            Place::New(pool, nth) => new.get(&(pool, nth)).copied(),
        };
        let Some(node) = node else { return false };
        let spec = problem.cluster.pods[pod].spec;
        sim.ledger.place(spec, node);
        if !sim.is_plain(spec) {
            seats.insert((spec, node));
        }
    }
    // Pods that belong to an unused node may take more there than on a new one.
    let mut nodes = unused.iter().filter_map(|&machine| sim.nodes[machine]);
    if nodes.any(|node| sim.ledger.free(node).iter().any(|&free| free < 0)) {
        return false;
    }
    seats.into_iter().all(|(spec, node)| {
        let mark = sim.ledger.mark();
        let fits = sim.ledger.unplace(spec, node) && sim.ledger.fits(spec, node);
        sim.ledger.back_to(mark);
        fits
    })
}

/// Why the unused machines stay.
fn keep(problem: &Problem<'_>, unused: &[MachineIx], decision: &mut Decision) {
    decision.kept.retain(|(n, _)| unused.binary_search(n).is_err());
    let first = decision.placed.iter().map(|&(pod, _)| &problem.cluster.pods[pod].name).min();
    let places = decision.placed.iter();
    let awaited: BTreeSet<MachineIx> = places
        .filter_map(|&(_, place)| if let Place::Machine(machine) = place { Some(machine) } else { None })
        .collect();
    for &n in unused {
        let keep = match problem.machines[n].stage {
            stage if stage.is_coming() => Keep::Coming,
            _ if awaited.contains(&n) => Keep::NeededByPending,
            _ => {
                decision.unneeded.push(n);
                Keep::PendingPod { pod: first.cloned().unwrap_or_default() }
            }
        };
        decision.kept.push((n, keep));
    }
    decision.kept.sort_by_key(|(n, _)| *n);
    decision.unneeded.sort_unstable();
}

fn decide_once(problem: &Problem<'_>) -> (Decision, Option<Purchase>) {
    let shapes = scale_up::shapes(problem);
    let (mut sim, grown) = scale_up::grow_whole(problem, &shapes);
    let mut launches: BTreeMap<_, u64> = BTreeMap::new();
    for opened in &sim.opened {
        *launches.entry((opened.pool, opened.cause)).or_default() += 1;
    }
    let mut decision = Decision {
        launches: launches.into_iter().map(|((pool, cause), count)| Launch { pool, count, cause }).collect(),
        stays: grown.stays.clone(),
        placed: core::mem::take(&mut sim.placed),
        unplaced: grown.unplaced.clone(),
        displaced: grown.displaced,
        requests: grown.requests.clone(),
        headroom_short: grown.headroom_short.clone(),
        ..Decision::default()
    };
    decision.placed.sort_unstable();
    scale_down::shrink(&mut sim, &grown, &mut decision);
    refill(&mut sim, &mut decision);
    (decision, grown.purchase)
}

/// Machines of an older configuration go also where their pool is at its minimum, and others follow at once.
fn refill(sim: &mut Simulation<'_>, decision: &mut Decision) {
    let problem = sim.problem;
    for (pool, option) in problem.pools.iter().enumerate().filter(|(_, option)| !option.unavailable) {
        let goes = |removal: &&Removal| {
            problem.machines[removal.machine].pool == Some(pool) && !sim.lost[removal.machine]
        };
        let gone = decision.removals.iter().filter(goes).count() as u64;
        let lacks = (u64::from(option.min) + gone).saturating_sub(sim.size_of(pool));
        let count = lacks.min(sim.supply.left(pool));
        if gone == 0 || count == 0 {
            continue;
        }
        sim.supply.take(pool, count);
        let cause = LaunchCause::Min;
        match decision.launches.iter_mut().find(|launch| launch.pool == pool && launch.cause == cause) {
            Some(launch) => launch.count += count,
            None => decision.launches.push(Launch { pool, count, cause }),
        }
    }
    decision.launches.sort_by_key(|launch| (launch.pool, launch.cause));
}
