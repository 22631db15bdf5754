//! The score plug-in `PodTopologySpread`: the fewer replicas in a node's domains, the better.

use ostler_model::SpecIx;
use ostler_model::kube::{Cluster, HOSTNAME, Pod, Spread, ZONE};
use ostler_scaling::kubernetes::scheduler::ledger::{Ledger, NodeIx};
use std::collections::BTreeMap;

/// The topologies and skews by which the pods of ReplicaSets and StatefulSets are spread if they have no constraints.
const DEFAULTS: [(&str, u32); 2] = [(HOSTNAME, 3), (ZONE, 5)];

/// Where the pods are.
#[derive(Debug)]
pub(crate) struct Spreading<'c> {
    cluster: &'c Cluster,
    /// For each spec, the node of each of its pods.
    hosts: Vec<Vec<NodeIx>>,
    /// For each topology, the domain of each node. A domain has the number of its first node.
    domains: BTreeMap<&'c str, Vec<Option<usize>>>,
    constraints: BTreeMap<(SpecIx, bool), Vec<Constraint<'c>>>,
}

#[derive(Debug)]
struct Constraint<'c> {
    topology: &'c str,
    max_skew: u32,
    /// The specs whose pods it counts.
    counted: Vec<SpecIx>,
}

impl<'c> Spreading<'c> {
    pub(crate) fn of(cluster: &'c Cluster, ledger: &Ledger<'_>) -> Self {
        let mut hosts = vec![Vec::new(); cluster.specs.len()];
        for node in ledger.nodes() {
            ledger.pods_on(node).for_each(|(spec, _)| hosts[spec].push(node));
        }
        Self { cluster, hosts, domains: BTreeMap::new(), constraints: BTreeMap::new() }
    }

    pub(crate) fn add(&mut self, spec: SpecIx, node: NodeIx) {
        self.hosts[spec].push(node);
    }

    pub(crate) fn remove(&mut self, spec: SpecIx, node: NodeIx) {
        let hosts = &mut self.hosts[spec];
        if let Some(at) = hosts.iter().position(|&host| host == node) {
            hosts.swap_remove(at);
        }
    }

    /// From 0 to 100 points for each of the nodes.
    pub(crate) fn scores(&mut self, pod: &Pod, nodes: &[NodeIx]) -> Vec<i64> {
        let cluster = self.cluster;
        let spec = &cluster.specs[pod.spec];
        let by_default = spec.spread.is_empty()
            && spec.soft_spread.is_empty()
            && pod.owner.as_ref().is_some_and(|owner| &*owner.kind != "Job");
        let constraints = self.constraints.entry((pod.spec, by_default));
        let constraints = &*constraints.or_insert_with(|| constraints_of(cluster, pod.spec, by_default));
        for one in constraints {
            self.domains.entry(one.topology).or_insert_with(|| domains(cluster, one.topology));
        }
        // A node that lacks a label of the pod's own constraints gets no points.
        let has_labels = |node: NodeIx| {
            constraints.iter().all(|one| self.domains[one.topology][node.0 as usize].is_some())
        };
        let judged: Vec<usize> = (0..nodes.len()).filter(|&n| by_default || has_labels(nodes[n])).collect();
        let mut penalties = vec![0.0; judged.len()];
        for one in constraints {
            let domains = &self.domains[one.topology];
            let mut replicas = vec![0_u32; domains.len()];
            let hosts = one.counted.iter().flat_map(|&spec| &self.hosts[spec]);
            hosts.filter_map(|host| domains[host.0 as usize]).for_each(|domain| replicas[domain] += 1);
            let found: Vec<Option<usize>> = judged.iter().map(|&n| domains[nodes[n].0 as usize]).collect();
            let weight = (distinct(&found, domains.len()) as f64 + 2.0).ln();
            for (penalty, domain) in penalties.iter_mut().zip(found) {
                let own =
                    |domain: usize| f64::from(replicas[domain]) * weight + f64::from(one.max_skew.max(1) - 1);
                *penalty += domain.map_or(0.0, own);
            }
        }
        let penalties: Vec<i64> = penalties.into_iter().map(|penalty: f64| penalty.round() as i64).collect();
        let (least, most) =
            penalties.iter().fold((i64::MAX, 1), |(least, most), &one| (one.min(least), one.max(most)));
        let mut scores = vec![0; nodes.len()];
        for (n, penalty) in judged.into_iter().zip(penalties) {
            scores[n] = 100 * (most + least - penalty) / most;
        }
        scores
    }
}

fn constraints_of(cluster: &Cluster, number: SpecIx, by_default: bool) -> Vec<Constraint<'_>> {
    if by_default {
        return DEFAULTS
            .map(|(topology, max_skew)| Constraint { topology, max_skew, counted: vec![number] })
            .into();
    }
    let spec = &cluster.specs[number];
    let counted = |rule: &Spread| {
        let selected = SpecIx::enumerate(&cluster.specs).filter(|(_, other)| {
            other.namespace == spec.namespace
                && rule.selector.as_ref().is_some_and(|selector| selector.matches(&other.labels))
        });
        selected.map(|(n, _)| n).collect()
    };
    let own = spec.soft_spread.iter();
    own.map(|rule| Constraint { topology: &rule.topology, max_skew: rule.max_skew, counted: counted(rule) })
        .collect()
}

fn domains(cluster: &Cluster, topology: &str) -> Vec<Option<usize>> {
    if topology == HOSTNAME {
        return (0..cluster.nodes.len()).map(Some).collect();
    }
    let mut first: BTreeMap<&str, usize> = BTreeMap::new();
    let nodes = cluster.nodes.iter().enumerate();
    nodes.map(|(n, node)| Some(*first.entry(node.labels.get(topology)?).or_insert(n))).collect()
}

/// The nodes without the label count as one more domain. All numbers are below `limit`.
fn distinct(domains: &[Option<usize>], limit: usize) -> usize {
    let mut seen = vec![false; limit + 1];
    domains.iter().filter(|domain| !std::mem::replace(&mut seen[domain.unwrap_or(limit)], true)).count()
}
