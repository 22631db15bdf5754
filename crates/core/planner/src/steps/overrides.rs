//! Applies the [`Overrides`](crate::Overrides) that operators have set with `ostler drain`, `pause`, `protect` and
//! `cap`, and drops those that are obsolete.
//!
//! A record is Ostler's stored state of one machine. `ostler pause` stops all scaling, or only voluntary removals
//! (`disruption_paused`). A cap lowers the maximum of a pool.

use super::scale::execute;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{RemovalCause, Timestamp};

/// Starts the drains that operators have requested, even while scaling is paused. A request waits while the cluster or
/// the machine's provider cannot be reached, and while new Kubernetes nodes are starting for its pods.
///
/// Each drain is tried only once, because [`prune_and_report_overrides`] drops the request when the record leaves
/// `Running`.
pub(crate) fn start_requested_drains(draft: &mut Draft<'_>, observed_at: Timestamp) {
    let requested = &draft.memory.overrides.to_drain;
    if requested.is_empty() || super::shutdown::drain_blocker(draft).is_some() {
        return;
    }
    let drainable = draft.serials_where(|record| {
        requested.contains(record.id())
            && is_running(record)
            && draft.has_listing(record.offering())
            && !draft.awaiting_launches.contains(&record.serial())
    });
    for serial in drainable {
        execute::start_removal(draft, serial, RemovalCause::Requested, observed_at);
    }
}

/// Reports that the workload is on hold if an operator has paused it. Returns whether it is paused.
pub(crate) fn hold_if_paused(draft: &mut Draft<'_>) -> bool {
    if draft.memory.overrides.paused {
        draft.report.hold = Some(HoldReason::Paused);
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: HoldReason::Paused });
    }
    draft.memory.overrides.paused
}

/// Drops the obsolete overrides, and shows the effect of the others in the report.
pub(crate) fn prune_and_report_overrides(draft: &mut Draft<'_>) {
    if draft.memory.overrides.is_empty() {
        return;
    }
    prune_overrides(draft);

    // Release 0.5 stored a pause without its start time.
    let overrides = &mut draft.memory.overrides;
    if overrides.is_paused_in_any_way() {
        overrides.paused_at.get_or_insert(draft.snapshot.now);
    }

    if overrides.disruption_paused {
        draft.warn(Subject::Workload, Reason::DisruptionPaused);
        // For Kubernetes, the scaling policy already gives the pause as the reason for keeping each node.
        if draft.snapshot.policy.kubernetes().is_none() {
            for serial in draft.serials_where(|record| can_be_kept(draft, record)) {
                draft.explain(serial, Reason::DisruptionPaused);
            }
        }
    }

    let protected = &draft.memory.overrides.protected;
    for serial in draft.serials_where(|record| protected.contains(record.id()) && can_be_kept(draft, record))
    {
        draft.explain(serial, Reason::Protected);
    }
}

/// Drops the drain requests of nodes that no longer run, and the overrides of machines and pools that are gone.
fn prune_overrides(draft: &mut Draft<'_>) {
    let records = draft.instances.values();
    let running: BTreeSet<_> =
        records.clone().filter(|record| is_running(record)).map(Instance::id).collect();
    let existing: BTreeSet<_> =
        records.filter(|record| !record.state().name().is_final()).map(Instance::id).collect();

    let overrides = &mut draft.memory.overrides;
    overrides.to_drain.retain(|id| running.contains(id));
    overrides.protected.retain(|id| existing.contains(id));
    overrides.caps.retain(|pool, _| draft.snapshot.offerings.iter().any(|offering| pool.selects(offering)));
}

/// Whether an override can keep the machine: it is running, and its provider is not about to terminate it.
fn can_be_kept(draft: &Draft<'_>, record: &Instance) -> bool {
    is_running(record) && draft.notices.termination_notice(record).is_none()
}

fn is_running(record: &Instance) -> bool {
    record.state().name() == StateName::Running
}
