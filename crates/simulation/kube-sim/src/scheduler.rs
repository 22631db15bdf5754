//! A model of kube-scheduler's cycle for one pod: find the nodes that pass the filters, and take the one with the best
//! score. If there is none, look for pods to preempt.
//!
//! Equal pods share one spec, which a [`SpecIx`] identifies. A [`NodeIx`] is an index in [`Cluster::nodes`].

use crate::random::Random;
use crate::scoring;
use crate::topology_spread::SpreadScorer;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, Pod, TaintEffect};
use ostler_model::{NodeId, SpecIx};
use ostler_scaling::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use std::collections::BTreeMap;

/// The keys of the `PreferNoSchedule` taints that Ostler has put on each node, so that new pods prefer other nodes.
/// Ostler calls such a node *closed*. A [`Cluster`] does not show these taints.
pub type ClosedNodes = BTreeMap<NodeId, &'static [&'static str]>;

/// How the scheduler differs from its default configuration.
#[derive(Debug, Clone, Copy, Default)]
pub struct Profile {
    /// Prefer the fullest node (`MostAllocated`), not the emptiest.
    pub most_allocated: bool,
    /// Do not stop the search early in a large cluster (`percentageOfNodesToScore: 100`).
    pub scores_all_nodes: bool,
}

/// The pods of a lower priority whose eviction from one node would free the resources for a pending pod.
#[derive(Debug)]
pub struct Preemption {
    pub node: NodeIx,
    /// Indices in [`Cluster::pods`].
    pub victims: Vec<usize>,
}

/// Chooses nodes for pods, and keeps track of the room that they take. It does not change the cluster, so the caller
/// must bind the pods.
#[derive(Debug)]
pub struct Scheduler<'c> {
    cluster: &'c Cluster,
    /// The cluster with the placements that this scheduler has made.
    simulated: SimulatedCluster<'c>,
    profile: Profile,
    /// The nodes that are ready and not being drained.
    schedulable: Vec<NodeIx>,
    /// The index in `schedulable` at which the search for the next pod begins.
    next_start: usize,
    /// For each node, the keys of its `PreferNoSchedule` taints.
    soft_taints: Vec<Vec<&'c str>>,
    /// Built on first use, since most rounds do not need it.
    spread_scorer: Option<SpreadScorer<'c>>,
    /// For each node, the evictable pods that it had when this scheduler was created. Built on first use.
    evictable_pods: Option<Vec<Vec<usize>>>,
}

