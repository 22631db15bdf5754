//! Predicts where kube-scheduler will place pods. Removals, replacements and launches are all checked with [`predict`].
//!
//! The scheduler does not know Ostler's plan. It takes one pod at a time, and binds it to the feasible node with the
//! best score. Neither the order nor the score is known exactly, so a plan can be tried in several [`Variant`]s.

pub(in crate::kubernetes) mod score;

use super::cluster::{NodeIx, SimulatedCluster};
use crate::kubernetes::simulation::Simulation;
use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;
use ostler_model::SpecIx;
use score::ScoreFn;

/// One way in which the scheduler may behave.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) struct Variant {
    pub(in crate::kubernetes) order: Order,
    pub(in crate::kubernetes) score: ScoreFn,
}

/// The order in which pods reach the scheduler.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) enum Order {
    AsGiven,
    Reversed,
    /// The first pod of each spec, then the second of each, and so on.
    RoundRobin,
}

/// A pod that needs a node.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) struct PodMove {
    pub(in crate::kubernetes) spec: SpecIx,
    /// The node that the pod runs on until it is scheduled, and on which it counts for the topology spread of other
    /// pods. `None` for a pending pod.
    pub(in crate::kubernetes) from: Option<NodeIx>,
}

/// A node that passes the scheduler's filters for a pod.
#[derive(Debug, Clone, Copy)]
pub struct FeasibleNode {
    pub node: NodeIx,
    /// The number of `PreferNoSchedule` taints on the node. These outweigh all other scores.
    pub taints: usize,
}

/// Places the pods in the simulation as the scheduler would, and returns the node of each, or `None` if it stays
/// pending.
///
/// `filter` gets an index into `pods`, and appends the feasible nodes of that pod. A pod without any is retried after
/// the other pods. An error from `filter` aborts the prediction.
pub(in crate::kubernetes) fn predict<E>(
    sim: &mut Simulation<'_>,
    pods: &[PodMove],
    variant: Variant,
    mut filter: impl FnMut(&Simulation<'_>, usize, &mut Vec<FeasibleNode>) -> Result<(), E>,
) -> Result<Vec<Option<NodeIx>>, E> {
    let mut queue = variant.order.queue(pods);
    let mut chosen_nodes = alloc::vec![None; pods.len()];
    let mut feasible = Vec::new();

    // Placing one pod can satisfy the affinity or topology spread of another, so repeat until a pass places nothing.
    loop {
        let pending_before = queue.len();
        for (index, PodMove { spec, from }) in core::mem::take(&mut queue) {
            if let Some(node) = from {
                sim.cluster.unplace(spec, node);
            }

            feasible.clear();
            filter(sim, index, &mut feasible)?;
            chosen_nodes[index] = best_node(&sim.cluster, spec, &feasible, variant.score);
            if let Some(node) = chosen_nodes[index] {
                sim.cluster.place(spec, node);
            } else {
                queue.push((index, PodMove { spec, from: None }));
            }
        }
        if queue.len() == pending_before {
            return Ok(chosen_nodes);
        }
    }
}

/// The node that the scheduler will most likely choose. `make oracle-kube` compares this with its real choice.
pub fn likely_node(cluster: &SimulatedCluster<'_>, spec: SpecIx, nodes: &[FeasibleNode]) -> Option<NodeIx> {
    best_node(cluster, spec, nodes, score::default_scheduler)
}

/// The node with the highest score among those with the fewest `PreferNoSchedule` taints. The first node wins a tie.
pub(in crate::kubernetes) fn best_node(
    cluster: &SimulatedCluster<'_>,
    spec: SpecIx,
    nodes: &[FeasibleNode],
    score: ScoreFn,
) -> Option<NodeIx> {
    let fewest_taints = nodes.iter().map(|feasible| feasible.taints).min()?;
    let candidates =
        nodes.iter().filter(|feasible| feasible.taints == fewest_taints).map(|feasible| feasible.node);
    candidates.min_by_key(|&node| Reverse(score(cluster, spec, node)))
}

impl Order {
    /// The pods in this order, each with its index in `pods`.
    fn queue(self, pods: &[PodMove]) -> Vec<(usize, PodMove)> {
        let mut queue: Vec<_> = pods.iter().copied().enumerate().collect();
        match self {
            Self::AsGiven => {}
            Self::Reversed => queue.reverse(),
            Self::RoundRobin => {
                let mut seen_per_spec = BTreeMap::<SpecIx, usize>::new();
                let mut rounds = Vec::with_capacity(pods.len());
                for pod in pods {
                    let seen = seen_per_spec.entry(pod.spec).or_default();
                    rounds.push(*seen);
                    *seen += 1;
                }
                queue.sort_by_key(|&(index, _)| rounds[index]);
            }
        }
        queue
    }
}
