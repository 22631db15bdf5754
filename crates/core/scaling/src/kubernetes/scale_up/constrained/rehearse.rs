//! The scheduler does not know the plan. A pod that it leaves over needs one more machine, and one that must follow a pod on
//! a full node cannot even have that.

use super::demand::Demand;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::scheduler::predict::{Feasible, Order, PodMove, Variant, predict, score};
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use core::convert::Infallible;
use ostler_model::OfferingIx;

/// What the scheduler leaves over.
#[derive(Default)]
pub(super) struct Leftovers {
    /// The cost of a machine for each, as the mean of all orders.
    pub(super) cost: u128,
    /// In some order, no machine would help one of them.
    pub(super) any_is_stranded: bool,
}

const ORDERS: [Order; 3] = [Order::AsGiven, Order::Reversed, Order::InTurns];

/// Predicts how the scheduler places so many pods of each app on empty machines of these offerings.
pub(super) fn leftovers(
    sim: &mut Simulation<'_>,
    demand: &Demand,
    offerings: &[OfferingIx],
    counts: &[u64],
) -> Leftovers {
    let start = sim.ledger.mark();
    let nodes: Vec<NodeIx> = offerings
        .iter()
        .map(|&offering| sim.ledger.add_node(&sim.problem.offerings[offering].template))
        .collect();
    let empty = sim.ledger.mark();

    let apps: Vec<usize> =
        counts.iter().zip(0..).flat_map(|(&count, app)| (0..count).map(move |_| app)).collect();
    let pods: Vec<_> = apps.iter().map(|&app| PodMove { spec: demand.apps[app].spec, from: None }).collect();
    let filter = |sim: &Simulation<'_>, pod: usize, feasible: &mut Vec<Feasible>| {
        let app = &demand.apps[apps[pod]];
        let fitting = app.nodes.iter().chain(&nodes).rev().filter(|&&node| sim.ledger.fits(app.spec, node));
        feasible.extend(fitting.map(|&node| Feasible { node, taints: 0 }));
        Ok::<(), Infallible>(())
    };

    let mut found = Leftovers::default();
    for order in ORDERS {
        let Ok(places) = predict(sim, &pods, Variant { order, score: score::scheduler }, filter);
        for (&app, _) in apps.iter().zip(places).filter(|(_, place)| place.is_none()) {
            match cheapest_machine(sim, demand, app) {
                Some(cost) => found.cost += u128::from(cost) / ORDERS.len() as u128,
                None => found.any_is_stranded = true,
            }
        }
        sim.ledger.back_to(empty);
    }

    sim.ledger.back_to(start);
    found
}

fn cheapest_machine(sim: &mut Simulation<'_>, demand: &Demand, app: usize) -> Option<u64> {
    let app = &demand.apps[app];
    let mut offerings: Vec<OfferingIx> =
        demand.sites.iter().filter_map(|site| site.cheapest_for(app)).collect();
    offerings.sort_by_key(|&offering| demand.cost[offering]);

    let mark = sim.ledger.mark();
    for offering in offerings {
        let node = sim.ledger.add_node(&sim.problem.offerings[offering].template);
        let fits = sim.ledger.fits(app.spec, node);
        sim.ledger.back_to(mark);
        if fits {
            return Some(demand.cost[offering]);
        }
    }
    None
}
