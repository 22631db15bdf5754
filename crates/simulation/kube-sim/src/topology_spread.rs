//! kube-scheduler's score plug-in `PodTopologySpread`: the fewer matching pods in a node's topology domains, the
//! better.
//!
//! Equal pods share one spec, which a [`SpecIx`] identifies, so pods are counted by spec.

use ostler_model::SpecIx;
use ostler_model::kube::{Cluster, HOSTNAME, Pod, TopologySpread, ZONE};
use ostler_scaling::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use std::collections::BTreeMap;

/// The topology keys and maximum skews of the default constraints. They apply to the pods of ReplicaSets and
/// StatefulSets that have no constraints of their own.
const DEFAULT_CONSTRAINTS: [(&str, u32); 2] = [(HOSTNAME, 3), (ZONE, 5)];

/// Tracks on which nodes the pods are, and scores nodes by it.
#[derive(Debug)]
pub(crate) struct SpreadScorer<'c> {
    cluster: &'c Cluster,
    /// For each spec, the node of each of its pods.
    nodes_by_spec: Vec<Vec<NodeIx>>,
    /// For each topology key, the result of [`domains_by_node`].
    domains: BTreeMap<&'c str, Vec<Option<usize>>>,
    /// A cache of [`soft_constraints`], keyed by the spec and by whether the default constraints apply.
    constraints: BTreeMap<(SpecIx, bool), Vec<Constraint<'c>>>,
}

/// A topology spread constraint with `whenUnsatisfiable: ScheduleAnyway`.
#[derive(Debug)]
struct Constraint<'c> {
    topology: &'c str,
    max_skew: u32,
    /// The specs whose pods match the constraint's selector.
    counted: Vec<SpecIx>,
}

impl<'c> SpreadScorer<'c> {
    /// Begins with the pods that are placed in `simulated`.
    pub(crate) fn new(cluster: &'c Cluster, simulated: &SimulatedCluster<'_>) -> Self {
        let mut nodes_by_spec = vec![Vec::new(); cluster.specs.len()];
        for node in simulated.nodes() {
            for (spec, _) in simulated.pods_on(node) {
                nodes_by_spec[spec].push(node);
            }
        }
        Self { cluster, nodes_by_spec, domains: BTreeMap::new(), constraints: BTreeMap::new() }
    }

    /// Counts a pod that was placed on the node.
    pub(crate) fn add(&mut self, spec: SpecIx, node: NodeIx) {
        self.nodes_by_spec[spec].push(node);
    }

    /// Stops counting a pod that was preempted from the node.
    pub(crate) fn remove(&mut self, spec: SpecIx, node: NodeIx) {
        let nodes = &mut self.nodes_by_spec[spec];
        if let Some(index) = nodes.iter().position(|&other| other == node) {
            nodes.swap_remove(index);
        }
    }

    /// From 0 to 100 points for each of the nodes.
    pub(crate) fn scores(&mut self, pod: &Pod, nodes: &[NodeIx]) -> Vec<i64> {
        let cluster = self.cluster;
        let spec = &cluster.specs[pod.spec];
        let uses_defaults = spec.spread.is_empty()
            && spec.soft_spread.is_empty()
            && pod.owner.as_ref().is_some_and(|owner| &*owner.kind != "Job");
        let constraints = self.constraints.entry((pod.spec, uses_defaults));
        let constraints = &*constraints.or_insert_with(|| soft_constraints(cluster, pod.spec, uses_defaults));
        for Constraint { topology, .. } in constraints {
            self.domains.entry(topology).or_insert_with(|| domains_by_node(cluster, topology));
        }

        // A node gets no points if it lacks the label of one of the pod's own constraints.
        let has_labels = |node: NodeIx| {
            constraints.iter().all(|constraint| self.domains[constraint.topology][node.0 as usize].is_some())
        };
        let scored: Vec<usize> =
            (0..nodes.len()).filter(|&index| uses_defaults || has_labels(nodes[index])).collect();

        // Each constraint adds a penalty for the matching pods in the node's domain. A topology with many domains
        // weighs more, and a large `maxSkew` waters the differences down.
        let mut penalties = vec![0.0; scored.len()];
        for constraint in constraints {
            let domains = &self.domains[constraint.topology];
            let mut pods_per_domain = vec![0_u32; domains.len()];
            for node in constraint.counted.iter().flat_map(|&spec| &self.nodes_by_spec[spec]) {
                if let Some(domain) = domains[node.0 as usize] {
                    pods_per_domain[domain] += 1;
                }
            }

            let node_domains: Vec<Option<usize>> =
                scored.iter().map(|&index| domains[nodes[index].0 as usize]).collect();
            let weight = (count_distinct(&node_domains, domains.len()) as f64 + 2.0).ln();
            for (penalty, domain) in penalties.iter_mut().zip(node_domains) {
                if let Some(domain) = domain {
                    *penalty += f64::from(pods_per_domain[domain]) * weight
                        + f64::from(constraint.max_skew.max(1) - 1);
                }
            }
        }

        // The node with the lowest penalty gets 100 points.
        let penalties: Vec<i64> = penalties.into_iter().map(|penalty: f64| penalty.round() as i64).collect();
        let lowest = penalties.iter().copied().min().unwrap_or(0);
        let highest = penalties.iter().copied().fold(1, i64::max);
        let mut scores = vec![0; nodes.len()];
        for (index, penalty) in scored.into_iter().zip(penalties) {
            scores[index] = 100 * (highest + lowest - penalty) / highest;
        }
        scores
    }
}

/// The constraints by which pods of this spec are scored: the default ones, or else those of the spec.
fn soft_constraints(cluster: &Cluster, index: SpecIx, uses_defaults: bool) -> Vec<Constraint<'_>> {
    if uses_defaults {
        return DEFAULT_CONSTRAINTS
            .map(|(topology, max_skew)| Constraint { topology, max_skew, counted: vec![index] })
            .into();
    }

    let spec = &cluster.specs[index];
    let matching_specs = |spread: &TopologySpread| {
        let matching = SpecIx::enumerate(&cluster.specs).filter(|(_, other)| {
            other.namespace == spec.namespace
                && spread.selector.as_ref().is_some_and(|selector| selector.matches(&other.labels))
        });
        matching.map(|(index, _)| index).collect()
    };
    spec.soft_spread
        .iter()
        .map(|spread| Constraint {
            topology: &spread.topology,
            max_skew: spread.max_skew,
            counted: matching_specs(spread),
        })
        .collect()
}

/// The domain of each node under a topology key, or `None` if the node lacks that label. A domain is identified by the
/// index of its first node.
fn domains_by_node(cluster: &Cluster, topology: &str) -> Vec<Option<usize>> {
    if topology == HOSTNAME {
        return (0..cluster.nodes.len()).map(Some).collect();
    }

    let mut first_node: BTreeMap<&str, usize> = BTreeMap::new();
    let mut domains = Vec::with_capacity(cluster.nodes.len());
    for (index, node) in cluster.nodes.iter().enumerate() {
        if let Some(value) = node.labels.get(topology) {
            domains.push(Some(*first_node.entry(value).or_insert(index)));
        } else {
            domains.push(None);
        }
    }
    domains
}

/// The number of different domains, all of which must be below `limit`. The nodes without the label count as one more.
fn count_distinct(domains: &[Option<usize>], limit: usize) -> usize {
    let mut is_present = vec![false; limit + 1];
    for domain in domains {
        is_present[domain.unwrap_or(limit)] = true;
    }
    is_present.into_iter().filter(|&is_present| is_present).count()
}
