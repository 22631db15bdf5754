//! `replay --with` and `sim --from` preserve the constraints, peaks and limits of a recording, and tasks that never
//! waited.

use crate::harness::TestEnv;
use crate::recorded_clusters::{Kube, Recorder, configure, json, owned_by, scenario, spec};
use ostler_model::kube::{
    AffinityTerm, DaemonSetTemplate, DisruptionBudget, Field, HOSTNAME, HostPort, LabelSelector,
    NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, PodSpec, Protocol, VolumeConstraint,
};
use ostler_model::{Millis, Node, NodeStatus, Quantity, Resources, Shape, Task, WorkloadState};
use serde_json::Value;

/// The timers are short, so that ten minutes show whatever Ostler would remove.
const POOLS: &str = "{kind: kubernetes, scale_down: {unneeded: 30s, delay_after_add: 0s}, pools: {
    plain: {provider: cloud, max: 50, resources: {cpu: 4, memory: 16Gi}, price: 0.2, labels: {disk: plain}},
    fast: {provider: cloud, max: 50, resources: {cpu: 4, memory: 16Gi}, price: 0.5, labels: {disk: fast}}}}";

fn rows(test_env: &TestEnv) -> Vec<Value> {
    let rows = json(test_env, "replay recorded --with ostler.yaml")["rows"].take();
    assert_eq!([&rows[0]["settings"], &rows[1]["settings"]], ["as recorded", "ostler.yaml"]);
    serde_json::from_value(rows).expect("a list")
}

fn number(value: &Value) -> f64 {
    value.as_f64().expect("a number")
}

fn per_hour(score: &Value) -> f64 {
    number(&score["cost"]) * 3.6 / number(&score["simulated"])
}

/// Records ten minutes of a cluster that cannot be made cheaper, and expects every row to cost what it does.
fn costs_the_same(cluster: &Kube, price: f64) -> TestEnv {
    let test_env = TestEnv::new();
    Recorder::of_shadow(&test_env, POOLS).steady(600, &cluster.state());
    for row in rows(&test_env) {
        assert!((per_hour(&row) / price - 1.0).abs() < 0.01 && row["waiting"] == 0, "{row}");
    }
    test_env
}

/// A scenario begins without nodes, so it must buy those that the pods need.
fn scenario_buys(test_env: &TestEnv, nodes: u32, price: f64) {
    let text = scenario(test_env);
    let score = json(test_env, "sim scenario.yaml")["score"].take();
    let is_right = score["machines"] == nodes && (per_hour(&score) / price - 1.0).abs() < 0.05;
    assert!(is_right && score["waiting"] == 0, "{score}\n{text}");
    assert!(["web", "plain", "fast", "disk", "agent"].iter().all(|name| !text.contains(name)), "{text}");
}

fn one_pod_on_each(pool: &str, nodes: usize, spec: &PodSpec) -> Kube {
    let mut cluster = Kube::default();
    for node in cluster.nodes(nodes, pool) {
        cluster.pod(&format!("web-{node}"), Some(&node), spec.clone());
    }
    cluster
}

fn app(name: &str) -> Option<LabelSelector> {
    Some(LabelSelector { labels: spec(name, 0).labels, ..LabelSelector::default() })
}

#[test]
fn pods_without_constraints_are_packed() {
    let test_env = TestEnv::new();
    Recorder::of_shadow(&test_env, POOLS)
        .steady(600, &one_pod_on_each("plain", 6, &spec("web", 500)).state());
    for row in rows(&test_env) {
        assert!(per_hour(&row) < 0.6 && row["removed"] == 5 && row["waiting"] == 0, "{row}");
    }
}

#[test]
fn daemon_sets_keep_their_room() {
    let mut cluster = one_pod_on_each("plain", 6, &spec("web", 2000));
    let agent = cluster.spec(spec("agent", 300));
    cluster.0.daemon_sets.push(DaemonSetTemplate { name: "default/agent".into(), spec: agent });
    scenario_buys(&costs_the_same(&cluster, 1.2), 6, 1.2);
}

