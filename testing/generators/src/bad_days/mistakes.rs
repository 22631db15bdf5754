//! What an operator gets wrong. Mistakes have their own random numbers, so that the rest of a day stays as it is.

use super::{Facts, TROUBLE_S, line};
use ostler_kube_sim::random::Random;

/// The share of the days with a mistake, in percent.
const SHARE: u64 = 35;

pub(super) struct Mistakes {
    random: Option<Random>,
    /// The machines are in groups that the configuration names.
    groups: bool,
    /// In a Kubernetes cluster, the mistake is a shutdown with the wrong kubeconfig.
    is_down: bool,
}

impl Mistakes {
    pub(super) fn of(seed: u64) -> Self {
        let mut random = Random::stream(seed, "mistakes");
        let (any, groups) = (random.chance(SHARE), random.chance(30));
        Self { random: any.then_some(random), groups, is_down: Random::stream(seed, "down").chance(25) }
    }

    /// Settings of a provider, each after a comma. No provider of groups sets machines up.
    pub(super) fn provider(&mut self) -> String {
        let Some(random) = &mut self.random else { return String::new() };
        let (groups, knows_nodes, sets_up) =
            (self.groups, random.chance(50), random.chance(50) && !self.groups);
        format!(", groups: {groups}, knows_nodes: {knows_nodes}, sets_up: {sets_up}")
    }

    pub(super) fn write(&mut self, text: &mut String, facts: &Facts) {
        let Some(random) = &mut self.random else { return };
        let workload = *random.pick(&facts.workloads());
        let mut kinds = vec!["copied_store", "cannot_shrink", "wrong_account"];
        match workload {
            "ray" => kinds.extend(["wrong_cluster", "wrong_cluster", "second_site", "busy_host"]),
            "kubernetes" => kinds.extend(["wrong_cluster", "wrong_cluster", "second_site"]),
            // Nothing tells the workers of two Polars clusters apart that have the same `site` on purpose.
            _ => kinds.extend(self.groups.then_some("second_site")),
        }
        let (kind, at, lasts) =
            (*random.pick(&kinds), random.between(5, TROUBLE_S - 100), random.between(20, 240));
        let kind = if self.is_down && workload == "kubernetes" { "down_elsewhere" } else { kind };
        line(
            text,
            format_args!(
                "  - {{at: {at}s, event: mistake, workload: {workload}, kind: {kind}, lasts: {lasts}s}}"
            ),
        );
        // A store in the wrong cluster is a new one.
        if kind == "wrong_cluster" && random.chance(30) {
            line(text, format_args!("  - {{at: {}s, event: restart, records: nothing}}", at + 7));
        }
    }
}
