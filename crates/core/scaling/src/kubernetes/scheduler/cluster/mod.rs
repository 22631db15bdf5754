//! [`SimulatedCluster`], a working copy of a cluster on which placements are tried and reverted.
//!
//! Everything that the scheduler's filters read is kept as a counter that each placement updates: free resources, host
//! ports, volumes, and matching pods per topology domain. The time to check a pod therefore depends on its own
//! constraints, and not on the number of pods in the cluster. [`Cluster::nodes`] and [`Cluster::pods`] need not be
//! sorted.

mod build;
mod columns;
mod counters;
mod mutations;
mod node;
mod preferences;
mod spec_info;
mod spread_scope;
mod static_filters;
mod topology;

pub use mutations::ClusterCheckpoint;

pub(in crate::kubernetes) use columns::{PODS_COLUMN, column_unit};
pub(in crate::kubernetes) use node::{LabelsOnly, Node};
pub(in crate::kubernetes) use preferences::{PreferenceLoss, PreferencePenalty};
pub(in crate::kubernetes) use spec_info::{SpecInfo, SpreadUse};
pub(in crate::kubernetes) use topology::NO_DOMAIN;

use super::fit::node_affinity::SelectableNode;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use columns::Columns;
use counters::{AffinityCounter, AntiAffinityCounter, SpreadCounter, Spreads};
use ostler_model::kube::{Cluster, Filter, HOSTNAME, HostPort, KubePolicy, PodSpec};
use ostler_model::{NodeId, SpecIx};
use spread_scope::SpreadScope;
use static_filters::StaticFilters;
use topology::Topology;

/// A node of a [`SimulatedCluster`]. Real nodes have their index in [`Cluster::nodes`], and added nodes follow them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIx(pub u32);

impl NodeIx {
    const fn index(self) -> usize {
        self.0 as usize
    }
}

/// The nodes of a cluster and the pods on each. Pods are identified only by their index in [`Cluster::specs`], so pods
/// with the same spec are interchangeable.
#[derive(Debug)]
pub struct SimulatedCluster<'a> {
    cluster: &'a Cluster,
    /// The specs of the cluster, followed by the caller's extra specs.
    specs: Vec<&'a PodSpec>,
    /// What was computed in advance for each of `specs`.
    spec_infos: Vec<SpecInfo>,
    disabled_filters: DisabledFilters,
    /// Gives each resource a column, and holds the requests of all specs as rows of integers.
    columns: Columns,
    /// The domain of each node under each topology key, as integer ids.
    pub(in crate::kubernetes) topology: Topology,
    /// Cached results of the *static* filters, which do not depend on a node's pods. They check its labels, taints,
    /// cordon and declared features.
    pub(in crate::kubernetes) static_filters: StaticFilters<'a>,
    /// The eligible nodes and the pod counts of all topology spread constraints.
    spreads: Spreads,
    /// One counter for each distinct list of required pod affinity terms.
    affinities: Vec<AffinityCounter>,
    /// One counter for each distinct anti-affinity term.
    anti_affinities: Vec<AntiAffinityCounter>,
    /// The distinct host ports of all specs. The index of a port is its id.
    pub(in crate::kubernetes) ports: Vec<HostPort>,
    /// The CSI driver of each volume, by volume id.
    drivers: Vec<&'a str>,
    /// How many pods in the whole cluster use each volume, by volume id.
    pub(in crate::kubernetes) volume_users: Vec<u32>,
    /// All nodes, including removed ones, so that a [`NodeIx`] stays valid.
    nodes: Vec<Node<'a>>,
    /// The index of each real node.
    by_name: BTreeMap<NodeId, u32>,
    /// The node that each of [`Cluster::pods`] is bound to.
    bound_nodes: Vec<Option<NodeIx>>,
    /// Free resources: one row of [`Columns::len`] amounts per node.
    free: Vec<i64>,
    /// Allocatable resources, in the same layout as `free`.
    capacity: Vec<i64>,
    nominations: Vec<Nomination>,
    /// The changes that [`Self::revert`] can undo, oldest first.
    undo_log: Vec<mutations::Mutation>,
    /// How often a pod has been checked against a node.
    pub(in crate::kubernetes) fit_checks: core::cell::Cell<u64>,
}

/// A pending pod with a `nominatedNodeName`. The scheduler will bind it there once the preempted pods have terminated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Nomination {
    /// The index of the pod in [`Cluster::pods`].
    pub pod: u32,
    pub spec: SpecIx,
    pub node: NodeIx,
    /// False after [`SimulatedCluster::withdraw_nomination`].
    pub active: bool,
}

/// The filters that the policy turns off, with one bit for each [`Filter`].
#[derive(Debug, Clone, Copy, Default)]
struct DisabledFilters(u16);

impl DisabledFilters {
    fn from_policy(policy: &KubePolicy) -> Self {
        Self(policy.filters_off.iter().fold(0, |bits, &filter| bits | 1 << filter as u16))
    }
}

