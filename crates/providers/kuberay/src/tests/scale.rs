//! Tests of how launches and terminations change the worker groups, with a simulated clock.

use super::conformance::spec;
use super::fake_cluster::FakeCluster;
use crate::state::State;
use ostler_model::{FailureClass, LaunchToken, Millis};
use ostler_provider::ProviderError;
use ostler_replicas::Requests;
use serde_json::json;
use std::collections::BTreeMap;

type Refusals = BTreeMap<LaunchToken, ProviderError>;

/// Simulates the callers of a provider, by holding their pending requests.
pub(super) struct Callers {
    pub(super) world: FakeCluster,
    pub(super) wanted: Requests,
    patience: Option<Millis>,
}

impl Callers {
    pub(super) fn new(world: FakeCluster, patience: Option<Millis>) -> Self {
        Self { world, wanted: Requests::default(), patience }
    }

    pub(super) fn launch(&mut self, group: &str, instance: &str) {
        let token = LaunchToken::from_attempt(&instance.into(), 1);
        self.wanted.specs.insert(token.clone(), spec(group, instance).into());
        self.wanted.launches.insert(token);
    }

    pub(super) fn end(&mut self, pod: &str) {
        self.wanted.terminations.insert(pod.into());
    }

    /// Runs one reconcile pass and applies its patch, then runs the operator.
    pub(super) fn look(&mut self) -> (State, Refusals) {
        let mut objects = self.world.objects();
        let (cluster, pods) = objects.read();
        let mut state = State::new(&cluster, &pods, objects.now).expect("a good ledger");
        state.annotation.writer = "a test".into();
        let answers = state.apply(&self.wanted, self.patience).launches;
        if let Some(patch) = state.patch(&cluster) {
            assert!(objects.patch(&patch), "nobody else writes");
        }
        self.wanted.terminations.clear();
        self.wanted.launches.retain(|launch| !answers.contains_key(launch));
        let refusals =
            answers.into_iter().filter_map(|(launch, answer)| Some((launch, answer.err()?))).collect();
        objects.now = objects.now + Millis::secs(1);
        objects.reconcile();
        drop(objects);
        (state, refusals)
    }

    /// Runs passes until no request is pending and everything has settled.
    pub(super) fn settle(&mut self) -> State {
        let mut all = self.look();
        for _ in 0..20 {
            all = self.look();
        }
        assert!(self.wanted.launches.is_empty(), "some launches get no answer: {:?}", self.wanted.launches);
        all.0
    }
}

fn machines(state: &State) -> Vec<String> {
    state.listing(&"demo".into()).instances.iter().map(|machine| machine.id.to_string()).collect()
}

#[test]
fn only_the_named_pods_go() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), None);
    (0..4).for_each(|n| callers.launch("small", &format!("i{n}")));
    callers.look();
    assert_eq!(
        (callers.world.replicas(0), callers.world.objects().patches),
        (4, 1),
        "four launches are one patch"
    );
    let before = machines(&callers.settle());
    assert_eq!(before.len(), 4);
    callers.end(&before[1]);
    callers.end(&before[2]);
    let after = machines(&callers.settle());
    assert_eq!((after, callers.world.replicas(0)), (vec![before[0].clone(), before[3].clone()], 2));
}

/// The second group gets its turn at once, and the pods of the first one that do exist stay.
#[test]
fn a_quota_refuses_the_launches_beyond_it() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), None);
    callers.world.objects().quota.insert("small".into(), 3);
    (0..5).for_each(|n| callers.launch("small", &format!("i{n}")));
    callers.look();
    let (_, refusals) = callers.look();
    let classes: Vec<FailureClass> = refusals.values().map(|refusal| refusal.class).collect();
    assert_eq!(classes, [FailureClass::Quota; 2]);
    let text = refusals.values().next().expect("there are two").to_string();
    assert!(
        text.contains("worker group small: pods \"demo-small-worker-\" is forbidden: exceeded quota"),
        "{text}"
    );
    assert_eq!((machines(&callers.settle()).len(), callers.world.replicas(0)), (3, 3));
}

