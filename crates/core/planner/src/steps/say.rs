//! Reports what is wrong and is not corrected by this plan.

use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Millis, OfferingIx};

/// Reports records that are wrong, and records that are stuck.
pub(crate) fn say(draft: &mut Draft<'_>) {
    say_faults(draft);
    say_stuck(draft);
    super::stragglers::explain(draft);
    say_bounds(draft);
    crate::attempts::report::warn(draft);
}

/// Why offerings have another minimum than usual, cannot reach their maximum, or are a last resort.
fn say_bounds(draft: &mut Draft<'_>) {
    let (snapshot, supply) = (draft.snapshot, draft.supply(|_| true));
    for (n, offering) in OfferingIx::enumerate(&snapshot.offerings) {
        let scheduled = snapshot.policy.scheduled(offering, snapshot.now);
        let scheduled = scheduled.filter(|one| one.min == offering.min.max(offering.pool.min));
        let scheduled =
            scheduled.map(|one| (Severity::Info, Reason::Scheduled { name: one.name.clone(), min: one.min }));
        let reached = supply.reached(n).filter(|_| offering.max > 0);
        let reached = reached.map(|limit| (Severity::Warning, Reason::LimitReached { limit }));
        let loses = draft.health(offering).loses_machines();
        let loses = loses.map(|until| (Severity::Warning, Reason::PoolLosesMachines { until }));
        for (severity, reason) in scheduled.into_iter().chain(reached).chain(loses) {
            draft.report.pools[n].reasons.push(reason.clone());
            if !offering.is_from_catalogue() || matches!(reason, Reason::PoolLosesMachines { .. }) {
                draft.note(Subject::Pool((&offering.id).into()), severity, reason);
            } else if draft.pools.offerings(draft.pools.pool_of(n))[0] == n {
                // The cheapest offering speaks for the pool.
                draft.note(Subject::Pool(offering.pool.name.as_str().into()), severity, reason);
            }
        }
    }
}

fn say_faults(draft: &mut Draft<'_>) {
    if draft.report.faults.is_empty() {
        return;
    }
    let ends = |i: &Instance| i.state().end_cause().is_some() || i.state().name().is_final();
    let ending: BTreeSet<_> =
        draft.serials(ends).iter().map(|serial| draft.instances[serial].id().to_string()).collect();
    for fault in draft.report.faults.clone() {
        if !ending.contains(&fault.record) {
            let subject = Subject::Record(fault.record.clone());
            draft.note(subject, Severity::Warning, Reason::BadRecord { fault });
        }
    }
}

/// Records that have been for too long in a state without a timeout. A queued launch is not stuck: it waits for a
/// reason that its record shows.
fn say_stuck(draft: &mut Draft<'_>) {
    let (policy, warn) = (&draft.snapshot.policy, draft.snapshot.policy.timeouts.warn);
    // It is normal for pods to wait for their disruption budgets, and for tasks to finish.
    let warn_of_drain = |record: &Instance| match record.state().end_cause() {
        _ if policy.kubernetes().is_some() => warn.max(policy.drain_grace),
        Some(EndCause::Consolidated) => Millis::NEVER,
        Some(cause) if !cause.is_idle() => warn.max(policy.drain_grace),
        _ => warn,
    };
    let waits = |i: &Instance| {
        use StateName::{Drained, Draining, InstallFailed, TerminationFailed, UndrainRequested};
        let state = i.state().name();
        matches!(state, Draining | UndrainRequested | Drained | InstallFailed | TerminationFailed)
            && draft.snapshot.now.since(i.since()) > if state == Draining { warn_of_drain(i) } else { warn }
    };
    let stuck: Vec<Serial> = draft.serials(waits);
    for serial in stuck {
        let instance = &draft.instances[&serial];
        let (subject, state) = (Subject::Instance(instance.id().clone()), instance.state().name());
        draft.note(subject, Severity::Warning, Reason::Stuck { state });
    }
}
