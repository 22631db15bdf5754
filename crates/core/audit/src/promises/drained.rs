//! `pods_are_drained`

use crate::world::World;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{Node, NodeId, NodeStatus};
use ostler_planner::Step;

/// Machines that the plan ends while pods are on their nodes. Whatever the record says of the machine, the node under
/// it counts.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let Some((policy, cluster)) = world.snapshot.kubernetes() else { return Vec::new() };
    let ended: Vec<(&Step, &State)> = world.moves().filter_map(end).collect();
    if ended.is_empty() || world.shutdown_is_due() {
        return Vec::new();
    }
    let loaded = loaded(cluster, policy);
    let mut found = Vec::new();
    for (step, from) in ended {
        let known = world.before.get(&step.instance).and_then(|record| record.state().node());
        let under = |node: &&Node| known == Some(&node.id) || node.cloud.as_ref() == from.cloud();
        let busy = |node: &&Node| node.status != NodeStatus::Drained && loaded.contains(&node.id);
        for node in world.nodes.values().copied().filter(under).filter(busy) {
            if !is_given_up(world, cluster, policy, &node.id) {
                found.push(format!("{} would be terminated with pods on node {}", step.instance, node.id));
            }
        }
    }
    found
}

/// The plan asks for the end of the machine, and no earlier plan did.
fn end<'s, 'w>((step, event, from): (&'s Step, &'s Event, &'w State)) -> Option<(&'s Step, &'w State)> {
    let ends = matches!(event, Event::TerminationRequested { .. });
    (ends && !matches!(from, State::TerminationFailed { .. })).then_some((step, from))
}

/// Nodes with pods that neither belong to them, nor are leaving, nor may be lost.
fn loaded<'c>(cluster: &'c Cluster, policy: &KubePolicy) -> BTreeSet<&'c NodeId> {
    let expendable = |pod: &Pod| cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && !expendable(pod));
    pods.filter_map(|pod| pod.node.as_ref()).collect()
}

/// Has the node been seen not to be ready for so long that nothing on it is waited for?
fn is_given_up(world: &World<'_>, cluster: &Cluster, policy: &KubePolicy, node: &NodeId) -> bool {
    let unready = cluster.nodes.iter().any(|kube| kube.id == *node && !kube.ready);
    let since = world.snapshot.memory.kube.nodes.get(node).unready_since;
    let now = world.snapshot.now;
    unready && now.since(since.unwrap_or(now)) >= policy.unready
}
