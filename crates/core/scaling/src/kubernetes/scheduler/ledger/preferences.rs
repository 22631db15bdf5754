//! Preferred node affinity and soft topology spread. Neither says whether a pod fits.

use super::{Ledger, NodeIx};
use crate::kubernetes::scheduler::fit::node_affinity::term_holds;
use core::cmp::Reverse;
use ostler_model::SpecIx;
use ostler_model::kube::KubeNode;

/// The smallest is the best: the weight of the preferred terms that hold, then the replicas in the same domains.
pub(crate) type Dislike = (Reverse<u64>, u64);

impl Ledger<'_> {
    pub(crate) fn has_preferences(&self, spec: SpecIx) -> bool {
        self.spec(spec).is_some_and(|spec| !spec.preferences.is_empty() || !spec.soft_spread.is_empty())
    }

    /// What these pods, each a spec and a count, think of a new node.
    pub(crate) fn dislike(&self, pods: &[(SpecIx, u64)], node: &KubeNode) -> Dislike {
        let weight = pods.iter().map(|&(spec, count)| self.weight(spec, node) * count);
        let replicas = pods.iter().flat_map(|&(spec, _)| self.replicas_near(spec, node));
        (Reverse(weight.sum()), replicas.map(u64::from).sum())
    }

    /// What pods would lose with their node: the weight of their preferred terms, and domains that have no other replica.
    pub(crate) fn loss(&self, specs: impl Iterator<Item = SpecIx>, node: &KubeNode) -> (u64, usize) {
        specs.fold((0, 0), |(weight, domains), spec| {
            let alone = self.replicas_near(spec, node).filter(|&replicas| replicas == 1);
            (weight + self.weight(spec, node), domains + alone.count())
        })
    }

    /// The counts of the soft spread rules that such a pod has and is counted in.
    pub(crate) fn soft_spreads(&self, spec: SpecIx) -> impl Iterator<Item = u32> + '_ {
        let rules = self.kind(spec).into_iter().flat_map(|kind| &kind.soft_spread);
        rules.filter(|(_, counted)| *counted).map(|&(group, _)| group)
    }

    /// The same for all of its spread rules.
    pub(crate) fn spreads(&self, spec: SpecIx) -> impl Iterator<Item = u32> + '_ {
        let hard = self.kind(spec).into_iter().flat_map(|kind| &kind.spread);
        hard.filter(|(_, counted)| *counted).map(|&(group, _)| group).chain(self.soft_spreads(spec))
    }

    /// How many domains have replicas of this count.
    pub(crate) fn domains(&self, group: u32) -> usize {
        self.spread(group).0.occupied()
    }

    /// Would one more replica on this node leave them all in one domain?
    pub(crate) fn gathers(&self, group: u32, node: NodeIx) -> bool {
        let (count, scope) = self.spread(group);
        count.occupied() == 1 && count.pods(self.topology.value(node.at(), scope.key())) > 0
    }

    fn weight(&self, spec: SpecIx, node: &KubeNode) -> u64 {
        let terms = self.spec(spec).into_iter().flat_map(|spec| &spec.preferences);
        terms.filter(|term| term_holds(&term.nodes, node)).map(|term| u64::from(term.weight)).sum()
    }

    /// Replicas in the node's domain, rule by rule. A node without the label is the worst, as for the scheduler.
    fn replicas_near(&self, spec: SpecIx, node: &KubeNode) -> impl Iterator<Item = u32> {
        self.soft_spreads(spec).map(move |group| {
            let (count, scope) = self.spread(group);
            let value = node.labels.get(self.topology_key(scope.key()));
            value.map_or(u32::MAX, |value| count.pods(self.topology.number(scope.key(), value)))
        })
    }
}
