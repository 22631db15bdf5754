//! Caches the static filters, whose results do not depend on the pods that a node runs: NodeUnschedulable,
//! TaintToleration, NodeAffinity and NodeDeclaredFeatures.
//!
//! Specs with equal node constraints form a *constraint class*, and nodes that those constraints cannot distinguish
//! form a *node class*. The filters run once for each pair of classes.

use super::node::Node;
use crate::kubernetes::scheduler::fit::node_affinity;
use crate::kubernetes::scheduler::fit::taints;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cell::Cell;
use ostler_model::Labels;
use ostler_model::kube::{Field, HOSTNAME, KubeNode, NodeSelector, PodSpec, Taint, Toleration};

/// The results of the static filters for one pod spec on one node. A bit is set if its filter passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct StaticResults(u8);

impl StaticResults {
    /// Distinguishes a computed result from an empty cache entry.
    const COMPUTED: u8 = 1;
    const CORDON: u8 = 2;
    const TAINTS: u8 = 4;
    const AFFINITY: u8 = 8;
    const FEATURES: u8 = 16;

    fn compute(spec: &PodSpec, node: &Node<'_>) -> Self {
        let mut bits = Self::COMPUTED;
        if !node.object.unschedulable || taints::tolerates_cordon(spec) {
            bits |= Self::CORDON;
        }
        if taints::first_untolerated(&node.object.taints, spec).is_none() {
            bits |= Self::TAINTS;
        }
        if node_affinity::allows(spec, node) {
            bits |= Self::AFFINITY;
        }
        if spec.features.is_subset(&node.object.features) {
            bits |= Self::FEATURES;
        }
        Self(bits)
    }

    /// Whether the node is not cordoned, or the pod tolerates the cordon.
    pub(crate) const fn is_schedulable(self) -> bool {
        self.0 & Self::CORDON != 0
    }

    /// Whether the pod tolerates all `NoSchedule` and `NoExecute` taints of the node.
    pub(crate) const fn tolerates_taints(self) -> bool {
        self.0 & Self::TAINTS != 0
    }

    /// Whether the node matches the pod's node selector and required node affinity.
    pub(crate) const fn matches_node_affinity(self) -> bool {
        self.0 & Self::AFFINITY != 0
    }

    /// Whether the node declares every feature that the pod requires.
    pub(crate) const fn has_features(self) -> bool {
        self.0 & Self::FEATURES != 0
    }
}

/// The cache of [`StaticResults`] for each constraint class and node class.
#[derive(Debug)]
pub(crate) struct StaticFilters<'a> {
    constraint_classes: Vec<ConstraintClass<'a>>,
    /// The node labels that any spec selects by. Specs that select by name are not cached, and do not contribute.
    selected_labels: Vec<&'a Arc<str>>,
    node_classes: BTreeMap<NodeClassKey<'a>, u32>,
}

/// The specs that share one [`ConstraintKey`].
#[derive(Debug)]
struct ConstraintClass<'a> {
    /// Any one of the specs.
    representative: &'a PodSpec,
    /// Whether the specs select by node name or hostname. Their results then differ within a node class, and are not
    /// cached.
    selects_by_name: bool,
    /// The bits of a [`StaticResults`] for each node class, or 0 if they have not been computed.
    cache: Vec<Cell<u8>>,
}

/// Everything that the static filters read from a node, except for its name.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeClassKey<'a> {
    /// The node's value for each of [`StaticFilters::selected_labels`].
    labels: Vec<Option<&'a Arc<str>>>,
    taints: &'a [Taint],
    unschedulable: bool,
    features: &'a BTreeSet<Arc<str>>,
}

/// Everything that the static filters read from a pod spec.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ConstraintKey<'a> {
    node_selector: &'a Labels,
    node_affinity: &'a Option<NodeSelector>,
    tolerations: &'a [Toleration],
    features: &'a BTreeSet<Arc<str>>,
}

impl<'a> StaticFilters<'a> {
    /// Returns an empty cache, and the constraint class of each spec.
    pub(crate) fn new(specs: &[&'a PodSpec]) -> (Self, Vec<u32>) {
        let mut class_ids: BTreeMap<ConstraintKey<'a>, u32> = BTreeMap::new();
        let mut constraint_classes: Vec<ConstraintClass<'a>> = Vec::new();
        let mut selected_labels = BTreeSet::new();
        let mut class_of_spec = Vec::with_capacity(specs.len());
        for &spec in specs {
            let key = ConstraintKey {
                node_selector: &spec.node_selector,
                node_affinity: &spec.node_affinity,
                tolerations: &spec.tolerations,
                features: &spec.features,
            };
            let next_id = constraint_classes.len() as u32;
            let class = *class_ids.entry(key).or_insert(next_id);
            // Only the first spec of a class gets `next_id`.
            if class == next_id {
                let labels = labels_selected_by(spec);
                let selects_by_name = labels.is_none();
                selected_labels.extend(labels.unwrap_or_default());
                constraint_classes.push(ConstraintClass {
                    representative: spec,
                    selects_by_name,
                    cache: Vec::new(),
                });
            }
            class_of_spec.push(class);
        }

        let selected_labels = selected_labels.into_iter().collect();
        (Self { constraint_classes, selected_labels, node_classes: BTreeMap::new() }, class_of_spec)
    }

    /// Returns the class of a node, and makes room in the cache if the class is new.
    pub(crate) fn register_node(&mut self, node: &'a KubeNode) -> u32 {
        let key = NodeClassKey {
            labels: self.selected_labels.iter().map(|&key| node.labels.get(key)).collect(),
            taints: &node.taints,
            unschedulable: node.unschedulable,
            features: &node.features,
        };
        let next_id = self.node_classes.len() as u32;
        let node_class = *self.node_classes.entry(key).or_insert(next_id);
        if node_class == next_id {
            for class in &mut self.constraint_classes {
                class.cache.push(Cell::new(0));
            }
        }
        node_class
    }

    /// Whether the specs of a constraint class select nodes by name or hostname.
    pub(crate) fn selects_by_name(&self, constraint_class: u32) -> bool {
        self.constraint_classes.get(constraint_class as usize).is_some_and(|class| class.selects_by_name)
    }

    /// The results for the specs of a constraint class on a node. They are computed on first use.
    pub(crate) fn results(&self, constraint_class: u32, node: &Node<'_>) -> StaticResults {
        let class = &self.constraint_classes[constraint_class as usize];
        if class.selects_by_name {
            return StaticResults::compute(class.representative, node);
        }
        let cached = &class.cache[node.class as usize];
        if cached.get() & StaticResults::COMPUTED == 0 {
            cached.set(StaticResults::compute(class.representative, node).0);
        }
        StaticResults(cached.get())
    }
}

/// The label keys in a spec's node selector and required node affinity. `None` if it selects by node name or hostname.
fn labels_selected_by(spec: &PodSpec) -> Option<BTreeSet<&Arc<str>>> {
    let mut keys: BTreeSet<&Arc<str>> = spec.node_selector.keys().collect();
    for term in spec.node_affinity.iter().flat_map(|selector| &selector.0) {
        for requirement in &term.requirements {
            let Field::Label(key) = &requirement.field else { return None };
            keys.insert(key);
        }
    }
    if keys.iter().any(|key| &***key == HOSTNAME) { None } else { Some(keys) }
}
