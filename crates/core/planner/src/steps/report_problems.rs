//! Reports the problems that remain after the other steps have run: invalid or stuck records, machines that are
//! overdue, offerings at a limit, and launches that keep failing. The step changes no record.
//!
//! A record is Ostler's stored state of one machine, and an offering is one kind of machine of a pool.

use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use crate::snapshot::Snapshot;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::TERMINATION_MARGIN;
use ostler_model::{Millis, OfferingIx, Policy, RemovalCause};

pub(crate) fn report_problems(draft: &mut Draft<'_>) {
    report_invalid_records(draft);
    report_stuck_records(draft);
    super::stragglers::report_overdue(draft);
    report_offering_conditions(draft);
    crate::attempts::report::warn_about_suspects(draft);
}

/// Reports the offerings that have a scheduled minimum, that have reached a limit, or that keep losing machines.
fn report_offering_conditions(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let limits = draft.launch_limits(|_| true);
    for (index, offering) in OfferingIx::enumerate(&snapshot.offerings) {
        // A schedule is worth mentioning only if it sets the minimum that is in force.
        if let Some(schedule) = snapshot.policy.scheduled_min(offering, snapshot.now)
            && schedule.min == offering.min.max(offering.pool.min)
        {
            let reason = Reason::Scheduled { name: schedule.name.clone(), min: schedule.min };
            report_condition(draft, index, Severity::Info, reason);
        }
        // A weighted limit is one that offerings share and use to different degrees, such as total CPUs or cost.
        if let Some(limit) = limits.reached_weighted_limit(index)
            && offering.max > 0
        {
            report_condition(draft, index, Severity::Warning, Reason::LimitReached { limit });
        }
        if let Some(until) = draft.health(offering).avoided_for_losses_until() {
            report_condition(draft, index, Severity::Warning, Reason::PoolLosesMachines { until });
        }
    }
}

/// Adds the reason to the offering's row of the report, and logs it.
fn report_condition(draft: &mut Draft<'_>, index: OfferingIx, severity: Severity, reason: Reason) {
    draft.report.pools[index].reasons.push(reason.clone());

    // A pool with `requirements` can have thousands of offerings from the instance type catalogue, all with the same
    // minimum and limits. Log those conditions once for the pool, when its first and cheapest offering has them.
    let offering = &draft.snapshot.offerings[index];
    if !offering.is_from_catalogue() || matches!(reason, Reason::PoolLosesMachines { .. }) {
        draft.note(Subject::Pool((&offering.id).into()), severity, reason);
    } else if draft.pools.offerings(draft.pools.pool_of(index))[0] == index {
        draft.note(Subject::Pool(offering.pool.name.as_str().into()), severity, reason);
    }
}

/// Logs the inconsistencies that the scaling policy has found in its input, except for machines that are being removed.
fn report_invalid_records(draft: &mut Draft<'_>) {
    if draft.report.faults.is_empty() {
        return;
    }

    let being_removed: BTreeSet<_> = draft
        .instances
        .values()
        .filter(|record| record.state().removal_cause().is_some() || record.state().name().is_final())
        .map(|record| record.id().to_string())
        .collect();
    for fault in draft.report.faults.clone() {
        if !being_removed.contains(&fault.item_name) {
            let subject = Subject::Record(fault.item_name.clone());
            draft.note(subject, Severity::Warning, Reason::BadRecord { fault });
        }
    }
}

/// Warns about records that have been in one state for too long, where no timeout would end the wait.
fn report_stuck_records(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let stuck = draft.serials_where(|record| {
        stuck_after(&snapshot.policy, record).is_some_and(|limit| snapshot.now.since(record.since()) > limit)
    });
    for serial in stuck {
        let record = &draft.instances[&serial];
        if awaits_stopping_pod(snapshot, record) {
            continue;
        }
        let reason = Reason::Stuck { state: record.state().name() };
        draft.note(Subject::Instance(record.id().clone()), Severity::Warning, reason);
    }
}

/// Whether the record's Kubernetes node has a pod that is terminating within its grace period.
fn awaits_stopping_pod(snapshot: &Snapshot, record: &Instance) -> bool {
    let Some((_, cluster)) = snapshot.kubernetes() else { return false };
    let Some(node) = record.state().node() else { return false };
    let mut pods = cluster.pods.iter().filter(|pod| pod.node.as_ref() == Some(node));
    pods.any(|pod| pod.eviction.stops_by.is_some_and(|at| snapshot.now <= at + TERMINATION_MARGIN))
}

/// How long the record may stay in its state without a warning. `None` for states that never count as stuck. A queued
/// launch is among those, because the report already shows what it is waiting for.
fn stuck_after(policy: &Policy, record: &Instance) -> Option<Millis> {
    let usual = policy.timeouts.warn;
    match record.state().name() {
        // Drains take time: pods wait for their PodDisruptionBudgets, and Ray tasks run to completion.
        StateName::Draining if policy.kubernetes().is_some() => Some(usual.max(policy.drain_grace)),
        // For Ray, a consolidation that release 0.6 began has no deadline, and never counts as stuck. An idle node has
        // nothing to wait for. Any other drain may use its grace period.
        StateName::Draining => match record.state().removal_cause() {
            Some(RemovalCause::Consolidated) => Some(Millis::NEVER),
            Some(cause) if !cause.is_idle() => Some(usual.max(policy.drain_grace)),
            _ => Some(usual),
        },
        StateName::UndrainRequested
        | StateName::Drained
        | StateName::InstallFailed
        | StateName::TerminationFailed => Some(usual),
        _ => None,
    }
}
