//! Replaces machines that are due, and others by cheaper ones.
//!
//! The most overpriced machines for their pods are tried together: one, two, four and so on. Their pods go where there is
//! room, and new machines are packed for the rest. The set that saves the most wins, if it saves enough and the scheduler
//! would find a place for every pod.

use super::exchange::{Exchange, Market, Terms};
use super::{Going, choice, order, spread};
use crate::fleet::{MachineIx, Stage};
use crate::pods::binpack::{self, Ask, Choice, Group};
use crate::pods::problem::{Decision, Keep, Replacement};
use crate::pods::scale_up::{new_nodes, probe::Probes};
use crate::pods::simulation::Simulation;
use crate::pods::{keep, purchase};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Expander;
use ostler_model::{EndCause, Millis};

/// How many machines are tried on their own: half of them the most overpriced, the others in turn.
const SINGLES: usize = 200;
/// The most machines that are replaced at once. Until they are drained, old and new ones both cost money.
const LARGEST_SET: usize = 128;
/// How many exchanges are checked pod by pod.
const FINALISTS: usize = 20;

/// The best exchange, if there is one; at most one in a plan.
pub(super) fn cheaper<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    go: &mut Going<'a, '_>,
    decision: &mut Decision,
) -> Vec<Replacement> {
    let mut list = candidates(sim, probes, go);
    if list.is_empty() {
        return Vec::new();
    }
    let mut market = Market { mover: go.mover(sim, choice::tightest), probes };
    let mut due = list.iter().filter_map(|machine| Some((*machine, *go.due.get(machine)?))).take(SINGLES);
    let renewal = due.find_map(|(machine, cause)| for_due(sim, &mut market, go, machine, cause));
    list.retain(|&machine| {
        sim.problem.consolidates(machine) && !sim.problem.stalled && !go.waits.contains_key(&machine)
    });
    let Some(chosen) = renewal.or_else(|| for_savings(sim, &mut market, go, list)) else { return Vec::new() };
    if chosen.terms.old_first {
        let (machine, cause) = (chosen.old[0], go.due.get(&chosen.old[0]).copied());
        let keep = go.drain(sim, machine, cause.unwrap_or(EndCause::Consolidated));
        go.kept.extend(keep.map(|keep| (machine, keep)));
        return Vec::new();
    }
    go.unneeded.extend(&chosen.old);
    go.kept.extend(chosen.old.iter().map(|&machine| (machine, Keep::ReplacementComing)));
    market.exchange(sim, &chosen.old, chosen.terms, |_| true, Some(decision));
    alloc::vec![Replacement { old: chosen.old, new: chosen.new }]
}

/// Machines that only their pods keep, the least used first. A machine waits while a node that its pods could use is
/// starting or leaving, because that changes what they need.
fn candidates(sim: &mut Simulation<'_>, probes: &mut Probes, go: &mut Going<'_, '_>) -> Vec<MachineIx> {
    let problem = sim.problem;
    let restless =
        problem.machines.iter().filter(|one| one.replaces || one.stage.is_coming() || one.stage.is_leaving());
    let held = go.removals.iter().map(|one| &one.machine).chain(go.useful.keys()).map(|&n| sim.machine(n));
    let opened = sim.opened.iter().map(|one| one.pool);
    let busy: BTreeSet<usize> = restless.chain(held).filter_map(|one| one.pool).chain(opened).collect();
    let mut list = Vec::new();
    for machine in sim.order.clone() {
        use Keep::{Due, Headroom, NoPlace, NotLookedAt, Spread, Used};
        let keep = go.kept.get(&machine);
        let only_pods = matches!(
            keep,
            Some(Used { .. } | NoPlace { .. } | Spread { .. } | Due { .. } | Headroom | NotLookedAt)
        );
        if !only_pods && !is_due_and_gets_jobs(sim, go, machine) {
            continue;
        }
        let specs: Vec<u32> =
            sim.movable(machine).map(|pod| problem.cluster.pods[pod as usize].spec).collect();
        let mut is_affected = |&pool: &usize| {
            sim.machine(machine).pool == Some(pool)
                || specs.iter().any(|&spec| probes.suits(sim, spec).has(pool))
        };
        match (keep, &go.gate) {
            (Some(Due { .. }), Some(gate)) => drop(go.kept.insert(machine, gate.clone())),
            (_, Some(_)) => {}
            _ if !busy.iter().any(&mut is_affected) => list.push(machine),
            (Some(&Due { cause, .. }), _) => drop(go.kept.insert(machine, Keep::AwaitsTurn { cause })),
            _ => {}
        }
    }
    list.sort_by_cached_key(|&machine| keep::used::share(sim, machine));
    list
}

