//! Providers, workloads and pools. The time limits are short, so that little of a scenario is waiting.

use super::{Facts, Features, Mistakes, PoolFacts, line};
use ostler_kube_sim::random::Random;

const RAY: &str = "launch_backoff: 5s, launch_backoff_max: 30s, drain_grace: 20s, \
    timeouts: {request: 30s, allocate: 60s, install: 60s, drain_request: 20s, terminate: 30s}";
const KUBERNETES: &str = "launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, node_timeout: 90s, \
    terminate_timeout: 30s, node_settle: 60s";
const POLARS: &str = "launch_backoff: 5s, launch_backoff_max: 30s, launch_timeout: 30s, terminate_timeout: 30s, \
    ready: {start_deadline: 60s, lost_after: 30s}";

/// The settings of a workload beside its pools.
type Settings = fn(&mut Random, &mut Features) -> String;

pub(super) fn write(
    text: &mut String,
    random: &mut Random,
    features: &mut Features,
    mistakes: &mut Mistakes,
) -> Facts {
    let (low, high) = (random.between(0, 50), random.between(50, 2500));
    let restart = random.between(100, 6000);
    line(text, format_args!("speed: {{poll: 5s, call: {low}ms, call_max: {high}ms, restart: {restart}ms}}"));
    text.push_str("providers:\n");
    let providers: Vec<&str> = ["alpha", "beta"].into_iter().take(random.between(1, 2) as usize).collect();
    for name in &providers {
        let (appears, boots, stops) = (random.between(0, 3), random.between(0, 20), random.between(0, 10));
        let renames = random.chance(20);
        let times = format!("appears: {appears}s, boots: {boots}s, stops: {stops}s");
        line(
            text,
            format_args!(
                "  {name}: {{{times}, renames: {renames}{}{}}}",
                features.provider(),
                mistakes.provider()
            ),
        );
    }
    text.push_str("workloads:\n");
    let mut facts = Facts { providers, pools: Vec::new() };
    let chosen = random.between(1, 7);
    let kinds: [(&str, Settings); 3] = [("ray", ray), ("kubernetes", kubernetes), ("polars", polars)];
    for (n, (kind, settings)) in kinds.into_iter().enumerate().filter(|(n, _)| chosen >> n & 1 == 1) {
        let count = random.between(1, 3);
        let pools: Vec<String> =
            (1..=count).map(|m| pool(random, features, &mut facts, kind, n, m)).collect();
        let settings = settings(random, features) + &features.limits(&facts.of(kind));
        let pools = pools.join(", ") + &features.requirements.pool(kind, &settings, &facts.providers);
        line(text, format_args!("  {kind}: {{kind: {kind}, {settings}, pools: {{{pools}}}}}"));
    }
    facts
}

fn pool(
    random: &mut Random,
    features: &mut Features,
    facts: &mut Facts,
    workload: &'static str,
    n: usize,
    m: u64,
) -> String {
    let name = format!("{}{m}", ["r", "k", "p"][n]);
    let cpus = *random.pick(&[1, 2, 4]);
    let gpu = workload == "ray" && random.chance(30);
    let (min, max) = (*random.pick(&[0, 0, 0, 1]), random.between(2, 5) * features.size());
    let provider = random.pick(&facts.providers);
    let resources = match workload {
        "ray" => format!(
            "resources: {{CPU: {cpus}{}}}, ",
            format!(", GPU: {}", features.gpus()).repeat(gpu.into())
        ),
        "kubernetes" => format!("resources: {{cpu: {cpus}, memory: 16Gi}}, price: 0.{}, ", cpus * 10 + m),
        _ => String::new(),
    };
    let boot = random.between(1, 10);
    let mut pool = PoolFacts { name: name.clone(), workload, cpus, gpu, min, max };
    let more = features.pool(&mut pool, m);
    facts.pools.push(pool);
    format!(
        "{name}: {{provider: {provider}, {resources}min: {min}, max: {max}, template: {{boot: {boot}s}}{more}}}"
    )
}

fn ray(random: &mut Random, features: &mut Features) -> String {
    let idle = random.between(5, 40);
    let scoring = if random.chance(15) { "scoring: ray-exact, " } else { "" };
    let most = if random.chance(20) {
        format!("max_workers: {}, ", random.between(4, 8) * features.size())
    } else {
        String::new()
    };
    let (speed, outdated) = (random.pick(&["0", "1.0", "5.0"]), random.chance(30));
    let consolidate =
        if features.consolidates_tasks && scoring.is_empty() { "consolidate: true, " } else { "" };
    format!(
        "{consolidate}policy: {{{scoring}{most}idle_timeout: {idle}s, upscaling_speed: {speed}, replace_outdated: {outdated}, {RAY}}}"
    )
}

fn kubernetes(random: &mut Random, features: &mut Features) -> String {
    let budgets = features.budgets();
    let (unneeded, unready) = (random.between(20, 60), random.between(40, 80));
    let (consolidate, outdated) = (random.chance(50), random.chance(30));
    // Days are short, so nodes must pay for their moves within minutes.
    let move_cost = unready % 5;
    let is_slow = features.setbacks.has_a_slow_successor();
    let outdated = outdated || is_slow;
    let drain = if is_slow { ", drain: {timeout: 30s}" } else { "" };
    format!(
        "scale_down: {{unneeded: {unneeded}s, unready: {unready}s, delay_after_add: 20s, delay_after_failure: 30s, \
         move_cost: {move_cost}s, consolidate: {consolidate}{budgets}}}, replace_outdated: {outdated}{drain}, {KUBERNETES}"
    )
}

fn polars(_: &mut Random, _: &mut Features) -> String {
    POLARS.to_owned()
}
