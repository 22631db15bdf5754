//! Tests of clock skew, clock jumps and suspended hosts.

use crate::harness::{Loop, machine};
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubeNode};
use ostler_model::{CloudInstance, Millis, NodeKind, Timestamp, WorkloadState};
use ostler_planner::Snapshot;
use std::sync::Arc;

const HOUR: Millis = Millis::secs(3600);

/// One machine has just started.
fn with_a_machine() -> Loop {
    let mut l = Loop::new(&["w/p"]);
    let now = Timestamp(l.now);
    let record = Instance::adopted("i-1".into(), 1, "a".into(), NodeKind::Worker, "c1".into(), now);
    l.loaded("w", 1, vec![record]);
    l.listed("p", vec![machine("w", "c1", "i-1")]);
    l.observed("w", 0, vec![]);
    l
}

fn asked(l: &mut Loop) -> Arc<Snapshot> {
    l.planning.remove("w").expect("a plan is asked for")
}

fn node(at: Timestamp) -> KubeNode {
    KubeNode {
        id: "n".into(),
        labels: Default::default(),
        taints: Vec::new(),
        unschedulable: false,
        allocatable: Default::default(),
        attach_limits: Default::default(),
        features: Default::default(),
        ready: true,
        ready_since: at,
        created_at: at,
        draining: false,
        protection_reason: None,
    }
}

fn listed(snapshot: &Snapshot) -> &CloudInstance {
    let look = snapshot.listings.values().next().expect("a provider");
    &look.result.as_ref().expect("it was listed")[0]
}

#[test]
fn nothing_is_overdue_after_a_suspend() {
    let mut l = with_a_machine();
    l.planned("w");
    l.tick(HOUR.0 / 1000);
    l.listed("p", vec![machine("w", "c1", "i-1")]);
    l.observed("w", 0, vec![]);
    let snapshot = asked(&mut l);
    assert_eq!(snapshot.now.since(snapshot.instances[0].since()), Millis(0));
}

#[test]
fn a_cluster_whose_clock_is_ahead_has_no_future() {
    let mut l = with_a_machine();
    l.planned("w");
    let ahead = Timestamp(l.now) + HOUR;
    let cluster = Cluster { nodes: vec![node(ahead)], ..Cluster::default() };
    let state = WorkloadState { cluster: Some(Arc::new(cluster)), ..WorkloadState::default() };
    l.seen("w", Ok(state), "a node is an hour ahead");
    let snapshot = asked(&mut l);
    let state = snapshot.state.as_ref().and_then(|look| look.result.as_ref().ok()).expect("it was seen");
    assert_eq!(state.cluster.as_ref().expect("a cluster").latest_timestamp(), snapshot.now);
}

#[test]
fn a_machine_whose_provider_is_ahead_was_made_when_it_was_first_listed() {
    let mut l = with_a_machine();
    l.planned("w");
    let first = Timestamp(l.now);
    let ahead = CloudInstance { created_at: Some(first + HOUR), ..machine("w", "c1", "i-1") };
    l.listed("p", vec![ahead.clone()]);
    l.planned("w");
    l.now += 5_000;
    l.listed("p", vec![ahead]);
    l.tick(0);
    assert_eq!(listed(&asked(&mut l)).created_at, Some(first));
}

#[test]
fn a_slow_plan_puts_off_the_next_one_by_half_a_minute_at_most() {
    let mut l = with_a_machine();
    l.now += 10_000;
    l.planned("w");
    for (later, planned) in [(20_000, false), (11_000, true)] {
        l.now += later;
        l.listed("p", vec![machine("w", "c1", "i-1")]);
        assert_eq!(l.planning.contains_key("w"), planned);
    }
}
