//! A running Ostler leaves machines alone that have joined another cluster, or that Cluster API would not remove.

use super::fixture::{Cluster, OF, PATIENCE};
use super::{is_drained, until_explained};
use crate::kubernetes::ostler::Ostler;
use k8s_openapi::api::core::v1::Node;
use kube::api::Api;
use ostler_e2e::ostler_binary;
use ostler_provider::Provider;
use ostler_testkit::kube::{Lab, wait_until};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;

fn configuration(cluster: &Cluster, kubeconfig: &Path) -> Value {
    json!({
        "workloads": {"prod": {
            "kind": "kubernetes", "kubeconfig": kubeconfig,
            "scale_down": {"unneeded": "1s", "delay_after_add": "0s"},
            "drain": {"settle": "500ms", "load_balancers": "0s"},
            "pools": {"general": {
                "provider": "machines", "max": 5, "price": 0.25, "resources": {"cpu": "3", "memory": "4Gi"},
                "labels": {(OF): cluster.namespace}, "template": {"machine_deployment": "general"},
            }},
        }},
        "providers": {"machines": {
            "type": "cluster-api", "kubeconfig": cluster.account, "namespace": cluster.namespace, "cluster": "prod",
        }},
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_wrong_kubeconfig_nor_a_pause_costs_a_node() {
    let (cluster, other) = tokio::join!(Cluster::new("capi-holds"), Lab::start());
    cluster.create("MachineDeployment", "general", 2, &json!({}));
    let provider = cluster.provider(&["general"]);
    wait_until("two machines with nodes", PATIENCE, async || {
        let listed = provider.list().await.expect("a listing").instances;
        let joined = listed.iter().filter(|machine| machine.joined_as.is_some()).count();
        if joined == 2 { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
    let machines = cluster.names("general").await;

    let mut ostler = Ostler::new();
    ostler.configure(configuration(&cluster, other.kubeconfig()));
    let check =
        Command::new(ostler_binary()).args(["check", "--live"]).arg(ostler.path("ostler.yaml")).output();
    let check = check.expect("ostler can be started");
    assert!(check.status.code() == Some(1) && format!("{check:?}").contains("OSTLER-D019"), "{check:?}");
    ostler.start(&[]);
    let cost = r#"ostler_machines_held_price_per_hour{workload="prod",reason="of_other_cluster"}"#;
    ostler.until_metric(cost, 0.5..=0.5).await;
    assert!(ostler.says("status").contains("ostler adopt"), "{}", ostler.says("status"));
    ostler.stop();
    drop(other);

    cluster.run(&["annotate", "machinedeployment", "general", "cluster.x-k8s.io/paused="]);
    ostler.configure(configuration(&cluster, &cluster.lab.kubeconfig_of("ostler", "ostler").await));
    ostler.start(&[]);
    let nodes: Api<Node> = Api::all(cluster.admin.clone());
    for name in &machines {
        until_explained(&ostler, name, "cannot remove it").await;
        assert!(!is_drained(&nodes.get(name).await.expect("its node")), "{}", ostler.decisions());
    }
    assert_eq!(cluster.names("general").await, machines);

    cluster.run(&["annotate", "machinedeployment", "general", "cluster.x-k8s.io/paused-"]);
    cluster.until_machines("the empty nodes to go", |names| names.is_empty()).await;
}