#[test]
fn a_pod_without_a_node_is_given_up_in_time() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), Some(Millis::secs(60)));
    callers.world.objects().nodes.insert("small".into(), 1);
    callers.launch("small", "a");
    callers.launch("small", "b");
    for _ in 0..60 {
        let (_, refusals) = callers.look();
        assert!(refusals.is_empty(), "too early: {refusals:?}");
    }
    let refused = (0..5).find_map(|_| callers.look().1.into_values().next()).expect("a refusal");
    assert_eq!((refused.class, refused.code), (FailureClass::OutOfCapacity, "OSTLER-P507"));
    assert!(refused.message.contains("Insufficient cpu"), "{refused}");
    assert_eq!((machines(&callers.settle()).len(), callers.world.replicas(0)), (1, 1));
    assert_eq!(callers.world.pods("small").len(), 1, "the pod that was given up is gone");
}

/// A worker that has finished its drain ends before it is terminated, and the operator replaces it.
#[test]
fn nobody_gets_a_replacement_that_was_not_asked_for() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), None);
    callers.launch("small", "a");
    callers.launch("small", "b");
    let first = machines(&callers.settle());
    let fail = |world: &FakeCluster| world.objects().pods[0]["status"]["phase"] = json!("Failed");
    fail(&callers.world);
    callers.world.objects().reconcile();
    assert_eq!(callers.world.pods("small").len(), 2, "the operator has replaced it");
    assert_eq!(machines(&callers.settle()), first[1..], "and it is gone again");

    // Now somebody wants one.
    fail(&callers.world);
    callers.world.objects().reconcile();
    callers.launch("small", "c");
    let created = callers.world.objects().created;
    assert_eq!(
        (machines(&callers.settle()).len(), callers.world.objects().created),
        (1, created),
        "it takes the replacement"
    );
}

#[test]
fn pods_for_the_minimum_go_to_launches_first() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({"minReplicas": 2}))]), None);
    callers.world.objects().nodes.insert("small".into(), 0);
    callers.world.objects().reconcile();
    callers.launch("small", "a");
    callers.launch("small", "b");
    callers.look();
    callers.world.objects().nodes.clear();
    let state = callers.settle();
    assert_eq!((machines(&state).len(), callers.world.pods("small").len()), (2, 2));
    let launched =
        state.listing(&"demo".into()).instances.into_iter().filter_map(|machine| machine.launched_for);
    assert_eq!(launched.count(), 2);
}

#[test]
fn replicas_have_all_their_hosts() {
    let mut callers = Callers::new(FakeCluster::new(&[("slices", json!({"numOfHosts": 4}))]), None);
    callers.launch("slices", "a");
    callers.launch("slices", "b");
    let state = callers.settle();
    assert_eq!(
        (machines(&state).len(), callers.world.replicas(0)),
        (4, 1),
        "the other two hosts are machines as well"
    );
    callers.launch("slices", "c");
    let state = callers.settle();
    assert_eq!((machines(&state).len(), callers.world.replicas(0)), (8, 2));
    callers.end("slices-1-2");
    assert_eq!((machines(&callers.settle()).len(), callers.world.replicas(0)), (4, 1));
    assert_eq!(callers.world.pods("slices"), ["slices-2-0", "slices-2-1", "slices-2-2", "slices-2-3"]);
}

/// A manual scale-up is respected, and so is a manual scale-down as long as no worker is lost.
#[test]
fn replicas_of_others_are_respected() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), None);
    let by_hand = |world: &FakeCluster, replicas: i64| {
        world.objects().cluster["spec"]["workerGroupSpecs"][0]["replicas"] = json!(replicas);
    };
    by_hand(&callers.world, 3);
    callers.launch("small", "a");
    assert_eq!((machines(&callers.settle()).len(), callers.world.replicas(0)), (3, 3));
    by_hand(&callers.world, 0);
    assert_eq!((machines(&callers.settle()).len(), callers.world.replicas(0)), (3, 3));
}

