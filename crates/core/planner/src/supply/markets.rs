//! Spreads spot launches over several [spot markets](ostler_scaling::markets), so that one reclaim does not take them
//! all.
//!
//! This works on launches whose size has already been chosen. Nodes for pending pods are spread during bin packing
//! instead, where their size can still change.
//!
//! An *offering* is one kind of machine of a pool, and a *market* is the spot capacity of one instance type in one
//! zone. A market's *share* is the part of the pool's cores that it may hold (`max_spot_share`).

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingIx, Price, Resources};
use ostler_scaling::decision::Launch;
use ostler_scaling::markets::{Cores, SpotMarkets};

/// Markets that cost at most this many percent more than the planned one are used in turn with it, even before the
/// planned one has reached its share.
const SIMILAR_PRICE_PERCENT: u128 = 5;

/// Whether a launch may be moved to an offering with other labels.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LabelRule {
    /// The work has label selectors, so the labels must stay the same.
    MustMatch,
    MayDiffer,
}

fn is_similar_price(price: Price, planned: Price) -> bool {
    u128::from(price.0) * 100 <= u128::from(planned.0) * (100 + SIMILAR_PRICE_PERCENT)
}

/// The usage of each market, given the number of machines of each offering.
pub(super) fn market_usage(draft: &Draft<'_>, machine_counts: &[u64]) -> SpotMarkets {
    let mut markets = SpotMarkets::new(&draft.snapshot.offerings, draft.snapshot.policy.max_spot_share);
    for (offering, &count) in OfferingIx::enumerate(machine_counts) {
        markets.add(offering, count);
    }
    markets
}

/// Moves each spot machine to the best equivalent market, and returns a separate launch for it. Markets within their
/// share come first, then those with a price near the planned one or else the lowest, then those with the fewest
/// machines. Other launches are unchanged.
///
/// `expected_resources` gives what a new machine will really have, which may be less than its offering declares.
pub(crate) fn spread<'r>(
    draft: &Draft<'_>,
    launches: &[Launch],
    labels: LabelRule,
    expected_resources: impl Fn(OfferingIx) -> &'r Resources,
) -> Vec<Launch> {
    let offerings = &draft.snapshot.offerings;
    let (spot_launches, mut result): (Vec<Launch>, Vec<Launch>) = launches
        .iter()
        .cloned()
        .partition(|launch| offerings.get(launch.offering.0).is_some_and(Offering::is_spot));
    if spot_launches.is_empty() {
        return result;
    }

    // `usage` grows as machines are assigned. The shares come from `final_usage`, which includes all launches.
    let mut limits = draft.launch_limits(|_| true);
    let mut machine_counts = draft.active_machines_by_offering();
    let mut usage = market_usage(draft, &machine_counts);
    let mut final_usage = usage.clone();
    for launch in launches {
        limits.reserve(launch.offering, launch.count);
        final_usage.add(launch.offering, launch.count);
    }

    for launch in spot_launches {
        let planned = &offerings[launch.offering];
        // An alternative is of the same pool and size, and really has as much of each resource. It either has a similar
        // price, or is needed to keep to the shares and is not far more expensive per core (`may_spread`).
        let is_alternative = |other: OfferingIx| {
            let is_affordable = is_similar_price(offerings[other].price, planned.price)
                || final_usage.may_spread(launch.offering, other);
            is_affordable
                && is_equivalent_market(draft, planned, &offerings[other], labels)
                && expected_resources(launch.offering)
                    .iter()
                    .all(|(name, amount)| expected_resources(other).get(name) >= amount)
        };
        let choices: Vec<OfferingIx> = OfferingIx::all(offerings.len())
            .filter(|&other| other == launch.offering || is_alternative(other))
            .collect();

        // Assign the machines one at a time, because each changes the ranking.
        for _ in 0..launch.count {
            limits.release(launch.offering, 1);
            let rank = |&choice: &OfferingIx| {
                let is_full = usage.machines_allowed(choice, final_usage.share(choice)) == 0;
                let price = offerings[choice].price;
                MarketRank {
                    cores_if_full: if is_full { Some(usage.market_cores(choice)) } else { None },
                    price_if_higher: if is_similar_price(price, planned.price) { None } else { Some(price) },
                    machines: machine_counts[choice],
                }
            };
            let within_limits = choices.iter().copied().filter(|&choice| limits.remaining(choice) > 0);
            let offering = within_limits.min_by_key(rank).unwrap_or(launch.offering);

            usage.add(offering, 1);
            limits.reserve(offering, 1);
            machine_counts[offering] += 1;
            result.push(Launch { offering, count: 1, cause: launch.cause });
        }
    }
    result
}

/// Orders the markets for one machine. The lowest rank wins, and `None` is lower than any `Some`.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MarketRank {
    /// The cores in the market, if it has reached its share.
    cores_if_full: Option<Cores>,
    /// The price, if it is noticeably higher than the planned one.
    price_if_higher: Option<Price>,
    machines: u64,
}

/// Whether `other` is a healthy spot offering of the same pool and size as `planned`.
fn is_equivalent_market(draft: &Draft<'_>, planned: &Offering, other: &Offering, labels: LabelRule) -> bool {
    other.is_spot()
        && other.pool.name == planned.pool.name
        && other.resources == planned.resources
        && (labels == LabelRule::MayDiffer || other.labels == planned.labels)
        && draft.can_launch(other)
        && draft.health(other).is_healthy()
}
