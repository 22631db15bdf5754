//! The newest Karpenter decides what a NodePool means. Each situation of `situations.yaml` runs twice in one cluster:
//! its NodePool `k-NAME` stays with Karpenter, and `o-NAME` is handed over to an Ostler that follows the NodePools.
//! `SITUATION=NAME` runs only one.

mod situation;

use crate::following::{FOLLOW, World, api, system_node};
use crate::machines::nodeclaims::Cluster;
use kube::ResourceExt;
use kube::api::{DynamicObject, Patch};
use ostler_migrate::karpenter::differences::DIFFERENCES;
use ostler_testkit::kube::{Controller, karpenter_crds};
use ostler_testkit::last_lines;
use serde_json::{Value, json};
use situation::{Outcome, RUN_LABEL, Situation, Step, TYPE_SUFFIX, Turn};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const FEATURE_GATES: &str = "StaticCapacity=true,NodeRepair=true,NodeOverlay=true";
/// The prices of Karpenter's simulated cloud.
const TYPES: &str = "c-4x-amd64-linux 4 8Gi 0.109\nc-8x-amd64-linux 8 16Gi 0.217\n\
                     s-4x-amd64-linux 4 16Gi 0.117\nm-4x-amd64-linux 4 32Gi 0.134\n";
/// A node counts as kept only if it stays this long. That is longer than any `expireAfter` of the table.
const OBSERVED_FOR: Duration = Duration::from_secs(120);
const PATIENCE: Duration = Duration::from_secs(420);

/// One situation under one autoscaler.
struct Run<'s> {
    situation: &'s Situation,
    is_ostlers: bool,
    name: String,
    /// The nodes at the time of the switch.
    old_nodes: BTreeSet<String>,
    seen_nodes: BTreeSet<String>,
}

impl<'s> Run<'s> {
    fn new(situation: &'s Situation, is_ostlers: bool) -> Self {
        let name = format!("{}-{}", if is_ostlers { "o" } else { "k" }, situation.name);
        Self { situation, is_ostlers, name, old_nodes: BTreeSet::new(), seen_nodes: BTreeSet::new() }
    }

    /// The NodePools of the run, by name.
    fn node_pools(&self) -> BTreeMap<String, Value> {
        let mut node_pools = BTreeMap::from([(self.name.clone(), self.situation.node_pool(&self.name))]);
        if self.situation.has_cheaper_node_pool {
            node_pools.insert(format!("{}-cheaper", self.name), Situation::default().node_pool(&self.name));
        }
        node_pools
    }

    async fn take_step(&self, world: &World, step: &Step, is_after_switch: bool) {
        if !step.node_pool.is_null() {
            world.apply(&self.name, json!({"kind": "NodePool", "spec": step.node_pool})).await;
        }
        if !step.budgets.is_null() {
            let mut patch = if self.is_ostlers && is_after_switch {
                json!({"metadata": {"annotations": {"ostler.dev/budgets": step.budgets.to_string()}}})
            } else {
                json!({"spec": {"disruption": {"budgets": step.budgets}}})
            };
            patch["kind"] = "NodePool".into();
            world.apply(&self.name, patch).await;
        }

        let nodes = api(&world.client, "Node");
        for node in &self.old_nodes {
            if !step.node.is_null() {
                nodes
                    .patch(node, &Default::default(), &Patch::Merge(&step.node))
                    .await
                    .expect("a valid patch");
            }
            if let Some(condition) = &step.condition {
                let now = k8s_openapi::jiff::Timestamp::now().to_string();
                let condition = json!({"type": condition, "status": "True", "reason": "Fault", "lastTransitionTime": now});
                let patch = Patch::Strategic(json!({"status": {"conditions": [condition]}}));
                nodes.patch_status(node, &Default::default(), &patch).await.expect("a valid status");
            }
        }

        for (name, app) in &step.apps {
            let exists = self.situation.apps.contains_key(name)
                || (is_after_switch && self.situation.before_switch.apps.contains_key(name));
            let object = if exists {
                json!({"kind": "Deployment", "spec": {"replicas": app.replicas}})
            } else {
                app.object(&self.name, name)
            };
            world.apply(&format!("{}-{name}", self.name), object).await;
        }
    }