#[test]
fn host_ports_keep_pods_apart() {
    let ports = vec![HostPort { address: "".into(), protocol: Protocol::Tcp, port: 80 }];
    let cluster = one_pod_on_each("plain", 6, &PodSpec { ports, ..spec("web", 500) });
    scenario_buys(&costs_the_same(&cluster, 1.2), 6, 1.2);
}

#[test]
fn node_affinity_keeps_pods_on_dear_nodes() {
    let fast = NodeRequirement {
        field: Field::Label("disk".into()),
        operator: NodeOperator::In,
        values: vec!["fast".into()],
    };
    let node_affinity = Some(NodeSelector(vec![NodeSelectorTerm { requirements: vec![fast] }]));
    let cluster = one_pod_on_each("fast", 4, &PodSpec { node_affinity, ..spec("web", 3000) });
    scenario_buys(&costs_the_same(&cluster, 2.0), 4, 2.0);
}

#[test]
fn each_pod_of_a_stateful_set_with_disks_counts() {
    let mut cluster = Kube::default();
    for node in cluster.nodes(6, "plain") {
        let disk = VolumeConstraint::Bound {
            volume: node.as_str().into(),
            driver: "".into(),
            nodes: None,
            exclusive: false,
        };
        let pod = cluster.pod(
            &format!("db-{node}"),
            Some(&node),
            PodSpec { volumes: vec![disk], ..spec("db", 3000) },
        );
        owned_by(pod, "StatefulSet");
    }
    scenario_buys(&costs_the_same(&cluster, 1.2), 6, 1.2);
}

#[test]
fn anti_affinity_to_another_app_is_not_to_itself() {
    let mut cluster = Kube::default();
    let nodes = cluster.nodes(2, "plain");
    cluster.pod("db", Some(&nodes[0]), spec("db", 500));
    let namespaces = ["default".into()].into();
    let term =
        AffinityTerm { selector: app("db"), namespaces, namespace_selector: None, topology: HOSTNAME.into() };
    for n in 0..7 {
        cluster.pod(
            &format!("web-{n}"),
            Some(&nodes[1]),
            PodSpec { anti_affinity: vec![term.clone()], ..spec("web", 500) },
        );
    }
    scenario_buys(&costs_the_same(&cluster, 0.4), 2, 0.4);
}

#[test]
fn pods_that_may_not_move_keep_their_nodes() {
    let mut cluster = one_pod_on_each("plain", 6, &spec("web", 500));
    for pod in &mut cluster.0.pods {
        pod.eviction.safe_to_evict = Some(false);
    }
    let text = scenario(&costs_the_same(&cluster, 1.2));
    assert!(
        text.contains("# Left out: the nodes that existed at the start.") && text.contains("safe-to-evict"),
        "{text}"
    );
}

#[test]
fn a_budget_that_allows_nothing_keeps_the_nodes() {
    let mut cluster = one_pod_on_each("plain", 6, &spec("web", 500));
    cluster.0.pdbs.push(DisruptionBudget {
        always_allows_unhealthy: false,
        namespace: "default".into(),
        name: "web".into(),
        selector: app("web"),
        allowed: 0,
    });
    costs_the_same(&cluster, 1.2);
}

#[test]
fn a_peak_on_running_nodes_is_played() {
    let test_env = TestEnv::new();
    let mut cluster = one_pod_on_each("plain", 6, &spec("web", 500));
    let quiet = cluster.state();
    for n in 0..6 {
        cluster.pod(&format!("peak-{n}"), Some(&format!("plain-{n}")), spec("peak", 3000));
    }
    let mut recorder = Recorder::of_shadow(&test_env, POOLS);
    recorder.see(0, quiet.clone()).see(5, cluster.state()).see(45, quiet.clone()).see(57, quiet);
    recorder.finish();

    assert_eq!(rows(&test_env)[0]["served"], 12);
    assert!(scenario(&test_env).contains("{at: 5s, event: pods, app: app-2, replicas: 6"));
}

