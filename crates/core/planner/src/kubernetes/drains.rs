//! Keeps records in step with drains that were cancelled, and removes marks of drains that are not wanted.

use super::{bounces, failed_drains};
use crate::draft::{Draft, Serial};
use crate::kubernetes::veto::ActiveDrain;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{EndCause, Node, NodeId, NodeStatus, Timestamp, WorkloadState};

/// Puts the nodes back into service whose drain is no longer allowed. That is no failure, so they need not wait afterwards.
pub(crate) fn stop_vetoed_drains(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let Some((policy, cluster)) = snapshot.kubernetes() else { return };

    for serial in draft.serials(|record| ActiveDrain::of(record).is_some()) {
        let Some(drain) = ActiveDrain::of(&draft.instances[&serial]) else { continue };
        let Some(node) = cluster.nodes.iter().find(|node| node.id == *drain.node) else { continue };
        let Some(why) = drain.veto(policy, &draft.memory.overrides, node, snapshot.now) else { continue };

        draft.apply(serial, Event::UndrainRequested, Reason::DrainStopped { why });
        draft.memory.kube.stop_removing(&node.id);
    }
}

/// Compares records with the drain marks on their nodes. Observations that are older than the record's state are
/// ignored.
pub(crate) fn follow_drains(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    let Some(cluster) = state.cluster.as_deref() else { return };
    let marked: BTreeSet<&NodeId> = cluster.nodes.iter().filter(|n| n.draining).map(|n| &n.id).collect();
    for serial in draft.serials(|i| i.state().node().is_some() && i.since() < seen_at) {
        let instance = &draft.instances[&serial];
        let Some(Node { id: node, status, .. }) = draft.node_of(instance) else { continue };
        let going = matches!(status, NodeStatus::Draining | NodeStatus::Drained | NodeStatus::Dead);
        match instance.state().name() {
            // The drain was cancelled: its deadline passed, or a pod arrived that must stay.
            StateName::Draining if !going => {
                remember_failed_drain(draft, serial);
                draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
            }
            // The node would only stand empty until its provider can remove it.
            StateName::DrainRequested | StateName::Draining if must_stay(draft, instance) => {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
            }
            StateName::UndrainRequested if !marked.contains(node) && !going => {
                draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
            }
            // Left behind by a crash, or by a store that was lost.
            StateName::Running if marked.contains(node) => {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainLeftOver);
            }
            _ => {}
        }
    }
}

/// A drain may begin and be cancelled between two observations. Its node then has no mark, although the cluster has had
/// the time to show one.
pub(crate) fn follow_accepted_drain(draft: &mut Draft<'_>, serial: Serial, accepted_at: Timestamp) {
    let Some((state, seen_at)) = draft.snapshot.seen() else { return };
    if seen_at.since(accepted_at) <= draft.snapshot.policy.timeouts.node_missing {
        return;
    }
    let id = draft.instances[&serial].state().node();
    let node = state.cluster.iter().flat_map(|cluster| &cluster.nodes).find(|node| Some(&node.id) == id);
    if node.is_some_and(|node| !node.draining) {
        remember_failed_drain(draft, serial);
        draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
    }
}

/// A drain before an announced end or a shutdown goes on, even if the provider cannot terminate the machine.
fn must_stay(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft.notices.cannot_end(instance)
        && !matches!(instance.state().end_cause(), Some(EndCause::Reclaimed | EndCause::Shutdown))
}

/// After a failed drain, a node is left alone for a while.
pub(crate) fn remember_failed_drain(draft: &mut Draft<'_>, serial: Serial) {
    let node = draft.instances[&serial].state().node().cloned();
    if let (Some(node), Some(_)) = (node, draft.snapshot.policy.kubernetes()) {
        draft.memory.kube.nodes.update(&node, |node| node.drain_failed_at = Some(draft.snapshot.now));
        failed_drains::count(draft, serial);
        // Only a drain that has begun and has run out of time shows that the pods cannot be moved.
        let record = &draft.instances[&serial];
        let has_lasted =
            draft.snapshot.now.since(record.since()).0 >= draft.snapshot.policy.drain_grace.0 / 2;
        if record.state().name() == StateName::Draining && has_lasted {
            bounces::notice_timeout(draft, &node);
            draft.memory.kube.stop_removing(&node);
        }
    }
}
