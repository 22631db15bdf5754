//! What machines have and cost, where the configuration leaves it out and the provider knows it.

use ostler_catalogue::ray_resources;
use ostler_config::{Configuration, WorkloadKind};
use ostler_model::{Failure, OfferingId, WorkloadId};
use ostler_provider::Offer;
use std::collections::BTreeMap;

/// By pool.
pub(crate) type Offers = BTreeMap<(WorkloadId, OfferingId), Offer>;

/// The configuration with what the providers know.
pub(crate) fn complete(mut config: Configuration, offers: &Offers) -> Configuration {
    for workload in &mut config.workloads {
        // Nodes of Kubernetes say what they have, and for Polars it does not matter.
        let is_ray = matches!(workload.kind, WorkloadKind::Ray(_));
        for offering in workload.offerings.iter_mut().map(|one| &mut one.offering) {
            let Some(offer) = offers.get(&(workload.id.clone(), offering.id.clone())) else { continue };
            if is_ray && offering.resources.0.is_empty() {
                offering.resources =
                    ray_resources(offer.cpus, offer.gpus, offer.accelerator.as_deref(), offer.memory);
            }
        }

        let id = workload.id.clone();
        workload.learn_prices(|pool| Some(offers.get(&(id.clone(), pool.clone()))?.price));
    }
    config
}

/// What the providers have told, and why they could not.
#[derive(Debug, Clone, Default)]
pub struct KnownOffers {
    pub(crate) offers: Offers,
    failures: BTreeMap<(WorkloadId, OfferingId), Failure>,
}

impl KnownOffers {
    /// Takes in new answers. What is missing from them stays as it was known: without a size, a pool gets no work.
    /// Returns whether a size or a price has changed.
    pub fn update(&mut self, answers: OfferAnswers) -> bool {
        let before = self.offers.clone();
        self.failures.clear();
        for (pool, answer) in answers {
            match answer {
                Ok(new) => {
                    let old = self.offers.entry(pool).or_default();
                    let price = if new.price.is_zero() { old.price } else { new.price };
                    let size = if new.cpus == 0 { old.clone() } else { new };
                    *old = Offer { price, ..size };
                }
                Err(failure) => drop(self.failures.insert(pool, failure)),
            }
        }
        self.offers != before
    }

    /// Forgets the pools whose machines are of another kind in the new configuration.
    pub fn reconfigure(&mut self, old: &Configuration, new: &Configuration) {
        let kind = |config: &Configuration, (workload, id): &(WorkloadId, OfferingId)| {
            let mut pools =
                config.workloads.iter().filter(|one| one.id == *workload).flat_map(|one| &one.offerings);
            let pool = &pools.find(|one| one.offering.id == *id)?.offering;
            Some((pool.pool.provider.clone(), pool.instance_type.clone(), pool.launch_hash.clone()))
        };
        self.offers.retain(|pool, _| kind(old, pool) == kind(new, pool));
        self.failures.retain(|pool, _| kind(old, pool) == kind(new, pool));
    }

    /// The failures, for `ostler status`.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.failures.iter().map(|(key @ (workload, pool), failure)| {
            let meanwhile = if self.offers.contains_key(key) { " The last known ones stay in use." } else { "" };
            format!("Cannot look up the size and price of pool {pool} of workload {workload}: {failure}.{meanwhile}")
        })
    }
}

/// The result of asking for each pool.
pub type OfferAnswers = BTreeMap<(WorkloadId, OfferingId), Result<Offer, Failure>>;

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

    /// What is written counts.
    #[test]
    fn offers_stand_in_for_what_is_missing() {
        let config = configuration(
            "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {\
             a: {provider: aws, max: 3, instance_type: m5.large}, b: {provider: aws, max: 3, resources: {CPU: 1}, price: 2}}}}\n\
             providers: {aws: {type: aws, region: us-west-2, image: ami-1}}",
        );
        let offer =
            Offer { cpus: 2, gpus: 1, accelerator: Some("L4".into()), memory: 8 << 30, price: Price(96_000) };
        let offers = ["a", "b"].map(|pool| (("w".into(), pool.into()), offer.clone())).into();
        let pools = complete(config, &offers).workloads.remove(0).offerings;
        let told: Vec<_> = pools
            .iter()
            .map(|one| format!("{} for {}", one.offering.resources, one.offering.price))
            .collect();
        assert_eq!(told, ["CPU 2, GPU 1, accelerator_type:L4 1, memory 6012954213 for 0.096", "CPU 1 for 2"]);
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

        let pools = complete(config, &offers).workloads.remove(0).offerings;
        assert_eq!(Vec::from_iter(pools.iter().map(|one| one.offering.price.0)), [96_000, 192_000]);
    }
}
