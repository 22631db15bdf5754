//! Predicts where kube-scheduler will place pods. Removals, replacements and launches all ask [`predict`].
//!
//! The scheduler does not know Ostler's plan. It takes one pod after the other, and gives each the node with the best
//! score. Neither the order nor the score is known exactly, so a plan can be tried in several [`Variant`]s.

pub(in crate::kubernetes) mod score;

use super::ledger::{Ledger, NodeIx};
use crate::kubernetes::simulation::Simulation;
use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;
use ostler_model::SpecIx;
use score::Score;

/// One way in which the scheduler may behave.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) struct Variant {
    pub(in crate::kubernetes) order: Order,
    pub(in crate::kubernetes) score: Score,
}

/// The order in which pods reach the scheduler.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) enum Order {
    AsGiven,
    Reversed,
    /// The first pod of each spec, then the second of each, and so on.
    InTurns,
}

/// A pod that needs a node.
#[derive(Clone, Copy)]
pub(in crate::kubernetes) struct PodMove {
    pub(in crate::kubernetes) spec: SpecIx,
    /// Until its turn, the pod still runs on this node, and counts for the topology spread of the others.
    pub(in crate::kubernetes) from: Option<NodeIx>,
}

/// A node that passes the scheduler's filters for a pod.
#[derive(Debug, Clone, Copy)]
pub struct Feasible {
    pub node: NodeIx,
    /// How many `PreferNoSchedule` taints it has. These outweigh all other scores.
    pub taints: usize,
}

/// Places the pods on the ledger, and returns the node of each. `filter` lists the nodes for the pod with a given
/// index. A pod without any is tried again after the others, unless `filter` ends the prediction with an error.
pub(in crate::kubernetes) fn predict<E>(
    sim: &mut Simulation<'_>,
    pods: &[PodMove],
    variant: Variant,
    mut filter: impl FnMut(&Simulation<'_>, usize, &mut Vec<Feasible>) -> Result<(), E>,
) -> Result<Vec<Option<NodeIx>>, E> {
    let mut queue = variant.order.queue(pods);
    let mut places = alloc::vec![None; pods.len()];
    let mut feasible = Vec::new();

    loop {
        let waiting = queue.len();
        for (index, PodMove { spec, from }) in core::mem::take(&mut queue) {
            if let Some(node) = from {
                sim.ledger.unplace(spec, node);
            }

            feasible.clear();
            filter(sim, index, &mut feasible)?;
            places[index] = best(&sim.ledger, spec, &feasible, variant.score);
            match places[index] {
                Some(node) => _ = sim.ledger.place(spec, node),
                None => queue.push((index, PodMove { spec, from: None })),
            }
        }
        if queue.len() == waiting {
            return Ok(places);
        }
    }
}

/// The node that the scheduler will most likely choose. `make oracle-kube` compares this with its real choice.
pub fn likely_node(ledger: &Ledger<'_>, spec: SpecIx, nodes: &[Feasible]) -> Option<NodeIx> {
    best(ledger, spec, nodes, score::scheduler)
}

/// Of equal nodes, the first wins.
pub(in crate::kubernetes) fn best(
    ledger: &Ledger<'_>,
    spec: SpecIx,
    nodes: &[Feasible],
    score: Score,
) -> Option<NodeIx> {
    let fewest_taints = nodes.iter().map(|one| one.taints).min()?;
    let open = nodes.iter().filter(|one| one.taints == fewest_taints).map(|one| one.node);
    open.min_by_key(|&node| Reverse(score(ledger, spec, node)))
}

impl Order {
    fn queue(self, pods: &[PodMove]) -> Vec<(usize, PodMove)> {
        let mut queue: Vec<_> = pods.iter().copied().enumerate().collect();
        match self {
            Self::AsGiven => {}
            Self::Reversed => queue.reverse(),
            Self::InTurns => {
                let mut counts = BTreeMap::new();
                let turn =
                    |pod: &PodMove| *counts.entry(pod.spec).and_modify(|count| *count += 1).or_insert(0);
                let turns: Vec<usize> = pods.iter().map(turn).collect();
                queue.sort_by_key(|&(index, _)| turns[index]);
            }
        }
        queue
    }
}
