//! From Cluster Autoscaler's Deployment to Ostler and back on moto, with the commands of docs/guides/cluster-autoscaler.md.
//! Its pods are simulated, so the program itself does not run.

mod setups;

use super::shell::{Shell, printed};
use crate::aws::cloud::{Cloud, Running};
use ostler_provider_kwok::{KwokProvider, SITE_LABEL};
use ostler_testkit::kube::Lab;
use ostler_testkit::project;
use serde_json::{Value, json};

const PAGE: &str = include_str!("../../../../../docs/guides/cluster-autoscaler.md");
const GENERAL: &str = "helm-general";
const GPU: &str = "eks-gpu-5ac6f1d2";

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_leads_there_and_back() {
    let (aws, lab) = (Running::start(), Lab::start().await);
    let cloud = &aws.cloud;
    cloud.eks("make");
    lab.create(project("deploy/rbac.yaml").as_ref());
    let _kubelets = KwokProvider::with_client("ec2", lab.client().await).expect("a good site");

    let mut shell = Shell::new(&lab);
    shell.variables = cloud.variables.clone();
    shell.variables.insert("AWS_ENDPOINT_URL".into(), cloud.url.clone());
    all_setups_convert(&shell).await;

    let first = register(&shell, cloud, GENERAL, 1).await;
    shell.apply(&setups::helm());
    deploy(&shell, "web", json!({"cpu": "3"}));
    shell.kubectl("wait --for=condition=Available --timeout=180s deployment --all --all-namespaces");
    shell.kubectl(&format!("taint node {first} ToBeDeletedByClusterAutoscaler=1:NoSchedule"));
    let (before, pods) = (cloud.eks("groups"), shell.kubectl("get pods -o name"));

    let [convert, check, run, dry_run, there, back] =
        ["Convert", "Switch", "Go back"].map(|heading| printed(PAGE, heading)).concat()[..]
    else {
        panic!("the page has other commands");
    };
    let estimate = shell.run("ostler savings", 0, &["converts from Cluster Autoscaler"]).await;
    assert!(!estimate.contains("warning"));
    let without_aws = ["but not its groups", "converts from Cluster Autoscaler"];
    shell.run("/usr/bin/env AWS_ENDPOINT_URL=http://127.0.0.1:1 ostler savings", 0, &without_aws).await;

    shell.run(convert, 0, &["ec2:DescribeInstances"]).await;
    shell.run(check, 0, &[]).await;
    let converted = shell.read("ostler.yaml");
    let replicas = || shell.kubectl("get -n kube-system deployment autoscaler -o jsonpath={.spec.replicas}");

    // With this file, the GPU group has no pool, and the other group has a node too many.
    let lacking = converted
        .replace(&format!("auto_scaling_group: {GPU}"), "auto_scaling_group: other")
        .replace("kind: kubernetes\n", "kind: kubernetes\n    max_nodes: 0\n");
    let mut ostler = shell.start(run, &lacking).await;
    shell.until_status_has("Cluster Autoscaler (kube-system/autoscaler) runs").await;
    shell.run(there, 1, &["nobody would scale them", GPU, "Nothing was changed"]).await;
    assert!(!shell.kubectl("get nodes -o yaml").contains("ostler.dev/drain"));
    ostler.kill().await.expect("Ostler stops");

    let mut ostler = shell.start(run, &converted).await;
    shell.run(dry_run, 0, &["helm-general: 1 instance", "Ostler manages 1 node", "instance refresh"]).await;
    assert_eq!((replicas(), &cloud.eks("groups")), ("2".to_owned(), &before));
    for _ in 0..2 {
        shell.run(there, 0, &["is stopped"]).await;
    }
    assert_eq!((replicas(), shell.kubectl("get pods -o name")), ("0".to_owned(), pods));
    assert!(!shell.kubectl("get nodes -o yaml").contains("ClusterAutoscaler"));

    deploy(&shell, "api", json!({"cpu": "3"}));
    register(&shell, cloud, GENERAL, 2).await;
    assert!(instances(cloud, GENERAL).iter().all(|one| one["ProtectedFromScaleIn"] == true));
    a_managed_gpu_group_only_grows_during_its_update(&shell, cloud).await;

    ostler.kill().await.expect("Ostler stops");
    shell.run(back, 0, &["helm-general: 2 instances", r#"{"spec":{"replicas":2}}"#]).await;
    let mut after = cloud.eks("groups");
    let added = after[GENERAL]["Instances"].as_array_mut().and_then(Vec::pop).expect("two instances");
    assert_eq!((replicas(), after, &added["ProtectedFromScaleIn"]), ("2".to_owned(), before, &json!(false)));
}

async fn all_setups_convert(shell: &Shell<'_>) {
    for (name, objects) in setups::all() {
        shell.write("setup.yaml", &json!({"apiVersion": "v1", "kind": "List", "items": objects}).to_string());
        shell.run("ostler init --from-cluster-autoscaler -f setup.yaml > ostler.yaml", 0, &[]).await;

        let file = project(&format!("testing/e2e/tests/machines/cluster_autoscaler/converted/{name}.yaml"));
        expect_test::expect_file![file].assert_eq(&shell.read("ostler.yaml"));
        assert!(!shell.run("ostler check ostler.yaml", 0, &[]).await.contains("warning"));
    }
}

async fn a_managed_gpu_group_only_grows_during_its_update(shell: &Shell<'_>, cloud: &Cloud) {
    deploy(shell, "train", json!({"nvidia.com/gpu": "1"}));
    register(shell, cloud, GPU, 1).await;
    shell.kubectl("wait --for=condition=Available --timeout=180s deployment/train");
    assert_eq!(instances(cloud, GPU)[0]["ProtectedFromScaleIn"], false);

    cloud.eks("status/helm/gpu/UPDATING");
    shell.until_status_has("is being updated by EKS").await;
    shell.kubectl("scale deployment train --replicas=2");
    register(shell, cloud, GPU, 2).await;
    shell.kubectl("rollout status --timeout=180s deployment/train");

    shell.kubectl("delete deployment train --cascade=foreground");
    tokio::time::sleep(std::time::Duration::from_secs(8)).await;
    assert!(
        instances(cloud, GPU).len() == 2 && !shell.kubectl("get nodes -o yaml").contains("ostler.dev/drain")
    );

    cloud.eks("status/helm/gpu/ACTIVE");
    shell.until("the GPU group is empty", || instances(cloud, GPU).is_empty()).await;
}

fn instances(cloud: &Cloud, group: &str) -> Vec<Value> {
    cloud.eks("groups")[group]["Instances"].as_array().expect("instances").clone()
}

/// Waits until the group has so many instances, and creates the node of the newest one as its kubelet would.
async fn register(shell: &Shell<'_>, cloud: &Cloud, group: &str, count: usize) -> String {
    shell.until(&format!("{group} has {count} instances"), || instances(cloud, group).len() == count).await;
    let instance = instances(cloud, group).pop().expect("an instance");
    let [name, zone, instance_type] =
        ["InstanceId", "AvailabilityZone", "InstanceType"].map(|key| instance[key].as_str().expect("a text"));

    let mut resources = json!({"cpu": "3920m", "memory": "14Gi", "pods": "58", "ephemeral-storage": "17Gi"});
    let mut node = json!({
        "apiVersion": "v1", "kind": "Node", "spec": {"providerID": format!("aws:///{zone}/{name}")},
        "metadata": {"name": name, "labels": {SITE_LABEL: "ec2", "kubernetes.io/arch": "amd64", "topology.kubernetes.io/zone": zone}},
    });
    let labels = &mut node["metadata"]["labels"];
    labels["kubernetes.io/os"] = "linux".into();
    labels["node.kubernetes.io/instance-type"] = instance_type.into();

    if group == GPU {
        labels["role"] = "gpu".into();
        labels["eks.amazonaws.com/nodegroup"] = "gpu".into();
        labels["eks.amazonaws.com/capacityType"] = "ON_DEMAND".into();
        resources["nvidia.com/gpu"] = "1".into();
        node["spec"]["taints"] = json!([{"key": "nvidia.com/gpu", "value": "true", "effect": "NoSchedule"}]);
    }
    node["status"] = json!({"capacity": resources, "allocatable": resources});
    shell.apply(&node);
    name.to_owned()
}

fn deploy(shell: &Shell<'_>, app: &str, limits: Value) {
    let labels = json!({"app": app});
    let tolerations =
        limits.get("nvidia.com/gpu").map(|_| json!([{"key": "nvidia.com/gpu", "operator": "Exists"}]));
    shell.apply(&json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app},
        "spec": { "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
            "tolerations": tolerations, "containers": [{"name": "c", "image": "none", "resources": {"limits": limits}}],
        }}},
    }));
}
