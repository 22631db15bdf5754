//! kube-scheduler's queue: runs the [`Scheduler`] on all pending pods of a cluster, and binds them.

use crate::scheduler::{ClosedNodes, Profile, Scheduler};
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_scaling::kubernetes::scheduler::cluster::NodeIx;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A pod that gets a node, or loses its node to a preemption.
struct Assignment {
    /// The index of the pod in [`Cluster::pods`].
    pod: usize,
    /// `None` if the pod is preempted.
    node: Option<NodeIx>,
}

/// Binds every pending pod that fits somewhere, with the default profile. Returns the indices in [`Cluster::pods`] of
/// the pods that were preempted; they are pending again or have another node.
///
/// `closed` has the `PreferNoSchedule` taints that Ostler has put on nodes to keep new pods away from them.
pub fn schedule(cluster: &mut Cluster, policy: &KubePolicy, closed: &ClosedNodes) -> Vec<usize> {
    let mut preempted = Vec::new();
    // A pod with an affinity or a topology spread constraint may fit once others have been placed, so repeat. The loop
    // ends, because a pod loses its node only to one of a higher priority.
    loop {
        let assignments = try_pending_pods(cluster, policy, closed);
        if assignments.is_empty() {
            return preempted;
        }
        for Assignment { pod, node } in assignments {
            cluster.pods[pod].node = node.map(|node| cluster.nodes[node.0 as usize].id.clone());
            if node.is_none() {
                preempted.push(pod);
            }
        }
    }
}

/// Tries to schedule each pending pod once.
fn try_pending_pods(cluster: &Cluster, policy: &KubePolicy, closed: &ClosedNodes) -> Vec<Assignment> {
    let mut queue: Vec<usize> =
        (0..cluster.pods.len()).filter(|&pod| cluster.pods[pod].is_pending()).collect();
    if queue.is_empty() {
        return Vec::new();
    }
    // kube-scheduler serves the pods of one priority by age. Evicted pods are recreated in the order in which Ostler
    // evicts them, so that order stands for their age.
    queue.sort_by_cached_key(|&pod| {
        let spec = &cluster.specs[cluster.pods[pod].spec.index()];
        (Reverse(spec.priority), spec.eviction_order())
    });

    let mut scheduler = Scheduler::new(cluster, policy, Profile::default(), closed);
    let mut assignments = Vec::new();
    let mut unschedulable_specs = BTreeSet::new();
    'pods: for index in queue {
        let pod = &cluster.pods[index];
        if unschedulable_specs.contains(&pod.spec) {
            continue;
        }

        if let Some(node) = scheduler.place(pod, |_| true) {
            assignments.push(Assignment { pod: index, node: Some(node) });
            continue;
        }

        for preemption in scheduler.preemptions(pod) {
            if scheduler.preempt(pod, &preemption) {
                assignments.extend(preemption.victims.into_iter().map(|pod| Assignment { pod, node: None }));
                assignments.push(Assignment { pod: index, node: Some(preemption.node) });
                continue 'pods;
            }
        }

        // The other replicas would fail in the same way, so skip them in this round.
        unschedulable_specs.insert(pod.spec);
    }
    assignments
}
