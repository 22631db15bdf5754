//! Reports the nodes that should go, and stay because they have actors or bundles.

use super::problem::Question;
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_model::{EndCause, OfferingId};
use ostler_scaling::fleet::Stage;

/// Runs after the removals, so that only what is still too much counts.
pub(super) fn warn(draft: &mut Draft<'_>, question: &Question) {
    let machines = question.problem.machines.iter().zip(&question.serials);
    let mut stateful =
        machines.filter(|(machine, _)| machine.up.as_ref().is_some_and(|up| up.stateful)).peekable();
    if stateful.peek().is_none() {
        return;
    }

    let mut staying: BTreeMap<OfferingId, u32> = BTreeMap::new();
    for record in draft.instances.values().filter(|record| draft.stage(record) == Stage::Up) {
        *staying.entry(record.offering().clone()).or_default() += 1;
    }
    let mut total: u32 = staying.values().sum();

    let policy = &draft.snapshot.policy;
    for (machine, serial) in stateful {
        let Some(serial) = serial.filter(|serial| draft.stage(&draft.instances[serial]) == Stage::Up) else {
            continue;
        };
        let Some(in_offering) = staying.get_mut(&machine.offering).filter(|_| !machine.keep) else {
            continue;
        };
        let cause = if machine.outdated && policy.replace_outdated {
            EndCause::Outdated
        } else if draft.offering(&machine.offering).is_some_and(|offering| *in_offering > offering.max) {
            EndCause::MaxPerPool
        } else if policy.max_workers.is_some_and(|max| total > max) {
            EndCause::MaxTotal
        } else {
            continue;
        };

        *in_offering -= 1;
        total -= 1;
        let instance = draft.instances[&serial].id().clone();
        draft.warn(Subject::Instance(instance), Reason::OverdueStateful { cause });
    }
}
