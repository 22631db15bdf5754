//! Tests of the drain requests and scale-up refusals that node autoscalers report.

use super::conformance::open;
use super::fake_cluster::FakeCluster;
use super::scale::Callers;
use crate::node_autoscaler::{ExternalAutoscalers, ScaleUpStatus};
use crate::state::State;
use ostler_model::{FailureClass, Millis, Timestamp};
use ostler_provider::Provider;
use serde_json::json;

/// Two launches, whose pods find no node.
fn pending(patience: Option<Millis>) -> Callers {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), patience);
    callers.world.objects().nodes.insert("small".into(), 0);
    callers.launch("small", "a");
    callers.launch("small", "b");
    callers.look();
    callers
}

#[test]
fn a_refused_pod_fails_its_launch_at_once() {
    let mut callers = pending(Some(Millis::secs(300)));
    let pods = callers.world.pods("small");
    callers.world.objects().annotate(0, json!({"ostler.dev/node-coming": "adding a node to pool gpu"}));
    callers.world.objects().annotate(1, json!({"ostler.dev/no-node": "pool gpu is full"}));
    let (state, refusals) = callers.look();
    let refusals: Vec<_> = refusals.into_values().map(|error| (error.class, error.message)).collect();
    let message = format!("no node can be added for pod {}: pool gpu is full", pods[1]);
    assert_eq!(refusals, [(FailureClass::OutOfCapacity, message)]);
    assert_eq!((callers.world.pods("small"), callers.world.replicas(0)), (pods[..1].to_vec(), 1));
    let waits: Vec<_> = state.pending_reasons().into_values().collect();
    assert!(
        waits[0].starts_with(&format!("pod {} waits for a node: adding a node to pool gpu;", pods[0])),
        "{waits:?}"
    );
}

#[test]
fn a_refused_pod_stays_if_ostler_never_gives_up() {
    let mut callers = pending(None);
    callers.world.objects().annotate(0, json!({"ostler.dev/no-node": "pool gpu is full"}));
    let (state, refusals) = callers.look();
    assert!(refusals.is_empty() && state.pending_reasons()["a"].contains("pool gpu is full"), "{refusals:?}");
}

#[tokio::test]
async fn the_last_event_of_each_autoscaler_counts() {
    let (karpenter, autoscaler) = ("karpenter", "cluster-autoscaler");
    for (events, is_refused) in [
        (vec![("default-scheduler", "FailedScheduling")], false),
        (vec![(karpenter, "FailedScheduling")], true),
        (vec![(autoscaler, "TriggeredScaleUp"), (autoscaler, "NotTriggerScaleUp")], true),
        (vec![(karpenter, "FailedScheduling"), (karpenter, "Nominated")], false),
        (vec![(karpenter, "Nominated"), (autoscaler, "NotTriggerScaleUp")], false),
    ] {
        let world = pending(None).world;
        let pod = world.pods("small").remove(0);
        let event = |(n, (source, reason)): (usize, &(&str, &str))| {
            json!({"involvedObject": {"name": pod}, "source": {"component": source}, "reason": reason,
                "lastTimestamp": format!("2026-01-01T00:00:0{n}Z")})
        };
        world.objects().events = Some(events.iter().enumerate().rev().map(event).collect());
        let (cluster, pods) = world.objects().read();
        let mut workers = State::new(&cluster, &pods, Timestamp(0)).expect("a good ledger").workers;
        ExternalAutoscalers::default().add_signals(&world, &mut workers).await;
        assert_eq!(
            matches!(workers[0].signals.scale_up, Some(ScaleUpStatus::Refused(_))),
            is_refused,
            "{events:?}"
        );
        assert_eq!(workers[1].signals.scale_up, None);
    }
}

/// Creates a cluster with one running replica that has the given number of hosts.
fn running(hosts: u32) -> FakeCluster {
    let world = FakeCluster::new(&[("small", json!({"replicas": 1, "numOfHosts": hosts}))]);
    (0..2).for_each(|_| world.objects().reconcile());
    world
}

async fn notices(world: &FakeCluster) -> Vec<(Option<Timestamp>, String)> {
    let listing = open(world, None, "a test").list().await.expect("a listing");
    listing
        .instances
        .into_iter()
        .filter_map(|one| one.notice)
        .map(|notice| (notice.at, notice.reason))
        .collect()
}

#[tokio::test]
async fn a_worker_that_is_asked_to_leave_gets_a_notice() {
    let (world, created) = (running(1), Some(Timestamp(1_000_000)));
    assert_eq!(notices(&world).await, []);
    world.objects().terminating_nodes = Some(["host-a".to_owned()].into());
    assert_eq!(notices(&world).await, [(created, "Karpenter removes node host-a".to_owned())]);
    world
        .objects()
        .annotate(0, json!({"ostler.dev/leave": "spot", "ostler.dev/leave-by": "1970-01-01T01:00:00Z"}));
    assert_eq!(notices(&world).await, [(Some(Timestamp(3_600_000)), "spot".to_owned())]);
}

#[tokio::test]
async fn a_notice_is_a_request_unless_the_machine_may_end() {
    let world = running(1);
    let is_request = async || {
        let listing = open(&world, None, "a test").list().await.expect("a listing");
        listing.instances.into_iter().find_map(|one| one.notice).expect("a notice").is_request
    };
    world.objects().annotate(0, json!({"ostler.dev/leave": "too old"}));
    assert!(is_request().await);

    world.objects().terminating_nodes = Some(["host-a".to_owned()].into());
    assert!(!is_request().await);

    world.objects().terminating_nodes = None;
    world.objects().annotate(0, json!({"ostler.dev/leave-by": "1970-01-01T01:00:00Z"}));
    assert!(!is_request().await);
}

#[tokio::test]
async fn a_replica_leaves_only_once_all_of_its_hosts_are_idle() {
    let world = running(2);
    world.objects().annotate(0, json!({"ostler.dev/leave": "too old", "ostler.dev/worker": "idle"}));
    world.objects().annotate(1, json!({"ostler.dev/worker": "busy"}));
    assert_eq!(notices(&world).await, []);
    world.objects().annotate(1, json!({"ostler.dev/worker": "idle"}));
    assert_eq!(notices(&world).await.len(), 2);
}
