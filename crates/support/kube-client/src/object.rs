//! An untyped object for listing and watching any kind.

use crate::trimmed::Trimmed;
use kube::Resource;
use kube::core::{ApiResource, DynamicResourceScope, ObjectMeta};
use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::borrow::Cow;
use std::sync::Arc;

/// An object of any kind as JSON, with just enough typed metadata to be watched. Any JSON value decodes, so one
/// malformed object cannot break a whole list or watch.
#[derive(Debug, Clone)]
pub struct Object {
    meta: ObjectMeta,
    /// The whole object, except for `metadata.managedFields` and `status.images`.
    pub value: Value,
}

impl Object {
    /// The namespace, which is empty for a cluster-scoped object, and the name.
    pub fn key(&self) -> (Arc<str>, Arc<str>) {
        let or_empty = |field: &Option<String>| Arc::from(field.as_deref().unwrap_or_default());
        (or_empty(&self.meta.namespace), or_empty(&self.meta.name))
    }

    /// The string at a JSON pointer, such as `/spec/nodeName`.
    pub fn text(&self, pointer: &str) -> Option<&str> {
        self.value.pointer(pointer).and_then(Value::as_str)
    }
}

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Trimmed::Object.deserialize(deserializer)?;
        let text = |name: &str| value.get("metadata")?.get(name)?.as_str().map(str::to_owned);
        let meta = ObjectMeta {
            name: text("name"),
            namespace: text("namespace"),
            uid: text("uid"),
            resource_version: text("resourceVersion"),
            ..ObjectMeta::default()
        };
        Ok(Self { meta, value })
    }
}

impl Resource for Object {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;
    fn kind(kind: &ApiResource) -> Cow<'_, str> {
        kind.kind.as_str().into()
    }
    fn group(kind: &ApiResource) -> Cow<'_, str> {
        kind.group.as_str().into()
    }
    fn version(kind: &ApiResource) -> Cow<'_, str> {
        kind.version.as_str().into()
    }
    fn plural(kind: &ApiResource) -> Cow<'_, str> {
        kind.plural.as_str().into()
    }
    fn meta(&self) -> &ObjectMeta {
        &self.meta
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.meta
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::{ObjectList, WatchEvent};

    #[test]
    fn a_malformed_object_breaks_neither_a_list_nor_a_watch() {
        let list = r#"{"kind": "PodList", "apiVersion": "v1", "metadata": {"resourceVersion": "7"}, "items": [
            {"metadata": {"name": "a", "namespace": "n", "creationTimestamp": "when?", "labels": [1]}, "spec": 4},
            {"metadata": 5}, 6, {"metadata": {"name": "b"}}]}"#;
        let list: ObjectList<Object> = serde_json::from_str(list).unwrap();
        let keys: Vec<_> = list.items.iter().map(|object| object.key().1.to_string()).collect();
        assert_eq!(keys, ["a", "", "", "b"]);

        let event =
            r#"{"type": "MODIFIED", "object": {"kind": "Pod", "metadata": {"name": 3}, "spec": null}}"#;
        std::assert_matches!(serde_json::from_str(event).unwrap(), WatchEvent::<Object>::Modified(_));
        let event = r#"{"object": {"kind": "Pod", "metadata": {"name": "c"}}, "type": "DELETED"}"#;
        assert!(
            matches!(serde_json::from_str(event).unwrap(), WatchEvent::<Object>::Deleted(o) if &*o.key().1 == "c")
        );
    }
}
