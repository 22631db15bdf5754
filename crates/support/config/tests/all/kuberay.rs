//! RayClusters are read as Ray 2.60.0 reads them (`autoscaling_config.py` there).

use expect_test::expect;
use ostler_config::{
    KubeConnection, KubeRayOptions, Loaded, Overrides, ProviderConfig, WorkloadKind, load_kuberay,
};
use serde_json::{Value, json};

fn load(groups: &Value, options: &Value) -> Loaded {
    load_with_version("2.61.0", groups, options)
}

fn load_with_version(version: &str, groups: &Value, options: &Value) -> Loaded {
    let container = json!({"name": "ray-head", "resources": {"requests": {"cpu": "1500m", "memory": "2Gi"}}});
    let cluster = json!({
        "metadata": {"name": "demo", "namespace": "research"},
        "spec": {
            "headGroupSpec": {"rayStartParams": {"port": "6380"}, "template": {"spec": {"containers": [container]}}},
            "rayVersion": version,
            "workerGroupSpecs": groups,
            "autoscalerOptions": options,
        },
    });
    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    load_kuberay(&cluster, &options, &|_| None, &Overrides::default()).expect("a good RayCluster")
}

fn group(name: &str, container: &Value, more: Value) -> Value {
    let mut group = json!({"groupName": name, "minReplicas": 0, "maxReplicas": 10,
        "template": {"spec": {"containers": [{"name": "ray-worker", "resources": container}]}}});
    group.as_object_mut().expect("an object").extend(more.as_object().expect("an object").clone());
    group
}

fn pools(loaded: &Loaded) -> String {
    let offerings = loaded.configuration.workloads[0].offerings.iter().map(|config| &config.offering);
    let line = |offering: &ostler_model::Offering| {
        let resources: Vec<String> =
            offering.resources.iter().map(|(name, amount)| format!("{name} {amount}")).collect();
        let labels: Vec<String> =
            offering.labels.iter().map(|(key, value)| format!(", {key}={value}")).collect();
        let idle = offering.pool.idle_timeout.map(|idle| format!(", idle {idle}")).unwrap_or_default();
        let priority = if offering.pool.priority == 0 {
            String::new()
        } else {
            format!(", priority {}", offering.pool.priority)
        };
        format!(
            "{} {}–{}: {}{}{idle}{priority}\n",
            offering.id,
            offering.min,
            offering.max,
            resources.join(", "),
            labels.concat()
        )
    };
    let warnings = loaded.warnings.iter().map(|warning| format!("{warning}\n"));
    offerings.map(line).chain(warnings).collect()
}