    fn own<'o>(&self, objects: &'o [DynamicObject]) -> Vec<&'o DynamicObject> {
        objects.iter().filter(|object| object.labels().get(RUN_LABEL) == Some(&self.name)).collect()
    }

    fn observe(&mut self, pods: &[DynamicObject], nodes: &[DynamicObject]) -> Outcome {
        let pods = self.own(pods);
        let in_phase = |phase: &str| pods.iter().filter(|pod| pod.data["status"]["phase"] == phase).count();

        let nodes = self.own(nodes);
        self.seen_nodes.extend(nodes.iter().map(|node| node.name_any()));
        let new_nodes = nodes.iter().filter(|node| !self.old_nodes.contains(&node.name_any()));
        let mut new: Vec<String> = new_nodes
            .map(|node| node.labels()[ostler_model::kube::INSTANCE_TYPE].replace(TYPE_SUFFIX, ""))
            .collect();
        new.sort();

        Outcome {
            running: Some(in_phase("Running")),
            pending: Some(in_phase("Pending")),
            kept: Some(nodes.len() - new.len()),
            new: Some(new),
            has_removed: Some(nodes.len() < self.seen_nodes.len()),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_situation_ends_as_the_table_says() {
    let mut situations = Situation::all();
    situations.retain(|situation| situation.not_run.is_none());
    if let Ok(name) = std::env::var("SITUATION") {
        situations.retain(|situation| situation.name == name);
    }
    let mut runs: Vec<Run<'_>> = situations
        .iter()
        .flat_map(|situation| [false, true].map(|is_ostlers| Run::new(situation, is_ostlers)))
        .collect();

    let cluster = Cluster::with(async |lab| Controller::newest_karpenter(lab, FEATURE_GATES).await).await;
    let account = cluster.lab.kubeconfig_of("ostler", "ostler").await;
    let mut world = World::new(cluster.lab.kubeconfig(), &account).await;
    launch_first_nodes(&world, &mut runs).await;
    take_steps_before_switch(&world, &runs).await;

    start_ostler(&mut world, &runs).await;
    let ostlers = runs.iter().filter(|run| run.is_ostlers && !run.situation.is_static());
    let names = Vec::from_iter(ostlers.flat_map(|run| run.node_pools().into_keys())).join(" ");
    let (is_done, dry_run) =
        world.run(&format!("handover --from-karpenter --in-place --dry-run {names}")).await;
    assert!(is_done, "{dry_run}\n{}", world.report().await);
    check_differences(&runs, &dry_run, &world.status().await);
    world.hand_over(&names).await;

    runs.sort_by_key(|run| run.situation.turn());
    for turn in [Turn::NewPods, Turn::Others, Turn::Spot] {
        let start = runs.partition_point(|run| run.situation.turn() < turn);
        let end = runs.partition_point(|run| run.situation.turn() <= turn);
        take_last_steps(&world, &runs[start..end]).await;

        let least_time = if turn == Turn::Spot { OBSERVED_FOR } else { Duration::ZERO };
        wait_for_outcomes(&cluster, &world, &mut runs[..end], least_time).await;
    }
}

/// Does what the situations say happens before the switch, and waits until the new pods run.
async fn take_steps_before_switch(world: &World, runs: &[Run<'_>]) {
    for run in runs {
        run.take_step(world, &run.situation.before_switch, false).await;
    }
    let apps = runs.iter().flat_map(|run| run.situation.apps_at_switch().into_values());
    wait_for_running_pods(world, apps.map(|app| app.replicas).sum()).await;
}

/// Does what the situations say happens after the switch.
async fn take_last_steps(world: &World, runs: &[Run<'_>]) {
    // Ostler sees an edit within seconds. Until then, a new pod could get a node with the old settings.
    for run in runs {
        let edit = Step { apps: BTreeMap::new(), ..run.situation.then.clone() };
        run.take_step(world, &edit, true).await;
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    for run in runs {
        run.take_step(world, &Step { apps: run.situation.then.apps.clone(), ..Step::default() }, true).await;
    }
}

/// Creates all NodePools and apps, and waits until Karpenter has launched their nodes.
async fn launch_first_nodes(world: &World, runs: &mut [Run<'_>]) {
    // On a real cloud, a node registers long after its machine is known. Without the delay it can come first.
    world.apply("default", json!({"kind": "KWOKNodeClass", "spec": {"nodeRegistrationDelay": "10s"}})).await;
    world.apply("system", system_node()).await;
    world
        .apply(
            "expendable",
            json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": -100}),
        )
        .await;

    // Karpenter runs outside of this cluster. The pod stands for it, and only shows its feature gates.
    let container = json!({"name": "controller", "image": "none", "env": [{"name": "FEATURE_GATES", "value": FEATURE_GATES}]});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"labels": {"app.kubernetes.io/name": "karpenter"}},
        "spec": {"containers": [container], "nodeName": "system"},
    });
    world.apply("karpenter", pod).await;

    // The pods come first, so that Karpenter packs those of a situation together.
    for run in runs.iter() {
        for (name, app) in &run.situation.apps {
            world.apply(&format!("{}-{name}", run.name), app.object(&run.name, name)).await;
        }
    }
    let pod_count: usize =
        runs.iter().flat_map(|run| run.situation.apps.values()).map(|app| app.replicas).sum();
    world.until("all pods exist", async || world.list("Pod", RUN_LABEL).await.len() == pod_count).await;

    for run in runs.iter() {
        if let Some(overlay) = run.situation.overlay(&run.name) {
            world.apply(&run.name, overlay).await;
        }
        for (name, node_pool) in run.node_pools() {
            world.apply(&name, node_pool).await;
        }
    }
    wait_for_running_pods(world, pod_count).await;

    let nodes = world.list("Node", RUN_LABEL).await;
    for run in runs {
        run.old_nodes = run.own(&nodes).iter().map(|node| node.name_any()).collect();
    }
}

async fn wait_for_running_pods(world: &World, count: usize) {
    let all_run = async || {
        let pods = world.list("Pod", RUN_LABEL).await;
        pods.len() == count && pods.iter().all(|pod| pod.data["status"]["phase"] == "Running")
    };
    world.until("all pods run", all_run).await;
}

async fn start_ostler(world: &mut World, runs: &[Run<'_>]) {
    let mut pools = json!({});
    for run in runs.iter().filter(|run| run.is_ostlers) {
        // A situation with the default waits must be seen before those end, however slow this machine is.
        let unneeded = if run.situation.has_default_waits { "15min" } else { "5s" };
        pools[&run.name] = json!({"scale_down": {"unneeded": unneeded}});
    }
    world.write("types.txt", TYPES);
    world.configure(&format!(
        "{FOLLOW}, repair: {{after: 10s}}, scale_down: {{delay_after_add: 0s}}, pools: {pools}"
    ));
    world.restart().await;
    world
        .until("Ostler follows the NodePools", async || world.status().await.contains("Differences from"))
        .await;
}

/// Checks that each difference is shown for its situation. One that a setting causes must be shown for no other.
fn check_differences(runs: &[Run<'_>], dry_run: &str, status: &str) {
    for difference in DIFFERENCES {
        let has_it =
            |run: &&Run<'_>| run.is_ostlers && run.situation.difference.as_deref() == Some(difference.id);
        let Some(run) = runs.iter().find(has_it) else { continue };

        // A dry run names the static NodePools in a section of their own.
        for output in if run.situation.is_static() { vec![status] } else { vec![status, dry_run] } {
            let line = output.lines().find_map(|line| line.strip_suffix(&format!(": {}", difference.text())));
            let line = line.unwrap_or_else(|| panic!("{} is not shown:\n{output}", difference.id));
            let named: Vec<&str> = line.split([' ', ',']).filter(|word| word.starts_with("o-")).collect();
            assert!(difference.is_general || named == [&run.name], "{line}");
        }
    }
}

/// Waits until all runs have their outcome at once, and for at least `least_time`.
async fn wait_for_outcomes(cluster: &Cluster, world: &World, runs: &mut [Run<'_>], least_time: Duration) {
    let began = Instant::now();
    loop {
        let pods = world.list("Pod", RUN_LABEL).await;
        let nodes = world.list("Node", RUN_LABEL).await;

        let mut unmet = Vec::new();
        for run in runs.iter_mut() {
            let seen = run.observe(&pods, &nodes);
            let expected = run.situation.expected(run.is_ostlers);
            if !seen.meets(expected) {
                let count = run.old_nodes.len();
                let problem = format!("{seen:?}, but expected {expected:?} (nodes at the switch: {count})");
                unmet.push((run.name.clone(), problem));
            }
        }

        if unmet.is_empty() && began.elapsed() > least_time {
            return;
        }
        if began.elapsed() > PATIENCE {
            panic!("{}\n\n{}", describe_failures(cluster, &unmet), world.report().await);
        }
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
}

/// A line with each run's name and problem, followed by the last lines of Karpenter's log about each of those runs.
/// The summary of a test run shows only the first lines of a failure.
fn describe_failures(cluster: &Cluster, unmet: &[(String, String)]) -> String {
    let log = cluster.karpenter().log();
    let mut text = String::new();
    for (name, problem) in unmet {
        text += &format!("{name}: {problem}\n");
    }
    for (name, _) in unmet {
        let own_lines =
            log.lines().filter(|line| line.contains(&format!("\"NodeClaim\":{{\"name\":\"{name}-")));
        text += &format!("\nKarpenter about {name}:\n{}\n", last_lines(own_lines, 20));
    }
    text
}

#[test]
fn the_table_has_every_field_of_the_newest_crd() {
    let text =
        std::fs::read_to_string(karpenter_crds().join("newest/karpenter.sh_nodepools.yaml")).expect("a CRD");
    let crd: Value = serde_saphyr::from_str(&text).expect("valid YAML");

    let mut in_crd = BTreeSet::new();
    for version in crd["spec"]["versions"].as_array().expect("versions") {
        add_leaves(&version["schema"]["openAPIV3Schema"]["properties"]["spec"], "", &mut in_crd);
    }
    let in_table: BTreeSet<String> =
        Situation::all().into_iter().flat_map(|situation| situation.fields).collect();
    assert_eq!(in_crd, in_table);
}

/// Adds the paths of all fields of a schema that have no fields of their own. A list counts as its item.
fn add_leaves(schema: &Value, path: &str, leaves: &mut BTreeSet<String>) {
    let schema = schema.get("items").unwrap_or(schema);
    let Some(properties) = schema["properties"].as_object() else {
        leaves.insert(path.trim_start_matches('.').to_owned());
        return;
    };
    for (name, field) in properties {
        add_leaves(field, &format!("{path}.{name}"), leaves);
    }
}
