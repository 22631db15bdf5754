//! Team A's load shrinks once. Its machines must change as soon beside team B as they do alone.

use super::Pair;
use ostler_kube_sim::random::Random;
use ostler_model::Millis;
use ostler_sim::START;
use ostler_sim::Simulation;
use ostler_sim::load_scenario;
use std::fmt::Write;
use std::path::Path;

const MINUTES: u64 = 90;
/// Both teams have their machines by then, and neither has shrunk.
const SETTLED: u64 = 14;
/// The other team's events shift the moments at which Ostler looks.
const TOLERANCE: u64 = 1;

pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let days = [scenario(seed, &["a"]), scenario(seed, &["a", "b"])];
    let alone = first_change(&days[0])?;
    let together = first_change(&days[1])?;

    if together > alone + TOLERANCE {
        return Err(format!(
            "team A's machines change at minute {together}, but alone at {alone}\n{}",
            days[1]
        ));
    }
    Ok(Pair { ratio: None, days })
}

/// The minute at which team A first has another number of machines.
fn first_change(text: &str) -> Result<u64, String> {
    let scenario =
        load_scenario(text, Path::new("scenario")).map_err(|problems| format!("{problems}\n{text}"))?;
    let mut simulation = Simulation::new(scenario);

    let mut before = None;
    for minute in SETTLED..MINUTES {
        simulation
            .run_until(START + Millis::secs(60 * minute))
            .map_err(|broken| format!("{broken}\n{text}"))?;
        let machines = simulation.env.workloads.values().flat_map(|site| &site.machines);
        let count = machines.filter(|machine| machine.offering.as_str().starts_with("a-")).count();
        if *before.get_or_insert(count) != count {
            return Ok(minute);
        }
    }
    Ok(MINUTES)
}

fn scenario(seed: u64, teams: &[&str]) -> String {
    let mut pools = String::new();
    let mut timeline = String::new();
    for team in teams {
        let random = &mut Random::stream(seed, team);
        let own = format!("provider: cloud, max: 9, labels: {{team: {team}}}");
        let (cores, price) = random.pick(&[(4, 0.25), (8, 0.45), (12, 0.62)]);
        let boot = random.pick(&[1, 5, 12]);
        _ = writeln!(
            pools,
            "      {team}-large: {{{own}, resources: {{cpu: 16, memory: 64Gi}}, price: 0.8}}"
        );
        _ = writeln!(
            pools,
            "      {team}-small: {{{own}, resources: {{cpu: {cores}, memory: 32Gi}}, price: {price}, template: {{boot: {boot}min}}}}"
        );
        write_pods(&mut timeline, team, random);
    }

    format!(
        "end: {MINUTES}min\nspeed: {{poll: 60s}}\nproviders: {{cloud: {{}}}}\nworkloads:\n  prod:\n    kind: kubernetes\n    pools:\n{pools}timeline:\n{timeline}"
    )
}

/// Team A has a single app, so that the scheduler's random choices make no difference to it.
fn write_pods(timeline: &mut String, team: &str, random: &mut Random) {
    let mut pods = |at: u64, app: &str, replicas: u64, rest: &str| {
        let own = format!("app: {team}-{app}, replicas: {replicas}, node_selector: {{team: {team}}}");
        _ = writeln!(timeline, "  - {{at: {at}min, event: pods, {own}{rest}}}");
    };

    let rule = random.pick(&["", ", spread: team"]);
    pods(0, "web", 4 * random.between(1, 2), &format!(", requests: {{cpu: 3.9, memory: 4Gi}}{rule}"));
    pods(SETTLED + random.between(1, 15), "web", random.between(1, 3), "");

    if team == "b" && random.chance(50) {
        let request = format!(", requests: {{cpu: {}}}", random.pick(&["10m", "2"]));
        for replicas in 1..MINUTES / 10 {
            pods(10 * replicas, "growing", replicas, &request);
        }
    }
}