#[test]
fn groups_become_pools() {
    let limits =
        json!({"limits": {"cpu": "4", "memory": "8Gi", "nvidia.com/gpu": "1"}, "requests": {"cpu": "2"}});
    let small = json!({"limits": {"cpu": "500m"}});
    let tpu = json!({"limits": {"cpu": "8", "google.com/tpu": "4"}});
    let selector = json!({"cloud.google.com/gke-tpu-topology": "2x2x2", "cloud.google.com/gke-tpu-accelerator": "tpu-v4-podslice"});
    let mut slices = group("slices", &tpu, json!({"numOfHosts": 2, "minReplicas": 1}));
    slices["template"]["spec"]["nodeSelector"] = selector;
    let groups = json!([
        group("gpu", &limits, json!({"idleTimeoutSeconds": 30, "priority": 5, "labels": {"zone": "a"}})),
        group(
            "params",
            &limits,
            json!({"rayStartParams": {"num-cpus": "3", "num-gpus": "0", "memory": "1000",
            "resources": "\"{\\\"Special\\\": 2}\""}})
        ),
        group("resources", &small, json!({"resources": {"CPU": "2500m", "Other": "1"}})),
        group("small", &small, json!({"suspend": true, "minReplicas": 2})),
        slices,
        group("broken", &json!({}), json!({})),
        json!({"groupName": "odd"}),
    ]);
    expect![[r#"
        headgroup 0–0: CPU 2, memory 2147483648
        gpu 0–10: CPU 4, GPU 1, memory 8589934592, ray.io/node-group=gpu, zone=a, idle 30 s, priority 5
        params 0–10: CPU 3, GPU 0, Special 2, memory 1000, ray.io/node-group=params
        resources 0–10: CPU 3, Other 1, ray.io/node-group=resources
        small 0–0: CPU 1, ray.io/node-group=small
        slices 2–20: CPU 8, TPU 4, TPU-v4-16-head 1, ray.io/accelerator-type=TPU-V4, ray.io/node-group=slices, ray.io/tpu-pod-type=v4-16, ray.io/tpu-topology=2x2x2, ray.io/tpu-worker-id=0
        warning: worker group `odd` is not scaled: missing field `template` [OSTLER-C015]
         --> RayCluster
         hint: correct it in the RayCluster
        warning: worker group `broken` is not scaled: its first container has no CPU limit or request; add one, or set `num-cpus` in `rayStartParams` [OSTLER-C015]
         --> RayCluster
         hint: correct it in the RayCluster
    "#]].assert_eq(&pools(&load(&groups, &json!({}))));
}

#[test]
fn the_rest_follows_ray() {
    let one = json!([group("small", &json!({"limits": {"cpu": 1}}), json!({}))]);
    let two = json!([one[0], group("large", &json!({"limits": {"cpu": 9}}), json!({}))]);
    let summary = |groups: &Value, options: Value| {
        let configuration = load(groups, &options).configuration;
        let policy = &configuration.workloads[0].policy;
        let WorkloadKind::Ray(ray) = &configuration.workloads[0].kind else { panic!("it is a Ray cluster") };
        let Some(ProviderConfig::KubeRay(provider)) = configuration.providers.values().next() else {
            panic!("its provider is KubeRay")
        };
        format!(
            "{} at {} gives up after {:?}; speed {} %, {:?} workers\n",
            provider.namespace,
            ray.address,
            provider.give_up_after.0,
            policy.upscaling_speed_percent,
            policy.max_workers
        )
    };
    let summaries = [summary(&one, json!({})), summary(&two, json!({"upscalingMode": "Conservative"}))];
    expect![[r#"
        research at 127.0.0.1:6380 gives up after None; speed 100000 %, Some(10) workers
        research at 127.0.0.1:6380 gives up after Some(5 min); speed 100 %, Some(20) workers
    "#]]
    .assert_eq(&summaries.concat());
}

#[test]
fn settings_that_only_rays_own_autoscaler_acts_on_get_a_warning() {
    let ippr = json!({"groups": {"small": {"max-cpu": 4, "max-memory": "8Gi"}}}).to_string();
    let cluster = json!({
        "metadata": {"name": "demo", "annotations": {"ray.io/ippr": ippr}},
        "spec": {"headGroupSpec": {}, "idleTerminationOptions": {"timeoutSeconds": 600, "policy": "Delete"}},
    });
    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    let loaded = load_kuberay(&cluster, &options, &|_| None, &Overrides::default()).expect("it is accepted");
    let warnings = loaded.configuration.warnings;
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    for setting in ["`idleTerminationOptions` has no effect", "`ray.io/ippr` has no effect"] {
        assert!(warnings.iter().any(|warning| warning.contains(setting)), "{warnings:?}");
    }
}

#[test]
fn clusters_are_found_among_other_manifests() {
    let load =
        |text: &str| ostler_config::load_kuberay_manifests(text, "all.yaml".as_ref(), &Default::default());
    let other = "{apiVersion: v1, kind: ConfigMap}";
    let spec = "{headGroupSpec: {}, workerGroupSpecs: [{groupName: tpu, numOfHosts: 4, rayStartParams: null, template: {spec: {
        nodeSelector: {cloud.google.com/gke-tpu-accelerator: tpu-v6e-slice, cloud.google.com/gke-tpu-topology: 4x4},
        containers: [{resources: {limits: {cpu: 1, google.com/tpu: 4}}}]}}}]}";

    for (kind, field) in [("RayJob", "rayClusterSpec"), ("RayService", "rayClusterConfig")] {
        let text =
            format!("{other}\n---\n{{apiVersion: ray.io/v1, kind: {kind}, spec: {{{field}: {spec}}}}}");
        let cluster = &load(&text).unwrap().unwrap()[0].configuration.workloads[0];
        assert_eq!(&*cluster.offerings[1].offering.labels["ray.io/tpu-pod-type"], "v6e-16");
        assert_eq!(cluster.policy.ray().unwrap().hosts_per_slice["tpu"], 4);
    }
    assert!(load(other).unwrap().unwrap_err().to_string().contains("RayCluster, RayJob or RayService"));
    assert!(load("workloads: {}").is_none());
}

#[test]
fn an_unsupported_ray_gets_a_warning() {
    let warnings = |version| load_with_version(version, &json!([]), &json!({})).configuration.warnings;
    for version in ["2.9.0", "2.47.1", "1.13"] {
        assert!(warnings(version).concat().contains("but Ostler needs Ray 2.48 or newer"), "{version}");
    }
    for version in ["2.48.0", "2.100.0", "3.0.0.dev0", "nightly", ""] {
        assert_eq!(warnings(version), [""; 0], "{version}");
    }
}