#[test]
fn the_file_that_made_a_recording_gives_the_same_row_within_its_maximum() {
    let test_env = TestEnv::new();
    let mut cluster = Kube::default();
    for n in 0..12 {
        cluster.pod(&format!("web-{n}"), None, spec("web", 3000));
    }
    let four_offerings =
        "{kind: kubernetes, shadow: true, pools: {default: {provider: cloud, max: 3, requirements: [
        {key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge, m7i.xlarge]},
        {key: topology.kubernetes.io/zone, operator: In, values: [us-east-1a, us-east-1b]}]}}}";
    Recorder::of_shadow(&test_env, four_offerings).steady(300, &cluster.state());

    let mut rows = rows(&test_env);
    rows[1]["settings"] = rows[0]["settings"].clone();
    assert!(rows[0] == rows[1] && rows[0]["machines"] == 3, "{rows:?}");
    scenario(&test_env);
    assert_eq!(json(&test_env, "sim scenario.yaml")["score"]["machines"], 3);
}

fn cpus(count: i64) -> Resources {
    [("CPU", Quantity::units(count))].into_iter().collect()
}

/// A Ray cluster with one worker of 4 CPUs.
fn ray(used: i64, waiting: u64) -> WorkloadState {
    let worker = Node {
        id: "worker".into(),
        cloud: None,
        offering: Some("cpu".into()),
        head: false,
        status: if used > 0 { NodeStatus::Running } else { NodeStatus::Idle },
        idle: Millis(0),
        total: cpus(4),
        available: cpus(4 - used),
        labels: Default::default(),
        address: String::new(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    };
    let mut state = WorkloadState { nodes: vec![worker].into(), ..WorkloadState::default() };
    let shape = Shape { resources: cpus(1), selectors: Vec::new() };
    state.demand.tasks.extend((waiting > 0).then_some(Task { shape, count: waiting }));
    state
}

const RAY: &str = "{kind: ray, policy: {idle_timeout: 10s}, pools: {cpu: {provider: cloud, max: 1, resources: {CPU: 4}, price: 0.2}}}";

#[test]
fn ray_tasks_that_never_waited_are_kept_and_fit_smaller_nodes() {
    let test_env = TestEnv::new();
    let mut recorder = Recorder::of_shadow(&test_env, RAY);
    recorder.see(0, ray(0, 0)).see(60, ray(4, 0)).see(100, ray(0, 0)).see(400, ray(0, 0));
    recorder.finish();
    let text = scenario(&test_env);
    assert!(text.contains("{at: 1min, event: tasks, count: 4, shape: {CPU: 1}, lasts: 40s}"), "{text}");

    configure(
        &test_env,
        "ostler.yaml",
        &RAY.replace("cpu: {", "small: {").replace("max: 1", "max: 4").replace("CPU: 4", "CPU: 2"),
    );
    let small = &rows(&test_env)[1];
    assert!(small["served"] == 4 && small["waiting"] == 0 && small["machines"] == 2, "{small}");
}

#[test]
fn a_queue_of_ray_tasks_on_a_busy_node_keeps_their_lengths() {
    let test_env = TestEnv::new();
    let mut recorder = Recorder::of_shadow(&test_env, RAY);
    recorder.see(0, ray(0, 12)).see(1, ray(4, 8)).see(31, ray(4, 4)).see(61, ray(4, 0)).see(91, ray(0, 0));
    recorder.finish();
    let text = scenario(&test_env);
    assert_eq!(
        text.matches("{at: 0s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 30s}").count(),
        3,
        "{text}"
    );
    assert_eq!(text.matches("event:").count(), 3, "{text}");
}
