//! Node labels, and Ray's label selectors (`in` and `not in`). Kubernetes selectors are in [`crate::kube`].

pub use crate::label_map::{LabelInterner, Labels};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// A label selector that matches if all of its terms do. A selector without terms matches every node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Selector(pub Vec<Term>);

/// A condition on one label.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term {
    pub key: Arc<str>,
    pub operator: Operator,
    pub values: Vec<Arc<str>>,
}

/// How a [`Term`] compares a label with its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operator {
    /// The label exists, and its value is one of those listed.
    In,
    /// The label is missing, or its value is not one of those listed.
    NotIn,
}

impl Selector {
    /// Whether the labels satisfy every term.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.0.iter().all(|term| term.matches(labels))
    }
}

impl Term {
    pub fn matches(&self, labels: &Labels) -> bool {
        let found = labels.get(&self.key).is_some_and(|value| self.values.contains(value));
        match self.operator {
            Operator::In => found,
            Operator::NotIn => !found,
        }
    }
}

impl fmt::Display for Selector {
    /// Formats as `zone in (a, b), team not in (x)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, term) in self.0.iter().enumerate() {
            let operator = if term.operator == Operator::In { "in" } else { "not in" };
            let separator = if n == 0 { "" } else { ", " };
            write!(f, "{separator}{} {operator} ({})", term.key, term.values.join(", "))?;
        }
        Ok(())
    }
}
