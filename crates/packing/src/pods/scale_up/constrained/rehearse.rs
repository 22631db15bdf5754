//! The scheduler does not know the plan. A pod that it leaves over needs one more machine, and one that must follow a pod on
//! a full node cannot even have that.

use super::demand::Demand;
use crate::pods::ledger::NodeIx;
use crate::pods::scale_down::score;
use crate::pods::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// What the scheduler leaves over.
#[derive(Default)]
pub(super) struct Leftovers {
    /// The cost of a machine for each, as the mean of all orders.
    pub(super) cost: u128,
    /// In some order, no machine would help one of them.
    pub(super) any_is_stranded: bool,
}

/// Lets a model of the scheduler place so many pods of each app on empty machines of these offerings. It takes the apps one after the
/// other, then from the last to the first, and then in turns.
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

    let forward: Vec<(u64, usize)> =
        counts.iter().zip(0..).flat_map(|(&count, app)| (0..count).map(move |nth| (nth, app))).collect();
    let backward = forward.iter().rev().copied().collect();
    let mut in_turns = forward.clone();
    in_turns.sort_unstable();
    let queues = [forward, backward, in_turns];

    let mut found = Leftovers::default();
    for queue in &queues {
        let left = schedule(sim, demand, &nodes, queue.iter().map(|&(_, app)| app).collect());
        for app in left {
            match cheapest_machine(sim, demand, app) {
                Some(cost) => found.cost += u128::from(cost) / queues.len() as u128,
                None => found.any_is_stranded = true,
            }
        }
        sim.ledger.back_to(empty);
    }

    sim.ledger.back_to(start);
    found
}

/// Returns the app of each pod that is left.
fn schedule(sim: &mut Simulation<'_>, demand: &Demand, new: &[NodeIx], mut queue: Vec<usize>) -> Vec<usize> {
    loop {
        let before = queue.len();
        for app in core::mem::take(&mut queue) {
            let own = &demand.apps[app];
            let fitting =
                own.nodes.iter().chain(new).copied().filter(|&node| sim.ledger.fits(own.spec, node));
            match fitting.max_by_key(|&node| score::scheduler(&sim.ledger, own.spec, node)) {
                Some(node) => _ = sim.ledger.place(own.spec, node),
                None => queue.push(app),
            }
        }
        if queue.len() == before {
            return queue;
        }
    }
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
