//! Places all demand in Ray's order: first the cluster resource constraint (`request_resources`), then placement groups
//! (gangs), then the requests of tasks and actors.
//!
//! A [`RequestRun`] is a number of identical requests that are consecutive in that order. The functions fail with the
//! [`Fault`]s, the entries of the input on which Ray would raise an exception.

use alloc::vec::Vec;

use super::catalog::{RequestRun, SortedDemand};
use super::context::{RequestSource, ScheduleContext};
use super::decision::{Decision, Demand, Fault, Placed, Unplaced};
use super::scheduler::{Schedule, try_schedule};

/// Places the demand on the context's nodes and on new ones, and records in `decision` what is infeasible.
pub(super) fn place_all(
    ctx: &mut ScheduleContext<'_, '_>,
    demand: &SortedDemand,
    decision: &mut Decision,
) -> Result<(), Vec<Fault>> {
    decision.infeasible_constraint =
        !place_all_or_nothing(ctx, &demand.constraint, RequestSource::Constraint)?;

    for (gang, bundles) in &demand.gangs {
        if !place_all_or_nothing(ctx, bundles, RequestSource::Demand)? {
            decision.infeasible_gangs.push(*gang);
        }
    }

    // Tasks and actors are independent, so those that fit are placed even if others do not.
    let schedule = try_schedule(ctx, &demand.requests, RequestSource::Demand)?;
    decision.infeasible_requests = infeasible_requests(&demand.requests, &schedule.unplaced);
    apply_schedule(ctx, schedule);
    Ok(())
}

/// Places the runs only if every request fits, and returns whether they did.
fn place_all_or_nothing(
    ctx: &mut ScheduleContext<'_, '_>,
    runs: &[RequestRun],
    source: RequestSource,
) -> Result<bool, Vec<Fault>> {
    if runs.is_empty() {
        return Ok(true);
    }
    let schedule = try_schedule(ctx, runs, source)?;
    let is_complete = schedule.unplaced.iter().all(|&count| count == 0);
    if is_complete {
        apply_schedule(ctx, schedule);
    }
    Ok(is_complete)
}

/// Replaces the context's node list with that of the schedule, and records the schedule's assignments.
fn apply_schedule(ctx: &mut ScheduleContext<'_, '_>, schedule: Schedule) {
    ctx.entries = schedule.entries;
    for assignment in schedule.assignments {
        let node = ctx.node_ref(assignment.node_id);
        ctx.placed.push(Placed { node, demand: assignment.demand, count: assignment.count });
    }
}

/// Attributes the unplaced count of each run to the input's requests. The last requests of a run are the unplaced ones.
fn infeasible_requests(runs: &[RequestRun], unplaced_counts: &[u64]) -> Vec<Unplaced> {
    let mut infeasible = Vec::new();
    for (run, &unplaced_count) in runs.iter().zip(unplaced_counts) {
        for (demand, count) in run.demands_of_last(unplaced_count) {
            if let Demand::Request(request) = demand {
                infeasible.push(Unplaced { request, count });
            }
        }
    }
    infeasible
}
