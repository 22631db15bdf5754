//! Checks that building states incrementally gives the same results as building each from scratch.

use super::{Facts, NOW};
use crate::map::{Interner, Key, PodFacts, StateBuilder, workload_state};
use ostler_model::{Millis, NodeId, NodeStatus, Timestamp, WorkloadState};
use ostler_testkit::Dice;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Objects that change, read as the watches do.
#[derive(Default)]
struct World {
    facts: Facts,
    shared: Interner,
}

impl World {
    /// One object comes, is another now, or goes.
    fn change(&mut self, random: &mut Dice) {
        let object = match random.below(24) {
            0 | 1 => node(random),
            2 => csi_node(random),
            3 => budget(random),
            4 => claim(random),
            5 => volume(random),
            6 => class(random),
            7 => daemon(random),
            8 => buffer(random),
            9 => template(random),
            10 => namespace(random),
            _ => pod(random),
        };
        let text = |key: &str| object["metadata"][key].as_str().unwrap_or_default();
        let (kind, key) =
            (object["kind"].as_str().expect("a kind"), (text("namespace").into(), text("name").into()));
        match kind {
            _ if random.below(4) == 0 => self.facts.remove(kind, key),
            "Pod" => self.put_pod(key, object),
            _ => self.facts.put(object),
        }
    }

    fn put_pod(&mut self, key: Key, object: Value) {
        let before = self.facts.pods.parsed.get(&key).cloned();
        self.facts.put(object);
        let now =
            self.facts.pods.parsed.get_mut(&key).filter(|now| before.is_none_or(|b| !Arc::ptr_eq(&b, now)));
        now.into_iter().for_each(|now| *now = self.shared.intern_pod(PodFacts::clone(now)).into());
    }
}

fn node(random: &mut Dice) -> Value {
    let draining = random.below(3) == 0;
    // Of a taint whose effect nobody knows, the node cannot be read.
    let effect = random.one_of(&["NoSchedule", "NoSchedule", "NoSchedule", "NoIdea"]);
    let taints = if draining { json!([{"key": "ostler.dev/drain", "effect": effect}]) } else { json!([]) };
    let marks = if draining { json!({"ostler.dev/evict-until": "2026-01-01T00:20:00Z"}) } else { json!({}) };
    json!({"kind": "Node", "metadata": {"name": format!("n{}", random.below(12)), "annotations": marks},
        "spec": {"taints": taints},
        "status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "20"},
            "conditions": [{"type": "Ready", "status": random.one_of(&["True", "True", "False", "Unknown"])}]}})
}

fn csi_node(random: &mut Dice) -> Value {
    json!({"kind": "CSINode", "metadata": {"name": format!("n{}", random.below(12))},
        "spec": {"drivers": [{"name": "ebs", "nodeID": "i", "allocatable": {"count": random.below(3)}}]}})
}

fn budget(random: &mut Dice) -> Value {
    json!({"kind": "PodDisruptionBudget", "metadata": {"namespace": "a", "name": random.one_of(&["one", "other"])},
        "spec": {"selector": {"matchLabels": {(random.one_of(&["app", "tier", "own"])): "x"}}}})
}

fn claim(random: &mut Dice) -> Value {
    json!({"kind": "PersistentVolumeClaim", "metadata": {"namespace": "a", "name": random.one_of(&["data", "p-1-v"])},
        "spec": {"storageClassName": random.one_of(&["fast", "slow"]), "volumeName": random.one_of(&["", "disk"])}})
}

fn volume(random: &mut Dice) -> Value {
    json!({"kind": "PersistentVolume", "metadata": {"name": "disk"}, "status": {"phase": "Bound"},
        "spec": {"capacity": {"storage": "1Gi"}, "csi": {"driver": random.one_of(&["ebs", "nfs"]), "volumeHandle": "v"}}})
}

fn class(random: &mut Dice) -> Value {
    json!({"kind": "StorageClass", "metadata": {"name": random.one_of(&["fast", "slow"])}, "provisioner": "ebs",
        "volumeBindingMode": random.one_of(&["Immediate", "WaitForFirstConsumer"])})
}

