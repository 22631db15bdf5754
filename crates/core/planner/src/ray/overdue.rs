//! Warns of Ray nodes that are outdated or exceed a maximum, but are not removed because they are *stateful*: they hold
//! actors or placement group bundles. An offering is one node type or other kind of machine.

use super::input::PreparedInput;
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_lifecycle::Instance;
use ostler_model::{OfferingId, RemovalCause};
use ostler_scaling::fleet::Stage;

/// Warns of each node that would be removed if it had no actors or bundles. This must run after the plan's removals, so
/// that only the nodes that are still in excess are reported.
pub(super) fn warn_of_blocked_removals(draft: &mut Draft<'_>, prepared: &PreparedInput) {
    let machines = prepared.input.machines.iter().zip(&prepared.serials);
    let mut stateful =
        machines.filter(|(machine, _)| machine.node.as_ref().is_some_and(|node| node.stateful)).peekable();
    if stateful.peek().is_none() {
        return;
    }

    let mut running_by_offering: BTreeMap<OfferingId, u32> = BTreeMap::new();
    let is_staying = |instance: &&Instance| {
        draft.stage(instance) == Stage::Running && !draft.leaving.contains_key(&instance.serial())
    };
    for instance in draft.instances.values().filter(is_staying) {
        *running_by_offering.entry(instance.offering().clone()).or_default() += 1;
    }
    let mut running_in_total: u32 = running_by_offering.values().sum();

    let policy = &draft.snapshot.policy;
    for (machine, &serial) in stateful {
        let Some(serial) = serial else { continue };
        if draft.stage(&draft.instances[&serial]) != Stage::Running || machine.protected {
            continue;
        }
        let Some(running) = running_by_offering.get_mut(&machine.offering) else { continue };

        let cause = if machine.outdated && policy.replace_outdated {
            RemovalCause::Outdated
        } else if draft.offering(&machine.offering).is_some_and(|offering| *running > offering.max) {
            RemovalCause::MaxPerPool
        } else if policy.max_workers.is_some_and(|max| running_in_total > max) {
            RemovalCause::MaxTotal
        } else {
            continue;
        };

        // Count the node as removed. With five nodes and a maximum of three, only two are then reported.
        *running -= 1;
        running_in_total -= 1;
        let instance = draft.instances[&serial].id().clone();
        draft.warn(Subject::Instance(instance), Reason::OverdueStateful { cause });
    }
}
