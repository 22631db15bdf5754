//! One round of kube-scheduler: it finds the nodes that pass the filters, and takes the one with the best score.

use crate::random::Random;
use crate::scoring;
use crate::spreading::Spreading;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, Pod, TaintEffect};
use ostler_model::{NodeId, SpecIx};
use ostler_scaling::kubernetes::scheduler::ledger::{Ledger, NodeIx};
use std::collections::BTreeMap;

/// The keys of the taints of the nodes that Ostler has closed. A [`Cluster`] does not show them.
pub type ClosedNodes = BTreeMap<NodeId, &'static [&'static str]>;

/// How the scheduler differs from its default configuration.
#[derive(Debug, Clone, Copy, Default)]
pub struct Profile {
    /// It prefers the fullest node (`MostAllocated`), not the emptiest.
    pub most_allocated: bool,
    /// It does not stop early in a large cluster (`percentageOfNodesToScore: 100`).
    pub scores_all_nodes: bool,
}

/// Pods of a lower priority whose eviction would free the resources for another.
#[derive(Debug)]
pub struct Preemption {
    pub node: NodeIx,
    /// By place in [`Cluster::pods`].
    pub victims: Vec<usize>,
}

/// Remembers what it has placed. The cluster stays as it is, so the caller binds the pods.
#[derive(Debug)]
pub struct Scheduler<'c> {
    cluster: &'c Cluster,
    ledger: Ledger<'c>,
    profile: Profile,
    /// The nodes that are ready and not being drained.
    open: Vec<NodeIx>,
    /// The place in `open` at which the search for the next pod begins.
    next: usize,
    /// The keys of each node's taints with `PreferNoSchedule`.
    soft_taints: Vec<Vec<&'c str>>,
    // Most rounds need neither of these two, so they are made on first use.
    spreading: Option<Spreading<'c>>,
    /// The pods that each node had when the round began, and that can be evicted.
    residents: Option<Vec<Vec<usize>>>,
}