/// Closing a node does not help while Jobs have no other. It needs its replacement before they have ended.
fn is_due_and_gets_jobs(sim: &Simulation<'_>, go: &Going<'_, '_>, machine: MachineIx) -> bool {
    let problem = sim.problem;
    let is_new = |pod: u32| {
        problem.now.since(problem.cluster.pods[pod as usize].created_at) < problem.policy.pending_hold
    };
    problem.policy.close
        && go.due.contains_key(&machine)
        && go.waits.contains_key(&machine)
        && sim.movable(machine).any(is_new)
}

/// With the expander `priority`, what was preferred is not given up for what is not, however cheap.
fn preferred(sim: &Simulation<'_>, old: &[MachineIx]) -> Terms {
    let pools = old.iter().filter_map(|&machine| sim.machine(machine).pool);
    let priority = pools.map(|pool| sim.problem.pools[pool].priority).max();
    Terms {
        priority: priority.filter(|_| sim.problem.policy.expander == Expander::Priority),
        ..Terms::default()
    }
}

/// May the machine go before its replacement comes? Its pods wait meanwhile, so their PodDisruptionBudgets must allow that.
fn may_drain_first(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let is_full = |pool: usize| {
        sim.supply.left(pool) == 0 && sim.supply.exceeded(pool).is_none() && !sim.supply.is_overdrawn(pool)
    };
    sim.problem.rules(machine).is_some_and(|rules| rules.drain_first)
        && sim.machine(machine).pool.is_some_and(is_full)
        && sim.problem.machines.iter().all(|machine| machine.stage != Stage::Ending)
        && spread::leaves_at_once(sim, machine)
}

/// For a machine that is to go whatever it costs.
fn for_due(
    sim: &mut Simulation<'_>,
    market: &mut Market<'_>,
    go: &Going<'_, '_>,
    machine: MachineIx,
    cause: EndCause,
) -> Option<Exchange> {
    let is_renewal = matches!(cause, EndCause::Outdated | EndCause::Expired);
    let terms = if is_renewal { preferred(sim, &[machine]) } else { Terms::default() };
    let terms = Terms { search: Some(Millis(0)), ..terms };
    let old_first = is_renewal && !go.waits.contains_key(&machine) && may_drain_first(sim, machine);
    let uniform = Terms { uniform: true, ..terms };
    [terms, uniform, Terms { vanish: true, ..terms }, Terms { old_first, ..terms }].into_iter().find_map(
        |terms| {
            market.exchange(sim, &[machine], terms, |_| true, None).filter(|one| one.stuck(sim, go).is_none())
        },
    )
}

/// The exchange that saves the most, once its machines have been unneeded for long enough.
fn for_savings(
    sim: &mut Simulation<'_>,
    market: &mut Market<'_>,
    go: &mut Going<'_, '_>,
    mut order: Vec<MachineIx>,
) -> Option<Exchange> {
    let worth = worth(sim, market.probes, &order);
    // No new machine takes a pod without a worth, so its machine comes last.
    order.sort_by_cached_key(|&machine| {
        let specs = sim.movable(machine).map(|pod| sim.problem.cluster.pods[pod as usize].spec);
        let load: u128 = specs
            .map(|spec| Some(worth[&spec]).filter(|&worth| worth > 0).unwrap_or(u64::MAX))
            .map(u128::from)
            .sum();
        (load << 32) / u128::from(sim.machine(machine).price.0.max(1))
    });
    let sizes = core::iter::successors(Some(2), |size| Some(size * 2));
    let sets = sizes
        .take_while(|size| size / 2 < order.len().min(LARGEST_SET))
        .map(|size| &order[..size.min(order.len())]);
    let singles = singles(sim, go, &order);
    let mut found = Vec::new();
    for old in sets.chain(singles.chunks(1)) {
        let price: u128 = old.iter().map(|&machine| u128::from(sim.machine(machine).price.0)).sum();
        let most = price * u128::from(100 - sim.problem.policy.min_saving_percent.min(100)) / 100;
        let is_promising = |rest: &[(u32, _)]| {
            rest.iter().filter_map(|(spec, _)| worth.get(spec).copied()).map(u128::from).sum::<u128>() <= most
        };
        let old_first = old.len() == 1 && may_drain_first(sim, old[0]);
        found.extend(both_ways(sim, market, old, Terms { old_first, ..preferred(sim, old) }, is_promising));
    }
    let chosen = best(sim, go, found)?;
    go.unneeded.extend(&chosen.old);
    go.kept.extend(chosen.old.iter().map(|&machine| (machine, Keep::NotLongEnough)));
    // In a busy cluster, some machine of a large set has always just received a pod.
    let ripe: Vec<_> =
        chosen.old.iter().copied().filter(|&machine| keep::long_enough(sim, machine)).collect();
    let terms = Terms { search: Some(purchase::search(sim.problem)), uniform: false, ..chosen.terms };
    let (half, is_ripe) = (chosen.saves / 2, ripe.len() == chosen.old.len());
    let mut found: Vec<_> = is_ripe.then_some(chosen).into_iter().collect();
    found.extend(both_ways(sim, market, &ripe, terms, |rest| !rest.is_empty()));
    best(sim, go, found).filter(|one| one.saves > half)
}

