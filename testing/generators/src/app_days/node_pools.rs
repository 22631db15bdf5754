//! Random NodePools, and the settings that `ostler init --from-karpenter` makes of them.

use ostler_kube_sim::random::Random;
use ostler_migrate::common::survey::PodSurvey;
use ostler_migrate::karpenter::convert;
use serde_json::{Value, json};
use std::fmt::Write;

const ZONES: [&str; 3] = ["us-east-1a", "us-east-1b", "us-east-1c"];
/// The taint of the dedicated pool, which has few nodes, so that each is the only one of its zone.
pub(super) const DEDICATED_TAINT: &str = "dedicated=true:NoSchedule";

/// The choices that define a cluster's NodePools and its first nodes.
pub(super) struct Cluster {
    /// About how many nodes of 8 CPUs the apps need.
    pub(super) nodes: u64,
    /// Whether the day begins with that many nodes of an older generation, which cost a tenth more.
    pub(super) inherits_nodes: bool,
    pub(super) has_dedicated_pool: bool,
    /// Whether the `consolidationPolicy` is `WhenEmptyOrUnderutilized` instead of `WhenEmpty`.
    pub(super) consolidates: bool,
    pub(super) consolidate_after: &'static str,
    pub(super) expire_after: &'static str,
    /// The `nodes` of the disruption budget.
    pub(super) budget: &'static str,
    /// Whether a second budget forbids all disruption for the first 40 minutes of every third hour.
    pub(super) has_freeze: bool,
}

impl Cluster {
    pub(super) fn new(seed: u64) -> Self {
        let random = &mut Random::stream(seed, "node pools");
        // Large clusters take long to simulate, so most are small.
        let nodes_max = random.one_of(&[15, 15, 25, 50]);
        Self {
            nodes: random.between(10, nodes_max),
            inherits_nodes: random.chance(50),
            has_dedicated_pool: random.chance(40),
            consolidates: true,
            consolidate_after: random.one_of(&["0s", "30s", "1m", "1m", "5m"]),
            expire_after: random.one_of(&["720h", "720h", "720h", "5h"]),
            budget: random.one_of(&["10%", "10%", "1", "30%", "100%"]),
            has_freeze: random.chance(20),
        }
    }

    pub(super) fn pool_names(&self) -> &'static [&'static str] {
        if self.has_dedicated_pool { &["general", "dedicated"] } else { &["general"] }
    }

    /// The `providers`, `workloads` and `machines` of the scenario.
    pub(super) fn settings(&self) -> String {
        let node_pools: Vec<Value> = self.pool_names().iter().map(|name| self.node_pool(name)).collect();
        let converted = convert::configuration(&node_pools, None, &PodSurvey::default());
        let converted = converted.expect("the NodePools are valid").expect("there are NodePools").text;

        // A simulated provider takes the place of Karpenter's. It needs no templates, and reports no drift itself.
        let mut text = "providers: {karpenter: {boots: 60s, stops: 30s}}\n".to_owned();
        let workloads = converted.lines().filter(|line| !line.starts_with('#'));
        for line in workloads.take_while(|line| *line != "providers:") {
            let key = line.trim_start().split(':').next().unwrap_or_default();
            if !["template", "node_class", "node_pool"].contains(&key) {
                _ = writeln!(text, "{line}");
            }
        }
        text += "    replace_outdated: true\n";

        if self.inherits_nodes {
            text += "machines:\n";
            for zone in ZONES {
                _ = writeln!(text, "  general/m5.2xlarge-on-demand-{zone}: {}", self.nodes.div_ceil(3));
            }
        }
        text
    }

    fn node_pool(&self, name: &str) -> Value {
        let one_of = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
        let types = ["m5.2xlarge", "m6a.large", "m6a.xlarge", "m6a.2xlarge", "m6a.4xlarge", "c6a.2xlarge"];
        let taints = if name == "dedicated" {
            json!([{"key": "dedicated", "value": "true", "effect": "NoSchedule"}])
        } else {
            json!([])
        };
        let policy = if self.consolidates { "WhenEmptyOrUnderutilized" } else { "WhenEmpty" };
        let mut budgets = vec![json!({"nodes": self.budget})];
        if self.has_freeze {
            budgets.push(json!({"nodes": "0", "schedule": "0 */3 * * *", "duration": "40m"}));
        }

        json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}, "spec": {
            "disruption": {
                "consolidationPolicy": policy,
                "consolidateAfter": self.consolidate_after,
                "budgets": budgets,
            },
            "template": {"spec": {
                "expireAfter": self.expire_after,
                "taints": taints,
                "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
                "requirements": [
                    one_of("node.kubernetes.io/instance-type", &types),
                    one_of("topology.kubernetes.io/zone", &ZONES),
                    one_of("karpenter.sh/capacity-type", &["on-demand"]),
                ],
            }},
        }})
    }
}
