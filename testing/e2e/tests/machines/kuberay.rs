//! Workers of a RayCluster without in-tree autoscaling, from the real KubeRay operator. Their kubelet is simulated, and Ray does not run.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DynamicObject, ListParams, Patch, PatchParams};
use kube::core::GroupVersionKind;
use ostler_config::provider_for_test;
use ostler_model::{Access, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, ServedPool};
use ostler_provider_kuberay::KubeRayProvider;
use ostler_provider_kwok::{KwokProvider, NodeSpec};
use ostler_testkit::kube::{Controller, Lab, wait_until};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) fn ray_cluster() -> Value {
    let template = json!({"spec": {"containers": [{"name": "ray", "image": "rayproject/ray:2.60.0"}]}});
    json!({
        "apiVersion": "ray.io/v1", "kind": "RayCluster", "metadata": {"name": "demo", "namespace": "default"},
        "spec": {
            "headGroupSpec": {"rayStartParams": {"no-monitor": "true"}, "template": template},
            "workerGroupSpecs": [
                {"groupName": "small", "replicas": 0, "minReplicas": 0, "maxReplicas": 8, "rayStartParams": {}, "template": template},
            ],
        },
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_deletes_only_the_workers_that_are_named() {
    let lab = Lab::start().await;
    let _operator = Controller::kuberay(&lab).await;
    let admin = lab.client().await;
    let kubelets = KwokProvider::with_client("kuberay", admin.clone()).expect("a good site");
    let capacity =
        [("cpu", "8"), ("pods", "110")].map(|(name, amount)| (name.to_owned(), amount.to_owned())).into();
    kubelets
        .add_node(NodeSpec { name: "host".into(), capacity, ..NodeSpec::default() })
        .await
        .expect("a node");
    let file = lab.directory().join("cluster.json");
    std::fs::write(&file, ray_cluster().to_string()).expect("a file");
    lab.create(&file);
    let run = |arguments: &[&str]| {
        let done = lab.kubectl(arguments);
        assert!(done.status.success(), "{done:?}");
        String::from_utf8_lossy(&done.stdout).into_owned()
    };

    let config = provider_for_test(json!({
        "type": "kuberay", "kubeconfig": lab.kubeconfig(), "cluster": "demo", "give_up_after": "never", "mark_busy": false,
    }));
    let provider = KubeRayProvider::open(config, Access::ReadWrite).expect("a good configuration");
    let pool = ServedPool { workload: "demo".into(), offering: "small".into(), template: Value::Null };
    provider.configure(std::slice::from_ref(&pool)).expect("a good pool");
    conflicts_are_retried(&lab, &provider).await;
    let mut workers = BTreeSet::new();
    for instance in ["a", "b", "c", "d"] {
        let spec = LaunchSpec { instance: instance.into(), ..pool.dry_run_spec() };
        let id = provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await.expect("a pod");
        workers.insert(id.to_string());
    }
    let pods: Api<Pod> = Api::namespaced(admin, "default");
    let until_only = async |stay: &BTreeSet<String>| {
        wait_until("the other workers to go", PATIENCE, async || {
            provider.list().await.expect("a listing");
            let all =
                pods.list(&ListParams::default().labels("ray.io/node-type=worker")).await.expect("a listing");
            let living = all.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
            let living: BTreeSet<String> = living.map(ResourceExt::name_any).collect();
            assert!(living.is_superset(stay), "{stay:?} should stay, but there are {living:?}");
            let replicas =
                run(&["get", "raycluster", "demo", "-o", "jsonpath={.spec.workerGroupSpecs[0].replicas}"]);
            let is_so = all.items.len() == stay.len() && replicas == stay.len().to_string();
            if is_so { Ok(()) } else { Err(format!("{replicas} replicas, {living:?}")) }
        })
        .await;
    };

    // A finalizer keeps this worker stopping until Ostler has seen it.
    let slow = workers.pop_last().expect("four");
    run(&[
        "patch",
        "pod",
        &slow,
        "--type=merge",
        "-p",
        r#"{"metadata":{"finalizers":["example.com/slow"]}}"#,
    ]);
    run(&["delete", "pod", &slow, "--wait=false"]);
    provider.list().await.expect("a listing");
    run(&["patch", "pod", &slow, "--type=merge", "-p", r#"{"metadata":{"finalizers":null}}"#]);
    until_only(&workers).await;

    let idle = workers.pop_last().expect("three");
    provider.terminate(&idle.as_str().into()).await.expect("it is accepted");
    until_only(&workers).await;
}

/// Without its annotation, Ostler's patch tests the version of the RayCluster, which another writer changes at the same moment.
async fn conflicts_are_retried(lab: &Lab, provider: &KubeRayProvider) {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("ray.io", "v1", "RayCluster"));
    let clusters: Api<DynamicObject> = Api::namespaced_with(lab.client().await, "default", &kind);
    let annotate = async |n: u32| {
        let change =
            json!({"metadata": {"annotations": {"ostler.dev/launches": null, "other": n.to_string()}}});
        clusters.patch("demo", &PatchParams::default(), &Patch::Merge(change)).await.expect("it is accepted");
    };
    for n in 0..20 {
        annotate(2 * n).await;
        let (listed, ()) = tokio::join!(provider.list(), annotate(2 * n + 1));
        listed.expect("a conflict is not an error");
    }
}
