//! The score plug-ins of kube-scheduler's default profile that matter in a scenario, with their default weights. The
//! planner has its own, rougher prediction, and shares no code with this one.

use super::VirtualKube;
use crate::random::Random;
use ostler_config::scenario::Scoring;
use ostler_model::kube::{Cluster, KubeNode, Pod, PodSpec, TaintEffect, Toleration, ZONE};
use ostler_packing::pods::ledger::{Ledger, NodeIx};
use std::collections::{BTreeMap, BTreeSet};

/// A node that has passed the filters.
#[derive(Clone, Copy)]
pub(super) struct Candidate<'c> {
    pub(super) at: NodeIx,
    pub(super) node: &'c KubeNode,
    pub(super) closed: &'static [&'static str],
}

impl VirtualKube {
    /// The node with the highest score; any one of equals.
    pub(super) fn choose<'c>(
        &self,
        cluster: &Cluster,
        ledger: &Ledger<'_>,
        pod: &Pod,
        nodes: &[Candidate<'c>],
    ) -> Option<Candidate<'c>> {
        if nodes.len() < 2 {
            return nodes.first().copied();
        }
        let spec = &cluster.specs[pod.spec as usize];
        // Only pods of ReplicaSets and StatefulSets without constraints of their own are spread by default.
        let is_spread =
            spec.spread.is_empty() && pod.owner.as_ref().is_some_and(|owner| &*owner.kind != "Job");
        let spread = if is_spread { spread(cluster, ledger, pod.spec, nodes) } else { vec![0; nodes.len()] };
        let (taints, mut random) = (taints(spec, nodes), Random::stream(0, &pod.name));
        let score = |&n: &usize| {
            let resources = resources(ledger, pod.spec, nodes[n].at, self.scoring);
            (3 * taints[n] + 2 * spread[n] + resources, random.next())
        };
        (0..nodes.len()).max_by_key(score).map(|n| nodes[n])
    }
}

/// `NodeResourcesFit` and `NodeResourcesBalancedAllocation`, over CPU and memory.
fn resources(ledger: &Ledger<'_>, spec: u32, node: NodeIx, scoring: Scoring) -> i64 {
    let (has, free, ask) = (ledger.capacity(node), ledger.free(node), ledger.request(spec));
    let used = |c: usize, more: i64| ((has[c] - free[c] + more) as f64 / has[c].max(1) as f64).min(1.0);
    let (before, after) = ([0, 1].map(|c| used(c, 0)), [0, 1].map(|c| used(c, ask[c])));
    let fit =
        after.map(|used| (100.0 * if scoring == Scoring::MostAllocated { used } else { 1.0 - used }) as i64);
    let balance = |[cpu, memory]: [f64; 2]| (100.0 * (1.0 - (cpu - memory).abs() / 2.0)) as i64;
    (fit[0] + fit[1]) / 2 + 50 + (50 + balance(after) - balance(before)) / 2
}

/// `TaintToleration`: the fewer taints with `PreferNoSchedule` that the pod does not tolerate, the better.
fn taints(spec: &PodSpec, nodes: &[Candidate<'_>]) -> Vec<i64> {
    let minds = |key: &str| {
        let tolerates = |one: &Toleration| {
            one.key.as_deref().is_none_or(|own| own == key)
                && one.effect.is_none_or(|effect| effect == TaintEffect::PreferNoSchedule)
        };
        !spec.tolerations.iter().any(tolerates)
    };
    let count = |one: &Candidate<'_>| {
        let soft = one.node.taints.iter().filter(|taint| taint.effect == TaintEffect::PreferNoSchedule);
        let keys = soft.map(|taint| &*taint.key).chain(one.closed.iter().copied());
        keys.filter(|key| minds(key)).count() as i64
    };
    let most = nodes.iter().map(count).max().unwrap_or(0).max(1);
    nodes.iter().map(|one| 100 - 100 * count(one) / most).collect()
}

/// `PodTopologySpread` with the default constraints: a skew of 3 over hosts, and of 5 over zones.
fn spread(cluster: &Cluster, ledger: &Ledger<'_>, spec: u32, nodes: &[Candidate<'_>]) -> Vec<i64> {
    let replicas = |node: NodeIx| ledger.pods_on(node).filter(|&(other, _)| other == spec).count() as f64;
    let mut in_zone: BTreeMap<&str, f64> = BTreeMap::new();
    for (at, node) in (0..).map(NodeIx).zip(&cluster.nodes) {
        node.labels.get(ZONE).into_iter().for_each(|zone| *in_zone.entry(zone).or_default() += replicas(at));
    }
    let zones: BTreeSet<_> = nodes.iter().map(|one| one.node.labels.get(ZONE)).collect();
    let weight = |domains: usize| (domains as f64 + 2.0).ln();
    let penalty = |one: &Candidate<'_>| {
        let zone = one.node.labels.get(ZONE).map_or(0.0, |zone| in_zone[&**zone] * weight(zones.len()) + 4.0);
        (replicas(one.at) * weight(nodes.len()) + 2.0 + zone).round() as i64
    };
    let penalties: Vec<i64> = nodes.iter().map(penalty).collect();
    let (least, most) =
        penalties.iter().fold((i64::MAX, 1), |(least, most), &one| (one.min(least), one.max(most)));
    penalties.iter().map(|one| 100 * (most + least - one) / most).collect()
}
