//! CSIStorageCapacity: where a driver has room for a new volume.
//!
//! A driver publishes nothing about a node that does not exist, so a new node counts as having room unless its zone has none.

use super::facts::Facts;
use super::quantity::nanos;
use super::selector::label_selector;
use super::typed;
use super::volume::{ClaimFacts, requirement};
use k8s_openapi::api::storage::v1 as storage;
use ostler_model::Timestamp;
use ostler_model::kube::{
    Field, KubeNode, LabelSelector, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm,
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What is kept of a CSIStorageCapacity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CapacityFacts {
    class: Arc<str>,
    nodes: LabelSelector,
    /// The largest volume that can be created.
    largest: i128,
}

/// Reads a CSIStorageCapacity; `None` if no node can reach it.
pub fn capacity(object: Value) -> Result<Option<CapacityFacts>, String> {
    let read: storage::CSIStorageCapacity = typed(object)?;
    let Some(nodes) = read.node_topology else { return Ok(None) };
    Ok(Some(CapacityFacts {
        class: read.storage_class_name.into(),
        nodes: label_selector(nodes)?,
        largest: read.maximum_volume_size.or(read.capacity).map_or(Ok(0), |size| nanos(&size.0))?,
    }))
}

/// Reads a CSIDriver; `None` unless the scheduler checks its capacity.
pub fn csi_driver(object: Value) -> Result<Option<()>, String> {
    let driver: storage::CSIDriver = typed(object)?;
    Ok((driver.spec.storage_capacity == Some(true)).then_some(()))
}

/// The room in each StorageClass that has unbound claims and whose capacity is checked.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Capacities(BTreeMap<Arc<str>, Room>);

#[derive(Debug, PartialEq, Eq)]
struct Room {
    nodes: Vec<NodeRoom>,
    /// The largest volume, by the label and value that name a zone.
    zones: BTreeMap<(Arc<str>, Arc<str>), i128>,
}

#[derive(Debug, PartialEq, Eq)]
struct NodeRoom {
    name: Arc<str>,
    largest: i128,
    /// When the node was created, if it has no volume of the class.
    unused_since: Option<Timestamp>,
}

impl Capacities {
    pub(super) fn of(facts: &Facts) -> Self {
        let unbound = facts.claims.iter().filter(|(_, claim)| claim.volume.is_none());
        let mut classes: BTreeSet<&Arc<str>> = unbound.map(|(_, claim)| &claim.class).collect();
        classes.retain(|name| {
            facts.classes.get("", name).is_some_and(|class| facts.drivers.get("", &class.driver).is_some())
        });
        Self(classes.into_iter().map(|class| (class.clone(), Room::of(facts, class))).collect())
    }

    /// Where the volume of this claim can be created; `None` is everywhere.
    pub(super) fn room_for(&self, claim: &ClaimFacts) -> Option<NodeSelector> {
        let room = self.0.get(&claim.class).filter(|_| claim.node.is_none())?;
        // An unused node that came after the claim is as good as a new one. If it were ruled out, a volume that is too large
        // for the pool, or a driver that starts slowly, would add one node after another.
        let is_full =
            |node: &&NodeRoom| node.largest < claim.size && node.unused_since < Some(claim.created_at);
        let nodes = room.nodes.iter().filter(is_full).map(|node| NodeRequirement {
            field: Field::Name,
            operator: NodeOperator::NotIn,
            values: vec![node.name.clone()],
        });
        let zones = room.zones.iter().filter(|(_, largest)| **largest < claim.size);
        let zones = zones
            .map(|((label, zone), _)| requirement(label, NodeOperator::NotIn, std::slice::from_ref(zone)));
        let requirements: Vec<_> = zones.chain(nodes).collect();
        (!requirements.is_empty()).then(|| NodeSelector(vec![NodeSelectorTerm { requirements }]))
    }
}

impl Room {
    fn of(facts: &Facts, class: &Arc<str>) -> Self {
        // Local storage has an object for each node, so they are looked up by one of their labels.
        let mut by_label: BTreeMap<_, Vec<&CapacityFacts>> = BTreeMap::new();
        let mut zones: BTreeMap<_, i128> = BTreeMap::new();
        for (_, one) in facts.capacities.iter().filter(|(_, one)| one.class == *class) {
            let label = one.nodes.labels.first_key_value();
            by_label.entry(label).or_default().push(one);
            let alone = one.nodes.labels.len() == 1 && one.nodes.requirements.is_empty();
            if let Some((label, zone)) = label.filter(|(label, _)| alone && label.ends_with("/zone")) {
                let largest = zones.entry((label.clone(), zone.clone())).or_default();
                *largest = one.largest.max(*largest);
            }
        }
        let claims = facts.claims.iter().filter(|(_, claim)| claim.class == *class);
        let used: BTreeSet<&str> = claims.filter_map(|(_, claim)| claim.node.as_deref()).collect();
        let room = |node: &KubeNode| {
            let labels = node.labels.iter().map(Some).chain([None]);
            let near = labels.filter_map(|label| by_label.get(&label)).flatten();
            let sizes = near.filter(|one| one.nodes.matches(&node.labels)).map(|one| one.largest);
            NodeRoom {
                name: node.id.as_str().into(),
                largest: sizes.max().unwrap_or(0),
                unused_since: (!used.contains(node.id.as_str())).then_some(node.created_at),
            }
        };
        Self { nodes: facts.nodes.iter().map(|(_, node)| room(&node.node)).collect(), zones }
    }
}
