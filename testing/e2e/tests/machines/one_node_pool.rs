//! A real Karpenter and Ostler share a cluster, each with NodePools of its own. Then Ostler leaves, against several obstacles.

use super::handover::node_pool;
use super::nodeclaims::Cluster;
use super::shell::Shell;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::process::Child;

const THERE: &str = "ostler handover --from-karpenter --in-place";
const BACK: &str = "ostler handover --to-karpenter --in-place";
const NODE_POOL: &str = "karpenter.sh/nodepool";

#[tokio::test(flavor = "multi_thread")]
async fn node_pools_change_hands_one_at_a_time() {
    let cluster = Cluster::new().await;
    let shell = &Shell::new(&cluster.lab);
    let converted = under_karpenter(shell).await;
    let pods = shell.kubectl("get pods -o name");

    a_shadow_answers_only_a_dry_run(shell, &converted).await;
    let ostler = shell.start("ostler run -f ostler.yaml", &converted).await;
    only_node_pools_with_a_pool_are_stopped(shell).await;
    one_node_pool_goes_back_while_ostler_runs(shell).await;
    the_way_back_waits_for_ostler_and_needs_no_pod_webhook(shell, ostler).await;
    the_way_back_fails_while_a_node_pool_is_stopped(shell).await;

    let now = shell.kubectl("get pods -o name");
    assert!(pods.lines().all(|pod| now.contains(pod)), "{pods}\n{now}");
}

fn manifest(name: &str, cpu: &str) -> Value {
    let disruption =
        json!({"consolidationPolicy": "WhenEmpty", "consolidateAfter": "1h", "budgets": [{"nodes": "1"}]});
    node_pool(name, json!({"limits": {"cpu": cpu}, "disruption": disruption}))
}

/// A server-side apply that does not force conflicts.
fn sync(shell: &Shell<'_>, object: &Value) {
    shell.write("synced.json", &object.to_string());
    shell.kubectl(&format!(
        "apply --server-side --field-manager=gitops -f {}",
        shell.path("synced.json").display()
    ));
}

fn deploy(shell: &Shell<'_>, app: &str, replicas: usize, cpu: &str, selector: &Value) {
    let labels = json!({"app": app});
    shell.apply(&json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": app},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
            "nodeSelector": selector, "containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": cpu}}}],
        }}},
    }));
    shell.kubectl(&format!("rollout status --timeout=180s deployment/{app}"));
}

/// Each of these pods fills a node of the NodePool.
fn fill(shell: &Shell<'_>, node_pool: &str, nodes: usize) {
    deploy(shell, node_pool, nodes, "3", &json!({NODE_POOL: node_pool}));
}

/// How many claims of the NodePool are Ostler's, and how many Karpenter's.
fn owners(shell: &Shell<'_>, node_pool: &str) -> [usize; 2] {
    ["", "!"]
        .map(|not| shell.get(&format!("nodeclaims -l {NODE_POOL}={node_pool},{not}ostler.dev/pool")).len())
}

fn limit(shell: &Shell<'_>, node_pool: &str) -> String {
    shell.kubectl(&format!("get nodepool {node_pool} -o jsonpath={{.spec.limits.cpu}}"))
}

/// Returns a configuration that lacks the NodePool `late`.
async fn under_karpenter(shell: &Shell<'_>) -> String {
    for name in ["general", "batch"] {
        sync(shell, &manifest(name, "40"));
        fill(shell, name, 1);
    }
    shell.kubectl(&format!("label nodes -l {NODE_POOL}=general example.com/old=true"));
    deploy(shell, "pinned", 2, "0", &json!({"example.com/old": "true"}));
    deploy(shell, "anywhere", 1, "0", &json!({}));

    shell.write("types.txt", "c-4x-amd64-linux 4 8Gi 0.1\n");
    shell.run("ostler init --from-karpenter --instance-types types.txt > ostler.yaml", 0, &[]).await;
    sync(shell, &manifest("late", "40"));
    shell.read("ostler.yaml").replace("kind: kubernetes\n", "kind: kubernetes\n    node_settle: 2s\n")
}

