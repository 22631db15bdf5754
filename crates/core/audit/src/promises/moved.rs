//! `pods_may_move`

use crate::world::World;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::kube::{Cluster, DrainRules, KubePolicy, Pod};
use ostler_model::{EndCause, Motive, NodeId};

/// Nodes that are drained to save money although a pod may not be moved, or as empty ones although they have a pod.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let Some((policy, cluster)) = world.snapshot.kubernetes() else { return Vec::new() };
    let drained = world.moves().filter_map(|(_, event, from)| match (event, from) {
        (Event::DrainRequested { cause, .. }, State::Running { node, .. }) => Some((node, *cause)),
        _ => None,
    });
    let (mut empty, mut moved): (BTreeSet<&NodeId>, BTreeMap<&NodeId, DrainRules>) = Default::default();
    for (node, cause) in drained {
        match cause {
            EndCause::Idle => drop(empty.insert(node)),
            EndCause::Underused | EndCause::Consolidated => _ = moved.insert(node, policy.drain),
            EndCause::Expired => _ = moved.insert(node, policy.drain.for_motive(Motive::Renewal)),
            EndCause::Broken => _ = moved.insert(node, policy.drain.for_motive(Motive::Order)),
            _ => {}
        }
    }
    if empty.is_empty() && moved.is_empty() {
        return Vec::new();
    }
    let broken = |pod: &Pod| broken(world, cluster, policy, pod, &empty, &moved);
    cluster.pods.iter().filter_map(broken).collect()
}

fn broken(
    world: &World<'_>,
    cluster: &Cluster,
    policy: &KubePolicy,
    pod: &Pod,
    empty: &BTreeSet<&NodeId>,
    moved: &BTreeMap<&NodeId, DrainRules>,
) -> Option<String> {
    let node = pod.node.as_ref()?;
    let expendable = cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
    if pod.is_of_node() || pod.terminating || expendable {
        return None;
    }
    if empty.contains(node) {
        return Some(format!("pod {} is on {node}, which would be removed as an empty node", pod.name));
    }
    let blocker = pod.eviction_blocker(moved.get(node)?, world.snapshot.now)?;
    Some(format!("pod {} on {node} may not be moved ({blocker})", pod.name))
}
