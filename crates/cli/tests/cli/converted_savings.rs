//! `ostler savings --from` with settings that are converted from the recorded autoscaler, and how machines are billed.

use crate::harness::TestEnv;
use crate::recorded_clusters::{Kube, Recorder, json, owned_by, spec};
use ostler_wire::changes::{Autoscaler, Conversion, Kind};
use serde_json::{Value, json};

const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";

/// Six nodes of the NodePool `general` that are a quarter full.
fn cluster(instance_type: &str, capacity_type: &str) -> Kube {
    let mut cluster = Kube::default();
    for name in cluster.nodes(6, "general") {
        cluster.pod(&format!("web-{name}"), Some(&name), spec("web", 1000));
    }
    for node in &mut cluster.0.nodes {
        node.labels.insert("node.kubernetes.io/instance-type".into(), instance_type.into());
        node.labels.insert(CAPACITY_TYPE.into(), capacity_type.into());
    }
    cluster
}

/// Saves the conversion of a NodePool as `ostler.yaml`, and records six hours with it.
fn record(cluster: &Kube, cloud: &str, mut spec: Value) -> TestEnv {
    let test_env = TestEnv::new();
    spec["template"]["spec"] = json!({
        "nodeClassRef": {"group": cloud, "kind": "NodeClass", "name": "default"},
        "requirements": [
            {"key": "node.kubernetes.io/instance-type", "operator": "In", "values": ["m6i.xlarge"]},
            {"key": CAPACITY_TYPE, "operator": "In", "values": ["on-demand"]},
        ],
    });
    let pool = json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": "general"}, "spec": spec});
    std::fs::write(test_env.path().join("pool.yaml"), pool.to_string()).unwrap();

    let converted = test_env.command("init --from-karpenter -f pool.yaml").output().unwrap();
    let configuration = String::from_utf8(converted.stdout).unwrap();
    let offline: Vec<&str> = configuration.lines().filter(|line| !line.contains("prices_url")).collect();
    std::fs::write(test_env.path().join("ostler.yaml"), offline.join("\n")).unwrap();

    record_with(&test_env, cluster, configuration);
    test_env
}

fn record_with(test_env: &TestEnv, cluster: &Kube, configuration: String) {
    let mut recorder = Recorder::new(test_env, Kind::Kubernetes, 0);
    recorder.conversion = Some(Conversion { from: Autoscaler::Karpenter, configuration });
    recorder.steady(6 * 3600, &cluster.state());
}

fn percent_saved(result: &Value, row: &str) -> i64 {
    let cost = |side: &str| result.pointer(side).unwrap()["cost"].as_f64().unwrap();
    (100.0 * (1.0 - cost(row) / cost("/actual"))).round() as i64
}

fn headline(test_env: &TestEnv) -> String {
    let output = test_env.command("savings --from recorded").output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().next().unwrap().to_owned()
}

#[test]
fn the_first_line_is_that_of_the_converted_file() {
    let when_empty = json!({"disruption": {"consolidationPolicy": "WhenEmpty", "consolidateAfter": "5m"}});
    let plain = cluster("m6i.xlarge", "on-demand");
    let mut with_volumes = cluster("m6i.xlarge", "on-demand");
    with_volumes.0.pods.iter_mut().for_each(|pod| pod.eviction.local_storage = true);

    for (cluster, spec, saves, lifted) in [
        (&plain, json!({}), true, Value::Null),
        (&with_volumes, json!({}), true, Value::Null),
        (&plain, when_empty, false, json!("default_scale_down")),
        // A static NodePool stays with Karpenter, so no saving may come from shrinking it.
        (&plain, json!({"replicas": 6}), false, Value::Null),
    ] {
        let test_env = record(cluster, "karpenter.k8s.aws", spec);
        let result = json(&test_env, "savings --from recorded");
        let of_file = json(&test_env, "savings --from recorded -f ostler.yaml");

        assert_eq!(result["converted_from"], "karpenter");
        assert_eq!(percent_saved(&result, "/rows/0"), percent_saved(&of_file, "/rows/0"), "{result:#}");
        assert_eq!(percent_saved(&result, "/rows/0") > 50, saves, "{result:#}");
        assert_eq!(result["additions"][0]["machines"], lifted, "{result:#}");
    }
}

