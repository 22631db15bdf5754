//! The order in which the ReplicaSet controller deletes pods when the number of replicas is lowered.

use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The properties of a pod by which the controller sorts.
#[derive(Debug, Clone, Copy)]
pub struct Replica<'a> {
    /// `None` while the pod is pending.
    pub node: Option<&'a str>,
    pub is_ready: bool,
    /// The annotation `controller.kubernetes.io/pod-deletion-cost`.
    pub deletion_cost: i32,
    /// Younger pods have higher numbers.
    pub number: usize,
}

/// Sorts the pods into the order in which they are deleted.
///
/// Pending pods come first, then those that are not ready, then those with the lowest deletion cost, then those that
/// share their node with the most replicas, and then the youngest. The controller sorts once, however many it deletes.
pub fn sort_for_deletion<'a, P>(pods: &mut [P], describe: impl Fn(&P) -> Replica<'a>) {
    let mut replicas_per_node = BTreeMap::new();
    for pod in &*pods {
        *replicas_per_node.entry(describe(pod).node).or_insert(0_usize) += 1;
    }
    pods.sort_by_key(|pod| {
        let Replica { node, is_ready, deletion_cost, number } = describe(pod);
        (node.is_some(), is_ready, deletion_cost, Reverse(replicas_per_node[&node]), Reverse(number))
    });
}