fn daemon(random: &mut Dice) -> Value {
    let labels = json!({(random.one_of(&["app", "tier"])): "x"});
    json!({"kind": "DaemonSet", "metadata": {"namespace": "a", "name": random.one_of(&["p", "q"]), "uid": "set"},
        "spec": {"selector": {}, "template": {"metadata": {"labels": labels},
            "spec": {"containers": [{"name": "c"}], "volumes": volumes(random)}}}})
}

fn buffer(random: &mut Dice) -> Value {
    json!({"kind": "CapacityBuffer", "metadata": {"namespace": "a", "name": "room"},
        "spec": {"podTemplateRef": {"name": random.one_of(&["there", "nowhere"])}, "replicas": random.below(3)}})
}

fn template(random: &mut Dice) -> Value {
    json!({"kind": "PodTemplate", "metadata": {"namespace": "a", "name": "there"},
        "template": {"metadata": {"labels": {"app": random.one_of(&["x", "y"])}},
            "spec": {"containers": [{"name": "c"}], "topologySpreadConstraints": spread(random)}}})
}

fn namespace(random: &mut Dice) -> Value {
    json!({"kind": "Namespace", "metadata": {"name": "a", "labels": {"team": random.one_of(&["red", "blue"])}}})
}

fn pod(random: &mut Dice) -> Value {
    let name = format!("p-{}", random.below(12));
    let size = match random.below(4) {
        0 => format!("{}m", random.below(4_000)), // most are of a kind that was never seen before
        _ => random.one_of(&["1", "500m", "lots"]).to_owned(), // "lots" cannot be read
    };
    let mut pod = json!({"kind": "Pod",
        "metadata": {"namespace": random.one_of(&["a", "b"]), "name": name, "uid": random.one_of(&["u", "v"]),
            "creationTimestamp": "2026-01-01T00:09:30Z", "annotations": {},
            "labels": {"app": random.one_of(&["x", "y"]), "own": name}},
        "spec": {"priority": random.below(2), "volumes": volumes(random),
            "topologySpreadConstraints": spread(random),
            "containers": [{"name": "c", "resources": {"requests": {"cpu": size}}}]}});
    if random.below(3) > 0 {
        pod["spec"]["nodeName"] = format!("n{}", random.below(12)).into();
    }
    match random.below(5) {
        0 => {
            let until = format!("2026-01-01T00:{}:00Z", 10 + random.below(10));
            pod["metadata"]["deletionTimestamp"] = until.into();
        }
        1 => {
            let delay = random.one_of(&["45s", "10m", "2m"]);
            pod["metadata"]["annotations"]["ostler.dev/pod-scale-up-delay"] = delay.into();
        }
        2 => {
            pod["metadata"]["ownerReferences"] = json!([{"kind": "DaemonSet", "name": "p", "uid": "set",
                "controller": true, "apiVersion": "apps/v1"}]);
        }
        3 => pod["spec"]["schedulingGates"] = json!([{"name": "gate"}]),
        _ => {}
    }
    pod
}

fn volumes(random: &mut Dice) -> Value {
    match random.below(8) {
        0 => json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]),
        1 => {
            json!([{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": {"storageClassName": "fast"}}}}])
        }
        _ => json!([]),
    }
}

fn spread(random: &mut Dice) -> Value {
    if random.below(8) > 0 {
        return json!([]);
    }
    json!([{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {(random.one_of(&["app", "own", "tier"])): "x"}}}])
}

#[test]
fn what_is_kept_changes_nothing() {
    (0..20).for_each(|seed| look_at_a_world(seed, 150));
}

