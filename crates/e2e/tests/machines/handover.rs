//! From a real Karpenter to Ostler and back, with the commands of docs/providers/karpenter.md as they are printed.

use crate::nodeclaims::{Cluster, KUBELETS};
use ostler_e2e::ostler_binary;
use ostler_provider_kwok::SITE;
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;
use tokio::process::Command;

const PAGE: &str = include_str!("../../../../docs/providers/karpenter.md");
const PATIENCE: Duration = Duration::from_secs(180);
/// The pods that the disruption budget keeps.
const AVAILABLE: usize = 2;
const WAY_BACK: &str = "`ostler handover --to-karpenter --keep-nodes`";

/// The commands under a heading of the page.
fn printed(heading: &str) -> Vec<&'static str> {
    let section = PAGE.split_once(&format!("# {heading}\n")).expect("the heading").1;
    let section = section.split("\n##").next().unwrap_or_default();
    section.split("```").filter_map(|block| block.strip_prefix("sh\n")).flat_map(str::lines).collect()
}

struct Shell<'a> {
    cluster: &'a Cluster,
    home: &'a Path,
}

impl Shell<'_> {
    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {line}")]).current_dir(self.home).kill_on_drop(true).env_clear();
        command.env("PATH", ostler_binary().parent().expect("a directory")).env("HOME", self.home);
        command.env("KUBECONFIG", self.cluster.lab.kubeconfig());
        command
    }

    async fn run(&self, line: &str, code: i32) -> String {
        let output = tokio::time::timeout(PATIENCE * 2, self.command(line).output()).await;
        let output = output
            .unwrap_or_else(|_| panic!("{line} does not end:\n{}", self.cluster.karpenter_log()))
            .expect("a shell");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}:\n{text}");
        text
    }

    async fn fails(&self, line: &str, parts: &[&str]) {
        let text = self.run(line, 1).await;
        assert!(parts.iter().all(|part| text.contains(part)), "{line} does not say {parts:?}:\n{text}");
    }

    fn kubectl(&self, arguments: &str) -> String {
        let output = self.cluster.lab.kubectl(&arguments.split(' ').collect::<Vec<_>>());
        assert!(output.status.success(), "kubectl {arguments}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    async fn until_ready(&self, replicas: usize) {
        wait_until("all pods are ready", PATIENCE, async || match ready(self.cluster).await {
            ready if ready == replicas => Ok(()),
            ready => Err(format!("{ready} of {replicas}:\n{}", self.cluster.karpenter_log())),
        })
        .await;
    }
}

async fn ready(cluster: &Cluster) -> usize {
    let pods = kube::Api::<k8s_openapi::api::core::v1::Pod>::namespaced(cluster.admin.clone(), "default");
    let pods = pods.list(&Default::default()).await.expect("the pods");
    let staying = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let conditions =
        staying.flat_map(|pod| pod.status.iter().flat_map(|status| status.conditions.iter().flatten()));
    conditions.filter(|one| one.type_ == "Ready" && one.status == "True").count()
}

fn node_pool(name: &str, mut spec: Value) -> Value {
    let one_of = |key: &str, value: &str| json!({"key": key, "operator": "In", "values": [value]});
    spec["template"] = json!({"metadata": {"labels": {(SITE): KUBELETS}}, "spec": {
        "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": "default"},
        "requirements": [one_of("node.kubernetes.io/instance-type", "c-4x-amd64-linux"), one_of("karpenter.sh/capacity-type", "on-demand")],
    }});
    json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}, "spec": spec})
}

/// A Deployment whose pods request nothing, in a namespace of which `ready` counts no pods.
fn small(name: &str, replicas: u32, annotations: Value, node_selector: Value) -> Value {
    let labels = json!({"app.kubernetes.io/name": name});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": "ostler"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels, "annotations": annotations},
            "spec": {"nodeSelector": node_selector, "containers": [{"name": "c", "image": "none"}]},
        }},
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_survives_the_way_there_and_back() {
    let (cluster, home) = (Cluster::new().await, tempfile::tempdir().expect("a directory"));
    let shell = Shell { cluster: &cluster, home: home.path() };
    std::fs::write(home.path().join("types.txt"), "c-4x-amd64-linux 4 8Gi 0.1\n").expect("a file");
    let disruption =
        json!({"consolidationPolicy": "WhenEmpty", "consolidateAfter": "1h", "budgets": [{"nodes": "20%"}]});
    cluster.apply(&node_pool(
        "general",
        json!({"limits": {"cpu": "40", "memory": "100Gi"}, "disruption": disruption}),
    ));
    cluster.apply(&node_pool("static", json!({"replicas": 0})));
    let labels = json!({"app": "web"});
    cluster.apply(&json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"replicas": 3, "selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels},
            "spec": {"containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": "1500m"}}}]},
        }},
    }));
    cluster.apply(&json!({
        "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web", "namespace": "default"},
        "spec": {"minAvailable": AVAILABLE, "selector": {"matchLabels": labels}},
    }));
    shell.until_ready(3).await;

    let budget_holds = async {
        loop {
            assert!(ready(&cluster).await >= AVAILABLE, "the disruption budget is broken");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = there_and_back(&shell) => {}
        () = budget_holds => {}
    }
}

