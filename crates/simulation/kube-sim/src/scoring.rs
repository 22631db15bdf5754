//! The score plug-ins of kube-scheduler's default profile that judge a node by itself. Each gives from 0 to 100 points.

use ostler_model::SpecIx;
use ostler_model::kube::{KubeNode, PodSpec, TaintEffect, Toleration};
use ostler_scaling::kubernetes::scheduler::fit::node_affinity::term_holds;
use ostler_scaling::kubernetes::scheduler::ledger::{Ledger, NodeIx};

/// The sum of `NodeResourcesFit` and `NodeResourcesBalancedAllocation`, over CPU and memory.
pub(crate) fn resources(ledger: &Ledger<'_>, spec: SpecIx, node: NodeIx, most_allocated: bool) -> i64 {
    let (has, free, ask) = (ledger.capacity(node), ledger.free(node), ledger.request(spec));
    let used = |c: usize, more: i64| ((has[c] - free[c] + more) as f64 / has[c].max(1) as f64).min(1.0);
    let (before, after) = ([0, 1].map(|c| used(c, 0)), [0, 1].map(|c| used(c, ask[c])));
    let fit = after.map(|used| (100.0 * if most_allocated { used } else { 1.0 - used }) as i64);
    let balance = |[cpu, memory]: [f64; 2]| (100.0 * (1.0 - (cpu - memory).abs() / 2.0)) as i64;
    (fit[0] + fit[1]) / 2 + 50 + (50 + balance(after) - balance(before)) / 2
}

/// `TaintToleration`: the fewer taints with `PreferNoSchedule` that the pod does not tolerate, the better. `nodes` has the keys
/// of each node's.
pub(crate) fn taints<'n>(spec: &PodSpec, nodes: impl Iterator<Item = &'n [&'n str]>) -> Vec<i64> {
    let minds = |key: &str| {
        let tolerates = |one: &Toleration| {
            one.key.as_deref().is_none_or(|own| own == key)
                && one.effect.is_none_or(|effect| effect == TaintEffect::PreferNoSchedule)
        };
        !spec.tolerations.iter().any(tolerates)
    };
    let counts = nodes.map(|keys| keys.iter().filter(|key| minds(key)).count() as i64);
    in_percent(counts.collect()).into_iter().map(|percent| 100 - percent).collect()
}

/// `NodeAffinity`: the weight of the preferred terms that hold.
pub(crate) fn node_affinity<'n>(spec: &PodSpec, nodes: impl Iterator<Item = &'n KubeNode>) -> Vec<i64> {
    let weight = |node: &KubeNode| {
        let holding = spec.preferences.iter().filter(|term| term_holds(&term.nodes, node));
        holding.map(|term| i64::from(term.weight)).sum()
    };
    in_percent(nodes.map(weight).collect())
}

/// Each value in percent of the highest.
fn in_percent(mut values: Vec<i64>) -> Vec<i64> {
    if let Some(most) = values.iter().copied().max().filter(|&most| most > 0) {
        values.iter_mut().for_each(|value| *value = 100 * *value / most);
    }
    values
}
