//! Tests of the conversion from Kubernetes objects, written as YAML, to the workload state. This file has the helpers.

mod budgets_and_templates;
mod capacities;
mod devices;
mod joins;
mod moves;
mod nodes;
mod pod_requests;
mod pods;
mod provisioning;
mod volumes;

use super::*;
use expect_test::Expect;
use ostler_model::{NodeId, WorkloadState};

/// 2026-01-01T00:10:00Z.
const NOW: Timestamp = Timestamp(1_767_226_200_000);

/// Builds the state from YAML documents, and checks that their order does not matter.
fn observe(yaml: &str) -> WorkloadState {
    let documents = yaml.split("\n---\n").filter(|text| !text.trim().is_empty());
    let objects: Vec<Value> = documents.map(|text| serde_saphyr::from_str(text).expect("YAML")).collect();
    let mut backwards = objects.clone();
    backwards.reverse();
    let state = workload_state(&facts(objects), &BTreeMap::new(), NOW);
    assert_eq!(state, workload_state(&facts(backwards), &BTreeMap::new(), NOW), "order does not matter");
    state
}

fn facts(objects: Vec<Value>) -> Facts {
    let mut facts = Facts::default();
    for object in objects {
        facts.put(object);
    }
    facts
}

impl Facts {
    fn put(&mut self, object: Value) {
        let text =
            |pointer: &str| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let key: Key = (text("/metadata/namespace").into(), text("/metadata/name").into());
        let bound_to = Some(text("/spec/nodeName")).filter(|name| !name.is_empty()).map(NodeId::from);
        match text("/kind").as_str() {
            "Pod" => store(&mut self.pods, key, parse_pod(object, Release::NEWEST), bound_to),
            "Node" => store(&mut self.nodes, key, parse_node(object).map(Some), None),
            "CSINode" => store(&mut self.csi_nodes, key, parse_csi_node(object).map(Some), None),
            "PodDisruptionBudget" => store(&mut self.budgets, key, parse_budget(object).map(Some), None),
            "PersistentVolumeClaim" => {
                store(&mut self.claims, key, parse_volume_claim(object).map(Some), None)
            }
            "PersistentVolume" => store(&mut self.volumes, key, parse_volume(object).map(Some), None),
            "StorageClass" => {
                store(&mut self.storage_classes, key, parse_storage_class(object).map(Some), None)
            }
            "VolumeAttachment" => store(&mut self.attachments, key, parse_attachment(object).map(Some), None),
            "DaemonSet" => store(&mut self.daemon_sets, key, parse_daemon_set(object, Release::NEWEST), None),
            "Namespace" => store(&mut self.namespaces, key, parse_namespace(object).map(Some), None),
            "CapacityBuffer" => store(&mut self.buffers, key, parse_buffer(object), None),
            "PodTemplate" => {
                store(&mut self.templates, key, parse_pod_template(object, Release::NEWEST).map(Some), None)
            }
            "CSIDriver" => store(&mut self.drivers, key, parse_csi_driver(object), None),
            "CSIStorageCapacity" => store(&mut self.capacities, key, parse_capacity(object), None),
            "ProvisioningRequest" => {
                store(&mut self.provisioning_requests, key, parse_provisioning_request(object), None)
            }
            "DeviceClass" => store(&mut self.devices.classes, key, parse_device_class(object), None),
            "ResourceSlice" => store(&mut self.devices.slices, key, parse_resource_slice(object), None),
            "ResourceClaim" => store(&mut self.devices.claims, key, parse_resource_claim(object), None),
            "ResourceClaimTemplate" => {
                store(&mut self.devices.templates, key, parse_claim_template(object), None)
            }
            "Deployment" => {
                let (namespace, name) = key;
                let at = ScalableRef { group: "apps".into(), kind: "Deployment".into(), namespace, name };
                self.scalables
                    .insert(at, parse_scalable(object, Release::NEWEST).expect("a Deployment").into());
            }
            other => panic!("no kind {other:?}"),
        }
    }

    fn remove(&mut self, kind: &str, key: Key) {
        match kind {
            "Pod" => store(&mut self.pods, key, Ok(None), None),
            "Node" => store(&mut self.nodes, key, Ok(None), None),
            "CSINode" => store(&mut self.csi_nodes, key, Ok(None), None),
            "PodDisruptionBudget" => store(&mut self.budgets, key, Ok(None), None),
            "PersistentVolumeClaim" => store(&mut self.claims, key, Ok(None), None),
            "PersistentVolume" => store(&mut self.volumes, key, Ok(None), None),
            "StorageClass" => store(&mut self.storage_classes, key, Ok(None), None),
            "DaemonSet" => store(&mut self.daemon_sets, key, Ok(None), None),
            "Namespace" => store(&mut self.namespaces, key, Ok(None), None),
            "CapacityBuffer" => store(&mut self.buffers, key, Ok(None), None),
            "PodTemplate" => store(&mut self.templates, key, Ok(None), None),
            other => panic!("no kind {other:?}"),
        }
    }
}

fn store<T: PartialEq>(
    named: &mut ObjectStore<T>,
    key: Key,
    read: Result<Option<T>, String>,
    node: Option<NodeId>,
) {
    named.set(key, read.map_err(|why| (why.into(), node)));
}

/// Formats a state with one line for each object, without its empty fields.
fn shown(state: &WorkloadState) -> String {
    let mut lines = Vec::new();
    let mut line =
        |kind: &str, value: Value| lines.push(format!("{kind} {}", brief(value).unwrap_or_default()));

    let cluster = state.cluster.as_ref().expect("a cluster");
    state.nodes.iter().for_each(|node| line("worker", json(node)));
    cluster.nodes.iter().for_each(|node| line("node", json(node)));
    cluster.specs.iter().enumerate().for_each(|(n, spec)| line(&format!("spec {n}"), json(spec)));
    cluster.pods.iter().for_each(|pod| line("pod", json(pod)));
    cluster.namespaces.iter().for_each(|namespace| line("namespace", json(namespace)));
    cluster.daemon_sets.iter().for_each(|daemon| line("daemon", json(daemon)));
    cluster.pdbs.iter().for_each(|budget| line("budget", json(budget)));
    cluster.capacity_buffers.iter().for_each(|headroom| line("headroom", json(headroom)));
    state.skipped.iter().for_each(|skipped| line("skipped", json(skipped)));
    lines.join("\n") + "\n"
}

fn json(value: impl serde::Serialize) -> Value {
    serde_json::to_value(value).expect("JSON")
}

/// JSON without quotes around names, and without what is empty, false, zero or null.
fn brief(value: Value) -> Option<String> {
    Some(match value {
        Value::Null | Value::Bool(false) => return None,
        Value::Bool(true) => "yes".to_owned(),
        Value::Number(number) if number.as_u64() == Some(0) => return None,
        Value::Number(number) => number.to_string(),
        Value::String(text) if text.is_empty() => return None,
        Value::String(text) => text,
        Value::Array(list) if list.is_empty() => return None,
        Value::Array(list) => {
            let list: Vec<_> =
                list.into_iter().map(|item| brief(item).unwrap_or_else(|| "-".to_owned())).collect();
            format!("[{}]", list.join(", "))
        }
        Value::Object(fields) => {
            let fields =
                fields.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}", brief(value)?)));
            let fields: Vec<_> = fields.collect();
            if fields.is_empty() {
                return None;
            }
            format!("{{{}}}", fields.join(", "))
        }
    })
}

fn check(yaml: &str, expect: &Expect) {
    expect.assert_eq(&shown(&observe(yaml)));
}
