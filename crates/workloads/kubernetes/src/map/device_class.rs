//! DeviceClasses. Of CEL, only what drivers use for their own classes is understood: comparisons of the driver's name and of
//! attributes with a string, an integer or a boolean, joined by `&&`.

use super::typed;
use k8s_openapi::api::resource::v1 as resource;
use serde_json::Value;
use std::collections::BTreeMap;

/// The key of the driver's name among the attributes of a device. All others are `DOMAIN/NAME`.
pub(super) const DRIVER: &str = "driver";

/// What is kept of a DeviceClass.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceClassFacts {
    /// The attributes that its devices have.
    attributes: Vec<(String, Value)>,
    /// The name under which containers can request its devices without a claim, such as `nvidia.com/gpu`.
    pub(super) extended_resource: Option<String>,
}

/// Reads a DeviceClass; `None` if its selectors are not understood.
pub fn device_class(object: Value) -> Result<Option<DeviceClassFacts>, String> {
    let class: resource::DeviceClass = typed(object)?;
    let spec = class.spec.unwrap_or_default();
    let selectors = spec.selectors.unwrap_or_default();
    let texts = selectors.iter().map(|selector| selector.cel.as_ref().map_or("", |cel| &cel.expression));
    let comparisons: Option<_> = texts.flat_map(|text| text.split("&&")).map(comparison).collect();
    Ok(comparisons
        .map(|attributes| DeviceClassFacts { attributes, extended_resource: spec.extended_resource_name }))
}

impl DeviceClassFacts {
    pub(super) fn selects(&self, attributes: &BTreeMap<String, Value>) -> bool {
        self.attributes.iter().all(|(key, value)| attributes.get(key) == Some(value))
    }
}

fn comparison(text: &str) -> Option<(String, Value)> {
    let (left, right) = text.split_once("==")?;
    let key = match left.trim() {
        "device.driver" => DRIVER.to_owned(),
        other => {
            let (domain, name) = other.strip_prefix("device.attributes[")?.split_once("].")?;
            let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            format!("{}/{name}", literal(domain).filter(|_| is_name)?)
        }
    };
    let number = || right.trim().parse::<i64>().ok().map(Value::from);
    let flag = || right.trim().parse::<bool>().ok().map(Value::from);
    Some((key, literal(right).map(Value::from).or_else(number).or_else(flag)?))
}

fn literal(text: &str) -> Option<&str> {
    let unquoted = |quote| text.trim().strip_prefix(quote)?.strip_suffix(quote);
    unquoted('"').or_else(|| unquoted('\'')).filter(|inner| !inner.contains(['"', '\'', '\\']))
}
