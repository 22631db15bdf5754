//! Determines the price of each Ray node type. The user's own price comes first, then EC2's list price, then the price
//! that the provider reports, and last an estimate from the node's size. A missing price does not mean free; only
//! `price: 0` does.
//!
//! Each node type is represented by an [`Offering`], which holds its hourly price.

use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::reader::diagnostic::Code;
use crate::reader::file::SourceFile;
use ostler_catalogue::{ec2_price, ec2_type};
use ostler_model::{Offering, OfferingId, Price};
use serde_json::Value as Json;
use std::collections::BTreeSet;

/// The assumed price of a spot machine, as a fraction of the on-demand price. Real discounts are usually larger, but
/// change by the hour.
const SPOT_PRICE_FACTOR: f64 = 0.5;
/// Roughly what the large clouds charge for one unit of [`size`], in millionths of a dollar per hour.
const DEFAULT_RATE: f64 = 32_000.0;

/// What is known about the prices of a Ray workload's node types. The prices themselves are in the offerings.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct NodeTypePrices {
    /// The offerings whose price is not an estimate.
    known: BTreeSet<OfferingId>,
    /// The offerings that launch spot machines.
    pub(crate) spot: BTreeSet<OfferingId>,
}

impl WorkloadConfig {
    /// Applies the non-zero prices from `provider_price` to the offerings that have no price or only an estimate. In a
    /// Ray workload, the remaining estimates are then computed again.
    pub fn apply_provider_prices(&mut self, provider_price: impl Fn(&OfferingId) -> Option<Price>) {
        let is_ray = self.policy.ray().is_some();
        let prices = &mut self.expansion.ray_prices;
        for OfferingConfig { offering, .. } in &mut self.offerings {
            // Ray's node types may have an estimate, or the user's `price: 0`. For other offerings, a price of zero is
            // the only sign of a missing one.
            let needs_price = if is_ray && !offering.is_from_catalogue() {
                !prices.is_known(offering)
            } else {
                offering.price.is_zero()
            };
            if let Some(price) = provider_price(&offering.id)
                && needs_price
                && !price.is_zero()
            {
                prices.set(offering, price);
            }
        }

        // Estimates follow from the prices of all other offerings, so build those of the pools with `requirements`.
        if is_ray && self.offerings.iter().any(|config| !prices.is_known(&config.offering)) {
            let mut from_catalogue: Vec<Offering> =
                self.expansion.expanded_pools().values().flat_map(|pool| pool.offerings()).collect();
            let stored = self.offerings.iter_mut().map(|config| &mut config.offering);
            self.expansion.ray_prices.estimate(stored.chain(&mut from_catalogue));
        }
    }
}

impl NodeTypePrices {
    /// Sets the price of an offering, and records that it is not an estimate.
    pub(crate) fn set(&mut self, offering: &mut Offering, price: Price) {
        offering.price = price;
        self.known.insert(offering.id.clone());
    }

    /// Whether the offering has a price that was not estimated here. Offerings from the catalogue of instance types
    /// always have one.
    fn is_known(&self, offering: &Offering) -> bool {
        offering.is_from_catalogue() || self.known.contains(&offering.id)
    }

    /// Gives EC2's list price to each node type that has an EC2 instance type and no known price.
    pub(crate) fn set_instance_list_prices(&mut self, offerings: &mut [OfferingConfig]) {
        for config in offerings {
            self.set_list_price(&mut config.offering, 1.0);
        }
    }

    /// Gives a share of EC2's list price to each KubeRay worker group whose pods select an EC2 instance type. A pod
    /// pays for the resource of which it takes the most: with half of the CPUs and a quarter of the memory, it pays
    /// half.
    pub(crate) fn set_pod_list_prices(&mut self, offerings: &mut [OfferingConfig]) {
        for OfferingConfig { offering, .. } in offerings {
            let Some(machine) = ec2_type(&offering.instance_type) else { continue };
            let capacity = [
                ("CPU", machine.millicpus as f64 / 1000.0),
                ("memory", machine.memory as f64),
                ("GPU", machine.devices().get("nvidia.com/gpu").to_f64()),
            ];
            let shares = capacity.map(|(name, total)| offering.resources.get(name).to_f64() / total.max(1.0));
            // The share is the largest of the three, within 1% and 100%.
            self.set_list_price(offering, shares.into_iter().fold(0.01, f64::max).min(1.0));
        }
    }

