//! Requirements on machines, in the keys and operators of Karpenter.

use crate::machine::Label;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, OS, ZONE};
use std::fmt;

/// Each combination of values of the user's own labels multiplies the offerings, so there are at most this many.
pub const VARIANTS_MAX: usize = 8;

/// Karpenter reads the older name of each of these labels as the newer one.
const ALIASES: [(&str, &str); 4] = [
    ("beta.kubernetes.io/arch", ARCH),
    ("beta.kubernetes.io/os", OS),
    ("beta.kubernetes.io/instance-type", INSTANCE_TYPE),
    ("failure-domain.beta.kubernetes.io/zone", ZONE),
];

/// One condition on one label.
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
    /// Each with its name.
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

    /// Its name in a NodePool.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, operator)| *operator == self).map_or("", |(name, _)| name)
    }
}

impl Requirement {
    pub fn new(key: &str, operator: Operator, values: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            key: Self::current_key(key).to_owned(),
            operator,
            values: values.into_iter().map(Into::into).collect(),
        }
    }

    /// The newer name of a deprecated label, or else the key itself.
    pub fn current_key(key: &str) -> &str {
        ALIASES.iter().find(|(old, _)| *old == key).map_or(key, |(_, new)| new)
    }

    /// What its operator needs as values, if it has something else.
    pub fn lacks(&self) -> Option<&'static str> {
        match self.operator {
            Operator::In => self.values.is_empty().then_some("a value"),
            Operator::NotIn | Operator::Exists | Operator::DoesNotExist => None,
            _ => (!matches!(&self.values[..], [bound] if bound.parse::<u64>().is_ok()))
                .then_some("one whole number"),
        }
    }

    /// `None` if that cannot be told.
    pub fn is_met_by(&self, label: &Label) -> Option<bool> {
        match label {
            Label::Is(value) => Some(self.allows(value)),
            Label::Absent => Some(matches!(self.operator, Operator::NotIn | Operator::DoesNotExist)),
            Label::Unknown => None,
        }
    }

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

/// Whether all requirements on a label allow this value.
pub fn allow(requirements: &[Requirement], key: &str, value: &str) -> bool {
    requirements.iter().filter(|one| one.key == key).all(|one| one.allows(value))
}

/// The values that the requirements list for a label and allow; `None` if they list none.
pub fn listed<'a>(requirements: &'a [Requirement], key: &str) -> Option<Vec<&'a str>> {
    let values = &requirements.iter().find(|one| one.key == key && one.operator == Operator::In)?.values;
    Some(values.iter().map(String::as_str).filter(|value| allow(requirements, key, value)).collect())
}

impl fmt::Display for Requirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{} {} {}", self.key, self.operator.name(), self.values.join(", "));
        write!(f, "`{}`", text.trim_end())
    }
}
