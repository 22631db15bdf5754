//! MachineSets of OpenShift: another API group, without MachineDeployments. Its controller is simulated.

use super::{PATIENCE, spec};
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Client, ResourceExt};
use ostler_config::provider_for_test;
use ostler_model::{Access, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, ServedPool};
use ostler_provider_cluster_api::ClusterApiProvider;
use ostler_testkit::kube::{Lab, wait_until};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

const GROUP: &str = "machine.openshift.io";
const NAMESPACE: &str = "openshift-machine-api";

fn definition(kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{GROUP}")},
        "spec": {
            "group": GROUP, "scope": "Namespaced",
            "names": {"kind": kind, "listKind": format!("{kind}List"), "singular": kind.to_lowercase(), "plural": plural},
            "versions": [{"name": "v1beta1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

fn machine_set(cluster: &str, name: &str, tier: &str) -> Value {
    json!({
        "apiVersion": format!("{GROUP}/v1beta1"), "kind": "MachineSet",
        "metadata": {
            "name": name, "namespace": NAMESPACE, "labels": {"machine.openshift.io/cluster-api-cluster": cluster, "tier": tier},
            "annotations": {
                "machine.openshift.io/cluster-api-autoscaler-node-group-min-size": "0",
                "machine.openshift.io/cluster-api-autoscaler-node-group-max-size": "4",
                "machine.openshift.io/vCPU": "4", "machine.openshift.io/memoryMb": "16384",
            },
        },
        "spec": {"replicas": 0, "selector": {"matchLabels": {"set": name}}},
    })
}

fn api(client: &Client, kind: &str) -> Api<DynamicObject> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1beta1", kind));
    Api::namespaced_with(client.clone(), NAMESPACE, &kind)
}

/// What OpenShift does with replicas: machines with the annotation go first.
async fn control(sets: Api<DynamicObject>, machines: Api<DynamicObject>) {
    loop {
        tokio::time::sleep(Duration::from_millis(100)).await;
        for set in sets.list(&ListParams::default()).await.map(|all| all.items).unwrap_or_default() {
            let labels = format!("set={}", set.name_any());
            let Ok(there) = machines.list(&ListParams::default().labels(&labels)).await else { continue };
            let replicas = set.data["spec"]["replicas"].as_u64().unwrap_or(0) as usize;
            for _ in there.items.len()..replicas {
                let machine = json!({
                    "apiVersion": format!("{GROUP}/v1beta1"), "kind": "Machine", "spec": {}, "status": {"phase": "Running"},
                    "metadata": {"generateName": format!("{}-", set.name_any()), "labels": {"set": set.name_any()}},
                });
                let machine = serde_json::from_value(machine).expect("an object");
                machines.create(&PostParams::default(), &machine).await.expect("a machine");
            }
            let mut last: Vec<_> = there.iter().collect();
            last.sort_by_key(|machine| {
                !machine.annotations().contains_key("machine.openshift.io/delete-machine")
            });
            for machine in last.into_iter().take(there.items.len().saturating_sub(replicas)) {
                let _ = machines.delete(&machine.name_any(), &DeleteParams::default()).await; // it may be gone
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_sets_of_openshift_are_found_and_scaled() {
    let lab = Lab::shared().await;
    let file = |name: &str, objects: &[Value]| {
        let path = lab.directory().join(format!("openshift-{name}.json"));
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        std::fs::write(&path, list.to_string()).expect("a file");
        path
    };
    lab.add_kinds(&file("kinds", &[definition("Machine"), definition("MachineSet")])).await;
    assert!(lab.kubectl(&["create", "namespace", NAMESPACE]).status.success());
    let sets = [
        machine_set("prod", "web-a", "web"),
        machine_set("prod", "batch-a", "batch"),
        machine_set("test", "web-b", "web"),
    ];
    lab.create(&file("sets", &sets));
    let client = lab.client().await;
    let machines = api(&client, "Machine");
    let controller = tokio::spawn(control(api(&client, "MachineSet"), machines.clone()));

    let mut command = Command::new(ostler_e2e::ostler_binary());
    command.args([
        "init",
        "--from-cluster-api",
        "--api-group",
        GROUP,
        "--namespace",
        NAMESPACE,
        "--cluster",
        "prod",
    ]);
    let written = command.arg("--kubeconfig").arg(lab.kubeconfig()).output().expect("ostler can be started");
    let text = String::from_utf8_lossy(&written.stdout);
    assert!(written.status.success(), "{written:?}");
    assert!(text.contains("web-a:") && text.contains("batch-a:") && !text.contains("web-b"), "{text}");
    assert!(text.contains("resources: {cpu: 4, memory: \"16384Mi\"}"), "{text}");

    let config = provider_for_test(json!({
        "type": "cluster-api", "site": "ours", "kubeconfig": lab.kubeconfig(), "namespace": NAMESPACE, "cluster": "prod",
        "api_group": GROUP,
    }));
    let provider = ClusterApiProvider::open(config, Access::ReadWrite).expect("a good configuration");
    let template = json!({"selector": "tier=web"});
    let pool = ServedPool { workload: "prod".into(), offering: "web".into(), template: template.clone() };
    provider.configure(std::slice::from_ref(&pool)).expect("a good pool");
    assert_eq!(provider.check(&[pool]).await, []);
    let mut ids = Vec::new();
    for instance in ["a", "b"] {
        let spec = LaunchSpec { template: template.clone(), ..spec("web", instance) };
        let token = LaunchToken::from_attempt(&spec.instance, 1);
        ids.push(provider.launch(&spec, &token).await.expect("a machine"));
    }
    provider.terminate(&ids[0]).await.expect("it ends");
    wait_until("the chosen machine to go", PATIENCE, async || {
        let left = machines.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
        let left: Vec<_> = left.iter().map(ResourceExt::name_any).collect();
        if left == [ids[1].to_string()] { Ok(()) } else { Err(format!("{left:?}")) }
    })
    .await;
    controller.abort();
}
