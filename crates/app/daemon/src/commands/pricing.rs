//! Which prices `ostler savings` and shadow mode use.

use ostler_catalogue::{Capacity, Catalogue, Priced, Prices, Source};
use ostler_config::WorkloadConfig;
use ostler_model::kube::{INSTANCE_TYPE, KubeNode, ZONE};
use ostler_model::{Labels, Offering, Price};
use ostler_savings::{Question, Savings, capacity_of};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const REGION: &str = "topology.kubernetes.io/region";

/// Prices of different origins may be in different currencies, so the built-in ones never fill the gaps of the user's.
#[derive(Debug)]
pub struct Pricing {
    catalogue: Catalogue,
    /// Those of the configured pools.
    configured: BTreeSet<String>,
}

impl Pricing {
    /// `given` is what `--prices` names.
    pub fn of(given: Option<Prices>, workload: &WorkloadConfig) -> Self {
        let offerings = &workload.expansion.offerings;
        let written = workload
            .offerings
            .iter()
            .map(|one| &one.offering)
            .filter(|pool| !offerings.contains_key(&pool.id));
        let mut pricing = Self::of_pools(given, written);
        pricing.configured.extend(offerings.values().map(|offering| offering.priced.source.meaning()));
        if let Some(catalogue) = workload.expansion.catalogue() {
            pricing.catalogue = catalogue.clone();
        }
        pricing
    }

    /// The same for pools whose prices, if they have any, are their own.
    pub fn of_pools<'p>(given: Option<Prices>, offerings: impl IntoIterator<Item = &'p Offering>) -> Self {
        let has_own = offerings.into_iter().any(|offering| !offering.price.is_zero());
        let catalogue = match given {
            Some(prices) => Catalogue { own: prices.into(), ..Catalogue::default() },
            None => Catalogue { is_ec2: !has_own, ..Catalogue::default() },
        };
        let configured = has_own.then(|| "the prices of the configuration".to_owned());
        Self { catalogue, configured: configured.into_iter().collect() }
    }

    /// What the cluster would cost under Ostler, as far as that is found within the time.
    pub fn estimate(&self, question: Question, time_limit: Duration) -> Savings {
        let begun = Instant::now();
        let is_late = || begun.elapsed() > time_limit;
        let prices = self.sources(&question.cluster.nodes);
        let guesses_spot_prices = self.guesses_spot_prices(&question.cluster.nodes);

        let savings =
            ostler_savings::estimate(question, &|labels| self.price(labels), Some(&self.catalogue), &is_late);
        Savings { prices, guesses_spot_prices, ..savings }
    }

    /// Does one of these nodes run on a spot machine, and count at the on-demand price?
    pub fn guesses_spot_prices(&self, nodes: &[KubeNode]) -> bool {
        let mut spot = nodes.iter().filter(|node| capacity_of(&node.labels) == Capacity::Spot);
        spot.any(|node| self.priced(&node.labels).is_some_and(|priced| priced.source == Source::OnDemand))
    }

    /// Are the prices for several regions, while no node says where it is?
    pub fn needs_a_region(&self, nodes: &[KubeNode]) -> bool {
        self.catalogue.regions().len() > 1 && nodes.iter().all(|node| place(&node.labels).is_empty())
    }

    /// The types that new nodes could have.
    pub const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// What a node with these labels costs, if that is known.
    pub fn price(&self, labels: &Labels) -> Option<Price> {
        self.priced(labels).map(|priced| priced.price)
    }

    fn priced(&self, labels: &Labels) -> Option<Priced> {
        let machine = self.catalogue.machine(labels.get(INSTANCE_TYPE)?);
        let priced = self.catalogue.price(&machine, capacity_of(labels), place(labels));
        let is_known =
            priced.source < Source::OnDemand || priced.source == Source::OnDemand && self.catalogue.is_ec2;
        is_known.then_some(priced)
    }

    /// Where the prices of the pools and of these nodes are from.
    pub fn sources(&self, nodes: &[KubeNode]) -> Vec<String> {
        let of_nodes: BTreeSet<Source> =
            nodes.iter().filter_map(|node| Some(self.priced(&node.labels)?.source)).collect();
        let of_nodes =
            of_nodes.into_iter().map(Source::meaning).filter(|source| !self.configured.contains(source));
        self.configured.iter().cloned().chain(of_nodes).collect()
    }
}

/// The zone of a node, or its region if it has none. Azure then gives it a number for a zone.
fn place(labels: &Labels) -> &str {
    let zone = labels.get(ZONE).map_or("", |zone| zone);
    let has_none = zone.chars().all(|c| c.is_ascii_digit());
    labels.get(REGION).filter(|_| has_none).map_or(zone, |region| region)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pricing(table: Option<&str>) -> Pricing {
        let own = table.map(|table| Prices::read(table).expect("a table")).unwrap_or_default();
        let catalogue = Catalogue { is_ec2: table.is_none(), own: own.into(), ..Catalogue::default() };
        Pricing { catalogue, configured: BTreeSet::new() }
    }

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
