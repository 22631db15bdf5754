//! Tests that Ostler does not keep paying for unused machines of a Ray cluster.

use ostler_sim::{Score, Simulation, load_scenario};
use std::path::Path;

/// Plays three hours. The provider never has more than `stock` machines of pool `a`.
fn play(stock: Option<usize>, pools: &str, timeline: &str) -> Score {
    let text = format!(
        "
end: 3h
providers: {{cloud: {{boots: 30s}}}}
speed: {{poll: 5s}}
workloads:
  train: {{kind: ray, pools: {{{pools}}}}}
timeline: [{timeline}]
"
    );
    let scenario = load_scenario(&text, Path::new("waste.yaml")).unwrap_or_else(|wrong| panic!("{wrong}"));
    let mut simulation = Simulation::new(scenario);
    for site in simulation.env.workloads.values_mut() {
        site.behaviours.entry("a".into()).or_default().stock = stock;
    }
    simulation.run().unwrap_or_else(|broken| panic!("{broken}"));
    Score::from_environment(&simulation.env)
}

const GROUP: &str =
    "{at: 0s, event: placement_group, strategy: STRICT_SPREAD, count: 4, shape: {CPU: 1}, lasts: 1min}";
const B_HAS_NONE: &str = "{at: 0s, event: refuse, pool: b, error: quota, lasts: 3h}";

#[test]
fn a_placement_group_of_four_where_there_are_three() {
    let pools = "a: {provider: cloud, resources: {CPU: 1}, max: 8},
                 b: {provider: cloud, resources: {GPU: 1}, max: 8}";
    let score = play(Some(3), pools, &format!("{GROUP}, {B_HAS_NONE}"));
    assert!((3..=12).contains(&score.machines), "{score}");
}

/// The three are kept while the fourth is requested again. Then they go, and come back after 4 and 64 minutes.
#[test]
fn a_short_idle_timeout_does_not_restart_a_placement_group_more_often() {
    let pools = "a: {provider: cloud, resources: {CPU: 1}, max: 8, idle_timeout: 6s},
                 b: {provider: cloud, resources: {GPU: 1}, max: 8}";
    let score = play(Some(3), pools, &format!("{GROUP}, {B_HAS_NONE}"));
    assert_eq!(score.machines, 9, "{score}");
}

#[test]
fn a_placement_group_whose_last_node_is_of_another_pool() {
    let pools = "a: {provider: cloud, resources: {CPU: 1}, max: 3},
                 b: {provider: cloud, resources: {CPU: 1}, max: 8}";
    let score = play(None, pools, &format!("{GROUP}, {B_HAS_NONE}"));
    assert!(score.machines <= 3, "{score}");
}

/// Ray lists it as alive and free.
#[test]
fn a_node_that_hangs_is_replaced() {
    let score = play(
        None,
        "a: {provider: cloud, resources: {CPU: 1}, max: 8}",
        "{at: 0s, event: tasks, shape: {CPU: 1}, lasts: 10s}, {at: 1min, event: hang, pool: a},
         {at: 2min, event: tasks, shape: {CPU: 1}, lasts: 10s}",
    );
    assert!((score.served, score.machines) == (2, 2) && score.wait_max.0 < 7 * 60_000, "{score}");
}
