//! Who is where: the working copy of a cluster on which placements are tried, and taken back.
//!
//! Everything that a filter of the scheduler asks is kept as a count that one placement changes in a few steps
//! (free room, ports, volumes, pods for each topology value and selector), so that judging costs what the pod's own
//! terms cost, however many pods there are. All lists of the cluster may come in any order.

mod build;
mod counts;
mod kinds;
mod moves;
mod node;
mod preferences;
mod scope;
mod statics;
mod table;

pub use moves::Mark;

pub(in crate::kubernetes) use counts::{Affinity as AffinityCount, Anti as AntiCount, Spread as SpreadCount};
pub(in crate::kubernetes) use kinds::Kind;
pub(in crate::kubernetes) use node::{Nameless, Node};
pub(in crate::kubernetes) use scope::Scope;
pub(in crate::kubernetes) use table::{NONE as NO_VALUE, PODS_COLUMN, unit_of};

use super::fit::node_affinity::Place;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use counts::{Affinities, Antis, Spreads};
use ostler_model::kube::{Cluster, Filter, HOSTNAME, HostPort, KubePolicy, PodSpec};
use ostler_model::{NodeId, SpecIx};
use statics::Statics;
use table::{Resources, Topology};

/// A node of a [`Ledger`]. Those of the cluster have their place in [`Cluster::nodes`]; added ones follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIx(pub u32);

impl NodeIx {
    const fn at(self) -> usize {
        self.0 as usize
    }
}

/// Who is where. Pods are known by what they ask for: the place in [`Cluster::specs`].
#[derive(Debug)]
pub struct Ledger<'a> {
    cluster: &'a Cluster,
    specs: Vec<&'a PodSpec>,
    kinds: Vec<Kind>,
    off: Off,
    resources: Resources,
    pub(in crate::kubernetes) topology: Topology,
    pub(in crate::kubernetes) statics: Statics<'a>,
    spreads: Spreads,
    affinities: Affinities,
    antis: Antis,
    pub(in crate::kubernetes) ports: Vec<HostPort>,
    /// The driver of each volume.
    drivers: Vec<&'a str>,
    /// Pods that use each volume, on any node.
    pub(in crate::kubernetes) volume_uses: Vec<u32>,
    nodes: Vec<Node<'a>>,
    by_name: BTreeMap<NodeId, u32>,
    /// The node that each pod of the cluster is bound to.
    homes: Vec<Option<NodeIx>>,
    /// What is free, node by node, [`Resources::len`] amounts each.
    free: Vec<i64>,
    /// What there is, likewise.
    capacity: Vec<i64>,
    nominations: Vec<Nomination>,
    log: Vec<moves::Op>,
    /// How often a pod has been checked against a node.
    pub(in crate::kubernetes) checks: core::cell::Cell<u64>,
}

/// The scheduler means to place a waiting pod on a node once others have left it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Nomination {
    /// The pod, by place in [`Cluster::pods`].
    pub pod: u32,
    /// What it asks for.
    pub spec: SpecIx,
    pub node: NodeIx,
    /// It counts; no longer once it is withdrawn.
    pub active: bool,
}

/// Filters that are switched off.
#[derive(Debug, Clone, Copy, Default)]
struct Off(u16);

impl Off {
    fn of(policy: &KubePolicy) -> Self {
        Self(policy.filters_off.iter().fold(0, |bits, &filter| bits | 1 << filter as u16))
    }
}

impl<'a> Ledger<'a> {
    /// All nodes of the cluster with the pods that are bound to them. A pod whose node or spec is not there is left
    /// out.
    pub fn new(cluster: &'a Cluster, policy: &KubePolicy) -> Self {
        Self::with(cluster, policy, &[])
    }

    /// The same, with specs beside those of the cluster: they are numbered on from [`Cluster::specs`].
    pub fn with(cluster: &'a Cluster, policy: &KubePolicy, extra: &'a [PodSpec]) -> Self {
        build::ledger(cluster, Off::of(policy), extra)
    }

