//! Two hours of a cluster with CPU and GPU types, short refusals and spot notices, under `ray-exact` and under `ray`.

use super::{Pair, Random, run};
use std::fmt::Write;

/// The name, CPUs, GPUs and hourly price of each type.
const TYPES: [(&str, u64, u64, f64); 4] =
    [("cpu", 16, 0, 0.7), ("eight-gpus", 96, 8, 16.0), ("one-gpu", 8, 1, 1.6), ("large-cpu", 64, 0, 3.0)];

pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let days = ["ray-exact", "ray"].map(|scoring| scenario(seed, scoring));
    let (rays, ours) = (run(&days[0])?, run(&days[1])?);
    Ok(Pair { ratio: Some(ours.cost.0 as f64 / rays.cost.0.max(1) as f64), days })
}

fn scenario(seed: u64, scoring: &str) -> String {
    let random = &mut Random::stream(seed, "setbacks");
    let mut text = format!("seed: {seed}\nend: 2h\nspeed: {{poll: 10s}}\n");
    _ = writeln!(text, "providers: {{cloud: {{boots: {}s}}}}", random.between(60, 180));
    _ = writeln!(text, "workloads:\n  ray:\n    kind: ray\n    policy: {{scoring: {scoring}}}\n    pools:");
    let types = &TYPES[..random.between(2, 4) as usize];
    for (name, cpus, gpus, price) in types {
        let gpus = if *gpus > 0 { format!(", GPU: {gpus}") } else { String::new() };
        _ = writeln!(
            text,
            "      {name}: {{provider: cloud, resources: {{CPU: {cpus}{gpus}}}, max: 60, price: {price}}}"
        );
    }

    text += "timeline:\n";
    for _ in 0..random.between(3, 8) {
        let (at, lasts) = (random.between(10, 3600), random.between(300, 2400));
        let (event, shape, most) = *random.pick(&[
            ("tasks", "CPU: 4", 24),
            ("tasks", "CPU: 8", 12),
            ("tasks", "CPU: 4, GPU: 1", 8),
            ("placement_group, strategy: PACK", "GPU: 1", 8),
        ]);
        let count = random.between(1, most);
        _ = writeln!(
            text,
            "  - {{at: {at}s, event: {event}, count: {count}, shape: {{{shape}}}, lasts: {lasts}s}}"
        );

        let pool = random.pick(types).0;
        match random.between(0, 2) {
            0 => {
                _ = writeln!(
                    text,
                    "  - {{at: {}s, event: reclaim, pool: {pool}}}",
                    at + random.between(200, 900)
                )
            }
            _ => {
                _ = writeln!(
                    text,
                    "  - {{at: {}s, event: refuse, pool: {pool}, lasts: {}s}}",
                    at - 1,
                    random.between(10, 60)
                )
            }
        }
    }
    text
}
