//! Tests of how CSIStorageCapacity limits the nodes for a new volume.

use super::observe;
use ostler_model::kube::VolumeConstraint;

const CLUSTER: &str = r#"
{kind: CSIDriver, metadata: {name: lvm}, spec: {storageCapacity: true}}
---
{kind: StorageClass, metadata: {name: local}, provisioner: lvm, volumeBindingMode: WaitForFirstConsumer}
---
{kind: Node, metadata: {name: roomy, labels: {disk: roomy}}}
---
{kind: Node, metadata: {name: full, labels: {disk: full}}}
---
{kind: Node, metadata: {name: diskless}}
---
{kind: Node, metadata: {name: fresh, creationTimestamp: "2026-01-01T00:05:00Z"}}
---
{kind: CSIStorageCapacity, metadata: {name: a}, storageClassName: local, nodeTopology: {matchLabels: {disk: roomy}}, capacity: 10Gi}
---
kind: CSIStorageCapacity
metadata: {name: b}
storageClassName: local
nodeTopology: {matchLabels: {disk: full}}
capacity: 20Gi
maximumVolumeSize: 9Gi
---
{kind: CSIStorageCapacity, metadata: {name: c}, storageClassName: local, nodeTopology: {matchLabels: {lvm/zone: east}}}
---
kind: PersistentVolumeClaim
metadata: {name: other, namespace: db, annotations: {volume.kubernetes.io/selected-node: full}}
spec: {storageClassName: local}
---
kind: PersistentVolumeClaim
metadata: {name: data, namespace: db, creationTimestamp: "2026-01-01T00:00:00Z"}
spec: {storageClassName: local, resources: {requests: {storage: 10Gi}}}
---
kind: Pod
metadata: {name: db, namespace: db}
spec: {containers: [{name: c}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}
"#;

fn ruled_out(yaml: &str) -> String {
    let cluster = observe(yaml).cluster.expect("a cluster");
    let [VolumeConstraint::Unbound { nodes, .. }] = &cluster.specs[0].volumes[..] else {
        panic!("{cluster:?}")
    };
    let requirements = nodes.iter().flat_map(|nodes| &nodes.0).flat_map(|term| &term.requirements);
    requirements.flat_map(|one| one.values.clone()).collect::<Vec<_>>().join(" ")
}

#[test]
fn nodes_and_zones_without_room_are_ruled_out() {
    assert_eq!(ruled_out(CLUSTER), "east diskless full");
    assert_eq!(ruled_out(&CLUSTER.replace("storageCapacity: true", "storageCapacity: false")), "");
}

#[test]
fn a_node_is_no_longer_as_good_as_new_once_it_has_a_volume() {
    assert_eq!(ruled_out(&CLUSTER.replace("node: full", "node: fresh")), "east diskless fresh full");
}
