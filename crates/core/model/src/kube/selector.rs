//! Kubernetes node selectors and label selectors, with all of their operators.

use crate::label::Labels;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A node selector, which matches if any of its terms does. As in Kubernetes, one without terms matches no node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeSelector(pub Vec<NodeSelectorTerm>);

/// A term that matches if all of its requirements do. As in Kubernetes, one without requirements matches no node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct NodeSelectorTerm {
    /// The term's `matchExpressions` and `matchFields`, in their original order.
    pub requirements: Vec<NodeRequirement>,
}

/// One condition on one label or field of a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeRequirement {
    pub field: Field,
    pub operator: NodeOperator,
    /// The operands: a single integer for `Gt` and `Lt`, and none for `Exists` and `DoesNotExist`.
    pub values: Vec<Arc<str>>,
}

/// A label or field of a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Field {
    /// The value of this label.
    Label(Arc<str>),
    /// `metadata.name`.
    Name,
}

/// The operator of a [`NodeRequirement`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeOperator {
    In,
    /// Also matches if the label is missing.
    NotIn,
    Exists,
    DoesNotExist,
    /// The label is an integer greater than the operand.
    Gt,
    /// The label is an integer less than the operand.
    Lt,
    /// An operator that this version does not know. See [`PodSpec::unsupported`](super::PodSpec::unsupported).
    Unknown,
}

impl NodeOperator {
    /// The operator's name in the Kubernetes API.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::In => "In",
            Self::NotIn => "NotIn",
            Self::Exists => "Exists",
            Self::DoesNotExist => "DoesNotExist",
            Self::Gt => "Gt",
            Self::Lt => "Lt",
            Self::Unknown => "Unknown",
        }
    }
}

/// Selects pods or namespaces by their labels. All conditions must hold; an empty selector selects everything.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct LabelSelector {
    /// `matchLabels`.
    pub labels: Labels,
    /// `matchExpressions`.
    pub requirements: Vec<LabelRequirement>,
}

/// One condition on one label of a pod or namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LabelRequirement {
    pub key: Arc<str>,
    pub operator: LabelOperator,
    pub values: Vec<Arc<str>>,
}

/// The operator of a [`LabelRequirement`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LabelOperator {
    In,
    /// Also matches if the label is missing.
    NotIn,
    Exists,
    DoesNotExist,
}

impl LabelSelector {
    /// Whether the labels satisfy all of `matchLabels` and `matchExpressions`.
    pub fn matches(&self, labels: &Labels) -> bool {
        self.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
            && self.requirements.iter().all(|requirement| requirement.matches(labels))
    }
}

impl LabelRequirement {
    pub fn matches(&self, labels: &Labels) -> bool {
        let value = labels.get(&self.key);
        match self.operator {
            LabelOperator::In => value.is_some_and(|value| self.values.contains(value)),
            LabelOperator::NotIn => value.is_none_or(|value| !self.values.contains(value)),
            LabelOperator::Exists => value.is_some(),
            LabelOperator::DoesNotExist => value.is_none(),
        }
    }
}
