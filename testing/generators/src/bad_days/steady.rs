//! Small Kubernetes clusters whose pods stop changing. Their nodes must stop changing too, and end up no more expensive.

use super::line;
use ostler_config::scenario::load_scenario;
use ostler_kube_sim::random::Random;
use ostler_model::{Millis, Price, Timestamp};
use ostler_sim::START;
use ostler_sim::{Simulation, Violation};
use std::path::Path;

/// The pods change only within so many minutes.
const BUSY_MINUTES: u64 = 20;
const HOUR: Millis = Millis::secs(3600);
/// The smallest saving takes a little over four hours to pay for its moves.
const QUIET: Millis = Millis::secs(5 * 3600);
const DAY: Millis = Millis::secs(24 * 3600);

/// The scenario of a seed, with the default settings and without faults.
pub fn scenario(seed: u64) -> String {
    let random = &mut Random::stream(seed, "steady");
    let mut text =
        format!("seed: {seed}\nend: 3h\nspeed: {{poll: 30s}}\nproviders: {{cloud: {{boots: 60s}}}}\n");
    text += "workloads:\n  prod:\n    kind: kubernetes\n    pools:\n";
    let (mut largest, zones) = (0, random.between(1, 2));
    for n in 0..random.between(1, 3) {
        let (cpu, gib) = (*random.pick(&[2, 4, 8, 16]), *random.pick(&[2, 4, 8]));
        let price = (cpu * (35 + 3 * gib) * random.between(85, 115)) as f64 / 1e5;
        largest = largest.max(cpu);
        for zone in 0..zones {
            let size = format!("resources: {{cpu: {cpu}, memory: {}Gi}}, price: {price}", cpu * gib);
            line(
                &mut text,
                format_args!(
                    "      p{n}-{zone}: {{provider: cloud, max: 60, {size}, labels: {{zone: z{zone}}}}}"
                ),
            );
        }
    }
    text += "timeline:\n";
    let grace = Random::stream(seed, "grace periods").pick(&["", ", grace_period: 30s"]).to_owned();
    for app in 0..random.between(2, 6) {
        let cpu = (*random.pick(&[250, 500, 1000, 1500, 2000, 3000, 5000])).min(largest * 750);
        let memory = (cpu * random.pick(&[1, 2, 4])).min(largest * 1500);
        let rule = random.pick(&["", "", "", ", spread: zone", ", anti_affinity: kubernetes.io/hostname"]);
        let pods =
            format!("event: pods, app: app{app}, requests: {{cpu: {cpu}m, memory: {memory}Mi}}{rule}{grace}");
        for _ in 0..random.between(1, 2) {
            let (at, replicas) = (random.between(0, BUSY_MINUTES), random.between(1, 6));
            line(&mut text, format_args!("  - {{at: {at}min, {pods}, replicas: {replicas}}}"));
        }
    }
    text
}

/// Plays it. Once all pods run, the cluster has an hour to settle, and is then watched until the end.
///
/// Only nodes that have overspent their `move_cost` may be replaced later. That must lower the price and come to an end, and the same cluster must settle
/// in time without it.
///
/// # Errors
/// The first promise that did not hold.
///
/// # Panics
/// If the text is no scenario.
pub fn play(text: &str, trace: bool) -> (Result<(), Violation>, Simulation) {
    let mut simulation = load(text, trace);
    (settles(&mut simulation, text), simulation)
}

fn load(text: &str, trace: bool) -> Simulation {
    let scenario =
        load_scenario(text, Path::new("scenario")).unwrap_or_else(|problems| panic!("{problems}\n{text}"));
    let mut simulation = Simulation::new(scenario);
    simulation.trace.is_enabled = trace;
    simulation
}

fn settles(simulation: &mut Simulation, text: &str) -> Result<(), Violation> {
    let (deadline, price_then) = run(simulation)?;
    if simulation.changed_at <= deadline {
        return Ok(());
    }

    let text = text.replace("\n    pools:", "\n    scale_down: {move_cost: 1d}\n    pools:");
    let without_payback = &mut load(&text, false);
    let (deadline, _) = run(without_payback)?;
    if without_payback.changed_at > deadline {
        return Err(broken(without_payback, "the cluster still changes an hour after all pods ran"));
    }

    while simulation.env.now < simulation.changed_at + QUIET {
        if simulation.changed_at > START + DAY {
            return Err(broken(simulation, "the cluster still changes after a day"));
        }
        simulation.run_until(simulation.env.now + HOUR)?;
    }
    if price(simulation) >= price_then {
        return Err(broken(simulation, "the changes after the first hour have saved nothing"));
    }
    Ok(())
}

/// Runs to the end of the scenario. Returns when the hour for settling was over, and the price to beat after it.
fn run(simulation: &mut Simulation) -> Result<(Timestamp, Price), Violation> {
    let waits = |simulation: &Simulation| ostler_sim::Score::from_environment(&simulation.env).waiting > 0;
    simulation.run_until(START + Millis::secs(BUSY_MINUTES * 60 + 30))?;
    while waits(simulation) && simulation.env.now < START + HOUR {
        simulation.run_until(simulation.env.now + Millis::secs(30))?;
    }

    let (deadline, before) = (simulation.env.now + HOUR, price(simulation));
    simulation.run_until(deadline)?;
    let after = price(simulation);
    simulation.run()?;

    if after > before && simulation.changed_at <= deadline {
        let what = format!("the settled cluster costs {} millionths an hour, {} before", after.0, before.0);
        return Err(broken(simulation, &what));
    }
    Ok((deadline, after.min(before)))
}

fn price(simulation: &Simulation) -> Price {
    simulation.env.workloads.values().map(|site| site.price).sum()
}

fn broken(simulation: &Simulation, what: &str) -> Violation {
    Violation { at: simulation.changed_at, check: "settles", message: what.to_owned() }
}
