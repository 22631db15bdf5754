//! Runs the files of `scenarios/drains` on the control plane. Each must have the same evictions and the same end as in the
//! simulator. An event follows as soon as the one before it has had its effect, so a slow host changes nothing.

use super::admission::apply_policy;
use super::fixture::{PATIENCE, World};
use super::invariant_checker::{Seen, is_marked, node_of};
use super::objects::{Deployment, Pool, budget};
use kube::ResourceExt;
use ostler_e2e::ostler_binary;
use ostler_testkit::kube::wait_until;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

/// No eviction may be sent later than this after Ostler has seen a veto.
const VETO_WITHIN: Duration = Duration::from_secs(2);

struct Run {
    world: World,
    config: Value,
    /// The ReplicaSets and Jobs, by app.
    apps: BTreeMap<String, Value>,
    /// The evictions of earlier scenarios.
    earlier: u64,
}

#[tokio::test(flavor = "multi_thread")]
async fn drains_end_as_in_the_simulator() {
    let files: Vec<_> =
        std::fs::read_dir(project("scenarios/drains")).expect("the folder").flatten().collect();
    assert!(files.len() > 10);

    for file in files.iter().map(std::fs::DirEntry::path) {
        let output = Command::new(ostler_binary()).args(["sim", "--format=json"]).arg(&file).output();
        let simulated: Value = serde_json::from_slice(&output.expect("ostler runs").stdout).expect("JSON");
        assert_eq!(simulated["passed"], true, "{simulated}");

        let scenario: Value =
            serde_saphyr::from_str(&std::fs::read_to_string(&file).expect("a file")).expect("YAML");
        let mut run = Run::start(&scenario["workloads"]["prod"]).await;
        run.world.say(&file.display().to_string());
        for event in scenario["timeline"].as_array().expect("a timeline") {
            match event["event"].as_str() {
                Some("pods") => run.change_app(event).await,
                Some("operator") => run.veto(event["action"].as_str().expect("an action")).await,
                other => panic!("{other:?} cannot happen here"),
            }
        }

        let evictions = simulated["score"]["evictions"].as_u64().expect("a number");
        run.expect_end(evictions, &scenario["expect"]["machines"]["general"]).await;
    }
}

impl Run {
    async fn start(workload: &Value) -> Self {
        // With this template, each pod takes its whole grace period to stop.
        let pools = [Pool::of("general", 2).with("template", json!({"boot": "1s", "stop": "1h"}))];
        let mut world = World::without_ostler(&pools).await;

        let mut config =
            world.config(&pools, json!({"scale_down": workload["scale_down"], "drain": workload["drain"]}));
        std::fs::write(world.ostler.path("admin-token"), "the-token-of-the-admin").expect("a file");
        config["api"]["admin_token_file"] = json!(world.ostler.path("admin-token"));
        world.ostler.configure(config.clone());
        world.start();
        Self { earlier: evictions(&world), world, config, apps: BTreeMap::new() }
    }

    async fn change_app(&mut self, event: &Value) {
        let app = event["app"].as_str().expect("an app");
        let object = self.apps.entry(app.to_owned()).or_insert_with(|| controller(app, event));
        object["spec"][if event["job"] == true { "parallelism" } else { "replicas" }] =
            event["replicas"].clone();
        if event["node_name"] == true {
            object["spec"]["template"]["spec"]["nodeName"] =
                self.world.see(|seen| json!(node_of(seen.app(app)[0])));
        }

        if event["stuck"] == true {
            keep_pods_from_ending(&mut self.world).await;
        }

        // The budget comes first, so that the pod is never without it.
        if let Some(least) = event["min_available"].as_u64() {
            self.world.apply(budget(app, least as u32)).await;
        }
        self.world.apply(object.clone()).await;
        self.world.until(app, |seen| event["replicas"] == seen.running(app)).await;
        if event["replicas"] == 0 {
            let has_begun =
                async || if evictions(&self.world) > self.earlier { Ok(()) } else { Err(String::new()) };
            wait_until("the first eviction", PATIENCE, has_begun).await;
        }
    }

