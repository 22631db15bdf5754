//! What operators asked for by hand.

use super::scale::carry_out;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Timestamp};

/// Begins the drains that were asked for, also while scaling is paused. Each is tried once.
pub(crate) fn drain(draft: &mut Draft<'_>, seen_at: Timestamp) {
    let wanted = &draft.memory.overrides.to_drain;
    if wanted.is_empty() || super::shutdown::hold(draft).is_some() {
        return;
    }
    for serial in draft.serials(|i| wanted.contains(i.id()) && is_running(i) && draft.is_seen(i.offering())) {
        carry_out::remove(draft, serial, EndCause::Asked, seen_at);
    }
}

/// Holds the workload if it is paused, and says whether it is.
pub(crate) fn hold_if_paused(draft: &mut Draft<'_>) -> bool {
    if draft.memory.overrides.paused {
        draft.report.hold = Some(HoldReason::Paused);
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: HoldReason::Paused });
    }
    draft.memory.overrides.paused
}

/// Says which nodes are protected, and forgets the overrides of nodes and offerings that are gone.
pub(crate) fn review_overrides(draft: &mut Draft<'_>) {
    let overrides = &mut draft.memory.overrides;
    if overrides.is_empty() {
        return;
    }
    let ids = |wanted: fn(&Instance) -> bool| -> BTreeSet<_> {
        draft.instances.values().filter(|i| wanted(i)).map(Instance::id).collect()
    };
    let (running, existing) = (ids(is_running), ids(|i| !i.state().name().is_final()));
    overrides.to_drain.retain(|id| running.contains(id));
    overrides.protected.retain(|id| existing.contains(id));
    overrides.caps.retain(|id, _| draft.snapshot.offerings.iter().any(|offering| id.selects(offering)));
    // Release 0.5 stored no time with a pause.
    if overrides.has_a_pause() {
        overrides.paused_at.get_or_insert(draft.snapshot.now);
    }

    if overrides.disruption_paused {
        draft.warn(Subject::Workload, Reason::DisruptionPaused);
        if draft.snapshot.policy.kubernetes().is_none() {
            for serial in draft.serials(|i| is_running(i) && draft.notices.get(i).is_none()) {
                draft.explain(serial, None, Some(Reason::DisruptionPaused));
            }
        }
    }

    let protected = &draft.memory.overrides.protected;
    for serial in
        draft.serials(|i| protected.contains(i.id()) && is_running(i) && draft.notices.get(i).is_none())
    {
        draft.explain(serial, None, Some(Reason::Protected));
    }
}

fn is_running(instance: &Instance) -> bool {
    instance.state().name() == StateName::Running
}
