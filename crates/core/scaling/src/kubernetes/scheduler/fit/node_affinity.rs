//! kube-scheduler's NodeAffinity filter: the node must match the pod's `nodeSelector` and its required node affinity.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::kube::{
    Field, KubeNode, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, PodSpec,
};

/// A message lists at most this many values of a requirement, which may have hundreds of instance types.
const LISTED_VALUES_MAX: usize = 5;

/// The parts of a node that a node selector can match.
pub trait SelectableNode {
    fn label(&self, key: &str) -> Option<&str>;
    /// The node's name. If this is `None`, as for the node affinity of a volume, valid `matchFields` always match.
    fn name(&self) -> Option<&str>;
}

impl SelectableNode for KubeNode {
    fn label(&self, key: &str) -> Option<&str> {
        self.labels.get(key).map(|value| &**value)
    }

    fn name(&self) -> Option<&str> {
        Some(self.id.as_str())
    }
}

/// Whether the node matches the pod's node selector and required node affinity.
pub fn allows(spec: &PodSpec, node: &impl SelectableNode) -> bool {
    spec.node_selector.iter().all(|(key, value)| node.label(key) == Some(value))
        && spec.node_affinity.as_ref().is_none_or(|selector| matches(selector, node))
}

/// Whether the node matches at least one term of the selector.
pub fn matches(selector: &NodeSelector, node: &impl SelectableNode) -> bool {
    selector.0.iter().any(|term| term_matches(term, node))
}

/// A requirement of a pod that a node does not meet.
#[derive(Default)]
pub(super) struct UnmetLabel<'s> {
    /// The label key. It is empty if no single label is to blame, as when the node affinity has several terms.
    pub(super) key: &'s str,
    /// What the pod requires of the label, such as `arm64` or `In a, b`.
    pub(super) wanted: String,
}

/// Lists the entries of the node selector and the node affinity requirements that the node fails.
pub(super) fn unmet_labels<'s>(spec: &'s PodSpec, node: &impl SelectableNode) -> Vec<UnmetLabel<'s>> {
    let mut unmet = Vec::new();
    for (key, value) in &spec.node_selector {
        if node.label(key) != Some(value) {
            unmet.push(UnmetLabel { key, wanted: String::from(&**value) });
        }
    }

    let Some(affinity) = &spec.node_affinity else { return unmet };
    if matches(affinity, node) {
        return unmet;
    }
    match &affinity.0[..] {
        [term] if !term.requirements.is_empty() => {
            let failed =
                term.requirements.iter().filter(|requirement| evaluate(requirement, node) != Some(true));
            unmet.extend(failed.map(describe_requirement));
        }
        _ => unmet.push(UnmetLabel::default()),
    }
    unmet
}

fn describe_requirement(requirement: &NodeRequirement) -> UnmetLabel<'_> {
    let key = match &requirement.field {
        Field::Label(key) => key,
        Field::Name => "metadata.name",
    };
    let values: Vec<&str> = requirement.values.iter().take(LISTED_VALUES_MAX).map(|value| &**value).collect();
    let more = if requirement.values.len() > LISTED_VALUES_MAX { ", …" } else { "" };
    let wanted = format!("{} {}{more}", requirement.operator.as_str(), values.join(", "));
    UnmetLabel { key, wanted: wanted.trim_end().into() }
}

/// Whether the node meets all requirements of the term. An empty term, or one with an invalid requirement, matches no
/// node.
pub fn term_matches(term: &NodeSelectorTerm, node: &impl SelectableNode) -> bool {
    !term.requirements.is_empty()
        && term.requirements.iter().all(|requirement| evaluate(requirement, node) == Some(true))
}

/// Whether the node meets the requirement. `None` if the requirement is invalid, such as `In` without values.
fn evaluate(requirement: &NodeRequirement, node: &impl SelectableNode) -> Option<bool> {
    let values = &requirement.values[..];
    let key = match &requirement.field {
        Field::Label(key) => key,
        Field::Name => return evaluate_name(requirement, node),
    };
    if !values.iter().all(|value| is_valid_label_value(value)) {
        return None;
    }

    let label = node.label(key);
    let is_listed = |label: &str| values.iter().any(|value| &**value == label);
    match requirement.operator {
        NodeOperator::In if !values.is_empty() => Some(label.is_some_and(is_listed)),
        NodeOperator::NotIn if !values.is_empty() => Some(!label.is_some_and(is_listed)),
        NodeOperator::Exists if values.is_empty() => Some(label.is_some()),
        NodeOperator::DoesNotExist if values.is_empty() => Some(label.is_none()),
        NodeOperator::Gt => evaluate_comparison(values, label, |value, bound| value > bound),
        NodeOperator::Lt => evaluate_comparison(values, label, |value, bound| value < bound),
        _ => None,
    }
}

/// Whether Kubernetes allows this label value. A negative number is not allowed, so `Gt -1` matches no node.
fn is_valid_label_value(text: &str) -> bool {
    let bytes = text.as_bytes();
    bytes.len() <= 63
        && bytes.first().is_none_or(u8::is_ascii_alphanumeric)
        && bytes.last().is_none_or(u8::is_ascii_alphanumeric)
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.'))
}

/// Evaluates a requirement on `metadata.name`. `None` unless it is `In` or `NotIn` with exactly one value.
fn evaluate_name(requirement: &NodeRequirement, node: &impl SelectableNode) -> Option<bool> {
    let [value] = &requirement.values[..] else { return None };
    match requirement.operator {
        NodeOperator::In => Some(node.name().is_none_or(|name| name == &**value)),
        NodeOperator::NotIn => Some(node.name().is_none_or(|name| name != &**value)),
        _ => None,
    }
}

/// Evaluates `Gt` or `Lt`. `None` unless `values` is exactly one integer. A missing or non-numeric label does not
/// match.
fn evaluate_comparison(
    values: &[alloc::sync::Arc<str>],
    label: Option<&str>,
    compare: fn(i64, i64) -> bool,
) -> Option<bool> {
    let [bound] = values else { return None };
    let bound: i64 = bound.parse().ok()?;
    Some(label.and_then(|text| text.parse().ok()).is_some_and(|value| compare(value, bound)))
}
