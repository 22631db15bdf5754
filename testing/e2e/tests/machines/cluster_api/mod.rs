//! Nodes from the MachineDeployments and MachineSets of a real Cluster API, and from another API group.

mod fixture;
mod holds;
mod obstacles;
mod openshift;

use super::revoked_permission::Rule;
use crate::kubernetes::ostler::Ostler;
use async_trait::async_trait;
use fixture::{Cluster, OF, PATIENCE, pool};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{LaunchSpec, Provider, conformance};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

fn spec(pool: &str, instance: &str) -> LaunchSpec {
    LaunchSpec {
        workload: "prod".into(),
        offering: pool.into(),
        instance: instance.into(),
        attempt: 1,
        kind: Default::default(),
        instance_type: String::new(),
        resources: Default::default(),
        labels: Default::default(),
        taints: Default::default(),
        tags: BTreeMap::from([("cost center".into(), "4 711".into())]),
        template: Value::Null,
        environment: BTreeMap::new(),
    }
}

/// An annotation that Cluster Autoscaler's users have.
fn size(which: &str) -> String {
    format!("cluster.x-k8s.io/cluster-api-autoscaler-node-group-{which}-size")
}

#[async_trait]
impl conformance::ProviderFixture for Cluster {
    async fn connect(&self) -> Arc<dyn Provider> {
        Arc::new(self.provider(&["general"]))
    }
    fn spec(&self) -> LaunchSpec {
        spec("general", "i")
    }
    fn refused_spec(&self) -> Option<LaunchSpec> {
        Some(LaunchSpec { template: json!({"machine_deployment": "missing"}), ..spec("general", "i") })
    }
    async fn create_foreign_machines(&self) -> Vec<CloudId> {
        self.create("MachineSet", "theirs", 1, &json!({}));
        for _ in 0..600 {
            if self.names("theirs").await.len() == 1 {
                break;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        self.names("theirs").await.iter().map(|name| name.as_str().into()).collect()
    }
    async fn disturb(&self, disturbance: Option<conformance::Disturbance>) -> bool {
        let resource = "machinedeployments.cluster.x-k8s.io";
        let rule = Rule { namespace: self.namespace, role: "role/ostler", index: 0, verb: "patch", resource };
        rule.disturb(self.lab, &["get", "list"], disturbance).await
    }
    async fn stall(&self, is_stalled: bool) -> bool {
        let change = if is_stalled { "cluster.x-k8s.io/paused=" } else { "cluster.x-k8s.io/paused-" };
        self.run(&["annotate", "machinedeployment", "general", change]);
        true
    }
    async fn foreign_machines_exist(&self) -> bool {
        self.names("theirs").await.len() == 1
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn machine_deployments_keep_the_contract() {
    let cluster = Cluster::new("capi-contract").await;
    cluster.create("MachineDeployment", "general", 0, &json!({}));
    conformance::assert_documented("cluster-api", &cluster.provider(&[]).capabilities());
    conformance::suite(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bounds_and_older_machines_are_respected() {
    let cluster = Cluster::new("capi-bounds").await;
    cluster.create("MachineDeployment", "small", 2, &json!({(size("min")): "1", (size("max")): "3"}));
    cluster.create("MachineDeployment", "odd", 0, &json!({(size("max")): "many"}));
    let provider = cluster.provider(&["small"]);
    let problems = provider.check(&["small", "odd", "gone"].map(pool)).await;
    let problems: Vec<_> = problems.iter().map(|problem| problem.error.code).collect();
    assert_eq!(problems, ["OSTLER-P644", "OSTLER-P641"]);

    wait_until("the older machines", PATIENCE, async || {
        let seen = provider.list().await.expect("a listing").instances;
        let older = seen
            .iter()
            .filter(|machine| machine.launched_for.is_none() && machine.id.as_str().starts_with("lab:"))
            .count();
        if older == 2 { Ok(()) } else { Err(format!("{seen:?}")) }
    })
    .await;
    let minimums = provider.list().await.expect("a listing").minimums;
    assert_eq!(minimums, BTreeMap::from([(("prod".into(), "small".into()), 1)]));
    let launch = async |instance: &str| {
        let spec = spec("small", instance);
        provider.launch(&spec, &LaunchToken::from_attempt(&spec.instance, 1)).await
    };
    launch("third").await.expect("there is room");
    let error = launch("fourth").await.expect_err("there is none");
    assert_eq!((error.class, error.code), (FailureClass::Quota, "OSTLER-P646"));

    // The chosen ones go, and the last one stays.
    let all = cluster.names("small").await;
    let chosen: Vec<_> = all.iter().take(2).cloned().collect();
    for name in &chosen {
        provider.terminate(&name.as_str().into()).await.expect("it ends");
    }
    wait_until("the chosen machines to go", PATIENCE, async || {
        let left = cluster.names("small").await;
        if left.len() == 1 && left.is_subset(&all) && chosen.iter().all(|name| !left.contains(name)) {
            Ok(())
        } else {
            Err(format!("{left:?}"))
        }
    })
    .await;
    let last = cluster.names("small").await.into_iter().next().expect("one");
    let error = provider.terminate(&last.as_str().into()).await.expect_err("it is the minimum");
    assert_eq!(error.code, "OSTLER-P647");
}

fn is_drained(node: &Node) -> bool {
    let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints.into_iter().any(|taint| taint.key == "ostler.dev/drain")
}

/// Waits for a plan that gives this reason for a node or a machine.
async fn until_explained(ostler: &Ostler, subject: &str, reason: &str) {
    wait_until(reason, PATIENCE, async || {
        let said = ostler.says(&format!("explain {subject}"));
        if said.contains(reason) { Ok(()) } else { Err(format!("{said}\n{}", ostler.last_words())) }
    })
    .await;
}

/// Five of six nodes fit into the cheaper pool, a MachineDeployment. Then one of them is not needed, and in the end none is, but one is the
/// minimum.
#[tokio::test(flavor = "multi_thread")]
async fn nodes_come_and_go_with_their_machines() {
    let cluster = Cluster::new("capi-nodes").await;
    cluster.create("MachineDeployment", "cheap", 0, &json!({(size("min")): "0", (size("max")): "5"}));
    cluster.create("MachineSet", "spare", 0, &json!({}));
    let machines = async || (cluster.names("cheap").await, cluster.names("spare").await);

    let group = |price: f64, template: Value| {
        json!({
            "provider": "machines", "max": 10, "price": price, "resources": {"cpu": "3", "memory": "4Gi"},
            "labels": {(OF): cluster.namespace}, "template": template,
        })
    };
    let mut ostler = Ostler::new();
    ostler.configure(json!({
        "workloads": {"prod": {
            "kind": "kubernetes", "kubeconfig": cluster.lab.kubeconfig_of("ostler", "ostler").await,
            // Consolidation would replace the spare node as soon as the cheaper pool has room.
            "scale_down": {"unneeded": "2s", "delay_after_add": "1s", "delay_after_failure": "2s", "consolidate": false},
            "drain": {"settle": "500ms", "timeout": "30s", "load_balancers": "0s"},
            "batch": {"idle": "200ms", "max": "2s"},
            "pools": {
                "cheap": group(0.1, json!({"machine_deployment": "cheap"})),
                "spare": group(0.2, json!({"machine_set": "spare"})),
            },
        }},
        "providers": {"machines": {
            "type": "cluster-api", "kubeconfig": cluster.account, "namespace": cluster.namespace, "cluster": "prod",
        }},
    }));
    ostler.start(&[]);
    let app = |replicas: u32| {
        let applied = cluster.apply(&json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "app"},
            "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "app"}}, "template": {
                "metadata": {"labels": {"app": "app"}},
                "spec": {
                    "nodeSelector": {(OF): cluster.namespace},
                    "containers": [{"name": "c", "image": "none", "resources": {"requests": {"cpu": "2"}}}],
                },
            }},
        }));
        applied.expect("it is accepted");
    };
    let pods: Api<Pod> = Api::namespaced(cluster.admin.clone(), cluster.namespace);
    type Names = BTreeSet<String>;
    let until = async |what: &str, ostler: &Ostler, replicas: usize, so: &dyn Fn(&Names, &Names) -> bool| {
        wait_until(what, PATIENCE, async || {
            let (cheap, spare) = machines().await;
            let all = pods.list(&ListParams::default()).await.map_err(|error| error.to_string())?.items;
            let runs =
                |pod: &&Pod| pod.status.as_ref().is_some_and(|it| it.phase.as_deref() == Some("Running"));
            let running = all.iter().filter(runs).count();
            let is_so = so(&cheap, &spare) && (running, all.len()) == (replicas, replicas);
            let seen = || format!("{running} of {} pods run on {cheap:?} and {spare:?}", all.len());
            if is_so { Ok(()) } else { Err(format!("{}\n{}", seen(), ostler.last_words())) }
        })
        .await;
    };

    app(6);
    wait_until("the first machine", PATIENCE, async || {
        if machines().await.0.is_empty() { Err(ostler.last_words()) } else { Ok(()) }
    })
    .await;
    super::crash(&mut ostler).await;
    until("a node for each pod", &ostler, 6, &|cheap, spare| (cheap.len(), spare.len()) == (5, 1)).await;

    let (before, _) = machines().await;
    let all = pods.list(&ListParams::default()).await.expect("a listing").items;
    let node_of = |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default();
    let chosen = all.iter().find(|pod| before.contains(&node_of(pod))).expect("five of them");
    let (pod, node) = (chosen.name_any(), node_of(chosen));
    let first = [
        "annotate",
        "-n",
        cluster.namespace,
        "--overwrite",
        "pod",
        &pod,
        "controller.kubernetes.io/pod-deletion-cost=-100",
    ];
    assert!(cluster.lab.kubectl(&first).status.success());
    // Marks like the one that a crash leaves before the number of replicas is lowered.
    let marks =
        ["annotate", "-n", cluster.namespace, "machines", "--all", "cluster.x-k8s.io/delete-machine=ostler"];
    assert!(cluster.lab.kubectl(&marks).status.success());
    app(5);
    wait_until("a drain", PATIENCE, async || {
        let nodes: Api<Node> = Api::all(cluster.admin.clone());
        let found = nodes.get_opt(&node).await.map_err(|error| error.to_string())?;
        if found.as_ref().is_none_or(is_drained) { Ok(()) } else { Err(ostler.last_words()) }
    })
    .await;
    super::crash(&mut ostler).await;
    let left: BTreeSet<_> = before.iter().filter(|name| **name != node).cloned().collect();
    until("exactly the empty node to go", &ostler, 5, &|cheap, spare| *cheap == left && spare.len() == 1)
        .await;

    let minimum = format!("{}=1", size("min"));
    let raise = ["annotate", "-n", cluster.namespace, "--overwrite", "machinedeployment", "cheap", &minimum];
    assert!(cluster.lab.kubectl(&raise).status.success());
    wait_until("the new minimum to be known", PATIENCE, async || {
        let status = ostler.says("status");
        let is_known = status.lines().any(|line| line.split_whitespace().take(3).eq(["cheap", "1", "10"]));
        if is_known { Ok(()) } else { Err(status) }
    })
    .await;
    app(0);
    until("the minimum", &ostler, 0, &|cheap, spare| (cheap.len(), spare.len()) == (1, 0)).await;
    let (cheap, _) = machines().await;
    until_explained(&ostler, cheap.first().expect("one"), "needed for the minimum").await;
    let nodes: Api<Node> = Api::all(cluster.admin.clone());
    let last = nodes.get(cheap.first().expect("one")).await.expect("its node");
    assert!(!is_drained(&last), "it is of use\n{}", ostler.decisions());
}
