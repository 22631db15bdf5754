//! Asks Ray's own policy, and adds what it does not know: the `limits`, and node types that are no longer configured.

use crate::memory::former_offerings::idle_timeout_of;
use crate::supply::max_within;
use ostler_model::{EndCause, LaunchCause, NodeKind, OfferingIx, RayPolicy};
use ostler_scaling::decision::{Removal, Unfit};
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::ray::problem::{Decision, Machine, Problem, Unplaced};
use ostler_scaling::ray_exact::adapter;
use ostler_scaling::supply::Supply;

pub(super) fn decide(problem: &Problem, policy: &RayPolicy) -> Decision {
    let mut decision =
        if problem.allowances.is_empty() { adapter::decide(problem) } else { within_limits(problem) };
    // Nodes whose type is no longer configured would run for ever.
    let timeout = idle_timeout_of(None, policy);
    for (n, machine) in problem.machines.iter().enumerate() {
        let is_idle = machine.up.as_ref().zip(timeout).is_some_and(|(up, timeout)| up.idle > timeout);
        if is_idle && problem.offerings.iter().all(|option| option.offering.id != machine.offering) {
            decision.removals.push(Removal { machine: MachineIx(n), cause: EndCause::Idle });
        }
    }
    decision
}

/// Each offering is offered what it could have on its own. If the answer is too much for all together, the later
/// placement groups wait, and the other launches are cut.
fn within_limits(problem: &Problem) -> Decision {
    let unlimited = problem.offerings.iter().map(|_| u64::MAX);
    let mut supply = Supply::new(unlimited, None).within(&problem.allowances);
    let mut lowered = problem.clone();
    for (n, option) in OfferingIx::enumerate(&mut lowered.offerings) {
        option.offering.max = max_within(&problem.allowances, n, &option.offering, || workers(problem, n));
    }
    let tightest =
        |n: OfferingIx| problem.allowances.iter().min_by_key(|one| one.room(n)).map(|one| one.limit.clone());
    let mut decision = loop {
        if let Some(decision) = with_whole_gangs(&lowered, &supply) {
            break decision;
        }
        lowered.gangs.truncate(lowered.gangs.len() / 2);
    };
    let offerings = OfferingIx::enumerate(&problem.offerings);
    let why = offerings
        .filter_map(|(n, one)| Some((one.offering.id.clone(), Unfit::AtLimit { limit: tightest(n)? })));
    let waits = |index| Unplaced { index, count: 1, why: why.clone().collect() };
    decision.unplaced_gangs.extend((lowered.gangs.len()..problem.gangs.len()).map(waits));
    decision.launches.sort_by_key(|one| one.cause);
    decision.launches.iter_mut().for_each(|one| one.count = supply.take_up_to(one.offering, one.count));
    let lists = [&mut decision.unplaced_tasks, &mut decision.unplaced_gangs, &mut decision.unmet_floors];
    for (id, why) in lists.into_iter().flatten().flat_map(|left| &mut left.why) {
        let Some(n) = OfferingIx::find(&problem.offerings, |option| option.offering.id == *id) else {
            continue;
        };
        let is_lowered = matches!(why, Unfit::PoolAtMax { max } if *max < problem.offerings[n].offering.max);
        if let Some(limit) = tightest(n).filter(|_| is_lowered) {
            *why = Unfit::AtLimit { limit };
        }
    }
    decision
}

/// An answer whose placement groups get all their nodes from the supply: Ray's own, or else one with a single offering.
fn with_whole_gangs(problem: &Problem, supply: &Supply) -> Option<Decision> {
    let of_one_offering = OfferingIx::all(problem.offerings.len())
        .filter(|&n| supply.left(n) > 0)
        .map(|n| adapter::decide(&only(problem, n)))
        .filter(|decision| decision.unplaced_gangs.len() < problem.gangs.len());
    [adapter::decide(problem)].into_iter().chain(of_one_offering).find(|decision| {
        let first = decision.launches.iter().filter(|one| one.cause != LaunchCause::Demand);
        problem.gangs.is_empty() || supply.allows(first.map(|one| (one.offering, one.count)))
    })
}

/// The problem in which all other offerings grow only to their minimum.
fn only(problem: &Problem, grows: OfferingIx) -> Problem {
    let mut only = problem.clone();
    for (n, option) in OfferingIx::enumerate(&mut only.offerings).filter(|&(n, _)| n != grows) {
        let there = u32::try_from(workers(problem, n)).unwrap_or(u32::MAX);
        option.offering.max = option.offering.max.min(there.max(option.offering.min));
    }
    only
}

fn workers(problem: &Problem, n: OfferingIx) -> usize {
    let is_here =
        |one: &&Machine| one.offering == problem.offerings[n].offering.id && one.kind == NodeKind::Worker;
    problem.machines.iter().filter(is_here).count()
}
