//! A node whose drains keep failing is left alone for longer each time. Every attempt disturbs its pods, and may buy a
//! replacement in vain.

use crate::draft::{Draft, Serial};
use crate::memory::FailedDrains;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{Backoff, Millis, NodeId, Timestamp};

/// The longest wait. A failure is forgotten once its wait has been over for as long again.
const LONGEST_WAIT: Millis = Millis::secs(24 * 3600);

impl FailedDrains {
    /// When the next drain may begin. Doubling `delay_after_failure` alone would leave long drains running most of the time.
    fn until(&self, policy: &KubePolicy) -> Timestamp {
        let delay = policy.delay_after_failure;
        let backoff = Backoff { first: delay.max(self.lasted), most: delay.max(LONGEST_WAIT) };
        self.at + if self.in_a_row > 1 { backoff.after(self.in_a_row) } else { delay }
    }
}

/// The drain of this record has just failed.
pub(super) fn count(draft: &mut Draft<'_>, serial: Serial) {
    let (snapshot, record) = (draft.snapshot, &draft.instances[&serial]);
    let (Some(node), Some((_, cluster))) = (record.state().node(), snapshot.kubernetes()) else { return };

    let before = draft.memory.kube.nodes.get(node).failed_drains.map_or(0, |failed| failed.in_a_row);
    let failed = FailedDrains {
        at: snapshot.now,
        in_a_row: before.saturating_add(1),
        // The record may be older than the drain's time, if Ostler was stopped or its clock was set.
        lasted: snapshot.now.since(record.since()).min(snapshot.policy.drain_grace),
        timeout: snapshot.policy.drain_grace,
        had_pods: occupied(cluster).any(|other| other == node),
    };
    draft.memory.kube.nodes.update(node, |node| node.failed_drains = Some(failed));
}

/// Forgets failures whose cause has probably gone, and reports the nodes that wait.
pub(super) fn review(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let remembered = draft.memory.kube.nodes.iter();
    let failures: Vec<_> =
        remembered.filter_map(|(id, node)| node.failed_drains.map(|failed| (id.clone(), failed))).collect();
    if failures.is_empty() {
        return;
    }

    let (now, timeout) = (draft.snapshot.now, draft.snapshot.policy.drain_grace);
    let nodes: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
    let occupied: BTreeSet<&NodeId> = occupied(cluster).collect();
    for (node, failed) in failures {
        let until = failed.until(policy);
        let has_emptied = failed.had_pods && !occupied.contains(&node);
        if !nodes.contains(&node) || has_emptied || timeout > failed.timeout || now >= until + LONGEST_WAIT {
            draft.memory.kube.nodes.update(&node, |node| node.failed_drains = None);
        } else if failed.in_a_row > 1 && now < until {
            let ended_early = failed.lasted.0 < failed.timeout.0 / 2;
            draft.warn(
                Subject::Node(node),
                Reason::DrainsKeepFailing { times: failed.in_a_row, until, ended_early },
            );
        }
    }
}

fn occupied(cluster: &Cluster) -> impl Iterator<Item = &NodeId> {
    cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref())
}

/// Must the node be left alone? One that has broken since does not wait, because its pods are better off elsewhere.
pub(super) fn must_wait(draft: &Draft<'_>, policy: &KubePolicy, node: &KubeNode) -> bool {
    let memory = draft.memory.kube.nodes.get(&node.id);
    let Some(failed) = memory.failed_drains else { return false };
    let has_broken = !node.ready || memory.broken_since.is_some_and(|since| since > failed.at);
    !has_broken && draft.snapshot.now < failed.until(policy)
}
