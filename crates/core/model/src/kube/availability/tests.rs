use super::*;
use crate::index::SpecIx;
use crate::kube::{Eviction, Owner};
use alloc::format;

/// One app, whose first replicas run on the draining node `old`.
struct Fixture {
    cluster: Cluster,
    owner: Arc<Owner>,
    moving: MovingApps,
    now: Timestamp,
}

impl Fixture {
    fn new(kind: &str, ready: usize) -> Self {
        let owner = Arc::new(Owner { kind: kind.into(), name: "web".into(), uid: "web".into() });
        let cluster = Cluster { specs: alloc::vec![PodSpec::default()], ..Cluster::default() };
        let mut fixture = Self { cluster, owner, moving: MovingApps::default(), now: Timestamp(1_000) };
        for _ in 0..ready {
            fixture.add("old", true);
        }
        fixture
    }

    fn add(&mut self, node: &str, is_ready: bool) {
        let name: Arc<str> = format!("web-{}-{}", self.now.0, self.cluster.pods.len()).into();
        let unready_since = if is_ready { None } else { Some(self.now) };
        self.cluster.pods.push(Pod {
            name: name.clone(),
            uid: name,
            spec: SpecIx::default(),
            node: Some(node.into()),
            nominated: None,
            created_at: self.now,
            terminating: false,
            ignore_reason: None,
            owner: Some(self.owner.clone()),
            eviction: Eviction { unready_since, ..Eviction::default() },
        });
    }

    fn delete(&mut self, count: usize) {
        self.cluster.pods.drain(..count);
    }

    /// Updates the state, and then lets time pass. Returns the minimum of ready replicas, if the app is still tracked.
    fn update_and_wait(&mut self, seconds: u64) -> Option<u32> {
        let old = NodeId::new("old");
        let nodes = NodeRoles { draining: [&old].into(), ..NodeRoles::default() };
        self.moving.update(&apps_without_pdb(&self.cluster, i32::MIN, self.now), &nodes, self.now);
        self.now = self.now + Millis::secs(seconds);
        self.moving.min_ready_by_app().into_values().next().map(|minimum| minimum.count)
    }
}

#[test]
fn a_quarter_may_be_unavailable_rounded_up() {
    for (replicas, min_ready) in
        [(1, None), (2, Some(1)), (3, Some(2)), (5, Some(3)), (20, Some(15)), (150, Some(112))]
    {
        assert_eq!(Fixture::new("ReplicaSet", replicas).update_and_wait(1), min_ready, "{replicas}");
    }
}

#[test]
fn only_replicas_that_were_unready_before_the_move_are_excused() {
    let mut fixture = Fixture::new("ReplicaSet", 8);
    for _ in 0..4 {
        fixture.add("other", false);
    }
    assert_eq!(fixture.update_and_wait(5), Some(6));

    // Neither a successor nor a replica that fails during the move lowers the minimum.
    fixture.delete(1);
    fixture.add("new", false);
    fixture.cluster.pods[0].eviction.unready_since = Some(fixture.now);
    assert_eq!(fixture.update_and_wait(3600), Some(6));
    assert_eq!(fixture.update_and_wait(5), Some(6));

    // Once the excused replicas are ready, they are protected too.
    for pod in &mut fixture.cluster.pods[7..11] {
        pod.eviction.unready_since = None;
    }
    assert_eq!(fixture.update_and_wait(5), Some(9));
}

#[test]
fn a_missing_replica_counts_until_the_app_must_have_been_scaled_down() {
    let mut fixture = Fixture::new("ReplicaSet", 20);
    fixture.update_and_wait(5);
    fixture.delete(12);
    assert_eq!(fixture.update_and_wait(29), Some(15));
    assert_eq!(fixture.update_and_wait(1), Some(15));
    assert_eq!(fixture.update_and_wait(1), Some(6));
}

#[test]
fn a_stateful_set_that_creates_its_pods_in_turn_keeps_its_size() {
    let mut fixture = Fixture::new("StatefulSet", 8);
    fixture.update_and_wait(5);
    fixture.delete(2);
    fixture.add("new", false);
    for _ in 0..3 {
        assert_eq!(fixture.update_and_wait(600), Some(6));
    }
}

#[test]
fn an_app_is_forgotten_once_its_successors_have_stayed_ready() {
    let mut fixture = Fixture::new("ReplicaSet", 2);
    fixture.update_and_wait(5);
    fixture.delete(2);
    fixture.add("new", true);
    fixture.add("new", false);
    assert_eq!(fixture.update_and_wait(5), Some(1));

    fixture.cluster.pods[1].eviction.unready_since = None;
    assert_eq!(fixture.update_and_wait(60), Some(1));
    fixture.cluster.pods[1].eviction.unready_since = Some(fixture.now);
    assert_eq!(fixture.update_and_wait(3600), Some(1));

    fixture.cluster.pods[1].eviction.unready_since = None;
    assert_eq!(fixture.update_and_wait(300), Some(1));
    assert_eq!(fixture.update_and_wait(5), None);
}

#[test]
fn replicas_that_became_ready_after_the_last_plan_are_not_spare() {
    let mut fixture = Fixture::new("ReplicaSet", 2);
    let created_at = fixture.now;
    for _ in 0..6 {
        fixture.add("old", false);
    }
    fixture.update_and_wait(5);

    let minimum = fixture.moving.min_ready_by_app().into_values().next().expect("the app is tracked");
    assert_eq!(minimum.given_unready([created_at; 6].into_iter()), 1);
    assert_eq!(minimum.given_unready([].into_iter()), 7);
    // An unready successor does not take the place of an excused replica.
    assert_eq!(minimum.given_unready([fixture.now].into_iter()), 7);
}

#[test]
fn the_successor_of_an_excused_replica_raises_the_limit_only_until_it_is_ready() {
    let mut fixture = Fixture::new("ReplicaSet", 0);
    fixture.add("old", false);
    fixture.add("old", true);
    fixture.add("old", true);
    assert_eq!(fixture.update_and_wait(5), Some(1));

    fixture.delete(1);
    fixture.add("new", false);
    assert_eq!(fixture.update_and_wait(5), Some(1));
    fixture.delete(1);
    fixture.add("new", false);
    assert_eq!(fixture.update_and_wait(5), Some(1));

    fixture.cluster.pods[1].eviction.unready_since = None;
    assert_eq!(fixture.update_and_wait(5), Some(2));
}
