//! Parses the `requirements` of a NodePool, and writes them back as JSON for a pool.

use super::Source;
use crate::common::convert::InvalidObject;
use ostler_catalogue::{Operator, Requirement};
use ostler_kube_client::fields::text;
use serde_json::{Value, json};

/// Reads and validates the NodePool's requirements.
pub(super) fn read(source: &Source<'_>) -> Result<Vec<Requirement>, InvalidObject> {
    let mut requirements = Vec::new();
    for (pointer, item) in source.list("/spec/template/spec/requirements")? {
        if !item["key"].is_string() {
            return Err(source.invalid(&pointer, "has no `key`"));
        }
        // Called only to check that `values` is a list.
        source.list(&format!("{pointer}/values"))?;
        let Some(requirement) = parse(item) else {
            let names = Operator::ALL.map(|(name, _)| name).join(", ");
            return Err(source.invalid(&format!("{pointer}/operator"), &format!("must be one of {names}")));
        };
        // `expected_values` is `Some` only if the values do not suit the operator, and describes what it needs.
        if let Some(wanted) = requirement.expected_values() {
            let problem = format!("must have {wanted} for `{}`", requirement.operator.name());
            return Err(source.invalid(&format!("{pointer}/values"), &problem));
        }
        requirements.push(requirement);
    }
    Ok(requirements)
}

/// Parses one requirement. `None` if it has no key, or an unknown operator.
pub(crate) fn parse(written: &Value) -> Option<Requirement> {
    let (_, operator) = Operator::ALL.into_iter().find(|(name, _)| written["operator"] == *name)?;
    let values = written["values"].as_array().into_iter().flatten().map(text);
    Some(Requirement::new(written["key"].as_str()?, operator, values))
}

pub(super) fn to_json(requirements: &[Requirement]) -> Value {
    let mut objects = Vec::new();
    for requirement in requirements {
        let mut object = json!({"key": requirement.key, "operator": requirement.operator.name()});
        if !requirement.values.is_empty() {
            object["values"] = json!(requirement.values);
        }
        objects.push(object);
    }
    objects.into()
}
