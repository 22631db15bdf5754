//! Of two instance types with the same size and nearly the same price, the newer one has the faster cores.

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_model::kube::{ARCH, ZONE};
use ostler_model::{Offering, OfferingIx, Price};
use ostler_scaling::decision::Launch;

/// A newer generation may cost so many percent more.
const PREMIUM_PERCENT: u64 = 1;

/// The prices that plans compare. An older type counts as a trifle more expensive than its successor.
pub(crate) fn prices(offerings: &[Offering]) -> Vec<Price> {
    let mut prices: Vec<Price> = offerings.iter().map(|offering| offering.price).collect();
    for Succession { older, newer, generations } in successions(offerings) {
        prices[older] = prices[older].max(offerings[newer].price + Price(generations));
    }
    prices
}

/// Exchanges older types for their successors, for a policy that does not compare prices.
pub(crate) fn newest(draft: &Draft<'_>, launches: &[Launch]) -> Vec<Launch> {
    let mut launches = launches.to_vec();
    if launches.is_empty() {
        return launches;
    }

    let offerings = &draft.snapshot.offerings;
    let mut all = successions(offerings);
    all.retain(|one| draft.is_open(&offerings[one.newer]) && draft.health(&offerings[one.newer]).is_sound());

    let mut supply = draft.supply(|_| true);
    launches.iter().for_each(|launch| supply.take(launch.offering, launch.count));
    for launch in &mut launches {
        supply.give_back(launch.offering, launch.count);
        let possible =
            all.iter().filter(|one| one.older == launch.offering && supply.left(one.newer) >= launch.count);
        launch.offering = possible.max_by_key(|one| one.generations).map_or(launch.offering, |one| one.newer);
        supply.take(launch.offering, launch.count);
    }
    launches
}

struct Succession {
    older: OfferingIx,
    newer: OfferingIx,
    /// How many generations lie between them.
    generations: u64,
}

/// The pairs in which the newer type is not the cheaper one anyway.
fn successions(offerings: &[Offering]) -> Vec<Succession> {
    let mut by_price: Vec<(Price, u64, OfferingIx)> = OfferingIx::enumerate(offerings)
        .filter(|(_, offering)| offering.is_from_catalogue() && !offering.price.is_zero())
        .filter_map(|(index, offering)| Some((offering.price, generation(&offering.instance_type)?, index)))
        .collect();
    by_price.sort_unstable();

    let mut found = Vec::new();
    for (at, &(price, own, older)) in by_price.iter().enumerate() {
        let highest = price + Price(price.0 / 100).times(PREMIUM_PERCENT);
        for &(_, generation, newer) in by_price[at..].iter().take_while(|&&(other, ..)| other <= highest) {
            if generation > own && differ_only_in_type(&offerings[older], &offerings[newer]) {
                found.push(Succession { older, newer, generations: generation - own });
            }
        }
    }
    found
}

fn differ_only_in_type(older: &Offering, newer: &Offering) -> bool {
    older.instance_type.chars().next() == newer.instance_type.chars().next()
        && older.capacity_type == newer.capacity_type
        && older.pool.name == newer.pool.name
        && [ZONE, ARCH].iter().all(|&key| older.labels.get(key) == newer.labels.get(key))
        && older.resources.cpus() == newer.resources.cpus()
        && older.capacity("memory") <= newer.capacity("memory")
}

/// This is 6 for `m6a.large`, 2 for `n2d-standard-8`, and 5 for `Standard_D4s_v5`.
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
