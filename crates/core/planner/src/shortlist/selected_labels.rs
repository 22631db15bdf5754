//! Finds the node labels by which the cluster's pods can tell two offerings apart.
//!
//! A label matters only if a node selector, an affinity, a topology spread constraint or a volume refers to it.
//! Offerings (kinds of machine of a pool) that differ only in other labels are interchangeable, so a plan needs to
//! consider only the cheaper one.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::Offering;
use ostler_model::kube::{
    ARCH, Field, INSTANCE_TYPE, KubePolicy, NodeOperator, NodeSelectorTerm, PodSpec, VolumeConstraint, ZONE,
};

/// The labels that pods refer to, by key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct SelectedLabels(BTreeMap<Arc<str>, LabelUsage>);

/// How pods use one label key.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct LabelUsage {
    /// Whether the label is used as a topology key, in which case all of its values must be told apart.
    is_topology_key: bool,
    /// The values that selectors name.
    named_values: BTreeSet<Arc<str>>,
    /// The numbers with which the operators `Gt` and `Lt` compare the label.
    numeric_bounds: BTreeSet<i64>,
}

/// The value of a node label, reduced to what pods can distinguish.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LabelClass<'p> {
    Absent,
    Exact(&'p str),
    /// No selector names the value. If it is a number, this holds how many of the numeric bounds lie below it. With the
    /// bounds 4 and 16, the values 8 and 12 both give `Some(1)`, since no selector can tell them apart.
    Other(Option<usize>),
}

impl SelectedLabels {
    pub(super) fn new<'s>(policy: &KubePolicy, specs: impl Iterator<Item = &'s PodSpec>) -> Self {
        let mut selected = Self::default();
        // Zones always matter, and so do the labels over which `max_share` spreads the nodes.
        for key in policy.cost.max_share.keys().map(|key| &**key).chain([ZONE]) {
            selected.usage_mut(&key.into()).is_topology_key = true;
        }
        for spec in specs {
            selected.add_pod_spec(spec);
        }
        selected
    }

    fn usage_mut(&mut self, key: &Arc<str>) -> &mut LabelUsage {
        self.0.entry(key.clone()).or_default()
    }

    fn add_pod_spec(&mut self, spec: &PodSpec) {
        for constraint in spec.spread.iter().chain(&spec.soft_spread) {
            self.usage_mut(&constraint.topology).is_topology_key = true;
        }
        let pod_affinity_terms = spec
            .affinity
            .iter()
            .chain(&spec.anti_affinity)
            .chain(&spec.one_way_anti_affinity)
            .chain(&spec.soft_affinity)
            .chain(&spec.soft_anti_affinity);
        for term in pod_affinity_terms {
            self.usage_mut(&term.topology).is_topology_key = true;
        }

        for (key, value) in spec.node_selector.iter() {
            self.usage_mut(key).named_values.insert(value.clone());
        }

        for requirement in node_selector_terms(spec).flat_map(|term| &term.requirements) {
            let Field::Label(key) = &requirement.field else { continue };
            let usage = self.usage_mut(key);
            usage.named_values.extend(requirement.values.iter().cloned());
            if matches!(requirement.operator, NodeOperator::Gt | NodeOperator::Lt) {
                usage
                    .numeric_bounds
                    .extend(requirement.values.iter().filter_map(|value| value.parse::<i64>().ok()));
            }
        }
    }

    /// The class of each selected label on the offering's nodes. Offerings with equal results look the same to all
    /// pods.
    pub(super) fn classify<'p>(&self, offering: &'p Offering) -> Vec<LabelClass<'p>> {
        self.0.iter().map(|(key, usage)| usage.classify(key, offering)).collect()
    }
}

impl LabelUsage {
    fn classify<'p>(&self, key: &str, offering: &'p Offering) -> LabelClass<'p> {
        // The labels for the architecture and the instance type follow from the instance type unless they are declared.
        if matches!(key, ARCH | "beta.kubernetes.io/arch") {
            return LabelClass::Exact(declared_label(offering, ARCH).unwrap_or(&offering.instance_type));
        }
        let value = match declared_label(offering, key) {
            Some(value) => value,
            None if key == INSTANCE_TYPE => &offering.instance_type,
            None => return LabelClass::Absent,
        };

        if self.is_topology_key || self.named_values.contains(value) {
            return LabelClass::Exact(value);
        }
        LabelClass::Other(value.parse::<i64>().ok().map(|number| self.numeric_bounds.range(..number).count()))
    }
}

/// The value of a label that the offering or its provider declares.
fn declared_label<'p>(offering: &'p Offering, key: &str) -> Option<&'p str> {
    offering
        .labels
        .get(key)
        .or_else(|| offering.node.as_ref()?.provider_labels.get(key))
        .map(|value| &**value)
}

/// The terms of the pod's required and preferred node affinity, and of the node affinity of its volumes.
fn node_selector_terms(spec: &PodSpec) -> impl Iterator<Item = &NodeSelectorTerm> {
    let volume_selectors = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeConstraint::Bound { nodes, .. } | VolumeConstraint::Unbound { nodes, .. } => nodes.as_ref(),
        VolumeConstraint::Zone { nodes, .. } => Some(nodes),
        VolumeConstraint::Missing { .. } => None,
    });
    let required = spec.node_affinity.iter().chain(volume_selectors).flat_map(|selector| &selector.0);
    required.chain(spec.preferences.iter().map(|preference| &preference.nodes))
}
