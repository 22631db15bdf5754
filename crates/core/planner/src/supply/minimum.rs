//! Keeps a pool with `requirements` at its minimum number of machines.
//!
//! Such a pool has many offerings (kinds of machine, such as an instance type in one zone), and a machine of any of
//! them counts toward the minimum. The machines that work needs count first, and the cheapest available offering
//! supplies the rest. A record is Ostler's stored state of one machine, and a `Serial` is its key.

use super::generations;
use super::markets::{self, LabelRule};
use crate::draft::{Draft, Serial};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{LaunchCause, NodeStatus, Offering, OfferingIx};
use ostler_scaling::decision::Launch;

/// An idle machine that only a minimum keeps is replaced by one that costs less than this percentage of its price.
const REPLACEMENT_PRICE_PERCENT: u128 = 75;

/// The launches that the pools' minimums need in addition to the existing machines and the `planned` launches, spread
/// over spot markets. `kept` are the machines that would be removed if there were no minimum.
pub(crate) fn launches_for_minimums(draft: &Draft<'_>, planned: &[Launch], kept: &[Serial]) -> Vec<Launch> {
    let offerings = &draft.snapshot.offerings;
    if draft.pools.iter().all(|(pool, _)| pool.min == 0) {
        return Vec::new();
    }

    let mut limits = draft.launch_limits(|_| true);
    let mut machine_counts = draft.active_machines_by_offering();
    for launch in planned {
        limits.reserve(launch.offering, launch.count);
        machine_counts[launch.offering] += launch.count;
    }
    let market_usage = markets::market_usage(draft, &machine_counts);
    let prices = generations::ranking_prices(offerings);

    let mut launches = Vec::new();
    for (pool, members) in draft.pools.iter().filter(|(pool, _)| pool.min > 0) {
        // Skip a pool that would be at its minimum even without all the kept machines.
        let min = u64::from(pool.min);
        let mut pool_size: u64 = members.iter().map(|&index| machine_counts[index]).sum();
        if pool_size >= min + kept.len() as u64 {
            continue;
        }

        let mut cheapest_first = members.to_vec();
        cheapest_first.sort_by_cached_key(|&index| {
            // Offerings that are sold out or have failed recently (last resorts) come last.
            (draft.health(&offerings[index]).is_last_resort(), prices[index], machine_counts[index])
        });
        for offering in cheapest_first {
            // Launch beyond the minimum to replace overpriced machines. Once the cheaper ones are up, the overpriced
            // ones are removed like any other idle machine. A spot market (one instance type in one zone) may hold only
            // a share of the pool, which limits the replacements.
            let overpriced = kept
                .iter()
                .filter(|serial| is_overpriced(draft, &draft.instances[serial], &offerings[offering]))
                .count() as u64;
            let room_in_market = market_usage.machines_allowed(offering, market_usage.share(offering));
            let replacements = overpriced.min(room_in_market);

            // With a minimum of 3 and 3 machines, of which 2 are overpriced, the target is 5, so 2 are missing.
            let target_size = min + replacements;
            let missing = target_size.saturating_sub(pool_size);
            if missing == 0 {
                break;
            }

            if limits.remaining(offering) > 0 && draft.can_launch(&offerings[offering]) {
                // Even with replacements, one offering never needs more new machines than the minimum.
                let count = limits.reserve_up_to(offering, missing.min(min));
                pool_size += count;
                launches.push(Launch { offering, count, cause: LaunchCause::Min });
            }
        }
    }
    markets::spread(draft, &launches, LabelRule::MayDiffer, |offering| &offerings[offering].resources)
}

/// Whether the record's machine is idle, and `cheaper` is an offering of its pool that would save enough to replace it.
fn is_overpriced(draft: &Draft<'_>, record: &Instance, cheaper: &Offering) -> bool {
    let Some(current) = draft.offering(record.offering()) else { return false };
    current.pool.name == cheaper.pool.name
        && u128::from(cheaper.price.0) * 100 < u128::from(current.price.0) * REPLACEMENT_PRICE_PERCENT
        && draft.node_of(record).is_some_and(|node| node.status == NodeStatus::Idle)
        && !draft.health(cheaper).is_last_resort()
}

/// Whether the machine is starting in order to fill a pool's minimum. No work is planned for it, but it must not be
/// withdrawn, unless it is still queued and no longer fits within the limits.
pub(crate) fn is_starting_for_minimum(draft: &Draft<'_>, record: &Instance) -> bool {
    if record.launch_cause() != Some(LaunchCause::Min) || !draft.stage(record).is_starting() {
        return false;
    }

    let has_minimum = |offering: &Offering| offering.pool.min > 0 && offering.id == *record.offering();
    let Some(offering) = OfferingIx::find(&draft.snapshot.offerings, has_minimum) else { return false };
    record.state().name() != StateName::Queued
        || draft.launch_limits(|other| other.id() != record.id()).remaining(offering) > 0
}
