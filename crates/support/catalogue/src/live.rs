//! The prices of a source that is asked again and again. A bad answer leaves the last good ones in place.

use crate::average::Average;
use crate::ec2;
use crate::prices::{Capacity, Entry, Prices, Quote};
use ostler_model::{Price, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// No cloud asks so many times more or less than its list price.
const ABSURD_FACTOR: u64 = 100;
/// The same for a price that is only estimated from the size, perhaps in another currency.
const ABSURD_FACTOR_BY_SIZE: u64 = 10_000;

/// What a source has said so far.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Live {
    /// The last good prices.
    pub prices: Arc<Prices>,
    /// When it last gave a usable price.
    pub at: Option<Timestamp>,
    /// What was wrong with its last answer.
    pub problem: Option<String>,
    /// By the `node_class` of a pool's template, as JSON.
    pub node_classes: BTreeMap<String, NodeClass>,
}

/// What Karpenter has found out about a node class.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeClass {
    /// Those that it has an image for. It is empty if the class does not say.
    pub architectures: BTreeSet<String>,
    /// Those of its subnets. It is empty if the class does not say.
    pub zones: BTreeSet<String>,
    /// By the name of the zone, which differs from one account to the next.
    pub zone_ids: BTreeMap<String, String>,
}

impl Live {
    /// Takes in an answer, or why there was none.
    pub fn update(&mut self, answer: Result<Prices, String>, now: Timestamp) {
        let is_usable = |prices: &Prices| prices.entries.values().any(|entry| entry.zones().next().is_some());
        let mut new = match answer {
            Ok(prices) if is_usable(&prices) => prices,
            Ok(_) => return self.problem = Some("it offers no machine".to_owned()),
            Err(why) => return self.problem = Some(why),
        };
        let (mut absurd, mut example, mut plausible) = (0, None, 0);
        for (key, entry) in &mut new.entries {
            let (name, range) = (entry.machine.name.clone(), plausible_prices(entry));
            let known = self.prices.entries.get(key);
            for (place, quote) in &mut entry.quotes {
                let before =
                    known.and_then(|known| known.quotes.get(place)).copied().unwrap_or(Quote::of(None));
                let Some(price) = quote.price else { continue };
                // Karpenter makes reservations nearly free, so that they are used first.
                if range.contains(&price) || place.0 == Some(Capacity::Reserved) && price <= *range.end() {
                    let average = before.average.map_or(Average::of(price), |average| average.with(price));
                    (quote.price, quote.at, quote.average) = (Some(average.price), Some(now), Some(average));
                    plausible += 1;
                } else {
                    *quote = Quote { is_sold: quote.is_sold, ..before };
                    example.get_or_insert_with(|| format!("{price} for {name}"));
                    absurd += 1;
                }
            }
        }
        let absurd_text =
            example.map(|example| format!("{absurd} of its prices are absurd, such as {example}"));
        self.problem = absurd_text.or_else(|| new.warnings.first().cloned());
        if absurd <= plausible {
            self.at = Some(now);
        } else if self.at.is_some() {
            // What else such an answer says is not to be trusted either.
            return;
        }
        self.prices = Arc::new(new);
    }
}

fn plausible_prices(entry: &Entry) -> std::ops::RangeInclusive<Price> {
    let (usual, factor) = match ec2::price(&entry.machine.name) {
        Some(price) => (price, ABSURD_FACTOR),
        None => (entry.machine.estimated_price(), ABSURD_FACTOR_BY_SIZE),
    };
    Price((usual.0 / factor).max(1))..=usual.times(factor)
}
