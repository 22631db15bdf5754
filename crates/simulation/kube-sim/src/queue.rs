//! The scheduler as a function on a cluster whose pending pods were evicted.

use crate::scheduler::{ClosedNodes, Profile, Scheduler};
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_scaling::kubernetes::scheduler::ledger::NodeIx;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Binds every pending pod that fits somewhere, with the default profile. Returns the pods that were preempted, by place in
/// [`Cluster::pods`]; they are pending again or have another node.
pub fn schedule(cluster: &mut Cluster, policy: &KubePolicy, closed: &ClosedNodes) -> Vec<usize> {
    let mut preempted = Vec::new();
    // A pod with an affinity or a spread may fit once others have been placed. This ends, because a pod loses its node only
    // to one of a higher priority.
    loop {
        let moves = round(cluster, policy, closed);
        if moves.is_empty() {
            return preempted;
        }
        for (pod, node) in moves {
            cluster.pods[pod].node = node.map(|node| cluster.nodes[node.0 as usize].id.clone());
            preempted.extend(node.is_none().then_some(pod));
        }
    }
}

/// Tries each pending pod once. Returns the pods that get a node or lose theirs.
fn round(cluster: &Cluster, policy: &KubePolicy, closed: &ClosedNodes) -> Vec<(usize, Option<NodeIx>)> {
    let mut queue: Vec<usize> = (0..cluster.pods.len()).filter(|&pod| cluster.pods[pod].waits()).collect();
    if queue.is_empty() {
        return Vec::new();
    }
    // Pods of one priority are served by age, and these were created in the order in which Ostler evicts.
    queue.sort_by_cached_key(|&pod| {
        let spec = &cluster.specs[cluster.pods[pod].spec.index()];
        (Reverse(spec.priority), spec.eviction_order())
    });
    let mut scheduler = Scheduler::new(cluster, policy, Profile::default(), closed);
    let (mut moves, mut unschedulable) = (Vec::new(), BTreeSet::new());
    for n in queue {
        let pod = &cluster.pods[n];
        if unschedulable.contains(&pod.spec) {
            continue;
        }
        if let Some(node) = scheduler.place(pod, |_| true) {
            moves.push((n, Some(node)));
        } else if let Some(way) =
            scheduler.preemptions(pod).into_iter().find(|way| scheduler.preempt(pod, way))
        {
            moves.extend(way.victims.into_iter().map(|victim| (victim, None)));
            moves.push((n, Some(way.node)));
        } else {
            unschedulable.insert(pod.spec);
        }
    }
    moves
}
