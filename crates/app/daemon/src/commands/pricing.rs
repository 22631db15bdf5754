//! Prices a cluster's existing nodes for the savings estimates of `ostler savings` and of shadow mode, from each node's
//! labels for instance type, capacity type and zone.
//!
//! Shadow mode runs Ostler beside another autoscaler, only to report what it would do. An offering is one kind of
//! machine of a pool. A pool lists its offerings explicitly, or has `requirements` that select them from a
//! [`Catalogue`] of instance types and prices.

use ostler_catalogue::{CapacityType, Catalogue, Prices, Source, SourcedPrice};
use ostler_config::WorkloadConfig;
use ostler_model::kube::{INSTANCE_TYPE, KubeNode, ZONE};
use ostler_model::{Labels, Offering, Price};
use ostler_savings::{Savings, SavingsInput, capacity_type};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The well-known label with the region of a node.
const REGION: &str = "topology.kubernetes.io/region";

/// The price list for a savings estimate.
///
/// If the user supplies prices, the built-in EC2 prices never fill their gaps, because the currencies may differ.
#[derive(Debug)]
pub struct Pricing {
    catalogue: Catalogue,
    /// Descriptions of where the prices of the configured pools come from, for the estimate's output.
    configured_sources: BTreeSet<String>,
}

impl Pricing {
    /// The prices for a configured workload. `given` is the price list of `--prices`, if there is one. If the workload
    /// has pools with `requirements`, their catalogue is used instead. So the caller must already have expanded the
    /// workload with the prices of `given`, which puts them into that catalogue.
    pub fn for_workload(given: Option<Prices>, workload: &WorkloadConfig) -> Self {
        // `expansion` holds what the `requirements` of the workload's pools were expanded to.
        let pools = workload.expansion.expanded_pools().values();
        let sources: BTreeSet<Source> = pools
            .flat_map(|pool| pool.selection().types())
            .map(|priced_type| priced_type.priced.source)
            .collect();
        let explicit_offerings = workload
            .offerings
            .iter()
            .map(|configured| &configured.offering)
            .filter(|offering| !offering.is_from_catalogue());

        let mut pricing = Self::for_offerings(given, explicit_offerings);
        pricing.configured_sources.extend(sources.into_iter().map(Source::description));
        if let Some(catalogue) = workload.expansion.catalogue() {
            pricing.catalogue = catalogue.clone();
        }
        pricing
    }

