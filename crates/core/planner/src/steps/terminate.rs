//! Terminates the machines whose node has been drained or never came up, and handles failed terminations.
//!
//! A failed termination is normally retried. If the machine has become useful again in the meantime, the termination is
//! cancelled instead, and the machine continues under a new record.
//!
//! A record is Ostler's stored state of one machine, and a `Serial` is its key. An offering is one kind of machine of a
//! pool.

use super::sync_nodes::create_successor;
use crate::draft::{Draft, Serial};
use crate::fleet::machine_key;
use crate::kubernetes::Initialization;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::{Event, Instance, StateName, due_effect};
use ostler_model::{CloudId, CloudPhase, Node, NodeStatus, OfferingId, RemovalCause};

/// Requests the terminations that are due, and reports those that keep failing.
pub(crate) fn terminate_machines(draft: &mut Draft<'_>) {
    request_terminations(draft);
    report_failed_terminations(draft);
}

/// Puts machines back into service if their termination has failed and the reason for it no longer holds. Does nothing
/// during `ostler down`.
pub(crate) fn cancel_failed_terminations(draft: &mut Draft<'_>) {
    if draft.snapshot.policy.shutdown.is_some() {
        return;
    }
    let failed = draft.serials_where(|record| {
        let has_failed = record.state().name() == StateName::TerminationFailed || awaits_retry(draft, record);
        // A machine that the provider reclaims, as in a spot interruption, is about to disappear in any case.
        has_failed && record.state().removal_cause() != Some(RemovalCause::Reclaimed)
    });
    if failed.is_empty() {
        return;
    }

    let initialization =
        draft.snapshot.observed_state().map(|(state, _)| Initialization::new(state)).unwrap_or_default();
    for old_serial in failed {
        let record = &draft.instances[&old_serial];
        let is_running =
            draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running);
        let Some(node) = draft.members().node_on(record) else { continue };
        if !is_running || !is_worth_keeping(draft, old_serial, node, &initialization) {
            continue;
        }

        let Some(new_serial) = create_successor(draft, old_serial, Reason::TerminationTakenBack) else {
            continue;
        };
        draft.apply(new_serial, Event::NodeUp { node: node.id.clone() }, Reason::NodeJoined);
        draft.apply(
            old_serial,
            Event::MachineGone { cause: RemovalCause::Replaced },
            Reason::MachineOwnedByOther,
        );
    }
}

/// Whether the node of a machine that could not be terminated should be used again.
fn is_worth_keeping(
    draft: &Draft<'_>,
    serial: Serial,
    node: &Node,
    initialization: &Initialization<'_>,
) -> bool {
    let record = &draft.instances[&serial];
    if draft.snapshot.policy.polars().is_some() {
        // Keep a Polars worker that has started to respond, or that the scheduler has asked for again.
        let was_unresponsive = matches!(
            record.state().removal_cause(),
            Some(RemovalCause::NeverJoined | RemovalCause::NodeLost)
        );
        return node.status.is_up() && (was_unresponsive || draft.is_wanted_again(serial));
    }

    match node.status {
        // The node has work again.
        NodeStatus::Running => true,
        // A drained Kubernetes node that the provider cannot remove would only stand empty. It must be usable, though,
        // or it would count toward the minimum in place of a node that works.
        NodeStatus::Drained => {
            draft.notices.cannot_terminate(record) && initialization.is_usable(draft, serial, node)
        }
        _ => false,
    }
}

/// Whether the record is between two termination attempts. That takes up to a minute, in which the node may recover and
/// get work.
fn awaits_retry(draft: &Draft<'_>, record: &Instance) -> bool {
    record.state().name() == StateName::Terminating
        && record.failed_termination().is_some()
        && due_effect(record).is_some_and(|effect| draft.snapshot.now < effect.not_before)
}

/// Shows the provider's error at each machine that could not be terminated, and warns once for each offering.
fn report_failed_terminations(draft: &mut Draft<'_>) {
    let mut reason_by_offering = BTreeMap::new();
    for serial in draft
        .serials_where(|record| record.failed_termination().is_some() && !record.state().name().is_final())
    {
        let record = &draft.instances[&serial];
        let Some(failed) = record.failed_termination() else { continue };
        let reason = Reason::TerminationRefused { failure: failed.failure.clone() };
        reason_by_offering.insert(record.offering().clone(), reason.clone());
        draft.explain(serial, reason);
    }

    for (offering, reason) in reason_by_offering {
        if let Some(row) = draft.report.pools.iter_mut().find(|row| row.pool == offering) {
            row.reasons.push(reason.clone());
        }
        draft.warn(Subject::Pool((&offering).into()), reason);
    }
}

/// Moves the records whose node has been drained or never came up, or whose termination has failed, to `Terminating`.
/// If another record now uses the same machine, only closes the old record.
fn request_terminations(draft: &mut Draft<'_>) {
    use StateName::{AllocationTimedOut, Drained, InstallFailed, TerminationFailed};
    let finished = draft.serials_where(|record| {
        matches!(record.state().name(), Drained | AllocationTimedOut | InstallFailed | TerminationFailed)
    });
    if finished.is_empty() {
        return;
    }

    let in_use = machines_in_use(draft);
    for serial in finished {
        let record = &draft.instances[&serial];
        if machine_key(record).is_some_and(|machine| in_use.contains(&machine)) {
            // A restarted node on the same machine has a record of its own. Close only the old record, because
            // terminating the machine would kill that node.
            let event = Event::MachineGone { cause: RemovalCause::Replaced };
            draft.apply(serial, event, Reason::MachineOwnedByOther);
        } else {
            let cause = record.state().removal_cause().unwrap_or(RemovalCause::NodeDead);
            draft.apply(serial, Event::TerminationRequested { cause }, Reason::MachineLeftOver);
        }
    }
}

/// The machines of the records that have a working node, or are waiting for one.
fn machines_in_use(draft: &Draft<'_>) -> BTreeSet<(CloudId, OfferingId)> {
    use StateName::{Allocated, DrainRequested, Installing, Running, UndrainRequested};
    draft
        .instances
        .values()
        .filter(|record| {
            matches!(
                record.state().name(),
                Allocated | Installing | Running | DrainRequested | UndrainRequested
            )
        })
        .filter_map(machine_key)
        .collect()
}
