//! The switch and the way back on a real API server, with the CRDs of the oldest and the newest supported Karpenter. Their
//! defaults differ. Karpenter itself does not run.

use super::cluster::{World, api};
use super::manifest::{BUDGETS, DEFAULT_REASONS, LIMITS, Manifest};
use super::random_edits::system_node;
use kube::ResourceExt;
use kube::api::Patch;
use ostler_testkit::kube::{Lab, karpenter_crds};
use serde_json::{Value, json};

const THERE: &str = "handover --from-karpenter --in-place";
const BACK: &str = "handover --to-karpenter --in-place";
const NODE_POOLS: [&str; 3] = ["general", "frozen", "unlimited"];

struct Cluster {
    world: World,
    lab: Lab,
}

/// The limits and budgets that the user has written for a NodePool.
fn own_settings(name: &str) -> Value {
    let weekend = json!({"nodes": "0", "schedule": "0 0 * * sat", "duration": "48h"});
    match name {
        "general" => json!({
            "limits": {"cpu": 100, "memory": "400Gi"},
            "disruption": {"budgets": [{"nodes": "20%"}, weekend, {"nodes": "1", "reasons": ["Drifted"]}]},
        }),
        "frozen" => json!({"limits": {"cpu": "1k"}, "disruption": {"budgets": [{"nodes": "0"}]}}),
        _ => json!({"limits": {"cpu": null}, "disruption": {"budgets": null}}),
    }
}

impl Cluster {
    async fn with_crds(release: &str) -> Self {
        let lab = Lab::start().await;
        lab.add_kinds(&karpenter_crds().join(release)).await;
        let mut world = World::new(lab.kubeconfig(), lab.kubeconfig()).await;
        world.apply("system", system_node()).await;

        for name in NODE_POOLS {
            world.apply(name, Manifest::default().patch()).await;
            world.apply(name, json!({"kind": "NodePool", "spec": own_settings(name)})).await;

            // The way back waits for a condition, as a sign that Karpenter runs.
            let ready = json!({"type": "Ready", "status": "True", "reason": "Ready", "message": "", "lastTransitionTime": "2025-01-01T00:00:00Z"});
            let status = Patch::Merge(json!({"status": {"conditions": [ready]}}));
            let node_pools = api(&world.client, "NodePool");
            node_pools.patch_status(name, &Default::default(), &status).await.expect("a valid status");
        }
        world.restart().await;
        Self { world, lab }
    }

    async fn upgrade(&self) {
        self.lab.add_kinds(&karpenter_crds().join("newest")).await;
        let has_reasons = async || self.budgets("frozen").await[0]["reasons"] == json!(DEFAULT_REASONS);
        self.world.until("the API server fills in the reasons", has_reasons).await;
    }

    async fn node_pool(&self, name: &str) -> Value {
        json!(api(&self.world.client, "NodePool").get(name).await.expect("it exists"))
    }

    async fn budgets(&self, name: &str) -> Value {
        self.node_pool(name).await["spec"]["disruption"]["budgets"].take()
    }

    async fn annotate(&self, name: &str, annotations: Value) {
        self.world.apply(name, json!({"kind": "NodePool", "metadata": {"annotations": annotations}})).await;
    }

    async fn run(&self, arguments: &str, exit_code: i32) -> String {
        let output = self.world.command(arguments).output().await.expect("Ostler starts");
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(
            output.status.code(),
            Some(exit_code),
            "{arguments}: {said}\n{}",
            self.world.report().await
        );
        said
    }

    /// The limits, budgets and annotations of all NodePools. No limits and empty ones are the same.
    async fn settings(&self) -> Value {
        let mut all = json!({});
        for pool in self.world.list("NodePool", "").await {
            let spec = &pool.data["spec"];
            all[pool.name_any()] = json!({
                "limits": spec["limits"].as_object().cloned().unwrap_or_default(),
                "budgets": spec["disruption"]["budgets"],
                "annotations": pool.annotations(),
            });
        }
        all
    }

    async fn converted(&self) -> String {
        self.run("init --from-karpenter --instance-types types.txt", 0).await
    }
}

async fn there_and_back(release: &str, upgrades_in_between: bool) {
    let mut cluster = Cluster::with_crds(release).await;
    let mut expected = cluster.settings().await;
    let converted = cluster.converted().await;

    cluster.run(THERE, 0).await;
    for name in NODE_POOLS {
        assert_eq!(cluster.node_pool(name).await["spec"]["limits"]["cpu"], "0");
        assert_eq!(cluster.budgets(name).await[0]["nodes"], "0");
    }

    if upgrades_in_between {
        cluster.upgrade().await;
        for name in NODE_POOLS {
            for budget in expected[name]["budgets"].as_array_mut().expect("a list") {
                if budget["reasons"].is_null() {
                    budget["reasons"] = json!(DEFAULT_REASONS);
                }
            }
        }
    }
    assert_eq!(cluster.converted().await, converted);

    // A repeated switch saves and prints the same settings.
    let stopped = cluster.settings().await;
    let said = cluster.run(THERE, 0).await;
    assert!(said.contains(r#"\"nodes\":\"20%\""#), "{said}");
    assert_eq!(cluster.settings().await, stopped);
    let status = cluster.world.status().await;
    assert!(!status.contains("OSTLER-P627") && !status.contains("OSTLER-P631"), "{status}");

    cluster.world.stop().await;
    cluster.run(BACK, 0).await;
    assert_eq!(cluster.settings().await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_restores_the_settings_with_the_oldest_crds() {
    there_and_back("oldest", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_restores_the_settings_with_the_newest_crds() {
    there_and_back("newest", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_restores_the_settings_after_an_upgrade_of_the_crds() {
    there_and_back("oldest", true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_back_reports_lost_budgets_and_restores_the_rest() {
    let mut cluster = Cluster::with_crds("newest").await;
    let expected = cluster.settings().await;
    cluster.run(THERE, 0).await;
    cluster.world.stop().await;

    // Ostler 0.6.0 saved the zero that it read back.
    let zero = cluster.budgets("general").await;
    cluster.annotate("general", json!({BUDGETS: zero.to_string()})).await;
    cluster.annotate("unlimited", json!({BUDGETS: null})).await;

    for way_back in [BACK, "handover --to-karpenter --keep-nodes", "handover --to-karpenter"] {
        let said = cluster.run(way_back, 1).await;
        let settings = cluster.settings().await;
        assert_eq!(settings["frozen"], expected["frozen"]);
        for name in ["general", "unlimited"] {
            assert!(said.contains(&format!("nodepool/{name}: only its limits are restored")), "{said}");
            assert_eq!(settings[name]["limits"], expected[name]["limits"]);
            assert_eq!(settings[name]["budgets"], zero);
            assert!(settings[name]["annotations"][LIMITS].is_null());
        }
    }

    cluster.annotate("general", json!({BUDGETS: expected["general"]["budgets"].to_string()})).await;
    cluster.world.apply("unlimited", json!({"kind": "NodePool", "spec": own_settings("unlimited")})).await;
    cluster.run(BACK, 0).await;
    assert_eq!(cluster.settings().await, expected);
}
