//! `ostler down`: every machine that Ostler launched ends, whatever asks for it.

use crate::draft::{Draft, Serial};
use crate::evidence::cluster::may_be_another;
use crate::memory::PolarsMemory;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{CloudId, CloudInstance, EndCause, Node, NodeStatus, OfferingId};
use ostler_scaling::ray::problem::Keep;

const CAUSE: EndCause = EndCause::Shutdown;

/// Drains nodes, and terminates what has no node or has had its time. Machines that somebody else launched stay,
/// unless an operator has adopted them.
pub(crate) fn shutdown(draft: &mut Draft<'_>, due: bool) {
    let hold = hold(draft).filter(|_| !due);
    if let Some(why) = &hold {
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: why.clone() });
    }
    let launched = launched(draft);
    for serial in draft.serials(|instance| !instance.state().name().is_final()) {
        let instance = &draft.instances[&serial];
        if !is_ours(instance, &launched) {
            draft.explain(serial, Some(Keep::Protected), None);
        } else if instance.state().cloud().is_none() {
            withdraw(draft, serial);
        } else if hold.is_none() && draft.is_seen(instance.offering()) {
            end(draft, serial, due);
        }
    }
    draft.report.hold = hold;
    if due {
        // No machine waits for its node any longer.
        draft.memory.missing_since.clear();
    }
    // A later start must not bring the Polars workers back. While some are left, the request names the busy ones.
    let is_left =
        |one: &Instance| !one.state().name().is_final() && one.state().name() != StateName::Terminating;
    if !draft.instances.values().any(|one| is_left(one) && is_ours(one, &launched)) {
        draft.memory.polars = PolarsMemory::default();
    }
}

/// Why nodes cannot be drained at the moment, if they cannot.
pub(super) fn hold(draft: &Draft<'_>) -> Option<HoldReason> {
    if draft.memory.identity.disputed && draft.report.hold.is_some() {
        return draft.report.hold.clone();
    }
    let Some((state, _)) = draft.snapshot.seen() else {
        let look = draft.snapshot.state.as_ref();
        return Some(HoldReason::Unobserved {
            failure: look.and_then(|look| look.result.as_ref().err().cloned()),
        });
    };
    let head_up = state.nodes.iter().any(|node| node.head && node.status.is_up());
    (draft.snapshot.policy.head_pool().is_some() && !head_up).then_some(HoldReason::NoHead)
}

/// Machines that carry the token of a launch, and those that an operator has adopted. In what may be another cluster,
/// the token must be this store's.
fn launched(draft: &Draft<'_>) -> BTreeSet<(CloudId, OfferingId)> {
    let memory = &draft.memory;
    let records = draft.instances.values().filter(|one| has_served_here(one));
    let served: BTreeSet<&CloudId> = records.filter_map(|one| one.state().cloud()).collect();
    let has_our_token = |machine: &CloudInstance| {
        machine.launched_for.as_ref().is_some_and(|(name, _)| {
            !may_be_another(draft) || memory.serial_of(name).is_some() || served.contains(&machine.id)
        })
    };

    let listed = draft.snapshot.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
    let launched = listed.filter(|machine| has_our_token(machine) || memory.is_adopted(&machine.id));
    launched.map(|machine| (machine.id.clone(), machine.pool.clone())).collect()
}

/// A record is set up, gets a node or begins to end only in the store's own cluster.
fn has_served_here(instance: &Instance) -> bool {
    let state = instance.state();
    state.name() == StateName::Installing || state.node().is_some() || state.end_cause().is_some()
}

fn is_ours(instance: &Instance, launched: &BTreeSet<(CloudId, OfferingId)>) -> bool {
    let is_listed = |cloud: &CloudId| launched.contains(&(cloud.clone(), instance.offering().clone()));
    instance.launched_for().is_some() || instance.state().cloud().is_some_and(is_listed)
}

/// Closes the record of a launch. If its machine comes after all, it is adopted and ends like any other.
fn withdraw(draft: &mut Draft<'_>, serial: Serial) {
    let reason = Reason::Removed { cause: CAUSE };
    if draft.instances[&serial].state().name() == StateName::Requested {
        draft.apply(serial, Event::LaunchRequeued, reason.clone());
    }
    draft.apply(serial, Event::Withdrawn { cause: CAUSE }, reason);
}

fn end(draft: &mut Draft<'_>, serial: Serial, due: bool) {
    use StateName::{Allocated, DrainRequested, Draining, Installing, Running, UndrainRequested};
    let (snapshot, reason) = (draft.snapshot, Reason::Removed { cause: CAUSE });
    let (instance, terminate) = (&draft.instances[&serial], Event::TerminationRequested { cause: CAUSE });
    // Polars has no drains: its scheduler names the workers that are busy.
    let drains = snapshot.policy.polars().is_none();
    match instance.state().name() {
        Running | Draining if due || !drains => draft.apply(serial, terminate, reason),
        DrainRequested | UndrainRequested if due => {
            draft.apply(serial, Event::DrainCancelled, reason.clone());
            draft.apply(serial, terminate, reason);
        }
        // What was seen before the node came up, or came back from a drain, says nothing about it.
        Running if snapshot.seen().is_some_and(|(_, seen_at)| seen_at > instance.since()) => {
            let event =
                Event::DrainRequested { cause: CAUSE, deadline: snapshot.policy.shutdown, starting: None };
            draft.apply(serial, event, reason);
        }
        Allocated | Installing => match working_node(snapshot, instance).filter(|_| drains && !due) {
            Some(node) => super::nodes::joined(draft, serial, node),
            None => draft.apply(serial, terminate, reason),
        },
        _ => {}
    }
}

/// A node that did not count as up, because it lacks something that its offering promises, may have work all the same.
fn working_node<'a>(snapshot: &'a Snapshot, instance: &Instance) -> Option<&'a Node> {
    let (state, _) = snapshot.seen()?;
    let works = |node: &&Node| matches!(node.status, NodeStatus::Running | NodeStatus::Idle);
    state.nodes.iter().filter(works).find(|node| node.cloud.as_ref() == instance.state().cloud())
}