fn look_at_a_world(seed: u64, steps: usize) {
    let (mut random, mut world, mut joiner) = (Dice(seed), World::default(), StateBuilder::default());
    let (mut idle_since, mut held, mut now) = (BTreeMap::new(), Vec::new(), NOW);
    for step in 0..steps {
        (0..random.below(4)).for_each(|_| world.change(&mut random));
        now = now + Millis(random.below(3) * 4_000);
        let state = joiner.build(&world.facts, &idle_since, now);
        assert_eq!(state, workload_state(&world.facts, &idle_since, now), "seed {seed}, step {step}");
        let next = joiner.next_change_at().unwrap_or(now + Millis::secs(3_600));
        let until_then = workload_state(&world.facts, &idle_since, Timestamp(next.0 - 1));
        assert_eq!(
            timeless(&state),
            timeless(&until_then),
            "seed {seed}, step {step}: time alone changes it sooner"
        );
        let idle = state.nodes.iter().filter(|node| node.status == NodeStatus::Idle);
        let since = |id: &NodeId| idle_since.get(id).copied().unwrap_or(now);
        idle_since = idle.map(|node| (node.id.clone(), since(&node.id))).collect();
        // Others have some looks for longer than the next one.
        if random.below(3) == 0 {
            held.push(state);
        }
        if random.below(2) == 0 {
            held.clear();
        }
    }
}

/// A look without what counts time.
fn timeless(state: &WorkloadState) -> WorkloadState {
    let mut state = state.clone();
    Arc::make_mut(&mut state.nodes).iter_mut().for_each(|node| node.idle = Millis(0));
    let pods = &mut Arc::make_mut(state.cluster.as_mut().expect("a cluster")).pods;
    pods.iter_mut()
        .for_each(|pod| pod.ignore_reason = pod.ignore_reason.as_ref().map(|_| "for some reason".into()));
    state
}

#[test]
fn the_moment_at_which_time_changes_a_look_is_told() {
    let yaml = |delay: &str| {
        json!({"kind": "Pod", "metadata": {"namespace": "a", "name": "p", "creationTimestamp": "2026-01-01T00:10:00Z",
            "annotations": {"ostler.dev/pod-scale-up-delay": delay}}, "spec": {"containers": [{"name": "c"}]}})
    };
    let (mut facts, mut joiner) = (Facts::default(), StateBuilder::default());
    facts.put(yaml("30s"));
    let waits =
        |state: &WorkloadState| state.cluster.as_ref().expect("a cluster").pods[0].ignore_reason.is_some();
    assert!(waits(&joiner.build(&facts, &BTreeMap::new(), NOW)));
    let at: Timestamp = joiner.next_change_at().expect("its delay ends");
    assert_eq!(at, NOW + Millis::secs(30));
    assert!(waits(&joiner.build(&facts, &BTreeMap::new(), Timestamp(at.0 - 1))));
    assert!(!waits(&joiner.build(&facts, &BTreeMap::new(), at)));
    assert_eq!(joiner.next_change_at(), None, "it is over");
}

#[test]
fn a_pod_needs_a_node_only_if_its_scheduler_says_so() {
    for (reason, is_ignored) in
        [("Unschedulable", false), ("SchedulingGated", false), ("SchedulingSkipped", true)]
    {
        let status = format!("{{conditions: [{{type: PodScheduled, status: 'False', reason: {reason}}}]}}");
        let pod = format!(
            "{{kind: Pod, metadata: {{name: p}}, spec: {{containers: [{{name: c}}]}}, status: {status}}}"
        );

        assert_eq!(
            super::observe(&pod).cluster.expect("a cluster").pods[0].ignore_reason.is_some(),
            is_ignored,
            "{reason}"
        );
    }
}

#[test]
fn a_pod_of_another_scheduler_needs_a_node_only_once_that_has_tried_it() {
    let unschedulable = "{conditions: [{type: PodScheduled, status: 'False', reason: Unschedulable}]}";
    for (scheduler, status, is_ignored) in [
        ("default-scheduler", "{}", false),
        ("fargate-scheduler", "{}", true),
        ("fargate-scheduler", "{nominatedNodeName: 0a1b2c}", true),
        ("volcano", unschedulable, false),
    ] {
        let spec = format!("{{schedulerName: {scheduler}, containers: [{{name: c}}]}}");
        let pod = format!("{{kind: Pod, metadata: {{name: p}}, spec: {spec}, status: {status}}}");
        let cluster = super::observe(&pod).cluster.expect("a cluster");
        assert_eq!(cluster.pods[0].ignore_reason.is_some(), is_ignored, "{scheduler} {status}");
    }
}
