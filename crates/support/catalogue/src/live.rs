//! Keeps the latest good prices from a source that is polled, such as a cloud's pricing API or Karpenter's metrics.
//! Each update is checked for implausible prices and smoothed. A failed update leaves the previous prices in place.

use crate::average::MovingAverage;
use crate::ec2;
use crate::prices::{CapacityType, Entry, Prices, Quote};
use ostler_model::{Price, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A price is implausible if it is more than this factor above or below the built-in list price.
const PLAUSIBLE_FACTOR: u64 = 100;
/// The factor for types without a built-in price. It is wider, because the reference is only an estimate from the size,
/// and the price may be in another currency.
const PLAUSIBLE_FACTOR_FOR_ESTIMATES: u64 = 10_000;

/// The current state of one live price source.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LiveSource {
    /// The last good prices.
    pub prices: Arc<Prices>,
    /// When the source last returned usable prices. `None` if it never has.
    pub updated_at: Option<Timestamp>,
    /// The error or warning of the last update, if it had one.
    pub problem: Option<String>,
    /// The status of each node class. The key is the JSON of the `node_class` in a pool's template.
    pub node_classes: BTreeMap<String, NodeClass>,
}

/// What Karpenter has resolved for a node class, such as an `EC2NodeClass`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeClass {
    /// The architectures for which the class has an image. It is empty if that is unknown.
    pub architectures: BTreeSet<String>,
    /// The zones of the class's subnets. It is empty if they are unknown.
    pub zones: BTreeSet<String>,
    /// The id of each zone, by its name. The mapping differs between accounts.
    pub zone_ids: BTreeMap<String, String>,
}

/// The results of checking the prices of one update.
#[derive(Default)]
struct Plausibility {
    plausible: usize,
    implausible: usize,
    /// Describes the first implausible price.
    example: Option<String>,
}

impl LiveSource {
    /// Applies the result of polling the source.
    pub fn update(&mut self, response: Result<Prices, String>, now: Timestamp) {
        let mut new_prices = match response {
            Ok(prices) => prices,
            Err(error) => {
                self.problem = Some(error);
                return;
            }
        };
        // A response in which no instance type is available counts as a failure.
        if !new_prices.entries.values().any(|entry| entry.zones().next().is_some()) {
            self.problem = Some("it offers no machine".to_owned());
            return;
        }

        let Plausibility { plausible, implausible, example } = self.check_and_smooth(&mut new_prices, now);
        self.problem = match example {
            Some(example) => Some(format!("{implausible} of its prices are absurd, such as {example}")),
            None => new_prices.warnings.first().cloned(),
        };

        if implausible <= plausible {
            self.updated_at = Some(now);
        } else if self.updated_at.is_some() {
            // If most prices are implausible, the rest of the response cannot be trusted either, so keep the last good
            // one. If there has never been a good one, the few plausible prices are used below.
            return;
        }
        self.prices = Arc::new(new_prices);
    }

    /// Replaces each plausible price in `new_prices` by its moving average, and each other one by its previous value.
    fn check_and_smooth(&self, new_prices: &mut Prices, now: Timestamp) -> Plausibility {
        let mut result = Plausibility::default();
        for (key, entry) in &mut new_prices.entries {
            let range = plausible_prices(entry);
            let previous_entry = self.prices.entries.get(key);
            // A market is one capacity type in one zone, and a quote is the type's price and availability there.
            for (market, quote) in &mut entry.quotes {
                let Some(price) = quote.price else { continue };
                let previous = previous_entry
                    .and_then(|entry| entry.quotes.get(market))
                    .copied()
                    .unwrap_or(Quote::new(None));

                // Karpenter prices reserved capacity near zero so that it is used first, so it has no lower bound.
                let is_reserved = market.capacity == Some(CapacityType::Reserved);
                if range.contains(&price) || (is_reserved && price <= *range.end()) {
                    let average = previous
                        .average
                        .map_or(MovingAverage::new(price), |average| average.with_sample(price));
                    *quote = Quote {
                        price: Some(average.price),
                        confirmed_at: Some(now),
                        average: Some(average),
                        ..*quote
                    };
                    result.plausible += 1;
                } else {
                    *quote = Quote { is_available: quote.is_available, ..previous };
                    result.example.get_or_insert_with(|| format!("{price} for {}", entry.machine.name));
                    result.implausible += 1;
                }
            }
        }
        result
    }
}

/// The range of hourly prices that are plausible for an instance type. It never includes zero.
fn plausible_prices(entry: &Entry) -> std::ops::RangeInclusive<Price> {
    let (reference, factor) = match ec2::price(&entry.machine.name) {
        Some(price) => (price, PLAUSIBLE_FACTOR),
        None => (entry.machine.estimated_price(), PLAUSIBLE_FACTOR_FOR_ESTIMATES),
    };
    Price((reference.0 / factor).max(1))..=reference.times(factor)
}
