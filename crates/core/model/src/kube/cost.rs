//! What nodes cost beyond their price.

use crate::offering::Offering;
use crate::price::Price;
use crate::time::Millis;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

const HOUR: Millis = Millis::secs(3600);
/// Clouds publish interruption rates per month.
const HOURS_PER_MONTH: u64 = 730;

/// How the costs of plans are compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CostPolicy {
    /// How long to search for a cheaper plan and a bound. It is converted to a number of steps.
    pub search: Millis,
    /// Added to the price of every node.
    pub per_node: Price,
    /// What it costs once when a node is interrupted.
    pub per_interruption: Price,
    /// What it costs once to move a pod.
    pub per_move: Price,
    /// How long a node is expected to be in use.
    pub lifetime: Millis,
    /// By node label: the largest percentage of nodes that should have the same value.
    pub max_share: BTreeMap<Arc<str>, u32>,
}

/// The terms on which the nodes of a pool are sold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Terms {
    /// The price is due whether or not the nodes run.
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
    /// What an hour of work on one more node of the pool costs. Zero means unknown, so a prepaid node costs a millionth.
    pub fn of_node(&self, offering: &Offering, price: Price) -> Price {
        let terms = offering.node.as_ref().map(|node| node.terms).unwrap_or_default();
        let price = if terms.prepaid { Price(1) } else { price };
        if price.is_zero() {
            return price;
        }
        let running = price + self.per_node;
        let risk = self.per_interruption.times(terms.interruption_rate.into()).0 / (100 * HOURS_PER_MONTH);
        running + self.over_lifetime(running, terms.boot_time) + Price(risk)
    }

    /// What must be saved per hour to pay for moving this many pods.
    pub fn of_moves(&self, pods: usize) -> Price {
        self.over_lifetime(self.per_move.times(pods as u64), HOUR)
    }

    fn over_lifetime(&self, price: Price, paid_for: Millis) -> Price {
        Price(price.times(paid_for.0).0 / self.lifetime.0.max(1))
    }
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
