//! Parses Namespaces, whose labels the `namespaceSelector` of a pod affinity term is matched against.

use super::{deserialize, to_labels};
use k8s_openapi::api::core::v1::Namespace;
use ostler_model::Labels;
use serde_json::Value;

/// Returns the labels of a Namespace.
pub fn parse_namespace(object: Value) -> Result<Labels, String> {
    let Namespace { metadata, .. } = deserialize(object)?;
    Ok(to_labels(metadata.labels))
}
