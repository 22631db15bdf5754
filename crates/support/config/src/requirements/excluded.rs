//! Keeps the offerings (combinations of instance type, capacity type and zone) that a Karpenter NodePool no longer
//! allows, as long as they have nodes. This applies with `follow_node_pools`, which updates Ostler's pool whenever its
//! NodePool changes.
//!
//! Ostler removes the nodes of an offering that disappears from the configuration. But here Karpenter should decide
//! whether they have drifted, and the NodePool's budgets when they are replaced. So the offering stays, and gets a fake
//! resource whose limit in the pool is zero. A limit prevents launches, but never removes a node.

use ostler_catalogue::{CapacityType, Identity};
use ostler_model::kube::EXCLUDED_RESOURCE;
use ostler_model::{Offering, Pool, Quantity};

/// The instance type, capacity type and zone to assume for an offering whose id does not name them, because the pool
/// once listed its offerings under names of the user's choice.
pub(super) fn unknown_identity() -> Identity {
    Identity { instance_type: "unknown".to_owned(), capacity: CapacityType::OnDemand, zone: String::new() }
}

/// Gives an offering the fake resource, and marks it as sold out, so that the planner considers it last.
pub(super) fn mark_excluded(offering: &mut Offering) {
    offering.capacity.0.insert(EXCLUDED_RESOURCE.into(), Quantity::ONE);
    offering.is_sold_out = true;
}

/// Adds the limit of zero on the fake resource to a pool that has excluded offerings.
pub(super) fn forbid_launches(pool: &mut Pool) {
    pool.limits.0.insert(EXCLUDED_RESOURCE.into(), Quantity::ZERO);
}
