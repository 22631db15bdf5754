//! Tests of the annotations of Ray workers and of pods that request a surge.

use super::*;
use ostler_model::DrainMotive;
use ostler_model::kube::{DrainRules, EvictionBlocker};
use serde_json::json;

fn object(annotations: Value, mut spec: Value) -> Value {
    spec["containers"] = json!([{"name": "c"}]);
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5d8f", "uid": "r", "controller": true});
    json!({"kind": "Pod", "spec": spec, "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        "metadata": {"namespace": "a", "name": "p", "annotations": annotations, "ownerReferences": [owner],
            "labels": {"app": "web", "pod-template-hash": "5d8f"}}})
}

/// For a node that need not go, and for one that must.
fn blockers(annotations: Value) -> [Option<EvictionBlocker>; 2] {
    let state = workload_state(&facts(vec![object(annotations, json!({}))]), &BTreeMap::new(), NOW);
    let pod = &state.cluster.as_ref().expect("a cluster").pods[0];
    [DrainMotive::Saving, DrainMotive::Renewal]
        .map(|motive| pod.eviction_blocker(&DrainRules::default().for_motive(motive), NOW))
}

#[test]
fn only_the_marks_of_users_keep_a_node_that_must_go() {
    let (karpenter, autoscaler) =
        ("karpenter.sh/do-not-disrupt", "cluster-autoscaler.kubernetes.io/safe-to-evict");
    let marked = |own: &str, more: Value| {
        let mut all = json!({"ostler.dev/worker": "busy", "ostler.dev/marks": own, karpenter: "true", autoscaler: "false"});
        more.as_object().into_iter().flatten().for_each(|(key, value)| all[key] = value.clone());
        all
    };
    let (both, forbidden) =
        (format!("{karpenter},{autoscaler}"), [Some(EvictionBlocker::ForbiddenByAnnotation); 2]);
    assert_eq!(blockers(marked(&both, json!({}))), [Some(EvictionBlocker::BusyRayWorker), None]);
    assert_eq!(
        blockers(marked(&both, json!({"ostler.dev/leave": "old"}))),
        [Some(EvictionBlocker::DrainingRayWorker), None]
    );
    assert_eq!(
        blockers(marked(&both, json!({"ostler.dev/stateful": "true"}))),
        [Some(EvictionBlocker::BusyRayWorker), Some(EvictionBlocker::StatefulRayWorker)]
    );
    assert_eq!(blockers(marked(autoscaler, json!({}))), forbidden);
    assert_eq!(blockers(marked(&both, json!({"ostler.dev/do-not-disrupt": "true"}))), forbidden);
    assert_eq!(blockers(json!({"ostler.dev/marks": karpenter, karpenter: "true"})), forbidden, "the head");
    assert_eq!(blockers(json!({"ostler.dev/worker": "idle"})), [None; 2]);
    assert_eq!(blockers(json!({"ostler.dev/worker": "busy", autoscaler: "true"})), [None; 2]);
}

#[test]
fn a_pod_that_runs_to_completion_may_finish_whoever_owns_it() {
    let blocker = |kind: &str, restarts: &str, annotations: Value, rules: DrainRules| {
        let mut pod = object(annotations, json!({"restartPolicy": restarts}));
        pod["metadata"]["ownerReferences"][0]["kind"] = kind.into();
        let state = workload_state(&facts(vec![pod]), &BTreeMap::new(), NOW);
        state.cluster.as_ref().expect("a cluster").pods[0].eviction_blocker(&rules, NOW)
    };
    let usual = DrainRules { let_jobs_finish: true, ..DrainRules::default() };

    for (kind, restarts) in [
        ("PyTorchJob", "OnFailure"),
        ("TFJob", "Always"),
        ("Workflow", "Never"),
        ("Pod", "Never"),
        ("RayCluster", "Always"),
    ] {
        for motive in [DrainMotive::Saving, DrainMotive::Renewal, DrainMotive::Mandatory] {
            let found = blocker(kind, restarts, json!({}), usual.for_motive(motive));
            assert_eq!(found, Some(EvictionBlocker::MustComplete), "{kind}");
        }
        assert_eq!(
            blocker(kind, restarts, json!({}), usual.for_motive(DrainMotive::Interruption)),
            None,
            "{kind}"
        );
        assert_eq!(
            blocker(kind, restarts, json!({"ostler.dev/safe-to-evict": "true"}), usual),
            None,
            "{kind}"
        );
        assert_eq!(blocker(kind, restarts, json!({}), DrainRules::default()), None, "{kind}");
    }
    assert_eq!(blocker("CloneSet", "Always", json!({}), usual), None);
    assert_eq!(blocker("RayCluster", "Never", json!({"ostler.dev/worker": "idle"}), usual), None);
}

#[test]
fn a_pod_stays_until_its_deployment_is_known_to_allow_a_surge() {
    assert_eq!(blockers(json!({"ostler.dev/surge": "true"})), [Some(EvictionBlocker::SurgeImpossible); 2]);
    assert_eq!(blockers(json!({"ostler.dev/surge": "false"})), [None; 2]);
}

