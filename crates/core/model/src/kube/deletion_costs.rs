//! Chooses which pods a ReplicaSet deletes when it scales down, so that nodes become empty without evictions.
//!
//! The ReplicaSet controller sorts its pods once, and deletes those with the lowest `pod-deletion-cost` annotation. So
//! Ostler gives the next few pods to delete (the victims) ascending negative costs, and chooses each victim as if the
//! previous ones were already deleted.

use super::PodSpec;
use crate::{Labels, Millis, NodeId, Timestamp};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// How many replicas of each ReplicaSet get a cost.
const VICTIMS: usize = 4;
/// The initial costs are near this value, so that victims can later be added before or after the existing ones without
/// rewriting those.
const FIRST_COST: i32 = -80;
/// If the costs of all victims have drifted out of this range, they start again from [`FIRST_COST`]. That keeps them
/// between -100 and 0, so a user who gives a pod the cost -100 just before scaling down still decides.
const USUAL_COSTS: core::ops::Range<i32> = -95..-30;
/// The cost of a pod without the annotation.
const NO_COST: i32 = 0;
/// The rate limit, in writes per 100 replicas within `scale_down.unneeded`. With the default of 15 minutes, that is one
/// write a minute for 25 replicas. That setting is how long a node must have been unneeded before it is removed.
const WRITES_PER_100_REPLICAS: u64 = 60;
/// The burst size of the rate limit, which lets a small cluster be annotated at once.
const BURST: u64 = 20;

/// The rank of each node that Ostler manages. Nodes with a lower rank should become empty first.
pub type NodeOrder = BTreeMap<NodeId, usize>;

/// A scheduled pod of a ReplicaSet that is not being deleted or drained.
#[derive(Debug)]
pub struct Replica<'a, P> {
    /// The caller's handle for the pod, which [`WriteBudget::take_writes`] returns.
    pub pod: P,
    pub spec: &'a PodSpec,
    pub node: &'a NodeId,
    pub node_labels: &'a Labels,
    /// The cost that Ostler has set, or 0 if the pod has none. `None` if somebody else has set a cost.
    pub cost: Option<i32>,
}

/// A rate limiter for writes of deletion costs.
#[derive(Debug, Clone, Default)]
pub struct WriteBudget {
    /// The time until which earlier writes have used up the allowance.
    spent_until: Timestamp,
}

impl WriteBudget {
    /// The time until the next write is allowed.
    pub fn wait(&self, now: Timestamp) -> Millis {
        self.spent_until.since(now)
    }

