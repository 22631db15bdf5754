//! Which differences between the labels of nodes matter to pods.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::Offering;
use ostler_model::kube::{
    ARCH, Field, INSTANCE_TYPE, KubePolicy, NodeOperator, NodeSelectorTerm, PodSpec, VolumeNeed, ZONE,
};

/// By the key of the label.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Selected(BTreeMap<Arc<str>, Values>);

#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Values {
    /// Each value is a domain of a topology.
    all_differ: bool,
    named: BTreeSet<Arc<str>>,
    /// The numbers of `Gt` and `Lt`.
    bounds: BTreeSet<i64>,
}

/// What pods can tell of one label of a node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Seen<'p> {
    Absent,
    Is(&'p str),
    /// No pod names its value. If that is a number, it is above so many bounds.
    Other(Option<usize>),
}

impl Selected {
    pub(super) fn of<'s>(policy: &KubePolicy, specs: impl Iterator<Item = &'s PodSpec>) -> Self {
        let mut selected = Self::default();
        for key in policy.cost.max_share.keys().map(|key| &**key).chain([ZONE]) {
            selected.values(&key.into()).all_differ = true;
        }
        for spec in specs {
            selected.add(spec);
        }
        selected
    }

    fn values(&mut self, key: &Arc<str>) -> &mut Values {
        self.0.entry(key.clone()).or_default()
    }

    fn add(&mut self, spec: &PodSpec) {
        let spreads = spec.spread.iter().chain(&spec.soft_spread).map(|spread| &spread.topology);
        let neighbours = spec.affinity.iter().chain(&spec.anti_affinity).chain(&spec.avoids);
        let neighbours = neighbours.chain(&spec.soft_affinity).chain(&spec.soft_anti_affinity);
        for key in spreads.chain(neighbours.map(|term| &term.topology)) {
            self.values(key).all_differ = true;
        }

        for (key, value) in spec.node_selector.iter() {
            self.values(key).named.insert(value.clone());
        }

        for requirement in terms(spec).flat_map(|term| &term.requirements) {
            let Field::Label(key) = &requirement.field else { continue };
            let values = self.values(key);
            values.named.extend(requirement.values.iter().cloned());
            if matches!(requirement.operator, NodeOperator::Gt | NodeOperator::Lt) {
                values.bounds.extend(requirement.values.iter().filter_map(|value| value.parse::<i64>().ok()));
            }
        }
    }

    pub(super) fn of_offering<'p>(&self, offering: &'p Offering) -> Vec<Seen<'p>> {
        self.0.iter().map(|(key, values)| values.seen(key, offering)).collect()
    }
}

impl Values {
    fn seen<'p>(&self, key: &str, offering: &'p Offering) -> Seen<'p> {
        // Two labels follow from the instance type unless they are declared.
        let value = match (key, declared(offering, key)) {
            (ARCH | "beta.kubernetes.io/arch", _) => {
                return Seen::Is(declared(offering, ARCH).unwrap_or(&offering.instance_type));
            }
            (_, Some(value)) => value,
            (INSTANCE_TYPE, None) => &offering.instance_type,
            (_, None) => return Seen::Absent,
        };

        if self.all_differ || self.named.contains(value) {
            return Seen::Is(value);
        }
        Seen::Other(value.parse::<i64>().ok().map(|number| self.bounds.range(..number).count()))
    }
}

fn declared<'p>(offering: &'p Offering, key: &str) -> Option<&'p str> {
    offering
        .labels
        .get(key)
        .or_else(|| offering.node.as_ref()?.provider_labels.get(key))
        .map(|value| &**value)
}

fn terms(spec: &PodSpec) -> impl Iterator<Item = &NodeSelectorTerm> {
    let of_volumes = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeNeed::Bound { nodes, .. } | VolumeNeed::Unbound { nodes, .. } => nodes.as_ref(),
        VolumeNeed::Zone { nodes, .. } => Some(nodes),
        VolumeNeed::Missing { .. } => None,
    });
    let required = spec.node_affinity.iter().chain(of_volumes).flat_map(|selector| &selector.0);
    required.chain(spec.preferences.iter().map(|preference| &preference.nodes))
}