/// `kubectl replace` removes annotations that it does not know.
#[test]
fn a_lost_ledger_costs_no_worker() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), None);
    (0..3).for_each(|n| callers.launch("small", &format!("i{n}")));
    let before = machines(&callers.settle());
    callers.world.objects().cluster["metadata"]["annotations"] = json!({});
    callers.world.objects().cluster["spec"]["workerGroupSpecs"][0]["replicas"] = json!(0);
    assert_eq!(machines(&callers.settle()), before);
}

/// KubeRay leaves the pods of a removed group alone.
#[test]
fn pods_of_a_removed_group_can_be_terminated() {
    let mut callers = Callers::new(FakeCluster::new(&[("old", json!({})), ("new", json!({}))]), None);
    callers.launch("old", "a");
    let before = machines(&callers.settle());
    callers.world.objects().cluster["spec"]["workerGroupSpecs"].as_array_mut().expect("a list").remove(0);
    assert_eq!(machines(&callers.settle()), before);
    callers.end(&before[0]);
    assert_eq!((machines(&callers.settle()).len(), callers.world.pods("old").len()), (0, 0));
}

#[test]
fn pods_that_no_group_can_name_are_listed_as_unable_to_end() {
    let mut callers = Callers::new(FakeCluster::new(&[("old", json!({})), ("new", json!({}))]), None);
    callers.launch("old", "a");
    callers.settle();
    let mut after_removing_a_group = || {
        callers.world.objects().cluster["spec"]["workerGroupSpecs"].as_array_mut().expect("a list").remove(0);
        callers.settle().listing(&"demo".into()).instances.remove(0).termination_blocker
    };
    assert_eq!(after_removing_a_group(), None);
    assert!(after_removing_a_group().is_some_and(|why| why.contains("old is no longer in the RayCluster")));
}

#[test]
fn a_reordered_list_does_no_harm() {
    let world = FakeCluster::new(&[("small", json!({})), ("large", json!({}))]);
    let (cluster, pods) = world.objects().read();
    let mut state = State::new(&cluster, &pods, world.objects().now).expect("no ledger");
    let mut callers = Callers::new(world.clone(), None);
    callers.launch("small", "a");
    state.apply(&callers.wanted, None);
    let patch = state.patch(&cluster).expect("a change");
    world.objects().cluster["spec"]["workerGroupSpecs"].as_array_mut().expect("a list").reverse();
    assert!(!world.objects().patch(&patch), "the patch is for the wrong group");
    callers.settle();
    assert_eq!((world.replicas(0), world.replicas(1)), (0, 1));
}

#[test]
fn what_cannot_be_launched_is_said_at_once() {
    let groups = [("small", json!({"maxReplicas": 1})), ("paused", json!({"suspend": true}))];
    let mut callers = Callers::new(FakeCluster::new(&groups), None);
    for (group, instance) in [("small", "a"), ("small", "b"), ("paused", "c"), ("renamed", "d")] {
        callers.launch(group, instance);
    }
    let texts: Vec<String> = callers.look().1.into_values().map(|refusal| refusal.to_string()).collect();
    expect_test::expect![[r#"
        worker group small is at its maxReplicas of 1 [OSTLER-P505]
        worker group paused is suspended [OSTLER-P505]
        the RayCluster has no worker group renamed, it has only small, paused; rename the pool or the group [OSTLER-P504]"#]]
    .assert_eq(&texts.join("\n"));
}

#[test]
fn an_annotation_of_format_1_is_read_whole() {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({"replicas": 2}))]), None);
    {
        let mut objects = callers.world.objects();
        objects.reconcile();
        objects.cluster["spec"]["workerGroupSpecs"][0]["replicas"] = json!(3);
        let stored = r#"{"writer":"head, started 1","waiting":[{"launch":"c.1","group":"small","since":999000}],
            "pods":{"small":{"small-1-0":"a.2","small-2-0":""}},"ended":[{"pod":"small-0-0","launch":"z.1","at":990000}]}"#;
        objects.cluster["metadata"]["annotations"] = json!({"ostler.dev/launches": stored});
    }
    callers.launch("small", "z");
    let listed = callers.settle().listing(&"demo".into()).instances;
    let launches: Vec<_> = listed.into_iter().map(|machine| machine.launched_for).collect();
    assert_eq!(launches, [Some(("a".into(), 2)), None, Some(("c".into(), 1))]);
    assert_eq!(callers.world.replicas(0), 3, "the launch of the pod that has ended creates no other");
}

