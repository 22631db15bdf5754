//! Decides for Ray clusters: every task, placement group and `request_resources` gets a place, at the lowest price.
//!
//! The steps, each of which sees what the earlier ones placed: outdated machines go, pools are brought between their
//! minimum and maximum, then come `request_resources` (on whole machines), placement groups and tasks (on what is free,
//! then on new machines), then [`headroom`], and idle machines go last.
//! Placing is greedy, so several plans are made, Ray's own among
//! them, and the best is taken ([`choose`]). For what still waits there is a [`search`], and idle machines make [`room`].
//! `docs/internals/ray-differences.md` says where and why this differs from Ray 2.60.0.
//!
//! Equal machines and equal requests are one entry with a count, and no float decides.
#![deny(clippy::float_arithmetic)]

mod anew;
mod book;
mod bounds;
mod choose;
mod explain;
mod faults;
mod fit;
mod gang;
mod headroom;
mod idle;
mod labels;
mod ledger;
mod mark;
mod names;
mod order;
mod pack;
mod pass;
mod plan;
pub mod problem;
mod purchase;
mod race;
mod rays;
mod request;
mod room;
mod run;
mod score;
mod search;
#[cfg(test)]
mod tests;
mod victims;
mod want;
mod world;
mod yielding;

use crate::decision::Launch;
use crate::fleet::Stage;
use alloc::vec::Vec;
use choose::Candidates;
use ostler_model::{InstanceId, LaunchCause, NodeKind, Price};
use problem::{Decision, Machine, Problem};

/// With more new machines than this, steps that examine each of them are skipped.
const MOST_NEW: u64 = 100_000;

/// To spare a custom resource, or the wait for a terminating machine, launches may cost so many times as much.
const WORTH_OF_PREFERENCES: u64 = 2;

/// Answers a problem. Total and deterministic; the order of the input decides only between requests and placement
/// groups that are equal in all that they are sorted by.
pub fn decide(problem: &Problem) -> Decision {
    let decision = decide_by(problem, Candidates::All);
    // A plan that adds to machines on their way may not find again how everything fits, and would launch more the next
    // time. One that was made as if nothing were on its way is found again.
    let adds = (1..=MOST_NEW).contains(&new_for_demand(&decision))
        && problem.machines.iter().any(|machine| machine.stage.is_coming());
    if adds && new_for_demand(&decide_by(&carried_out(problem, &decision), Candidates::All)) > 0 {
        return decide_by(problem, Candidates::Repeatable);
    }
    decision
}

fn new_for_demand(decision: &Decision) -> u64 {
    let launches = decision
        .launches
        .iter()
        .filter(|launch| !matches!(launch.cause, LaunchCause::Min | LaunchCause::Headroom));
    launches.fold(0, |sum, launch| sum.saturating_add(launch.count))
}

/// The same problem once everything is launched and removed.
fn carried_out(problem: &Problem, decision: &Decision) -> Problem {
    let mut next = problem.clone();
    for removal in &decision.removals {
        next.machines[removal.machine].stage = Stage::Ending;
    }
    for launch in &decision.launches {
        let offering = &problem.offerings[launch.offering].offering.id;
        next.machines.extend((0..launch.count).map(|n| Machine {
            // Behind all that exist.
            instance: InstanceId::new(alloc::format!("~{}-{:?}-{n}", launch.offering.0, launch.cause)),
            offering: offering.clone(),
            kind: NodeKind::Worker,
            stage: Stage::Queued,
            outdated: false,
            keep: false,
            up: None,
        }));
    }
    next
}

fn decide_by(problem: &Problem, candidates: Candidates) -> Decision {
    let world = world::World::of(problem, true);
    let preferences_matter =
        world.names.custom != 0 || problem.machines.iter().any(|machine| machine.stage == Stage::Ending);
    let preferred = decide_in(world, candidates);
    if !preferences_matter || price(problem, &preferred).is_zero() {
        return preferred;
    }

    let plain = decide_in(world::World::of(problem, false), candidates);
    let is_far_cheaper = price(problem, &plain).times(WORTH_OF_PREFERENCES) < price(problem, &preferred);
    let serves_the_same = plain.unplaced_tasks == preferred.unplaced_tasks
        && plain.unplaced_gangs == preferred.unplaced_gangs
        && plain.unmet_floors == preferred.unmet_floors;
    if is_far_cheaper && serves_the_same { plain } else { preferred }
}

fn price(problem: &Problem, decision: &Decision) -> Price {
    decision.launches.iter().map(|one| problem.offerings[one.offering].offering.price.times(one.count)).sum()
}

fn decide_in(mut world: world::World<'_>, candidates: Candidates) -> Decision {
    let (mut plan, idle, lacks) = settle(&mut world, candidates);
    let headroom_short = headroom::launch(&world, &mut plan, lacks);
    let mut decision = Decision { headroom_short, ..Decision::default() };
    for (&(offering, cause), &count) in &plan.launches {
        let withheld = plan.withheld.get(&offering).filter(|_| cause == LaunchCause::Gang);
        let count = count.saturating_sub(withheld.copied().unwrap_or(0));
        decision.launches.extend((count > 0).then_some(Launch { offering, count, cause }));
    }
    if world.has_prices && decision.launches.iter().any(|launch| purchase::is_for_work(launch.cause)) {
        decision.quote = Some(plan.purchase.quote(&world));
    }
    decision.removals.extend_from_slice(&plan.standing.removals);
    decision.removals.append(&mut world.released);
    decision.faults = faults::faults(&world, &plan.standing);
    explain::unplaced(&world, &plan, &mut decision);
    decision.startable_gangs = gang::startable(&world, &plan);
    decision.kept = idle.kept;
    decision.pending_unneeded = idle.pending_unneeded;
    decision
}

/// An idle machine that goes leaves its room to others, in this same decision: so it is made again without them,
/// until none goes. Each round but the last lets at least one machine go.
fn settle(
    world: &mut world::World<'_>,
    candidates: Candidates,
) -> (plan::Plan, idle::Idle, Vec<headroom::Lack>) {
    loop {
        let plan = choose::best(world, candidates);
        let mut plan = yielding::to_cheaper(world, candidates, plan);
        let lacks = headroom::keep(world, &mut plan);
        let mut idle = idle::idle(world, &plan);
        if idle.removals.is_empty()
            && let Some(mut removals) = room::make(world, candidates, &mut plan)
        {
            idle = idle::idle(world, &plan);
            idle.removals.retain(|_| removals.is_empty());
            idle.removals.append(&mut removals);
        }
        if idle.removals.is_empty() {
            return (plan, idle, lacks);
        }
        world.released.append(&mut idle.removals);
    }
}
