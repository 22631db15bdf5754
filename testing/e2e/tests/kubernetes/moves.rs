//! Lone replicas move without a gap, Ray workers are asked to leave, broken nodes are replaced, and Deployments shrink on closed nodes.

use super::deploy::manifest;
use super::fixture::{PATIENCE, World};
use super::invariant_checker::{Seen, node_of, taints};
use super::objects::{Deployment, Pool, budget};
use super::permissions::as_the_account;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};

const GPU: &str = "example.com/gpu";

/// The name and the node of an app's only pod.
fn only_pod(seen: &Seen, app: &str) -> Option<(String, String)> {
    let [pod] = seen.app(app)[..] else { return None };
    if seen.running(app) != 1 {
        return None;
    }
    Some((pod.name_any(), node_of(pod)?.to_owned()))
}

async fn placed(world: &mut World, app: &str) -> (String, String) {
    world.until(&format!("{app} has one pod"), |seen| only_pod(seen, app).is_some()).await;
    world.see(|seen| only_pod(seen, app)).expect("it was there just now")
}

fn kubectl(world: &World, verb: &str, file: &str) {
    let done = world.lab.kubectl(&[verb, "-f", &manifest(file)]);
    assert!(done.status.success(), "{done:?}");
}

/// Starts Ostler with an admin token, and returns the command that drains a node.
fn start(world: &mut World, mut config: Value) -> String {
    let file = world.ostler.path("admin-token");
    std::fs::write(&file, "the-token-of-the-admin").expect("the token is written");
    config["api"]["admin_token_file"] = json!(file);
    world.ostler.configure(config);
    world.start();
    format!("drain --token-file {}", file.display())
}

/// The budget makes the watch check every change of a pod for a gap.
#[tokio::test(flavor = "multi_thread")]
async fn a_lone_replica_is_ready_throughout_its_move() {
    let large = Pool::of("large", 1)
        .with("resources", json!({"cpu": 16, "memory": "64Gi"}))
        .with("price", json!(0.8));
    let pools = [large, Pool::of("small", 3)];
    let mut world = World::without_ostler(&pools).await;
    let (_, _, mut config) = as_the_account(&world, &pools).await;
    config["workloads"]["prod"]["drain"]["timeout"] = "8s".into();
    let drain = start(&mut world, config);
    world.deploy(Deployment::of("wide", 1, "10")).await;
    placed(&mut world, "wide").await;
    let web = Deployment::of("web", 1, "3").annotated("ostler.dev/surge", "true");
    world.deploy(web.annotated("ostler.dev/kwok-ready", "2s")).await;
    world.apply(budget("web", 1)).await;
    let first = placed(&mut world, "web").await;
    world.scale("wide", 0).await;

    world.until_ostler_says("status -v", "may not patch deployments.apps").await;
    world.until_ostler_says(&format!("explain {}", first.1), "its successor must start first").await;
    assert!(world.see(|seen| seen.pool("small").is_empty()), "no replacement is launched in vain");

    // The quota keeps the successor from being created.
    let quota = json!({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "one"}, "spec": {"hard": {"pods": "1"}}});
    world.apply(quota).await;
    kubectl(&world, "apply", "surge.yaml");
    world.kill();
    world.start();
    let moved_from = async |world: &World| {
        let deployment = world.get("apps/v1", "Deployment", "web").await;
        assert_eq!(deployment["spec"]["replicas"], 1);
        deployment["spec"]["template"]["metadata"]["annotations"]["ostler.dev/moved-from"].is_string()
    };
    for has_begun in [true, false] {
        let is_so = async || if moved_from(&world).await == has_begun { Ok(()) } else { Err(world.report()) };
        wait_until("the surge to begin, and then to be undone", PATIENCE, is_so).await;
        // A new process must find the surge, and must not wait for what the last one has remembered.
        world.kill();
        world.start();
    }
    assert_eq!(placed(&mut world, "web").await, first);

    world.delete("v1", "ResourceQuota", "one").await;
    // The command is refused until the new process has seen the last drain fail, and during one that it begins itself.
    let is_drained = async || {
        let answer = world.ostler.says(&format!("{drain} {}", first.1));
        let is_gone = world.see(|seen| seen.pool("large").is_empty());
        if is_gone { Ok(()) } else { Err(format!("{answer}\n{}", world.report())) }
    };
    wait_until("the large node to be gone", PATIENCE, is_drained).await;
    assert_ne!(placed(&mut world, "web").await, first);
    assert!(moved_from(&world).await);
    kubectl(&world, "delete", "surge.yaml");
    world.finish(&[]).await;
}