impl<'a> SimulatedCluster<'a> {
    /// Copies all nodes of the cluster with the pods that are bound to them. Pods with an unknown node or spec are
    /// skipped.
    pub fn new(cluster: &'a Cluster, policy: &KubePolicy) -> Self {
        Self::with_extra_specs(cluster, policy, &[])
    }

    /// Like [`Self::new`], with additional specs whose indices continue after those of [`Cluster::specs`].
    pub fn with_extra_specs(cluster: &'a Cluster, policy: &KubePolicy, extra: &'a [PodSpec]) -> Self {
        Self::build(cluster, DisabledFilters::from_policy(policy), extra)
    }

    /// The number of nodes, including removed ones.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Whether there are no nodes, not even removed ones.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Every node that has not been removed.
    pub fn nodes(&self) -> impl Iterator<Item = NodeIx> + '_ {
        (0..).map(NodeIx).zip(&self.nodes).filter(|(_, node)| node.is_present).map(|(index, _)| index)
    }

    /// Whether the node exists and has not been removed.
    pub fn contains(&self, node: NodeIx) -> bool {
        self.nodes.get(node.index()).is_some_and(|node| node.is_present)
    }

    /// Finds a real node. Nodes from [`Self::add_node`] cannot be found by name.
    pub fn node_by_name(&self, name: &str) -> Option<NodeIx> {
        self.by_name.get(name).map(|&index| NodeIx(index))
    }

    /// The node that a pod is bound to in the real cluster. `pod` is an index into [`Cluster::pods`].
    pub(in crate::kubernetes) fn bound_node(&self, pod: u32) -> Option<NodeIx> {
        self.bound_nodes[pod as usize]
    }

    pub fn spec(&self, spec: SpecIx) -> Option<&'a PodSpec> {
        self.specs.get(spec.index()).copied()
    }

    /// The scheduling priority of a spec, or 0 if the spec is unknown.
    pub(in crate::kubernetes) fn priority(&self, spec: SpecIx) -> i32 {
        self.spec(spec).map_or(0, |spec| spec.priority)
    }

    /// Whether the spec has a topology spread constraint with `DoNotSchedule`.
    pub(in crate::kubernetes) fn has_required_spread(&self, spec: SpecIx) -> bool {
        self.spec(spec).is_some_and(|spec| !spec.spread.is_empty())
    }

    /// The spec of each pod on a node, and whether the pod is terminating. Pods are listed in the order in which they
    /// were placed, except that [`Self::unplace`] moves the last one into the gap.
    pub fn pods_on(&self, node: NodeIx) -> impl Iterator<Item = (SpecIx, bool)> + '_ {
        let pods = self.nodes.get(node.index()).map_or(&[][..], |node| &node.pods[..]);
        pods.iter().map(|pod| (pod.spec, pod.terminating))
    }

    /// The resource in each column of [`Self::free`], [`Self::capacity`] and [`Self::request`]. The first three are
    /// `cpu` (in millicores), `memory` and `pods`. The others are sorted by name.
    pub fn resource_names(&self) -> &[Arc<str>] {
        &self.columns.names
    }

    /// The free resources of a node, by column. An overcommitted resource is negative. The slice is empty for a removed
    /// or unknown node.
    pub fn free(&self, node: NodeIx) -> &[i64] {
        self.row(&self.free, node)
    }

    /// The allocatable resources of a node, by column. This is the Node's `status.allocatable`, not its
    /// `status.capacity`.
    pub fn capacity(&self, node: NodeIx) -> &[i64] {
        self.row(&self.capacity, node)
    }

    /// The requests of a pod, by column. A request of zero always fits, even if the resource is overcommitted.
    pub fn request(&self, spec: SpecIx) -> &[i64] {
        let columns = self.columns.len();
        let start = spec.index() * columns;
        self.columns.requests.get(start..start + columns).unwrap_or(&[])
    }

    fn row<'s>(&self, table: &'s [i64], node: NodeIx) -> &'s [i64] {
        if !self.contains(node) {
            return &[];
        }
        let columns = self.columns.len();
        table.get(node.index() * columns..(node.index() + 1) * columns).unwrap_or(&[])
    }

    /// Whether the spec has no topology spread, pod affinity, host port or volume to check, and no
    /// anti-affinity term selects it. Such a pod fits wherever it
    /// [passes the static filters](Self::passes_static_filters) and its requests are free, so it can be bin-packed.
    /// Nodes [with nominations](Self::has_nominations) are an exception.
    pub fn is_bin_packable(&self, spec: SpecIx) -> bool {
        self.spec_infos.get(spec.index()).is_some_and(|info| info.is_bin_packable)
    }

    /// Whether the spec selects nodes by name or hostname. It may then fit on only one of two nodes of the same
    /// [class](Self::node_class).
    pub(in crate::kubernetes) fn selects_by_name(&self, spec: SpecIx) -> bool {
        self.spec_info(spec).is_some_and(|info| self.static_filters.selects_by_name(info.constraint_class))
    }

    /// An id that specs share if they have the same node selector, node affinity and tolerations, and require the same
    /// features in a node's `status.declaredFeatures`. An unknown spec gets `u32::MAX`.
    pub(in crate::kubernetes) fn constraint_class(&self, spec: SpecIx) -> u32 {
        self.spec_info(spec).map_or(u32::MAX, |info| info.constraint_class)
    }

    /// The value of a node's label. An added node has a generated hostname label.
    pub(in crate::kubernetes) fn label(&self, node: NodeIx, key: &str) -> Option<&str> {
        self.get_node(node).and_then(|node| node.label(key))
    }

    /// An id that nodes share if no node selector, toleration or required feature can distinguish them, except by name.
    /// An unknown node gets `u32::MAX`.
    pub(in crate::kubernetes) fn node_class(&self, node: NodeIx) -> u32 {
        self.nodes.get(node.index()).map_or(u32::MAX, |node| node.class)
    }

    /// A value that is equal for two newly added nodes if no topology spread or pod affinity can distinguish them.
    pub(in crate::kubernetes) fn topology_signature(&self, node: NodeIx) -> Vec<u32> {
        // Every new node has its own hostname, so that label is left out.
        let keys = (0..).zip(&self.topology.keys).filter(|(_, key)| &***key != HOSTNAME);
        let domains = keys.map(|(key, _)| self.topology.domain(node.index(), key));
        let scopes = self.spreads.scopes.iter().map(|scope| u32::from(scope.includes(node.index())));
        // A new node has only DaemonSet pods. Those matter if a constraint counts them, or they have an anti-affinity.
        let daemon_specs = self
            .pods_on(node)
            .map(|(spec, _)| spec)
            .filter(|&spec| self.spec_infos[spec].affects_other_pods());
        domains.chain(scopes).chain(daemon_specs.map(|spec| spec.0)).collect()
    }

    /// Whether `spec` has a required pod affinity, all of whose terms select pods of `target`.
    pub(in crate::kubernetes) fn has_affinity_to(&self, spec: SpecIx, target: SpecIx) -> bool {
        let Some(counter) = self.spec_info(spec).and_then(|info| info.affinity) else { return false };
        self.spec_info(target).is_some_and(|target| target.matched_affinities.contains(&counter))
    }

    /// For each required topology spread constraint of the spec, the number of domains that have an eligible node.
    pub(in crate::kubernetes) fn domains_with_nodes(&self, spec: SpecIx) -> Vec<u32> {
        let constraints = self.spec_info(spec).into_iter().flat_map(|info| &info.spread);
        constraints.map(|spread| self.spread_scope(spread.counter).domain_count()).collect()
    }

    /// Whether a pending pod is nominated to the node. [`Self::free`] does not subtract the requests of that pod.
    pub fn has_nominations(&self, node: NodeIx) -> bool {
        self.nodes.get(node.index()).is_some_and(|node| node.nominations > 0)
    }

    /// The pods that the scheduler has nominated to nodes. A nomination reserves room against pods of equal or lower
    /// priority, so it must be withdrawn before the nominated pod itself is checked or placed.
    pub fn nominations(&self) -> &[Nomination] {
        &self.nominations
    }

    pub(in crate::kubernetes) fn spec_info(&self, spec: SpecIx) -> Option<&SpecInfo> {
        self.spec_infos.get(spec.index())
    }

    /// Returns `None` for a removed or unknown node.
    pub(in crate::kubernetes) fn get_node(&self, node: NodeIx) -> Option<&Node<'a>> {
        self.nodes.get(node.index()).filter(|node| node.is_present)
    }

    pub(in crate::kubernetes) const fn is_enabled(&self, filter: Filter) -> bool {
        self.disabled_filters.0 & (1 << filter as u16) == 0
    }

    /// The CSI driver of the volume with this id.
    pub(in crate::kubernetes) fn driver(&self, volume: u32) -> &'a str {
        self.drivers[volume as usize]
    }

    pub(in crate::kubernetes) fn spread_counter(&self, counter: u32) -> &SpreadCounter {
        &self.spreads.counters[counter as usize]
    }

    /// The nodes on which a topology spread counter counts pods.
    pub(in crate::kubernetes) fn spread_scope(&self, counter: u32) -> &SpreadScope {
        &self.spreads.scopes[self.spread_counter(counter).scope as usize]
    }

    pub(in crate::kubernetes) fn affinity_counter(&self, counter: u32) -> &AffinityCounter {
        &self.affinities[counter as usize]
    }

    pub(in crate::kubernetes) fn anti_affinity_counter(&self, counter: u32) -> &AntiAffinityCounter {
        &self.anti_affinities[counter as usize]
    }

    /// The name of the topology key with this id, or an empty string if the id is unknown.
    pub(in crate::kubernetes) fn topology_key(&self, key: u32) -> &str {
        self.topology.keys.get(key as usize).map_or("", |key| key)
    }
}
