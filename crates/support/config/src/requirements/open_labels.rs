//! Open labels: custom node labels for which a pool allows too many values to list, as with `{key: team, operator:
//! Exists}`.
//!
//! Ostler plans with offerings, each of which is one kind of machine with fixed labels. It cannot have one for every
//! possible value, so offerings for a value, such as `team=red`, are created while pods select it.

use ostler_catalogue::{Operator, Requirement, requirements_allow};
use ostler_model::Labels;
use ostler_model::kube::{Field, NodeOperator, PodSpec, label_value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The requirements of a pool on its open labels.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct OpenLabels(pub(super) Vec<Requirement>);

impl OpenLabels {
    fn keys(&self) -> BTreeSet<&str> {
        self.0.iter().map(|requirement| &*requirement.key).collect()
    }

    /// The values for a node whose pods select none. If a required label were missing, Karpenter would consider the
    /// node drifted.
    pub(super) fn defaults(&self) -> Labels {
        // Try two generic values, then those in the requirements, and then each number plus one, which satisfies `Gt`.
        let mentioned = || self.0.iter().flat_map(|requirement| &requirement.values);
        let mut candidates = vec!["any".to_owned(), "0".to_owned()];
        candidates.extend(mentioned().cloned());
        candidates.extend(
            mentioned().filter_map(|value| Some(value.parse::<u64>().ok()?.checked_add(1)?.to_string())),
        );

        let mut labels = Labels::new();
        for Requirement { key, operator, .. } in &self.0 {
            // A node without the label already satisfies these operators.
            if matches!(operator, Operator::NotIn | Operator::DoesNotExist) {
                continue;
            }
            if let Some(value) = candidates.iter().find(|value| self.allows(key, value)) {
                labels.insert(key.as_str().into(), value.as_str().into());
            }
        }
        labels
    }

    /// The allowed values that a pod selects, by its `nodeSelector` or its required node affinity.
    pub(super) fn selected_by(&self, spec: &PodSpec) -> Labels {
        self.collect_allowed(|key| {
            let affinity_values = spec
                .node_affinity
                .iter()
                .flat_map(|selector| &selector.0)
                .flat_map(|term| &term.requirements)
                .filter(|rule| rule.operator == NodeOperator::In && rule.field == Field::Label(key.into()))
                .flat_map(|rule| &rule.values);
            let mut values = spec.node_selector.get(key).into_iter().chain(affinity_values);
            values.find(|value| self.allows(key, value)).cloned()
        })
    }

    /// The allowed values among the `labels` of a node.
    pub(super) fn values_on_node(&self, labels: &Labels) -> Labels {
        self.collect_allowed(|key| labels.get(key).cloned())
    }

    /// The allowed values that [`id_suffix`] has encoded in the id of an offering.
    pub(super) fn values_in_id(&self, id: &str) -> Labels {
        self.collect_allowed(|key| {
            id.split('+').find_map(|part| part.strip_prefix(&encode_key(key))).map(Arc::from)
        })
    }

    /// Looks up each open label with `value_of`, and keeps the values that the requirements allow.
    fn collect_allowed(&self, value_of: impl Fn(&str) -> Option<Arc<str>>) -> Labels {
        let mut labels = Labels::new();
        for key in self.keys() {
            if let Some(value) = value_of(key)
                && self.allows(key, &value)
            {
                labels.insert(key.into(), value);
            }
        }
        labels
    }

    /// Whether `value` satisfies the requirements on `key`, and is a valid label value.
    fn allows(&self, key: &str, value: &str) -> bool {
        requirements_allow(&self.0, key, value) && label_value(value) == value
    }
}

/// Encodes open labels for the id of an offering: `example.com/team: red` becomes `+example.com.team=red`. Machines
/// carry the id in their tags, so the encoding must not change between releases.
pub(super) fn id_suffix(labels: &Labels) -> String {
    labels.iter().flat_map(|(key, value)| ["+".to_owned(), encode_key(key), value.to_string()]).collect()
}

/// The `KEY=` part of an encoded label.
fn encode_key(key: &str) -> String {
    key.replace('/', ".") + "="
}
