//! Tests the conversion of MachineDeployments and MachineSets to a configuration.

use super::*;
use expect_test::expect;
use ostler_config::KubeConnection;
use std::path::Path;

fn group(kind: &str, (min, max): (u32, u32), mut object: Value, api_group: &str) -> Value {
    (object["apiVersion"], object["kind"]) = (format!("{api_group}/v1beta1").into(), kind.into());
    for (which, size) in [("min", min), ("max", max)] {
        let key = format!("{api_group}/cluster-api-autoscaler-node-group-{which}-size");
        object["metadata"]["annotations"][key] = size.to_string().into();
    }
    object
}

fn convert(api_group: &str, objects: &[Value]) -> String {
    configuration(&config(api_group), objects).expect("valid objects").expect("a pool").text
}

fn config(api_group: &str) -> ClusterApiConfig {
    ClusterApiConfig {
        site: String::new(),
        connection: KubeConnection { kubeconfig: Some("management.kubeconfig".into()), context: None },
        namespace: Some("clusters".into()),
        cluster: Some("prod".into()),
        api_group: api_group.into(),
    }
}

fn accepted(text: &str) {
    let read = |_: &Path| Err("there is no other file".to_owned());
    let path = Path::new("ostler.yaml");
    let loaded = ostler_config::load(text, path, &|_| None, &read, &ostler_config::Overrides::default());
    if let Err(mistakes) = loaded {
        panic!("{mistakes}\n{text}");
    }
}

