//! Reconciles instance records (Ostler's stored state of each machine) with the drains that the cluster shows.
//!
//! A drain is requested in the record, and carried out by `workloads/kubernetes` (the *workload*), which marks the node
//! with a taint. The two can disagree. If the workload has cancelled a drain, the record returns to running and the
//! failure is counted. If a drain is no longer allowed or wanted, the record requests its cancellation
//! (`UndrainRequested`).

use super::{failed_drains, move_backoff};
use crate::draft::{Draft, Serial};
use crate::kubernetes::veto::ActiveDrain;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{NodeId, NodeStatus, RemovalCause, Timestamp, WorkloadState};

/// Cancels the drains that are *vetoed*: no longer allowed because of a pause, a protected node, disabled scale-down or
/// a disruption budget of zero. A veto is not a failure, so the nodes do not back off afterwards.
pub(crate) fn stop_vetoed_drains(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let Some((policy, cluster)) = snapshot.kubernetes() else { return };

    for serial in draft.serials_where(|instance| ActiveDrain::from_instance(instance).is_some()) {
        let Some(drain) = ActiveDrain::from_instance(&draft.instances[&serial]) else { continue };
        let Some(node) = cluster.nodes.iter().find(|node| node.id == *drain.node) else { continue };
        let Some(why) = drain.veto(policy, &draft.memory.overrides, node, snapshot.now) else { continue };

        draft.apply(serial, Event::UndrainRequested, Reason::DrainStopped { why });
        draft.memory.kube.cancel_removal(&node.id);
    }
}

/// Compares each instance record with the drain status of its node, and corrects the record. Records that have changed
/// since `observed_at` are skipped, because the observation cannot reflect the change yet.
pub(crate) fn reconcile_drains(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) {
    let Some(cluster) = state.cluster.as_deref() else { return };
    let marked_as_draining: BTreeSet<&NodeId> =
        cluster.nodes.iter().filter(|node| node.draining).map(|node| &node.id).collect();

    for serial in
        draft.serials_where(|instance| instance.state().node().is_some() && instance.since() < observed_at)
    {
        let instance = &draft.instances[&serial];
        let Some(node) = draft.node_of(instance) else { continue };
        let in_service =
            !matches!(node.status, NodeStatus::Draining | NodeStatus::Drained | NodeStatus::Dead);

        match instance.state().name() {
            // The workload has cancelled the drain: it timed out, or a pod arrived that must not be evicted.
            StateName::Draining if in_service => {
                record_failed_drain(draft, serial);
                draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
            }
            // The provider cannot terminate the machine at the moment, so the drained node would only sit empty.
            StateName::DrainRequested | StateName::Draining if is_drain_pointless(draft, instance) => {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
            }
            // The requested cancellation is complete.
            StateName::UndrainRequested if !marked_as_draining.contains(&node.id) && in_service => {
                draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
            }
            // The taint is left over from a crash of Ostler, or from before its state store was lost.
            StateName::Running if marked_as_draining.contains(&node.id) => {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainLeftOver);
            }
            _ => {}
        }
    }
}

/// Detects a drain that began and was cancelled between two observations, and records it as failed. The workload
/// accepted the drain at `accepted_at`, but the node is not marked as draining although the timeout `node_missing` has
/// passed.
pub(crate) fn check_accepted_drain(draft: &mut Draft<'_>, serial: Serial, accepted_at: Timestamp) {
    let Some((state, observed_at)) = draft.snapshot.observed_state() else { return };
    if observed_at.since(accepted_at) <= draft.snapshot.policy.timeouts.node_missing {
        return;
    }

    let id = draft.instances[&serial].state().node();
    let node = state.cluster.iter().flat_map(|cluster| &cluster.nodes).find(|node| Some(&node.id) == id);
    if node.is_some_and(|node| !node.draining) {
        record_failed_drain(draft, serial);
        draft.apply(serial, Event::DrainCancelled, Reason::NodeBack);
    }
}

/// Whether the provider could not terminate the machine after its drain. A drain before an interruption or a shutdown
/// is useful even then.
fn is_drain_pointless(draft: &Draft<'_>, instance: &Instance) -> bool {
    // `notices` has what the providers report about single machines. `Reclaimed` is the cause for an interruption.
    draft.notices.cannot_terminate(instance)
        && !matches!(instance.state().removal_cause(), Some(RemovalCause::Reclaimed | RemovalCause::Shutdown))
}

/// Records that the drain of an instance has failed, so that its node backs off. If the drain ran for at least half of
/// its timeout, the node's pods also back off from being moved, and the node is dropped from any removal or replacement
/// in progress. Does nothing outside of Kubernetes.
pub(crate) fn record_failed_drain(draft: &mut Draft<'_>, serial: Serial) {
    let Some(node) = draft.instances[&serial].state().node().cloned() else { return };
    if draft.snapshot.policy.kubernetes().is_none() {
        return;
    }

    let now = draft.snapshot.now;
    draft.memory.kube.nodes.update(&node, |node| node.drain_failed_at = Some(now));
    failed_drains::count_failure(draft, serial);

    // Only a drain that ran for at least half of its timeout shows that the pods cannot be moved.
    let instance = &draft.instances[&serial];
    let has_timed_out = now.since(instance.since()).0 >= draft.snapshot.policy.drain_grace.0 / 2;
    if instance.state().name() == StateName::Draining && has_timed_out {
        move_backoff::record_drain_timeout(draft, &node);
        draft.memory.kube.cancel_removal(&node);
    }
}
