//! The requirements of a NodePool.

use super::Source;
use super::names::Label;
use ostler_kube_client::convert::{Invalid, text};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, OS, ZONE};
use serde_json::{Value, json};
use std::fmt;

const OPERATORS: [&str; 8] = ["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Gte", "Lt", "Lte"];
/// Karpenter reads the older name of each of these labels as the newer one.
const ALIASES: [(&str, &str); 4] = [
    ("beta.kubernetes.io/arch", ARCH),
    ("beta.kubernetes.io/os", OS),
    ("beta.kubernetes.io/instance-type", INSTANCE_TYPE),
    ("failure-domain.beta.kubernetes.io/zone", ZONE),
];

#[derive(Debug, Clone)]
pub(crate) struct Requirement {
    pub(crate) key: String,
    pub(crate) operator: &'static str,
    pub(crate) values: Vec<String>,
}

pub(super) fn read(source: &mut Source<'_>) -> Result<Vec<Requirement>, Invalid> {
    let mut all = Vec::new();
    for (at, one) in source.list("/spec/template/spec/requirements")? {
        let key = one["key"].as_str().ok_or_else(|| source.invalid(&at, "has no `key`"))?;
        let Some(operator) = OPERATORS.into_iter().find(|operator| one["operator"] == *operator) else {
            return Err(source
                .invalid(&format!("{at}/operator"), &format!("must be one of {}", OPERATORS.join(", "))));
        };
        let values: Vec<String> =
            source.list(&format!("{at}/values"))?.into_iter().map(|(_, value)| text(value)).collect();
        let compares = operator.starts_with(['G', 'L']);
        if operator == "In" && values.is_empty()
            || compares && !matches!(&values[..], [bound] if bound.parse::<u64>().is_ok())
        {
            let wanted = if compares { "one whole number" } else { "a value" };
            return Err(
                source.invalid(&format!("{at}/values"), &format!("must have {wanted} for `{operator}`"))
            );
        }
        if !one["minValues"].is_null() {
            source.note(&format!("`minValues` of {key} is left out. Ostler asks for one offering at a time, and tries others if it is refused"));
        }
        all.extend(Requirement::of(one));
    }
    Ok(all)
}

impl Requirement {
    /// `None` if it has no key, or an unknown operator.
    pub(crate) fn of(written: &Value) -> Option<Self> {
        let key = written["key"].as_str()?;
        Some(Self {
            key: ALIASES.iter().find(|(old, _)| *old == key).map_or(key, |(_, new)| new).to_owned(),
            operator: OPERATORS.into_iter().find(|operator| written["operator"] == *operator)?,
            values: written["values"].as_array().into_iter().flatten().map(text).collect(),
        })
    }

    /// `None` if that cannot be told.
    pub(super) fn is_met_by(&self, label: &Label) -> Option<bool> {
        let own = match label {
            Label::Is(own) => own,
            Label::Absent => return Some(matches!(self.operator, "NotIn" | "DoesNotExist")),
            Label::Unknown => return None,
        };
        let order = || own.parse::<f64>().ok()?.partial_cmp(&self.values.first()?.parse().ok()?);
        Some(match self.operator {
            "In" => self.values.contains(own),
            "NotIn" => !self.values.contains(own),
            "Gt" => order().is_some_and(|order| order.is_gt()),
            "Gte" => order().is_some_and(|order| order.is_ge()),
            "Lt" => order().is_some_and(|order| order.is_lt()),
            "Lte" => order().is_some_and(|order| order.is_le()),
            operator => operator == "Exists",
        })
    }

    pub(super) fn to_json(&self) -> Value {
        let mut json = json!({"key": self.key, "operator": self.operator});
        if !self.values.is_empty() {
            json["values"] = json!(self.values);
        }
        json
    }
}

/// Whether all requirements on a label allow this value.
pub(crate) fn allow(requirements: &[Requirement], key: &str, value: &str) -> bool {
    let label = Label::Is(value.to_owned());
    requirements.iter().filter(|one| one.key == key).all(|one| one.is_met_by(&label) == Some(true))
}

/// The values that the requirements list for a label and allow; `None` if they list none.
pub(crate) fn listed<'a>(requirements: &'a [Requirement], key: &str) -> Option<Vec<&'a str>> {
    let values = &requirements.iter().find(|one| one.key == key && one.operator == "In")?.values;
    Some(values.iter().map(String::as_str).filter(|value| allow(requirements, key, value)).collect())
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", format!("{} {} {}", self.key, self.operator, self.values.join(", ")).trim_end())
    }
}
