//! A draft is a set of new nodes whose instance types are not final, with the pods that are placed on them.
//!
//! Each node tracks the offerings (kinds of machine) that all of its pods accept, and counts as the cheapest one that
//! is large enough. Adding a pod may move the node to a larger offering of its [`Site`](super::demand::Site), which is
//! a set of offerings in the same topology domains, such as all instance types of one zone. Placements can be undone. A
//! finished draft becomes a [`NodePlan`], which can be applied to the simulation.

use super::demand::Demand;
use crate::binpack::BitSet;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scheduler::cluster::{ClusterCheckpoint, NodeIx};
use crate::kubernetes::simulation::Simulation;
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

/// A new node whose offering may still change.
#[derive(Clone)]
pub(super) struct DraftNode {
    /// An index into [`Demand::sites`].
    pub(super) site: usize,
    /// The offerings that all of the node's pods accept, whether or not they are large enough for all pods together.
    pub(super) allowed_offerings: BitSet,
    /// The node's current offering, as an index into the offerings of its site. Those are sorted by cost, so in this
    /// file a larger *size* is an offering that costs at least as much, and not a count of CPUs.
    pub(super) size: usize,
    /// Represents the node in the simulated cluster, for topology spread constraints, affinities and ports. It keeps
    /// the node's first offering, so its free resources mean nothing.
    pub(super) node: NodeIx,
    /// The sum of the requests of the node's pods.
    requested: Vec<i64>,
}

/// Where to place one pod.
#[derive(Clone, Copy)]
pub(super) enum Destination {
    /// A node that is not part of the draft.
    Existing(NodeIx),
    /// The draft's node at `index`, which needs this size for the additional pod.
    Drafted { index: usize, size: usize },
    /// A node to add to the draft. With `preferred_only`, it may only grow to the app's preferred offerings.
    New { site: usize, size: usize, preferred_only: bool },
}

/// The placement of one pod, with what is needed to undo it.
struct Step {
    app: usize,
    node: NodeIx,
    /// The simulated cluster before the placement.
    checkpoint: ClusterCheckpoint,
    /// `None` if the pod went to an existing node.
    change: Option<NodeChange>,
}

/// How a step changed a node of the draft.
struct NodeChange {
    index: usize,
    /// The node before the step, or `None` if the step added it.
    previous: Option<DraftNode>,
}

/// The new nodes and the pod placements so far. An *app* is the pending pods with one spec, and is identified by its
/// index in [`Demand::apps`].
pub(super) struct Draft<'d> {
    demand: &'d Demand,
    pub(super) nodes: Vec<DraftNode>,
    /// The number of unplaced pods of each app.
    pub(super) unplaced: Vec<u64>,
    /// The number of nodes in each site, including existing ones.
    pub(super) nodes_per_site: Vec<u64>,
    /// The launch limits, with the draft's nodes counted.
    pub(super) limits: LaunchLimits,
    /// The simulated cluster before the draft.
    start: ClusterCheckpoint,
    steps: Vec<Step>,
}

impl<'d> Draft<'d> {
    pub(super) fn new(sim: &Simulation<'_>, demand: &'d Demand) -> Self {
        let nodes_per_site = demand
            .sites
            .iter()
            .map(|site| site.offerings.iter().map(|&offering| sim.machine_count(offering)).sum());
        Self {
            demand,
            nodes: Vec::new(),
            unplaced: demand.apps.iter().map(|app| app.count).collect(),
            nodes_per_site: nodes_per_site.collect(),
            limits: sim.limits.clone(),
            start: sim.cluster.checkpoint(),
            steps: Vec::new(),
        }
    }

    /// The node's current offering.
    pub(super) fn offering_of(&self, node: &DraftNode) -> OfferingIx {
        self.demand.sites[node.site].offerings[node.size]
    }