    /// The prices for offerings that do not come from a catalogue. The built-in EC2 prices apply only if there is no
    /// `given` price list, and no offering has a price of its own.
    pub fn for_offerings<'p>(
        given: Option<Prices>,
        offerings: impl IntoIterator<Item = &'p Offering>,
    ) -> Self {
        let has_configured_prices = offerings.into_iter().any(|offering| !offering.price.is_zero());
        // A catalogue's `own` prices are the user's price list, and `is_ec2` enables the built-in EC2 prices.
        let catalogue = match given {
            Some(prices) => Catalogue { own: prices.into(), ..Catalogue::default() },
            None => Catalogue { is_ec2: !has_configured_prices, ..Catalogue::default() },
        };

        let mut configured_sources = BTreeSet::new();
        if has_configured_prices {
            configured_sources.insert("the prices of the configuration".to_owned());
        }
        Self { catalogue, configured_sources }
    }

    /// Estimates what a cluster would cost under Ostler. After `time_limit`, the result found so far is returned.
    pub fn estimate(&self, input: SavingsInput, time_limit: Duration) -> Savings {
        let start = Instant::now();
        let is_out_of_time = || start.elapsed() > time_limit;
        let price_sources = self.sources(&input.cluster.nodes);
        let guesses_spot_prices = self.guesses_spot_prices(&input.cluster.nodes);

        let savings = ostler_savings::estimate(
            input,
            &|labels| self.price(labels),
            Some(&self.catalogue),
            &is_out_of_time,
        );
        Savings { prices: price_sources, guesses_spot_prices, ..savings }
    }

    /// Whether any of these nodes is a spot machine that is counted at the on-demand price, as it has no spot price.
    pub fn guesses_spot_prices(&self, nodes: &[KubeNode]) -> bool {
        nodes.iter().filter(|node| capacity_type(&node.labels) == CapacityType::Spot).any(|node| {
            self.price_with_source(&node.labels).is_some_and(|priced| priced.source == Source::OnDemand)
        })
    }

    /// Whether the prices are ambiguous, because they cover several regions and no node has a zone or region label.
    pub fn needs_a_region(&self, nodes: &[KubeNode]) -> bool {
        self.catalogue.regions().len() > 1 && nodes.iter().all(|node| zone_or_region(&node.labels).is_empty())
    }

    /// The instance types that new nodes could have, with their prices.
    pub const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// The hourly price of a node with these labels. `None` if it is unknown.
    pub fn price(&self, labels: &Labels) -> Option<Price> {
        self.price_with_source(labels).map(|priced| priced.price)
    }

    /// The hourly price of a node with these labels, and where that price comes from.
    fn price_with_source(&self, labels: &Labels) -> Option<SourcedPrice> {
        let instance_type = self.catalogue.instance_type(labels.get(INSTANCE_TYPE)?);
        let priced = self.catalogue.price(&instance_type, capacity_type(labels), zone_or_region(labels));
        let is_known = match priced.source {
            Source::Own | Source::Live | Source::BuiltIn => true,
            // The on-demand price may substitute for a missing spot price only with the built-in EC2 prices.
            Source::OnDemand => self.catalogue.is_ec2,
            // A guess from the machine's size is too rough for a savings estimate.
            Source::Estimated => false,
        };
        is_known.then_some(priced)
    }

    /// Describes where the prices come from: first those of the configured pools, then any other source used for
    /// `nodes`.
    pub fn sources(&self, nodes: &[KubeNode]) -> Vec<String> {
        let node_sources: BTreeSet<Source> =
            nodes.iter().filter_map(|node| Some(self.price_with_source(&node.labels)?.source)).collect();
        let other_sources = node_sources
            .into_iter()
            .map(Source::description)
            .filter(|source| !self.configured_sources.contains(source));
        self.configured_sources.iter().cloned().chain(other_sources).collect()
    }
}

/// The zone of a node, or its region if it has no zone. Azure labels a node without a zone with a number instead.
fn zone_or_region(labels: &Labels) -> &str {
    let zone = labels.get(ZONE).map_or("", |zone| zone);
    let has_no_zone = zone.chars().all(|c| c.is_ascii_digit());
    match labels.get(REGION) {
        Some(region) if has_no_zone => region,
        _ => zone,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pricing(table: Option<&str>) -> Pricing {
        let own = table.map(|table| Prices::parse(table).expect("a table")).unwrap_or_default();
        let catalogue = Catalogue { is_ec2: table.is_none(), own: own.into(), ..Catalogue::default() };
        Pricing { catalogue, configured_sources: BTreeSet::new() }
    }

    /// The hourly price of a node, in millionths of the currency unit.
    fn price(pricing: &Pricing, name: &str, zone: &str, kind: &str) -> Option<u64> {
        let labels = [(INSTANCE_TYPE, name), (ZONE, zone), ("eks.amazonaws.com/capacityType", kind)];
        let labels = labels.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        pricing.price(&labels).map(|price| price.0)
    }

    #[test]
    fn the_most_specific_price_applies() {
        let own =
            pricing(Some("big 1.0\nbig 4 16Gi 0.4 spot\nbig 4 16Gi 0.3 b spot\nsmall 2 8Gi 0.5 on-demand\n"));
        let found =
            [("big", "a", "ON_DEMAND"), ("big", "a", "SPOT"), ("big", "b", "SPOT"), ("small", "a", "SPOT")];
        let found = found.map(|(name, zone, kind)| price(&own, name, zone, kind));
        assert_eq!(found, [Some(1_000_000), Some(400_000), Some(300_000), None]);
        assert_eq!(price(&own, "m7i.large", "a", "ON_DEMAND"), None);
    }

    #[test]
    fn without_a_table_the_built_in_prices_apply() {
        let found = [("m7i.large", "ON_DEMAND"), ("m7i.large", "SPOT"), ("big", "ON_DEMAND")];
        let found = found.map(|(name, kind)| price(&pricing(None), name, "a", kind));
        assert_eq!(found, [Some(100_800), Some(100_800), None]);
    }
}
