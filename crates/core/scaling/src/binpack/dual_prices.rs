//! Derives a price for each resource, such as CPU and memory, from the prices of whole machines.
//!
//! This solves the dual of the linear program "cover the demand with fractions of machines at the lowest price": it
//! finds resource prices that maximize the value of the demand, while no machine's resources are worth more than its
//! price.
//!
//! For example, if 4 CPUs with 8 GiB cost 6, and 4 CPUs with 16 GiB cost 8, then for a demand between those two
//! proportions a CPU costs 1 and a GiB 0.25.
//!
//! The search is a coordinate ascent over the *weights* of the resources, which are their prices up to a common factor.
//! It is exact if only two resources matter, and with more it is close enough for comparing how well machines are used.
//!
//! All arithmetic is in fixed point. A *scaled* amount is a fraction of the largest capacity of its resource, with 20
//! fractional bits: if the largest machine has 64 CPUs, then 16 CPUs are `1 << 18`.

use super::packer::PRICE_MAX;
use alloc::vec::Vec;
use ostler_model::{Offering, Price, Quantity, Resources};

/// The fractional bits of a resource price, and of the value of a request.
pub(super) const VALUE_FRACTION_BITS: u32 = 12;

/// The initial weight of a resource.
const FULL_WEIGHT: u64 = 1 << 16;
/// A smaller weight is raised to this before a factor is applied, so that a weight of zero can grow again.
const SEED_WEIGHT: u64 = FULL_WEIGHT / 256;
/// No weight grows beyond this.
const WEIGHT_MAX: u64 = FULL_WEIGHT << 12;
/// The maximum number of passes over the resources. Most searches stop improving after six.
const ROUNDS_MAX: usize = 24;
/// The factors that are tried on each weight, in 64ths.
const FACTORS: [u64; 10] = [0, 16, 32, 48, 60, 68, 80, 128, 256, 1024];

/// A machine type. Its capacity is scaled so that `1 << 20` is the largest capacity of each resource.
#[derive(Clone, Copy)]
pub(super) struct Machine<'c> {
    pub(super) capacity: &'c [i64],
    /// Never zero.
    pub(super) price: u64,
}

/// The price of a machine, and its capacity summed with some weights.
struct Offer {
    price: u64,
    weighted_capacity: u128,
}

/// The hourly price of the cheapest fractions of machines that together provide `requests`. Each offering is a
/// kind of machine that can be launched. For example, 6 CPUs cost 1.5 times the price of a machine with 4.
pub fn price_floor<'p>(offerings: impl Iterator<Item = &'p Offering>, requests: &Resources) -> Price {
    // Express every amount as a multiple of its request, so that bytes and CPUs have a similar magnitude.
    let mut capacities = Vec::new();
    let mut machine_prices = Vec::new();
    for offering in offerings {
        capacities.push(relative_to_requests(&offering.resources, requests));
        machine_prices.push(offering.price.0.clamp(1, PRICE_MAX));
    }
    let demand = relative_to_requests(requests, requests);

    // `resource_prices` expects all amounts as fractions of the largest capacity of their resource.
    let largest: Vec<i64> = (0..demand.len())
        .map(|resource| capacities.iter().map(|capacity| capacity[resource]).max().unwrap_or(0).max(1))
        .collect();
    let scaled_capacities: Vec<Vec<i64>> =
        capacities.iter().map(|capacity| scale(capacity, &largest)).collect();
    let machines: Vec<Machine<'_>> = scaled_capacities
        .iter()
        .zip(machine_prices)
        .map(|(capacity, price)| Machine { capacity, price })
        .collect();
    let scaled_demand: Vec<i128> = demand
        .iter()
        .zip(&largest)
        .map(|(&amount, &largest)| (i128::from(amount.max(0)) << 20) / i128::from(largest))
        .collect();
    let prices = resource_prices(&machines, &scaled_demand);

    // Value the demand at those prices, and drop the fractional bits of the amounts (20) and of the prices.
    let value: i128 = scale(&demand, &largest)
        .iter()
        .zip(&prices)
        .map(|(&amount, &price)| i128::from(amount) * i128::from(price))
        .sum();
    Price(i64::try_from(value >> 20 >> VALUE_FRACTION_BITS).unwrap_or(i64::MAX).unsigned_abs())
}

/// The amount of each requested resource as a multiple of the request, with 24 fractional bits.
fn relative_to_requests(amounts: &Resources, requests: &Resources) -> Vec<i64> {
    requests.0.iter().map(|(name, &requested)| ratio(amounts.get(name), requested)).collect()
}

/// `amount / requested`, with 24 fractional bits.
fn ratio(amount: Quantity, requested: Quantity) -> i64 {
    i64::try_from((amount.as_ten_thousandths() << 24) / requested.as_ten_thousandths().max(1))
        .unwrap_or(i64::MAX)
}

