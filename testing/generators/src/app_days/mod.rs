//! Days without faults on which nodes are renewed and consolidated, and on which every app must stay available.
//!
//! A day lasts six to twelve hours. Its cluster has about 10 to 50 nodes, in pools that are converted from Karpenter's
//! NodePools. Its apps start and stop slowly, have topology spread constraints, and scale. A [steady
//! day](steady_scenario) has the same kinds of pools and apps.

mod apps;
mod node_pools;

use ostler_kube_sim::random::Random;
use ostler_sim::{Scenario, Score, Simulation, Violation, load_scenario};
use std::fmt::Write;
use std::path::Path;

/// The scenario of a seed.
pub fn scenario(seed: u64) -> String {
    let random = &mut Random::stream(seed, "app day");
    let minutes = 60 * random.between(6, 12);
    let cluster = node_pools::Cluster::new(seed);

    let mut events = apps::initial(seed, &cluster);
    events.extend(apps::changes(seed, &cluster, minutes));
    for _ in 0..random.between(0, 2) {
        let at = random.between(60, minutes - 60);
        for pool in cluster.pool_names() {
            events.push(format!("at: {at}min, event: outdate, pool: {pool}"));
        }
    }
    write_scenario(seed, minutes, "30s", &cluster.settings(), &events)
}

/// The scenario of a whole day in which neither the pods nor the prices change, and no node is renewed.
pub fn steady_scenario(seed: u64, consolidates: bool) -> String {
    // A needless node weighs more in a small cluster, which is also faster to simulate.
    let nodes = Random::stream(seed, "steady day").between(4, 15);
    let cluster =
        node_pools::Cluster { nodes, consolidates, expire_after: "Never", ..node_pools::Cluster::new(seed) };
    write_scenario(seed, 24 * 60, "60s", &cluster.settings(), &apps::initial(seed, &cluster))
}

fn write_scenario(seed: u64, minutes: u64, poll: &str, settings: &str, events: &[String]) -> String {
    let mut text = format!("seed: {seed}\nend: {minutes}min\nspeed: {{poll: {poll}}}\n{settings}timeline:\n");
    for event in events {
        _ = writeln!(text, "  - {{{event}}}");
    }
    text
}

/// Simulates a scenario with the default checks, and with that of its apps. Returns the first violation, if any, and
/// the simulation.
///
/// # Panics
/// If the text is not a valid scenario.
pub fn simulate(text: &str, trace: bool) -> (Result<(), Violation>, Simulation) {
    let mut simulation = Simulation::new(parse(text));
    simulation.trace.is_enabled = trace;
    simulation.add_app_check();
    (simulation.run(), simulation)
}

/// Simulates a scenario with only the check of its apps, which is faster, and returns the cost of its machines.
pub(crate) fn cost(text: &str) -> Result<f64, Violation> {
    let mut simulation = Simulation::unchecked(parse(text));
    simulation.add_app_check();
    simulation.run()?;
    Ok(Score::from_environment(&simulation.env).cost.0 as f64)
}

fn parse(text: &str) -> Scenario {
    load_scenario(text, Path::new("scenario")).unwrap_or_else(|problems| panic!("{problems}\n{text}"))
}
