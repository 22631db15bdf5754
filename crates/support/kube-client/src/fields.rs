//! Reads the fields of objects that have no Rust type, such as NodePools.

use serde_json::Value;

/// An object's name, or an empty string if it has none.
pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

/// Formats a value for display: a string without its quotes, and any other value as JSON.
pub fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