    async fn veto(&mut self, action: &str) {
        let node = self
            .world
            .see(|seen| seen.nodes.values().find(|node| is_marked(node)).map(ResourceExt::name_any));
        let node = node.expect("a node is being drained");
        match action {
            "pause" => self.act("pause", "paused"),
            "pause_disruption" => self.act("pause --only-disruption", "paused"),
            "protect" => self.act(&format!("protect {node}"), "protected"),
            "annotate" => self.kubectl(&["annotate", "node", &node, "ostler.dev/do-not-disrupt=true"]),
            "disable_scale_down" => self.reload("enabled", json!(false)).await,
            "zero_budget" => self.reload("budgets", json!({"stop": {"nodes": 0}})).await,
            other => panic!("{other} is no veto"),
        }

        // The next pod is due as soon as this one is gone.
        tokio::time::sleep(VETO_WITHIN).await;
        let on_it = format!("--field-selector=spec.nodeName={node}");
        self.kubectl(&["delete", "pods", "--selector=app=worker", &on_it, "--force"]);
    }

    fn act(&self, command: &str, answer: &str) {
        let token = self.world.ostler.path("admin-token");
        let said = self.world.ostler.says(&format!("{command} --token-file {}", token.display()));
        assert!(said.contains(answer), "{command}: {said}");
    }

    async fn reload(&mut self, setting: &str, value: Value) {
        self.config["workloads"]["prod"]["scale_down"][setting] = value;
        self.world.ostler.configure(self.config.clone());
        self.world.ostler.until_said("configuration reloaded").await;
    }

    fn kubectl(&self, arguments: &[&str]) {
        let output = self.world.lab.kubectl(&[&["--namespace", &self.world.namespace], arguments].concat());
        assert!(output.status.success(), "{output:?}");
    }

    async fn expect_end(mut self, simulated: u64, nodes: &Value) {
        let has_ended = |seen: &Seen| *nodes == seen.nodes.len() && !seen.nodes.values().any(is_marked);
        self.world.until("the drain has ended", has_ended).await;
        self.world.throughout(Duration::from_secs(3), "no other begins", has_ended).await;
        assert_eq!(evictions(&self.world) - self.earlier, simulated, "{}", self.world.report());

        // The finalizers of stuck pods would keep the namespace.
        self.world.kill();
        self.kubectl(&["delete", "replicasets", "--all"]);
        let pods = self.world.see(|seen| seen.pods.values().cloned().collect::<Vec<_>>());
        for pod in pods.iter().filter(|pod| pod.finalizers() == ["example.com/stuck"]) {
            self.kubectl(&[
                "patch",
                "pod",
                &pod.name_any(),
                "--type=merge",
                r#"--patch={"metadata":{"finalizers":null}}"#,
            ]);
        }
    }
}

/// The evictions that the API server has accepted, by its own count.
fn evictions(world: &World) -> u64 {
    let output = world.lab.kubectl(&["get", "--raw", "/metrics"]);
    assert!(output.status.success(), "{output:?}");
    let metrics = String::from_utf8_lossy(&output.stdout);
    let accepted = metrics.lines().filter(|line| line.starts_with(r#"apiserver_request_total{code="201""#));
    let counts = accepted
        .filter(|line| line.contains(r#"subresource="eviction""#))
        .filter_map(|line| line.rsplit(' ').next());
    counts.map(|count| count.parse::<u64>().expect("a count")).sum()
}

/// The simulated kubelet reports the end of a pod with a finalizer before it deletes the pod. This refuses that report.
async fn keep_pods_from_ending(world: &mut World) {
    let rule = json!({"validations": [{"expression": "object.status.phase != 'Failed'"}]});
    apply_policy(world, "Validating", "pods/status", rule).await;
}

/// A ReplicaSet leaves its running pods alone when its template changes, as the event `pods` does.
fn controller(app: &str, event: &Value) -> Value {
    let grace: u64 =
        event["grace_period"].as_str().unwrap_or("0s").trim_end_matches('s').parse().expect("seconds");
    let mut object = Deployment::of(app, 0, "0").with("terminationGracePeriodSeconds", json!(grace)).object();
    object["kind"] = json!("ReplicaSet");

    let pod = &mut object["spec"]["template"];
    pod["spec"]["containers"][0]["resources"]["requests"] = event["requests"].clone();
    if let Some(taint) = event["tolerations"][0].as_str() {
        let parts: Vec<&str> = taint.split(['=', ':']).collect();
        pod["spec"]["tolerations"] = json!([{"key": parts[0], "value": parts[1], "effect": parts[2]}]);
    }
    if event["tolerates_all"] == true {
        pod["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    }
    if event["stuck"] == true {
        pod["metadata"]["finalizers"] = json!(["example.com/stuck"]);
    }
    if event["job"] == true {
        pod["spec"]["restartPolicy"] = json!("Never");
        return json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": app}, "spec": {"template": pod}});
    }
    object
}
