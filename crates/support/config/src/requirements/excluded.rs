//! Keeps the offerings (combinations of instance type, capacity type and zone) that a Karpenter NodePool no longer
//! allows, as long as they have nodes. This applies with `follow_node_pools`, which updates Ostler's pool whenever its
//! NodePool changes.
//!
//! Ostler removes the nodes of an offering that disappears from the configuration. But here Karpenter should decide
//! whether they have drifted, and the NodePool's budgets when they are replaced. So the offering stays, and gets a fake
//! resource whose limit in the pool is zero. A limit prevents launches, but never removes a node.

use crate::configuration::OfferingConfig;
use ostler_catalogue::{CapacityType, Identity};
use ostler_model::Quantity;
use ostler_model::kube::EXCLUDED_RESOURCE;
use std::sync::Arc;

/// The instance type, capacity type and zone to assume for an offering whose id does not name them, because the pool
/// once listed its offerings under names of the user's choice.
pub(super) fn unknown_identity() -> Identity {
    Identity { instance_type: "unknown".to_owned(), capacity: CapacityType::OnDemand, zone: String::new() }
}

/// Gives an offering the fake resource, and marks it as sold out, so that the planner considers it last.
pub(super) fn mark_excluded(mut config: OfferingConfig) -> OfferingConfig {
    config.offering.capacity.0.insert(EXCLUDED_RESOURCE.into(), Quantity::ONE);
    config.offering.is_sold_out = true;
    config
}

/// If any of a pool's offerings is excluded, adds the limit of zero to the pool that all of them share.
pub(super) fn forbid_launches(pool_offerings: &mut [OfferingConfig]) {
    let is_excluded = |config: &&OfferingConfig| config.offering.capacity.0.contains_key(EXCLUDED_RESOURCE);
    let Some(excluded) = pool_offerings.iter().find(is_excluded) else { return };

    let mut pool = excluded.offering.pool.clone();
    Arc::make_mut(&mut pool).limits.0.insert(EXCLUDED_RESOURCE.into(), Quantity::ZERO);
    for config in pool_offerings {
        config.offering.pool = pool.clone();
    }
}
