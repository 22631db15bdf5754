//! Implements `ostler down`, which removes every machine that Ostler launched, regardless of demand and minimums.
//!
//! Launches without a machine are withdrawn, and machines without a node are terminated. Nodes are drained until the
//! deadline of the shutdown, and terminated after it. Machines that somebody else launched are kept, unless an operator
//! has adopted them.
//!
//! A record is Ostler's stored state of one machine, and `cloud` is the provider's id of that machine. A *launch token*
//! is a tag on each machine that Ostler launches, with the id of its record.

use crate::draft::{Draft, Serial};
use crate::evidence::cluster::may_be_other_cluster;
use crate::memory::PolarsMemory;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{CloudId, CloudInstance, Node, NodeStatus, OfferingId, RemovalCause};
use ostler_scaling::ray::types::KeepReason;

const CAUSE: RemovalCause = RemovalCause::Shutdown;

/// Takes the next step toward removing each machine. `is_past_deadline` means that the time for draining is over.
pub(crate) fn remove_all_machines(draft: &mut Draft<'_>, is_past_deadline: bool) {
    // Until the deadline, wait for the cluster to be reachable, so that its nodes can be drained.
    let hold = if is_past_deadline { None } else { drain_blocker(draft) };
    if let Some(why) = &hold {
        draft.note(Subject::Workload, Severity::Warning, Reason::WorkloadHeld { why: why.clone() });
    }

    let owned = owned_machines(draft);
    for serial in draft.serials_where(|record| !record.state().name().is_final()) {
        let record = &draft.instances[&serial];
        if !is_owned(record, &owned) {
            // The report shows a machine that somebody else launched as protected.
            draft.explain_kept(serial, KeepReason::Protected);
        } else if record.state().cloud_id().is_none() {
            withdraw_launch(draft, serial);
        } else if hold.is_none() && draft.has_listing(record.offering()) {
            remove_machine(draft, serial, is_past_deadline);
        }
    }

    draft.report.hold = hold;
    if is_past_deadline {
        // No machine waits for a missing node any longer.
        draft.memory.missing_since.clear();
    }

    // Drop the Polars scheduler's last request, or the next start of Ostler would launch its workers again. It is
    // needed while workers remain, because it lists the busy ones.
    let has_remaining_machines = draft.instances.values().any(|record| {
        let state = record.state().name();
        !state.is_final() && state != StateName::Terminating && is_owned(record, &owned)
    });
    if !has_remaining_machines {
        draft.memory.polars = PolarsMemory::default();
    }
}

/// Why no node can be drained at the moment. `None` if drains are possible.
pub(super) fn drain_blocker(draft: &Draft<'_>) -> Option<HoldReason> {
    // The observed cluster may not be the one that the machines belong to (it is `disputed`). The report already says
    // why.
    if draft.memory.identity.disputed && draft.report.hold.is_some() {
        return draft.report.hold.clone();
    }
    let Some((state, _)) = draft.snapshot.observed_state() else {
        return Some(HoldReason::Unobserved { failure: draft.snapshot.observation_failure().cloned() });
    };
    // A Ray node can be drained only through a running head. `head_pool` is `None` if no Ray head is configured.
    let is_head_up = state.nodes.iter().any(|node| node.head && node.status.is_up());
    (draft.snapshot.policy.head_pool().is_some() && !is_head_up).then_some(HoldReason::NoHead)
}

