//! The prices of Ray's node types: the user's own, EC2's list prices, or an estimate. Only a `price` of 0 is free.

use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::reader::diagnostic::Code;
use crate::reader::file::File;
use ostler_catalogue::{ec2_price, ec2_type};
use ostler_model::{Offering, OfferingId, Price};
use serde_json::Value as Json;
use std::collections::BTreeSet;

/// Real discounts are mostly larger, but change by the hour.
const SPOT_SHARE: f64 = 0.5;
/// About what the large clouds ask for a unit of [`size`], in millionths of a dollar per hour.
const USUAL_RATE: f64 = 32_000.0;

#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Prices {
    known: BTreeSet<OfferingId>,
    pub(crate) spot: BTreeSet<OfferingId>,
}

impl WorkloadConfig {
    /// Gives the provider's price to each offering that has none, or only an estimate. Those of Ray that are left are
    /// estimated again.
    pub fn learn_prices(&mut self, of_provider: impl Fn(&OfferingId) -> Option<Price>) {
        let (is_ray, prices) = (self.policy.ray().is_some(), &mut self.expansion.ray_prices);
        for OfferingConfig { offering, .. } in &mut self.offerings {
            let is_open = offering.price.is_zero()
                || is_ray && !offering.is_from_catalogue() && !prices.known.contains(&offering.id);
            if let Some(price) = of_provider(&offering.id).filter(|price| is_open && !price.is_zero()) {
                prices.set(offering, price);
            }
        }

        if is_ray {
            prices.estimate(self.offerings.iter_mut());
        }
    }
}

impl Prices {
    pub(crate) fn set(&mut self, offering: &mut Offering, price: Price) {
        offering.price = price;
        self.known.insert(offering.id.clone());
    }

    /// Prices the node types that are EC2 instances.
    pub(crate) fn list_machines(&mut self, offerings: &mut [OfferingConfig]) {
        for config in offerings {
            self.list(&mut config.offering, 1.0);
        }
    }

    /// Prices the worker groups whose pods select an EC2 type. A pod pays for the largest share that it takes of its node.
    pub(crate) fn list_pods(&mut self, offerings: &mut [OfferingConfig]) {
        for OfferingConfig { offering, .. } in offerings {
            let Some(machine) = ec2_type(&offering.instance_type) else { continue };
            let whole = [
                ("CPU", machine.millicpus as f64 / 1000.0),
                ("memory", machine.memory as f64),
                ("GPU", machine.devices().get("nvidia.com/gpu").to_f64()),
            ];
            let shares = whole.map(|(name, has)| offering.resources.get(name).to_f64() / has.max(1.0));
            self.list(offering, shares.into_iter().fold(0.01, f64::max).min(1.0));
        }
    }

    fn list(&mut self, offering: &mut Offering, share: f64) {
        if !self.known.contains(&offering.id)
            && let Some(list_price) = ec2_price(&offering.instance_type)
        {
            let price = list_price.0 as f64 * share * self.discount(offering);
            self.set(offering, Price(price.round() as u64));
        }
    }

    /// Estimates the missing prices, with a warning for each.
    pub(crate) fn complete<'o>(
        &self,
        offerings: impl Iterator<Item = &'o mut OfferingConfig>,
        file: &File<'_>,
    ) {
        for Offering { id, price, .. } in self.estimate(offerings) {
            let message = format!("`{id}` has no known price, so it is estimated at {price} per hour");
            file.general_warning(Code::EstimatedPrice, message, "set its `price`, which may be 0");
        }
    }

    /// Returns the types that it has priced at the highest rate of the others. If there is nothing but size to compare,
    /// all types stay without a price.
    fn estimate<'o>(&self, offerings: impl Iterator<Item = &'o mut OfferingConfig>) -> Vec<&'o mut Offering> {
        let is_known = |one: &&mut Offering| one.is_from_catalogue() || self.known.contains(&one.id);
        let (known, mut missing): (Vec<_>, Vec<_>) =
            offerings.map(|config| &mut config.offering).partition(is_known);
        missing.retain(|one| one.max > 0);

        let highest = known.iter().map(|one| one.price).max().unwrap_or_default();
        let spot_types = missing.iter().filter(|one| self.spot.contains(&one.id)).count();
        if highest.is_zero() && !(1..missing.len()).contains(&spot_types) {
            return Vec::new();
        }

        let rates = known.iter().filter_map(|one| Some(one.price.0 as f64 / self.discount(one) / size(one)?));
        let rate = rates.filter(|&rate| rate > 0.0).reduce(f64::max).unwrap_or(USUAL_RATE);
        for offering in &mut missing {
            let on_demand = size(offering).map_or(rate.max(highest.0 as f64), |size| size * rate);
            offering.price = Price((on_demand * self.discount(offering)).ceil() as u64);
        }
        missing
    }

    fn discount(&self, offering: &Offering) -> f64 {
        if self.spot.contains(&offering.id) { SPOT_SHARE } else { 1.0 }
    }
}

fn size(offering: &Offering) -> Option<f64> {
    Some(offering.resources.ray_size().to_f64()).filter(|&size| size > 0.0)
}

/// Whether the `node_config` of a cluster file asks for spot machines of AWS, Google Cloud, Azure or Alibaba Cloud.
pub(crate) fn asks_for_spot(config: &Json) -> bool {
    let scheduling = config["scheduling"].get(0).unwrap_or(&config["scheduling"]);
    config["InstanceMarketOptions"]["MarketType"] == "spot"
        || scheduling["preemptible"] == true
        || scheduling["provisioningModel"] == "SPOT"
        || config["azure_arm_parameters"]["priority"] == "Spot"
        || config["SpotStrategy"].as_str().is_some_and(|strategy| strategy.starts_with("Spot"))
}
