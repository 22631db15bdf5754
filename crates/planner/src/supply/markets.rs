//! A spot market is one instance type in one zone. Its machines tend to be taken away together, so they are spread over the
//! markets that sell the same size at nearly the same price.

use crate::draft::Draft;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingIx, Price, Resources};
use ostler_packing::decision::Launch;
use ostler_packing::pods::problem::OfferingOption;

/// Spreading may cost so many percent more than the cheapest market.
const NEAR_PERCENT: u128 = 5;

pub(crate) fn is_near(price: Price, lowest: Price) -> bool {
    u128::from(price.0) * 100 <= u128::from(lowest.0) * (100 + NEAR_PERCENT)
}

/// Gives such markets one price. Placement balances nodes over offerings of equal size and price, as far as their pods allow,
/// and consolidation sees no saving in gathering them again.
pub(crate) fn level_prices(offerings: &[Offering], options: &mut [OfferingOption]) {
    let mut by_size: BTreeMap<_, Vec<&mut OfferingOption>> = BTreeMap::new();
    for (offering, option) in offerings.iter().zip(options).filter(|(offering, _)| offering.is_spot()) {
        by_size.entry((&offering.pool.name, &offering.capacity)).or_default().push(option);
    }

    for mut markets in by_size.into_values() {
        markets.sort_by_key(|market| market.price);
        let mut level = markets[0].price;
        for market in markets {
            if !is_near(market.price, level) {
                level = market.price;
            }
            market.price = level;
        }
    }
}

/// Moves each spot launch to the market like it that has the fewest machines. If work selects labels, these stay the same.
/// `size` is what a new machine is expected to have, which may be less than its offering declares.
pub(crate) fn spread<'r>(
    draft: &Draft<'_>,
    launches: &[Launch],
    keeps_labels: bool,
    size: impl Fn(OfferingIx) -> &'r Resources,
) -> Vec<Launch> {
    let offerings = &draft.snapshot.offerings;
    let (spot, mut spread): (Vec<Launch>, Vec<Launch>) = launches
        .iter()
        .cloned()
        .partition(|launch| offerings.get(launch.offering.0).is_some_and(Offering::is_spot));
    if spot.is_empty() {
        return spread;
    }

    let mut supply = draft.supply(|_| true);
    for launch in launches {
        supply.take(launch.offering, launch.count);
    }

    let mut machines = draft.staying_by_offering();
    for launch in spot {
        let own = &offerings[launch.offering];
        let is_alike = |other: &Offering| {
            other.is_spot()
                && other.pool.name == own.pool.name
                && other.resources == own.resources
                && is_near(other.price, own.price)
                && (!keeps_labels || other.labels == own.labels)
                && draft.is_open(other)
                && draft.health(other).is_sound()
        };
        let is_as_large =
            |other| size(launch.offering).iter().all(|(name, amount)| size(other).get(name) >= amount);
        let markets: Vec<OfferingIx> = OfferingIx::all(offerings.len())
            .filter(|&n| n == launch.offering || is_alike(&offerings[n]) && is_as_large(n))
            .collect();

        for _ in 0..launch.count {
            supply.give_back(launch.offering, 1);
            let open = markets.iter().copied().filter(|&n| supply.left(n) > 0);
            let offering = open.min_by_key(|&n| machines[n]).unwrap_or(launch.offering);
            supply.take(offering, 1);
            machines[offering] += 1;
            spread.push(Launch { offering, count: 1, cause: launch.cause });
        }
    }
    spread
}
