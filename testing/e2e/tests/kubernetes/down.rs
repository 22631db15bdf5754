//! `ostler down` with the file of one cluster and the kubeconfig of another, or in a cluster that refuses it.

use super::faulty_proxy::{Fault, Proxy, Symptom};
use super::fixture::World;
use super::invariant_checker::is_marked;
use super::objects::{Deployment, Pool, budget};
use super::ostler::Ostler;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use ostler_model::{Millis, Timestamp};
use ostler_store::{Commit, SqliteStore, Store};
use serde_json::json;

/// Returns the exit code, and all that was printed.
fn down(ostler: &Ostler, arguments: &[&str]) -> (Option<i32>, String) {
    let output = tokio::task::block_in_place(|| ostler.down_with(arguments));
    (output.status.code(), String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned())
}

/// Leaves a store that was last used with a cluster of this id.
fn belongs_to(ostler: &Ostler, cluster: &str) {
    let memory = json!({
        "format": 1, "seed": 7, "serial": 0, "session": cluster, "pools": {}, "missing_since": {}, "reported": [],
    });
    let mut store = SqliteStore::open(&ostler.store(), 100).expect("a store");
    let term = store.acquire("the test", Timestamp(0), Millis::secs(1)).expect("nobody else uses it");
    let commit = Commit {
        workload: "prod".into(),
        expected_version: 0,
        term,
        upserts: Vec::new(),
        deletes: Vec::new(),
        memory: Some(memory.to_string()),
        journal: Vec::new(),
    };
    store.commit(&commit).expect("it can be written");
    store.release(term).expect("it can be given up");
}

#[tokio::test(flavor = "multi_thread")]
async fn down_ends_no_machine_of_another_cluster() {
    let pools = [Pool::of("general", 5)];
    let mut world = World::with(&pools, json!({"lease": {"name": "lead"}})).await;
    world.deploy(Deployment::of("web", 2, "3")).await;
    world.until("two nodes are there", |seen| seen.running("web") == 2).await;
    let id = world.get("v1", "Namespace", "kube-system").await["metadata"]["uid"].clone();

    // The other file names neither the Lease nor its namespace, and has no store yet.
    let staging = Ostler::new();
    staging.configure(world.config(&pools, json!({"namespace": "default"})));
    let (code, said) = down(&staging, &["--now"]);
    let lease = format!("holds the Lease {}/lead", world.namespace);
    assert!(code == Some(3) && said.contains(&lease) && said.contains("[OSTLER-U013]"), "{said}");
    assert!(said.contains(id.as_str().expect("an id")), "{said}");

    world.ostler.stop();
    belongs_to(&staging, "the-id-of-staging");
    let (code, said) = down(&staging, &["--now"]);
    assert!(
        code == Some(3) && said.contains("the-id-of-staging") && said.contains("[OSTLER-U017]"),
        "{said}"
    );

    let (code, said) = down(&staging, &["--now", "--cluster-gone"]);
    assert!(code == Some(0) && said.contains("2 machines left running"), "{said}");
    assert_eq!(world.see(|seen| (seen.nodes.len(), seen.running("web"))), (2, 2));

    // The cluster's own store is lost, and nothing contradicts a new one.
    let anew = Ostler::new();
    anew.configure(world.config(&pools, json!({})));
    let (code, said) = down(&anew, &[]);
    assert!(code == Some(0) && said.contains("2 machines terminated"), "{said}");
    world.until("no node is left", |seen| seen.nodes.is_empty()).await;
    world.finish(&["web"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn down_stops_if_the_cluster_begins_to_refuse_during_the_drain() {
    let pools = [Pool::of("general", 1)];
    let mut world = World::new(&pools).await;
    world.apply(budget("web", 1)).await;
    world.deploy(Deployment::of("web", 1, "3")).await;
    world.until("a node is there", |seen| seen.running("web") == 1).await;
    world.ostler.stop();

    let (switch, fault) = tokio::sync::watch::channel(None);
    let kubeconfig = world.ostler.path("proxied");
    Proxy { upstream: world.client.clone(), fault, spares: |_| false }.start(&kubeconfig).await;
    let nodes: Api<Node> = Api::all(world.client.clone());
    tokio::spawn(async move {
        while !nodes.list(&ListParams::default()).await.expect("a list").iter().any(is_marked) {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        switch.send_replace(Some(Fault {
            symptom: Symptom::Forbidden,
            path: "/pods",
            expires_watches: false,
        }));
    });

    let knobs = json!({"kubeconfig": kubeconfig, "drain": {"timeout": "40s"}});
    world.ostler.configure(world.config(&pools, knobs));
    let (code, said) = down(&world.ostler, &[]);
    assert!(code == Some(1) && said.contains("cannot be drained"), "{said}");
    assert_eq!(world.see(|seen| (seen.pool("general").len(), seen.running("web"))), (1, 1));
}
