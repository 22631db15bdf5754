//! The simulator's `again` invariant check: planning is idempotent. Planning again at the same moment, after a plan has
//! been committed, must change nothing. A [`Snapshot`] is the planner's input, and a [`Step`] is a change that a plan
//! makes to one machine's record.
//!
//! There are three exceptions. At a limit, up to four further plans may add to the first, if none undoes an earlier
//! one. Plans that only drain further outdated nodes are not counted while a budget limits and allows them. One further
//! plan may swap the machines that are kept for `request_resources`. And the policy that imitates Ray's own autoscaler
//! gets several rounds.

use ostler_lifecycle::{Event, Instance};
use ostler_model::kube::{DrainBudget, DrainReason};
use ostler_model::{InstanceId, LaunchCause, RemovalCause};
use ostler_planner::{Plan, PoolReport, Reason, Snapshot, Step, plan};
use ostler_scaling::ray::types::KeepReason;
use std::collections::BTreeMap;

/// The rounds that the policy which imitates Ray's autoscaler gets. That policy counts on nodes that it removes in the
/// same round, and launches the missing capacity in later rounds.
const RAY_EXACT_ROUNDS: usize = 5;

/// How many further plans may have steps at a limit. Nearly always, only the second plan has any.
const MAX_FOLLOW_UPS: usize = 4;

/// Plans again on top of `first`, which is the plan for `snapshot`.
///
/// # Errors
/// A description of the steps that a further plan should not have.
pub(crate) fn check_idempotence(snapshot: &Snapshot, first: &Plan) -> Result<(), String> {
    if first.changed.is_empty() {
        return Ok(());
    }

    // `is_ray_exact` selects the policy that imitates Ray's own autoscaler.
    let is_ray_exact = snapshot.policy.is_ray_exact();
    let mut next = snapshot_after(snapshot, first);
    if is_ray_exact {
        for _ in 1..RAY_EXACT_ROUNDS {
            next = snapshot_after(&next, &plan(&next));
        }
    }
    let allowed_follow_ups = if !is_ray_exact && is_at_a_limit(&next, first) { MAX_FOLLOW_UPS } else { 0 };

    let mut earlier = vec![first.steps.clone()];
    let mut follow_ups = 0;
    loop {
        let further = plan(&next);
        if further.steps.is_empty() {
            return Ok(());
        }

        let undoes_earlier = further.steps.iter().any(|step| earlier.iter().any(|steps| undoes(step, steps)));
        follow_ups += usize::from(!only_begins_budgeted_renewals(&next, &further));
        let is_allowed_follow_up = allowed_follow_ups > 0 && follow_ups <= allowed_follow_ups;
        let is_second_plan = earlier.len() == 1;
        let is_allowed = is_allowed_follow_up
            || (is_second_plan && swaps_explicit_request_machines(first, &further.steps));
        if !is_allowed || undoes_earlier {
            let earlier: Vec<String> = earlier.iter().map(|steps| format_steps(steps)).collect();
            return Err(format!(
                "after {} planning again gives {}",
                earlier.join(", then "),
                format_steps(&further.steps)
            ));
        }

        next = snapshot_after(&next, &further);
        earlier.push(further.steps);
    }
}

/// Whether a limit, a capacity shortage, an interruption notice or a configuration change has constrained the plan.
/// `next` is the state after the plan. An offering is one kind of machine of a pool.
fn is_at_a_limit(next: &Snapshot, plan: &Plan) -> bool {
    let report = &plan.report;
    let is_full_or_constrained = |pool: &PoolReport| {
        // `reasons` lists the schedules and limits that currently determine the pool's size.
        let machine_count: u32 = report.states_of(pool).values().sum();
        machine_count >= pool.max.max(1) || !pool.reasons.is_empty()
    };
    let has_removed_offering = report
        .instances
        .iter()
        .any(|instance| next.offerings.iter().all(|offering| offering.id != instance.offering));

    // Ray's demand is `impossible` if no node could ever run it. Any other unplaced demand, and every unplaced pod,
    // counts as held back by a limit.
    let has_pods = report.pods.is_some();
    plan.steps.iter().any(is_forced)
        || report.pools.iter().any(is_full_or_constrained)
        || report.unplaced.iter().any(|demand| has_pods || !demand.impossible)
        || has_removed_offering
        || next.memory.offerings.values().any(|offering| offering.shortage.is_some())
        || !next.memory.interruption_notices.is_empty()
}

