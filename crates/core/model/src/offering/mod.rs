//! One kind of machine that a pool may launch.

mod format_1;

use crate::id::{OfferingId, PoolName, PoolRef};
use crate::kube::{CAPACITY_TYPE, NodeTemplate};
use crate::label::Labels;
use crate::pool::{Pool, PoolKind};
use crate::price::Price;
use crate::quantity::{Quantity, Resources};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

/// Machines of one size and price, such as an instance type in one zone as spot capacity.
///
/// Planning does not need to know how the provider makes such a machine. The daemon finds that in the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "format_1::StoredOffering", into = "format_1::StoredOffering")]
pub struct Offering {
    pub id: OfferingId,
    /// An offering holds its pool, because the planner remembers it after it has left the configuration.
    pub pool: Arc<Pool>,
    /// What each machine offers to work.
    pub resources: Resources,
    /// What each machine counts toward the pool's `limits`, where that is more than `resources`.
    pub capacity: Resources,
    pub labels: Labels,
    /// The fewest workers of this offering.
    pub min: u32,
    /// The most workers of this offering. A head does not count.
    pub max: u32,
    /// What one machine costs for an hour; zero if no price is configured.
    pub price: Price,
    /// Identifies the launch configuration. Machines with another hash are outdated.
    pub launch_hash: String,
    /// The provider's machine type; empty if it is not known.
    pub instance_type: String,
    /// `spot`, `on-demand` or `reserved`. Only the offerings of a pool with `requirements` have this.
    pub capacity_type: Option<Arc<str>>,
    /// The provider says that it has no such machines at the moment, so they are asked for last.
    pub is_sold_out: bool,
    /// What the scheduler of Kubernetes sees of its nodes. `None` for other workloads.
    pub node: Option<Box<NodeTemplate>>,
}

impl Offering {
    /// The offering of a plain pool, as yet without a size or room for a machine.
    pub fn only_one_of(pool: Pool) -> Self {
        Self::new(pool.name.as_str().into(), Arc::new(pool))
    }

    /// An offering as yet without a size or room for a machine.
    pub fn new(id: OfferingId, pool: Arc<Pool>) -> Self {
        Self {
            id,
            pool,
            resources: Resources::default(),
            capacity: Resources::default(),
            labels: Labels::new(),
            min: 0,
            max: 0,
            price: Price::ZERO,
            launch_hash: String::new(),
            instance_type: String::new(),
            capacity_type: None,
            is_sold_out: false,
            node: None,
        }
    }

    /// Changes the pool for this offering alone. The caller must change it alike for the pool's other offerings.
    pub fn pool_mut(&mut self) -> &mut Pool {
        Arc::make_mut(&mut self.pool)
    }

    /// Renames a plain pool together with its offering.
    pub fn rename(&mut self, name: &str) {
        self.id = name.into();
        if self.pool.is_plain() {
            self.pool_mut().name = name.into();
        }
    }

    pub fn is_from_catalogue(&self) -> bool {
        self.pool.kind == PoolKind::Catalogue
    }

    pub fn is_spot(&self) -> bool {
        self.capacity_type.as_deref() == Some("spot")
    }

    /// A listed offering is a spot market if it has Karpenter's label for that.
    pub fn spot_market(&self) -> Option<&str> {
        let capacity_type = self.capacity_type.as_ref().or_else(|| self.labels.get(CAPACITY_TYPE))?;
        (&**capacity_type == "spot").then(|| self.id.market())
    }

    /// What one machine counts toward the pool's limit on a resource.
    pub fn capacity(&self, resource: &str) -> Quantity {
        self.capacity.get(resource).max(self.resources.get(resource))
    }
}

impl OfferingId {
    /// Offerings that differ only in a label of the user's have one market.
    pub fn market(&self) -> &str {
        self.as_str().split_once('+').map_or(self.as_str(), |(market, _)| market)
    }
}

impl PoolRef {
    /// Whether a setting under this name applies to the offering.
    pub fn selects(&self, offering: &Offering) -> bool {
        self.is_either(&offering.id, &offering.pool.name)
    }

    pub fn is_either(&self, offering: &OfferingId, pool: &PoolName) -> bool {
        self.as_str() == offering.as_str() || self.as_str() == pool.as_str()
    }
}
