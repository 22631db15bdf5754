//! The same steady pods, once in an empty cluster and once on nodes that another autoscaler has left behind.

use super::{Pair, play};
use ostler_kube_sim::random::Random;
use std::fmt::Write;

const HOURS: u64 = 12;
const CORES: [u64; 6] = [2, 4, 8, 16, 32, 64];

/// A name, GiB for each core, and the price of a core. The last one is an older generation.
const FAMILIES: [(&str, u64, f64); 4] =
    [("c", 2, 0.0383), ("m", 4, 0.0432), ("r", 8, 0.0567), ("old", 4, 0.048)];

/// The ratio is that of the higher hourly price at the end to the lower one.
pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let random = &mut Random::stream(seed, "fleet");
    let zones = random.between(1, 3);
    let (timeline, cores) = timeline(random);
    let empty = cluster(seed, zones) + &timeline;
    let inherited = empty.clone() + &first_fleet(random, zones, cores);

    let (first, second) = (play(empty)?, play(inherited)?);
    if let Some(day) = [&first, &second].into_iter().find(|day| day.score.waiting > 0) {
        return Err(format!("{} pods are pending\n{}", day.score.waiting, day.text));
    }

    let ratio =
        first.last_price.max(second.last_price).0 as f64 / first.last_price.min(second.last_price).0 as f64;
    Ok(Pair { ratio: Some(ratio), days: [first.text, second.text] })
}

fn cluster(seed: u64, zones: u64) -> String {
    let mut text = format!(
        "seed: {seed}\nend: {HOURS}h\nspeed: {{poll: 60s}}\nproviders: {{cloud: {{boots: 60s}}}}\nworkloads:\n  prod:\n    \
         kind: kubernetes\n    pools:\n      nodes:\n        provider: cloud\n        max: 1000\n        offerings:\n"
    );
    for (family, gib, price_of_a_core) in FAMILIES {
        for cores in CORES {
            let resources =
                format!("{{cpu: {}m, memory: {}Mi}}", cores * 1000 - 100, cores * gib * 960 - 300);
            let price = price_of_a_core * cores as f64;
            for zone in 0..zones {
                let labels = format!("{{topology.kubernetes.io/zone: z{zone}}}");
                let offering = format!("{{resources: {resources}, price: {price:.4}, labels: {labels}}}");
                _ = writeln!(text, "          {family}{cores}-z{zone}: {offering}");
            }
        }
    }
    text
}

/// Also returns how many cores the pods request.
fn timeline(random: &mut Random) -> (String, u64) {
    let daemons = random.pick(&[100, 300, 600]);
    let mut text = format!(
        "timeline:\n  - {{at: 0s, event: daemon_set, requests: {{cpu: {daemons}m, memory: {daemons}Mi}}}}\n"
    );

    let mut millicores = 0;
    for app in 0..random.between(3, 8) {
        let (cpu, replicas) = (*random.pick(&[250, 500, 1000, 2000]), random.between(5, 30));
        let requests = format!("{{cpu: {cpu}m, memory: {}Mi}}", cpu * random.pick(&[1, 2, 3, 4, 6]));
        let spread = random.pick(&["", "", ", spread: topology.kubernetes.io/zone"]);
        let replicas_and_budget = format!("replicas: {replicas}, min_available: {}", replicas * 3 / 4);
        _ = writeln!(
            text,
            "  - {{at: 0s, event: pods, app: app{app}, {replicas_and_budget}, requests: {requests}{spread}}}"
        );
        millicores += cpu * replicas;
    }
    (text, millicores.div_ceil(1000))
}

/// Each zone has nodes of any one type, with up to twice its share of the requested cores.
fn first_fleet(random: &mut Random, zones: u64, requested_cores: u64) -> String {
    let mut text = "machines:\n".to_owned();
    for zone in 0..zones {
        let (family, ..) = *random.pick(&FAMILIES);
        let cores = *random.pick(&CORES[1..]);
        let count = (requested_cores * random.between(100, 200)).div_ceil(100 * zones * cores);
        _ = writeln!(text, "  nodes/{family}{cores}-z{zone}: {count}");
    }
    text
}