/// The listed machines that the shutdown may remove: those with a launch token, and those that an operator has adopted.
fn owned_machines(draft: &Draft<'_>) -> BTreeSet<(CloudId, OfferingId)> {
    let memory = &draft.memory;
    let used_in_own_cluster: BTreeSet<&CloudId> = draft
        .instances
        .values()
        .filter(|record| was_used_in_own_cluster(record))
        .filter_map(|record| record.state().cloud_id())
        .collect();
    let has_valid_token = |machine: &CloudInstance| {
        let Some((name, _)) = &machine.launched_for else { return false };
        // If the listings may show a different cluster, a token from any Ostler is not enough. The id must come from
        // this installation's state store, or the machine must have been used in its cluster.
        if !may_be_other_cluster(draft) {
            return true;
        }
        let is_issued_by_this_store = memory.serial_of(name).is_some();
        is_issued_by_this_store || used_in_own_cluster.contains(&machine.id)
    };

    draft
        .snapshot
        .listed_machines()
        .filter(|machine| has_valid_token(machine) || memory.is_adopted(&machine.id))
        .map(|machine| (machine.id.clone(), machine.offering.clone()))
        .collect()
}

/// Whether the record is being set up, has a node or is being removed. Each of these happens only while Ostler observes
/// the cluster that the store belongs to.
fn was_used_in_own_cluster(record: &Instance) -> bool {
    let state = record.state();
    state.name() == StateName::Installing || state.node().is_some() || state.removal_cause().is_some()
}

/// Whether Ostler launched the machine for this record, or the machine is among the `owned` ones.
fn is_owned(record: &Instance, owned: &BTreeSet<(CloudId, OfferingId)>) -> bool {
    record.launch_cause().is_some()
        || record
            .state()
            .cloud_id()
            .is_some_and(|cloud| owned.contains(&(cloud.clone(), record.offering().clone())))
}

/// Closes the record of a launch that has no machine yet. If the machine still appears, it is adopted and removed.
fn withdraw_launch(draft: &mut Draft<'_>, serial: Serial) {
    let reason = Reason::Removed { cause: CAUSE };
    // A launch in flight goes back to the queue first, and is withdrawn from there.
    if draft.instances[&serial].state().name() == StateName::Requested {
        draft.apply(serial, Event::LaunchRequeued, reason.clone());
    }
    draft.apply(serial, Event::Withdrawn { cause: CAUSE }, reason);
}

/// Drains the machine's node if that is possible and there is time left, and terminates the machine otherwise. A drain
/// in progress continues until the deadline.
fn remove_machine(draft: &mut Draft<'_>, serial: Serial, is_past_deadline: bool) {
    let snapshot = draft.snapshot;
    let record = &draft.instances[&serial];
    let reason = Reason::Removed { cause: CAUSE };
    let terminate = Event::TerminationRequested { cause: CAUSE };
    // Polars has no drains. Its scheduler lists the busy workers instead, and `Draft::apply` protects those.
    let should_drain = !is_past_deadline && snapshot.policy.polars().is_none();

    match record.state().name() {
        StateName::Running | StateName::Draining if !should_drain => draft.apply(serial, terminate, reason),
        StateName::DrainRequested | StateName::UndrainRequested if is_past_deadline => {
            draft.apply(serial, Event::DrainCancelled, reason.clone());
            draft.apply(serial, terminate, reason);
        }
        // The drain needs an observation from after the node came up, or returned from an earlier drain.
        StateName::Running if draft.is_observed_since_transition(record) => {
            let drain =
                Event::DrainRequested { cause: CAUSE, deadline: snapshot.policy.shutdown, starting: None };
            draft.apply(serial, drain, reason);
        }
        StateName::Allocated | StateName::Installing => {
            // A node that is not fully initialized may already have work. Accept it, so that a later plan drains it.
            if should_drain && let Some(node) = ready_node_on(snapshot, record) {
                super::sync_nodes::mark_joined(draft, serial, node);
            } else {
                draft.apply(serial, terminate, reason);
            }
        }
        _ => {}
    }
}

/// A node on the record's machine that can run work.
fn ready_node_on<'a>(snapshot: &'a Snapshot, record: &Instance) -> Option<&'a Node> {
    snapshot.observed_nodes().iter().find(|node| {
        matches!(node.status, NodeStatus::Running | NodeStatus::Idle)
            && node.cloud.as_ref() == record.state().cloud_id()
    })
}