    /// Returns the pods to annotate now with their new costs, and charges the writes to the budget. A cost of 0 means
    /// that the annotation is removed. `unneeded` is the setting `scale_down.unneeded`.
    pub fn take_writes<P: Clone>(
        &mut self,
        replica_sets: &[Vec<Replica<'_, P>>],
        order: &NodeOrder,
        unneeded: Millis,
        now: Timestamp,
    ) -> Vec<(P, i32)> {
        let replicas = replica_sets.iter().map(Vec::len).sum::<usize>() as u64;
        // Each write moves `spent_until` ahead by this interval. Writing pauses while it is in the future.
        let millis_per_write =
            unneeded.0.saturating_mul(100) / (WRITES_PER_100_REPLICAS * replicas.max(BURST));
        // The burst grows with the cluster, so that the allowance that accrues between two calls is not lost: it is 20
        // writes up to 500 replicas, and 40 for 1,000. Unused allowance beyond the burst expires.
        let burst_writes = BURST.max(replicas / 25);
        let burst_millis = millis_per_write.saturating_mul(burst_writes);
        self.spent_until = self.spent_until.max(now - Millis(burst_millis));

        // Start with the ReplicaSets that would soonest delete a wrong pod, and among them with the largest.
        let mut updates: Vec<_> = replica_sets.iter().map(|set| (corrections(set, order), set)).collect();
        updates.sort_by_key(|(corrections, set)| {
            (corrections.first().map(|correction| correction.deletions_until_wrong), Reverse(set.len()))
        });

        let mut writes = Vec::new();
        for (corrections, set) in updates {
            if self.spent_until > now {
                break;
            }
            self.spent_until =
                self.spent_until + Millis(millis_per_write.saturating_mul(corrections.len() as u64));
            for correction in &corrections {
                writes.push((set[correction.replica].pod.clone(), correction.cost));
            }
        }
        writes
    }
}

/// A deletion cost that has to change.
struct Correction {
    /// After this many deletions, the current cost would make the controller delete the wrong pod.
    deletions_until_wrong: usize,
    /// The index of the pod in its ReplicaSet.
    replica: usize,
    /// The new cost.
    cost: i32,
}

/// The costs of one ReplicaSet that must change, the most urgent first. Costs that are already in the right order stay.
fn corrections<P>(set: &[Replica<'_, P>], order: &NodeOrder) -> Vec<Correction> {
    let victims = choose_victims(set, order);
    let current_cost = |replica: usize| set[replica].cost.unwrap_or(NO_COST);
    // Continue from the lowest existing cost, so that as few annotations as possible change.
    let lowest =
        victims.iter().map(|&replica| current_cost(replica)).filter(|cost| USUAL_COSTS.contains(cost)).min();

    // Give the victims ascending costs. A victim keeps its cost if that is at most 8 above the previous victim's, and
    // otherwise gets the next higher one. For example, the costs [-80, none, -76] become [-80, -79, -76].
    let max_gap = 2 * VICTIMS as i32;
    let mut corrections = Vec::new();
    let mut costs = Vec::new();
    // Start a little below the lowest cost, which leaves room for new victims in front of the existing ones.
    let mut previous = lowest.unwrap_or(FIRST_COST) - VICTIMS as i32;
    for (position, &replica) in victims.iter().enumerate() {
        let is_in_order = (previous + 1..=previous + max_gap).contains(&current_cost(replica));
        let cost = if is_in_order { current_cost(replica) } else { previous + 1 };
        costs.push(cost);
        previous = cost;
        if !is_in_order {
            corrections.push(Correction { deletions_until_wrong: position, replica, cost });
        }
    }

    // Remove the costs of replicas that are no longer victims.
    for replica in 0..set.len() {
        if current_cost(replica) != NO_COST && !victims.contains(&replica) {
            let deletions_until_wrong = costs.partition_point(|&cost| cost < current_cost(replica));
            corrections.push(Correction { deletions_until_wrong, replica, cost: NO_COST });
        }
    }
    corrections.sort_by_key(|correction| correction.deletions_until_wrong);
    corrections
}

/// The indices of the replicas that should be deleted next, in order. The last remaining replica is never chosen.
/// Returns none if somebody else has set a cost on any replica, or if no replica runs on a node that Ostler manages.
fn choose_victims<P>(set: &[Replica<'_, P>], order: &NodeOrder) -> Vec<usize> {
    // If somebody else has set a cost on one replica, lower costs on the others would override that choice. And costs
    // are useless if no replica runs on a node that Ostler manages.
    if set.iter().any(|replica| replica.cost.is_none())
        || set.iter().all(|replica| !order.contains_key(replica.node))
    {
        return Vec::new();
    }

    let group_by_label =
        |key| ReplicaGroups::from_keys(set.iter().map(|replica| replica.node_labels.get(key)));
    let mut topologies: Vec<ReplicaGroups> =
        topology_keys(set[0].spec).into_iter().map(group_by_label).collect();
    let mut nodes = ReplicaGroups::from_keys(set.iter().map(|replica| replica.node));
    let node_ranks: Vec<_> =
        set.iter().map(|replica| order.get(replica.node).unwrap_or(&usize::MAX)).collect();

    let mut victims = Vec::new();
    for remaining in (2..=set.len()).rev().take(VICTIMS) {
        // Keeping the replicas spread out comes before emptying nodes. So prefer the fullest topology domain, then a
        // node with at least half of the replicas, and only then follow the order of the nodes.
        let rank = |&replica: &usize| {
            let neighbours: usize = topologies.iter().map(|domains| domains.group_size(replica)).sum();
            let is_crowded = nodes.group_size(replica) > 1 && 2 * nodes.group_size(replica) >= remaining;
            (Reverse(neighbours), !is_crowded, node_ranks[replica], set[replica].cost)
        };
        let candidates = (0..set.len()).filter(|replica| !victims.contains(replica));
        let Some(victim) = candidates.min_by_key(rank) else { break };

        for domains in &mut topologies {
            domains.remove(victim);
        }
        nodes.remove(victim);
        victims.push(victim);
    }
    victims
}

/// Counts the replicas that share a node or a topology domain.
struct ReplicaGroups {
    /// The group of each replica. A group is identified by the index of its first replica.
    group_of: Vec<usize>,
    /// The number of replicas in each group.
    sizes: Vec<usize>,
}

impl ReplicaGroups {
    /// Groups replicas with equal keys. `keys` yields one key for each replica.
    fn from_keys<K: Ord>(keys: impl ExactSizeIterator<Item = K>) -> Self {
        let mut group_by_key = BTreeMap::new();
        let mut group_of = Vec::with_capacity(keys.len());
        let mut sizes = alloc::vec![0; keys.len()];
        for (replica, key) in keys.enumerate() {
            let group = *group_by_key.entry(key).or_insert(replica);
            group_of.push(group);
            sizes[group] += 1;
        }
        Self { group_of, sizes }
    }

    /// The number of replicas in the group of `replica`.
    fn group_size(&self, replica: usize) -> usize {
        self.sizes[self.group_of[replica]]
    }

    fn remove(&mut self, replica: usize) {
        self.sizes[self.group_of[replica]] -= 1;
    }
}

/// The topology keys over which the replicas should be spread, by topology spread constraints or anti-affinity.
fn topology_keys(spec: &PodSpec) -> BTreeSet<&str> {
    let spread_keys = spec.spread.iter().chain(&spec.soft_spread).map(|constraint| &*constraint.topology);
    let anti_affinity_keys =
        spec.one_way_anti_affinity.iter().chain(&spec.soft_anti_affinity).map(|term| &*term.topology);
    spread_keys.chain(anti_affinity_keys).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube::{TopologySpread, ZONE};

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
        app.spec.spread.push(TopologySpread {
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