/// No Ray runs here, so nobody acts on the annotations.
#[tokio::test(flavor = "multi_thread")]
async fn workers_are_asked_to_leave_and_a_busy_one_is_never_evicted() {
    let pools = [Pool::of("general", 2)];
    let mut world = World::without_ostler(&pools).await;
    let config = world.config(&pools, json!({"drain": {"timeout": "6s"}}));
    let drain = start(&mut world, config);
    let worker = |name: &str, cpu: &str, state: &str| {
        Deployment::of(name, 1, cpu).annotated("ostler.dev/worker", state)
    };
    world.deploy(worker("busy", "1", "busy")).await;
    let busy = placed(&mut world, "busy").await;
    world.deploy(worker("idle", "1", "idle")).await;
    let idle = placed(&mut world, "idle").await;
    world.deploy(worker("huge", "64", "busy")).await;
    let has = |seen: &Seen, app: &str, key: &str| {
        seen.app(app).iter().any(|pod| pod.annotations().contains_key(key))
    };
    world.until("it is refused", |seen| has(seen, "huge", "ostler.dev/no-node")).await;

    world.until_ostler_says(&format!("{drain} {}", busy.1), "drain").await;
    world
        .until("both are asked", |seen| {
            has(seen, "busy", "ostler.dev/leave") && has(seen, "idle", "ostler.dev/leave")
        })
        .await;
    world
        .until("the idle one is evicted", |seen| only_pod(seen, "idle").is_some_and(|pod| pod != idle))
        .await;
    world.until_ostler_says(&format!("explain {}", busy.1), "delete the pod to end that work").await;
    assert_eq!(placed(&mut world, "busy").await, busy);
    world.scale("idle", 0).await;
    world.until("only its node is left", |seen| seen.nodes.keys().eq([&busy.1])).await;
    world.finish(&["huge"]).await;
}