/// With the cheapest mix of pools and with a single one, as far as they save enough.
fn both_ways(
    sim: &mut Simulation<'_>,
    market: &mut Market<'_>,
    old: &[MachineIx],
    terms: Terms,
    is_promising: impl Fn(&[(u32, Option<usize>)]) -> bool,
) -> Vec<Exchange> {
    let mut try_with =
        |terms| market.exchange(sim, old, terms, &is_promising, None).filter(|one| one.saves_enough(sim));
    let Some(mixed) = try_with(terms) else { return Vec::new() };
    let uniform = (mixed.new.iter().map(|(_, count)| count).sum::<u64>() > 1)
        .then(|| try_with(Terms { uniform: true, ..terms }));
    [Some(mixed), uniform.flatten()].into_iter().flatten().collect()
}

/// The feasible exchange that saves the most.
fn best(sim: &mut Simulation<'_>, go: &Going<'_, '_>, mut found: Vec<Exchange>) -> Option<Exchange> {
    found.sort_by_key(|one| (Reverse(one.saves), one.old.len()));
    let mut best: Option<Exchange> = None;
    for one in found.into_iter().take(FINALISTS) {
        let is_better = |one: &Exchange| best.as_ref().is_none_or(|best| one.saves > best.saves);
        if is_better(&one) {
            best = one.feasible(sim, go).filter(is_better).or(best);
        }
    }
    best
}

fn singles(sim: &Simulation<'_>, go: &mut Going<'_, '_>, order: &[MachineIx]) -> Vec<MachineIx> {
    let cheapest = sim.problem.pools.iter().filter(|pool| !pool.gone).map(|pool| pool.price).min();
    let mut singles = order.to_vec();
    singles.retain(|&machine| Some(sim.machine(machine).price) > cheapest);
    go.turn.replace = None;
    if singles.len() > SINGLES {
        let others = &mut singles[SINGLES / 2..];
        order::by_name_from(sim, others, &sim.problem.turn.replace);
        go.turn.replace = Some(sim.machine(others[SINGLES / 2]).name.clone());
        singles.truncate(SINGLES);
    }
    singles
}

/// What a pod of each spec on these machines costs on the cheapest mix of new ones. Constraints between pods are left out.
fn worth(sim: &mut Simulation<'_>, probes: &mut Probes, machines: &[MachineIx]) -> BTreeMap<u32, u64> {
    let pods = machines.iter().flat_map(|&machine| sim.movable(machine));
    let mut specs: Vec<u32> = pods.map(|pod| sim.problem.cluster.pods[pod as usize].spec).collect();
    specs.sort_unstable_by_key(|&spec| sim.rank[spec as usize]);
    let (mut groups, mut known, mut group_of) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for equal in specs.chunk_by(|a, b| a == b) {
        let key = (sim.ledger.nature(equal[0]), sim.ledger.request(equal[0]).to_vec());
        let group = *known.entry(key).or_insert_with_key(|(_, ask)| {
            groups.push(Group { ask: ask.clone(), count: 0, kinds: probes.suits(sim, equal[0]).clone() });
            groups.len() - 1
        });
        groups[group].count += equal.len() as u64;
        group_of.insert(equal[0], group);
    }
    let (kinds, supply) = (&new_nodes::kinds(sim, probes), &sim.supply);
    let worth = binpack::worth(&Ask { groups: &groups, kinds, supply, choice: Choice::Cost, search: None });
    group_of.into_iter().map(|(spec, group)| (spec, worth[group])).collect()
}
