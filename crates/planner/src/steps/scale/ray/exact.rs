//! Asks Ray's own policy, and adds what it does not know: the `limits`, and node types that are no longer configured.

use crate::former_pools::idle_timeout_of;
use crate::supply::max_within;
use ostler_model::{EndCause, LaunchCause, NodeKind, RayPolicy};
use ostler_packing::decision::{Removal, Unfit};
use ostler_packing::fleet::MachineIx;
use ostler_packing::ray::problem::{Decision, Machine, Problem, Unplaced};
use ostler_packing::ray_exact::adapter;
use ostler_packing::supply::{PoolLimit, Supply};

pub(super) fn decide(problem: &Problem, policy: &RayPolicy) -> Decision {
    let mut decision =
        if problem.allowances.is_empty() { adapter::decide(problem) } else { within_limits(problem) };
    // Nodes whose type is no longer configured would run for ever.
    let timeout = idle_timeout_of(None, policy);
    for (n, machine) in problem.machines.iter().enumerate() {
        let is_idle = machine.up.as_ref().zip(timeout).is_some_and(|(up, timeout)| up.idle > timeout);
        if is_idle && problem.pools.iter().all(|option| option.pool.id != machine.pool) {
            decision.removals.push(Removal { machine: MachineIx(n), cause: EndCause::Idle });
        }
    }
    decision
}

/// Each pool is offered what it could have on its own. If the answer is too much for all together, the later
/// placement groups wait, and the other launches are cut.
fn within_limits(problem: &Problem) -> Decision {
    let unlimited = problem.pools.iter().map(|_| PoolLimit { max: u64::MAX, ..PoolLimit::default() });
    let mut supply = Supply::new(unlimited, None).within(&problem.allowances);
    let mut lowered = problem.clone();
    for (n, option) in lowered.pools.iter_mut().enumerate() {
        option.pool.max = max_within(&problem.allowances, n, &option.pool, || workers(problem, n));
    }
    let tightest =
        |n: usize| problem.allowances.iter().min_by_key(|one| one.room(n)).map(|one| one.limit.clone());
    let mut decision = loop {
        if let Some(decision) = with_whole_gangs(&lowered, &supply) {
            break decision;
        }
        lowered.gangs.truncate(lowered.gangs.len() / 2);
    };
    let pools = problem.pools.iter().enumerate();
    let why =
        pools.filter_map(|(n, one)| Some((one.pool.id.clone(), Unfit::AtLimit { limit: tightest(n)? })));
    let waits = |index| Unplaced { index, count: 1, why: why.clone().collect() };
    decision.unplaced_gangs.extend((lowered.gangs.len()..problem.gangs.len()).map(waits));
    decision.launches.sort_by_key(|one| one.cause);
    decision.launches.iter_mut().for_each(|one| one.count = supply.take_up_to(one.pool, one.count));
    let lists = [&mut decision.unplaced_tasks, &mut decision.unplaced_gangs, &mut decision.unmet_floors];
    for (id, why) in lists.into_iter().flatten().flat_map(|left| &mut left.why) {
        let Some(n) = problem.pools.iter().position(|option| option.pool.id == *id) else { continue };
        let is_lowered = matches!(why, Unfit::PoolAtMax { max } if *max < problem.pools[n].pool.max);
        if let Some(limit) = tightest(n).filter(|_| is_lowered) {
            *why = Unfit::AtLimit { limit };
        }
    }
    decision
}

/// An answer whose placement groups get all their nodes from the supply: Ray's own, or else one with a single pool.
fn with_whole_gangs(problem: &Problem, supply: &Supply) -> Option<Decision> {
    let of_one_pool = (0..problem.pools.len())
        .filter(|&n| supply.left(n) > 0)
        .map(|n| adapter::decide(&only(problem, n)))
        .filter(|decision| decision.unplaced_gangs.len() < problem.gangs.len());
    [adapter::decide(problem)].into_iter().chain(of_one_pool).find(|decision| {
        let first = decision.launches.iter().filter(|one| one.cause != LaunchCause::Demand);
        problem.gangs.is_empty() || supply.allows(first.map(|one| (one.pool, one.count)))
    })
}

/// The problem in which all other pools grow only to their minimum.
fn only(problem: &Problem, grows: usize) -> Problem {
    let mut only = problem.clone();
    for (n, option) in only.pools.iter_mut().enumerate().filter(|&(n, _)| n != grows) {
        let there = u32::try_from(workers(problem, n)).unwrap_or(u32::MAX);
        option.pool.max = option.pool.max.min(there.max(option.pool.min));
    }
    only
}

fn workers(problem: &Problem, n: usize) -> usize {
    let is_here = |one: &&Machine| one.pool == problem.pools[n].pool.id && one.kind == NodeKind::Worker;
    problem.machines.iter().filter(is_here).count()
}