async fn there_and_back(shell: &Shell<'_>) {
    let (file, claims) = (shell.home.join("ostler.yaml"), "get nodeclaims -o name -l");
    let (ours, theirs) = (format!("{claims} ostler.dev/pool"), format!("{claims} !ostler.dev/pool"));
    let settings = || {
        shell.kubectl("get nodepool general -o jsonpath={.spec}")
            + &shell.kubectl("get nodepool static -o jsonpath={.spec}")
    };
    let [convert, check, savings, run, there, back] =
        ["Convert", "Switch", "Go back"].map(printed).concat()[..]
    else {
        panic!("the page has other commands");
    };
    // This cloud is not AWS, so the page asks for its types.
    let convert = &convert.replace(" > ", " --instance-types types.txt > ");

    let consolidate = |policy: &str| {
        let patch = json!({"spec": {"disruption": {"consolidationPolicy": policy}}});
        shell.kubectl(&format!("patch nodepool general --type=merge -p {patch}"));
    };
    consolidate("WhenEmptyOrUnderutilized");
    // A NodePool that had no limits is restored with an empty set of them, so the comparison begins after one round.
    shell.run(&format!("{there} --keep-nodes"), 0).await;
    shell.run(&format!("{back} --keep-nodes"), 0).await;
    let before = settings();

    shell.run(convert, 0).await;
    shell.run(check, 0).await;
    let estimate = shell.run(savings, 0).await;
    assert!(estimate.contains("with Ostler 0.20 for 2 nodes"), "{estimate}");
    let converted = std::fs::read_to_string(&file).expect("a configuration");

    // Without Ostler, nobody would launch a node, so nothing changes.
    let pods = shell.kubectl("get pods -o name");
    shell.fails(&format!("{there} --timeout 1s"), &["no Ostler has answered"]).await;
    assert_eq!((shell.kubectl("get pods -o name"), settings()), (pods, before.clone()));

    assert!(shell.run(&format!("{there} --keep-nodes"), 0).await.contains(WAY_BACK));
    shell.run(convert, 0).await;
    assert_eq!(
        std::fs::read_to_string(&file).expect("a configuration"),
        converted,
        "stopped NodePools give the same"
    );

    std::fs::write(&file, converted + "api: {listen: '127.0.0.1:0'}\n").expect("a file");
    let mut ostler = shell.command(run).spawn().expect("Ostler starts");
    consolidate("WhenEmpty");
    shell.fails(there, &["NodePool general does not let pods be moved"]).await;
    consolidate("WhenEmptyOrUnderutilized");

    // Ostler's own pods are on Karpenter's nodes, since there are no others yet. They move despite their annotation.
    let until_all_run = "wait -n ostler deployment --all --for=condition=Available --timeout=180s";
    shell.cluster.apply(&small("ostler", 2, json!({"ostler.dev/do-not-disrupt": "true"}), json!({})));
    shell.kubectl(until_all_run);
    a_pod_that_is_not_created_again_stops_it(shell, there).await;

    // A pod that only Karpenter has nodes for keeps its node.
    shell.cluster.apply(&small("pinned", 1, json!({}), json!({"karpenter.sh/nodepool": "general"})));
    shell.kubectl(until_all_run);
    let pinned = "get pods -n ostler -o name -l app.kubernetes.io/name=pinned";
    let pod = shell.kubectl(pinned);
    shell.fails(there, &["retired, 1 left", "pod ostler/pinned-", "would get no node from Ostler"]).await;
    assert_eq!(shell.kubectl(pinned), pod);
    shell.kubectl("delete -n ostler deployment pinned --cascade=foreground");
    shell.run(there, 0).await;
    shell.kubectl("delete -n ostler deployment ostler --cascade=foreground");
    assert_eq!(shell.kubectl(&theirs), "");
    shell.kubectl("scale deployment web --replicas=5");
    shell.until_ready(5).await;
    assert!(shell.kubectl(&theirs).is_empty() && shell.kubectl(&ours).lines().count() >= 3);

    ostler.kill().await.expect("Ostler stops");
    shell.cluster.karpenter().kill();
    let pods = shell.kubectl("get pods -o name");
    shell.fails(&format!("{back} --timeout 1s"), &["Karpenter has not noticed"]).await;
    assert_eq!(shell.kubectl("get pods -o name"), pods);
    shell.cluster.karpenter().revive();
    shell.run(back, 0).await;
    shell.until_ready(5).await;
    assert_eq!((shell.kubectl(&ours), settings()), (String::new(), before));
}

/// The namespace has a Pod Security level that its running pods do not meet.
async fn a_pod_that_is_not_created_again_stops_it(shell: &Shell<'_>, there: &str) {
    shell.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
    let said = ["0 retired", "has not created its evicted pods again", WAY_BACK];
    shell.fails(&format!("{there} --timeout 5s"), &said).await;
    assert!(!shell.kubectl("get nodes").contains("SchedulingDisabled"));
    shell.fails(there, &["has only 2 of its 3 pods"]).await;
    shell.kubectl("label namespace default pod-security.kubernetes.io/enforce-");
    // A change makes the ReplicaSet try again without waiting for its back-off.
    shell.kubectl("annotate replicasets --all example.com/again=true");
    shell.until_ready(3).await;
}
