//! Offerings that a followed NodePool no longer allows, and that still have nodes.
//!
//! Karpenter decides whether these nodes have drifted, and the NodePool's budgets whether they are renewed. So the offerings
//! stay, under a limit of zero: a limit stops launches, and never removes a node.

use crate::configuration::OfferingConfig;
use ostler_catalogue::{Capacity, Identity};
use ostler_model::Quantity;
use std::sync::Arc;

/// Users see this name if a pod fits no other offering.
const RESOURCE: &str = "excluded-by-nodepool";

/// For the machines of a pool that has listed its offerings under names of its own.
pub(super) fn unknown_type() -> Identity {
    Identity { instance_type: "unknown".to_owned(), capacity: Capacity::OnDemand, zone: String::new() }
}

pub(super) fn marked(mut config: OfferingConfig) -> OfferingConfig {
    config.offering.capacity.0.insert(RESOURCE.into(), Quantity::ONE);
    config.offering.is_sold_out = true;
    config
}

/// `all` are the offerings of one pool.
pub(super) fn forbid_launches(all: &mut [OfferingConfig]) {
    let Some(marked) = all.iter().find(|one| one.offering.capacity.0.contains_key(RESOURCE)) else { return };

    let mut pool = marked.offering.pool.clone();
    Arc::make_mut(&mut pool).limits.0.insert(RESOURCE.into(), Quantity::ZERO);
    for config in all {
        config.offering.pool = pool.clone();
    }
}