impl<'c> Scheduler<'c> {
    pub fn new(cluster: &'c Cluster, policy: &KubePolicy, profile: Profile, closed: &ClosedNodes) -> Self {
        let open = (0..).map(NodeIx).zip(&cluster.nodes).filter(|(_, node)| node.ready && !node.draining);
        let soft_taints = |node: &'c KubeNode| {
            let own = node.taints.iter().filter(|taint| taint.effect == TaintEffect::PreferNoSchedule);
            let ours = closed.get(&node.id).copied().unwrap_or_default();
            own.map(|taint| &*taint.key).chain(ours.iter().copied()).collect()
        };
        Self {
            cluster,
            ledger: Ledger::new(cluster, policy),
            profile,
            open: open.map(|(at, _)| at).collect(),
            next: 0,
            soft_taints: cluster.nodes.iter().map(soft_taints).collect(),
            spreading: None,
            residents: None,
        }
    }

    /// Places the pod on the best of the nodes that `may_use` allows, if it fits on any.
    pub fn place(&mut self, pod: &Pod, may_use: impl Fn(&KubeNode) -> bool) -> Option<NodeIx> {
        let feasible = self.feasible(pod.spec, may_use);
        let node = if feasible.len() < 2 { feasible.first().copied() } else { self.best(pod, &feasible) }?;
        self.put(pod.spec, node);
        Some(node)
    }

    /// Places the pod of a DaemonSet, if it belongs on the node and fits there.
    pub fn place_daemon(&mut self, spec: SpecIx, node: NodeIx) -> bool {
        let fits = self.ledger.wants_daemon(spec, node) && self.ledger.fits(spec, node);
        if fits {
            self.put(spec, node);
        }
        fits
    }

    /// Would so many equal pods all find a place?
    pub fn has_room_for_gang(&mut self, spec: SpecIx, count: usize) -> bool {
        let (ledger, open) = (&mut self.ledger, &self.open);
        let mark = ledger.mark();
        let fits =
            (0..count).all(|_| open.iter().any(|&node| ledger.fits(spec, node) && ledger.place(spec, node)));
        ledger.back_to(mark);
        fits
    }

    /// The ways to free the resources for a pod that fits nowhere, those with the fewest victims first.
    pub fn preemptions(&mut self, pod: &Pod) -> Vec<Preemption> {
        let (cluster, ledger) = (self.cluster, &self.ledger);
        let (spec, asked) = (&cluster.specs[pod.spec], ledger.request(pod.spec));
        if spec.never_preempts || cluster.specs.iter().all(|other| other.priority >= spec.priority) {
            return Vec::new();
        }
        let residents = self.residents.get_or_insert_with(|| residents(cluster, ledger));
        let is_lower =
            |&&other: &&usize| cluster.specs[cluster.pods[other].spec.index()].priority < spec.priority;
        let on_node = |&node: &NodeIx| {
            let (mut free, mut victims) = (ledger.free(node).to_vec(), Vec::new());
            let mut lower = residents[node.0 as usize].iter().filter(is_lower);
            while asked.iter().zip(&free).any(|(asked, free)| *asked > 0 && asked > free) {
                let victim = *lower.next()?;
                let freed = ledger.request(cluster.pods[victim].spec);
                free.iter_mut().zip(freed).for_each(|(free, more)| *free += more);
                victims.push(victim);
            }
            (!victims.is_empty()).then_some(Preemption { node, victims })
        };
        let suitable = self.open.iter().filter(|&&node| ledger.static_fit(pod.spec, node));
        let mut found: Vec<Preemption> = suitable.filter_map(on_node).collect();
        found.sort_by_key(|one| one.victims.len());
        found
    }

    /// Puts the pod in the place of the victims, unless another filter would still keep it out.
    pub(crate) fn preempt(&mut self, pod: &Pod, Preemption { node, victims }: &Preemption) -> bool {
        let (cluster, mark) = (self.cluster, self.ledger.mark());
        for &victim in victims {
            self.ledger.unplace(cluster.pods[victim].spec, *node);
        }
        if !self.ledger.fits(pod.spec, *node) {
            self.ledger.back_to(mark);
            return false;
        }
        if let Some(residents) = &mut self.residents {
            residents[node.0 as usize].retain(|pod| !victims.contains(pod));
        }
        if let Some(spreading) = &mut self.spreading {
            victims.iter().for_each(|&victim| spreading.remove(cluster.pods[victim].spec, *node));
        }
        self.put(pod.spec, *node);
        true
    }

    /// In a large cluster the search stops when it has found enough nodes, and continues there for the next pod.
    fn feasible(&mut self, spec: SpecIx, may_use: impl Fn(&KubeNode) -> bool) -> Vec<NodeIx> {
        let count = self.open.len();
        let percent =
            if self.profile.scores_all_nodes { 100 } else { 50_usize.saturating_sub(count / 125).max(5) };
        let (enough, mut found) = ((count * percent / 100).max(100), Vec::new());
        for _ in 0..count {
            let node = self.open[self.next];
            self.next = (self.next + 1) % count;
            if may_use(&self.cluster.nodes[node.0 as usize]) && self.ledger.fits(spec, node) {
                found.push(node);
            }
            if found.len() == enough {
                break;
            }
        }
        found
    }

    /// Adds up the score plug-ins with their default weights. The pod's name decides between equal nodes.
    fn best(&mut self, pod: &Pod, nodes: &[NodeIx]) -> Option<NodeIx> {
        let (cluster, ledger) = (self.cluster, &self.ledger);
        let spec = &cluster.specs[pod.spec];
        let taints = scoring::taints(spec, nodes.iter().map(|node| &self.soft_taints[node.0 as usize][..]));
        let affinity = scoring::node_affinity(spec, nodes.iter().map(|node| &cluster.nodes[node.0 as usize]));
        let spread = self.spreading.get_or_insert_with(|| Spreading::of(cluster, ledger)).scores(pod, nodes);
        let mut random = Random::stream(0, &pod.name);
        let score = |&n: &usize| {
            let resources = scoring::resources(ledger, pod.spec, nodes[n], self.profile.most_allocated);
            (3 * taints[n] + 2 * affinity[n] + 2 * spread[n] + resources, random.next())
        };
        (0..nodes.len()).max_by_key(score).map(|n| nodes[n])
    }

    fn put(&mut self, spec: SpecIx, node: NodeIx) {
        self.ledger.place(spec, node);
        if let Some(spreading) = &mut self.spreading {
            spreading.add(spec, node);
        }
    }
}

fn residents(cluster: &Cluster, ledger: &Ledger<'_>) -> Vec<Vec<usize>> {
    let mut residents = vec![Vec::new(); cluster.nodes.len()];
    for (n, pod) in cluster.pods.iter().enumerate().filter(|(_, pod)| pod.is_movable()) {
        if let Some(node) = pod.node.as_ref().and_then(|node| ledger.node(node.as_str())) {
            residents[node.0 as usize].push(n);
        }
    }
    residents
}
