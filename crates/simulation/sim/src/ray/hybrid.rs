//! Ray's default scheduling policy for tasks, which Ray calls hybrid. Nodes are filled to one half in a fixed order,
//! and after that the least utilized node comes first.

use super::node::SimRayNode;
use super::scheduler::Nodes;
use ostler_kube_sim::random::Random;
use ostler_model::{NodeId, Shape, Timestamp};
use std::collections::BTreeSet;

/// `RAY_scheduler_spread_threshold`, in thousandths.
const SPREAD_THRESHOLD: i128 = 500;
/// `RAY_scheduler_top_k_fraction`, in percent.
const TOP_PERCENT: usize = 20;

/// The nodes that have room for a task of one [`Shape`] (its resources and label selectors), the best first.
pub(super) struct Ranking {
    pub(super) shape: Shape,
    ranks: BTreeSet<Rank>,
    /// Ray picks at random among this many best nodes.
    top_k: usize,
    now: Timestamp,
}

/// The sort key of a node. The fields are compared in order, and lower is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// Whether the node has GPUs that the task does not need.
    has_unwanted_gpus: bool,
    /// Orders the nodes that have joined in this step of the simulation, and is `None` for all others, which therefore
    /// come first. Real nodes never join at the same moment, so pending tasks fill one new node before the next one
    /// appears.
    join_order: Option<u64>,
    /// The utilization of the node's CPU or memory, whichever is higher, in thousandths. Zero below
    /// [`SPREAD_THRESHOLD`].
    utilization: i128,
    /// Among equal nodes, Ray prefers the driver's node, which is the head.
    is_worker: bool,
    /// A hash of the id. Real node ids are random, so their order is unrelated to the age of the nodes.
    id_hash: u64,
    node: NodeId,
}

impl Ranking {
    pub(super) fn new(nodes: &Nodes, shape: &Shape, now: Timestamp) -> Self {
        let mut ranking =
            Self { shape: shape.clone(), ranks: BTreeSet::new(), top_k: top_k(nodes, now), now };
        for node in nodes.values().filter(|node| node.is_up(now)) {
            ranking.add(node);
        }
        ranking
    }

    /// Adds the node if the task fits on it.
    pub(super) fn add(&mut self, node: &SimRayNode) {
        if node.fits(&self.shape) {
            self.ranks.insert(self.rank(node));
        }
    }

    /// Removes the node. Call this before its resources change, since they determine its rank.
    pub(super) fn remove(&mut self, node: &SimRayNode) {
        self.ranks.remove(&self.rank(node));
    }

    /// Picks the node for the next task: the head if it ranks first, otherwise a random one of the best nodes.
    pub(super) fn choose(&self, random: &mut Random) -> Option<NodeId> {
        let best = self.ranks.first()?;
        if !best.is_worker {
            return Some(best.node.clone());
        }

        let is_in_best_tier = |rank: &&Rank| {
            rank.has_unwanted_gpus == best.has_unwanted_gpus && rank.join_order == best.join_order
        };
        let candidates: Vec<&Rank> = self.ranks.iter().take(self.top_k).filter(is_in_best_tier).collect();
        Some(random.pick(&candidates).node.clone())
    }

    fn rank(&self, node: &SimRayNode) -> Rank {
        let used_permille = |name| {
            let total = node.total.get(name).as_ten_thousandths();
            (total - node.free.get(name).as_ten_thousandths()) * 1000 / total.max(1)
        };
        let utilization = used_permille("CPU").max(used_permille("memory"));
        let id_hash = id_hash(node);
        let has_just_joined = !node.has_run_work && node.idle_since == self.now;

        Rank {
            has_unwanted_gpus: self.shape.resources.get("GPU").is_zero() && !node.total.get("GPU").is_zero(),
            join_order: if has_just_joined { Some(id_hash) } else { None },
            utilization: if utilization < SPREAD_THRESHOLD { 0 } else { utilization },
            is_worker: !node.is_head(),
            id_hash,
            node: node.id.clone(),
        }
    }
}

/// The nodes on which a task waits if none has room: the driver's node, which is the head, if that is large enough, and
/// otherwise the first few of the workers that are.
pub(super) fn queueing_nodes(nodes: &Nodes, shape: &Shape, now: Timestamp) -> Vec<NodeId> {
    let is_feasible = |node: &&SimRayNode| {
        node.is_up(now) && node.is_large_enough(shape) && node.current_cpus() >= shape.resources.get("CPU")
    };
    let mut feasible: Vec<&SimRayNode> = nodes.values().filter(is_feasible).collect();
    if let Some(head) = feasible.iter().find(|node| node.is_head()) {
        return vec![head.id.clone()];
    }

    feasible.sort_by_cached_key(|node| id_hash(node));
    feasible.iter().take(top_k(nodes, now)).map(|node| node.id.clone()).collect()
}

/// Among how many of the best nodes Ray picks at random.
fn top_k(nodes: &Nodes, now: Timestamp) -> usize {
    (nodes.values().filter(|node| node.is_up(now)).count() * TOP_PERCENT / 100).max(1)
}

fn id_hash(node: &SimRayNode) -> u64 {
    Random::stream(0, node.id.as_str()).next()
}