    /// Sets the price to `share` of the instance type's list price, unless the offering already has a known price.
    fn set_list_price(&mut self, offering: &mut Offering, share: f64) {
        if !self.known.contains(&offering.id)
            && let Some(list_price) = ec2_price(&offering.instance_type)
        {
            let price = list_price.0 as f64 * share * self.spot_factor(offering);
            self.set(offering, Price(price.round() as u64));
        }
    }

    /// Estimates the missing prices, and reports a warning for each.
    pub(crate) fn estimate_and_warn<'o>(
        &self,
        offerings: impl Iterator<Item = &'o mut OfferingConfig>,
        file: &SourceFile<'_>,
    ) {
        for Offering { id, price, .. } in self.estimate(offerings.map(|config| &mut config.offering)) {
            let message = format!("`{id}` has no known price, so it is estimated at {price} per hour");
            file.general_warning(Code::EstimatedPrice, message, "set its `price`, which may be 0");
        }
    }

    /// Estimates the missing prices from the size of each node type, and returns the offerings that it changed.
    /// Node types with `max: 0` get no estimate. Estimates are only made if some type has a price above zero, or if
    /// spot and on-demand types are mixed.
    fn estimate<'o>(&self, offerings: impl Iterator<Item = &'o mut Offering>) -> Vec<&'o mut Offering> {
        let (known, mut missing): (Vec<_>, Vec<_>) = offerings.partition(|offering| self.is_known(offering));
        missing.retain(|offering| offering.max > 0);

        // If no type has a price and all have the same capacity type, estimates would only be proportional to the
        // sizes, and tell the planner nothing new.
        let highest_price = known.iter().map(|offering| offering.price).max().unwrap_or_default();
        let spot_count = missing.iter().filter(|offering| self.spot.contains(&offering.id)).count();
        let mixes_spot_and_on_demand = spot_count > 0 && spot_count < missing.len();
        if highest_price.is_zero() && !mixes_spot_and_on_demand {
            return Vec::new();
        }

        // Use the highest on-demand price per unit of size, so that an estimate does not undercut a known price. For
        // example, if known types cost 0.04 and 0.05 per CPU equivalent, a type of size 8 is estimated at 0.40.
        let rate = known
            .iter()
            .filter_map(|offering| {
                Some(offering.price.0 as f64 / self.spot_factor(offering) / size(offering)?)
            })
            .filter(|&rate| rate > 0.0)
            .reduce(f64::max)
            .unwrap_or(DEFAULT_RATE);
        for offering in &mut missing {
            let on_demand_price = match size(offering) {
                Some(size) => size * rate,
                // A type of unknown size is assumed to be at least as expensive as every known one.
                None => rate.max(highest_price.0 as f64),
            };
            offering.price = Price((on_demand_price * self.spot_factor(offering)).ceil() as u64);
        }
        missing
    }

    /// The price of the offering as a fraction of the on-demand price.
    fn spot_factor(&self, offering: &Offering) -> f64 {
        if self.spot.contains(&offering.id) { SPOT_PRICE_FACTOR } else { 1.0 }
    }
}

/// The size of a node in CPU equivalents, including memory and accelerators. `None` if it declares none of them.
fn size(offering: &Offering) -> Option<f64> {
    Some(offering.resources.ray_size().to_f64()).filter(|&size| size > 0.0)
}

/// Whether a `node_config` of a cluster file requests spot machines on AWS, Google Cloud, Azure or Alibaba Cloud.
pub(crate) fn requests_spot(config: &Json) -> bool {
    let scheduling = config["scheduling"].get(0).unwrap_or(&config["scheduling"]);
    config["InstanceMarketOptions"]["MarketType"] == "spot"
        || scheduling["preemptible"] == true
        || scheduling["provisioningModel"] == "SPOT"
        || config["azure_arm_parameters"]["priority"] == "Spot"
        || config["SpotStrategy"].as_str().is_some_and(|strategy| strategy.starts_with("Spot"))
}
