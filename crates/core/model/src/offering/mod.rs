//! Offerings: the kinds of machine that a pool can launch. A *plain* pool describes a single kind of machine, so it has
//! one offering with the pool's name.

mod format_1;

use crate::id::{OfferingId, PoolName, PoolRef};
use crate::kube::{CAPACITY_TYPE, NodeTemplate};
use crate::label::Labels;
use crate::pool::{Pool, PoolKind};
use crate::price::Price;
use crate::quantity::{Quantity, Resources};
use alloc::string::String;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

/// One kind of machine with one price, such as an instance type in one zone as spot capacity.
///
/// The provider's launch parameters are not included, because planning does not need them. The daemon reads them from
/// the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "format_1::StoredOffering", into = "format_1::StoredOffering")]
pub struct Offering {
    pub id: OfferingId,
    /// The offering holds its pool's settings rather than just its name, because the planner remembers offerings whose
    /// pool has been removed from the configuration.
    pub pool: Arc<Pool>,
    /// The resources of each machine that are available to the workload.
    pub resources: Resources,
    /// The amounts that each machine counts toward the pool's `limits`, where they exceed `resources`. For example, a
    /// limit on CPUs counts all of a machine's cores, although only some are allocatable.
    pub capacity: Resources,
    pub labels: Labels,
    /// The minimum number of workers of this offering.
    pub min: u32,
    /// The maximum number of workers of this offering. A Ray head does not count.
    pub max: u32,
    /// The hourly price of one machine, or zero if no price is configured.
    pub price: Price,
    /// A hash of the launch configuration. Machines that were launched with another hash are outdated.
    pub launch_hash: String,
    /// The provider's machine type, or empty if it is unknown.
    pub instance_type: String,
    /// `spot`, `on-demand` or `reserved`. Set only for the offerings of a pool with `requirements`.
    pub capacity_type: Option<Arc<str>>,
    /// Whether the provider reports no capacity for this offering at present. Sold-out offerings are tried last.
    pub is_sold_out: bool,
    /// The taints and volume limits of the offering's Kubernetes nodes. `None` for Ray and Polars. Shared, because
    /// each plan gets a copy of every offering.
    pub node: Option<Arc<NodeTemplate>>,
}

impl Offering {
    /// Creates the only offering of a plain pool, with no resources and a maximum of zero.
    pub fn from_plain_pool(pool: Pool) -> Self {
        Self::new(pool.name.as_str().into(), Arc::new(pool))
    }

    /// Creates an offering with no resources and a maximum of zero.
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

    /// Gives mutable access to this offering's copy of the pool. The caller must make the same change for the pool's
    /// other offerings.
    pub fn pool_mut(&mut self) -> &mut Pool {
        Arc::make_mut(&mut self.pool)
    }

    /// Gives mutable access to this offering's copy of the node template, if it has one.
    pub fn node_mut(&mut self) -> Option<&mut NodeTemplate> {
        self.node.as_mut().map(Arc::make_mut)
    }

    /// Like [`Self::node_mut`], but first adds an empty template if there is none.
    pub fn node_or_default(&mut self) -> &mut NodeTemplate {
        Arc::make_mut(self.node.get_or_insert_default())
    }

    /// Sets the offering's id. A plain pool has the same name as its offering, so it is renamed too.
    pub fn rename(&mut self, name: &str) {
        self.id = name.into();
        if self.pool.is_plain() {
            self.pool_mut().name = name.into();
        }
    }

    /// Whether the offering was selected from the instance type catalogue by the pool's `requirements`.
    pub fn is_from_catalogue(&self) -> bool {
        self.pool.kind == PoolKind::Catalogue
    }

    /// Whether `capacity_type` is `spot`. Unlike [`Self::spot_market`], this ignores labels.
    pub fn is_spot(&self) -> bool {
        self.capacity_type.as_deref() == Some("spot")
    }

    /// The spot market (instance type and zone) of the offering, or `None` if it is not spot capacity. An offering
    /// without a `capacity_type` counts as spot if its label `karpenter.sh/capacity-type` says so.
    pub fn spot_market(&self) -> Option<&str> {
        let capacity_type = self.capacity_type.as_ref().or_else(|| self.labels.get(CAPACITY_TYPE))?;
        (&**capacity_type == "spot").then(|| self.id.market())
    }

    /// The amount that one machine counts toward the pool's limit on a resource.
    pub fn capacity(&self, resource: &str) -> Quantity {
        self.capacity.get(resource).max(self.resources.get(resource))
    }
}

impl OfferingId {
    /// The id without its `+…` suffix. Offerings that differ only in a user-defined label share one market.
    pub fn market(&self) -> &str {
        self.as_str().split_once('+').map_or(self.as_str(), |(market, _)| market)
    }
}

impl PoolRef {
    /// Whether this is the name of the offering or of its pool.
    pub fn selects(&self, offering: &Offering) -> bool {
        self.names_offering_or_pool(&offering.id, &offering.pool.name)
    }

    /// Like [`Self::selects`], for callers that have only the names.
    pub fn names_offering_or_pool(&self, offering: &OfferingId, pool: &PoolName) -> bool {
        self.as_str() == offering.as_str() || self.as_str() == pool.as_str()
    }
}