async fn report(world: &World, node: &str, status: Value) {
    let patch = Patch::Strategic(json!({ "status": status }));
    Api::<Node>::all(world.client.clone())
        .patch_status(node, &PatchParams::default(), &patch)
        .await
        .expect("it is written");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_loses_its_gpu_or_reports_a_fault_is_replaced() {
    let pool = Pool::of("gpu", 2).with("resources", json!({"cpu": 4, "memory": "16Gi", GPU: 1}));
    let mut world =
        World::with(&[pool], json!({"repair": {"after": "3s", "conditions": ["KernelDeadlock=True"]}})).await;
    world.deploy(Deployment::of("model", 1, "3")).await;
    for (fault, said) in [
        (json!({"allocatable": {GPU: "0"}}), "offers 0 of its 1 example.com/gpu"),
        (
            json!({"conditions": [{"type": "KernelDeadlock", "status": "True"}]}),
            "has the condition KernelDeadlock=True",
        ),
    ] {
        let (_, node) = placed(&mut world, "model").await;
        world.until_ostler_says(&format!("explain {node}"), "fits on no other node").await;
        report(&world, &node, fault).await;
        world.until("it is closed", |seen| taints(&seen.nodes[&node]).contains(&"ostler.dev/closed")).await;
        world.until_ostler_says("status -v", said).await;
        world.until("it is gone", |seen| !seen.nodes.contains_key(&node)).await;
    }
    world.finish(&[]).await;
}

/// A fault closes a node for as long as the test wants.
#[tokio::test(flavor = "multi_thread")]
async fn a_shrinking_deployment_deletes_replicas_in_the_order_of_their_costs() {
    const COST: &str = "controller.kubernetes.io/pod-deletion-cost";
    let pools = [Pool::of("general", 2)];
    let mut world = World::without_ostler(&pools).await;
    let (_, _, mut config) = as_the_account(&world, &pools).await;
    config["workloads"]["prod"]["repair"] = json!({"after": "1h", "conditions": ["KernelDeadlock=True"]});
    config["workloads"]["prod"]["scale_down"] = json!({"unneeded": "10min"});
    start(&mut world, config.clone());
    world.deploy(Deployment::of("web", 2, "1500m")).await;
    world.deploy(Deployment::of("own", 2, "10m").annotated(COST, "5")).await;
    for app in ["plain", "changed"] {
        world.deploy(Deployment::of(app, 2, "10m")).await;
    }
    world.until("web runs on one node", |seen| seen.running("web") == 2).await;
    let old = world.see(|seen| node_of(seen.app("web")[0]).expect("a node").to_owned());
    report(&world, &old, json!({"conditions": [{"type": "KernelDeadlock", "status": "True"}]})).await;
    world.scale("web", 4).await;
    world.until("web runs on two nodes", |seen| seen.running("web") == 4).await;

    // The costs of an app's pods, the lowest first, each with its pod and whether that is on the old node.
    let costs = |seen: &Seen, app: &str| {
        let mut costs: Vec<(i32, String, bool)> = Vec::new();
        for pod in seen.app(app) {
            let Some(cost) = pod.annotations().get(COST) else { continue };
            costs.push((cost.parse().expect("a number"), pod.name_any(), node_of(pod) == Some(&old)));
        }
        costs.sort();
        costs
    };

    // Without costs, the controller would delete the youngest pod, which is on the new node.
    let is_in_order = |seen: &Seen| costs(seen, "web").iter().map(|one| one.2).eq([true, false, true]);
    world.until("the closed node comes first, but the replicas stay apart", is_in_order).await;
    let victims = world.see(|seen| costs(seen, "web"));
    for (replicas, (_, victim, _)) in [3, 2].into_iter().zip(victims) {
        world.scale("web", replicas).await;
        world
            .until("the victim is deleted", |seen| seen.app("web").iter().all(|pod| pod.name_any() != victim))
            .await;
    }

    let have_costs = |seen: &Seen| costs(seen, "changed").len() == 1 && costs(seen, "plain").len() == 1;
    world.until("the others have a cost", have_costs).await;
    let (_, changed, _) = world.see(|seen| costs(seen, "changed")).remove(0);
    let theirs = Patch::Merge(json!({"metadata": {"annotations": {COST: "7"}}}));
    world.api_of("v1", "Pod").patch(&changed, &PatchParams::default(), &theirs).await.expect("it is written");

    world.ostler.stop();
    world.until("stopping removes them", |seen| costs(seen, "plain").is_empty()).await;
    start(&mut world, config.clone());
    world.until("they are back", have_costs).await;

    world.kill();
    config["workloads"]["prod"]["scale_down"]["deletion_costs"] = false.into();
    start(&mut world, config);
    world.until("turning them off removes them", |seen| costs(seen, "plain").is_empty()).await;
    let others = world.see(|seen| [costs(seen, "own"), costs(seen, "changed")].concat());
    assert_eq!(Vec::from_iter(others.iter().map(|one| one.0)), [5, 5, 7]);
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_permission_for_costs_ostler_says_so_and_works_on() {
    let pools = [Pool::of("general", 2)];
    let mut world = World::without_ostler(&pools).await;
    let manifest = include_str!("../../../../deploy/rbac.yaml")
        .replace("name: ostler\n", "name: no-costs\n")
        .replace("namespace: ostler\n", "namespace: no-costs\n");
    let file = world.ostler.path("rbac.yaml");
    std::fs::write(&file, manifest.replace("[pods]\n  verbs: [patch]", "[pods]\n  verbs: [list]"))
        .expect("a file");
    assert!(world.lab.kubectl(&["apply", "-f", &file.display().to_string()]).status.success());
    let mut config = world.config(&pools, json!({"namespace": "no-costs"}));
    config["workloads"]["prod"]["kubeconfig"] = json!(world.lab.kubeconfig_of("no-costs", "no-costs").await);
    start(&mut world, config);

    world.deploy(Deployment::of("web", 2, "1500m").annotated("karpenter.sh/do-not-disrupt", "true")).await;
    world.until_ostler_says("status -v", "Ostler may not patch pods").await;
    world.scale("web", 4).await;
    world.until("web runs on two nodes", |seen| seen.running("web") == 4).await;
    world.until_ostler_says("status", "Pinned: 2 nodes").await;
    assert!(world.ostler.times_said("Ostler may not patch pods") <= 1, "{}", world.ostler.log());
    world.finish(&[]).await;
}
