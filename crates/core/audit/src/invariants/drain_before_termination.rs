//! The invariant `pods_are_drained`: no machine is terminated while pods run on its Kubernetes node, unless the node
//! has not been ready for the whole `unready` timeout.

use crate::replay::{ReplayedPlan, Transition};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{NodeId, NodeStatus};

/// Reports machines that the plan terminates while their node has pods. A node whose drain has finished is exempt, as
/// are all nodes once the grace period of `ostler down` is over.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some((policy, cluster)) = replay.snapshot.kubernetes() else { return Vec::new() };
    let terminations: Vec<Transition<'_>> = replay.transitions().filter(is_new_termination).collect();
    if terminations.is_empty() || replay.shutdown_is_due() {
        return Vec::new();
    }

    let occupied = nodes_with_pods(cluster, policy);
    let mut violations = Vec::new();
    for Transition { step, from, .. } in terminations {
        let recorded_node = replay.before.get(&step.instance).and_then(|record| record.state().node());
        for node in replay.nodes.values() {
            // Ostler's stored record of the machine may not name the node, so also consider every node that reports the
            // machine's id (`cloud`).
            let is_on_machine = recorded_node == Some(&node.id) || node.cloud.as_ref() == from.cloud_id();
            if is_on_machine
                && node.status != NodeStatus::Drained
                && occupied.contains(&node.id)
                && !has_unready_timed_out(replay, cluster, policy, &node.id)
            {
                violations
                    .push(format!("{} would be terminated with pods on node {}", step.instance, node.id));
            }
        }
    }
    violations
}

/// Whether the transition requests a termination, and is not the retry of a failed one.
fn is_new_termination(transition: &Transition<'_>) -> bool {
    matches!(transition.event, Event::TerminationRequested { .. })
        && !matches!(transition.from, State::TerminationFailed { .. })
}

/// The nodes that run pods other than DaemonSet, mirror, terminating or expendable pods. A pod is expendable if its
/// priority is below `expendable_below`.
fn nodes_with_pods<'c>(cluster: &'c Cluster, policy: &KubePolicy) -> BTreeSet<&'c NodeId> {
    let is_expendable = |pod: &Pod| cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && !is_expendable(pod));
    pods.filter_map(|pod| pod.node.as_ref()).collect()
}

/// Whether the node has been observed as not ready for so long that Ostler no longer waits for its pods.
fn has_unready_timed_out(
    replay: &ReplayedPlan<'_>,
    cluster: &Cluster,
    policy: &KubePolicy,
    id: &NodeId,
) -> bool {
    let is_unready = cluster.nodes.iter().any(|node| node.id == *id && !node.ready);
    let unready_since = replay.snapshot.memory.kube.nodes.get(id).unready_since;
    let now = replay.snapshot.now;
    is_unready && now.since(unready_since.unwrap_or(now)) >= policy.unready
}
