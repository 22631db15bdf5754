//! Tests of how the resource requests of a Pod are computed.

use super::{Release, check};
use crate::map::parse_pod;
use expect_test::expect;

#[test]
fn init_containers_sidecars_and_overhead() {
    // start: sidecar 100m, then 1 + 100m, then the next sidecar 200m more; running: 500m + 300m; so 1.1
    // CPU, + 0.25.
    check(
        r#"
kind: Pod
metadata: {name: p, namespace: default}
spec:
  initContainers:
  - {name: proxy, restartPolicy: Always, resources: {requests: {cpu: 100m, memory: 50Mi}}}
  - {name: setup, resources: {requests: {cpu: 1, memory: 10Mi, example.com/fpga: 1}}}
  - {name: logs, restartPolicy: Always, resources: {requests: {cpu: 200m}}}
  containers:
  - {name: a, resources: {requests: {cpu: 300m, memory: 100Mi}}}
  - {name: b, resources: {requests: {cpu: 200m, memory: "1e8", ephemeral-storage: 1Gi, nvidia.com/gpu: "1", hugepages-2Mi: 4Mi}}}
  overhead: {cpu: 250m, memory: 1Mi}
  runtimeClassName: kata
"#,
        &expect![[r#"
            spec 0 {namespace: default, requests: {cpu: 1.35, ephemeral-storage: 1073741824, example.com/fpga: 1, hugepages-2Mi: 4194304, memory: 258334976, nvidia.com/gpu: 1, pods: 1}, scheduler: default-scheduler}
            pod {eviction: {grace: 30000}, name: p}
        "#]],
    );
}

#[test]
fn requests_of_the_whole_pod() {
    check(
        r#"
kind: Pod
metadata: {name: p, namespace: default}
spec:
  resources: {requests: {cpu: 3, memory: 1Gi}, limits: {cpu: 4}}
  containers:
  - {name: a, resources: {requests: {cpu: 300m, memory: 100Mi, ephemeral-storage: 5Gi}}}
"#,
        &expect![[r#"
            spec 0 {namespace: default, requests: {cpu: 3, ephemeral-storage: 5368709120, memory: 1073741824, pods: 1}, scheduler: default-scheduler}
            pod {eviction: {grace: 30000}, name: p}
        "#]],
    );
}

#[test]
fn amounts_are_rounded_up_after_they_are_summed() {
    check(
        r#"
kind: Pod
metadata: {name: p, namespace: default}
spec:
  containers:
  - {name: a, resources: {requests: {cpu: 400u, memory: 100m}}}
  - {name: b, resources: {requests: {cpu: 500u, memory: 0.2}}}
  - {name: c, resources: {requests: {cpu: 0, memory: "0", unknown: 3}}}
"#,
        &expect![[r#"
            spec 0 {namespace: default, requests: {cpu: 0.001, memory: 1, pods: 1}, scheduler: default-scheduler}
            pod {eviction: {grace: 30000}, name: p}
        "#]],
    );
}

#[test]
fn resizing_in_place() {
    check(
        r#"
kind: Pod
metadata: {name: grows, namespace: default}
spec:
  nodeName: n1
  containers:
  - {name: a, resources: {requests: {cpu: 2, memory: 1Gi}}}
status:
  phase: Running
  conditions: [{type: PodResizePending, status: "True", reason: Deferred}]
  containerStatuses:
  - {name: a, image: i, imageID: i, ready: true, restartCount: 0, allocatedResources: {cpu: 1, memory: 1Gi}, resources: {requests: {cpu: 1, memory: 1Gi}}}
---
kind: Pod
metadata: {name: shrinks, namespace: default}
spec:
  nodeName: n1
  containers:
  - {name: a, resources: {requests: {cpu: 1, memory: 1Gi}}}
status:
  phase: Running
  containerStatuses:
  - {name: a, image: i, imageID: i, ready: true, restartCount: 0, allocatedResources: {cpu: 1, memory: 1Gi}, resources: {requests: {cpu: 3, memory: 1Gi}}}
---
kind: Pod
metadata: {name: cannot, namespace: default}
spec:
  nodeName: n1
  containers:
  - {name: a, resources: {requests: {cpu: 64, memory: 1Gi}}}
status:
  phase: Running
  conditions: [{type: PodResizePending, status: "True", reason: Infeasible}]
  containerStatuses:
  - {name: a, image: i, imageID: i, ready: true, restartCount: 0, allocatedResources: {cpu: 4, memory: 1Gi}, resources: {requests: {cpu: 4, memory: 1Gi}}}
"#,
        &expect![[r#"
            spec 0 {namespace: default, requests: {cpu: 2, memory: 1073741824, pods: 1}, scheduler: default-scheduler}
            spec 1 {namespace: default, requests: {cpu: 3, memory: 1073741824, pods: 1}, scheduler: default-scheduler}
            spec 2 {namespace: default, requests: {cpu: 4, memory: 1073741824, pods: 1}, scheduler: default-scheduler}
            pod {eviction: {grace: 30000}, name: cannot, node: n1, spec: 2}
            pod {eviction: {grace: 30000}, name: grows, node: n1}
            pod {eviction: {grace: 30000}, name: shrinks, node: n1, spec: 1}
        "#]],
    );
}

/// What a pod counts as, by the rules of a release.
fn counted(yaml: &str, minor: &str) -> String {
    let object = serde_saphyr::from_str(yaml).expect("YAML");
    let facts = parse_pod(object, Release::parse(minor)).expect("a pod").expect("one that runs");
    facts.spec.requests.to_string()
}

/// Releases before 1.37 take the maximum for each container, and later ones the maximum of the sums. Pod-level
/// resources can be resized from 1.36 on. The sums are those of `k8s.io/component-helpers/resource` of each release.
#[test]
fn resizing_counts_differently_from_release_to_release() {
    let two_containers = r#"
metadata: {name: p, namespace: default}
spec:
  nodeName: n1
  initContainers:
  - {name: ends, resources: {requests: {cpu: 1}}}
  containers:
  - {name: grows, resources: {requests: {cpu: 3}}}
  - {name: shrinks, resources: {requests: {cpu: 1}}}
status:
  initContainerStatuses:
  - {name: ends, image: i, imageID: i, ready: true, restartCount: 0, resources: {requests: {cpu: 9}}}
  containerStatuses:
  - {name: grows, image: i, imageID: i, ready: true, restartCount: 0, resources: {requests: {cpu: 1}}}
  - {name: shrinks, image: i, imageID: i, ready: true, restartCount: 0, resources: {requests: {cpu: 2}}}
"#;
    assert_eq!(counted(two_containers, "34"), "cpu 5, pods 1");
    assert_eq!(counted(two_containers, "36"), "cpu 5, pods 1");
    assert_eq!(counted(two_containers, "37"), "cpu 9, pods 1", "what the init container has counts too");

    let as_a_whole = r#"
metadata: {name: p, namespace: default}
spec:
  nodeName: n1
  resources: {requests: {cpu: 2}}
  containers: [{name: c, resources: {requests: {cpu: 1, memory: 1Gi}}}]
status:
  allocatedResources: {cpu: 3}
  resources: {requests: {cpu: 4, memory: 2Gi}}
"#;
    assert_eq!(counted(as_a_whole, "34"), "cpu 2, memory 1073741824, pods 1");
    assert_eq!(counted(as_a_whole, "36"), "cpu 4, memory 1073741824, pods 1");
    assert_eq!(counted(as_a_whole, "37"), "cpu 4, memory 2147483648, pods 1");
}
