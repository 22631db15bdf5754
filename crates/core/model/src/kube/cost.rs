//! The cost model for comparing Kubernetes plans. It adds per-node overhead, boot time, the risk of interruptions and
//! the cost of moving pods to the prices of nodes.

use crate::offering::Offering;
use crate::price::Price;
use crate::time::Millis;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

const HOUR: Millis = Millis::secs(3600);
/// Clouds publish interruption rates per month.
const HOURS_PER_MONTH: u64 = 730;

/// The settings of the cost model.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CostPolicy {
    /// How long to search for a cheaper plan and a lower bound. The time is converted to a number of search steps.
    pub search: Millis,
    /// An overhead that is added to the hourly price of every node.
    pub per_node: Price,
    /// The one-off cost of a node being interrupted.
    pub per_interruption: Price,
    /// The one-off cost of moving a pod.
    pub per_move: Price,
    /// How long a node is expected to be in use.
    pub lifetime: Millis,
    /// For each label key, the largest percentage of nodes that should have the same value.
    pub max_share: BTreeMap<Arc<str>, u32>,
}

/// The terms that affect the cost of the nodes of an offering (a kind of machine that a pool can launch) besides their
/// price.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PricingTerms {
    /// Whether the price is paid even if no node runs, as for a capacity reservation.
    pub prepaid: bool,
    /// Interruptions per 100 nodes and month.
    pub interruption_rate: u32,
    /// How long a node is paid for before it runs pods.
    pub boot_time: Millis,
}

impl Default for CostPolicy {
    fn default() -> Self {
        Self {
            search: Millis(500),
            per_node: Price::ZERO,
            per_interruption: Price::ZERO,
            per_move: Price::ZERO,
            lifetime: HOUR,
            max_share: BTreeMap::new(),
        }
    }
}

impl CostPolicy {
    /// The effective hourly cost of one more node of the offering. Zero means that the price is unknown, so a prepaid
    /// node is given the smallest price above zero.
    pub fn node_cost(&self, offering: &Offering, price: Price) -> Price {
        let terms = offering.node.as_ref().map(|node| node.terms).unwrap_or_default();
        let price = if terms.prepaid { Price(1) } else { price };
        if price.is_zero() {
            return price;
        }
        // Add the boot time, spread over the node's lifetime, and the expected hourly cost of interruptions.
        let running = price + self.per_node;
        let monthly_risk_of_100_nodes = self.per_interruption.times(terms.interruption_rate.into());
        let hourly_risk = Price(monthly_risk_of_100_nodes.0 / (100 * HOURS_PER_MONTH));
        running + self.over_lifetime(running, terms.boot_time) + hourly_risk
    }

    /// The hourly saving that pays for moving this many pods within a node's `lifetime`.
    pub fn hourly_move_cost(&self, pods: usize) -> Price {
        self.over_lifetime(self.per_move.times(pods as u64), HOUR)
    }

    /// Spreads the cost of paying the hourly `price` for the time `paid_for` over a node's `lifetime`. For example, 6
    /// minutes at 1.00 per hour add 0.10 per hour to a node that lives for an hour.
    fn over_lifetime(&self, price: Price, paid_for: Millis) -> Price {
        Price(price.times(paid_for.0).0 / self.lifetime.0.max(1))
    }
}

/// For serde's `skip_serializing_if`, to omit a field that has its default value.
pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
