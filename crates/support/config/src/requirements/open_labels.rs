//! The user's own labels for which a pool allows too many values to have offerings for all, as with `Exists`. A value gets
//! offerings while pods select it.

use ostler_catalogue::{Operator, Requirement, allow};
use ostler_model::Labels;
use ostler_model::kube::{Field, NodeOperator, PodSpec, label_value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The requirements on such labels.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct OpenLabels(pub(super) Vec<Requirement>);

impl OpenLabels {
    fn keys(&self) -> BTreeSet<&str> {
        self.0.iter().map(|one| &*one.key).collect()
    }

    /// What a node gets if its pods do not care. Without a value, Karpenter would call the node drifted.
    pub(super) fn defaults(&self) -> Labels {
        let needs_a_value =
            |one: &&Requirement| !matches!(one.operator, Operator::NotIn | Operator::DoesNotExist);
        let listed = || self.0.iter().flat_map(|one| one.values.iter().cloned());
        let above =
            || listed().filter_map(|bound| Some(bound.parse::<u64>().ok()?.checked_add(1)?.to_string()));

        let default = |one: &Requirement| {
            let mut candidates = ["any", "0"].map(String::from).into_iter().chain(listed()).chain(above());
            Some((one.key.as_str().into(), candidates.find(|value| self.allows(&one.key, value))?.into()))
        };
        self.0.iter().filter(needs_a_value).filter_map(default).collect()
    }

    pub(super) fn selected_by(&self, spec: &PodSpec) -> Labels {
        let rules =
            || spec.node_affinity.iter().flat_map(|selector| &selector.0).flat_map(|term| &term.requirements);

        self.choose(|key| {
            let on_key = rules()
                .filter(|rule| rule.operator == NodeOperator::In && rule.field == Field::Label(key.into()));
            let mut values =
                spec.node_selector.get(key).into_iter().chain(on_key.flat_map(|rule| &rule.values));
            values.find(|value| self.allows(key, value)).cloned()
        })
    }

    pub(super) fn of_node(&self, labels: &Labels) -> Labels {
        self.choose(|key| labels.get(key).cloned())
    }

    /// Reads what [`suffix`] has added to the id of an offering.
    pub(super) fn of_id(&self, id: &str) -> Labels {
        self.choose(|key| id.split('+').find_map(|part| part.strip_prefix(&prefix(key))).map(Arc::from))
    }

    fn choose(&self, value: impl Fn(&str) -> Option<Arc<str>>) -> Labels {
        let label = |key: &str| Some((key.into(), value(key).filter(|value| self.allows(key, value))?));
        self.keys().into_iter().filter_map(label).collect()
    }

    fn allows(&self, key: &str, value: &str) -> bool {
        allow(&self.0, key, value) && label_value(value) == value
    }
}

/// Such as `+example.com.team=red`. Machines carry this in their tags, so it must not change between releases.
pub(super) fn suffix(labels: &Labels) -> String {
    labels.iter().flat_map(|(key, value)| ["+".to_owned(), prefix(key), value.to_string()]).collect()
}

fn prefix(key: &str) -> String {
    key.replace('/', ".") + "="
}