/// Whether the step enforces a bound, or removes a machine that is outdated, unready or unneeded while it starts.
fn is_forced(step: &Step) -> bool {
    use RemovalCause::{MaxPerPool, MaxTotal, Outdated, RemovedFromConfig, UnneededWhileStarting, Unready};
    matches!(
        step.reason,
        Reason::Removed {
            cause: MaxPerPool | MaxTotal | Outdated | UnneededWhileStarting | RemovedFromConfig | Unready
        } | Reason::Wanted { cause: LaunchCause::Min }
    )
}

/// Whether the plan only drains outdated nodes, and a budget both limits those drains and still allows them.
fn only_begins_budgeted_renewals(snapshot: &Snapshot, plan: &Plan) -> bool {
    let limits_renewals =
        |budget: &DrainBudget| budget.covers(DrainReason::Outdated) && budget.applies_at(snapshot.now);
    plan.steps.iter().all(begins_renewal_drain)
        && snapshot.policy.kubernetes().is_some_and(|policy| policy.drain_budgets.iter().any(limits_renewals))
        && ostler_audit::check(snapshot, plan).is_empty()
}

fn begins_renewal_drain(step: &Step) -> bool {
    matches!(step.event, Some(Event::DrainRequested { .. }))
        && matches!(step.reason, Reason::Removed { cause: RemovalCause::Outdated })
}

/// Whether the `second` plan only swaps machines that the `first` kept for a `request_resources` call.
///
/// A `request_resources` call counts whole machines, busy or not, so a machine that is launched for work serves the
/// call too. An idle machine that was kept only for the call may then be removed, or replaced by a smaller one.
fn swaps_explicit_request_machines(first: &Plan, second: &[Step]) -> bool {
    let reports = first
        .report
        .instances
        .iter()
        .filter(|report| report.kept == Some(KeepReason::NeededByExplicitRequest));
    let kept_for_request: Vec<&InstanceId> = reports.map(|report| &report.instance).collect();
    let launches_for_work = first
        .steps
        .iter()
        .any(|step| matches!(step.reason, Reason::Wanted { cause: LaunchCause::Demand | LaunchCause::Gang }));

    // `Wanted` is the decision to launch a machine, and `LaunchRequested` the launch call that follows from it.
    let is_part_of_swap = |step: &Step| match step.reason {
        Reason::Wanted { cause } => cause == LaunchCause::ExplicitRequest,
        Reason::Removed { cause } => {
            cause == RemovalCause::Idle && kept_for_request.contains(&&step.instance)
        }
        _ => matches!(step.event, Some(Event::LaunchRequested { .. })),
    };
    launches_for_work && !kept_for_request.is_empty() && second.iter().all(is_part_of_swap)
}

/// Whether `step` reverses one of `earlier_steps`, which means that both decide to launch, remove or keep one instance.
fn undoes(step: &Step, earlier_steps: &[Step]) -> bool {
    let is_decision = |step: &Step| {
        matches!(step.reason, Reason::Wanted { .. } | Reason::Removed { .. } | Reason::DrainTakenBack)
    };
    is_decision(step)
        && earlier_steps.iter().any(|earlier| earlier.instance == step.instance && is_decision(earlier))
}

/// The snapshot of the same moment, with the plan's changes committed.
pub(super) fn snapshot_after(snapshot: &Snapshot, plan: &Plan) -> Snapshot {
    let mut records: BTreeMap<&InstanceId, &Instance> =
        snapshot.instances.iter().map(|record| (record.id(), record)).collect();
    records.extend(plan.changed.iter().map(|record| (record.id(), record)));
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
        last_search: snapshot.last_search.clone(),
    }
}

/// Formats steps for a violation message. A step without an event creates a record, and is shown as `made`.
fn format_steps(steps: &[Step]) -> String {
    let format_step = |step: &Step| {
        let event = step.event.as_ref().map_or("made", Event::code);
        format!("{} of {} {event} ({})", step.instance, step.offering, step.reason.code())
    };
    steps.iter().map(format_step).collect::<Vec<_>>().join(", ")
}
