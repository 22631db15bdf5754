//! Uses CSIStorageCapacity objects to find the nodes and zones in which a new volume would not fit.
//!
//! A driver publishes no capacity for a node that does not exist yet, so a new node is assumed to have enough unless
//! its zone has too little.

use super::deserialize;
use super::facts::Facts;
use super::node::NodeFacts;
use super::quantity::parse_nanos;
use super::selector::label_selector;
use super::volume::{VolumeClaimFacts, label_requirement};
use k8s_openapi::api::storage::v1 as storage;
use ostler_model::Timestamp;
use ostler_model::kube::{
    Field, LabelSelector, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm,
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The fields of a CSIStorageCapacity that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityFacts {
    class: Arc<str>,
    /// The nodes that have access to the storage.
    nodes: LabelSelector,
    /// The size of the largest volume that can be created, in billionths of a byte like all sizes in this file.
    max_volume_size: i128,
}

/// Parses a CSIStorageCapacity. Returns `None` if no node has access to its storage.
pub fn parse_capacity(object: Value) -> Result<Option<CapacityFacts>, String> {
    let capacity: storage::CSIStorageCapacity = deserialize(object)?;
    let Some(nodes) = capacity.node_topology else { return Ok(None) };
    Ok(Some(CapacityFacts {
        class: capacity.storage_class_name.into(),
        nodes: label_selector(nodes)?,
        max_volume_size: capacity
            .maximum_volume_size
            .or(capacity.capacity)
            .map_or(Ok(0), |size| parse_nanos(&size.0))?,
    }))
}

/// Parses a CSIDriver. Returns `Some(())` if the scheduler checks the driver's storage capacity, which is all that
/// Ostler needs to know, and otherwise `None`.
pub fn parse_csi_driver(object: Value) -> Result<Option<()>, String> {
    let driver: storage::CSIDriver = deserialize(object)?;
    Ok((driver.spec.storage_capacity == Some(true)).then_some(()))
}

/// The free capacity of each StorageClass that has unbound claims and whose driver publishes its capacity.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Capacities(BTreeMap<Arc<str>, ClassCapacity>);

/// The free capacity of one StorageClass.
#[derive(Debug, PartialEq, Eq)]
struct ClassCapacity {
    nodes: Vec<NodeCapacity>,
    /// The size of the largest possible volume in each zone, by the zone's label key and value.
    zones: BTreeMap<(Arc<str>, Arc<str>), i128>,
}

#[derive(Debug, PartialEq, Eq)]
struct NodeCapacity {
    name: Arc<str>,
    max_volume_size: i128,
    created_at: Timestamp,
    /// Whether the scheduler has selected the node for any claim of the class.
    has_claim: bool,
}

impl Capacities {
    pub(super) fn from_facts(facts: &Facts) -> Self {
        let unbound = facts.claims.iter().filter(|(_, claim)| claim.volume.is_none());
        let mut classes: BTreeSet<&Arc<str>> = unbound.map(|(_, claim)| &claim.class).collect();
        classes.retain(|name| {
            facts
                .storage_classes
                .get("", name)
                .is_some_and(|class| facts.drivers.get("", &class.driver).is_some())
        });
        Self(
            classes
                .into_iter()
                .map(|class| (class.clone(), ClassCapacity::from_facts(facts, class)))
                .collect(),
        )
    }

    /// Selects the nodes on which this claim's volume can be created. `None` means all nodes. That is also the result
    /// if the scheduler has already selected a node for the claim, or if its driver publishes no capacity.
    pub(super) fn nodes_with_capacity(&self, claim: &VolumeClaimFacts) -> Option<NodeSelector> {
        if claim.selected_node.is_some() {
            return None;
        }
        let capacity = self.0.get(&claim.class)?;

        let mut requirements = Vec::new();
        for ((label, zone), &max_volume_size) in &capacity.zones {
            if max_volume_size < claim.size {
                requirements.push(label_requirement(label, NodeOperator::NotIn, std::slice::from_ref(zone)));
            }
        }
        for node in &capacity.nodes {
            // Do not exclude a node that was created after this claim and has no claim of its class, since it was
            // probably launched for it. Otherwise a volume that is too large for the pool, or a driver that starts
            // slowly, would cause one launch after another.
            let may_be_launched_for_claim = !node.has_claim && node.created_at >= claim.created_at;
            if node.max_volume_size < claim.size && !may_be_launched_for_claim {
                let values = vec![node.name.clone()];
                requirements.push(NodeRequirement {
                    field: Field::Name,
                    operator: NodeOperator::NotIn,
                    values,
                });
            }
        }
        (!requirements.is_empty()).then(|| NodeSelector(vec![NodeSelectorTerm { requirements }]))
    }
}

impl ClassCapacity {
    fn from_facts(facts: &Facts, class: &Arc<str>) -> Self {
        // Local storage has one object for each node, so index the objects by their first label to avoid a quadratic
        // scan.
        let mut by_label: BTreeMap<_, Vec<&CapacityFacts>> = BTreeMap::new();
        let mut zones: BTreeMap<_, i128> = BTreeMap::new();
        for (_, capacity) in facts.capacities.iter().filter(|(_, capacity)| capacity.class == *class) {
            let first_label = capacity.nodes.labels.iter().next();
            by_label.entry(first_label).or_default().push(capacity);

            // An object that selects nothing but a zone also applies to future nodes in that zone.
            let has_single_label = capacity.nodes.labels.len() == 1 && capacity.nodes.requirements.is_empty();
            if let Some((label, zone)) = first_label
                && has_single_label
                && label.ends_with("/zone")
            {
                let max_volume_size = zones.entry((label.clone(), zone.clone())).or_default();
                *max_volume_size = capacity.max_volume_size.max(*max_volume_size);
            }
        }

        let claims = facts.claims.iter().filter(|(_, claim)| claim.class == *class);
        let used_nodes: BTreeSet<&str> =
            claims.filter_map(|(_, claim)| claim.selected_node.as_deref()).collect();

        let mut nodes = Vec::with_capacity(facts.nodes.parsed.len());
        for (_, NodeFacts { node, .. }) in facts.nodes.iter() {
            // The key `None` holds the objects whose selector has no `matchLabels`.
            let keys = node.labels.iter().map(Some).chain([None]);
            let sizes = keys
                .filter_map(|key| by_label.get(&key))
                .flatten()
                .filter(|capacity| capacity.nodes.matches(&node.labels))
                .map(|capacity| capacity.max_volume_size);
            nodes.push(NodeCapacity {
                name: node.id.as_str().into(),
                max_volume_size: sizes.max().unwrap_or(0),
                created_at: node.created_at,
                has_claim: used_nodes.contains(node.id.as_str()),
            });
        }
        Self { nodes, zones }
    }
}
