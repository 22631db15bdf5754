//! Tests of how DRA claims and ResourceSlices become resources.

use super::observe;
use ostler_model::Quantity;

const GPU: &str = "deviceclass.resource.kubernetes.io/gpu";
const CLUSTER: &str = r#"
{kind: Node, metadata: {name: n1}}
---
kind: DeviceClass
metadata: {name: gpu}
spec: {selectors: [{cel: {expression: "device.driver == 'x.io' && device.attributes['x.io'].type == 'gpu'"}}]}
---
kind: ResourceSlice
metadata: {name: old}
spec: {driver: x.io, nodeName: n1, pool: {name: p, generation: 1}, devices: [{name: z, attributes: {type: {string: gpu}}}]}
---
kind: ResourceSlice
metadata: {name: new}
spec:
  driver: x.io
  nodeName: n1
  pool: {name: p, generation: 2}
  devices:
  - {name: a, attributes: {type: {string: gpu}}}
  - {name: b, attributes: {x.io/type: {string: gpu}}}
  - {name: c, attributes: {type: {string: nic}}}
  - {name: d, attributes: {type: {string: gpu}}, taints: [{key: broken, effect: NoSchedule}]}
---
kind: ResourceClaim
metadata: {name: other, namespace: ml, annotations: {resource.kubernetes.io/pod-claim-name: card}}
spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu}}]}}
status: {allocation: {devices: {results: [{request: r, driver: x.io, pool: p, device: a}]}}}
---
kind: ResourceClaimTemplate
metadata: {name: one, namespace: ml}
spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu, count: 1}}]}}}
---
kind: Pod
metadata: {name: train, namespace: ml}
spec: {containers: [{name: c}], resourceClaims: [{name: card, resourceClaimTemplateName: one}]}
"#;

#[test]
fn devices_of_a_class_are_a_resource() {
    let cluster = observe(CLUSTER).cluster.expect("a cluster");
    assert_eq!(cluster.nodes[0].allocatable.get(GPU), Quantity::units(2));
    assert_eq!((cluster.specs[0].requests.get(GPU), &cluster.specs[0].unsupported), (Quantity::ONE, &None));
}

#[test]
fn a_device_that_a_shared_claim_holds_is_not_on_offer() {
    let cluster = observe(&CLUSTER.replace("pod-claim-name", "other")).cluster.expect("a cluster");
    assert_eq!(cluster.nodes[0].allocatable.get(GPU), Quantity::ONE);
}

#[test]
fn other_claims_cannot_be_judged() {
    for (from, to, why) in [
        ("count: 1", "allocationMode: Some", "no exact count"),
        ("count: 1", "adminAccess: true", "admin access"),
        ("count: 1", "selectors: [{cel: {expression: x}}]", "has selectors"),
        ("exactly", "other", "alternatives"),
        ("resourceClaimTemplateName", "resourceClaimName", "ResourceClaim one, which does not exist"),
        ("TemplateName: one", "TemplateName: two", "two, which does not exist"),
        ("&&", "||", "unsupported selector"),
        ("type ==", "type !=", "unsupported selector"),
        ("name: b,", "name: b, allowMultipleAllocations: true,", "shared or partitioned"),
        ("nodeName: n1", "allNodes: true", "shared or partitioned"),
    ] {
        let cluster = observe(&CLUSTER.replace(from, to)).cluster.expect("a cluster");
        let said = cluster.specs[0].unsupported.as_deref().unwrap_or_default();
        assert!(said.contains(why), "{to}: {said}");
    }
}

#[test]
fn devices_of_a_class_are_also_its_extended_resource() {
    let named = CLUSTER.replace("spec: {selectors:", "spec: {extendedResourceName: x.io/gpu, selectors:");
    let counts = |text: &str| {
        let allocatable = observe(text).cluster.expect("a cluster").nodes[0].allocatable.clone();
        [GPU, "x.io/gpu"].map(|name| allocatable.get(name))
    };
    assert_eq!(counts(&named), [2, 1].map(Quantity::units), "a claim holds one of two");
    let extended = named.replace("pod-claim-name: card", "extended-resource-claim: 'true'");
    assert_eq!(counts(&extended), [1, 2].map(Quantity::units), "the request of a container holds it");
    let plugin = named.replace("{name: n1}}", "{name: n1}, status: {allocatable: {x.io/gpu: '8'}}}");
    assert_eq!(counts(&plugin), [2, 8].map(Quantity::units));
}

#[test]
fn a_class_may_compare_an_attribute_with_a_number() {
    let text =
        CLUSTER.replace(".type == 'gpu'", ".id == 0").replace("x.io/type: {string: gpu}", "id: {int: 0}");
    let cluster =
        observe(&text.replace("type: {string: nic}", "id: {string: '0'}")).cluster.expect("a cluster");
    assert_eq!(
        (cluster.nodes[0].allocatable.get(GPU), &cluster.specs[0].unsupported),
        (Quantity::ONE, &None)
    );
}

#[test]
fn a_pod_follows_an_allocated_claim_to_its_node() {
    let shared = CLUSTER
        .replace("pod-claim-name", "other")
        .replace("resourceClaimTemplateName: one", "resourceClaimName: other");
    let cluster = observe(&shared).cluster.expect("a cluster");
    let spec = &cluster.specs[0];

    assert_eq!((spec.requests.get(GPU), &spec.unsupported), (Quantity::ZERO, &None));
    assert_eq!(spec.node_affinity.as_ref().expect("a node").0[0].requirements[0].values, ["n1".into()]);
    assert_eq!(cluster.installed(&cluster.nodes[0], GPU), Quantity::units(2), "the node has lost no device");
}
