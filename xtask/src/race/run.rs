//! Decides, and applies what was decided until nothing more is.
//!
//! Pods go where the planner wants them, not where kube-scheduler would put them. The recorded figures of the other
//! autoscalers rest on their own placements too.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{Millis, OfferingIx, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::decide;
use ostler_scaling::kubernetes::types::{Machine, ScalingInput, ScanCursor};

use super::load::Scenario;
use super::{Plan, cpu_time};

/// Decisions at most; a plan that has not come to rest by then is one that moves in circles.
const DECISIONS: u32 = 100;

/// What came out.
pub(super) struct Outcome {
    /// CPU time of the planning alone, from the problem in memory.
    pub(super) seconds: f64,
    pub(super) decisions: u32,
    /// Of the new machines, millionths.
    pub(super) price: u64,
    /// Of all machines before and after.
    pub(super) before: u64,
    pub(super) after: u64,
    /// Pods without a place.
    pub(super) left: usize,
    pub(super) plan: Plan,
}

pub(super) fn run(scenario: &Scenario, search: Option<Millis>) -> Outcome {
    let mut policy = KubePolicy {
        scale_down: scenario.shrinks,
        unneeded: Millis(0),
        empty: None,
        delay_after_add: Millis(0),
        ..KubePolicy::default()
    };
    policy.cost.search = search.unwrap_or(policy.cost.search);
    let (mut cluster, mut machines) = (scenario.cluster.clone(), machines(scenario));
    let before = price(&machines);
    // The plan knows a node by its place among those of the file and the new ones.
    let mut numbers: BTreeMap<Arc<str>, usize> =
        machines.iter().map(|one| one.name.clone()).zip(0..).collect();
    let mut plan = Plan { scenario: scenario.name.clone(), ..Plan::default() };
    let (mut took, mut decisions, mut turn) = (Duration::ZERO, 0, ScanCursor::default());
    loop {
        let pools = scenario.offerings.clone();
        let problem = ScalingInput {
            scan_cursor: turn,
            ..ScalingInput::new(Timestamp(1_000_000), &cluster, &policy, pools, machines.clone())
        };
        let start = cpu_time();
        let decision = decide(&problem);
        took += cpu_time() - start;
        decisions += 1;
        let quiet = decision.launches.is_empty()
            && decision.removals.is_empty()
            && decision.replacements.is_empty()
            && decision.placed.is_empty();
        if quiet || decisions == DECISIONS {
            break;
        }
        plan.removed.extend(decision.removals.iter().map(|removal| numbers[&machines[removal.machine].name]));
        let name = |pool: OfferingIx| {
            let name: Arc<str> = format!("new-{:06}", plan.new_nodes.len()).into();
            numbers.insert(name.clone(), scenario.pool_of.len() + plan.new_nodes.len());
            plan.new_nodes.push(pool.0);
            name
        };
        (cluster, machines) = ostler_kube_sim::apply(&problem, &decision, name);
        turn = decision.scan_cursor;
        if !scenario.shrinks {
            plan.bound = decision.quote.map_or(0, |quote| quote.lower_bound.0);
            (plan.proof, plan.ceilings) = (decision.dual_prices, decision.dual_price_ceilings);
            break;
        }
    }
    plan.pods = places(&cluster, &numbers);
    Outcome {
        seconds: took.as_secs_f64(),
        decisions,
        price: plan.new_nodes.iter().map(|&pool| scenario.offerings[pool].price.0).sum(),
        before,
        after: price(&machines),
        left: plan.pods.iter().filter(|&&node| node < 0).count(),
        plan,
    }
}

fn machines(scenario: &Scenario) -> Vec<Machine> {
    let machine = |(n, &pool): (usize, &usize)| {
        let name = scenario.cluster.nodes[n].id.as_str().into();
        Machine::new(name, Some(pool.into()), Stage::Running, Some(n), scenario.offerings[pool].price)
    };
    scenario.pool_of.iter().enumerate().map(machine).collect()
}

fn price(machines: &[Machine]) -> u64 {
    machines.iter().map(|machine| machine.price.0).sum()
}

/// The number of each pod's node, or -1.
fn places(cluster: &Cluster, numbers: &BTreeMap<Arc<str>, usize>) -> Vec<i64> {
    let place = |pod: &Pod| pod.node.as_ref().map_or(-1, |node| numbers[node.as_str()] as i64);
    cluster.pods.iter().map(place).collect()
}
