//! `ostler run --shadow`: it says what it would do, and does nothing.

use super::faults::about_to_drain;
use super::fixture::World;
use super::invariant_checker::{Seen, is_marked};
use super::objects::{Deployment, Pool};
use super::ostler::Ostler;
use super::permissions::as_the_account;
use ostler_provider_kwok::KwokProvider;
use std::collections::BTreeSet;
use std::time::Duration;

/// Beside another autoscaler, which here is a second Ostler with the same Lease.
#[tokio::test(flavor = "multi_thread")]
async fn a_shadow_says_what_it_would_do_and_does_nothing() {
    let pools = [Pool::of("general", 5)];
    let mut world = World::without_ostler(&pools).await;
    let (lab, before, mut config) = as_the_account(&world, &pools).await;
    lab.kubectl(&["delete", "-n", "ostler", "lease/ostler", "--ignore-not-found"]);
    config["workloads"]["prod"]["lease"] = serde_json::json!({"name": "ostler"});
    let mut shadow = Ostler::new();
    shadow.configure(config.clone());
    shadow.start(&["--shadow"]);
    world.deploy(Deployment::of("web", 2, "3")).await;
    shadow.until_said("would launch 2 nodes for").await;
    world.throughout(Duration::from_secs(2), "no node comes", |seen| seen.nodes.is_empty()).await;
    let status = shadow.says("status");
    assert!(status.contains("would launch 2 nodes for"), "{status}");
    shadow.until_metric(r#"ostler_shadow_launches_total{workload="prod",pool="general"}"#, 2.0..=2.0).await;

    // The other one acts, with an administrator's rights.
    config["workloads"]["prod"]["kubeconfig"] = lab.kubeconfig().display().to_string().into();
    world.ostler.configure(config);
    world.start();
    world.until("the other one brings two nodes", |seen| seen.running("web") == 2).await;
    world.ostler.stop();
    // A shadow plays no kubelet, and without one the pods would never end.
    let kubelet = KwokProvider::with_client("sim", world.client.clone()).expect("a good site");
    world.scale("web", 0).await;
    shadow.until_said("would be removed").await;
    let untouched = |seen: &Seen| seen.nodes.len() == 2 && !seen.nodes.values().any(is_marked);
    world.throughout(Duration::from_secs(2), "both nodes stay as they are", untouched).await;
    let status = shadow.says("status");
    assert!(status.contains("would be removed"), "{status}");
    shadow.until_metric(r#"ostler_shadow_removals_total{workload="prod",pool="general"}"#, 2.0..=2.0).await;
    shadow.until_metric(r#"ostler_nodes_unneeded{workload="prod"}"#, 2.0..=2.0).await;
    shadow.until_metric(r#"ostler_pod_pending_seconds_count{workload="prod"}"#, 2.0..=2.0).await;
    lab.kubectl(&["cordon", &world.see(|seen| seen.nodes.keys().next().cloned()).expect("a node")]);
    shadow.until_metric(r#"ostler_nodes_cordoned{workload="prod"}"#, 1.0..=1.0).await;
    drop(kubelet);
    world.start();
    world.until("the other one removes them", |seen| seen.nodes.is_empty()).await;

    assert!(!shadow.has_ended(), "{}", shadow.last_words());
    let requests = lab.requests_of("ostler", "ostler").split_off(before);
    let verbs: BTreeSet<&str> = requests.iter().map(|request| request.verb.as_str()).collect();
    let looks = BTreeSet::from(["get", "list", "watch"]);
    assert!(!verbs.is_empty() && verbs.is_subset(&looks), "it only looks: {verbs:?}");
    world.finish(&[]).await;
}

/// What it had begun before, it does not go on with in shadow: neither what its store says nor what nodes say.
#[tokio::test(flavor = "multi_thread")]
async fn a_shadow_goes_on_with_nothing() {
    let mut world = World::new(&[Pool::of("general", 5)]).await;
    about_to_drain(&mut world, "1s").await;
    let leaving = |pod: &k8s_openapi::api::core::v1::Pod| pod.metadata.deletion_timestamp.is_some();
    world.until("a node is marked", |seen| seen.nodes.values().any(is_marked)).await;
    world.kill();
    // The pods of the ballast end by themselves.
    world.until("nothing ends any more", |seen| !seen.pods.values().any(leaving)).await;
    let ours = |key: &str| key.contains("ostler");
    let marks = |seen: &Seen| -> Vec<_> {
        let of = |node: &k8s_openapi::api::core::v1::Node| {
            let annotations = node.metadata.annotations.clone().unwrap_or_default();
            let taints = node.spec.clone().and_then(|spec| spec.taints).unwrap_or_default();
            let annotations: Vec<_> = annotations.into_iter().filter(|(key, _)| ours(key)).collect();
            let taints: Vec<_> = taints.into_iter().filter(|taint| ours(&taint.key)).collect();
            (annotations, taints)
        };
        seen.nodes.values().map(of).collect()
    };
    let before = world.see(marks);
    world.ostler.start(&["--shadow"]);
    world.ostler.until_said("only reports what it would do").await;
    world
        .throughout(Duration::from_secs(3), "nothing changes", |seen| {
            marks(seen) == before && seen.running("web") == 2 && !seen.pods.values().any(leaving)
        })
        .await;
    world.kill();
    world.start();
    world.until("the drain goes on", |seen| seen.nodes.len() == 1 && seen.running("web") == 2).await;
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_example_of_the_manual_shows_what_it_says() {
    let page = include_str!("../../../../docs/guides/kubernetes.md");
    let example = page.split("```").find_map(|block| block.strip_prefix("yaml")).expect("an example");
    let mut config: serde_json::Value = serde_saphyr::from_str(example).expect("YAML");
    let mut world = World::without_ostler(&[]).await;
    config["workloads"]["prod"]["kubeconfig"] = serde_json::json!(world.lab.kubeconfig());
    config["providers"]["trial"]["kubeconfig"] = serde_json::json!(world.lab.kubeconfig());
    world.ostler.configure(config);
    world.start();
    world.deploy(Deployment::of("web", 1, "6")).await;
    world.deploy(Deployment::of("huge", 1, "64")).await;
    for line in [
        "Ostler is in shadow mode and only reports what it would do [shadow]",
        "pool gpu: would launch 1 node for pending pods",
        "general: not enough cpu (64 requested, 3900m per node)",
    ] {
        assert!(page.contains(line), "{line}");
        world.until_ostler_says("status", line).await;
    }
    world.finish(&["web", "huge"]).await;
}
