//! Replaces the nodes of a real Karpenter with Ostler's and back, with the commands of docs/providers/karpenter.md as they are printed.

use super::nodeclaims::{Cluster, KUBELETS};
use super::shell::{PATIENCE, Shell, printed};
use ostler_provider_kwok::SITE_LABEL;
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::time::Duration;

pub(crate) const PAGE: &str = include_str!("../../../../docs/providers/karpenter.md");
pub(crate) const RUN: &str = "ostler run -f ostler.yaml";
/// The pods that the disruption budget keeps.
const AVAILABLE: usize = 2;
const WAY_BACK: &str = "`ostler handover --to-karpenter --keep-nodes`";

async fn until_ready(cluster: &Cluster, replicas: usize) {
    wait_until("all pods are ready", PATIENCE, async || match ready(cluster).await {
        ready if ready == replicas => Ok(()),
        ready => Err(format!("{ready} of {replicas}:\n{}", cluster.karpenter_log())),
    })
    .await;
}

/// A pod that had to wait for its node has such an event.
fn waited(shell: &Shell<'_>) -> String {
    shell.kubectl("get events --field-selector reason=FailedScheduling -o name")
}

async fn ready(cluster: &Cluster) -> usize {
    let pods = kube::Api::<k8s_openapi::api::core::v1::Pod>::namespaced(cluster.admin.clone(), "default");
    let pods = pods.list(&Default::default()).await.expect("the pods");
    let staying = pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let conditions =
        staying.flat_map(|pod| pod.status.iter().flat_map(|status| status.conditions.iter().flatten()));
    conditions.filter(|one| one.type_ == "Ready" && one.status == "True").count()
}

pub(crate) fn node_pool(name: &str, mut spec: Value) -> Value {
    let one_of = |key: &str, value: &str| json!({"key": key, "operator": "In", "values": [value]});
    spec["template"] = json!({"metadata": {"labels": {(SITE_LABEL): KUBELETS}}, "spec": {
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
    let cluster = &Cluster::new().await;
    let shell = Shell::new(&cluster.lab);
    shell.write("types.txt", "c-4x-amd64-linux 4 8Gi 0.1\n");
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
    until_ready(cluster, 3).await;

    let budget_holds = async {
        loop {
            assert!(ready(cluster).await >= AVAILABLE, "the disruption budget is broken");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = there_and_back(cluster, &shell) => {}
        () = budget_holds => {}
    }
}

async fn there_and_back(cluster: &Cluster, shell: &Shell<'_>) {
    let claims = "get nodeclaims -o name -l";
    let (ours, theirs) = (format!("{claims} ostler.dev/pool"), format!("{claims} !ostler.dev/pool"));
    let settings = || {
        shell.kubectl("get nodepool general -o jsonpath={.spec}")
            + &shell.kubectl("get nodepool static -o jsonpath={.spec}")
    };
    let [convert, check, savings, there, back] =
        ["Convert", "Replace the nodes instead"].map(|heading| printed(PAGE, heading)).concat()[..]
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
    shell.run(&format!("{there} --keep-nodes"), 0, &[]).await;
    shell.run(&format!("{back} --keep-nodes"), 0, &[]).await;
    let before = settings();

    shell.run(convert, 0, &[]).await;
    shell.run(check, 0, &[]).await;
    let estimate = shell.run(savings, 0, &[]).await;
    assert!(estimate.contains("with Ostler 0.20 for 2 nodes"), "{estimate}");
    let converted = shell.read("ostler.yaml");

    // Without Ostler, nobody would launch a node, so nothing changes.
    let pods = shell.kubectl("get pods -o name");
    shell.run(&format!("{there} --timeout 1s"), 1, &["no Ostler has answered"]).await;
    assert_eq!((shell.kubectl("get pods -o name"), settings()), (pods, before.clone()));

    assert!(shell.run(&format!("{there} --keep-nodes"), 0, &[]).await.contains(WAY_BACK));
    shell.run(convert, 0, &[]).await;
    assert_eq!(shell.read("ostler.yaml"), converted, "stopped NodePools give the same");

    let mut ostler = shell.start(RUN, &converted).await;
    consolidate("WhenEmpty");
    shell.run(there, 1, &["NodePool general does not let pods be moved"]).await;
    consolidate("WhenEmptyOrUnderutilized");

    // Ostler's own pods are on Karpenter's nodes, since there are no others yet. They move despite their annotation.
    let until_all_run = "wait -n ostler deployment --all --for=condition=Available --timeout=180s";
    cluster.apply(&small("ostler", 2, json!({"ostler.dev/do-not-disrupt": "true"}), json!({})));
    shell.kubectl(until_all_run);
    a_pod_that_is_not_created_again_stops_it(cluster, shell, there).await;

    // A pod that only Karpenter has nodes for keeps its node.
    shell.kubectl("label nodes -l !ostler.dev/pool example.com/old=true");
    cluster.apply(&small("pinned", 1, json!({}), json!({"example.com/old": "true"})));
    shell.kubectl("delete events --all");
    shell.kubectl(until_all_run);
    let pinned = "get pods -n ostler -o name -l app.kubernetes.io/name=pinned";
    let pod = shell.kubectl(pinned);
    shell.run(there, 1, &["retired, 1 left", "pod ostler/pinned-", "would get no node from Ostler"]).await;
    assert_eq!(shell.kubectl(pinned), pod);
    shell.kubectl("delete -n ostler deployment pinned --cascade=foreground");
    shell.run(there, 0, &[]).await;
    shell.kubectl("delete -n ostler deployment ostler --cascade=foreground");
    assert_eq!([shell.kubectl(&theirs), waited(shell)], ["", ""]);
    shell.kubectl("scale deployment web --replicas=5");
    until_ready(cluster, 5).await;
    assert!(shell.kubectl(&theirs).is_empty() && shell.kubectl(&ours).lines().count() >= 3);

    ostler.kill().await.expect("Ostler stops");
    cluster.karpenter().kill();
    let pods = shell.kubectl("get pods -o name");
    shell.run(&format!("{back} --timeout 1s"), 1, &["Karpenter has not noticed"]).await;
    assert_eq!(shell.kubectl("get pods -o name"), pods);
    cluster.karpenter().revive();
    shell.kubectl("delete events --all");
    shell.run(back, 0, &[]).await;
    assert_eq!(waited(shell), "");
    assert!(!shell.kubectl("get nodes,nodeclaims -o yaml").contains("do-not-disrupt"));
    until_ready(cluster, 5).await;
    assert_eq!((shell.kubectl(&ours), settings()), (String::new(), before));
}

/// The namespace has a Pod Security level that its running pods do not meet.
async fn a_pod_that_is_not_created_again_stops_it(cluster: &Cluster, shell: &Shell<'_>, there: &str) {
    shell.kubectl("label namespace default pod-security.kubernetes.io/enforce=restricted");
    let said = ["0 retired", "has not created its evicted pods again", WAY_BACK];
    shell.run(&format!("{there} --timeout 5s"), 1, &said).await;
    assert!(!shell.kubectl("get nodes").contains("SchedulingDisabled"));
    shell.run(there, 1, &["has only 2 of its 3 pods"]).await;
    shell.kubectl("label namespace default pod-security.kubernetes.io/enforce-");
    // A change makes the ReplicaSet try again without waiting for its back-off.
    shell.kubectl("annotate replicasets --all example.com/again=true");
    until_ready(cluster, 3).await;
}
