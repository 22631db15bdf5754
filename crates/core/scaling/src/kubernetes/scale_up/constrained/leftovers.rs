//! Predicts which pods kube-scheduler would leave pending on a planned set of new nodes.
//!
//! The scheduler does not know the plan, and may pack the pods less tightly. A leftover pod usually needs one more
//! machine. But if it has a required affinity to a pod on a full node, no machine helps, and the pod is *stranded*.

use super::demand::{App, Demand};
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::scheduler::predict::{FeasibleNode, Order, PodMove, Variant, predict, score};
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use core::convert::Infallible;
use ostler_model::OfferingIx;

/// The orders in which the pods may reach the scheduler. Each one is simulated.
const ORDERS: [Order; 3] = [Order::AsGiven, Order::Reversed, Order::RoundRobin];

/// The consequences of the pods that the scheduler leaves pending.
#[derive(Default)]
pub(super) struct Leftovers {
    /// The cost of one more machine for each leftover pod, averaged over [`ORDERS`].
    pub(super) cost: u128,
    /// Whether any of the orders strands a pod.
    pub(super) strands_pod: bool,
}

/// Simulates the scheduler on the existing nodes and one empty machine for each entry of `offerings`, which are kinds
/// of machine. `pod_counts` has the number of pods of each [`App`] (the pending pods with one spec). Leaves the
/// simulation unchanged.
pub(super) fn predict_leftovers(
    sim: &mut Simulation<'_>,
    demand: &Demand,
    offerings: &[OfferingIx],
    pod_counts: &[u64],
) -> Leftovers {
    let start = sim.cluster.checkpoint();
    let mut new_nodes: Vec<NodeIx> = Vec::with_capacity(offerings.len());
    for &offering in offerings {
        new_nodes.push(sim.cluster.add_node(&sim.input.offerings[offering].template));
    }
    let with_empty_nodes = sim.cluster.checkpoint();

    let mut app_of_pod: Vec<&App> = Vec::new();
    for (app, &count) in demand.apps.iter().zip(pod_counts) {
        app_of_pod.extend(core::iter::repeat_n(app, count as usize));
    }
    let pods: Vec<_> = app_of_pod.iter().map(|app| PodMove { spec: app.spec, from: None }).collect();
    let list_feasible = |sim: &Simulation<'_>, pod: usize, feasible: &mut Vec<FeasibleNode>| {
        let app = app_of_pod[pod];
        // The first node wins a tie. Taints with `PreferNoSchedule` are not simulated here.
        let nodes = app.existing_nodes.iter().chain(&new_nodes).rev();
        feasible.extend(
            nodes
                .filter(|&&node| sim.cluster.fits(app.spec, node))
                .map(|&node| FeasibleNode { node, taints: 0 }),
        );
        Ok::<(), Infallible>(())
    };

    let mut leftovers = Leftovers::default();
    for order in ORDERS {
        let Ok(chosen_nodes) =
            predict(sim, &pods, Variant { order, score: score::default_scheduler }, list_feasible);
        for (app, node) in app_of_pod.iter().zip(chosen_nodes) {
            if node.is_some() {
                continue;
            }
            match cost_of_extra_machine(sim, demand, app) {
                Some(cost) => leftovers.cost += u128::from(cost) / ORDERS.len() as u128,
                None => leftovers.strands_pod = true,
            }
        }
        sim.cluster.revert(with_empty_nodes);
    }

    sim.cluster.revert(start);
    leftovers
}

/// The cost of the cheapest new machine on which a pod of the app would fit now. `None` if it fits on none.
fn cost_of_extra_machine(sim: &mut Simulation<'_>, demand: &Demand, app: &App) -> Option<u64> {
    // A site is a set of offerings in the same topology domains, such as one zone. Constraints between pods cannot
    // distinguish them, so only the cheapest of each site is tried.
    let mut offerings: Vec<OfferingIx> =
        demand.sites.iter().filter_map(|site| site.cheapest_for(app)).collect();
    offerings.sort_by_key(|&offering| demand.costs[offering]);

    let checkpoint = sim.cluster.checkpoint();
    for offering in offerings {
        let node = sim.cluster.add_node(&sim.input.offerings[offering].template);
        let fits = sim.cluster.fits(app.spec, node);
        sim.cluster.revert(checkpoint);
        if fits {
            return Some(demand.costs[offering]);
        }
    }
    None
}
