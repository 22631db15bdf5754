//! The serialized form of an [`Offering`] (one kind of machine of a pool) in the state store, in recordings of the
//! planner's input, and in plans. The names and the order of its fields are released, and must not change.
//!
//! This format has no separate pool object. Each offering repeats the settings of its pool, some of them inside `node`.
//! A *plain* pool describes a single kind of machine, so it has one offering with the pool's name.

use super::Offering;
use crate::id::{OfferingId, PoolName, ProviderId, WorkloadId};
use crate::kube::{NodeTemplate, PricingTerms, Taint};
use crate::label::Labels;
use crate::pool::{Pool, PoolKind};
use crate::price::Price;
use crate::quantity::{Quantity, Resources};
use crate::time::Millis;
use crate::totals::MACHINES;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// An offering together with the settings of its pool. [`Offering`] and [`Pool`] document the fields.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredOffering {
    id: OfferingId,
    workload: WorkloadId,
    provider: ProviderId,
    resources: Resources,
    labels: Labels,
    min: u32,
    max: u32,
    idle_timeout: Option<Millis>,
    priority: i32,
    #[serde(default, skip_serializing_if = "is_default")]
    price: Price,
    launch_hash: String,
    instance_type: String,
    /// `None` for a plain pool of Ray or Polars.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    node: Option<StoredNode>,
}

/// The Kubernetes node template, and the settings of a pool that has several offerings.
#[derive(Default, Serialize, Deserialize)]
struct StoredNode {
    taints: Vec<Taint>,
    startup_taints: Vec<Taint>,
    attach_limits: BTreeMap<Arc<str>, u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    terms: PricingTerms,
    /// The name of the pool, or `None` for a plain pool. `group_max` and `group_min` are the pool's bounds.
    group: Option<PoolName>,
    group_max: Option<u32>,
    #[serde(default, skip_serializing_if = "is_default")]
    group_min: u32,
    #[serde(default, skip_serializing_if = "is_default")]
    capacity_type: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "is_default")]
    limits: Resources,
    #[serde(default, skip_serializing_if = "is_default")]
    capacity: Resources,
    #[serde(default, skip_serializing_if = "is_default")]
    provider_labels: Labels,
    #[serde(default, skip_serializing_if = "is_default")]
    is_sold_out: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns `count` units of the synthetic resource [`MACHINES`], of which each machine has one.
fn machines(count: u32) -> Resources {
    [(MACHINES, Quantity::units(count.into()))].into_iter().collect()
}

impl From<Offering> for StoredOffering {
    fn from(offering: Offering) -> Self {
        let pool = Arc::unwrap_or_clone(offering.pool);
        let is_plain = pool.is_plain();
        let is_kubernetes = offering.node.is_some();
        let template = Arc::unwrap_or_clone(offering.node.unwrap_or_default());

        let mut node = StoredNode {
            taints: template.taints,
            startup_taints: template.startup_taints,
            attach_limits: template.attach_limits,
            terms: template.terms,
            group: if is_plain { None } else { Some(pool.name) },
            group_max: pool.max,
            group_min: pool.min,
            capacity_type: offering.capacity_type,
            limits: pool.limits,
            capacity: offering.capacity,
            provider_labels: template.provider_labels,
            is_sold_out: offering.is_sold_out,
        };
        // For Ray and Polars, the format stores the pool's maximum as a limit on the resource `machines`.
        if !is_kubernetes && let Some(max) = node.group_max.take() {
            node.limits = machines(max);
            node.capacity = machines(1);
        }

        Self {
            id: offering.id,
            workload: pool.workload,
            provider: pool.provider,
            resources: offering.resources,
            labels: offering.labels,
            min: offering.min,
            max: offering.max,
            idle_timeout: pool.idle_timeout,
            priority: pool.priority,
            price: offering.price,
            launch_hash: offering.launch_hash,
            instance_type: offering.instance_type,
            node: if is_kubernetes || !is_plain { Some(node) } else { None },
        }
    }
}

impl From<StoredOffering> for Offering {
    fn from(stored: StoredOffering) -> Self {
        let mut is_kubernetes = stored.node.is_some();
        let mut node = stored.node.unwrap_or_default();
        // A capacity of one `machines` marks a Ray or Polars pool, whose maximum is stored as a limit.
        if node.capacity_type.is_some() && node.capacity == machines(1) {
            let max = core::mem::take(&mut node.limits).get(MACHINES);
            // Quantities are in ten-thousandths, so this is the whole number of machines.
            node.group_max = u32::try_from(max.as_ten_thousandths() / 10_000).ok();
            node.capacity = Resources::default();
            is_kubernetes = false;
        }

        // The kind is not stored. Only offerings from the instance type catalogue have a capacity type.
        let kind = match (&node.group, &node.capacity_type) {
            (None, _) => PoolKind::Plain,
            (Some(_), None) => PoolKind::Listed,
            (Some(_), Some(_)) => PoolKind::Catalogue,
        };
        let pool = Pool {
            name: node.group.unwrap_or_else(|| stored.id.as_str().into()),
            workload: stored.workload,
            provider: stored.provider,
            kind,
            min: node.group_min,
            max: node.group_max,
            limits: node.limits,
            idle_timeout: stored.idle_timeout,
            priority: stored.priority,
        };
        let template = NodeTemplate {
            taints: node.taints,
            startup_taints: node.startup_taints,
            attach_limits: node.attach_limits,
            terms: node.terms,
            provider_labels: node.provider_labels,
        };

        Self {
            id: stored.id,
            pool: Arc::new(pool),
            resources: stored.resources,
            capacity: node.capacity,
            labels: stored.labels,
            min: stored.min,
            max: stored.max,
            price: stored.price,
            launch_hash: stored.launch_hash,
            instance_type: stored.instance_type,
            capacity_type: node.capacity_type,
            is_sold_out: node.is_sold_out,
            node: if is_kubernetes { Some(template.into()) } else { None },
        }
    }
}
