//! Chooses which replicas a shrinking ReplicaSet deletes, so that nodes become empty without evictions.
//!
//! The controller sorts its pods once, and deletes those with the lowest `pod-deletion-cost`. So the next few replicas
//! get rising negative costs, and each is chosen as if the ones before it were gone.

use super::PodSpec;
use crate::{Labels, Millis, NodeId, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// So many replicas of a ReplicaSet have a cost.
const VICTIMS: usize = 4;
/// Costs begin here, so that later victims can be added on either side without rewriting the others.
const FIRST_COST: i32 = -80;
/// Costs that have drifted out of this range begin anew, so they stay between -100 and 0. A user who gives
/// a pod -100 and scales down at once still decides.
const USUAL_COSTS: core::ops::Range<i32> = -95..-30;
/// Within `scale_down.unneeded`, there are at most so many writes for 100 replicas. By default, that is one a minute for 25.
const WRITES_PER_100_REPLICAS: u64 = 60;
/// So many writes can be saved up, which lets a small cluster be served at once.
const BURST: u64 = 20;

/// The place of each of Ostler's nodes in the order in which they should become empty.
pub type NodeOrder = BTreeMap<NodeId, usize>;

/// A pod of a ReplicaSet that has a node, and is not being deleted or drained.
#[derive(Debug)]
pub struct Replica<'a, P> {
    pub pod: P,
    pub spec: &'a PodSpec,
    pub node: &'a NodeId,
    pub node_labels: &'a Labels,
    /// The cost that Ostler has set, or 0. It is `None` if somebody else has set one.
    pub cost: Option<i32>,
}

/// Limits the rate of writes.
#[derive(Debug, Clone, Default)]
pub struct WriteBudget {
    /// The writes so far have used up the allowance until then.
    spent_until: Timestamp,
}

impl WriteBudget {
    /// How long it takes until the next write is allowed.
    pub fn wait(&self, now: Timestamp) -> Millis {
        self.spent_until.since(now)
    }

