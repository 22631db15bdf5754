//! `again`: planning again, after a plan has been written, changes nothing. At a limit, up to four further plans may add to
//! the first, and none undoes an earlier one. One further plan may exchange the machines that a floor
//! (`request_resources`) keeps.

use ostler_lifecycle::{Event, Instance};
use ostler_model::{EndCause, InstanceId, LaunchCause};
use ostler_planner::{Plan, PoolReport, Reason, Snapshot, Step, plan};
use ostler_scaling::ray::problem::Keep;
use std::collections::BTreeMap;

/// Ray's own way counts on nodes that it ends in the same round. What is missing then comes with the next ones.
const RAYS_ROUNDS: usize = 5;

/// Nearly always, the second plan is the last that adds something.
const FOLLOW_UPS: usize = 4;

/// # Errors
/// What the second plan changes.
pub(crate) fn again(snapshot: &Snapshot, first: &Plan) -> Result<(), String> {
    if first.changed.is_empty() {
        return Ok(());
    }
    let rounds = if snapshot.policy.is_ray_exact() { RAYS_ROUNDS } else { 1 };
    let mut next = after(snapshot, first);
    for _ in 1..rounds {
        next = after(&next, &plan(&next));
    }
    let follow_ups = if rounds == 1 && is_at_a_limit(&next, first) { FOLLOW_UPS } else { 0 };
    let mut earlier = vec![first.steps.clone()];
    loop {
        let further = plan(&next);
        if further.steps.is_empty() {
            return Ok(());
        }
        let undoes = further.steps.iter().any(|step| earlier.iter().any(|plan| undoes(step, plan)));
        let may_follow = earlier.len() <= follow_ups
            || earlier.len() == 1 && exchanges_floor_machines(first, &further.steps);
        if !may_follow || undoes {
            let earlier: Vec<String> = earlier.iter().map(|one| steps(one)).collect();
            return Err(format!(
                "after {} planning again gives {}",
                earlier.join(", then "),
                steps(&further.steps)
            ));
        }
        next = after(&next, &further);
        earlier.push(further.steps);
    }
}

/// Did a limit hold something back, or force something? `next` is the state after the plan.
fn is_at_a_limit(next: &Snapshot, plan: &Plan) -> bool {
    use EndCause::{MaxPerPool, MaxTotal, Outdated, PendingIdle, PoolGone, Unready};
    let is_forced = |step: &Step| {
        matches!(
            step.reason,
            Reason::Removed { cause: MaxPerPool | MaxTotal | Outdated | PendingIdle | PoolGone | Unready }
                | Reason::Wanted { cause: LaunchCause::Min }
        )
    };
    let is_full = |pool: &PoolReport| {
        plan.report.states_of(pool).values().sum::<u32>() >= pool.max.max(1) || !pool.reasons.is_empty()
    };
    plan.steps.iter().any(is_forced)
        || plan.report.pools.iter().any(is_full)
        || plan.report.unplaced.iter().any(|left| !left.impossible)
        || plan.report.instances.iter().any(|one| next.offerings.iter().all(|pool| pool.id != one.pool))
        || next.memory.offerings.values().any(|pool| pool.shortage.is_some())
        || !next.memory.announced.is_empty()
}

/// Whether the `second` plan only exchanges machines that the `first` kept for a floor. A floor counts whole machines, busy
/// or not, so a machine that is launched for work serves it too. An idle machine that was kept only for the floor may then
/// be removed, or replaced by a smaller one.
fn exchanges_floor_machines(first: &Plan, second: &[Step]) -> bool {
    let reports = first.report.instances.iter().filter(|report| report.kept == Some(Keep::NeededByFloor));
    let kept_for_floor: Vec<&InstanceId> = reports.map(|report| &report.instance).collect();
    let launches_for_work = first
        .steps
        .iter()
        .any(|step| matches!(step.reason, Reason::Wanted { cause: LaunchCause::Demand | LaunchCause::Gang }));

    let is_part_of_exchange = |step: &Step| match step.reason {
        Reason::Wanted { cause } => cause == LaunchCause::Floor,
        Reason::Removed { cause } => cause == EndCause::Idle && kept_for_floor.contains(&&step.instance),
        _ => matches!(step.event, Some(Event::LaunchRequested { .. })),
    };
    launches_for_work && !kept_for_floor.is_empty() && second.iter().all(is_part_of_exchange)
}

/// Does the step remove what the plan launched, or keep what it removed?
fn undoes(step: &Step, plan: &[Step]) -> bool {
    let is_decision = |step: &Step| {
        matches!(step.reason, Reason::Wanted { .. } | Reason::Removed { .. } | Reason::DrainTakenBack)
    };
    is_decision(step) && plan.iter().any(|earlier| earlier.instance == step.instance && is_decision(earlier))
}

/// The same moment once the plan has been written.
fn after(snapshot: &Snapshot, plan: &Plan) -> Snapshot {
    let mut records: BTreeMap<&InstanceId, &Instance> =
        snapshot.instances.iter().map(|i| (i.id(), i)).collect();
    records.extend(plan.changed.iter().map(|i| (i.id(), i)));
    records.retain(|id, _| !plan.forgotten.contains(id));
    let mut instances: Vec<Instance> = records.into_values().cloned().collect();
    instances.sort_by_key(Instance::serial);
    Snapshot {
        now: snapshot.now,
        workload: snapshot.workload.clone(),
        policy: snapshot.policy.clone(),
        offerings: snapshot.offerings.clone(),
        state: snapshot.state.clone(),
        listings: snapshot.listings.clone(),
        reports: Vec::new(),
        instances,
        memory: plan.memory.as_ref().unwrap_or(&snapshot.memory).clone(),
    }
}

fn steps(plan: &[Step]) -> String {
    let step = |step: &Step| {
        let event = step.event.as_ref().map_or("made", Event::code);
        format!("{} of {} {event} ({})", step.instance, step.pool, step.reason.code())
    };
    plan.iter().map(step).collect::<Vec<_>>().join(", ")
}
