//! From a real Karpenter to Ostler and back without an eviction, with a converted file.
//! `make bench-handover` runs this with more `NODES`.

use super::handover::{RUN, node_pool};
use super::nodeclaims::Cluster;
use super::shell::Shell;
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tokio::process::Child;

const OURS: &str = "nodeclaims -l ostler.dev/pool";
const TEAM: &str = "example.com/team";
const GOAL: Duration = Duration::from_secs(60);
/// The exit code of a command that the API server has failed.
const FAILED: i32 = 3;

struct Switch<'a> {
    cluster: &'a Cluster,
    shell: Shell<'a>,
    nodes: usize,
    converted: String,
    there: &'static str,
    back: &'static str,
}

fn general() -> Value {
    let mut pool = node_pool(
        "general",
        json!({"limits": {"cpu": "4000"}, "disruption": {"consolidateAfter": "0s", "budgets": [{"nodes": "100%"}]}}),
    );
    let requirements = pool["spec"]["template"]["spec"]["requirements"].as_array_mut().expect("requirements");
    requirements.push(json!({"key": TEAM, "operator": "Exists"}));
    pool
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_change_hands_without_an_eviction() {
    let cluster = Cluster::new().await;
    let switch = Switch::under_karpenter(&cluster).await;

    let before = switch.harm();
    switch.is_refused_without_permissions_or_ostler().await;
    switch.a_takeover_that_stops_halfway_is_reversed().await;
    switch.nodes_that_do_not_fit_are_kept().await;
    let ostler = switch.take_over().await;
    assert_eq!(switch.harm(), before);

    switch.grow_and_shrink().await;
    switch.gitops_is_noticed().await;

    let before = switch.harm();
    switch.go_back(ostler).await;
    assert_eq!(switch.harm(), before);

    // Karpenter could otherwise move a pod onto this node, and remove another one.
    switch.shell.kubectl(&format!("cordon -l {TEAM}=red"));
    switch.shell.kubectl("delete deployment red");
    switch
        .shell
        .until("Karpenter removes a node of Ostler's", || {
            switch.shell.get(&format!("nodes -l {TEAM}=red")).is_empty()
        })
        .await;
    switch.adopted_nodes_outlive_their_node_pool().await;
}

impl<'a> Switch<'a> {
    async fn under_karpenter(cluster: &'a Cluster) -> Self {
        let nodes = std::env::var("NODES").map_or(3, |count| count.parse().expect("NODES is a number"));
        let (there, back) =
            ("ostler handover --from-karpenter --in-place", "ostler handover --to-karpenter --in-place");
        let mut switch =
            Self { cluster, shell: Shell::new(&cluster.lab), nodes, converted: String::new(), there, back };

        let shell = &switch.shell;
        shell.apply(&general());
        shell.apply(&node_pool("static", json!({"replicas": 1})));
        switch.deploy("web", nodes, &json!({}));
        shell.until("no node is spare", || shell.get("nodeclaims").len() == nodes + 1).await;
        shell.kubectl("wait --for=condition=Ready --timeout=180s nodeclaims --all");

        let names = shell.kubectl("get nodes -o name -l karpenter.sh/nodepool=general");
        for (node, protection) in names.lines().zip(["do-not-disrupt", "do-not-repair"]) {
            shell.kubectl(&format!("annotate {node} karpenter.sh/{protection}=true"));
        }

        shell.write("types.txt", "c-4x-amd64-linux 4 8Gi 0.1\nc-8x-amd64-linux 8 16Gi 0.2\n");
        shell.run("ostler init --from-karpenter --instance-types types.txt > ostler.yaml", 0, &[]).await;
        switch.converted = shell
            .read("ostler.yaml")
            .replace(
                "kind: kubernetes\n",
                "kind: kubernetes\n    drain: {load_balancers: 0s}\n    node_settle: 2s\n",
            )
            .replace("      local_storage:", "      empty: 2s\n      local_storage:")
            .replace("{budgets:", "{empty: 2s, budgets:");
        switch
    }

    /// Each pod fills a node of the NodePool `general`.
    fn deploy(&self, app: &str, replicas: usize, selector: &Value) {
        let (labels, mut selector) = (json!({"app": app}), selector.clone());
        selector["karpenter.sh/nodepool"] = "general".into();
        self.shell.apply(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app},
            "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
                "nodeSelector": selector, "containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": "3"}}}],
            }}},
        }));
        self.shell.kubectl(&format!("rollout status --timeout=600s deployment/{app}"));
    }

    /// The API server's counts of evictions and of deleted nodes and claims, and which pods and nodes there are.
    fn harm(&self) -> (Vec<String>, String) {
        let is_harm = |line: &&str| {
            line.contains("\"eviction\"")
                || line.contains("verb=\"DELETE\"") && line.contains("resource=\"node")
        };
        let metrics = self.shell.kubectl("get --raw /metrics");
        let counts =
            metrics.lines().filter(|line| line.starts_with("apiserver_request_total")).filter(is_harm);
        (counts.map(str::to_owned).collect(), self.shell.kubectl("get pods,nodes,nodeclaims -o name"))
    }

    /// All that a handover changes, apart from the label that stays.
    fn metadata(&self) -> Vec<Value> {
        let essence = |mut object: Value| {
            let metadata = &mut object["metadata"];
            metadata["labels"].as_object_mut().map(|labels| labels.remove("ostler.dev/nodepool"));
            json!([
                (["labels", "annotations", "ownerReferences"].map(|key| metadata[key].take())),
                object["spec"]
            ])
        };
        self.shell.get("nodepools,nodeclaims,nodes").into_iter().map(essence).collect()
    }

    async fn start(&self, configuration: &str) -> Child {
        self.shell.start(RUN, configuration).await
    }

    /// Runs a handover that ends at its first write to this resource, as if it had been killed there.
    async fn stop_at(&self, resource: &str, line: &str) {
        // The handover's own dry run must pass. The one that probes the policy, on the NodePool `static`, must not.
        let exception = "request.dryRun && object.metadata.name == 'general'";
        self.refuse_writes(resource, exception, line, "Repeat the command").await;
    }

    /// Runs a handover whose writes to this resource are refused, unless the CEL expression `exception` is true.
    /// The command must fail, and print `advice`.
    async fn refuse_writes(&self, resource: &str, exception: &str, line: &str, advice: &str) {
        let is_marked = |object: &str| {
            format!(
                "({object}.metadata.?annotations['ostler-pool'].hasValue() || {object}.metadata.?annotations['ostler.dev/limits'].hasValue())"
            )
        };
        let rule = json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE"], "resources": [resource]});
        let object = |kind: &str, spec: Value| json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": {"name": "stop"}, "spec": spec});
        let unchanged = json!([{"expression": format!("{exception} || {} == {}", is_marked("object"), is_marked("oldObject")), "message": "stop here"}]);
        self.shell.apply(&object(
            "ValidatingAdmissionPolicy",
            json!({"matchConstraints": {"resourceRules": [rule]}, "validations": unchanged}),
        ));
        self.shell.apply(&object(
            "ValidatingAdmissionPolicyBinding",
            json!({"policyName": "stop", "validationActions": ["Deny"]}),
        ));

        let of_static =
            if resource == "nodepools" { "static" } else { "--selector=karpenter.sh/nodepool=static" };
        let is_allowed = || {
            self.cluster
                .lab
                .kubectl(&["annotate", "--dry-run=server", resource, of_static, "ostler-pool=x"])
                .status
                .success()
        };
        self.shell.until("the policy applies", || !is_allowed()).await;

        self.shell.run(line, FAILED, &["stop here", advice]).await;
        self.shell.kubectl("delete validatingadmissionpolicybinding,validatingadmissionpolicy stop");
        self.shell.until("the policy is gone", is_allowed).await;
    }

    #[allow(clippy::print_stdout, reason = "this is the benchmark's result")]
    async fn timed(&self, line: &str, parts: &[&str]) {
        let began = Instant::now();
        self.shell.run(line, 0, parts).await;

        println!("{line} took {:.1?} for about {} nodes", began.elapsed(), self.nodes);
        assert!(std::env::var("NODES").is_err() || began.elapsed() < GOAL);
    }

    async fn is_refused_without_permissions_or_ostler(&self) {
        let before = self.metadata();
        let weak = self.cluster.lab.kubeconfig_of("ostler", "ostler").await;

        self.shell
            .run(
                &format!("{} --kubeconfig {}", self.there, weak.display()),
                FAILED,
                &["patch nodepools", "patch nodeclaims"],
            )
            .await;
        self.shell
            .run(
                &format!("{} --timeout 1s", self.there),
                1,
                &["no Ostler has answered", "Nothing was changed"],
            )
            .await;
        assert_eq!(self.metadata(), before);
    }

    async fn a_takeover_that_stops_halfway_is_reversed(&self) {
        let before = self.metadata();
        let mut ostler = self.start(&self.converted).await;

        let shown = [
            "as general/c-4x-amd64-linux-on-demand",
            "stay with Karpenter:\n  static",
            "in 719 hours",
            "protected by",
            "No node is due",
        ];
        self.shell.run(&format!("{} --dry-run", self.there), 0, &shown).await;
        self.shell.run(&format!("{} --timeout 1s", self.back), 1, &["stop it first"]).await;
        assert_eq!(self.metadata(), before);

        self.refuse_writes("nodepools", "false", self.there, "Nothing was changed").await;
        assert_eq!(self.metadata(), before);

        self.stop_at("nodes", self.there).await;
        self.stop_at("nodeclaims", self.there).await;
        self.stop_at("nodepools", self.there).await;
        assert_eq!(self.shell.get(OURS).len(), self.nodes);
        ostler.kill().await.expect("Ostler stops");
        self.shell.run(self.back, 0, &[]).await;
        assert_eq!(self.metadata(), before);
    }

    async fn nodes_that_do_not_fit_are_kept(&self) {
        let mut ostler = self.start(&self.converted.replace("values: [c-4x", "values: [c-8x")).await;
        self.shell.run(self.there, 1, &["Handed 0 nodes", "no offering has its type (c-4x"]).await;
        self.shell.until_status_has(&format!("no autoscaler removes the {} nodes", self.nodes)).await;
        ostler.kill().await.expect("Ostler stops");

        let mut ostler = self.start(&self.converted.replace("max: 1000", "max: 1")).await;
        self.shell.run(self.there, 1, &["Handed 1 node ", "would exceed `max` of pool general"]).await;
        ostler.kill().await.expect("Ostler stops");
    }

    async fn take_over(&self) -> Child {
        let ostler = self.start(&self.converted).await;
        self.stop_at("nodeclaims", self.there).await;
        self.timed(self.there, &["0 left"]).await;
        self.until_managed(self.nodes).await;

        let annotated = |key: &str| {
            self.shell
                .get("nodes")
                .iter()
                .filter(|node| node["metadata"]["annotations"][key] == "true")
                .count()
        };
        let protections =
            ["karpenter.sh/do-not-disrupt", "karpenter.sh/do-not-repair", "ostler.dev/do-not-disrupt"];
        assert_eq!(protections.map(annotated), [self.nodes, self.nodes, 2]);
        self.shell.until_status_has("while Karpenter runs the static NodePool").await;
        ostler
    }

    async fn until_managed(&self, nodes: usize) {
        let running = || {
            let status: Value = serde_json::from_str(&self.shell.fetch("/api/v1/status")).unwrap_or_default();
            status["workloads"][0]["report"]["instances"]
                .as_array()
                .into_iter()
                .flatten()
                .filter(|one| one["state"] == "running")
                .count()
        };
        self.shell
            .until(&format!("Ostler manages {nodes} nodes"), || {
                running() == nodes && self.shell.get(OURS).len() == nodes
            })
            .await;
    }

    async fn grow_and_shrink(&self) {
        self.deploy("red", 1, &json!({TEAM: "red"}));
        self.deploy("web", self.nodes + 1, &json!({}));
        self.until_managed(self.nodes + 2).await;

        let nodes = self.shell.get("nodes -l ostler.dev/pool");
        let is_adopted = |node: &Value| {
            node["metadata"]["annotations"]["ostler.dev/machine"]
                .as_str()
                .is_some_and(|claim| claim.starts_with("general-"))
        };
        let free = nodes.iter().find(|node| {
            is_adopted(node) && node["metadata"]["annotations"]["ostler.dev/do-not-disrupt"].is_null()
        });
        let free = free.expect("an adopted node")["metadata"]["name"].as_str().expect("a name");

        self.shell.kubectl(&format!("annotate pods --field-selector spec.nodeName={free} --overwrite controller.kubernetes.io/pod-deletion-cost=-1000"));
        self.deploy("web", self.nodes, &json!({}));
        self.until_managed(self.nodes + 1).await;
    }

    async fn gitops_is_noticed(&self) {
        let is_alarming = || self.shell.fetch("/metrics").contains("ostler_notice{code=\"OSTLER-P627\"} 1");
        self.shell.until("the NodePool counts as stopped", || !is_alarming()).await;

        self.shell.apply(&general());
        self.shell.until("the alert's metric", is_alarming).await;
        self.shell.until_status_has("NodePool general is not stopped").await;
        self.shell.run("ostler check --live ostler.yaml", 0, &["NodePool general is not stopped"]).await;
        self.shell.run(self.there, 0, &["Handed 0 nodes"]).await;
    }

    async fn go_back(&self, mut ostler: Child) {
        ostler.kill().await.expect("Ostler stops");
        self.stop_at("nodes", self.back).await;

        let mut ostler = self.start(&self.converted).await;
        self.shell.run(self.there, 0, &[]).await;
        self.until_managed(self.nodes + 1).await;
        ostler.kill().await.expect("Ostler stops");

        // This is what an Ostler leaves that is killed during a drain.
        self.shell.kubectl(&format!("taint nodes -l {TEAM}=red ostler.dev/drain=idle:NoSchedule"));
        self.shell.kubectl(&format!(
            "label nodes -l {TEAM}=red node.kubernetes.io/exclude-from-external-load-balancers=ostler"
        ));
        self.timed(self.back, &["0 left", "never expire"]).await;

        let all = self.shell.kubectl("get nodes,nodeclaims,pods -o yaml");
        for mark in [
            "Drifted",
            "ostler-site",
            "ostler.dev/drain",
            "ostler.dev/closed",
            "ostler.dev/deletion-cost",
            "load-balancers",
        ] {
            assert!(!all.contains(mark), "{mark} is in\n{all}");
        }
        assert_eq!(
            ["do-not-disrupt", "do-not-repair"].map(|protection| all.matches(protection).count()),
            [1, 1]
        );
    }

    async fn adopted_nodes_outlive_their_node_pool(&self) {
        let _ostler = self.start(&self.converted).await;
        self.shell.run(self.there, 0, &[]).await;
        let pods = self.shell.kubectl("get pods -o name");

        self.shell.kubectl("delete nodepool general --cascade=foreground --timeout=180s");
        self.shell.until_status_has("NodePool general does not exist").await;
        assert_eq!(self.shell.kubectl("get pods -o name"), pods);
    }
}
