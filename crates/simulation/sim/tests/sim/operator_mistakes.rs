//! No single mistake of an operator ends running work, and nothing is left over once it is corrected.

use ostler_generators::bad_days::{self, play};
use ostler_sim::{ProviderFault, Simulation, load_scenario};
use std::path::Path;

/// Two machines are at work during the whole mistake, which outlasts every timeout.
fn day(workload: &str, provider: &str, mistake: &str) -> String {
    let (settings, work) = match workload {
        "ray" => (
            "policy: {idle_timeout: 30s, timeouts: {allocate: 60s}}, pools: {a: {provider: cloud, resources: {CPU: 1}, max: 6}}",
            "event: tasks, count: 2, shape: {CPU: 1}, lasts: 9min",
        ),
        "kubernetes" => (
            "node_timeout: 60s, scale_down: {unneeded: 30s}, pools: {a: {provider: cloud, resources: {cpu: 1, memory: 4Gi}, max: 6}}",
            "event: pods, app: web, replicas: 2, requests: {cpu: 900m}",
        ),
        _ => ("pools: {a: {provider: cloud, max: 6}}", "event: query, workers: 2, lasts: 9min"),
    };
    format!(
        "end: 10min\nproviders: {{cloud: {{{provider}}}}}\nworkloads:\n  w: {{kind: {workload}, {settings}}}\n\
         timeline:\n  - {{at: 1s, {work}}}\n{mistake}\n"
    )
}

fn mistake(kind: &str) -> String {
    format!("  - {{at: 1min, event: mistake, kind: {kind}, lasts: 5min}}")
}

/// The day keeps every promise, no work fails, and Ostler gives this reason.
fn survives(day: &str, reason: &str) {
    let day = format!("{day}expect: {{failed: 0, reasons: [{reason}]}}\n");
    let (result, simulation) = play(&day, false);
    assert_eq!((result, simulation.unmet_expectations()), (Ok(()), vec![]), "{day}");
}

#[test]
fn another_cluster() {
    for workload in ["ray", "kubernetes"] {
        for kind in ["wrong_cluster", "copied_store"] {
            survives(&day(workload, "", &mistake(kind)), "held_other_cluster");
        }
    }
    survives(&day("polars", "", &mistake("copied_store")), "held_store_copied");
}

#[test]
fn another_cluster_with_a_new_store() {
    let both = mistake("wrong_cluster") + "\n  - {at: 70s, event: restart, records: nothing}";
    survives(&day("kubernetes", "knows_nodes: true", &both), "held_nodes_elsewhere");
    survives(&day("kubernetes", "groups: true", &both), "cluster_unconfirmed");
    survives(&day("ray", "sets_up: true", &both), "cluster_unconfirmed");
}

#[test]
fn a_shutdown_in_another_cluster() {
    for provider in ["", "groups: true", "knows_nodes: true"] {
        survives(&day("kubernetes", provider, &mistake("down_elsewhere")), "held_other_cluster");
    }
}

#[test]
fn a_second_site() {
    for workload in ["ray", "kubernetes", "polars"] {
        survives(&day(workload, "groups: true", &mistake("second_site")), "owner_unknown");
    }
    for workload in ["ray", "kubernetes"] {
        survives(&day(workload, "", &mistake("second_site")), "cluster_unconfirmed");
    }
}

#[test]
fn a_host_that_is_at_work() {
    let more = mistake("busy_host") + "\n  - {at: 2min, event: tasks, shape: {CPU: 1}}";
    for provider in ["", "sets_up: true"] {
        survives(&day("ray", provider, &more), "node_unmatched");
    }
}

#[test]
fn a_provider_that_cannot_shrink() {
    let fewer = mistake("cannot_shrink")
        + "\n  - {at: 3min, event: pods, app: web, replicas: 1}\n  - {at: 5min, event: pods, app: web, replicas: 2}";
    let day = day("kubernetes", "", &fewer);
    survives(&day, "cannot_remove");
    assert_eq!(play(&day, false).1.env.totals.machines, 2);
}

#[test]
fn workers_are_set_up_for_a_head_that_has_restarted() {
    let day = day("ray", "sets_up: true", "  - {at: 1min, event: replace_head, nodes: never}");
    survives(&day, "set_up_again");
    assert_eq!(play(&day, false).1.env.totals.machines, 2);
}

/// The rule is only as good as what the providers tell it, so the random days must notice a provider that tells less.
#[test]
fn the_random_days_find_a_careless_provider() {
    let cases = [
        (ProviderFault::ClaimsByName, ["groups: true", "second_site", "kind: "]),
        (
            ProviderFault::HidesNodes,
            ["knows_nodes: true", "kubernetes, kind: wrong_cluster", "records: nothing"],
        ),
        (ProviderFault::HidesRefusals, ["groups: ", "cannot_shrink", "kind: "]),
    ];
    for (careless, words) in cases {
        let fails = |day: String| {
            let mut simulation =
                Simulation::new(load_scenario(&day, Path::new("day")).expect("it is in order"));
            simulation.env.set_provider_fault(careless);
            simulation.run().is_err_and(|broken| matches!(broken.check, "harmless" | "busy"))
        };
        let mut days =
            (0..25_000).map(bad_days::scenario).filter(|day| words.iter().all(|word| day.contains(word)));
        assert!(days.any(fails), "{careless:?}");
    }
}
