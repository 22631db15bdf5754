//! Prefers newer generations of an instance type, such as `m7a` over `m6a`. Of two types with the same size and nearly
//! the same price, the newer one has the faster cores. An offering is one kind of machine of a pool, such as an
//! instance type in one zone.

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_model::kube::{ARCH, ZONE};
use ostler_model::{Offering, OfferingIx, PoolName, Price, Quantity};
use ostler_scaling::decision::Launch;

/// A newer generation is preferred if it costs at most this many percent more.
const PREMIUM_PERCENT: u64 = 1;

/// The price of each offering for the purpose of ranking. An older type is made slightly more expensive than its
/// successor, so that the successor wins. In the smallest unit of price, if `m5` costs 1000 and `m7` costs 1005, `m5`
/// ranks at 1007: one unit more for each generation between them.
pub(crate) fn ranking_prices(offerings: &[Offering]) -> Vec<Price> {
    let mut prices: Vec<Price> = offerings.iter().map(|offering| offering.price).collect();
    for Upgrade { older, newer, generations } in find_upgrades(offerings) {
        prices[older] = prices[older].max(offerings[newer].price + Price(generations));
    }
    prices
}

/// Replaces each launch of an older type by its newest available successor, for a policy that does not compare prices.
pub(crate) fn upgrade_launches(draft: &Draft<'_>, launches: &[Launch]) -> Vec<Launch> {
    let mut launches = launches.to_vec();
    if launches.is_empty() {
        return launches;
    }

    let offerings = &draft.snapshot.offerings;
    let mut upgrades = find_upgrades(offerings);
    upgrades.retain(|upgrade| {
        let newer = &offerings[upgrade.newer];
        draft.can_launch(newer) && draft.health(newer).is_healthy()
    });

    let mut limits = draft.launch_limits(|_| true);
    for launch in &launches {
        limits.reserve(launch.offering, launch.count);
    }
    for launch in &mut launches {
        // The successor may use the part of the limits that the older type would have used.
        limits.release(launch.offering, launch.count);
        let best_upgrade = upgrades
            .iter()
            .filter(|upgrade| {
                upgrade.older == launch.offering && limits.remaining(upgrade.newer) >= launch.count
            })
            .max_by_key(|upgrade| upgrade.generations);
        if let Some(upgrade) = best_upgrade {
            launch.offering = upgrade.newer;
        }
        limits.reserve(launch.offering, launch.count);
    }
    launches
}

/// Two offerings that are equivalent, except that one is of a newer generation.
struct Upgrade {
    older: OfferingIx,
    newer: OfferingIx,
    /// The difference between their generation numbers.
    generations: u64,
}

/// An offering whose generation is known. The order of the fields sorts those of one pool and size by price.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PricedGeneration<'o> {
    cpus: Quantity,
    pool: &'o PoolName,
    price: Price,
    generation: u64,
    offering: OfferingIx,
}

/// Finds the upgrades that cost the same or up to [`PREMIUM_PERCENT`] more. A cheaper successor wins without help.
fn find_upgrades(offerings: &[Offering]) -> Vec<Upgrade> {
    let mut by_price = Vec::new();
    for (index, offering) in OfferingIx::enumerate(offerings) {
        // Only pools with `requirements` are upgraded, which take their offerings from the instance type catalogue.
        if offering.is_from_catalogue()
            && !offering.price.is_zero()
            && let Some(generation) = generation(&offering.instance_type)
        {
            by_price.push(PricedGeneration {
                cpus: offering.resources.cpus(),
                pool: &offering.pool.name,
                price: offering.price,
                generation,
                offering: index,
            });
        }
    }
    by_price.sort_unstable();

    let mut upgrades = Vec::new();
    for (position, older) in by_price.iter().enumerate() {
        let highest_price = older.price + Price(older.price.0 / 100).times(PREMIUM_PERCENT);
        let is_close = |other: &&PricedGeneration<'_>| {
            other.price <= highest_price && other.cpus == older.cpus && other.pool == older.pool
        };
        for newer in by_price[position..].iter().take_while(is_close) {
            if newer.generation > older.generation
                && differ_only_in_type(&offerings[older.offering], &offerings[newer.offering])
            {
                let generations = newer.generation - older.generation;
                upgrades.push(Upgrade { older: older.offering, newer: newer.offering, generations });
            }
        }
    }
    upgrades
}

/// Whether `newer` can replace `older`, which is in the same pool and has as many CPUs. The first letter of an instance
/// type is its category, such as `m` or `c`.
fn differ_only_in_type(older: &Offering, newer: &Offering) -> bool {
    older.instance_type.chars().next() == newer.instance_type.chars().next()
        && older.capacity_type == newer.capacity_type
        && [ZONE, ARCH].iter().all(|&key| older.labels.get(key) == newer.labels.get(key))
        && older.capacity("memory") <= newer.capacity("memory")
}

/// Parses the generation from the name of an instance type: 6 for `m6a.large`, 2 for `n2d-standard-8`, and 5 for
/// `Standard_D4s_v5`.
fn generation(instance_type: &str) -> Option<u64> {
    let family = match instance_type.rsplit_once('_') {
        Some((_, version)) => version.strip_prefix('v')?,
        None => instance_type.split_once(['.', '-'])?.0,
    };
    let number = family.split(|c: char| !c.is_ascii_digit()).find(|digits| !digits.is_empty())?;
    number.parse::<u8>().ok().map(u64::from)
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_cloud_has_the_generation_in_its_names() {
        let names =
            ["m6a.4xlarge", "c7i-flex.large", "n2d-standard-8", "Standard_D4s_v5", "Standard_B2s", "big-8"];
        assert_eq!(names.map(super::generation), [Some(6), Some(7), Some(2), Some(5), None, None]);
    }
}