impl<'c> Scheduler<'c> {
    pub fn new(cluster: &'c Cluster, policy: &KubePolicy, profile: Profile, closed: &ClosedNodes) -> Self {
        let schedulable =
            (0..).map(NodeIx).zip(&cluster.nodes).filter(|(_, node)| node.ready && !node.draining);
        let soft_taints = |node: &'c KubeNode| {
            let on_node = node.taints.iter().filter(|taint| taint.effect == TaintEffect::PreferNoSchedule);
            let from_ostler = closed.get(&node.id).copied().unwrap_or_default();
            on_node.map(|taint| &*taint.key).chain(from_ostler.iter().copied()).collect()
        };
        Self {
            cluster,
            simulated: SimulatedCluster::new(cluster, policy),
            profile,
            schedulable: schedulable.map(|(index, _)| index).collect(),
            next_start: 0,
            soft_taints: cluster.nodes.iter().map(soft_taints).collect(),
            spread_scorer: None,
            evictable_pods: None,
        }
    }

    /// Places the pod on the best of the nodes that `may_use` allows. `None` if it fits on none of them.
    pub fn place(&mut self, pod: &Pod, may_use: impl Fn(&KubeNode) -> bool) -> Option<NodeIx> {
        let node = match &self.find_feasible_nodes(pod.spec, may_use)[..] {
            [] => return None,
            [only] => *only,
            several => self.best_scoring_node(pod, several)?,
        };
        self.assume(pod.spec, node);
        Some(node)
    }

    /// Places the pod of a DaemonSet, if it belongs on the node and fits there. Returns whether it was placed.
    pub fn place_daemon(&mut self, spec: SpecIx, node: NodeIx) -> bool {
        let fits = self.simulated.is_daemon_set_target(spec, node) && self.simulated.fits(spec, node);
        if fits {
            self.assume(spec, node);
        }
        fits
    }

    /// Whether `count` pods with this spec would all find a node. Nothing stays placed.
    pub fn has_room_for_gang(&mut self, spec: SpecIx, count: usize) -> bool {
        let checkpoint = self.simulated.checkpoint();
        let mut placed = 0;
        while placed < count && self.place_on_first_fit(spec) {
            placed += 1;
        }
        self.simulated.revert(checkpoint);
        placed == count
    }

    /// Places a pod on the first node on which it fits, without scoring. Returns whether there was one.
    fn place_on_first_fit(&mut self, spec: SpecIx) -> bool {
        for &node in &self.schedulable {
            if self.simulated.fits(spec, node) && self.simulated.place(spec, node) {
                return true;
            }
        }
        false
    }

    /// The ways to free the resources for a pod that fits nowhere, those with the fewest victims first.
    pub fn preemptions(&mut self, pod: &Pod) -> Vec<Preemption> {
        let cluster = self.cluster;
        let spec = &cluster.specs[pod.spec];
        if spec.never_preempts || cluster.specs.iter().all(|other| other.priority >= spec.priority) {
            return Vec::new();
        }

        let simulated = &self.simulated;
        let evictable = self.evictable_pods.get_or_insert_with(|| evictable_pods_by_node(cluster, simulated));
        let mut preemptions = Vec::new();
        for &node in &self.schedulable {
            // Static filters are those that no eviction can change, such as taints and node affinity.
            if simulated.passes_static_filters(pod.spec, node)
                && let Some(victims) =
                    select_victims(cluster, simulated, pod, node, &evictable[node.0 as usize])
                && !victims.is_empty()
            {
                preemptions.push(Preemption { node, victims });
            }
        }
        preemptions.sort_by_key(|preemption| preemption.victims.len());
        preemptions
    }

    /// Replaces the victims with the pod, unless another filter would still reject it. Returns whether it was placed.
    pub(crate) fn preempt(&mut self, pod: &Pod, Preemption { node, victims }: &Preemption) -> bool {
        let cluster = self.cluster;
        let checkpoint = self.simulated.checkpoint();
        for &victim in victims {
            self.simulated.unplace(cluster.pods[victim].spec, *node);
        }
        if !self.simulated.fits(pod.spec, *node) {
            self.simulated.revert(checkpoint);
            return false;
        }

        if let Some(evictable) = &mut self.evictable_pods {
            evictable[node.0 as usize].retain(|pod| !victims.contains(pod));
        }
        if let Some(scorer) = &mut self.spread_scorer {
            for &victim in victims {
                scorer.remove(cluster.pods[victim].spec, *node);
            }
        }
        self.assume(pod.spec, *node);
        true
    }

    /// The nodes that pass the filters. In a large cluster the search stops when it has found enough, and continues
    /// there for the next pod.
    fn find_feasible_nodes(&mut self, spec: SpecIx, may_use: impl Fn(&KubeNode) -> bool) -> Vec<NodeIx> {
        // kube-scheduler's adaptive `percentageOfNodesToScore`: 42 % of 1,000 nodes, 10 % of 5,000, and at least 100
        // nodes.
        let count = self.schedulable.len();
        let percent =
            if self.profile.scores_all_nodes { 100 } else { 50_usize.saturating_sub(count / 125).max(5) };
        let enough = (count * percent / 100).max(100);

        let mut feasible = Vec::new();
        for _ in 0..count {
            let node = self.schedulable[self.next_start];
            self.next_start = (self.next_start + 1) % count;
            if may_use(&self.cluster.nodes[node.0 as usize]) && self.simulated.fits(spec, node) {
                feasible.push(node);
            }
            if feasible.len() == enough {
                break;
            }
        }
        feasible
    }

    /// Adds up the score plug-ins with their default weights, and returns the node with the highest sum.
    fn best_scoring_node(&mut self, pod: &Pod, nodes: &[NodeIx]) -> Option<NodeIx> {
        let cluster = self.cluster;
        let simulated = &self.simulated;
        let spec = &cluster.specs[pod.spec];
        let soft_taints = nodes.iter().map(|node| &self.soft_taints[node.0 as usize][..]);
        let taints = scoring::taint_toleration(spec, soft_taints);
        let affinity = scoring::node_affinity(spec, nodes.iter().map(|node| &cluster.nodes[node.0 as usize]));
        let spread = self
            .spread_scorer
            .get_or_insert_with(|| SpreadScorer::new(cluster, simulated))
            .scores(pod, nodes);

        // kube-scheduler breaks ties at random. Seeding with the pod's name keeps the simulation repeatable.
        let mut random = Random::stream(0, &pod.name);
        let mut best = None;
        for (index, &node) in nodes.iter().enumerate() {
            let resources = scoring::node_resources(simulated, pod.spec, node, self.profile.most_allocated);
            let score = 3 * taints[index] + 2 * affinity[index] + 2 * spread[index] + resources;
            let rank = (score, random.next());
            if best.is_none_or(|(best_rank, _)| rank >= best_rank) {
                best = Some((rank, node));
            }
        }
        best.map(|(_, node)| node)
    }

    /// Counts a pod as running on the node, as kube-scheduler's cache does before the pod is bound.
    fn assume(&mut self, spec: SpecIx, node: NodeIx) {
        self.simulated.place(spec, node);
        if let Some(scorer) = &mut self.spread_scorer {
            scorer.add(spec, node);
        }
    }
}

/// Takes pods of a lower priority from `evictable`, in order, until the node has the resources for `pod`. `None` if
/// evicting all of them would not be enough.
fn select_victims(
    cluster: &Cluster,
    simulated: &SimulatedCluster<'_>,
    pod: &Pod,
    node: NodeIx,
    evictable: &[usize],
) -> Option<Vec<usize>> {
    let priority = cluster.specs[pod.spec].priority;
    let mut candidates =
        evictable.iter().filter(|&&other| cluster.specs[cluster.pods[other].spec].priority < priority);
    let requests = simulated.request(pod.spec);
    let mut free = simulated.free(node).to_vec();

    let mut victims = Vec::new();
    while requests.iter().zip(&free).any(|(request, free)| *request > 0 && request > free) {
        let victim = *candidates.next()?;
        for (free, freed) in free.iter_mut().zip(simulated.request(cluster.pods[victim].spec)) {
            *free += freed;
        }
        victims.push(victim);
    }
    Some(victims)
}

/// For each node, the indices of its pods that can be evicted.
fn evictable_pods_by_node(cluster: &Cluster, simulated: &SimulatedCluster<'_>) -> Vec<Vec<usize>> {
    let mut pods_by_node = vec![Vec::new(); cluster.nodes.len()];
    for (index, pod) in cluster.pods.iter().enumerate().filter(|(_, pod)| pod.is_movable()) {
        if let Some(node) = pod.node.as_ref().and_then(|node| simulated.node_by_name(node.as_str())) {
            pods_by_node[node.0 as usize].push(index);
        }
    }
    pods_by_node
}
