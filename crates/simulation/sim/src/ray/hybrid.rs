//! Ray's default choice of a node for a task, which it calls hybrid scheduling. Nodes are filled to one half in a fixed
//! order, and from then on the least used node comes first.

use super::node::VirtualNode;
use super::place::Nodes;
use ostler_kube_sim::random::Random;
use ostler_model::{NodeId, Shape, Timestamp};
use std::collections::BTreeSet;

/// `RAY_scheduler_spread_threshold`, in thousandths.
const SPREAD_THRESHOLD: i128 = 500;
/// `RAY_scheduler_top_k_fraction`, in percent.
const TOP_PERCENT: usize = 20;

/// The nodes that have room for a task of one shape, the best first.
pub(super) struct Ranking {
    pub(super) shape: Shape,
    ranks: BTreeSet<Rank>,
    /// Ray picks one of so many best nodes at random.
    top: usize,
    now: Timestamp,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    has_unwanted_gpus: bool,
    /// Real nodes never join at the same moment, so waiting tasks fill one new node before the next is there.
    turn_to_join: Option<u64>,
    utilization: i128,
    /// Among equals, Ray prefers the driver's node, which is the head.
    is_worker: bool,
    /// The ids of real nodes are random, so their order says nothing about their age.
    lot: u64,
    node: NodeId,
}

impl Ranking {
    pub(super) fn of(nodes: &Nodes, shape: &Shape, now: Timestamp) -> Self {
        let up = nodes.values().filter(|node| node.is_up(now));
        let top = (up.clone().count() * TOP_PERCENT / 100).max(1);

        let mut ranking = Self { shape: shape.clone(), ranks: BTreeSet::new(), top, now };
        up.for_each(|node| ranking.add(node));
        ranking
    }

    pub(super) fn add(&mut self, node: &VirtualNode) {
        if node.fits(&self.shape) {
            self.ranks.insert(self.rank(node));
        }
    }

    pub(super) fn remove(&mut self, node: &VirtualNode) {
        self.ranks.remove(&self.rank(node));
    }

    pub(super) fn choose(&self, random: &mut Random) -> Option<NodeId> {
        let best = self.ranks.first()?;
        if !best.is_worker {
            return Some(best.node.clone());
        }

        let is_equal = |rank: &&Rank| {
            rank.has_unwanted_gpus == best.has_unwanted_gpus && rank.turn_to_join == best.turn_to_join
        };
        let top: Vec<&Rank> = self.ranks.iter().take(self.top).filter(is_equal).collect();
        Some(random.pick(&top).node.clone())
    }

    fn rank(&self, node: &VirtualNode) -> Rank {
        let used_share = |name| {
            let total = node.total.get(name).as_ten_thousandths();
            (total - node.free.get(name).as_ten_thousandths()) * 1000 / total.max(1)
        };
        let utilization = used_share("CPU").max(used_share("memory"));
        let lot = Random::stream(0, node.id.as_str()).next();

        Rank {
            has_unwanted_gpus: self.shape.resources.get("GPU").is_zero() && !node.total.get("GPU").is_zero(),
            turn_to_join: (!node.worked && node.idle_since == self.now).then_some(lot),
            utilization: if utilization < SPREAD_THRESHOLD { 0 } else { utilization },
            is_worker: !node.is_head(),
            lot,
            node: node.id.clone(),
        }
    }
}