#[test]
fn a_file_that_follows_node_pools_adds_to_the_recorded_ones() {
    let test_env = record(&cluster("m6i.xlarge", "on-demand"), "karpenter.k8s.aws", json!({}));
    let saved_with = |settings: &str| {
        let file =
            format!("workloads: {{cluster: {{kind: kubernetes, follow_node_pools: true, {settings}}}}}");
        std::fs::write(test_env.path().join("follow.yaml"), file).unwrap();
        percent_saved(&json(&test_env, "savings --from recorded -f follow.yaml"), "/rows/0")
    };

    assert_eq!(saved_with(""), percent_saved(&json(&test_env, "savings --from recorded"), "/rows/0"));
    assert_eq!(saved_with("pools: {general: {min: 6}}"), 0);
}

#[test]
fn without_known_types_the_rules_apply_to_the_types_that_ran() {
    let cluster = cluster("Standard_D4s_v5", "on-demand");
    let never = json!({"disruption": {"consolidateAfter": "Never"}});
    let test_env = record(&cluster, "karpenter.azure.com", never);
    std::fs::write(test_env.path().join("prices.txt"), "Standard_D4s_v5 0.2\n").unwrap();

    let result = json(&test_env, "savings --from recorded --prices prices.txt");
    assert_eq!(percent_saved(&result, "/rows/0"), 0, "{result:#}");
    assert!(percent_saved(&result, "/additions/0") > 50, "{result:#}");
}

#[test]
fn a_recorded_conversion_cannot_read_a_file() {
    let test_env = TestEnv::new();
    std::fs::write(test_env.path().join("secret.txt"), "m6i.xlarge 1000\n").unwrap();
    let configuration = "
workloads: {cluster: {kind: kubernetes, pools: {general: {provider: k, max: 9, requirements: []}}}}
providers: {k: {type: nodeclaims, prices_file: secret.txt}}";
    record_with(&test_env, &cluster("m6i.xlarge", "on-demand"), configuration.to_owned());

    let result = json(&test_env, "savings --from recorded");
    assert!(
        result["left_out"].to_string().contains("secret.txt is not part of the conversion"),
        "{result:#}"
    );
    assert!(result["converted_from"].is_null() && percent_saved(&result, "/rows/0") > 50, "{result:#}");
}

#[test]
fn a_reservation_saves_nothing_and_is_paid_for_while_it_is_unused() {
    let test_env = TestEnv::new();
    let (busy, mut quiet) = (cluster("m6i.xlarge", "reserved"), cluster("m6i.xlarge", "reserved"));
    quiet.0.nodes.truncate(2);
    quiet.0.pods.truncate(2);
    let mut recorder = Recorder::new(&test_env, Kind::Kubernetes, 0);
    recorder.see(0, busy.state()).see(3600, quiet.state()).see(7200, quiet.state());
    recorder.finish();

    assert_eq!(headline(&test_env), "In 2 h, the nodes cost 2.30; with Ostler 2.30 (the same)");
}

#[test]
fn the_first_line_admits_guessed_spot_prices() {
    let test_env = TestEnv::new();
    Recorder::new(&test_env, Kind::Kubernetes, 0).steady(3600, &cluster("m6i.xlarge", "spot").state());
    assert!(
        headline(&test_env).ends_with("less), with spot nodes at on-demand prices"),
        "{}",
        headline(&test_env)
    );
}

#[test]
fn each_launch_is_billed_and_many_more_are_named_in_the_first_line() {
    let test_env = TestEnv::new();
    let mut recorder = Recorder::new(&test_env, Kind::Kubernetes, 0);
    for run in 0..20 {
        let mut cluster = cluster("m6i.xlarge", "on-demand");
        cluster.0.pods.clear();
        recorder.see(600 * run, cluster.state());
        let name = format!("job-{run}");
        owned_by(cluster.pod(&name, Some("general-0"), spec(&name, 3000)), "Job");
        recorder.see(600 * run + 300, cluster.state());
    }
    let mut idle = cluster("m6i.xlarge", "on-demand");
    idle.0.pods.clear();
    recorder.see(12_000, idle.state()).see(12_600, idle.state());
    recorder.finish();

    let result = json(&test_env, "savings --from recorded");
    let minutes = 60.0 * result["rows"][0]["node_hours"].as_f64().unwrap();
    assert!(
        minutes > 20.0 * 6.5,
        "each run needs a minute to boot, five to work and one to be found empty: {result:#}"
    );
    let output = test_env.command("savings --from recorded").output().unwrap();
    assert!(headline(&test_env).contains("launches instead of 0"), "{}", test_env.shown(&output));
}
