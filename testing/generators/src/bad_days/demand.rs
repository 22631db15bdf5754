//! What is asked of the clusters.

use super::{Facts, Features, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

pub(super) fn write(text: &mut String, random: &mut Random, facts: &Facts, features: &mut Features) {
    for workload in facts.workloads() {
        for n in 0..random.between(2, 6) {
            let at = random.between(0, TROUBLE_S);
            let what = match workload {
                "ray" => ray(random, facts, features),
                "kubernetes" => pods(random, facts, features, n % 3),
                _ => query(random, facts),
            };
            line(text, format_args!("  - {{at: {at}s, {what}}}"));
        }
    }
}

fn ray(random: &mut Random, facts: &Facts, features: &mut Features) -> String {
    let pools = facts.of("ray");
    let pool = random.pick(&pools);
    let (cpus, count, lasts) =
        (random.between(1, pool.cpus), random.between(1, 4) * features.size(), random.between(5, 120));
    let gpu =
        if pool.gpu && random.chance(50) { format!(", GPU: {}", features.gpu()) } else { String::new() };
    let what = match random.between(0, 9) {
        0 => "request_resources",
        1 => "placement_group, strategy: PACK",
        2 => "placement_group, strategy: STRICT_PACK",
        3 => "placement_group, strategy: SPREAD",
        4 => "placement_group, strategy: STRICT_SPREAD",
        _ => "tasks",
    };
    format!("event: {what}, count: {count}, shape: {{CPU: {cpus}{gpu}}}, lasts: {lasts}s")
}

/// Three apps, which grow and shrink.
fn pods(random: &mut Random, facts: &Facts, features: &mut Features, app: u64) -> String {
    let pools = facts.of("kubernetes");
    let cpu = random.pick(&pools).cpus * *random.pick(&[250, 500, 900]);
    let replicas = random.between(0, 6) * features.size();
    let (placement, grace) = (features.placement(), features.grace_period());
    let budget = if random.chance(20) { format!(", min_available: {}", replicas / 2) } else { String::new() };
    let job = if random.chance(10) { ", job: true" } else { "" };
    format!(
        "event: pods, app: app{app}, replicas: {replicas}, requests: {{cpu: {cpu}m, memory: 1Gi, pods: 1}}{budget}{job}{placement}{grace}"
    )
}

fn query(random: &mut Random, facts: &Facts) -> String {
    let most: u64 = facts.of("polars").iter().map(|pool| pool.max).sum();
    let (workers, lasts) = (random.between(1, most), random.between(10, 120));
    format!("event: query, workers: {workers}, lasts: {lasts}s")
}
