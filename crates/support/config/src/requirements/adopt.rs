//! Matches a node that Karpenter launched to an offering (one kind of machine of a pool), so that Ostler can adopt the
//! node when `ostler handover` takes the cluster over from Karpenter.

use super::open_labels;
use super::pool_requirements::PoolRequirements;
use crate::WorkloadConfig;
use ostler_catalogue::{CapacityType, Identity};
use ostler_model::kube::{
    CAPACITY_TYPE, CONVERTED_FROM, EFA, INSTANCE_TYPE, KubeNode, NODE_POOL, ZONE, label_value,
};
use ostler_model::{Labels, Offering, OfferingId};

impl WorkloadConfig {
    /// The ids that the offering of a node in `node_pool` could have, with the best match first. Some of these
    /// offerings may not exist.
    pub fn possible_offerings(&self, node_pool: &str, node: &KubeNode) -> Vec<OfferingId> {
        let node_pool = label_value(node_pool);
        let mut ids = Vec::new();

        // Pools whose `requirements` select instance types. A followed pool, which changes whenever its NodePool does,
        // also accepts nodes from before its labels changed, so that it can replace them.
        for (pool, requirements) in self.expansion.pool_requirements() {
            if source_node_pool(pool) == node_pool
                && (requirements.is_followed || has_labels(node, &pool.labels))
            {
                ids.extend(expanded_ids(pool, requirements, node));
            }
        }

        // Offerings that the configuration lists explicitly.
        for offering in self.offerings.iter().map(|config| &config.offering) {
            let matches_type =
                offering.instance_type.is_empty() || offering.instance_type == label(node, INSTANCE_TYPE);
            // `is_from_catalogue` marks the offerings of pools with `requirements`, which were handled above.
            if !offering.is_from_catalogue()
                && matches_type
                && source_node_pool(offering) == node_pool
                && has_labels(node, &offering.labels)
            {
                ids.push(offering.id.clone());
            }
        }
        ids
    }
}

/// The NodePool from which an offering's pool was converted: the one that its labels name, or else the pool's own name.
fn source_node_pool(offering: &Offering) -> &str {
    let from_labels = [CONVERTED_FROM, NODE_POOL].into_iter().find_map(|key| offering.labels.get(key));
    from_labels.map_or(offering.pool.name.as_str(), |name| name)
}

/// The ids that expanding a pool's `requirements` could give to the offering of `node`, with the most specific first.
///
/// An id is `POOL/TYPE-CAPACITY-ZONE`, followed by up to three suffixes: the variant (the values of custom labels that
/// the requirements list, such as `+red`), `+efa` for Elastic Fabric Adapters, and the open labels (custom labels whose
/// values pods choose, such as `+team=red`).
fn expanded_ids(pool: &Offering, requirements: &PoolRequirements, node: &KubeNode) -> Vec<OfferingId> {
    let variant = match requirements.variants.iter().find(|variant| has_labels(node, &variant.labels)) {
        Some(variant) => variant.suffix.as_str(),
        None if requirements.is_followed => "",
        None => return Vec::new(),
    };
    let capacity =
        CapacityType::ALL.into_iter().find(|capacity| capacity.name() == label(node, CAPACITY_TYPE));
    let open_suffix = open_labels::id_suffix(&requirements.open_labels.values_on_node(&node.labels));
    let efa_suffixes: &[&str] = if node.allocatable.get(EFA).is_zero() { &[""] } else { &["+efa", ""] };

    // An offering may leave the zone to the provider, so try an empty zone too.
    let mut ids = Vec::new();
    for zone in [label(node, ZONE), ""] {
        let identity = Identity {
            instance_type: label(node, INSTANCE_TYPE).to_owned(),
            capacity: capacity.unwrap_or(CapacityType::OnDemand),
            zone: zone.to_owned(),
        };
        for efa_suffix in efa_suffixes {
            ids.push(OfferingId::new(format!("{}/{identity}{variant}{efa_suffix}{open_suffix}", pool.id)));
        }
    }
    ids
}

/// The value of a node's label, or an empty string.
fn label<'n>(node: &'n KubeNode, key: &str) -> &'n str {
    node.labels.get(key).map_or("", |value| value)
}

/// Whether the node has all `labels`. Those that name the NodePool are ignored, because adoption adds them.
fn has_labels(node: &KubeNode, labels: &Labels) -> bool {
    labels.iter().all(|(key, value)| {
        [CONVERTED_FROM, NODE_POOL].contains(&&**key) || node.labels.get(key) == Some(value)
    })
}
