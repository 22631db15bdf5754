//! Pods that make a drain hard, and operators who stop one.

use super::fragile::SMALL;
use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

/// The percentage of the days with a Kubernetes cluster.
const SHARE: u64 = 40;
const APPS: [(&str, &str); 5] = [
    ("tolerant", "tolerates_all: true"),
    ("operator", "tolerations: [\"ostler.dev/drain=preemption:NoSchedule\"]"),
    ("named", "node_name: true"),
    ("lingering", "grace_period: 12min"),
    ("stuck", "grace_period: 10s, stuck: true"),
];
const VETOES: [&str; 6] =
    ["pause", "pause_disruption", "protect", "annotate", "disable_scale_down", "zero_budget"];

pub(super) fn write(text: &mut String, seed: u64, facts: &Facts) {
    let random = &mut Random::stream(seed, "drains");
    // Every kind of workload has this pause.
    if random.chance(10) {
        let (at, pool) = (random.between(1, TROUBLE_S - 60), &random.pick(&facts.pools).name);
        operate(text, random, at, "pause_disruption", pool);
    }

    let pools = facts.of("kubernetes");
    if pools.is_empty() || !random.chance(SHARE) {
        return;
    }
    for (app, habit) in APPS {
        if random.chance(40) {
            write_app(text, random, app, habit);
        }
    }

    // A maximum of zero begins drains, so that a veto soon after it is likely to meet one.
    let (at, pool) = (random.between(70, TROUBLE_S - 100), random.pick(&pools));
    line(text, format_args!("  - {{at: {at}s, event: bounds, pool: {}, min: 0, max: 0}}", pool.name));
    line(
        text,
        format_args!(
            "  - {{at: {}s, event: bounds, pool: {}, min: 0, max: {}}}",
            at + 90,
            pool.name,
            pool.max
        ),
    );
    if random.chance(60) {
        let (at, veto) = (at + random.between(1, 40), *random.pick(&VETOES));
        operate(text, random, at, veto, &pool.name);
    }
}

/// The second event finds the node for a `nodeName`, and the third may bring a pod to a draining node.
fn write_app(text: &mut String, random: &mut Random, app: &str, habit: &str) {
    let (budget, startup) = (random.between(0, 1), *random.pick(&[0, 5, 20]));
    for at in [random.between(0, 20), 60, random.between(70, TROUBLE_S)] {
        let pods = format!("app: {app}, replicas: {}, {SMALL}, {habit}", random.between(1, 3));
        line(
            text,
            format_args!(
                "  - {{at: {at}s, event: pods, {pods}, min_available: {budget}, startup: {startup}s}}"
            ),
        );
    }
}

fn operate(text: &mut String, random: &mut Random, at: u64, action: &str, pool: &str) {
    let lasts = random.between(5, 60);
    line(
        text,
        format_args!("  - {{at: {at}s, event: operator, action: {action}, pool: {pool}, lasts: {lasts}s}}"),
    );
}
