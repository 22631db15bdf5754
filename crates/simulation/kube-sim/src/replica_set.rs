//! Which pods the controller of a shrinking ReplicaSet deletes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy)]
pub struct Replica<'a> {
    pub node: Option<&'a str>,
    pub is_ready: bool,
    pub deletion_cost: i32,
    /// Younger pods have higher numbers.
    pub number: usize,
}

/// Pending pods come first, then those that are not ready, then those with the lowest deletion cost, then those that
/// share their node with the most replicas, and then the youngest. The controller sorts once, however many it deletes.
pub fn sort_for_deletion<'a, P>(pods: &mut [P], describe: impl Fn(&P) -> Replica<'a>) {
    let mut on_node = BTreeMap::new();
    for pod in &*pods {
        *on_node.entry(describe(pod).node).or_insert(0_usize) += 1;
    }
    pods.sort_by_key(|pod| {
        let Replica { node, is_ready, deletion_cost, number } = describe(pod);
        (node.is_some(), is_ready, deletion_cost, Reverse(on_node[&node]), Reverse(number))
    });
}
