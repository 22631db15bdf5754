//! Spreads launches of a given size over [spot markets](ostler_scaling::markets). Nodes for pods are spread while they are
//! packed instead, so that their size can change too.

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingIx, Price, Resources};
use ostler_scaling::decision::Launch;
use ostler_scaling::markets::Markets;

/// Markets that cost at most so many percent more than the planned one take turns, even within their shares.
const NEAR_PERCENT: u128 = 5;

fn is_near(price: Price, lowest: Price) -> bool {
    u128::from(price.0) * 100 <= u128::from(lowest.0) * (100 + NEAR_PERCENT)
}

/// The markets, with so many machines of each offering.
pub(super) fn with_machines(draft: &Draft<'_>, machines: &[u64]) -> Markets {
    let mut markets = Markets::of(&draft.snapshot.offerings, draft.snapshot.policy.max_spot_share);
    OfferingIx::enumerate(machines).for_each(|(offering, &count)| markets.add(offering, count));
    markets
}

/// Moves each spot launch to the cheapest market of its size that has room. If work selects labels, these stay the same.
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
    let mut machines = draft.staying_by_offering();
    let mut markets = with_machines(draft, &machines);
    let mut planned = markets.clone();
    for launch in launches {
        supply.take(launch.offering, launch.count);
        planned.add(launch.offering, launch.count);
    }

    for launch in spot {
        let own = &offerings[launch.offering];
        let is_alike = |other: &Offering| {
            other.is_spot()
                && other.pool.name == own.pool.name
                && other.resources == own.resources
                && (!keeps_labels || other.labels == own.labels)
                && draft.is_open(other)
                && draft.health(other).is_sound()
        };
        let is_as_large =
            |other| size(launch.offering).iter().all(|(name, amount)| size(other).get(name) >= amount);
        let is_affordable = |other: OfferingIx| {
            is_near(offerings[other].price, own.price) || planned.may_spread(launch.offering, other)
        };
        let choices: Vec<OfferingIx> = OfferingIx::all(offerings.len())
            .filter(|&n| {
                n == launch.offering || is_affordable(n) && is_alike(&offerings[n]) && is_as_large(n)
            })
            .collect();

        for _ in 0..launch.count {
            supply.give_back(launch.offering, 1);
            let rank = |&other: &OfferingIx| {
                let overfilled =
                    (markets.room(other, planned.share(other)) == 0).then(|| markets.used(other));
                let higher_price = Some(offerings[other].price).filter(|&price| !is_near(price, own.price));
                (overfilled, higher_price, machines[other])
            };
            let open = choices.iter().copied().filter(|&n| supply.left(n) > 0);
            let offering = open.min_by_key(rank).unwrap_or(launch.offering);

            markets.add(offering, 1);
            supply.take(offering, 1);
            machines[offering] += 1;
            spread.push(Launch { offering, count: 1, cause: launch.cause });
        }
    }
    spread
}
