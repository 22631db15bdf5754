//! Asks Ray's own policy, and adds what it does not know: the `limits`, and node types that are no longer configured.

use crate::supply::max_within;
use ostler_model::{EndCause, LaunchCause, NodeKind};
use ostler_packing::decision::{Removal, Unfit};
use ostler_packing::fleet::MachineIx;
use ostler_packing::ray::problem::{Decision, Machine, Problem, Unplaced};
use ostler_packing::ray_exact::adapter;
use ostler_packing::supply::{PoolLimit, Supply};

pub(super) fn decide(problem: &Problem) -> Decision {
    let mut decision =
        if problem.allowances.is_empty() { adapter::decide(problem) } else { within_limits(problem) };
    // Nodes whose type is no longer configured would run for ever.
    for (n, machine) in problem.machines.iter().enumerate() {
        let is_idle =
            machine.up.as_ref().zip(problem.idle_timeout).is_some_and(|(up, timeout)| up.idle > timeout);
        if is_idle && problem.pools.iter().all(|option| option.pool.id != machine.pool) {
            decision.removals.push(Removal { machine: MachineIx(n), cause: EndCause::Idle });
        }
    }
    decision
}

/// Each pool is offered what it could have on its own. If the answer is too much for all together, placement groups
/// wait, and the other launches are cut.
fn within_limits(problem: &Problem) -> Decision {
    let unlimited = problem.pools.iter().map(|_| PoolLimit { max: u64::MAX, ..PoolLimit::default() });
    let mut supply = Supply::new(unlimited, None).within(&problem.allowances);
    let mut lowered = problem.clone();
    for (n, option) in lowered.pools.iter_mut().enumerate() {
        let is_here = |one: &&Machine| one.pool == option.pool.id && one.kind == NodeKind::Worker;
        let there = || problem.machines.iter().filter(is_here).count();
        option.pool.max = max_within(&problem.allowances, n, &option.pool, there);
    }
    let tightest =
        |n: usize| problem.allowances.iter().min_by_key(|one| one.room(n)).map(|one| one.limit.clone());
    let mut decision = adapter::decide(&lowered);
    let first = decision.launches.iter().filter(|one| one.cause != LaunchCause::Demand);
    if !problem.gangs.is_empty() && !supply.allows(first.map(|one| (one.pool, one.count))) {
        lowered.gangs.clear();
        decision = adapter::decide(&lowered);
        let pools = problem.pools.iter().enumerate();
        let why =
            pools.filter_map(|(n, one)| Some((one.pool.id.clone(), Unfit::AtLimit { limit: tightest(n)? })));
        let waits = |index| Unplaced { index, count: 1, why: why.clone().collect() };
        decision.unplaced_gangs = (0..problem.gangs.len()).map(waits).collect();
    }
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
