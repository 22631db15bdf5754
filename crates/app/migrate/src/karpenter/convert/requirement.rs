//! The requirements of a NodePool.

use super::Source;
use crate::common::convert::Invalid;
use ostler_catalogue::{Operator, Requirement};
use ostler_kube_client::fields::text;
use serde_json::{Value, json};

pub(super) fn read(source: &mut Source<'_>) -> Result<Vec<Requirement>, Invalid> {
    let mut all = Vec::new();
    for (at, one) in source.list("/spec/template/spec/requirements")? {
        let key = one["key"].as_str().ok_or_else(|| source.invalid(&at, "has no `key`"))?;
        source.list(&format!("{at}/values"))?;
        let Some(requirement) = of(one) else {
            let names = Operator::ALL.map(|(name, _)| name).join(", ");
            return Err(source.invalid(&format!("{at}/operator"), &format!("must be one of {names}")));
        };
        if let Some(wanted) = requirement.lacks() {
            let problem = format!("must have {wanted} for `{}`", requirement.operator.name());
            return Err(source.invalid(&format!("{at}/values"), &problem));
        }
        if !one["minValues"].is_null() {
            source.note(&format!("`minValues` of {key} is left out. Ostler names the cheapest offerings, and tries others if they are refused"));
        }
        all.push(requirement);
    }
    Ok(all)
}

/// `None` if it has no key, or an unknown operator.
pub(crate) fn of(written: &Value) -> Option<Requirement> {
    let (_, operator) = Operator::ALL.into_iter().find(|(name, _)| written["operator"] == *name)?;
    let values = written["values"].as_array().into_iter().flatten().map(text);
    Some(Requirement::new(written["key"].as_str()?, operator, values))
}

pub(super) fn to_json(requirements: &[Requirement]) -> Value {
    let one = |requirement: &Requirement| {
        let mut json = json!({"key": requirement.key, "operator": requirement.operator.name()});
        if !requirement.values.is_empty() {
            json["values"] = json!(requirement.values);
        }
        json
    };
    requirements.iter().map(one).collect()
}
