//! Decides which Ray nodes are *closed*: resized to the CPUs that they have in use, so that they take no new work.
//! Unlike a drain, closing can be undone, and the node keeps the results that it stores.
//!
//! A node is closed while it is underused (see [`consolidation`](super::consolidation)), or while it is *leaving*: it
//! is outdated or above a maximum, or its provider requests its removal. Every plan decides that anew, and a node
//! that a plan does not close is reopened. Only an idle node is drained, with the drain that Ray can refuse.
//!
//! An *offering* is one node type or other kind of machine, and a `Serial` is the key of Ostler's record of a machine.

use super::displaced::selectable_labels;
use crate::draft::{Draft, Serial};
use crate::fleet::is_booting;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{DrainMotive, Millis, Node, NodeStatus, Offering, RemovalCause, Selector};

/// How long a leaving node must be idle before it is drained. A raylet notes a stored result only in its next periodic
/// report, so this spans two of Ray's polls.
const IDLE_BEFORE_DRAIN: Millis = Millis::secs(2);

/// Whether a removal for this cause closes the node and waits until it is idle. Otherwise, the node is drained at once.
pub(crate) fn closes_before_removal(draft: &Draft<'_>, record: &Instance, cause: RemovalCause) -> bool {
    let policy = &draft.snapshot.policy;
    let Some(node) = draft.node_of(record) else { return false };
    if node.closing.is_none() || policy.is_ray_exact() || policy.is_shadow() {
        return false;
    }

    match draft.notices.termination_notice(record) {
        Some(notice) => notice.is_request && cause == RemovalCause::Reclaimed,
        None => DrainMotive::from_cause(cause) == DrainMotive::Renewal,
    }
}

/// Whether the node has no work, result or owner left, so that its drain loses nothing.
pub(crate) fn is_empty(node: &Node) -> bool {
    node.status == NodeStatus::Idle && node.idle >= IDLE_BEFORE_DRAIN && !node.holds_results()
}

/// Whether every placement group that fits a node of `offering` also fits a node of `other`. While such a node is open,
/// Ray parks no group (see [`parked_groups`](super::parked_groups)).
pub(super) fn can_substitute(draft: &Draft<'_>, other: &Offering, offering: &Offering) -> bool {
    if other.id == offering.id {
        return true;
    }
    offering.resources.iter().all(|(name, amount)| amount <= other.resources.get(name))
        && Selector(selectable_labels(&draft.snapshot.offerings, offering)).matches(&other.labels)
}

/// Lists the closed nodes in the report, each with its reason. This must run after all removals and launches.
pub(crate) fn close_nodes(draft: &mut Draft<'_>) {
    if draft.snapshot.policy.ray().is_none() {
        return;
    }
    if draft.report.hold.is_some() {
        draft.memory.ray.underused.clear();
    }

    let mut causes: BTreeMap<Serial, RemovalCause> = BTreeMap::new();
    for (&serial, record) in &draft.instances {
        let Some(node) = draft.node_of(record) else { continue };
        let is_underused = draft.memory.ray.underused.get(&node.id).is_some_and(|period| period.is_closed);
        match record.state() {
            State::Running { .. } if is_underused && !draft.leaving.contains_key(&serial) => {
                causes.insert(serial, RemovalCause::Consolidated);
            }
            // New work would make Ray refuse the drain.
            State::DrainRequested { .. } if node.is_closed() => {
                draft.report.closed_nodes.push(node.id.clone())
            }
            _ => {}
        }
    }

    // Each node that stays open can be the substitute of the next ones.
    for (serial, cause) in draft.leaving.clone() {
        if draft.instances[&serial].state().name() != StateName::Running {
            continue;
        }
        let record = &draft.instances[&serial];
        let subject = Subject::Instance(record.id().clone());
        let is_above_maximum = matches!(cause, RemovalCause::MaxPerPool | RemovalCause::MaxTotal);
        if !is_above_maximum && must_stay_open(draft, serial, &causes) {
            draft.warn(subject, Reason::OverdueWithoutRoom { cause });
            continue;
        }

        causes.insert(serial, cause);
        if draft.node_of(record).is_some_and(Node::holds_queue) {
            draft.warn(subject, Reason::OverdueWithQueue { cause });
        }
    }

    for (serial, cause) in causes {
        let record = &draft.instances[&serial];
        draft.report.closed_nodes.extend(record.state().node().cloned());
        let subject = Subject::Instance(record.id().clone());
        draft.note(subject, Severity::Info, Reason::RayNodeClosed { cause });
        draft.explain(serial, Reason::RayNodeClosed { cause });
    }
}

/// Whether closing a leaving node could block the cluster. The node counts toward the limits until it is gone, and it
/// stays for as long as a driver keeps a result on it. That driver may be waiting for work that needs the node.
/// `closed` has the nodes that this plan has closed so far.
fn must_stay_open(draft: &Draft<'_>, serial: Serial, closed: &BTreeMap<Serial, RemovalCause>) -> bool {
    let record = &draft.instances[&serial];
    let Some((node, offering)) = draft.node_of(record).zip(draft.offering(record.offering())) else {
        return false;
    };
    let index = draft.offering_indexes()[&offering.id];
    let is_being_replaced = draft.instances.values().any(|other| {
        other.offering() == record.offering()
            && (is_booting(other) || other.state().name() == StateName::Requested)
    });
    if is_being_replaced
        || draft.launch_limits(|other| other.state().name() != StateName::Queued).remaining(index) > 0
    {
        return false;
    }

    // No launch could wake a parked placement group, so the last open node of its kind stays open.
    let is_open_substitute = |other: &Instance| {
        other.serial() != serial
            && other.state().name() == StateName::Running
            && !closed.contains_key(&other.serial())
            && draft.offering(other.offering()).is_some_and(|other| can_substitute(draft, other, offering))
    };
    if !draft.instances.values().any(is_open_substitute) {
        return true;
    }

    // A closed node first finishes its tasks, after which the driver may collect their results.
    let is_finishing_tasks = node.is_closed() && node.available.get("CPU") < node.total.get("CPU");
    let is_work_blocked = draft.report.unplaced.iter().any(|demand| !demand.impossible)
        || draft.instances.keys().any(|&other| draft.waits_for_room(other));
    node.holds_results() && is_work_blocked && !is_finishing_tasks
}
