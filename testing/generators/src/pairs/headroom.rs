//! Bursts that recur or grow in steps, without and with `headroom: auto`. What it costs must shorten the waits.

use super::{Pair, play};
use ostler_kube_sim::random::Random;
use std::fmt::Write;

/// A bill that rises above this percentage needs a mean wait below the other.
const DEARER: u64 = 110;
const FASTER: u64 = 75;

/// A recurring job runs so often. Headroom learns from the first three runs, so it cannot shorten their waits.
const RUNS: u64 = 8;

/// Even seeds have Ray tasks, and odd ones have pods.
pub(super) fn pair(seed: u64) -> Result<Pair, String> {
    let without = play(scenario(seed, ""))?;
    let with = play(scenario(seed, "headroom: auto, "))?;

    let (before, after) = (&without.score, &with.score);
    if after.cost.0 * 100 > before.cost.0 * DEARER && after.wait_mean.0 * 100 > before.wait_mean.0 * FASTER {
        return Err(format!(
            "the bill rises from {} to {}, and the mean wait goes from {} to {}\n{}",
            before.cost, after.cost, before.wait_mean, after.wait_mean, with.text
        ));
    }
    Ok(Pair { ratio: None, days: [without.text, with.text] })
}

fn scenario(seed: u64, setting: &str) -> String {
    let random = &mut Random::stream(seed, "headroom");
    let is_ray = seed.is_multiple_of(2);
    let runs = *random.pick(&[1, RUNS, RUNS]);
    let steps = random.between(1, 4);
    let pause = random.between(1, 4);
    let lasts = random.between(2, 8);
    let every = random.between(steps * pause + lasts, 70);
    let count = 4 * random.between(1, 6);

    let mut timeline = String::new();
    for (run, step) in (0..runs).flat_map(|run| (0..steps).map(move |step| (run, step))) {
        let at = 1 + run * every + step * pause;
        if is_ray {
            _ = writeln!(
                timeline,
                "  - {{at: {at}min, event: tasks, count: {count}, shape: {{CPU: 2}}, lasts: {lasts}min}}"
            );
        } else {
            let pods = format!("event: pods, app: step{step}, job: true, requests: {{cpu: 2}}");
            _ = writeln!(timeline, "  - {{at: {at}min, {pods}, replicas: {count}}}");
            _ = writeln!(timeline, "  - {{at: {}min, {pods}, replicas: 0}}", at + lasts);
        }
    }

    let (kind, resources) = if is_ray { ("ray", "CPU: 8") } else { ("kubernetes", "cpu: 8, memory: 32Gi") };
    let pool = format!("provider: cloud, resources: {{{resources}}}, max: 60, price: 0.4");
    format!(
        "end: {}min\nspeed: {{poll: 10s}}\nproviders: {{cloud: {{boots: 60s}}}}\nworkloads:\n  \
         main: {{kind: {kind}, {setting}pools: {{cpu: {{{pool}}}}}}}\ntimeline:\n{timeline}",
        runs * every + 10
    )
}
