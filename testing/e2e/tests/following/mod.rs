//! Ostler follows NodePools while people and programs change them, against a mock and against a real Karpenter.

mod bad_input;
mod budget_checker;
mod cluster;
mod crds;
mod manifest;
mod many_pools;
mod mock;
mod random_edits;
mod watches;

pub(crate) use cluster::{FOLLOW, World, api};
pub(crate) use mock::merge;
pub(crate) use random_edits::system_node;

use crate::machines::nodeclaims::Cluster;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio::task::{JoinSet, LocalSet};

/// A series mostly waits.
const AT_ONCE: usize = 20;

/// `OSTLER_E2E_SEED` is the first, and `SERIES` their number.
fn seeds(usual_count: u64) -> std::ops::Range<u64> {
    let number =
        |name: &str, usual| std::env::var(name).map_or(usual, |text| text.parse().expect("a number"));
    let first = number("OSTLER_E2E_SEED", 1);
    first..first + number("SERIES", usual_count)
}

#[tokio::test(flavor = "multi_thread")]
async fn series_against_a_mock() {
    let turns = Arc::new(Semaphore::new(AT_ONCE));
    let play = |seed| {
        let turns = turns.clone();
        async move {
            let _turn = turns.acquire().await;
            let mock = mock::Mock::start().await;
            random_edits::play(World::new(&mock.kubeconfig(), &mock.kubeconfig()).await, Some(&mock), seed)
                .await;
        }
    };

    let (tasks, mut all) = (LocalSet::new(), JoinSet::new());
    for seed in seeds(100) {
        all.spawn_local_on(play(seed), &tasks);
    }
    let mut failed = 0;
    while let Some(ended) = tasks.run_until(all.join_next()).await {
        failed += usize::from(ended.is_err());
    }
    assert_eq!(failed, 0, "so many series have failed, each with its seed and its steps above");
}

#[tokio::test(flavor = "multi_thread")]
async fn series_with_karpenter() {
    for seed in seeds(3) {
        let cluster = Cluster::new().await;
        let account = cluster.lab.kubeconfig_of("ostler", "ostler").await;
        random_edits::play(World::new(cluster.lab.kubeconfig(), &account).await, None, seed).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_pool_at_its_limit_stays_there_during_the_handover() {
    let cluster = Cluster::new().await;
    let mut world = World::new(cluster.lab.kubeconfig(), cluster.lab.kubeconfig()).await;
    let two_nodes = manifest::Manifest { limit: manifest::Limit::Cores(8), ..Default::default() };
    world.apply("general", two_nodes.patch()).await;
    world.scale("general", 2).await;
    world.until("two pods have a node", async || world.placed("general").await.len() == 2).await;
    world.scale("general", 4).await;

    world.restart().await;
    world.hand_over("general").await;
    world.until("Ostler reaches the limit", async || world.report().await.contains("limit_reached")).await;

    let report = world.report().await;
    assert!(!report.contains("launch_demand"), "{report}");
    assert_eq!(world.list("NodeClaim", "").await.len(), 2, "{report}");
}

/// The store outlives an Ostler that has given its nodes back, and the next Ostler's file lacks their type.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_an_old_record_is_refused_without_waiting() {
    let cluster = Cluster::new().await;
    let mut world = World::new(cluster.lab.kubeconfig(), cluster.lab.kubeconfig()).await;
    world.apply("general", manifest::Manifest::default().patch()).await;
    world.scale("general", 1).await;
    world.until("the pod has a node", async || world.placed("general").await.len() == 1).await;

    world.restart().await;
    world.hand_over("general").await;
    world.until("the node has a record", async || world.status().await.contains("1 running")).await;
    world.stop().await;
    let (is_back, said) = world.run("handover --to-karpenter --in-place").await;
    assert!(is_back, "{said}");

    let class = serde_json::json!({"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"});
    let pool = serde_json::json!({
        "provider": "karpenter", "max": 5, "labels": {"karpenter.sh/nodepool": "general"},
        "requirements": [{"key": "node.kubernetes.io/instance-type", "operator": "In", "values": [manifest::LARGE]}],
        "template": {"node_class": class, "node_pool": {"name": "general"}},
    });
    world.configure(&format!("pools: {{general: {pool}}}"));
    world.restart().await;

    let (is_done, said) = world.run("handover --from-karpenter --in-place --timeout 2min").await;
    assert!(
        !is_done && said.contains("no offering has its type") && !said.contains("waiting up to"),
        "{said}"
    );
}
