//! Converts Kubernetes label selectors and node selectors to those of Ostler's model.

use super::to_shared_strings;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1 as meta;
use ostler_model::kube::{
    Field, LabelOperator, LabelRequirement, LabelSelector, NodeOperator, NodeRequirement, NodeSelector,
    NodeSelectorTerm,
};

/// Converts a label selector. Fails if it has an unknown operator.
pub(super) fn label_selector(selector: meta::LabelSelector) -> Result<LabelSelector, String> {
    let requirements = selector.match_expressions.into_iter().flatten();
    Ok(LabelSelector {
        labels: super::to_labels(selector.match_labels),
        requirements: requirements.map(label_requirement).collect::<Result<_, _>>()?,
    })
}

fn label_requirement(requirement: meta::LabelSelectorRequirement) -> Result<LabelRequirement, String> {
    let operator = match requirement.operator.as_str() {
        "In" => LabelOperator::In,
        "NotIn" => LabelOperator::NotIn,
        "Exists" => LabelOperator::Exists,
        "DoesNotExist" => LabelOperator::DoesNotExist,
        other => {
            return Err(format!("the selector operator {other} of label {} is not known", requirement.key));
        }
    };
    Ok(LabelRequirement {
        key: requirement.key.into(),
        operator,
        values: to_shared_strings(requirement.values),
    })
}

/// Converts a node selector. The first unknown field or operator is described in `unsupported`, unless that is set.
pub fn node_selector(selector: core::NodeSelector, unsupported: &mut Option<String>) -> NodeSelector {
    let mut terms = Vec::with_capacity(selector.node_selector_terms.len());
    for term in selector.node_selector_terms {
        terms.push(node_term(term, unsupported));
    }
    NodeSelector(terms)
}

/// Converts one term of a node selector, and reports what is unknown like [`node_selector`].
pub(super) fn node_term(term: core::NodeSelectorTerm, unsupported: &mut Option<String>) -> NodeSelectorTerm {
    let match_fields = term.match_fields.unwrap_or_default();
    if let Some(unknown) = match_fields.iter().find(|requirement| requirement.key != "metadata.name") {
        unsupported.get_or_insert(format!("the node field {} is not known", unknown.key));
    }

    let mut requirements = Vec::new();
    for requirement in term.match_expressions.unwrap_or_default() {
        let label = Field::Label(requirement.key.as_str().into());
        requirements.push(node_requirement(label, requirement, unsupported));
    }
    for requirement in match_fields {
        requirements.push(node_requirement(Field::Name, requirement, unsupported));
    }
    NodeSelectorTerm { requirements }
}

fn node_requirement(
    field: Field,
    requirement: core::NodeSelectorRequirement,
    unsupported: &mut Option<String>,
) -> NodeRequirement {
    let operator = match requirement.operator.as_str() {
        "In" => NodeOperator::In,
        "NotIn" => NodeOperator::NotIn,
        "Exists" => NodeOperator::Exists,
        "DoesNotExist" => NodeOperator::DoesNotExist,
        "Gt" => NodeOperator::Gt,
        "Lt" => NodeOperator::Lt,
        other => {
            unsupported.get_or_insert(format!("the node affinity operator {other} is not known"));
            NodeOperator::Unknown
        }
    };
    NodeRequirement { field, operator, values: to_shared_strings(requirement.values) }
}