/// Converts amounts to fractions of `largest`, with 20 fractional bits.
fn scale(amounts: &[i64], largest: &[i64]) -> Vec<i64> {
    let fractions = amounts
        .iter()
        .zip(largest)
        .map(|(&amount, &largest)| (i128::from(amount.max(0)) << 20) / i128::from(largest));
    fractions.map(|fraction| i64::try_from(fraction).unwrap_or(i64::MAX >> 20)).collect()
}

/// For each resource, the price of a scaled amount of `1 << 20`, with [`VALUE_FRACTION_BITS`]. `demand` is scaled like
/// the capacities of the machines.
pub(super) fn resource_prices(machines: &[Machine<'_>], demand: &[i128]) -> Vec<i64> {
    let machines = &undominated(machines);

    // Begin with equal weights for all requested resources, or with a single resource if that is better.
    let mut weights: Vec<u64> =
        demand.iter().map(|&amount| if amount > 0 { FULL_WEIGHT } else { 0 }).collect();
    let mut best_value = demand_value(machines, demand, &weights);
    for resource in 0..weights.len() {
        let mut single = alloc::vec![0; weights.len()];
        single[resource] = FULL_WEIGHT;
        let value = demand_value(machines, demand, &single);
        if value > best_value {
            weights = single;
            best_value = value;
        }
    }

    // Change one weight at a time, and keep each change that raises the value.
    for _ in 0..ROUNDS_MAX {
        let value_before = best_value;
        for resource in 0..weights.len() {
            for factor in FACTORS {
                let previous = weights[resource];
                weights[resource] = (previous.max(SEED_WEIGHT) * factor / 64).min(WEIGHT_MAX);
                let value = demand_value(machines, demand, &weights);
                if value > best_value {
                    best_value = value;
                } else {
                    weights[resource] = previous;
                }
            }
        }
        if best_value == value_before {
            break;
        }
    }
    weights_to_prices(machines, &weights)
}

/// Drops each machine for which another gives at least as much of every resource per price, because it can never be
/// the only [`best_offer`].
fn undominated<'c>(machines: &[Machine<'c>]) -> Vec<Machine<'c>> {
    let mut kept = Vec::new();
    for &machine in machines {
        if !kept.iter().any(|&other| dominates(other, machine)) {
            kept.retain(|&other| !dominates(machine, other));
            kept.push(machine);
        }
    }
    kept
}

/// Whether `a` gives at least as much of every resource per price as `b`.
fn dominates(a: Machine<'_>, b: Machine<'_>) -> bool {
    let mut capacities = a.capacity.iter().zip(b.capacity);
    capacities.all(|(&of_a, &of_b)| {
        i128::from(of_a) * i128::from(b.price) >= i128::from(of_b) * i128::from(a.price)
    })
}

/// The value of the demand, if the weights are scaled so that the best machine's resources are worth exactly its price.
fn demand_value(machines: &[Machine<'_>], demand: &[i128], weights: &[u64]) -> u128 {
    let offer = best_offer(machines, weights);
    let weighted_demand: u128 = demand
        .iter()
        .zip(weights)
        .map(|(&amount, &weight)| u128::try_from(amount).unwrap_or(0).saturating_mul(weight.into()))
        .sum();
    weighted_demand.saturating_mul(offer.price.into()) / offer.weighted_capacity.max(1)
}

/// Scales the weights so that the best machine's resources are worth exactly its price.
fn weights_to_prices(machines: &[Machine<'_>], weights: &[u64]) -> Vec<i64> {
    let offer = best_offer(machines, weights);
    let mut prices = Vec::with_capacity(weights.len());
    for &weight in weights {
        let price = (u128::from(weight) << (VALUE_FRACTION_BITS + 20)).saturating_mul(offer.price.into())
            / offer.weighted_capacity.max(1);
        // The cap leaves 16 spare bits for the caller's products and sums.
        prices.push(i64::try_from(price).unwrap_or(i64::MAX >> 16).min(i64::MAX >> 16));
    }
    prices
}

/// The machine with the most weighted capacity per price.
fn best_offer(machines: &[Machine<'_>], weights: &[u64]) -> Offer {
    let mut best = Offer { price: 1, weighted_capacity: 0 };
    for machine in machines {
        let amounts = machine.capacity.iter().zip(weights);
        let weighted_capacity: u128 =
            amounts.map(|(&amount, &weight)| u128::from(amount.unsigned_abs()) * u128::from(weight)).sum();
        if weighted_capacity * u128::from(best.price) > best.weighted_capacity * u128::from(machine.price) {
            best = Offer { price: machine.price, weighted_capacity };
        }
    }
    best
}
