//! A fault of a whole pool must not be found out once for each of its offerings.

use super::Pair;
use ostler_config::scenario::load_scenario;
use ostler_kube_sim::random::Random;
use ostler_sim::Score;
use ostler_sim::Simulation;
use std::path::Path;

/// Each of these has over a hundred offerings in three zones.
const FAMILIES: [&str; 4] =
    ["c6i, m6i, r6i, c6a", "c6g, c7g, m6g, c6a, m6i", "m5, m6i, m6a, m7i", "c6g, m6i, r6g, g5, c5"];
const OFFERINGS_AT_LEAST: usize = 100;

pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let random = &mut Random::stream(seed, "offerings");
    let one = [("node.kubernetes.io/instance-type", "m6i.xlarge"), ("topology.kubernetes.io/zone", "a")];
    let many = [
        ("karpenter.k8s.aws/instance-family", *random.pick(&FAMILIES)),
        ("topology.kubernetes.io/zone", "a, b, c"),
        ("kubernetes.io/arch", "amd64, arm64"),
        ("karpenter.sh/capacity-type", *random.pick(&["on-demand", "spot, on-demand"])),
    ];
    let days = [scenario(seed, &one), scenario(seed, &many)];

    let with_one = launches_and_attempts(&days[0], 1)?;
    let with_many = launches_and_attempts(&days[1], OFFERINGS_AT_LEAST)?;
    for (what, (one, many)) in ["launches", "attempts"].iter().zip(with_one.into_iter().zip(with_many)) {
        if many > 3 * one + 3 {
            return Err(format!("{many} {what} with many offerings, but {one} with one\n{}", days[1]));
        }
    }
    Ok(Pair { ratio: None, days })
}

fn launches_and_attempts(text: &str, fewest_offerings: usize) -> Result<[u64; 2], String> {
    let scenario =
        load_scenario(text, Path::new("scenario")).map_err(|problems| format!("{problems}\n{text}"))?;
    let offerings = scenario.workloads[0].offerings.len();
    if offerings < fewest_offerings {
        return Err(format!("the pool has only {offerings} offerings\n{text}"));
    }

    let mut simulation = Simulation::new(scenario);
    simulation.run().map_err(|broken| format!("{broken}\n{text}"))?;
    let attempts = simulation.env.workloads.values().flat_map(|site| site.launch_calls.values());
    Ok([Score::from_environment(&simulation.env).machines, attempts.copied().map(u64::from).sum()])
}

fn scenario(seed: u64, requirements: &[(&str, &str)]) -> String {
    let random = &mut Random::stream(seed, "pool fault");
    let is_ray = random.chance(30);
    let minutes = *random.pick(&[10, 30, 30, 90]);
    let count = random.pick(&[1, 1, 2, 5]);

    let mut timeline = if is_ray {
        format!("  - {{at: 10s, event: tasks, shape: {{CPU: 4}}, count: {count}, lasts: 3h}}\n")
    } else {
        let requests = "{cpu: 3, memory: 5Gi, ephemeral-storage: 12Gi}";
        format!("  - {{at: 10s, event: pods, app: work, replicas: {count}, requests: {requests}}}\n")
    };

    let template = match (random.between(0, 6), is_ray) {
        (0..=2, _) => {
            let error = random.pick(&["denied", "denied", "transient"]);
            let lasts = random.between(1, minutes);
            timeline +=
                &format!("  - {{at: 0s, event: refuse, pool: any, error: {error}, lasts: {lasts}min}}\n");
            ""
        }
        (_, true) => "allocatable: {CPU: 3}",
        (3, _) => "allocatable: {ephemeral-storage: 8Gi}",
        (4, _) => "allocatable: {memory: 4Gi}",
        _ => "taints: [\"example.com/team=a:NoSchedule\"]",
    };

    let kind = if is_ray { "ray" } else { "kubernetes" };
    let rule = |(key, values): &(&str, &str)| format!("{{key: {key}, operator: In, values: [{values}]}}");
    let rules = requirements.iter().map(rule).collect::<Vec<_>>().join(", ");
    format!(
        "seed: {seed}\nend: {minutes}min\nspeed: {{poll: 30s}}\nproviders: {{cloud: {{boots: 60s}}}}\n\
         workloads:\n  prod:\n    kind: {kind}\n    pools:\n      \
         any: {{provider: cloud, max: 50, template: {{{template}}}, requirements: [{rules}]}}\n\
         timeline:\n{timeline}"
    )
}
