//! The score plug-ins of kube-scheduler's default profile that look at one node at a time. Each plug-in gives from 0 to
//! 100 points.

use ostler_model::SpecIx;
use ostler_model::kube::{KubeNode, PodSpec, TaintEffect, Toleration};
use ostler_scaling::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use ostler_scaling::kubernetes::scheduler::fit::node_affinity::term_matches;

/// The sum of `NodeResourcesFit` and `NodeResourcesBalancedAllocation`, over CPU and memory.
pub(crate) fn node_resources(
    cluster: &SimulatedCluster<'_>,
    spec: SpecIx,
    node: NodeIx,
    most_allocated: bool,
) -> i64 {
    let capacity = cluster.capacity(node);
    let free = cluster.free(node);
    let requests = cluster.request(spec);

    // The first two resources are always CPU and memory.
    let utilization = |resource: usize, added: i64| {
        ((capacity[resource] - free[resource] + added) as f64 / capacity[resource].max(1) as f64).min(1.0)
    };
    let before = [0, 1].map(|resource| utilization(resource, 0));
    let after = [0, 1].map(|resource| utilization(resource, requests[resource]));

    let [cpu_fit, memory_fit] =
        after.map(|used| (100.0 * if most_allocated { used } else { 1.0 - used }) as i64);
    let fit = (cpu_fit + memory_fit) / 2;

    // A pod that leaves the balance of CPU and memory as it was gets 75 points.
    let balance = |[cpu, memory]: [f64; 2]| (100.0 * (1.0 - (cpu - memory).abs() / 2.0)) as i64;
    let balanced_allocation = 50 + (50 + balance(after) - balance(before)) / 2;

    fit + balanced_allocation
}

/// `TaintToleration`: the fewer `PreferNoSchedule` taints that the pod does not tolerate, the better. `nodes` yields
/// the keys of each node's taints with that effect.
pub(crate) fn taint_toleration<'n>(spec: &PodSpec, nodes: impl Iterator<Item = &'n [&'n str]>) -> Vec<i64> {
    let is_tolerated = |key: &str| {
        spec.tolerations.iter().any(|toleration: &Toleration| {
            toleration.key.as_deref().is_none_or(|tolerated| tolerated == key)
                && toleration.effect.is_none_or(|effect| effect == TaintEffect::PreferNoSchedule)
        })
    };
    let counts = nodes.map(|keys| keys.iter().filter(|key| !is_tolerated(key)).count() as i64);
    normalize(counts.collect()).into_iter().map(|percent| 100 - percent).collect()
}

/// `NodeAffinity`: the higher the total weight of the preferred terms that a node matches, the better.
pub(crate) fn node_affinity<'n>(spec: &PodSpec, nodes: impl Iterator<Item = &'n KubeNode>) -> Vec<i64> {
    let weight = |node: &KubeNode| {
        let matching = spec.preferences.iter().filter(|term| term_matches(&term.nodes, node));
        matching.map(|term| i64::from(term.weight)).sum()
    };
    normalize(nodes.map(weight).collect())
}

/// Scales the values so that the highest is 100, unless it is zero.
fn normalize(mut values: Vec<i64>) -> Vec<i64> {
    let highest = values.iter().copied().max().unwrap_or(0);
    if highest > 0 {
        for value in &mut values {
            *value = 100 * *value / highest;
        }
    }
    values
}
