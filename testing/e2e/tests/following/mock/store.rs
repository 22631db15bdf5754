//! The objects of the mock, and the history of their changes. Names are unique across namespaces.

use super::watch::WatchFault;
use crate::following::manifest::DEFAULT_REASONS;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::watch;

/// The kinds that the mock announces. It lists any other as empty.
pub(super) const KINDS: [(&str, &str, &str); 8] = [
    ("v1", "Namespace", "namespaces"),
    ("v1", "Node", "nodes"),
    ("v1", "Pod", "pods"),
    ("apps/v1", "Deployment", "deployments"),
    ("apps/v1", "DaemonSet", "daemonsets"),
    ("karpenter.sh/v1", "NodePool", "nodepools"),
    ("karpenter.sh/v1", "NodeClaim", "nodeclaims"),
    ("karpenter.kwok.sh/v1alpha1", "KWOKNodeClass", "kwoknodeclasses"),
];

#[derive(Default)]
pub(super) struct Store {
    objects: BTreeMap<String, BTreeMap<String, Value>>,
    /// The resource of each change, and its event. Its place, counted from 1, is its resource version.
    pub(super) events: Vec<(String, Value)>,
    pub(super) changed: watch::Sender<()>,
    pub(super) node_pools_answer: Option<u16>,
    /// The broken watches, by resource.
    pub(super) watch_faults: BTreeMap<String, WatchFault>,
    /// The oldest resource version from which a watch of each resource can resume.
    pub(super) compacted_at: BTreeMap<String, usize>,
    /// How long a list of all objects of a resource takes.
    pub(super) list_delays: BTreeMap<String, Duration>,
    /// The resources whose lists of all objects are not answered for now.
    pub(super) held_lists: BTreeSet<String>,
    /// The number of requests so far, by their verb and resource.
    pub(super) requests: BTreeMap<(&'static str, String), usize>,
    /// Whether NodePools have the CRD of Karpenter 1.16.
    pub(super) fills_in_reasons: bool,
}

pub(super) fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

pub(super) fn now() -> String {
    k8s_openapi::jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// Applies a JSON merge patch.
pub(crate) fn merge(object: &mut Value, patch: &Value) {
    let Some(fields) = patch.as_object() else { return object.clone_from(patch) };
    if !object.is_object() {
        *object = json!({});
    }

    for (key, value) in fields {
        match object.as_object_mut() {
            Some(object) if value.is_null() => _ = object.remove(key),
            _ => merge(&mut object[key], value),
        }
    }
}

fn fill_in_reasons(node_pool: &mut Value) {
    let budgets = node_pool.pointer_mut("/spec/disruption/budgets").and_then(Value::as_array_mut);
    for budget in budgets.into_iter().flatten() {
        if budget["reasons"].is_null() {
            budget["reasons"] = json!(DEFAULT_REASONS);
        }
    }
}

impl Store {
    pub(super) fn all(&self, resource: &str) -> Vec<Value> {
        self.objects.get(resource).into_iter().flat_map(BTreeMap::values).cloned().collect()
    }

    pub(super) fn get(&self, resource: &str, name: &str) -> Option<Value> {
        self.objects.get(resource)?.get(name).cloned()
    }

    /// As in Kubernetes, a write that changes nothing is no event.
    pub(super) fn put(&mut self, resource: &str, mut object: Value) -> Value {
        let version = self.events.len() + 1;
        if name(&object).is_empty() {
            let prefix = object["metadata"]["generateName"].as_str().unwrap_or_default();
            object["metadata"]["name"] = format!("{prefix}{version}").into();
        }
        if resource == "nodepools" && self.fills_in_reasons {
            fill_in_reasons(&mut object);
        }
        let old = self.get(resource, name(&object));
        if old.as_ref() == Some(&object) {
            return object;
        }

        let birth = old.as_ref().map_or_else(
            || json!({"uid": format!("uid-{version}"), "creationTimestamp": now()}),
            |old| old["metadata"].clone(),
        );
        for key in ["uid", "creationTimestamp"] {
            object["metadata"][key] = birth[key].clone();
        }
        if let Some((group, kind, _)) = KINDS.into_iter().find(|(.., plural)| *plural == resource) {
            (object["apiVersion"], object["kind"]) = (group.into(), kind.into());
        }

        let object = self.announce(resource, if old.is_some() { "MODIFIED" } else { "ADDED" }, object);
        self.objects.entry(resource.to_owned()).or_default().insert(name(&object).to_owned(), object.clone());
        object
    }

    pub(super) fn patch(&mut self, resource: &str, name: &str, patch: &Value) {
        let Some(mut object) = self.get(resource, name) else { return };
        merge(&mut object, patch);
        self.put(resource, object);
    }

    /// Karpenter's finalizer keeps a claim until its node is gone.
    pub(super) fn remove(&mut self, resource: &str, name: &str) {
        if resource == "nodeclaims" {
            self.remove("nodes", name);
        }
        if let Some(object) = self.objects.get_mut(resource).and_then(|all| all.remove(name)) {
            self.announce(resource, "DELETED", object);
        }
    }

    pub(super) fn count_request(&mut self, verb: &'static str, resource: &str) {
        *self.requests.entry((verb, resource.to_owned())).or_default() += 1;
    }

    /// Ends all watches of a resource with 410 Gone. Only a new list gives a version from which one can resume.
    pub(super) fn compact(&mut self, resource: &str) {
        self.events.push((String::new(), Value::Null));
        self.compacted_at.insert(resource.to_owned(), self.events.len());
        self.changed.send_replace(());
    }

    fn announce(&mut self, resource: &str, change: &str, mut object: Value) -> Value {
        object["metadata"]["resourceVersion"] = (self.events.len() + 1).to_string().into();
        self.events.push((resource.to_owned(), json!({"type": change, "object": object})));
        self.changed.send_replace(());
        object
    }
}
