//! The real scheduler places pods as Ostler has planned, and the cluster comes to rest.

use super::fixture::{PATIENCE, World};
use super::invariant_checker::{Seen, node_of, taints};
use super::objects::{Deployment, Pool};
use kube::ResourceExt;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// They fit on two nodes only if the scheduler pairs them in the right way.
#[tokio::test(flavor = "multi_thread")]
async fn four_steady_pods_stop_moving() {
    let mut world = World::new(&[Pool::of("general", 10)]).await;
    for (name, replicas, cpu) in [("api", 1, "1"), ("db", 2, "2"), ("search", 1, "3")] {
        world.deploy(Deployment::of(name, replicas, cpu)).await;
    }
    let runs = |seen: &Seen| (seen.running("api"), seen.running("db"), seen.running("search")) == (1, 2, 1);
    // A node goes after two seconds. Ostler has settled once it has planned ten times, over ten seconds, and nothing has changed.
    let (mut changed, mut plans, deadline) = (None, BTreeSet::<u64>::new(), Instant::now() + PATIENCE);
    while plans.len() < 10
        || plans.first().zip(plans.last()).is_some_and(|(first, last)| last - first < 10_000)
    {
        assert!(Instant::now() < deadline, "it does not settle\n{}", world.report());
        tokio::time::sleep(Duration::from_millis(100)).await;
        let (all_run, now) = world.see(|seen| (runs(seen), seen.nodes_changed));
        if !all_run || std::mem::replace(&mut changed, now) != now {
            plans.clear();
        } else if let Ok(status) = world.ostler.get("/api/v1/status") {
            let status: Value = serde_json::from_str(&status).expect("it is JSON");
            plans.extend(status["workloads"][0]["report"]["at"].as_u64());
        }
    }
    assert!(world.see(|seen| seen.pool("general").len()) <= 3, "{}", world.report());
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_node_takes_only_pods_that_fit_nowhere_else() {
    let large = Pool::of("large", 1)
        .with("resources", json!({"cpu": 64, "memory": "256Gi", "pods": 110}))
        .with("price", json!(3.2));
    let mut world = World::new(&[large, Pool::of("small", 1).with("min", json!(1))]).await;
    let is_closed =
        |seen: &Seen| seen.pool("large").iter().any(|node| taints(node).contains(&"ostler.dev/closed"));
    let is_on = |seen: &Seen, app: &str, pool: &str| {
        let node = seen.pool(pool).first().map(|node| node.name_any());
        seen.app(app).iter().any(|pod| node.is_some() && node_of(pod) == node.as_deref())
    };
    let runs_on = |seen: &Seen, app: &str, pool: &str| seen.running(app) == 1 && is_on(seen, app, pool);
    let pinned = Deployment::of("pinned", 1, "1").annotated("ostler.dev/do-not-disrupt", "true");
    let steps = [
        (Deployment::of("ballast", 1, "3500m"), "small"),
        (Deployment::of("peak", 1, "60"), "large"),
        (pinned, "large"),
    ];
    for (deployment, pool) in steps {
        let name = deployment.name.clone();
        world.deploy(deployment).await;
        world.until(&format!("{name} runs on {pool}"), |seen| runs_on(seen, &name, pool)).await;
    }
    world.scale("peak", 0).await;
    world.scale("ballast", 0).await;
    // A pod that is terminating still takes its room.
    let has_room = |seen: &Seen| !seen.pods.values().any(|pod| pod.name_any().starts_with("ballast"));
    world.until("the large node is closed", |seen| is_closed(seen) && has_room(seen)).await;
    world.until_ostler_says("status -v", "closed to new pods").await;
    world.deploy(Deployment::of("next", 1, "1")).await;
    world.until("a new pod avoids the emptiest node", |seen| runs_on(seen, "next", "small")).await;

    world.ostler.stop();
    world.until("Ostler has opened it as it stopped", |seen| !is_closed(seen)).await;
    world.start();
    world.until("it is closed again", is_closed).await;
    world.kill();
    world.deploy(Deployment::of("wide", 1, "10")).await;
    // The simulated kubelets are part of Ostler, so the pod cannot start yet.
    world
        .until("a pod that needs it is scheduled there, without Ostler", |seen| is_on(seen, "wide", "large"))
        .await;

    world.start();
    world.until("it runs", |seen| runs_on(seen, "wide", "large")).await;
    world.scale("wide", 0).await;
    world.scale("pinned", 0).await;
    world.until("the large node goes", |seen| seen.pool("large").is_empty()).await;
    world.finish(&[]).await;
}
