//! What the nodes of a Kubernetes cluster would cost under Ostler.
//!
//! `pools` finds a pool for each node, whoever launched it. `world` then lets the real planner work on a copy of the cluster, carries out
//! each plan at once, and leaves the evicted pods to the simulator's scheduler, until nothing changes. The result is a state that was reached, not a
//! bound. The copy keeps every constraint of the pods, which a scenario for `ostler sim` cannot.

mod bargains;
mod fleet;
mod other_types;
mod pools;
mod report;
#[cfg(test)]
mod tests;
mod world;

pub use bargains::Bargain;
pub use fleet::Fleet;
pub use other_types::capacity_of;
pub use report::{Addition, PoolSavings, Savings, Size, Staying, difference};

use ostler_catalogue::Catalogue;
use ostler_model::kube::Cluster;
use ostler_model::{Labels, NodeId, Offering, OfferingId, Policy, Price, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use world::World;

/// A cluster that still changes after this many plans does not settle.
const PLANS_MAX: usize = 1000;
/// The scheduler may undo a plan, so that a node must be launched again. After this many changes that save nothing, no more is promised.
const IN_VAIN_MAX: usize = 5;
/// When the time is up, a replacement that has begun gets this many plans to finish.
const LATE_PLANS_MAX: usize = 4;

/// A cluster, and how Ostler would scale it.
#[derive(Debug, Clone)]
pub struct Question {
    /// When the cluster was observed.
    pub now: Timestamp,
    /// Its nodes and pods.
    pub cluster: Arc<Cluster>,
    /// The settings.
    pub policy: Policy,
    /// The configured pools. Without any, pools are found from the nodes' labels.
    pub offerings: Vec<Offering>,
    /// The nodes whose pool is known for certain.
    pub members: BTreeMap<NodeId, OfferingId>,
}

/// `price` knows what a node with some labels costs. Without configured pools, the types of `catalogue` are tried beside those
/// that run. Once `is_late`, the result is what has been reached so far.
pub fn estimate(
    question: Question,
    price: &dyn Fn(&Labels) -> Option<Price>,
    catalogue: Option<&Catalogue>,
    is_late: &dyn Fn() -> bool,
) -> Savings {
    let mut found = offerings(&question, price, catalogue);
    let mut savings = settle(question.clone(), &found, is_late);

    // Each bargain that the result rests on is taken away, from the last to the first. Another may then take its place.
    let mut last = savings.clone();
    for bargain in Bargain::ALL.into_iter().rev() {
        let unlike = bargain.unlike_offerings(&found);
        for (&offering, &nodes) in &unlike {
            found.stop_at(offering, nodes);
        }
        if !found.has_prices
            || unlike.iter().all(|(&offering, &nodes)| last.nodes_by_offering[offering] <= nodes)
        {
            continue;
        }

        savings.additions.insert(0, Addition { machines: bargain, ostler: last.ostler });
        last = settle(question.clone(), &found, is_late);
        savings.like_machines = Some(last.ostler);
        savings.settled &= last.settled;
    }
    savings
}

/// The offerings of the nodes that run, and those that new nodes could have.
fn offerings(
    question: &Question,
    price: &dyn Fn(&Labels) -> Option<Price>,
    catalogue: Option<&Catalogue>,
) -> pools::Found {
    let mut found = pools::find(question, price);
    other_types::limit_pods(&mut found.offerings[..question.offerings.len()], &question.cluster.nodes);
    if let Some(catalogue) = catalogue.filter(|_| question.offerings.is_empty() && found.has_prices) {
        other_types::add(&mut found, catalogue);
    }
    found
}

/// Plans until nothing changes.
fn settle(question: Question, found: &pools::Found, is_late: &dyn Fn() -> bool) -> Savings {
    let mut world = World::new(question, found);
    let before = world.members.clone();
    let mut savings = Savings::of(found, &before, &world);
    let (mut late, mut lowest, mut in_vain) = (0, world.price(), 0);
    for _ in 0..PLANS_MAX {
        world.step();
        late += usize::from(is_late());
        if world.is_complete() {
            savings = Savings::of(found, &before, &world);
            in_vain = if world.price() < lowest { 0 } else { in_vain + usize::from(world.has_changed()) };
            lowest = lowest.min(world.price());
        }
        if world.is_settled() || in_vain >= IN_VAIN_MAX {
            return Savings { settled: world.is_complete(), ..savings };
        }
        if late > 0 && world.is_complete() || late > LATE_PLANS_MAX {
            break;
        }
    }
    Savings { staying: Vec::new(), ..savings }
}