async fn a_shadow_answers_only_a_dry_run(shell: &Shell<'_>, converted: &str) {
    let mut shadow = shell.start("ostler run -f ostler.yaml --shadow", converted).await;
    let asked = format!("{THERE} general --api {}", shell.api_url());

    let shown = [
        "NodePools to stop:\n  general\n",
        "NodePools that stay with Karpenter:\n  batch\n  late\n",
        "as general/c-4x-amd64-linux-on-demand",
        "unless they select a NodePool:\n  pod/default/anywhere-",
        "Ostler in general, Karpenter in batch\nPods that could get no new node:\n  pod/default/pinned-",
        "and 1 like it",
    ];
    let said = shell.run(&format!("{asked} --dry-run"), 0, &shown).await;
    assert!(!said.contains("pod/default/general") && !said.contains("pod/default/batch"), "{said}");

    // The NodePool is `WhenEmpty`, so its node is drained only with `--all`.
    let shown =
        ["NodePools to stop:\n  batch\n", "Differences from Karpenter", "--all moves them", "from 0 nodes"];
    shell.run("ostler handover --from-karpenter batch --dry-run", 0, &shown).await;
    shell
        .run("ostler handover --from-karpenter batch --all --dry-run", 0, &["from 1 node. With --in-place"])
        .await;
    // `script` gives the command a terminal, on which it asks.
    shell.write("answer", "n\n");
    let on_terminal = "/usr/bin/script -qec 'ostler handover --from-karpenter batch' /dev/null <answer";
    shell.run(on_terminal, 1, &["This evicts up to", "[y/N]", "Nothing was changed"]).await;
    assert_eq!(limit(shell, "batch"), "40");

    shell.run(&format!("{asked} --timeout 1s"), 1, &["without shadow mode", "Nothing was changed"]).await;
    assert_eq!(limit(shell, "general"), "40");
    shadow.kill().await.expect("the shadow stops");
}

async fn only_node_pools_with_a_pool_are_stopped(shell: &Shell<'_>) {
    shell.run(&format!("{THERE} general bacth"), 1, &["no NodePool \"bacth\"", "batch, general, late"]).await;
    shell
        .run(
            &format!("{THERE} general late --timeout 1s"),
            1,
            &["no pool that can launch the nodes of NodePool late"],
        )
        .await;
    assert_eq!(limit(shell, "general"), "40");

    shell.run(&format!("{THERE} general"), 0, &["Handed 1 node over to Ostler, 0 left"]).await;
    for name in ["general", "batch"] {
        fill(shell, name, 2);
    }
    assert_eq!([owners(shell, "general"), owners(shell, "batch")], [[2, 0], [0, 2]]);
    assert!(!shell.fetch("/api/v1/status").contains("OSTLER-P627"));

    let shown = ["late: Ostler has no pool for it", "Handed 2 nodes", "Ostler would manage every node"];
    shell.run(THERE, 0, &shown).await;
    fill(shell, "batch", 3);
    assert_eq!(owners(shell, "batch"), [3, 0]);
    assert_eq!(["general", "batch", "late"].map(|name| limit(shell, name)), ["0", "0", "40"]);
}

async fn one_node_pool_goes_back_while_ostler_runs(shell: &Shell<'_>) {
    let mut edited = manifest("batch", "0");
    edited["spec"]["disruption"]["budgets"] = json!([{"nodes": "0"}]);
    edited["metadata"]["annotations"] = json!({"ostler.dev/limits": r#"{"cpu":"80"}"#});
    sync(shell, &edited);

    let shown = [
        "NodePools that stay with Ostler:\n  general",
        "Handed 3 nodes over to Karpenter",
        r#""limits":{"cpu":"80"}"#,
    ];
    shell.run(&format!("{BACK} batch"), 0, &shown).await;
    assert_eq!(limit(shell, "batch"), "80");

    fill(shell, "batch", 4);
    fill(shell, "general", 3);
    assert_eq!([owners(shell, "general"), owners(shell, "batch")], [[3, 0], [0, 4]]);

    let status = shell.fetch("/api/v1/status");
    assert!(!status.contains("OSTLER-P627") && !status.contains("backing off"), "{status}");
}

async fn the_way_back_waits_for_ostler_and_needs_no_pod_webhook(shell: &Shell<'_>, mut ostler: Child) {
    let rule =
        json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["pods"]});
    let webhook = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "down"},
        "webhooks": [{
            "name": "down.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": [rule],
            "clientConfig": {"service": {"namespace": "default", "name": "missing"}},
        }],
    });
    let stop_late = async {
        tokio::time::sleep(Duration::from_secs(3)).await;
        ostler.kill().await.expect("Ostler stops");
        shell.kubectl("annotate pods --all --overwrite ostler.dev/deletion-cost=-1");
        shell.apply(&webhook);
    };

    let shown = [
        "Handed 3 nodes over to Karpenter, 0 left",
        "next sync stops them again",
        "warning: ",
        "down.example.com",
    ];
    tokio::join!(shell.run(BACK, 0, &shown), stop_late);
    assert_eq!(limit(shell, "general"), "40");

    sync(shell, &manifest("general", "60"));
    assert_eq!(limit(shell, "general"), "60");
    shell.kubectl("delete validatingwebhookconfiguration down");
}

async fn the_way_back_fails_while_a_node_pool_is_stopped(shell: &Shell<'_>) {
    let mut stopped = manifest("general", "0");
    stopped["spec"]["disruption"]["budgets"] = json!([{"nodes": "0"}]);
    sync(shell, &stopped);

    let problem = "nodepool/general: it is not restored, because it was stopped without saving its limits";
    shell.run(BACK, 1, &[problem]).await;
    shell.run("ostler handover --to-karpenter --keep-nodes", 0, &["Warning", problem]).await;
    assert!(!shell.kubectl("get pods -o yaml").contains("ostler.dev/deletion-cost"));
}
