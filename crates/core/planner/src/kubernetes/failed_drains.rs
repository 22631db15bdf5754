//! Exponential backoff for nodes whose drains keep failing. Every attempt disrupts the node's pods, and may launch a
//! replacement in vain.
//!
//! After the first failure, the node waits for `delay_after_failure`. After each further one the wait doubles, up to a
//! day. The count is reset when the cause of the failures is probably gone.

use crate::draft::{Draft, Serial};
use crate::memory::FailedDrains;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{Backoff, Millis, NodeId, Timestamp};

/// The longest backoff. Failures are also forgotten this long after their backoff has ended.
const BACKOFF_MAX: Millis = Millis::secs(24 * 3600);

impl FailedDrains {
    /// When the next drain of the node may begin.
    fn retry_at(&self, policy: &KubePolicy) -> Timestamp {
        let delay = policy.delay_after_failure;
        if self.in_a_row <= 1 {
            return self.at + delay;
        }

        // Start from the duration of the last drain if that is longer. Otherwise a node whose drains take an hour to
        // fail would be draining most of the time.
        let backoff = Backoff { initial: delay.max(self.lasted), max: delay.max(BACKOFF_MAX) };
        self.at + backoff.delay_after(self.in_a_row)
    }
}

/// Counts a drain that has just failed. `serial` is the key of Ostler's record of the machine, which must still be in
/// its draining state.
pub(super) fn count_failure(draft: &mut Draft<'_>, serial: Serial) {
    let snapshot = draft.snapshot;
    let instance = &draft.instances[&serial];
    let Some(node) = instance.state().node() else { return };
    let Some((_, cluster)) = snapshot.kubernetes() else { return };

    let earlier_failures =
        draft.memory.kube.nodes.get(node).failed_drains.map_or(0, |failed| failed.in_a_row);
    let failed = FailedDrains {
        at: snapshot.now,
        in_a_row: earlier_failures.saturating_add(1),
        // The record's state can be older than the drain timeout if Ostler was stopped, or if its clock jumped.
        lasted: snapshot.now.since(instance.since()).min(snapshot.policy.drain_grace),
        timeout: snapshot.policy.drain_grace,
        had_pods: nodes_with_movable_pods(cluster).any(|occupied| occupied == node),
    };
    draft.memory.kube.nodes.update(node, |node| node.failed_drains = Some(failed));
}

/// Forgets failures whose cause is probably gone, and warns of the nodes that are backing off after several failures.
pub(super) fn expire_and_report(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let failures: Vec<(NodeId, FailedDrains)> = draft
        .memory
        .kube
        .nodes
        .iter()
        .filter_map(|(id, node)| node.failed_drains.map(|failed| (id.clone(), failed)))
        .collect();
    if failures.is_empty() {
        return;
    }

    let now = draft.snapshot.now;
    let existing: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
    let occupied: BTreeSet<&NodeId> = nodes_with_movable_pods(cluster).collect();
    for (node, failed) in failures {
        let until = failed.retry_at(policy);
        let has_emptied = failed.had_pods && !occupied.contains(&node);
        let timeout_was_raised = draft.snapshot.policy.drain_grace > failed.timeout;
        let is_cause_gone = !existing.contains(&node) || has_emptied || timeout_was_raised;

        if is_cause_gone || now >= until + BACKOFF_MAX {
            draft.memory.kube.nodes.update(&node, |node| node.failed_drains = None);
        } else if failed.in_a_row > 1 && now < until {
            // A drain that failed within half of its timeout was cancelled for another reason than the timeout.
            let ended_early = failed.lasted.0 < failed.timeout.0 / 2;
            let reason = Reason::DrainsKeepFailing { times: failed.in_a_row, until, ended_early };
            draft.warn(Subject::Node(node), reason);
        }
    }
}

/// The node of each pod that a drain would have to evict. A node appears once for each of its pods.
fn nodes_with_movable_pods(cluster: &Cluster) -> impl Iterator<Item = &NodeId> {
    cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref())
}

/// Whether the node must not be drained yet because its last drain failed.
pub(super) fn is_in_backoff(draft: &Draft<'_>, policy: &KubePolicy, node: &KubeNode) -> bool {
    let memory = draft.memory.kube.nodes.get(&node.id);
    let Some(failed) = memory.failed_drains else { return false };

    // A node that is unready, or has broken since the failure, does not wait: its pods are better off elsewhere.
    let has_broken = !node.ready || memory.broken_since.is_some_and(|since| since > failed.at);
    !has_broken && draft.snapshot.now < failed.retry_at(policy)
}
