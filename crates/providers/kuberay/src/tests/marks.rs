//! Tests of the do-not-disrupt annotations of busy workers, with a simulated clock.

use super::fake_cluster::FakeCluster;
use crate::marker::{Marker, Marking};
use ostler_model::{Millis, Node, NodeStatus};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::{Duration, Instant};

const KARPENTER: &str = "karpenter.sh/do-not-disrupt";
const AUTOSCALER: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
const USUAL: Marking = Marking::UntilIdleFor(Some(Millis::secs(60)));

struct Sidecar {
    world: FakeCluster,
    marker: Marker,
    now: Instant,
    has_actors: bool,
}

impl Sidecar {
    fn with_workers(count: usize) -> Self {
        let world = FakeCluster::new(&[("small", json!({"replicas": count, "maxReplicas": count}))]);
        world.objects().reconcile();
        Self::start(world, USUAL)
    }

    fn start(world: FakeCluster, marking: Marking) -> Self {
        let sidecar = Self {
            marker: Marker::new(Arc::new(world.clone()), marking),
            world,
            now: Instant::now(),
            has_actors: false,
        };
        sidecar.list();
        sidecar
    }

    fn list(&self) {
        self.marker.update_pods(&self.world.objects().read().1, Instant::now());
    }

    /// Reports for how many seconds each worker has been idle. `None` means that the worker is busy.
    async fn observe(&mut self, idle: impl Fn(usize) -> Option<u64>) {
        let node = |(n, pod): (usize, String)| Node {
            id: pod.as_str().into(),
            cloud: Some(pod.into()),
            offering: None,
            head: false,
            status: if idle(n).is_some() { NodeStatus::Idle } else { NodeStatus::Running },
            idle: Millis::secs(idle(n).unwrap_or(0)),
            total: Default::default(),
            available: Default::default(),
            labels: Default::default(),
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
            is_stateful: self.has_actors,
            bundles: Default::default(),
            only_tasks: None,
            closing: None,
        };
        self.marker.update_nodes(
            Arc::new(self.world.pods("small").into_iter().enumerate().map(node).collect()),
            self.now,
        );
        self.wait(1).await;
    }

    async fn wait(&mut self, seconds: u64) {
        self.now += Duration::from_secs(seconds);
        while self.marker.write_batch(self.now).await > 0 {}
    }

    fn annotations(&self, n: usize) -> Value {
        self.world.objects().pods[n]["metadata"]["annotations"].clone()
    }

    fn is_marked(&self, n: usize) -> bool {
        let annotations = self.annotations(n);
        annotations[KARPENTER] == "true" && annotations[AUTOSCALER] == "false"
    }

    fn writes(&self) -> usize {
        self.world.objects().pod_patches
    }
}

#[tokio::test]
async fn a_worker_is_marked_from_its_creation_until_it_has_been_idle() {
    let mut sidecar = Sidecar::with_workers(1);
    sidecar.wait(0).await;
    assert!(sidecar.is_marked(0), "Ray does not know it yet");
    sidecar.observe(|_| Some(59)).await;
    assert!(sidecar.is_marked(0));
    sidecar.observe(|_| Some(60)).await;
    assert_eq!(sidecar.annotations(0), json!({"ostler.dev/worker": "idle"}));
    sidecar.observe(|_| Some(0)).await;
    assert!(sidecar.is_marked(0), "a task has run between two observations");
    assert_eq!(sidecar.writes(), 3);
}

#[tokio::test]
async fn a_worker_is_stateful_until_ray_says_that_its_actors_are_gone() {
    let mut sidecar = Sidecar { has_actors: true, ..Sidecar::with_workers(1) };
    sidecar.observe(|_| None).await;
    assert!(sidecar.is_marked(0) && sidecar.annotations(0)["ostler.dev/stateful"] == "true");
    sidecar.wait(60).await;
    assert_eq!(sidecar.writes(), 1, "Ray has said nothing");

    sidecar.has_actors = false;
    sidecar.observe(|_| None).await;
    assert!(sidecar.is_marked(0) && sidecar.annotations(0)["ostler.dev/stateful"].is_null());
}

#[tokio::test]
async fn a_round_has_at_most_ten_writes() {
    let sidecar = Sidecar::with_workers(15);
    for writes in [10, 5, 0] {
        assert_eq!(sidecar.marker.write_batch(sidecar.now).await, writes);
    }
}

