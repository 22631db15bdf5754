//! Work that arrives bit by bit gets one small machine after the other, until these fill a maximum that larger ones would not
//! have reached. So while the places under a shared maximum run out, small machines are a last resort.

use crate::draft::Draft;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, Offering, OfferingIx, Timestamp};

/// Launches within this time show how demand grows.
const RECENT: Millis = Millis::secs(3600);
/// The places that are left should hold so many times the recent growth.
const FORESIGHT: i128 = 3;
/// A larger machine stands in for a small one if a CPU of it costs at most this percentage.
const PRICE_PERCENT: i128 = 125;

/// The places in the snapshot of the offerings whose machines are too small for what is left.
pub(crate) fn too_small(draft: &Draft<'_>) -> BTreeSet<OfferingIx> {
    let offerings = &draft.snapshot.offerings;
    let mut found = BTreeSet::new();

    for (pool, members) in draft.pools.iter() {
        if let Some(max) = pool.max {
            found.extend(too_small_under(draft, members, max));
        }
    }
    if let Some(max) = draft.snapshot.policy.max_workers {
        let all: Vec<OfferingIx> = OfferingIx::all(offerings.len()).collect();
        found.extend(too_small_under(draft, &all, max));
    }
    found
}

fn too_small_under(draft: &Draft<'_>, members: &[OfferingIx], max: u32) -> Vec<OfferingIx> {
    let all = &draft.snapshot.offerings;
    let offerings = members.iter().map(|&n| &all[n]);
    let Some(wanted) = cpus_for_each_place(draft, offerings.clone(), max) else { return Vec::new() };

    let is_usable =
        |one: &&Offering| one.max > 0 && draft.is_open(one) && !draft.health(one).is_last_resort();
    let usable: Vec<&Offering> = offerings.filter(is_usable).collect();
    let is_too_small =
        |one: &Offering| cpus(one) < wanted && usable.iter().any(|other| is_larger_size(other, one));
    members.iter().copied().filter(|&n| is_too_small(&all[n])).collect()
}

/// `None` if the places last at the present pace.
fn cpus_for_each_place<'o>(
    draft: &Draft<'_>,
    offerings: impl Iterator<Item = &'o Offering>,
    max: u32,
) -> Option<i128> {
    // Most maximums are far away, and this saves looking at each record.
    if draft.instances.len() as i128 * (1 + FORESIGHT) <= max.into() {
        return None;
    }

    // Machines that were launched together were sized together, so each such step counts with one machine.
    let by_id: BTreeMap<_, _> = offerings.map(|offering| (&offering.id, offering)).collect();
    let mut steps: BTreeMap<Timestamp, i128> = BTreeMap::new();
    let mut left = i128::from(max);
    for record in draft.instances.values().filter(|record| draft.stays(record)) {
        let Some(offering) = by_id.get(record.offering()) else { continue };
        left -= 1;

        if record.launched_for() == Some(LaunchCause::Demand)
            && let Some(born) = record.history().first()
            && draft.snapshot.now.since(born.at) < RECENT
        {
            let largest = steps.entry(born.at).or_default();
            *largest = cpus(offering).max(*largest);
        }
    }

    // The first step is where the growth began.
    steps.pop_first();
    let runs_out = left > 0 && steps.len() as i128 * FORESIGHT > left;
    runs_out.then(|| steps.values().sum::<i128>() * FORESIGHT / left)
}

fn is_larger_size(large: &Offering, small: &Offering) -> bool {
    let price_times_cpus =
        |offering: &Offering, other: &Offering| i128::from(offering.price.0).saturating_mul(cpus(other));
    cpus(large) > cpus(small)
        && large.pool.priority == small.pool.priority
        && price_times_cpus(large, small) / PRICE_PERCENT <= price_times_cpus(small, large) / 100
        && small.resources.iter().all(|(name, amount)| large.resources.get(name) >= amount)
        && (large.pool.name == small.pool.name || large.resources.0.len() == small.resources.0.len())
}

fn cpus(offering: &Offering) -> i128 {
    offering.resources.cpus().as_ten_thousandths()
}
