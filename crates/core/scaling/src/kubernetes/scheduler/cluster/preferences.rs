//! Evaluates preferred node affinity and soft (`ScheduleAnyway`) topology spread constraints. These never decide
//! whether a pod fits. They break ties between nodes to launch or to remove.

use super::{NodeIx, SimulatedCluster};
use crate::kubernetes::scheduler::fit::node_affinity::term_matches;
use core::cmp::Reverse;
use ostler_model::SpecIx;
use ostler_model::kube::KubeNode;

/// How badly a new node meets the preferences of some pods. The smallest value is the best node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PreferencePenalty {
    /// The total weight of the preferred node affinity terms that match the node.
    matched_weight: Reverse<u64>,
    /// The replicas that are already in the node's domains, summed over the soft topology spread constraints.
    replicas_in_domain: u64,
}

/// What the pods on a node would lose if the node were removed. The smallest value is the best node to remove.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PreferenceLoss {
    /// The total weight of the pods' preferred node affinity terms that match the node.
    matched_weight: u64,
    /// The number of soft topology spread domains in which one of the pods is the only replica.
    emptied_domains: usize,
}

impl SimulatedCluster<'_> {
    /// Whether the spec has a preferred node affinity or a soft topology spread constraint.
    pub(crate) fn has_preferences(&self, spec: SpecIx) -> bool {
        self.spec(spec).is_some_and(|spec| !spec.preferences.is_empty() || !spec.soft_spread.is_empty())
    }

    /// Rates a new node for `pods`, which are given as pairs of a spec and a count.
    pub(crate) fn preference_penalty(&self, pods: &[(SpecIx, u64)], node: &KubeNode) -> PreferencePenalty {
        let weights = pods.iter().map(|&(spec, count)| self.matched_weight(spec, node) * count);
        let replicas = pods.iter().flat_map(|&(spec, _)| self.replicas_in_domains(spec, node));
        PreferencePenalty {
            matched_weight: Reverse(weights.sum()),
            replicas_in_domain: replicas.map(u64::from).sum(),
        }
    }

    /// Rates the removal of a node. `specs` has one entry for each pod on the node.
    pub(crate) fn preference_loss(
        &self,
        specs: impl Iterator<Item = SpecIx>,
        node: &KubeNode,
    ) -> PreferenceLoss {
        let mut loss = PreferenceLoss::default();
        for spec in specs {
            loss.matched_weight += self.matched_weight(spec, node);
            loss.emptied_domains +=
                self.replicas_in_domains(spec, node).filter(|&replicas| replicas == 1).count();
        }
        loss
    }

    /// The counter ids of the spec's soft topology spread constraints whose selector matches the spec itself.
    pub(crate) fn soft_spread_counters(&self, spec: SpecIx) -> impl Iterator<Item = u32> + '_ {
        let soft = self.spec_info(spec).into_iter().flat_map(|info| &info.soft_spread);
        soft.filter(|spread| spread.matches_self).map(|spread| spread.counter)
    }

    /// Like [`Self::soft_spread_counters`], for both required and soft constraints.
    pub(crate) fn spread_counters(&self, spec: SpecIx) -> impl Iterator<Item = u32> + '_ {
        let required = self.spec_info(spec).into_iter().flat_map(|info| &info.spread);
        required
            .filter(|spread| spread.matches_self)
            .map(|spread| spread.counter)
            .chain(self.soft_spread_counters(spec))
    }

    /// The number of domains in which a topology spread counter has at least one pod.
    pub(crate) fn occupied_domains(&self, counter: u32) -> usize {
        self.spread_counter(counter).occupied_domains()
    }

    /// Whether all pods of a topology spread counter are in the node's domain, so that one more would not spread them.
    pub(crate) fn would_share_one_domain(&self, counter: u32, node: NodeIx) -> bool {
        let key = self.spread_scope(counter).key();
        let counter = self.spread_counter(counter);
        counter.occupied_domains() == 1 && counter.pods_in(self.topology.domain(node.index(), key)) > 0
    }

    /// The total weight of the spec's preferred node affinity terms that match the node.
    fn matched_weight(&self, spec: SpecIx, node: &KubeNode) -> u64 {
        let terms = self.spec(spec).into_iter().flat_map(|spec| &spec.preferences);
        terms.filter(|term| term_matches(&term.nodes, node)).map(|term| u64::from(term.weight)).sum()
    }

    /// For each soft topology spread constraint, the replicas in the node's domain. A node without the topology label
    /// gets `u32::MAX`, because kube-scheduler gives it the worst score.
    fn replicas_in_domains(&self, spec: SpecIx, node: &KubeNode) -> impl Iterator<Item = u32> {
        self.soft_spread_counters(spec).map(move |counter| {
            let key = self.spread_scope(counter).key();
            match node.labels.get(self.topology_key(key)) {
                Some(value) => self.spread_counter(counter).pods_in(self.topology.domain_by_name(key, value)),
                None => u32::MAX,
            }
        })
    }
}