/// Four workers of a RayCluster whose operator deletes pods of its own choice.
fn without_in_tree_autoscaling(patience: Option<Millis>) -> (Callers, Vec<String>) {
    let mut callers = Callers::new(FakeCluster::new(&[("small", json!({}))]), patience);
    callers.world.objects().cluster["spec"]["enableInTreeAutoscaling"] = json!(null);
    (0..4).for_each(|n| callers.launch("small", &format!("i{n}")));
    let before = machines(&callers.settle());
    (callers, before)
}

#[test]
fn a_worker_that_stops_slowly_costs_no_other() {
    let (mut callers, before) = without_in_tree_autoscaling(None);
    callers.world.objects().delete_slowly(3, 10);
    assert_eq!((machines(&callers.settle()), callers.world.replicas(0)), (before[..3].to_vec(), 3));
}

#[test]
fn a_launch_that_is_given_up_beside_a_stopping_worker_costs_no_other() {
    let (mut callers, before) = without_in_tree_autoscaling(Some(Millis::secs(3)));
    callers.world.objects().delete_slowly(3, 10);
    callers.launch("small", "late");
    assert_eq!((machines(&callers.settle()), callers.world.replicas(0)), (before[..3].to_vec(), 3));
}

#[test]
fn a_replacement_that_is_created_during_a_pass_costs_no_other_worker() {
    let (mut callers, before) = without_in_tree_autoscaling(None);
    {
        let mut objects = callers.world.objects();
        objects.pods.pop();
        let (cluster, pods) = objects.read();
        objects.reconcile();
        let mut state = State::new(&cluster, &pods, objects.now).expect("a good ledger");
        state.apply(&callers.wanted, None);
        assert!(objects.patch(&state.patch(&cluster).expect("the loss is recorded")));
        objects.reconcile();
    }
    assert_eq!((machines(&callers.settle()), callers.world.replicas(0)), (before[..3].to_vec(), 3));
}

#[test]
fn hosts_that_an_older_operator_does_not_link_are_reported() {
    let mut callers =
        Callers::new(FakeCluster::new(&[("slices", json!({"numOfHosts": 2, "replicas": 1}))]), None);
    assert_eq!(callers.settle().listing(&"demo".into()).warnings, [""; 0]);
    for pod in &mut callers.world.objects().pods {
        pod["metadata"]["labels"].as_object_mut().expect("labels").remove("ray.io/worker-group-replica-name");
    }
    assert!(callers.settle().listing(&"demo".into()).warnings[0].contains("RayMultiHostIndexing"));
}

#[test]
fn a_gated_group_does_not_grow_and_keeps_its_gate_when_it_shrinks() {
    let strategy = json!({"scaleGate": [{"type": "queue.example/no-quota"}], "futureField": 1});
    let mut callers =
        Callers::new(FakeCluster::new(&[("gated", json!({"replicas": 1, "scaleStrategy": strategy}))]), None);
    callers.world.objects().reconcile();
    callers.look();

    callers.launch("gated", "a");
    let refusals: Vec<String> = callers.look().1.into_values().map(|refusal| refusal.to_string()).collect();
    assert_eq!(refusals, ["worker group gated has the scaleGate queue.example/no-quota [OSTLER-P505]"]);

    callers.end(&callers.world.pods("gated")[0]);
    callers.look();
    assert_eq!(callers.world.replicas(0), 0);
    let written = callers.world.objects().cluster["spec"]["workerGroupSpecs"][0]["scaleStrategy"].clone();
    assert_eq!(
        [&written["scaleGate"], &written["futureField"]],
        [&strategy["scaleGate"], &strategy["futureField"]]
    );
}