    /// The smallest size at which the node at `index` holds one more pod of `app`. `None` if there is none within
    /// `max_cost` and the launch limits. Changes nothing.
    pub(super) fn size_with_pod(
        &mut self,
        index: usize,
        app: usize,
        request: &[i64],
        max_cost: u64,
    ) -> Option<usize> {
        let node = &self.nodes[index];
        let current = self.offering_of(node);
        for (size, &offering) in self.demand.sites[node.site].offerings.iter().enumerate().skip(node.size) {
            if self.demand.costs[offering] > max_cost {
                break;
            }
            if !self.demand.apps[app].offerings.contains(offering)
                || !node.allowed_offerings.contains(offering)
            {
                continue;
            }
            let mut amounts = node.requested.iter().zip(request).zip(&self.demand.free[offering]);
            let is_large_enough =
                amounts.all(|((requested, additional), &free)| requested + additional <= free.max(0));
            if is_large_enough
                && (offering == current || limits_allow_swap(&mut self.limits, current, offering))
            {
                return Some(size);
            }
        }
        None
    }

    /// Adds an empty node to the draft and to the simulated cluster, and returns its index in the draft.
    pub(super) fn add_node(
        &mut self,
        sim: &mut Simulation<'_>,
        site: usize,
        size: usize,
        allowed_offerings: BitSet,
    ) -> usize {
        let offering = self.demand.sites[site].offerings[size];
        let node = sim.cluster.add_node(&sim.input.offerings[offering].template);
        self.limits.reserve(offering, 1);
        self.nodes_per_site[site] += 1;
        let requested = alloc::vec![0; self.demand.free[offering].len()];
        self.nodes.push(DraftNode { site, allowed_offerings, size, node, requested });
        self.nodes.len() - 1
    }

    /// Places one pod of an app, without checking that it fits.
    pub(super) fn place(&mut self, sim: &mut Simulation<'_>, app_index: usize, destination: Destination) {
        let app = &self.demand.apps[app_index];
        let checkpoint = sim.cluster.checkpoint();
        let (node, change) = match destination {
            Destination::Existing(node) => (node, None),
            Destination::Drafted { index, size } => {
                let previous = self.nodes[index].clone();
                self.resize(index, size);
                (previous.node, Some(NodeChange { index, previous: Some(previous) }))
            }
            Destination::New { site, size, preferred_only } => {
                let allowed_offerings = match &app.preferred_offerings {
                    Some(preferred) if preferred_only => preferred,
                    _ => &app.offerings,
                };
                let index = self.add_node(sim, site, size, allowed_offerings.clone());
                (self.nodes[index].node, Some(NodeChange { index, previous: None }))
            }
        };

        if let Some(change) = &change {
            let draft_node = &mut self.nodes[change.index];
            draft_node.allowed_offerings.intersect(&app.offerings);
            for (requested, additional) in draft_node.requested.iter_mut().zip(sim.cluster.request(app.spec))
            {
                *requested += additional;
            }
        }
        sim.cluster.place(app.spec, node);
        self.unplaced[app_index] -= 1;
        self.steps.push(Step { app: app_index, node, checkpoint, change });
    }

    /// Changes the offering of a node, and updates the launch limits.
    fn resize(&mut self, index: usize, size: usize) {
        self.limits.release(self.offering_of(&self.nodes[index]), 1);
        self.nodes[index].size = size;
        self.limits.reserve(self.offering_of(&self.nodes[index]), 1);
    }

    pub(super) fn placed_count(&self) -> usize {
        self.steps.len()
    }

    /// Undoes the latest placements, until only `placed_count` pods are placed.
    pub(super) fn revert(&mut self, sim: &mut Simulation<'_>, placed_count: usize) {
        for step in self.steps.split_off(placed_count).into_iter().rev() {
            sim.cluster.revert(step.checkpoint);
            self.unplaced[step.app] += 1;

            let Some(NodeChange { index, previous }) = step.change else { continue };
            if let Some(previous) = previous {
                self.resize(index, previous.size);
                self.nodes[index] = previous;
            } else {
                let node = self.nodes.remove(index);
                self.limits.release(self.offering_of(&node), 1);
                self.nodes_per_site[node.site] -= 1;
            }
        }
    }

