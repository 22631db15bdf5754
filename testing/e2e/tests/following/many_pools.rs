//! The memory of an Ostler that follows many NodePools, each with thousands of offerings.

use super::cluster::World;
use super::manifest::{LIMITS, Manifest};
use super::mock::Mock;
use ostler_model::kube::{ARCH, CAPACITY_TYPE, ZONE};
use serde_json::{Value, json};

const NODE_POOLS: usize = 50;
const PEAK_MIB_MAX: u64 = 400;

/// A NodePool that allows the categories c, m and r in three zones, as spot and on demand.
fn large_node_pool() -> Value {
    let one_of = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
    let mut node_pool = Manifest { is_stopped: true, ..Manifest::default() }.patch();
    node_pool["spec"]["template"]["spec"]["requirements"] = json!([
        one_of(ARCH, &["amd64"]),
        one_of("karpenter.k8s.aws/instance-category", &["c", "m", "r"]),
        one_of(CAPACITY_TYPE, &["spot", "on-demand"]),
        one_of(ZONE, &["zone-a", "zone-b", "zone-c"]),
    ]);
    node_pool
}

#[tokio::test(flavor = "multi_thread")]
async fn fifty_large_node_pools_and_an_edit_take_little_memory() {
    let mock = Mock::start().await;
    let mut world = World::new(&mock.kubeconfig(), &mock.kubeconfig()).await;
    for number in 0..NODE_POOLS {
        world.apply(&format!("team-{number}"), large_node_pool()).await;
    }
    world.apply("web", Manifest { is_stopped: true, ..Manifest::default() }.patch()).await;
    world.restart().await;
    world.scale("web", 1).await;
    world.until("the pod runs", async || world.placed("web").await.len() == 1).await;

    // The second pod gets its node only from a plan with the edited configuration.
    let count_reloads = || world.read("ostler.log").matches("configuration reloaded").count();
    let reloads = count_reloads();
    let mut edited = large_node_pool();
    edited["metadata"]["annotations"][LIMITS] = r#"{"cpu":"500"}"#.into();
    world.apply("team-0", edited).await;
    world.until("the edit is followed", async || count_reloads() > reloads).await;
    world.scale("web", 2).await;
    world.until("the pods run", async || world.placed("web").await.len() == 2).await;

    let (_, offerings) = world.run("offerings -f ostler.yaml --pool team-0").await;
    assert!(offerings.lines().count() > 3000, "the NodePools are large:\n{offerings}");
    let peak = world.peak_memory_mib();
    assert!(peak <= PEAK_MIB_MAX, "Ostler has used {peak} MiB");
    world.stop().await;
}
