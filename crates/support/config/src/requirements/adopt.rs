//! Which offering a node is that Karpenter has launched.

use super::open_labels;
use super::wanted::Wanted;
use crate::WorkloadConfig;
use ostler_catalogue::{Capacity, Identity};
use ostler_model::kube::{
    CAPACITY_TYPE, CONVERTED_FROM, EFA, INSTANCE_TYPE, KubeNode, NODE_POOL, ZONE, label_value,
};
use ostler_model::{Labels, Offering, OfferingId};

impl WorkloadConfig {
    /// The ids that the offering of a NodePool's node may have, the best first. Not all of them exist.
    pub fn possible_offerings(&self, node_pool: &str, node: &KubeNode) -> Vec<OfferingId> {
        let name = label_value(node_pool);
        let is_converted = |pool: &Offering| {
            let origin = [CONVERTED_FROM, NODE_POOL].into_iter().find_map(|key| pool.labels.get(key));
            origin.map_or(pool.pool.name.as_str(), |origin| origin) == name
        };

        // A followed pool also takes the nodes from before its last change, so that it can renew them.
        let suits = |(pool, wanted): &(&Offering, &Wanted)| {
            is_converted(pool) && (wanted.is_followed || has_labels(node, &pool.labels))
        };
        let wanted = self.expansion.wanted().filter(suits);
        let derived = wanted.flat_map(|(pool, wanted)| derived_ids(pool, wanted, node));

        let listed = self.offerings.iter().map(|one| &one.offering).filter(|one| !one.is_from_catalogue());
        let is_alike = |one: &&Offering| {
            let has_type = one.instance_type.is_empty() || one.instance_type == label(node, INSTANCE_TYPE);
            has_type && is_converted(one) && has_labels(node, &one.labels)
        };
        derived.chain(listed.filter(is_alike).map(|one| one.id.clone())).collect()
    }
}

fn derived_ids(pool: &Offering, wanted: &Wanted, node: &KubeNode) -> Vec<OfferingId> {
    let variant =
        wanted.variants.iter().find(|(_, labels)| has_labels(node, labels)).map(|(name, _)| name.as_str());
    let Some(variant) = variant.or(wanted.is_followed.then_some("")) else { return Vec::new() };
    let capacity = Capacity::ALL.into_iter().find(|one| one.name() == label(node, CAPACITY_TYPE));
    let open = open_labels::suffix(&wanted.open.of_node(&node.labels));
    let adapters: &[&str] = if node.allocatable.get(EFA).is_zero() { &[""] } else { &["+efa", ""] };

    let mut ids = Vec::new();
    for zone in [label(node, ZONE), ""] {
        let identity = Identity {
            instance_type: label(node, INSTANCE_TYPE).to_owned(),
            capacity: capacity.unwrap_or(Capacity::OnDemand),
            zone: zone.to_owned(),
        };
        ids.extend(
            adapters.iter().map(|efa| OfferingId::new(format!("{}/{identity}{variant}{efa}{open}", pool.id))),
        );
    }
    ids
}

fn label<'n>(node: &'n KubeNode, key: &str) -> &'n str {
    node.labels.get(key).map_or("", |value| value)
}

/// The labels that name the NodePool are added when the node is adopted.
fn has_labels(node: &KubeNode, labels: &Labels) -> bool {
    labels.iter().all(|(key, value)| {
        [CONVERTED_FROM, NODE_POOL].contains(&&**key) || node.labels.get(key) == Some(value)
    })
}
