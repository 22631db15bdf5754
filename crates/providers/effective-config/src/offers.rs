//! Fills in the sizes and prices that the configuration leaves out. An *offering* is one kind of machine that a pool
//! can launch, and an [`Offer`] is what its provider reports about it: CPUs, GPUs, memory and price; this module
//! remembers the offers, and applies them to the configuration.

use ostler_catalogue::ray_resources;
use ostler_config::{Configuration, WorkloadKind};
use ostler_model::{Failure, Offering, OfferingId, WorkloadId};
use ostler_provider::Offer;
use std::collections::BTreeMap;

/// Identifies an offering across all workloads (the clusters that Ostler scales).
type OfferingKey = (WorkloadId, OfferingId);

/// The known offer of each offering.
pub(crate) type Offers = BTreeMap<OfferingKey, Offer>;

/// The results of asking the providers for offers, by workload and offering.
pub type OfferResults = BTreeMap<(WorkloadId, OfferingId), Result<Offer, Failure>>;

/// Returns the configuration with the sizes and prices of `offers` wherever it has none of its own.
pub(crate) fn apply_offers(mut config: Configuration, offers: &Offers) -> Configuration {
    for workload in &mut config.workloads {
        // Only Ray needs the sizes. Kubernetes nodes report their own resources, and Polars does not use them.
        let is_ray = matches!(workload.kind, WorkloadKind::Ray(_));
        for offering in workload.offerings.iter_mut().map(|configured| &mut configured.offering) {
            let Some(offer) = offers.get(&(workload.id.clone(), offering.id.clone())) else { continue };
            if is_ray && offering.resources.0.is_empty() {
                offering.resources =
                    ray_resources(offer.cpus, offer.gpus, offer.accelerator.as_deref(), offer.memory);
            }
        }

        let id = workload.id.clone();
        workload.apply_provider_prices(|offering| Some(offers.get(&(id.clone(), offering.clone()))?.price));
    }
    config
}

/// The offers that providers have reported so far, and the failures of the latest refresh.
#[derive(Debug, Clone, Default)]
pub struct KnownOffers {
    pub(crate) offers: Offers,
    failures: BTreeMap<OfferingKey, Failure>,
}

impl KnownOffers {
    /// Merges the results of a refresh. Returns whether a size or a price has changed.
    ///
    /// A size or price that is missing from the results keeps its known value, because the planner cannot tell which
    /// work fits an offering without a size, and would not launch it.
    pub fn update(&mut self, results: OfferResults) -> bool {
        let previous = self.offers.clone();
        self.failures.clear();
        for (key, result) in results {
            match result {
                // A price of zero, or zero CPUs, means that the provider does not know the price, or the size.
                Ok(new) => {
                    let known = self.offers.entry(key).or_default();
                    let price = if new.price.is_zero() { known.price } else { new.price };
                    let size = if new.cpus == 0 { known.clone() } else { new };
                    *known = Offer { price, ..size };
                }
                Err(failure) => {
                    self.failures.insert(key, failure);
                }
            }
        }
        self.offers != previous
    }

    /// After a reload, forgets the offerings that were removed, or that now launch another kind of machine.
    pub fn reconfigure(&mut self, old: &Configuration, new: &Configuration) {
        self.offers.retain(|key, _| is_same_machine(old, new, key));
        self.failures.retain(|key, _| is_same_machine(old, new, key));
    }

    /// A warning for each failure of the latest refresh, for `ostler status`.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.failures.iter().map(|(key @ (workload, offering), failure)| {
            let meanwhile = if self.offers.contains_key(key) { " The last known ones stay in use." } else { "" };
            format!("Cannot look up the size and price of pool {offering} of workload {workload}: {failure}.{meanwhile}")
        })
    }
}

/// Whether an offering has the same provider, instance type and launch settings in both configurations, or is in
/// neither.
fn is_same_machine(old: &Configuration, new: &Configuration, key: &OfferingKey) -> bool {
    match (find_offering(old, key), find_offering(new, key)) {
        (Some(old), Some(new)) => {
            old.pool.provider == new.pool.provider
                && old.instance_type == new.instance_type
                && old.launch_hash == new.launch_hash
        }
        (None, None) => true,
        _ => false,
    }
}

fn find_offering<'c>(config: &'c Configuration, (workload, id): &OfferingKey) -> Option<&'c Offering> {
    let offerings = &crate::find_workload(config, workload)?.offerings;
    offerings.iter().map(|configured| &configured.offering).find(|offering| offering.id == *id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::configuration;
    use ostler_model::Price;

    #[test]
    fn a_failed_or_partial_answer_keeps_what_was_known() {
        let pool = || ("w".into(), "a".into());
        let offer = Offer { cpus: 8, gpus: 1, accelerator: None, memory: 1 << 30, price: Price(5) };
        let mut known = KnownOffers::default();
        known.update([(pool(), Ok(offer.clone()))].into());
        known.update(
            [(pool(), Err(Failure::new(ostler_model::FailureClass::Denied, "no permission")))].into(),
        );
        assert_eq!(known.offers[&pool()], offer);
        assert!(known.warnings().any(|text| text.contains("pool a") && text.contains("no permission")));
        known.update([(pool(), Ok(Offer { price: Price::ZERO, ..offer.clone() }))].into());
        assert_eq!((&known.offers[&pool()], known.warnings().count()), (&offer, 0));
    }

    /// A size or price in the configuration takes precedence over the provider's.
    #[test]
    fn offers_fill_in_only_missing_sizes_and_prices() {
        let config = configuration(
            "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {\
             a: {provider: aws, max: 3, instance_type: m5.large}, b: {provider: aws, max: 3, resources: {CPU: 1}, price: 2}}}}\n\
             providers: {aws: {type: aws, region: us-west-2, image: ami-1}}",
        );
        let offer =
            Offer { cpus: 2, gpus: 1, accelerator: Some("L4".into()), memory: 8 << 30, price: Price(96_000) };
        let offers = ["a", "b"].map(|pool| (("w".into(), pool.into()), offer.clone())).into();
        let pools = apply_offers(config, &offers).workloads.remove(0).offerings;
        let descriptions: Vec<_> = pools
            .iter()
            .map(|configured| format!("{} for {}", configured.offering.resources, configured.offering.price))
            .collect();
        assert_eq!(
            descriptions,
            ["CPU 2, GPU 1, accelerator_type:L4 1, memory 6012954213 for 0.096", "CPU 1 for 2"]
        );
    }

    #[test]
    fn a_type_that_the_provider_cannot_price_is_not_free() {
        let config = configuration(
            "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {\
             a: {provider: aws, max: 3, instance_type: m5.large, resources: {CPU: 2}}, \
             b: {provider: aws, max: 3, instance_type: m5.xlarge, resources: {CPU: 4}}}}}\n\
             providers: {aws: {type: aws, region: us-west-2, image: ami-1}}",
        );
        let offers = [(("w".into(), "a".into()), Offer { price: Price(96_000), ..Offer::default() })].into();

        let pools = apply_offers(config, &offers).workloads.remove(0).offerings;
        assert_eq!(
            Vec::from_iter(pools.iter().map(|configured| configured.offering.price.0)),
            [96_000, 192_000]
        );
    }
}