    /// Removes the draft from the simulated cluster, drops its empty nodes, and chooses the final offering of the
    /// others.
    pub(super) fn finish(mut self, sim: &mut Simulation<'_>) -> NodePlan {
        let mut pods_by_node = alloc::vec![Vec::new(); self.nodes.len()];
        for step in &self.steps {
            if let Some(change) = &step.change {
                pods_by_node[change.index].push((self.demand.apps[step.app].spec, 1));
            }
        }
        sim.cluster.revert(self.start);

        let mut machine_counts: Vec<u64> =
            sim.input.offering_indices().map(|offering| sim.machine_count(offering)).collect();
        let mut nodes = Vec::new();
        for (index, pods) in pods_by_node.iter().enumerate().filter(|(_, pods)| !pods.is_empty()) {
            let size = self.final_size(sim, index, pods, &machine_counts);
            self.resize(index, size);
            let offering = self.offering_of(&self.nodes[index]);
            machine_counts[offering] += 1;
            nodes.push((offering, self.nodes[index].clone()));
        }
        NodePlan { nodes, pods: self.steps.iter().map(|step| (step.app, step.node)).collect() }
    }

    /// The cheapest size that holds the node's pods. Among equal costs, the pods' preferences decide, and then the
    /// offering with the fewest machines wins.
    fn final_size(
        &mut self,
        sim: &Simulation<'_>,
        index: usize,
        pods: &[(SpecIx, u64)],
        machine_counts: &[u64],
    ) -> usize {
        let node = &self.nodes[index];
        let current = self.offering_of(node);
        let Demand { costs, free, sites, .. } = self.demand;

        let mut best_size = node.size;
        let mut best_rank = None;
        for (size, &offering) in sites[node.site].offerings.iter().enumerate() {
            if costs[offering] > costs[current] {
                break;
            }
            if node.allowed_offerings.contains(offering)
                && has_room(&node.requested, &free[offering])
                && limits_allow_swap(&mut self.limits, current, offering)
            {
                let penalty = sim.cluster.preference_penalty(pods, &sim.input.offerings[offering].template);
                let rank = (costs[offering], penalty, machine_counts[offering]);
                if best_rank.is_none_or(|best_rank| rank < best_rank) {
                    best_size = size;
                    best_rank = Some(rank);
                }
            }
        }
        best_size
    }
}

/// Whether the limits allow a machine of `new` instead of one of `old`. Leaves `limits` unchanged.
fn limits_allow_swap(limits: &mut LaunchLimits, old: OfferingIx, new: OfferingIx) -> bool {
    limits.release(old, 1);
    let is_allowed = limits.remaining(new) > 0;
    limits.reserve(old, 1);
    is_allowed
}

/// A finished draft: the machines to add, and the node of each pod.
pub(super) struct NodePlan {
    /// The new nodes with their final offerings, sorted by [`DraftNode::node`].
    pub(super) nodes: Vec<(OfferingIx, DraftNode)>,
    /// The app and the node of each pod, in the order of placement. A node is an existing one, or a
    /// [`DraftNode::node`].
    pub(super) pods: Vec<(usize, NodeIx)>,
}

impl NodePlan {
    /// Adds the machines to the simulation, and places each pod that passes all filters. Returns the spec and the node
    /// of every pod that was placed.
    pub(super) fn apply(
        &self,
        sim: &mut Simulation<'_>,
        groups: &mut [PendingGroup],
        cause: LaunchCause,
    ) -> Vec<(SpecIx, NodeIx)> {
        // All machines are added before any pod, because the scheduler will see them all.
        let mut added_nodes = Vec::with_capacity(self.nodes.len());
        for &(offering, _) in &self.nodes {
            added_nodes.push(sim.add_machine(offering, cause));
        }

        let mut remaining = Vec::with_capacity(self.pods.len());
        for &(app, node) in &self.pods {
            match self.nodes.binary_search_by_key(&node, |(_, draft_node)| draft_node.node) {
                // A pod on a node of the draft goes to the machine that was added for that node.
                Ok(index) => remaining.push((app, added_nodes[index])),
                Err(_) => remaining.push((app, node)),
            }
        }

        // A pod that is rejected now may fit after others are placed, so repeat until a pass places nothing.
        let mut placed = Vec::new();
        loop {
            let before = placed.len();
            for (app, node) in core::mem::take(&mut remaining) {
                let group = &mut groups[app];
                if sim.cluster.fits(group.spec, node) {
                    group.place_on(sim, node, 1);
                    placed.push((group.spec, node));
                } else {
                    remaining.push((app, node));
                }
            }
            if placed.len() == before {
                return placed;
            }
        }
    }
}
