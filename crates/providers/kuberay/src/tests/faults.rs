//! Tests with crashes of Ostler at random points, and with concurrent writers of the RayCluster.

use super::conformance::{open, spec};
use super::fake_cluster::FakeCluster;
use super::scale::Callers;
use ostler_model::{FailureClass, LaunchToken, Millis};
use ostler_provider::Provider;
use ostler_testkit::Dice;
use serde_json::json;
use std::collections::BTreeSet;

/// Ostler is killed between any two requests and retries from its records, the operator stops and restarts, and workers
/// fail. In the end, there must be exactly one pod for each desired machine.
#[test]
fn nothing_is_leaked_or_duplicated() {
    for seed in 0..500 {
        let mut random = Dice(seed);
        let hosts = if seed % 5 == 0 { 2 } else { 1 };
        let world =
            FakeCluster::new(&[("a", json!({"numOfHosts": hosts})), ("b", json!({"minReplicas": 1}))]);
        world.objects().cluster["spec"]["enableInTreeAutoscaling"] = json!(seed % 2 == 0);
        let mut callers = Callers::new(world.clone(), Some(Millis::secs(600)));
        let mut records = Vec::new();
        for n in 0..random.below(30) + 10 {
            match random.below(9) {
                0..3 => {
                    let (group, instance) = (["a", "b"][random.below(2) as usize], format!("i{n}"));
                    callers.launch(group, &instance);
                    records.push((group, instance));
                }
                3 => {
                    // The process is new, and calls for everything that it does not know to be done.
                    callers.wanted.launches.clear();
                    records.iter().for_each(|(group, instance)| callers.launch(group, instance));
                }
                4 => {
                    let down = world.objects().operator_is_down;
                    world.objects().operator_is_down = !down;
                }
                5 if !world.objects().pods.is_empty() => {
                    let n = random.below(world.objects().pods.len() as u64) as usize;
                    world.objects().pods[n]["status"]["phase"] = json!("Failed");
                }
                6 if hosts == 1 && !world.objects().pods.is_empty() => {
                    let n = random.below(world.objects().pods.len() as u64) as usize;
                    world.objects().delete_slowly(n, 1 + random.below(4) as u32);
                }
                _ => drop(callers.look()),
            }
        }
        world.objects().operator_is_down = false;
        let state = callers.settle();
        let listing = state.listing(&"demo".into()).instances;
        let mut launched = BTreeSet::new();
        for machine in &listing {
            assert!(
                machine.launched_for.is_none() || launched.insert(machine.launched_for.clone()),
                "seed {seed}: two for one"
            );
        }
        assert_eq!(listing.len(), world.objects().pods.len(), "seed {seed}: each pod is a machine");
        assert!(state.annotation.groups.values().all(|ledger| ledger.is_settled()), "seed {seed}");
        for machine in &listing {
            callers.end(machine.id.as_str());
        }
        let state = callers.settle();
        assert_eq!(state.listing(&"demo".into()).instances.len(), 1, "seed {seed}: the minimum is left");
        assert_eq!((world.pods("a").len(), world.pods("b").len()), (0, 1), "seed {seed}");
        assert_eq!(world.objects().victims, [""; 0], "seed {seed}");
    }
}

#[tokio::test]
async fn the_ostler_that_was_started_last_writes() {
    let world = FakeCluster::new(&[("small", json!({}))]);
    let old = open(&world, None, "old");
    old.list().await.expect("it is alone");
    let new = open(&world, None, "new");
    new.list().await.expect("it takes over");
    let error = old.list().await.expect_err("it has been replaced");
    assert_eq!((error.class, error.code), (FailureClass::Denied, "OSTLER-P508"));
    assert!(error.message.contains("another Ostler (new)"), "{error}");
    new.list().await.expect("it still writes");
}

#[tokio::test]
async fn another_autoscaler_is_named() {
    let world = FakeCluster::new(&[("small", json!({}))]);
    let provider = open(&world, None, "a test");
    assert_eq!(provider.list().await.expect("a listing").warnings, Vec::<String>::new());
    {
        let cluster = &mut world.objects().cluster;
        cluster["spec"]["workerGroupSpecs"][0]["replicas"] = json!(3);
        let fields = json!({"f:spec": {"f:workerGroupSpecs": {}}});
        cluster["metadata"]["managedFields"] = json!([{"manager": "argocd-controller", "fieldsV1": fields}]);
    }
    for _ in 0..2 {
        let warnings = provider.list().await.expect("a listing").warnings;
        let expected = "argocd-controller has changed `replicas` of worker group small from 0 to 3.";
        assert!(warnings.len() == 1 && warnings[0].starts_with(expected), "{warnings:?}");
    }
}

/// A launch that was refused can be repeated, and then gets its pod.
#[tokio::test]
async fn a_refusal_reaches_its_caller() {
    let world = FakeCluster::new(&[("small", json!({}))]);
    world.objects().quota.insert("small".into(), 0);
    let provider = open(&world, None, "a test");
    let (spec, token) = (spec("small", "i"), LaunchToken::from_attempt(&"i".into(), 1));
    world.objects().is_live = true;
    let error = provider.launch(&spec, &token).await.expect_err("the quota is used up");
    assert_eq!((error.class, error.code), (FailureClass::Quota, "OSTLER-P506"));
    assert_eq!(world.replicas(0), 0);
    world.objects().quota.clear();
    assert_eq!(provider.launch(&spec, &token).await, Ok("small-1-0".into()));
}
