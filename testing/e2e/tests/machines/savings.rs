//! `ostler savings` and `ostler record` read the NodePools of a real Karpenter.

use super::handover::node_pool;
use super::nodeclaims::Cluster;
use super::shell::Shell;
use ostler_testkit::{helm, project};
use serde_json::json;

const CONVERTED: &str = "the settings that Ostler converts from your NodePools";

#[tokio::test(flavor = "multi_thread")]
async fn an_estimate_keeps_the_disruption_policy_of_the_node_pool() {
    let cluster = Cluster::new().await;
    let mut shell = Shell::new(&cluster.lab);
    shell.write("types.txt", "c-4x-amd64-linux 4 8Gi 0.1\n");
    let when_empty = json!({"disruption": {"consolidationPolicy": "WhenEmpty", "consolidateAfter": "1h"}});
    cluster.apply(&node_pool("general", when_empty));

    // Each node gets one large pod and one small one, and the large ones then end.
    for (name, cpu) in [("ballast", "2800m"), ("web", "900m")] {
        cluster.apply(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": "default"},
            "spec": {"replicas": 3, "selector": {"matchLabels": {"app": name}}, "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": cpu}}}]},
            }},
        }));
        shell.kubectl(&format!("rollout status --timeout=180s deployment/{name}"));
    }
    shell.kubectl("delete deployment ballast --cascade=foreground");

    let lines = [
        "Now 0.30 per hour for 3 nodes; with Ostler 0.30 for 3 nodes (the same)",
        "Also with Ostler's default scale-down: 0.10 for 1 node (67% less)",
        CONVERTED,
    ];
    shell.run("ostler savings --prices types.txt", 0, &lines).await;

    let provider = "providers: {karpenter: {prices_file: types.txt}}";
    let workload = "workloads: {cluster: {kind: kubernetes, follow_node_pools: true}}";
    shell.write("follow.yaml", &format!("{workload}\n{provider}\n"));
    shell.run("ostler savings -f follow.yaml", 0, &lines[..1]).await;

    let chart = project("deploy/helm/ostler");
    let rendered = std::process::Command::new(helm())
        .args(["template", "recorder", &chart, "--namespace=default", "--set=record=true"])
        .output()
        .expect("Helm runs");
    let documents = String::from_utf8_lossy(&rendered.stdout).into_owned();
    let is_permission = |document: &&str| {
        ["\nkind: ClusterRole", "\nkind: ServiceAccount"].iter().any(|kind| document.contains(kind))
    };
    shell.write(
        "permissions.yaml",
        &Vec::from_iter(documents.split("\n---").filter(is_permission)).join("\n---"),
    );
    shell.kubectl(&format!("apply -f {}", shell.path("permissions.yaml").display()));

    let account = cluster.lab.kubeconfig_of("default", "recorder").await;
    shell.variables.insert("KUBECONFIG".into(), account.display().to_string());
    let _recorder = shell.spawn("ostler record week 2>>ostler.log");
    shell.until_it_says("ostler savings --from week --prices types.txt", CONVERTED).await;
}