    /// Nodes, removed ones too.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// No nodes at all.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Every node that has not been removed.
    pub fn nodes(&self) -> impl Iterator<Item = NodeIx> + '_ {
        (0..).map(NodeIx).zip(&self.nodes).filter(|(_, node)| node.alive).map(|(ix, _)| ix)
    }

    /// Has it not been removed?
    pub fn is_there(&self, node: NodeIx) -> bool {
        self.nodes.get(node.at()).is_some_and(|node| node.alive)
    }

    /// The node of the cluster with this name.
    pub fn node(&self, name: &str) -> Option<NodeIx> {
        self.by_name.get(name).map(|&ix| NodeIx(ix))
    }

    /// The node that a pod is bound to, by the pod's place in [`Cluster::pods`].
    pub(in crate::kubernetes) fn home(&self, pod: u32) -> Option<NodeIx> {
        self.homes[pod as usize]
    }

    /// What a spec number stands for.
    pub fn spec(&self, spec: SpecIx) -> Option<&'a PodSpec> {
        self.specs.get(spec.index()).copied()
    }

    /// What is on a node, in no order that means anything: what each asks for, and whether it is terminating.
    pub fn pods_on(&self, node: NodeIx) -> impl Iterator<Item = (SpecIx, bool)> + '_ {
        let pods = self.nodes.get(node.at()).map_or(&[][..], |node| &node.pods[..]);
        pods.iter().map(|pod| (pod.spec, pod.terminating))
    }

    /// The resources of the columns, in their order: `cpu` (in thousandths), `memory` and `pods` first, the others by
    /// name, in whole units.
    pub fn resource_names(&self) -> &[Arc<str>] {
        &self.resources.names
    }

    /// What is free on a node, column by column; below zero if more is taken than there is. Nothing for a node that
    /// is not there.
    pub fn free(&self, node: NodeIx) -> &[i64] {
        self.row(&self.free, node)
    }

    /// What a node has, column by column.
    pub fn capacity(&self, node: NodeIx) -> &[i64] {
        self.row(&self.capacity, node)
    }

    /// What a pod asks for, column by column. A column that it asks nothing of does not matter to it, even below
    /// zero.
    pub fn request(&self, spec: SpecIx) -> &[i64] {
        let columns = self.resources.len();
        let start = spec.index() * columns;
        self.resources.requests.get(start..start + columns).unwrap_or(&[])
    }

    fn row<'s>(&self, table: &'s [i64], node: NodeIx) -> &'s [i64] {
        if !self.is_there(node) {
            return &[];
        }
        let columns = self.resources.len();
        table.get(node.at() * columns..(node.at() + 1) * columns).unwrap_or(&[])
    }

    /// Do only resources and what never changes about a node (labels, taints, cordon, features) decide about this
    /// spec? Then it fits where [`Self::static_fit`] says yes and the columns have room, and it may be placed in binpack
    /// ([`Self::place_many`]), nodes with nominations ([`Self::is_awaited`]) apart.
    pub fn is_plain(&self, spec: SpecIx) -> bool {
        self.kinds.get(spec.index()).is_some_and(|kind| kind.plain)
    }

    /// Does the spec ask for a host or node by its name? Then no node stands for another.
    pub(in crate::kubernetes) fn goes_by_name(&self, spec: SpecIx) -> bool {
        self.kind(spec).is_some_and(|kind| self.statics.goes_by_name(kind.group))
    }

    /// Specs of one number ask the same of a node's nature.
    pub(in crate::kubernetes) fn nature(&self, spec: SpecIx) -> u32 {
        self.kind(spec).map_or(u32::MAX, |kind| kind.group)
    }

    /// The value of a label of a node, made-up names of hosts among them.
    pub(in crate::kubernetes) fn label(&self, node: NodeIx, key: &str) -> Option<&str> {
        self.at(node).and_then(|node| node.label(key))
    }

    /// Nodes of one number are alike to every selector, taint and feature.
    pub(in crate::kubernetes) fn class(&self, node: NodeIx) -> u32 {
        self.nodes.get(node.at()).map_or(u32::MAX, |node| node.class)
    }

    /// New nodes with equal answers are alike to every spread and affinity.
    pub(in crate::kubernetes) fn topology_of(&self, node: NodeIx) -> Vec<u32> {
        let keys = (0..).zip(&self.topology.keys).filter(|(_, key)| &***key != HOSTNAME);
        let values = keys.map(|(key, _)| self.topology.value(node.at(), key));
        let scopes = self.spreads.scopes.iter().map(|scope| u32::from(scope.counts(node.at())));
        let daemons = self.pods_on(node).map(|(spec, _)| spec).filter(|&spec| self.kinds[spec].is_counted());
        values.chain(scopes).chain(daemons.map(|spec| spec.0)).collect()
    }

    /// Must the first of these pods run near one like the second?
    pub(in crate::kubernetes) fn follows(&self, spec: SpecIx, leader: SpecIx) -> bool {
        let terms = self.kind(spec).and_then(|kind| kind.affinity);
        terms.zip(self.kind(leader)).is_some_and(|(terms, leader)| leader.in_affinities.contains(&terms))
    }

    /// How many domains with a node each spread rule of such a pod has.
    pub(in crate::kubernetes) fn domains_with_nodes(&self, spec: SpecIx) -> Vec<u32> {
        let rules = self.kind(spec).into_iter().flat_map(|kind| &kind.spread);
        rules.map(|&(group, _)| self.spread(group).1.places()).collect()
    }

    /// Does a waiting pod count on this node after others have left it? Then its columns do not tell all.
    pub fn is_awaited(&self, node: NodeIx) -> bool {
        self.nodes.get(node.at()).is_some_and(|node| node.awaited > 0)
    }

    /// Pods that the scheduler has nominated to nodes. Their room counts for pods of no higher priority until they
    /// are withdrawn, which is to be done before such a pod is itself judged or placed.
    pub fn nominations(&self) -> &[Nomination] {
        &self.nominations
    }

    pub(in crate::kubernetes) fn kind(&self, spec: SpecIx) -> Option<&Kind> {
        self.kinds.get(spec.index())
    }

    pub(in crate::kubernetes) fn at(&self, node: NodeIx) -> Option<&Node<'a>> {
        self.nodes.get(node.at()).filter(|node| node.alive)
    }

    pub(in crate::kubernetes) const fn on(&self, filter: Filter) -> bool {
        self.off.0 & (1 << filter as u16) == 0
    }

    /// The driver of a volume, by the volume's number.
    pub(in crate::kubernetes) fn driver(&self, volume: u32) -> &'a str {
        self.drivers[volume as usize]
    }

    pub(in crate::kubernetes) fn spread(&self, group: u32) -> (&SpreadCount, &Scope) {
        let count = &self.spreads.groups[group as usize];
        (count, &self.spreads.scopes[count.scope as usize])
    }

    pub(in crate::kubernetes) fn affinity(&self, group: u32) -> &AffinityCount {
        &self.affinities.0[group as usize]
    }

    pub(in crate::kubernetes) fn anti(&self, term: u32) -> &AntiCount {
        &self.antis.0[term as usize]
    }

    /// A topology label by its number.
    pub(in crate::kubernetes) fn topology_key(&self, key: u32) -> &str {
        self.topology.keys.get(key as usize).map_or("", |key| key)
    }
}
