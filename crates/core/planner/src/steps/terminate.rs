//! Terminates machines whose node is gone or never came up.

use super::nodes::successor;
use crate::draft::Draft;
use crate::kubernetes::Promises;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::{Event, Instance, StateName, due_effect};
use ostler_model::{CloudId, CloudPhase, EndCause, Node, NodeStatus, OfferingId};

/// Drained, AllocationTimedOut, InstallFailed and TerminationFailed → Terminating.
pub(crate) fn terminate(draft: &mut Draft<'_>) {
    end_leftovers(draft);
    report_failures(draft);
}

/// Puts machines back to work that their provider did not terminate. The evidence for that termination no longer holds
/// if the node has work again, or if a Polars worker answers or is wanted again. A drained Kubernetes node would only
/// stand empty.
pub(crate) fn take_back(draft: &mut Draft<'_>) {
    let policy = &draft.snapshot.policy;
    if policy.shutdown.is_some() {
        return;
    }
    let has_failed = |i: &Instance| {
        (i.state().name() == StateName::TerminationFailed || awaits_a_retry(draft, i))
            && i.state().end_cause() != Some(EndCause::Reclaimed)
    };
    let failed = draft.serials(has_failed);
    if failed.is_empty() {
        return;
    }

    let promises = draft.snapshot.seen().map(|(state, _)| Promises::of(state)).unwrap_or_default();
    for old in failed {
        let (instance, members) = (&draft.instances[&old], draft.members());
        let runs = members.machine(instance).is_some_and(|machine| machine.phase == CloudPhase::Running);
        let was_silent =
            matches!(instance.state().end_cause(), Some(EndCause::NeverJoined | EndCause::NodeLost));
        let is_of_use = |node: &&Node| match node.status {
            status if policy.polars().is_some() => {
                status.is_up() && (was_silent || draft.is_wanted_again(old))
            }
            NodeStatus::Running => true,
            // A node that has never worked would count toward the minimum, and take the place of one that does.
            NodeStatus::Drained => draft.notices.cannot_end(instance) && promises.is_usable(draft, old, node),
            _ => false,
        };
        let Some(node) = members.node_on(instance).filter(|_| runs).filter(is_of_use) else { continue };
        let Some(serial) = successor(draft, old, Reason::TerminationTakenBack) else { continue };
        draft.apply(serial, Event::NodeUp { node: node.id.clone() }, Reason::NodeJoined);
        draft.apply(old, Event::MachineGone { cause: EndCause::Replaced }, Reason::MachineOwnedByOther);
    }
}

/// Up to a minute passes between two attempts, in which the node may recover and get work.
fn awaits_a_retry(draft: &Draft<'_>, record: &Instance) -> bool {
    record.state().name() == StateName::Terminating
        && record.failed_termination().is_some()
        && due_effect(record).is_some_and(|effect| draft.snapshot.now < effect.not_before)
}

/// Shows the failure at each machine that its provider does not terminate, and once for each offering.
fn report_failures(draft: &mut Draft<'_>) {
    let mut offerings = BTreeMap::new();
    for serial in draft.serials(|i| i.failed_termination().is_some() && !i.state().name().is_final()) {
        let instance = &draft.instances[&serial];
        let Some(failed) = instance.failed_termination() else { continue };
        let reason = Reason::TerminationRefused { failure: failed.failure.clone() };
        offerings.insert(instance.offering().clone(), reason.clone());
        draft.explain(serial, None, Some(reason));
    }
    for (offering, reason) in offerings {
        if let Some(report) = draft.report.pools.iter_mut().find(|report| report.pool == offering) {
            report.reasons.push(reason.clone());
        }
        draft.warn(Subject::Pool((&offering).into()), reason);
    }
}

fn end_leftovers(draft: &mut Draft<'_>) {
    let leftover = |i: &Instance| {
        use StateName::{AllocationTimedOut, Drained, InstallFailed, TerminationFailed};
        matches!(i.state().name(), Drained | AllocationTimedOut | InstallFailed | TerminationFailed)
    };
    let leftovers = draft.serials(leftover);
    if leftovers.is_empty() {
        return;
    }
    let in_use = in_use(draft);
    for serial in leftovers {
        let instance = &draft.instances[&serial];
        let machine = instance.state().cloud().map(|cloud| (cloud.clone(), instance.offering().clone()));
        if machine.is_some_and(|machine| in_use.contains(&machine)) {
            let event = Event::MachineGone { cause: EndCause::Replaced };
            draft.apply(serial, event, Reason::MachineOwnedByOther);
        } else {
            let cause = instance.state().end_cause().unwrap_or(EndCause::NodeDead);
            draft.apply(serial, Event::TerminationRequested { cause }, Reason::MachineLeftOver);
        }
    }
}

/// Machines that other records use. A node that was restarted on the same machine has its own record, and terminating
/// the machine for the old record would kill it.
fn in_use(draft: &Draft<'_>) -> BTreeSet<(CloudId, OfferingId)> {
    use StateName::{Allocated, DrainRequested, Installing, Running, UndrainRequested};
    let live = |i: &&Instance| {
        matches!(i.state().name(), Allocated | Installing | Running | DrainRequested | UndrainRequested)
    };
    let machine = |i: &Instance| Some((i.state().cloud()?.clone(), i.offering().clone()));
    draft.instances.values().filter(live).filter_map(machine).collect()
}
