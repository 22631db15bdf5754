//! Label requirements that select instance types, with the keys and operators of a Karpenter NodePool.

use crate::machine::Label;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, OS, ZONE};
use std::fmt;

/// The maximum number of combinations of values for a pool's custom labels. For example, `team In [red, blue]` and
/// `tier In [a, b]` make four. Ostler plans with a copy of each instance type per combination, so their number is
/// limited.
pub const VARIANTS_MAX: usize = 8;

/// Deprecated label keys and their replacements, which Karpenter treats as equivalent.
const DEPRECATED_KEYS: [(&str, &str); 4] = [
    ("beta.kubernetes.io/arch", ARCH),
    ("beta.kubernetes.io/os", OS),
    ("beta.kubernetes.io/instance-type", INSTANCE_TYPE),
    ("failure-domain.beta.kubernetes.io/zone", ZONE),
];

/// A condition on the value of one label, like an entry of a NodePool's `requirements`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requirement {
    pub key: String,
    pub operator: Operator,
    pub values: Vec<String>,
}

/// How a label is compared with the values of a requirement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    In,
    NotIn,
    Exists,
    DoesNotExist,
    Gt,
    Gte,
    Lt,
    Lte,
}

impl Operator {
    /// All operators, with their names in a NodePool.
    pub const ALL: [(&'static str, Self); 8] = [
        ("In", Self::In),
        ("NotIn", Self::NotIn),
        ("Exists", Self::Exists),
        ("DoesNotExist", Self::DoesNotExist),
        ("Gt", Self::Gt),
        ("Gte", Self::Gte),
        ("Lt", Self::Lt),
        ("Lte", Self::Lte),
    ];

    /// The operator's name in a NodePool.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, operator)| *operator == self).map_or("", |(name, _)| name)
    }
}

impl Requirement {
    /// Creates a requirement, replacing a deprecated key by its current name.
    pub fn new(key: &str, operator: Operator, values: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            key: Self::current_key(key).to_owned(),
            operator,
            values: values.into_iter().map(Into::into).collect(),
        }
    }

    /// The newer name of a deprecated label, or else the key itself.
    pub fn current_key(key: &str) -> &str {
        DEPRECATED_KEYS.iter().find(|(old, _)| *old == key).map_or(key, |(_, new)| new)
    }

    /// Validates `values` for the operator. If they are invalid, returns a description of what the operator expects.
    pub fn expected_values(&self) -> Option<&'static str> {
        match self.operator {
            Operator::In if self.values.is_empty() => Some("a value"),
            Operator::In | Operator::NotIn | Operator::Exists | Operator::DoesNotExist => None,
            Operator::Gt | Operator::Gte | Operator::Lt | Operator::Lte => match &self.values[..] {
                [bound] if bound.parse::<u64>().is_ok() => None,
                _ => Some("one whole number"),
            },
        }
    }

    /// Whether the label meets the requirement. Returns `None` if the label's value is unknown.
    pub fn is_met_by(&self, label: &Label) -> Option<bool> {
        match label {
            Label::Is(value) => Some(self.allows(value)),
            Label::Absent => Some(matches!(self.operator, Operator::NotIn | Operator::DoesNotExist)),
            Label::Unknown => None,
        }
    }

    /// Whether a label with this value meets the requirement. A numeric comparison fails if either side is not a
    /// number.
    fn allows(&self, value: &str) -> bool {
        let is_listed = || self.values.iter().any(|listed| listed == value);
        let order = || value.parse::<f64>().ok()?.partial_cmp(&self.values.first()?.parse().ok()?);
        match self.operator {
            Operator::In => is_listed(),
            Operator::NotIn => !is_listed(),
            Operator::Exists => true,
            Operator::DoesNotExist => false,
            Operator::Gt => order().is_some_and(|order| order.is_gt()),
            Operator::Gte => order().is_some_and(|order| order.is_ge()),
            Operator::Lt => order().is_some_and(|order| order.is_lt()),
            Operator::Lte => order().is_some_and(|order| order.is_le()),
        }
    }
}

/// Whether `value` meets all the requirements on the label `key`.
pub fn requirements_allow(requirements: &[Requirement], key: &str, value: &str) -> bool {
    requirements
        .iter()
        .filter(|requirement| requirement.key == key)
        .all(|requirement| requirement.allows(value))
}

/// The values of the first `In` requirement on `key` that also meet all the other requirements on it. Returns `None`
/// if there is no `In` requirement on `key`.
pub fn listed_values<'a>(requirements: &'a [Requirement], key: &str) -> Option<Vec<&'a str>> {
    let values = &requirements
        .iter()
        .find(|requirement| requirement.key == key && requirement.operator == Operator::In)?
        .values;
    Some(
        values
            .iter()
            .map(String::as_str)
            .filter(|value| requirements_allow(requirements, key, value))
            .collect(),
    )
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{} {} {}", self.key, self.operator.name(), self.values.join(", "));
        write!(f, "`{}`", text.trim_end())
    }
}
