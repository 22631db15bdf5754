//! The simulator deletes replicas in the order of the real controller.

use super::fixture::World;
use super::objects::Deployment;
use kube::ResourceExt;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use ostler_kube_sim::replica_set::{Replica, sort_for_deletion};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

/// The node, the readiness and the cost of each pod, the oldest first. Each criterion contradicts the next one.
const PODS: [(Option<&str>, bool, i32); 8] = [
    (None, false, 9),
    (Some("a"), false, 5),
    (Some("a"), true, -5),
    (Some("b"), true, 0),
    (Some("b"), true, 0),
    (Some("b"), true, 0),
    (Some("c"), true, 0),
    (Some("d"), true, 0),
];

fn name(replica: &Replica<'_>) -> String {
    format!("web-{}", replica.number)
}

/// Creates a pod that the ReplicaSet will adopt.
async fn create(world: &World, template: &Value, replica: &Replica<'_>) {
    let mut pod = template.clone();
    (pod["apiVersion"], pod["kind"]) = ("v1".into(), "Pod".into());
    pod["metadata"]["name"] = name(replica).into();
    pod["metadata"]["annotations"] =
        json!({"controller.kubernetes.io/pod-deletion-cost": replica.deletion_cost.to_string()});
    pod["spec"]["nodeName"] = replica.node.into();
    let pods = world.api_of("v1", "Pod");
    pods.create(&PostParams::default(), &serde_json::from_value(pod).expect("a pod"))
        .await
        .expect("it is accepted");

    // The controller compares ages by their logarithm.
    let since =
        k8s_openapi::jiff::Timestamp::now() - Duration::from_secs(600 << (2 * (PODS.len() - replica.number)));
    let ready = json!({"type": "Ready", "status": if replica.is_ready { "True" } else { "False" }, "lastTransitionTime": since.to_string()});
    let status = Patch::Merge(json!({"status": {"phase": "Running", "conditions": [ready]}}));
    if replica.node.is_some() {
        pods.patch_status(&name(replica), &PatchParams::default(), &status).await.expect("it is written");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_real_controller_deletes_the_same_replicas() {
    let mut world = World::without_ostler(&[]).await;
    let mut set = Deployment::of("web", 0, "10m")
        .with("schedulerName", "none".into())
        .with("terminationGracePeriodSeconds", 0.into())
        .object();
    set["kind"] = "ReplicaSet".into();

    // The controller counts the replicas on each node only if the ReplicaSet has an owner, which is usually a Deployment.
    world.apply(json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}})).await;
    let uid = &world.get("v1", "ConfigMap", "web").await["metadata"]["uid"];
    set["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "web", "uid": uid, "controller": true}]);
    let replica =
        |(number, (node, is_ready, deletion_cost))| Replica { node, is_ready, deletion_cost, number };
    let mut replicas: Vec<_> = PODS.into_iter().enumerate().map(replica).collect();
    for replica in &replicas {
        create(&world, &set["spec"]["template"], replica).await;
    }

    let sets = world.api_of("apps/v1", "ReplicaSet");
    for deleted in [0, 1, 1, 1, 1, 2, 1] {
        sort_for_deletion(&mut replicas, |replica| *replica);
        replicas.drain(..deleted);
        set["spec"]["replicas"] = replicas.len().into();
        sets.patch("web", &PatchParams::apply("test"), &Patch::Apply(&set)).await.expect("it is accepted");

        let expected: BTreeSet<String> = replicas.iter().map(name).collect();
        wait_until("the same pods to be left", Duration::from_secs(60), async || {
            let pods = world
                .api_of("v1", "Pod")
                .list(&ListParams::default())
                .await
                .map_err(|error| error.to_string())?;
            let left: BTreeSet<String> = pods
                .iter()
                .filter(|pod| !pod.owner_references().is_empty())
                .map(ResourceExt::name_any)
                .collect();
            if left == expected { Ok(()) } else { Err(format!("{left:?} instead of {expected:?}")) }
        })
        .await;
    }
    sets.delete("web", &DeleteParams::default()).await.expect("it is deleted");
}
