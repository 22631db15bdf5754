//! Tests of the conversion of ProvisioningRequests.

use super::observe;
use ostler_model::kube::RequestStage;

const CLUSTER: &str = "
{kind: PodTemplate, metadata: {name: worker, namespace: ml}, template: {spec: {containers: [{name: c}]}}}
---
kind: Pod
metadata: {name: first, namespace: ml, annotations: {autoscaling.x-k8s.io/consume-provisioning-request: job}}
spec: {containers: [{name: c}]}
---
kind: ProvisioningRequest
metadata: {name: job, namespace: ml}
spec:
  provisioningClassName: best-effort-atomic-scale-up.autoscaling.x-k8s.io
  podSets: [{podTemplateRef: {name: worker}, count: 3}]
";

/// The stage and the pods to come, and whether the pod that exists is held back.
fn with_condition(kind: &str, time: &str) -> (Option<(RequestStage, u32)>, bool) {
    let condition = format!("{{type: {kind}, status: 'True', lastTransitionTime: '2026-01-01T{time}Z'}}");
    let cluster =
        observe(&format!("{CLUSTER}status: {{conditions: [{condition}]}}")).cluster.expect("a cluster");
    let request = cluster
        .provisioning_requests
        .first()
        .map(|one| (one.stage, one.pod_sets.iter().map(|set| set.1).sum()));
    (request, cluster.pods[0].ignore_reason.is_some())
}

#[test]
fn a_pod_counts_once_throughout_the_life_of_its_request() {
    assert_eq!(with_condition("Accepted", "00:00:00"), (Some((RequestStage::ScaleUp, 3)), true));
    assert_eq!(with_condition("Provisioned", "00:00:01"), (Some((RequestStage::Booked, 2)), false));
    assert_eq!(with_condition("Provisioned", "00:00:00"), (Some((RequestStage::Expired, 0)), false));
    assert_eq!(with_condition("BookingExpired", "00:00:00"), (None, false));
}

#[test]
fn broken_requests_are_named_and_those_of_others_are_left_alone() {
    for (from, to, why) in [
        ("{name: worker}", "{name: lost}", "ProvisioningRequest ml/job: PodTemplate lost does not exist"),
        (
            "count: 3",
            "count: 99999",
            "ProvisioningRequest ml/job: it may have at most 32 pod sets of 16384 pods each",
        ),
        ("best-effort", "other", ""),
    ] {
        let state = observe(&CLUSTER.replace(from, to));
        assert_eq!(state.skipped.concat(), why);
        assert_eq!(state.cluster.expect("a cluster").provisioning_requests, []);
    }
}
