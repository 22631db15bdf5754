//! Days on which many things break at once: random scenarios with Ray, Kubernetes and Polars clusters, and the shortest
//! part of one that still fails.

mod demand;
mod drains;
mod faults;
mod features;
mod fragile;
mod manifests;
mod mistakes;
mod requirements;
mod setbacks;
mod shorten;
pub mod steady;
mod suspensions;
mod world;

pub use shorten::shorten;

use features::Features;
use mistakes::Mistakes;
use ostler_config::scenario::load_scenario;
use ostler_kube_sim::random::Random;
use ostler_model::Millis;
use ostler_sim::neighbour;
use ostler_sim::{Simulation, Violation};
use setbacks::Setbacks;
use std::fmt::Write as _;
use std::path::Path;

/// Faults begin in this time, and are over soon after it.
const TROUBLE_S: u64 = 300;
/// No plan changes anything for so long: longer than every timer of the scenarios.
const QUIET: Millis = Millis::secs(100);
/// Time for that: the time limits one after the other, and the longest back-offs.
const WITHIN: Millis = Millis::secs(3600);
/// The percentage of days with a shadow. It plans as often as the live Ostler, so it doubles the time of a day.
const SHADOWED: u64 = 10;

/// The scenario of a seed. Each seed chooses which kinds of trouble there are at all: that finds more than days on
/// which everything goes wrong.
pub fn scenario(seed: u64) -> String {
    let mut features = Features::of(seed);
    let mut mistakes = Mistakes::of(seed);

    let mut text = format!("seed: {seed}\nend: {TROUBLE_S}s\n");
    let facts = world::write(&mut text, &mut Random::stream(seed, "world"), &mut features, &mut mistakes);
    text.push_str("timeline:\n");
    demand::write(&mut text, &mut Random::stream(seed, "demand"), &facts, &mut features);
    faults::write(&mut text, seed, &facts);
    fragile::write(&mut text, seed, &facts);
    drains::write(&mut text, seed, &facts);
    features.operators(&mut text, &facts);
    features.setbacks.write(&mut text, &facts);
    features.requirements.write(&mut text);
    suspensions::write(&mut text, seed, &facts, features.requirements.pool_of("kubernetes"));
    manifests::write(&mut text, seed, &facts);
    mistakes.write(&mut text, &facts);
    text
}

/// Plays a scenario, ends its faults, and waits until all is quiet. Some seeds have a second Ostler on the same clouds,
/// and some a shadow.
///
/// # Errors
/// The first promise that did not hold.
///
/// # Panics
/// If the text is no scenario.
pub fn play(text: &str, trace: bool) -> (Result<(), Violation>, Simulation) {
    let scenario =
        load_scenario(text, Path::new("scenario")).unwrap_or_else(|problems| panic!("{problems}\n{text}"));
    let has_neighbour = neighbour::has_neighbour(&scenario);
    let mut random = Random::stream(scenario.seed, "shadow");
    let mut simulation = Simulation::new(scenario);
    simulation.trace.is_enabled = trace;
    if random.chance(SHADOWED) {
        simulation.add_shadow(random.chance(50));
    }
    let day = if has_neighbour { neighbour::run_with_neighbour(&mut simulation) } else { simulation.run() };
    let settled = day.and_then(|()| simulation.settle(QUIET, WITHIN));
    let result = settled.and_then(|()| neighbour::check_neighbour_untouched(&simulation.env));
    (result, simulation)
}

/// What later parts of a scenario must know of its world.
struct Facts {
    providers: Vec<&'static str>,
    pools: Vec<PoolFacts>,
}

struct PoolFacts {
    name: String,
    workload: &'static str,
    cpus: u64,
    gpu: bool,
    min: u64,
    max: u64,
}

impl Facts {
    fn of(&self, workload: &str) -> Vec<&PoolFacts> {
        self.pools.iter().filter(|pool| pool.workload == workload).collect()
    }

    fn workloads(&self) -> Vec<&'static str> {
        let mut all: Vec<&str> = self.pools.iter().map(|pool| pool.workload).collect();
        all.dedup();
        all
    }
}

fn line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("a string takes all");
}