#[tokio::test]
async fn short_tasks_on_many_workers_cause_no_writes() {
    let (mut one, mut sidecar) = (Sidecar::with_workers(1), Sidecar::with_workers(2000));
    one.wait(0).await;
    (0..2000).for_each(|n| sidecar.world.objects().annotate(n, one.annotations(0)));
    sidecar.list();
    for turn in 0..8 {
        sidecar.observe(|n| (n + turn).is_multiple_of(2).then_some(1)).await;
        sidecar.now += Duration::from_secs(9);
    }
    assert_eq!(sidecar.writes(), 0);
}

#[tokio::test]
async fn the_marks_of_users_stay_as_they_are() {
    let mut sidecar = Sidecar::with_workers(4);
    // The marker has listed the pods before these changes.
    sidecar.world.objects().annotate(0, json!({KARPENTER: "true"}));
    sidecar.world.objects().annotate(1, json!({AUTOSCALER: "true"}));
    sidecar.world.objects().annotate(2, json!({AUTOSCALER: "on-completion"}));
    sidecar.observe(|_| None).await;
    assert!(sidecar.is_marked(0));
    assert_eq!(sidecar.annotations(1), json!({AUTOSCALER: "true", "ostler.dev/worker": "busy"}));
    sidecar.world.objects().annotate(3, json!({KARPENTER: "2h"}));
    sidecar.observe(|_| Some(60)).await;
    for (n, (key, value)) in
        [(KARPENTER, "true"), (AUTOSCALER, "true"), (AUTOSCALER, "on-completion"), (KARPENTER, "2h")]
            .into_iter()
            .enumerate()
    {
        assert_eq!(sidecar.annotations(n), json!({key: value, "ostler.dev/worker": "idle"}));
    }
}

#[tokio::test]
async fn without_an_answer_from_ray_every_worker_is_marked() {
    let mut sidecar = Sidecar::with_workers(2);
    sidecar.observe(|n| (n == 0).then_some(60)).await;
    let mut sidecar = Sidecar::start(sidecar.world, USUAL);
    sidecar.wait(5).await;
    assert_eq!(
        (sidecar.is_marked(0), sidecar.is_marked(1), sidecar.writes()),
        (false, true, 2),
        "a restart changes nothing"
    );
    sidecar.observe(|n| (n == 0).then_some(65)).await;
    sidecar.wait(15).await;
    assert!(sidecar.is_marked(0) && sidecar.is_marked(1));
    assert!(sidecar.marker.warnings(sidecar.now)[0].contains("all of them are marked"));
}

#[tokio::test]
async fn the_head_stays_marked_until_marking_is_turned_off() {
    let sidecar = Sidecar::with_workers(2);
    sidecar.world.objects().pods[0]["metadata"]["labels"]["ray.io/node-type"] = "head".into();
    let mut sidecar = Sidecar::start(sidecar.world, USUAL);
    sidecar.observe(|n| (n == 0).then_some(600)).await;
    assert!(sidecar.is_marked(0) && sidecar.annotations(0)["ostler.dev/worker"].is_null());
    let mut sidecar = Sidecar::start(sidecar.world, Marking::Off);
    sidecar.wait(0).await;
    assert_eq!([sidecar.annotations(0), sidecar.annotations(1)], [json!({}), json!({})]);
}

#[tokio::test]
async fn a_missing_permission_is_reported_until_it_is_granted() {
    let mut sidecar = Sidecar::with_workers(1);
    sidecar.world.objects().pods_are_read_only = true;
    sidecar.observe(|_| None).await;
    sidecar.list();
    sidecar.observe(|_| None).await;
    assert!(sidecar.marker.warnings(sidecar.now)[0].contains("forbidden"));
    assert_eq!(sidecar.writes(), 1, "it waits before it tries again");
    sidecar.world.objects().pods_are_read_only = false;
    sidecar.wait(5).await;
    assert!(sidecar.is_marked(0) && sidecar.marker.warnings(sidecar.now).is_empty());
}

#[tokio::test]
async fn an_old_listing_does_not_hide_that_a_mark_is_gone() {
    let mut sidecar = Sidecar::with_workers(1);
    sidecar.observe(|_| None).await;
    let (began, marked) = (Instant::now(), sidecar.world.objects().read().1);
    sidecar.observe(|_| Some(60)).await;
    sidecar.marker.update_pods(&marked, began);
    sidecar.observe(|_| None).await;
    assert!(sidecar.is_marked(0));
}
