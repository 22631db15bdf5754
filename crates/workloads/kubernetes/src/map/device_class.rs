//! Parses the DeviceClasses of dynamic resource allocation (DRA).
//!
//! Ostler supports only the subset of CEL that drivers use for their own classes: comparisons of the driver's name or
//! of an attribute with a string, an integer or a boolean, joined by `&&`.

use super::deserialize;
use k8s_openapi::api::resource::v1 as resource;
use serde_json::Value;
use std::collections::BTreeMap;

/// The key under which the driver's name is stored among a device's attributes. All other keys are `DOMAIN/NAME`.
pub(super) const DRIVER: &str = "driver";

/// The fields of a DeviceClass that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceClassFacts {
    /// The attribute values that a device must have to belong to the class.
    attributes: Vec<(String, Value)>,
    /// The name under which containers can request its devices without a claim, such as `nvidia.com/gpu`.
    pub(super) extended_resource: Option<String>,
}

/// Parses a DeviceClass. Returns `None` if a selector uses CEL that is not supported.
pub fn parse_device_class(object: Value) -> Result<Option<DeviceClassFacts>, String> {
    let class: resource::DeviceClass = deserialize(object)?;
    let spec = class.spec.unwrap_or_default();
    let selectors = spec.selectors.unwrap_or_default();
    let expressions =
        selectors.iter().map(|selector| selector.cel.as_ref().map_or("", |cel| &cel.expression));
    let comparisons: Option<_> =
        expressions.flat_map(|text| text.split("&&")).map(parse_comparison).collect();
    Ok(comparisons
        .map(|attributes| DeviceClassFacts { attributes, extended_resource: spec.extended_resource_name }))
}

impl DeviceClassFacts {
    /// Whether a device with these attributes belongs to the class.
    pub(super) fn selects(&self, attributes: &BTreeMap<String, Value>) -> bool {
        self.attributes.iter().all(|(key, value)| attributes.get(key) == Some(value))
    }
}

/// Parses `device.driver == VALUE` or `device.attributes["DOMAIN"].NAME == VALUE` into an attribute's key and value.
fn parse_comparison(text: &str) -> Option<(String, Value)> {
    let (left, right) = text.split_once("==")?;
    Some((parse_attribute_key(left.trim())?, parse_value(right.trim())?))
}

fn parse_attribute_key(text: &str) -> Option<String> {
    if text == "device.driver" {
        return Some(DRIVER.to_owned());
    }
    let (domain, name) = text.strip_prefix("device.attributes[")?.split_once("].")?;
    if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        return None;
    }
    Some(format!("{}/{name}", parse_string_literal(domain)?))
}

fn parse_value(text: &str) -> Option<Value> {
    if let Some(string) = parse_string_literal(text) {
        return Some(string.into());
    }
    if let Ok(number) = text.parse::<i64>() {
        return Some(number.into());
    }
    text.parse::<bool>().ok().map(Value::from)
}

/// Returns the content of a string in single or double quotes. Escapes and inner quotes are not supported.
fn parse_string_literal(text: &str) -> Option<&str> {
    let unquoted = |quote| text.trim().strip_prefix(quote)?.strip_suffix(quote);
    unquoted('"').or_else(|| unquoted('\'')).filter(|inner| !inner.contains(['"', '\'', '\\']))
}