#[test]
fn annotations_become_pools() {
    let general = json!({
        "metadata": {"name": "general", "annotations": {
            "capacity.cluster-autoscaler.kubernetes.io/cpu": "16",
            "capacity.cluster-autoscaler.kubernetes.io/memory": "128G",
            "capacity.cluster-autoscaler.kubernetes.io/ephemeral-disk": "100Gi",
            "capacity.cluster-autoscaler.kubernetes.io/maxPods": "200",
            "capacity.cluster-autoscaler.kubernetes.io/gpu-type": "amd.com/gpu",
            "capacity.cluster-autoscaler.kubernetes.io/gpu-count": "2",
            "capacity.cluster-autoscaler.kubernetes.io/labels": "zone=a,tier=gpu",
            "capacity.cluster-autoscaler.kubernetes.io/taints": "dedicated=gpu:NoSchedule,slow:NoExecute",
        }},
        "spec": {"template": {
            "metadata": {"labels": {"node.cluster.x-k8s.io/pool": "general", "cluster.x-k8s.io/cluster-name": "prod"}},
            "spec": {"taints": [{"key": "slow", "effect": "NoExecute", "propagation": "Always"}]},
        }},
    });
    let known = json!({"metadata": {"name": "known"}, "spec": {"template": {"spec": {"infrastructureRef": {"kind": "Template", "name": "arm"}}}}});
    let machine = json!({
        "capacity": {"cpu": "4", "memory": "16Gi"}, "nodeInfo": {"architecture": "arm64", "operatingSystem": "linux"},
    });
    let unknown = json!({"metadata": {"name": "unknown"}, "spec": {}});
    let groups = [
        group("MachineDeployment", (1, 10), general, STANDARD_GROUP),
        group("MachineSet", (0, 3), known, STANDARD_GROUP),
        json!({"kind": "Template", "metadata": {"name": "arm"}, "status": machine}),
        group("MachineSet", (0, 3), unknown, STANDARD_GROUP),
    ];
    let text = convert(STANDARD_GROUP, &groups);
    expect![[r##"
        # Nodes from Cluster API, see docs/providers/cluster-api.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
        # Before you start Ostler without --shadow, stop Cluster Autoscaler.
        #
        # Not converted, or not exactly:
        # - MachineSet unknown: add `cpu` and `memory` to the `resources` of its pool, or Ostler cannot plan its first node
        # - the workload has no `kubeconfig`, so Ostler watches the default context or the cluster that it runs in. If the machines join another cluster, set it to a file from `clusterctl get kubeconfig prod`
        workloads:
          cluster:
            kind: kubernetes
            pools:
              general:
                labels: {node.cluster.x-k8s.io/pool: general, tier: gpu, zone: a}
                max: 10
                min: 1
                provider: machines
                resources: {amd.com/gpu: 2, cpu: 16, ephemeral-storage: "100Gi", memory: "128G", pods: 200}
                taints: ["dedicated=gpu:NoSchedule", "slow:NoExecute"]
                template: {machine_deployment: general}
              known:
                labels: {kubernetes.io/arch: arm64, kubernetes.io/os: linux}
                max: 3
                min: 0
                provider: machines
                resources: {cpu: 4, memory: "16Gi"}
                template: {machine_set: known}
              unknown: {max: 3, min: 0, provider: machines, template: {machine_set: unknown}}
        providers:
          machines: {cluster: prod, kubeconfig: management.kubeconfig, namespace: clusters, type: cluster-api}
    "##]].assert_eq(&text);
    accepted(&text);
}

#[test]
fn machine_sets_of_openshift_become_pools() {
    let worker = json!({
        "metadata": {"name": "worker-a", "annotations": {
            "machine.openshift.io/vCPU": "4", "machine.openshift.io/memoryMb": "16384", "machine.openshift.io/GPU": "0",
            "capacity.cluster-autoscaler.kubernetes.io/labels": "kubernetes.io/arch=amd64",
        }},
        "spec": {"template": {"spec": {"metadata": {"labels": {"tier": "web"}}}}},
    });
    let groups = [group("MachineSet", (1, 5), worker, "machine.openshift.io")];
    let text = convert("machine.openshift.io", &groups);
    expect![[r##"
        # Nodes from Cluster API, see docs/providers/cluster-api.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
        # Before you start Ostler without --shadow, stop Cluster Autoscaler.
        workloads:
          cluster:
            kind: kubernetes
            kubeconfig: management.kubeconfig
            pools:
              worker-a:
                labels: {kubernetes.io/arch: amd64, tier: web}
                max: 5
                min: 1
                provider: machines
                resources: {cpu: 4, memory: "16384Mi"}
                template: {machine_set: worker-a}
        providers:
          machines:
            api_group: machine.openshift.io
            cluster: prod
            kubeconfig: management.kubeconfig
            namespace: clusters
            type: cluster-api
    "##]].assert_eq(&text);
    accepted(&text);
}

#[test]
fn options_devices_and_zones_are_converted_or_listed() {
    let gpus = json!({
        "metadata": {"name": "gpus", "annotations": {
            "capacity.cluster-autoscaler.kubernetes.io/csi-driver": "ebs.csi.aws.com=25",
            "cluster.x-k8s.io/autoscaling-options-scaledowngpuutilizationthreshold": "0.29",
            "cluster.x-k8s.io/autoscaling-options-scaledownunneededtime": "1h0m0s",
            "cluster.x-k8s.io/autoscaling-options-scaledownunreadytime": "45m",
            "cluster.x-k8s.io/autoscaling-options-maxnodeprovisiontime": "25m",
            "cluster.x-k8s.io/autoscaling-options-maxnodestartuptime": "5m",
        }},
        "spec": {"template": {"spec": {"failureDomain": "b", "infrastructureRef": {"kind": "Template", "name": "gpu"}}}},
    });
    let template = json!({
        "kind": "Template", "metadata": {"name": "gpu"}, "status": {"capacity": {"cpu": "8", "memory": "32Gi", "nvidia.com/gpu": "1"}},
    });
    let claims = json!({"metadata": {"name": "claims", "annotations": {
        "capacity.cluster-autoscaler.kubernetes.io/dra-driver": "gpu.nvidia.com",
        "capacity.cluster-autoscaler.kubernetes.io/gpu-count": "4",
    }}});
    let fixed = json!({"apiVersion": "cluster.x-k8s.io/v1beta2", "kind": "MachineDeployment", "metadata": {"name": "fixed"}});
    let objects = [
        group("MachineDeployment", (0, 2), gpus, STANDARD_GROUP),
        group("MachineDeployment", (0, 2), claims, STANDARD_GROUP),
        group("MachinePool", (0, 2), json!({"metadata": {"name": "set"}}), STANDARD_GROUP),
        template,
        fixed,
    ];
    let text = convert(STANDARD_GROUP, &objects);
    expect![[r##"
        # Nodes from Cluster API, see docs/providers/cluster-api.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.
        # Before you start Ostler without --shadow, stop Cluster Autoscaler.
        #
        # Not converted, or not exactly:
        # - MachineDeployment gpus: the annotation cluster.x-k8s.io/autoscaling-options-maxnodestartuptime is left out, because Ostler has no such setting
        # - MachineDeployment gpus: `scale_down.unready` applies to all pools, so it is the longest of their times, from 20 minutes to a day
        # - MachineDeployment claims: add `cpu` and `memory` to the `resources` of its pool, or Ostler cannot plan its first node
        # - MachinePool set: Ostler cannot scale MachinePools. It keeps its size
        # - MachineDeployment fixed: it is left out, because it lacks the annotations for its minimum and maximum. Cluster Autoscaler does not scale it either
        # - the workload has no `kubeconfig`, so Ostler watches the default context or the cluster that it runs in. If the machines join another cluster, set it to a file from `clusterctl get kubeconfig prod`
        workloads:
          cluster:
            kind: kubernetes
            pools:
              claims:
                max: 2
                min: 0
                provider: machines
                resources: {deviceclass.resource.kubernetes.io/gpu.nvidia.com: 4}
                template: {machine_deployment: claims}
              gpus:
                attach_limits: {ebs.csi.aws.com: 25}
                labels: {topology.kubernetes.io/zone: b}
                max: 2
                min: 0
                provider: machines
                resources: {cpu: 8, memory: "32Gi", nvidia.com/gpu: 1}
                scale_down: {consolidate: false, unneeded: "1h", utilization_threshold: 29}
                start_timeout: "25min"
                template: {machine_deployment: gpus}
            scale_down: {unready: "45min"}
        providers:
          machines: {cluster: prod, kubeconfig: management.kubeconfig, namespace: clusters, type: cluster-api}
    "##]].assert_eq(&text);
    accepted(&text);
}