    /// The costs to write now, where 0 removes one. ReplicaSets whose very next victim is wrong come first.
    pub fn take_writes<P: Clone>(
        &mut self,
        replica_sets: &[Vec<Replica<'_, P>>],
        order: &NodeOrder,
        unneeded: Millis,
        now: Timestamp,
    ) -> Vec<(P, i32)> {
        let replicas = replica_sets.iter().map(Vec::len).sum::<usize>() as u64;
        let per_write = unneeded.0.saturating_mul(100) / (WRITES_PER_100_REPLICAS * replicas.max(BURST));
        // In a large cluster, the allowance of the time between two calls must not be lost.
        let saved_up = per_write.saturating_mul(BURST.max(replicas / 25));
        self.spent_until = self.spent_until.max(now - Millis(saved_up));

        let mut updates: Vec<_> = replica_sets.iter().map(|set| (corrections(set, order), set)).collect();
        updates
            .sort_by_key(|(corrections, set)| (corrections.first().map(|one| one.turn), Reverse(set.len())));

        let mut writes = Vec::new();
        for (corrections, set) in updates {
            if self.spent_until > now {
                break;
            }
            self.spent_until = self.spent_until + Millis(per_write.saturating_mul(corrections.len() as u64));
            writes.extend(corrections.iter().map(|one| (set[one.replica].pod.clone(), one.cost)));
        }
        writes
    }
}

struct Correction {
    /// After so many deletions, the present cost would make the controller choose wrongly.
    turn: usize,
    replica: usize,
    cost: i32,
}

/// The costs that must change, the most urgent first. A cost that is in the right order stays as it is.
fn corrections<P>(set: &[Replica<'_, P>], order: &NodeOrder) -> Vec<Correction> {
    let victims = victims(set, order);
    let present = |replica: usize| set[replica].cost.unwrap_or(0);
    let lowest =
        victims.iter().map(|&replica| present(replica)).filter(|cost| USUAL_COSTS.contains(cost)).min();

    let mut corrections = Vec::new();
    let mut costs = Vec::new();
    let mut previous = lowest.unwrap_or(FIRST_COST) - VICTIMS as i32;
    for (turn, &replica) in victims.iter().enumerate() {
        let is_in_order = (previous + 1..=previous + 2 * VICTIMS as i32).contains(&present(replica));
        previous = if is_in_order { present(replica) } else { previous + 1 };
        costs.push(previous);
        if !is_in_order {
            corrections.push(Correction { turn, replica, cost: previous });
        }
    }

    for replica in (0..set.len()).filter(|replica| present(*replica) != 0 && !victims.contains(replica)) {
        let turn = costs.partition_point(|&cost| cost < present(replica));
        corrections.push(Correction { turn, replica, cost: 0 });
    }
    corrections.sort_by_key(|one| one.turn);
    corrections
}

/// The replicas that should be deleted next, in order.
fn victims<P>(set: &[Replica<'_, P>], order: &NodeOrder) -> Vec<usize> {
    // Lower costs on its other replicas would overrule the cost that somebody else has set.
    if set.iter().any(|replica| replica.cost.is_none())
        || set.iter().all(|replica| !order.contains_key(replica.node))
    {
        return Vec::new();
    }

    let domain = |key| Groups::by(set.iter().map(|replica| replica.node_labels.get(key)));
    let mut domains: Vec<Groups> = topologies(set[0].spec).into_iter().map(domain).collect();
    let mut nodes = Groups::by(set.iter().map(|replica| replica.node));
    let places: Vec<_> = set.iter().map(|replica| order.get(replica.node).unwrap_or(&usize::MAX)).collect();

    let mut victims = Vec::new();
    for left in (2..=set.len()).rev().take(VICTIMS) {
        // The fullest domain comes first, then a node with half of the replicas, and then the order of the nodes.
        let rank = |&at: &usize| {
            let neighbours: usize = domains.iter().map(|domain| domain.size_around(at)).sum();
            let is_crowded = nodes.size_around(at) > 1 && 2 * nodes.size_around(at) >= left;
            (Reverse(neighbours), !is_crowded, places[at], set[at].cost)
        };
        let Some(victim) = (0..set.len()).filter(|at| !victims.contains(at)).min_by_key(rank) else { break };

        domains.iter_mut().chain([&mut nodes]).for_each(|groups| groups.remove(victim));
        victims.push(victim);
    }
    victims
}

/// Counts the replicas that share a node or a topology domain.
struct Groups {
    /// For each replica, the first one of its group.
    firsts: Vec<usize>,
    /// By the first replica of each group.
    sizes: Vec<usize>,
}

impl Groups {
    fn by<K: Ord>(keys: impl Iterator<Item = K>) -> Self {
        let mut seen = BTreeMap::new();
        let firsts: Vec<usize> = keys.enumerate().map(|(at, key)| *seen.entry(key).or_insert(at)).collect();

        let mut sizes = alloc::vec![0; firsts.len()];
        firsts.iter().for_each(|&first| sizes[first] += 1);
        Self { firsts, sizes }
    }

    fn size_around(&self, replica: usize) -> usize {
        self.sizes[self.firsts[replica]]
    }

    fn remove(&mut self, replica: usize) {
        self.sizes[self.firsts[replica]] -= 1;
    }
}

/// The labels of nodes over which the replicas ask to be spread.
fn topologies(spec: &PodSpec) -> BTreeSet<&str> {
    let spreads = spec.spread.iter().chain(&spec.soft_spread).map(|rule| &*rule.topology);
    spreads.chain(spec.avoids.iter().chain(&spec.soft_anti_affinity).map(|term| &*term.topology)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::{Spread, ZONE};

    const UNNEEDED: Millis = Millis::secs(900);

    /// Each replica is the number of its node, and its cost. Nodes 0 to 2 are in one zone, and so on.
    struct App {
        spec: PodSpec,
        replicas: Vec<(usize, Option<i32>)>,
        budget: WriteBudget,
        now: Timestamp,
    }

    impl App {
        fn on(nodes: impl IntoIterator<Item = usize>) -> Self {
            let replicas = nodes.into_iter().map(|node| (node, Some(0))).collect();
            Self {
                spec: PodSpec::default(),
                replicas,
                budget: WriteBudget::default(),
                now: Timestamp(1 << 40),
            }
        }

        /// Returns the number of writes.
        fn annotate(&mut self, after: Millis) -> usize {
            let node = |n: usize| {
                (
                    NodeId::new(alloc::format!("{n}")),
                    Labels::from([(ZONE.into(), alloc::format!("{}", n / 3).into())]),
                )
            };
            let nodes: Vec<_> = (0..9).map(node).collect();
            let order = nodes.iter().map(|(id, _)| id.clone()).zip(0..).collect();
            let set = self.replicas.iter().enumerate().map(|(pod, &(n, cost))| Replica {
                pod,
                spec: &self.spec,
                node: &nodes[n].0,
                node_labels: &nodes[n].1,
                cost,
            });

            self.now = self.now + after;
            let writes = self.budget.take_writes(&[set.collect()], &order, UNNEEDED, self.now);
            for &(pod, cost) in &writes {
                self.replicas[pod].1 = Some(cost);
            }
            writes.len()
        }

        /// Returns the nodes of the deleted replicas.
        fn shrink(&mut self, by: usize) -> Vec<usize> {
            self.replicas.sort_by_key(|&(_, cost)| cost);
            self.replicas.drain(..by).map(|(node, _)| node).collect()
        }
    }

    #[test]
    fn nodes_are_emptied_in_order_unless_that_gathers_the_replicas() {
        for (nodes, deleted) in [([5, 4, 3, 1, 0, 0], [0, 0, 1]), ([5, 5, 5, 5, 0, 1], [5, 5, 5])] {
            let mut app = App::on(nodes);
            app.annotate(UNNEEDED);
            assert_eq!(app.shrink(3), deleted);
        }
    }

    #[test]
    fn zones_stay_balanced() {
        let mut app = App::on(0..9);
        app.spec.spread.push(Spread {
            topology: ZONE.into(),
            max_skew: 1,
            min_domains: 0,
            selector: None,
            honor_affinity: true,
            honor_taints: false,
        });
        app.annotate(UNNEEDED);
        assert_eq!(app.shrink(4), [0, 3, 6, 1]);
    }

    #[test]
    fn a_foreign_cost_frees_its_whole_replica_set() {
        let mut app = App::on(0..3);
        app.annotate(UNNEEDED);
        app.replicas[2].1 = None;
        app.annotate(UNNEEDED);
        assert_eq!(app.replicas, [(0, Some(0)), (1, Some(0)), (2, None)]);
    }

    #[test]
    fn costs_stay_negative_and_come_to_rest_however_long_replicas_come_and_go() {
        let mut app = App::on([0; 10]);
        for _ in 0..250 {
            app.annotate(UNNEEDED);
            app.annotate(UNNEEDED);
            assert_eq!(app.annotate(UNNEEDED), 0);
            assert_eq!(app.replicas.iter().filter(|(_, cost)| *cost < Some(0)).count(), VICTIMS);
            app.shrink(1);
            app.replicas.push((0, Some(0)));
        }
    }

    #[test]
    fn twenty_pods_cause_at_most_one_write_a_minute() {
        let mut app = App::on([0; 100]);
        let mut writes = 0;
        for _ in 0..360 {
            writes += app.annotate(Millis::secs(10));
            app.shrink(4);
            app.replicas.extend([(0, Some(0)); 4]);
        }
        assert!((200..=300).contains(&writes), "{writes} writes in an hour");
    }
}
