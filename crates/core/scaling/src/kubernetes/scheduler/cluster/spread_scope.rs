//! Tracks which nodes and domains are eligible for a topology spread constraint.
//!
//! A node is eligible if it has all topology keys of the pod's constraints, and passes the constraint's
//! `nodeAffinityPolicy` and `nodeTaintsPolicy`. Only pods on eligible nodes count toward the skew.
//!
//! The simulation *deactivates* a node to try out its removal, and *activates* it again to undo that. A deactivated
//! node keeps its index, but does not count in its domain.

use super::node::Node;
use super::static_filters::StaticFilters;
use super::topology::{NO_DOMAIN, Topology};
use alloc::vec::Vec;

/// The nodes that are eligible under one [`ScopeRule`]. Constraints with equal rules share a scope.
#[derive(Debug)]
pub(crate) struct SpreadScope {
    rule: ScopeRule,
    /// By node index. Deactivating a node does not change its entry.
    is_eligible: Vec<bool>,
    /// The number of eligible nodes in each domain, without deactivated nodes.
    nodes_by_domain: Vec<u32>,
    /// The number of entries of `nodes_by_domain` that are above zero.
    domain_count: u32,
}

/// The conditions under which a node is eligible.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ScopeRule {
    /// The id of the constraint's topology key.
    pub(crate) key: u32,
    /// The topology keys that a node must have, including `key`, sorted.
    pub(crate) required_keys: Vec<u32>,
    /// An id that pods share if they have the same node selector, node affinity, tolerations and required features.
    /// `None` if the topology spread constraint honors neither the node affinity nor taints.
    pub(crate) affinity_and_tolerations_id: Option<u32>,
    /// Whether the node must match the pod's node selector and required node affinity.
    pub(crate) honors_affinity: bool,
    /// Whether the pod must tolerate the node's taints.
    pub(crate) honors_taints: bool,
}

impl ScopeRule {
    /// Whether the node passes the constraint's `nodeAffinityPolicy` and `nodeTaintsPolicy`. A draining node has the
    /// drain taint, although its list of taints leaves that out.
    fn passes_policies(&self, node: &Node<'_>, filters: &StaticFilters<'_>) -> bool {
        let Some(affinity_and_tolerations_id) = self.affinity_and_tolerations_id else { return true };
        let results = filters.results(affinity_and_tolerations_id, node);
        (!self.honors_affinity || results.matches_node_affinity())
            && (!self.honors_taints || (results.tolerates_taints() && !node.object.draining))
    }
}

impl SpreadScope {
    pub(crate) const fn new(rule: ScopeRule) -> Self {
        Self { rule, is_eligible: Vec::new(), nodes_by_domain: Vec::new(), domain_count: 0 }
    }

    /// The id of the topology key whose values are the domains.
    pub(crate) const fn key(&self) -> u32 {
        self.rule.key
    }

    /// The number of domains that have an eligible node.
    pub(crate) const fn domain_count(&self) -> u32 {
        self.domain_count
    }

    /// The domain of a node, or `None` if the node is not eligible.
    pub(crate) fn domain_of(&self, node: usize, topology: &Topology) -> Option<u32> {
        self.includes(node).then(|| topology.domain(node, self.rule.key))
    }

    /// Whether the node is eligible, even if it is deactivated.
    pub(crate) fn includes(&self, node: usize) -> bool {
        self.is_eligible.get(node).copied().unwrap_or(false)
    }

    /// Appends a node, and counts it in its domain if it is eligible. `topology` must already have the node.
    pub(crate) fn push_node(
        &mut self,
        index: usize,
        node: &Node<'_>,
        topology: &Topology,
        filters: &StaticFilters<'_>,
    ) {
        let has_all_keys =
            self.rule.required_keys.iter().all(|&key| topology.domain(index, key) != NO_DOMAIN);
        self.is_eligible.push(has_all_keys && self.rule.passes_policies(node, filters));
        self.activate_node(index, topology);
    }

    /// Undoes the last [`Self::push_node`]. The node must have been deactivated first.
    pub(crate) fn pop_node(&mut self) {
        self.is_eligible.pop();
    }

    /// Counts a new or deactivated node in its domain, if it is eligible.
    pub(crate) fn activate_node(&mut self, node: usize, topology: &Topology) {
        let Some(domain) = self.domain_of(node, topology) else { return };
        let domain = domain as usize;
        if self.nodes_by_domain.len() <= domain {
            self.nodes_by_domain.resize(domain + 1, 0);
        }
        self.nodes_by_domain[domain] += 1;
        if self.nodes_by_domain[domain] == 1 {
            self.domain_count += 1;
        }
    }

    /// Stops counting an active node in its domain.
    pub(crate) fn deactivate_node(&mut self, node: usize, topology: &Topology) {
        let Some(domain) = self.domain_of(node, topology) else { return };
        let nodes = &mut self.nodes_by_domain[domain as usize];
        *nodes -= 1;
        if *nodes == 0 {
            self.domain_count -= 1;
        }
    }
}
