//! `ostler check` shows the resources that the real operator gives to the pods of each worker group.

use ostler_testkit::kube::wait_until;
use ostler_testkit::kube::{Controller, Lab};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Command;

fn group(name: &str, mut limits: Value, mut fields: Value) -> Value {
    (limits["cpu"], limits["memory"]) = ("1500m".into(), "1Gi".into());
    fields["template"] =
        json!({"spec": {"containers": [{"name": "ray", "image": "ray", "resources": {"limits": limits}}]}});
    (fields["groupName"], fields["replicas"]) = (name.into(), 1.into());
    fields
}

fn groups() -> Vec<Value> {
    vec![
        group("gpu", json!({"amd.com/gpu": "2"}), json!({})),
        group("mig", json!({"nvidia.com/mig-1g.10gb": "3"}), json!({})),
        group("neuron", json!({"aws.amazon.com/neuroncore": "2", "google.com/tpu": "4"}), json!({})),
        group(
            "ascend",
            json!({"huawei.com/Ascend910B": "1", "huawei.com/Ascend910A-memory": "32"}),
            json!({}),
        ),
        group(
            "declared",
            json!({}),
            json!({"resources": {"cpu": "8", "nvidia.com/gpu": "1", "google.com/tpu": "4", "seat": "500m"}}),
        ),
        group(
            "params",
            json!({"nvidia.com/gpu": "1", "google.com/tpu": "4"}),
            json!({"rayStartParams": {"num-gpus": "4", "resources": r#"'{"seat":0.5}'"#}}),
        ),
    ]
}

/// The resources in the `ray start` command of a pod.
fn started_with(pod: &Value) -> BTreeMap<String, f64> {
    let command = pod["spec"]["containers"][0]["args"][0].as_str().expect("a command");
    let option =
        |name: &str| command.split_whitespace().find_map(|word| word.strip_prefix(&format!("--{name}=")));
    let mut all: BTreeMap<String, f64> =
        serde_json::from_str(option("resources").unwrap_or("{}").trim_matches('\'')).expect("JSON");
    for (resource, name) in [("CPU", "num-cpus"), ("GPU", "num-gpus"), ("memory", "memory")] {
        all.extend(option(name).map(|amount| (resource.to_owned(), amount.parse().expect("a number"))));
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn worker_groups_offer_what_the_operator_gives_their_pods() {
    let lab = Lab::start().await;
    let _operator = Controller::kuberay(&lab).await;
    let spec = json!({"headGroupSpec": {"template": groups()[0]["template"]}, "workerGroupSpecs": groups()});
    let cluster = json!({"apiVersion": "ray.io/v1", "kind": "RayCluster", "metadata": {"name": "demo", "namespace": "default"}, "spec": spec});
    let file = lab.directory().join("cluster.json");
    std::fs::write(&file, cluster.to_string()).expect("it is written");
    lab.create(&file);

    let checked =
        Command::new(ostler_e2e::ostler_binary()).args(["check", "--format", "json"]).arg(file).output();
    let checked: Value = serde_json::from_slice(&checked.expect("it runs").stdout).expect("JSON");
    let offered = checked["worker_groups"].as_array().expect("groups");
    assert_eq!(offered.len(), groups().len(), "{checked}");

    for group in offered {
        let selector = format!("ray.io/group={}", group["name"].as_str().expect("a name"));
        wait_until("a pod of the group", super::fixture::PATIENCE, async || {
            let pods = lab.kubectl(&["get", "pods", "-l", &selector, "--output=json"]).stdout;
            let pods: Value = serde_json::from_slice(&pods).map_err(|error| error.to_string())?;
            assert_eq!(
                json!(started_with(pods["items"].get(0).ok_or(selector.clone())?)),
                group["resources"],
                "{selector}"
            );
            Ok(())
        })
        .await;
    }
}
