//! The scenarios in `scenarios/manifests`, with the real scheduler. `OSTLER_SCENARIOS=DIR` plays those of another directory, such
//! as the cases that `xtask oracle karpenter --save` writes.

use super::fixture::{PATIENCE, World};
use super::invariant_checker::Seen;
use kube::ResourceExt;
use ostler_testkit::project;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const DIRECTORY: &str = "scenarios/manifests";

#[tokio::test(flavor = "multi_thread")]
async fn every_planned_pod_runs() {
    let directory = std::env::var("OSTLER_SCENARIOS").unwrap_or_else(|_| project(DIRECTORY));
    let mut files: Vec<_> =
        std::fs::read_dir(directory).expect("a directory").map(|one| one.expect("a file").path()).collect();
    files.sort();
    assert!(!files.is_empty());

    let mut failed = Vec::new();
    for file in files {
        let scenario: Value =
            serde_saphyr::from_str(&std::fs::read_to_string(&file).expect("a file")).expect("YAML");
        if let Err(why) = play(&scenario).await {
            failed.push(format!("{}: {why}", file.display()));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

async fn play(scenario: &Value) -> Result<(), String> {
    let mut world = with_minimums(scenario["workloads"]["prod"]["pools"].clone()).await;

    // Ostler is stopped meanwhile, so that it sees all pods together.
    let mut wanted = 0;
    let mut volumes = Vec::new();
    let events = scenario["timeline"].as_array().expect("events");
    let objects =
        events.iter().flat_map(|event| event["manifests"].as_array().expect("objects").iter().rev());
    for mut object in objects.cloned() {
        wanted += object["spec"]["replicas"].as_u64().unwrap_or(0) as usize;
        object["metadata"].as_object_mut().expect("metadata").remove("namespace");
        // A volume of the case before may not be gone yet.
        if let Some(name) = object["spec"]["volumeName"].as_str() {
            object["spec"]["volumeName"] = json!(format!("{name}-{}", world.namespace));
        }
        if object["kind"] == "PersistentVolume" {
            let name =
                format!("{}-{}", object["metadata"]["name"].as_str().expect("a name"), world.namespace);
            object["metadata"]["name"] = json!(name);
            volumes.push(name);
        }
        world.apply(object).await;
    }
    world.start_when(|seen| replicas(seen).len() == wanted).await;

    let allowed = scenario["expect"]["waiting"].as_u64().expect("a number") as usize;
    let waiting =
        |seen: &Seen| wanted.saturating_sub(replicas(seen).into_iter().filter(|&is_bound| is_bound).count());
    let deadline = Instant::now() + PATIENCE;
    while world.see(waiting) > allowed && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    let left = world.see(waiting);
    let summary = format!("{left} of {wanted} pods wait, and the plan left {allowed}");
    world.say(&summary);
    let status = world.ostler.says("status -v");
    world.kill();
    for name in volumes {
        world.delete("v1", "PersistentVolume", &name).await;
    }
    if left > allowed { Err(format!("{summary}\n{status}")) } else { Ok(()) }
}

/// A cluster that has the minimums of these pools, and whose Ostler is stopped.
async fn with_minimums(mut pools: Value) -> World {
    let mut minimums = 0;
    for pool in pools.as_object_mut().expect("pools").values_mut() {
        pool["provider"] = json!("sim");
        pool["template"] = json!({"boot": "2s"});
        minimums += pool["min"].as_u64().unwrap_or(0) as usize;
    }

    let mut world =
        World::with(&[], json!({"pools": pools, "scale_down": {"unneeded": "15min", "unready": "20min"}}))
            .await;
    let is_ready = |node: &&k8s_openapi::api::core::v1::Node| {
        let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|one| one.type_ == "Ready" && one.status == "True")
    };
    world
        .until("the minimums are ready", |seen| seen.nodes.values().filter(is_ready).count() == minimums)
        .await;
    world.kill();
    world
}

/// For each pod of a Deployment or a StatefulSet, whether it has a node.
fn replicas(seen: &Seen) -> Vec<bool> {
    let pods = seen.pods.values().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let pods = pods.filter(|pod| pod.owner_references().iter().all(|owner| owner.kind != "DaemonSet"));
    pods.map(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some())).collect()
}