#[test]
fn volumes_and_affinity_can_block_a_second_pod() {
    let claim = |mode: &str| json!({"kind": "PersistentVolumeClaim", "metadata": {"namespace": "a", "name": mode}, "spec": {"accessModes": [mode]}});
    let facts = facts(vec![claim("ReadWriteOnce"), claim("ReadWriteMany")]);
    let volume =
        |name: &str| json!({"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]});
    let term = |kind: &str, app: &str, topology: &str| {
        let term = json!({"topologyKey": topology, "labelSelector": {"matchLabels": {"app": app}}});
        json!({"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}})
    };
    let (host, zone) = ("kubernetes.io/hostname", "topology.kubernetes.io/zone");
    for (spec, blocks) in [
        (volume("ReadWriteOnce"), true),
        (volume("ReadWriteMany"), false),
        (term("podAntiAffinity", "web", zone), true),
        (term("podAntiAffinity", "web", host), false),
        (term("podAntiAffinity", "other", zone), false),
        (term("podAffinity", "web", host), true),
        (json!({"resourceClaims": [{"name": "gpu", "resourceClaimName": "one"}]}), true),
        (json!({"tolerations": [{"operator": "Exists"}]}), true),
        (json!({"tolerations": [{"operator": "Exists", "effect": "NoExecute"}]}), false),
    ] {
        let pod =
            parse_pod(object(json!({}), spec.clone()), Release::NEWEST).expect("a pod").expect("it runs");
        assert_eq!(facts.second_pod_blocker(&pod).is_some(), blocks, "{spec}");
    }
}

#[test]
fn a_job_that_does_not_start_is_named() {
    let warnings = |restart_policy: &str, reason: &str, waited: u64| {
        let mut pod = object(json!({}), json!({"nodeName": "n1", "restartPolicy": restart_policy}));
        let container = json!({"name": "c", "state": {"waiting": {"reason": reason}}});
        pod["status"] = json!({"phase": "Pending", "startTime": "1970-01-01T00:00:00Z", "containerStatuses": [container]});
        facts(vec![pod]).unstarted_pod_warnings(Timestamp(waited * 1000)).concat()
    };

    assert!(
        warnings("Never", "ErrImagePull", 5)
            .contains("a/p has not started since 1970-01-01T00:00:00Z (ImagePullBackOff)")
    );
    assert!(warnings("Never", "ContainerCreating", 900).contains("node n1"));
    assert_eq!(warnings("Never", "ContainerCreating", 5), "");
    assert_eq!(warnings("Always", "ErrImagePull", 900), "");
}

#[test]
fn empty_dir_does_not_cover_a_host_path() {
    let blocker = |volumes: Value, evict_empty_dir: bool| {
        let state = workload_state(
            &facts(vec![object(json!({}), json!({"volumes": volumes}))]),
            &BTreeMap::new(),
            NOW,
        );
        state.cluster.expect("a cluster").pods[0]
            .eviction_blocker(&DrainRules { evict_empty_dir, ..DrainRules::default() }, NOW)
    };
    let scratch = json!({"name": "scratch", "emptyDir": {}});
    let host = json!({"name": "host", "hostPath": {"path": "/data"}});

    assert_eq!(blocker(json!([scratch]), true), None);
    assert_eq!(blocker(json!([scratch]), false), Some(EvictionBlocker::LocalStorage));
    assert_eq!(blocker(json!([scratch, host]), true), Some(EvictionBlocker::LocalStorage));
}

#[test]
fn only_unready_pods_under_always_allow_are_exempt_from_their_budget() {
    let is_exempt = |ready: &str, policy: &str| {
        let mut pod = object(json!({}), json!({"nodeName": "n1"}));
        pod["status"]["conditions"][0]["status"] = ready.into();
        let budget = json!({"kind": "PodDisruptionBudget", "metadata": {"namespace": "a", "name": "web"},
            "spec": {"selector": {"matchLabels": {"app": "web"}}, "unhealthyPodEvictionPolicy": policy}});
        let state = workload_state(&facts(vec![pod, budget]), &BTreeMap::new(), NOW);
        state.cluster.expect("a cluster").pods[0].eviction.is_exempt_from_budget
    };

    assert!(is_exempt("False", "AlwaysAllow"));
    assert!(!is_exempt("True", "AlwaysAllow") && !is_exempt("False", "IfHealthyBudget"));
}

#[test]
fn a_pod_that_counts_as_a_daemon_keeps_no_node() {
    for (value, is_movable) in [("true", false), ("false", true)] {
        let annotations = json!({"cluster-autoscaler.kubernetes.io/daemonset-pod": value});
        let state = workload_state(&facts(vec![object(annotations, json!({}))]), &BTreeMap::new(), NOW);
        assert_eq!(state.cluster.expect("a cluster").pods[0].is_movable(), is_movable);
    }
}
