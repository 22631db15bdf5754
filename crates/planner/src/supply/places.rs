//! Work that arrives bit by bit gets one small machine after the other, until these fill a maximum that larger ones would not
//! have reached. So while the places under a shared maximum run out, small machines are a last resort.

use crate::draft::Draft;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, Pool, Timestamp};

/// Launches within this time show how demand grows.
const RECENT: Millis = Millis::secs(3600);
/// The places that are left should hold so many times the recent growth.
const FORESIGHT: i128 = 3;
/// A larger machine stands in for a small one if a CPU of it costs at most this percentage.
const PRICE_PERCENT: i128 = 125;

/// The places in the snapshot of the pools whose machines are too small for what is left.
pub(crate) fn too_small(draft: &Draft<'_>) -> BTreeSet<usize> {
    let pools = &draft.snapshot.pools;
    let mut found = BTreeSet::new();

    let mut first = 0;
    for offerings in pools.chunk_by(|a, b| a.group() == b.group()) {
        if let Some(max) = offerings[0].group_max() {
            found.extend(too_small_under(draft, offerings, max).into_iter().map(|n| first + n));
        }
        first += offerings.len();
    }

    if let Some(max) = draft.snapshot.policy.max_workers {
        found.extend(too_small_under(draft, pools, max));
    }
    found
}

fn too_small_under(draft: &Draft<'_>, pools: &[Pool], max: u32) -> Vec<usize> {
    let Some(wanted) = cpus_for_each_place(draft, pools, max) else { return Vec::new() };

    let is_usable =
        |pool: &&Pool| pool.max > 0 && draft.is_open(pool) && !draft.health(pool).is_last_resort();
    let usable: Vec<&Pool> = pools.iter().filter(is_usable).collect();
    let is_too_small =
        |pool: &Pool| cpus(pool) < wanted && usable.iter().any(|other| is_larger_size(other, pool));
    (0..pools.len()).filter(|&n| is_too_small(&pools[n])).collect()
}

/// `None` if the places last at the present pace.
fn cpus_for_each_place(draft: &Draft<'_>, pools: &[Pool], max: u32) -> Option<i128> {
    // Most maximums are far away, and this saves looking at each record.
    if draft.instances.len() as i128 * (1 + FORESIGHT) <= max.into() {
        return None;
    }

    // Machines that were launched together were sized together, so each such step counts with one machine.
    let by_id: BTreeMap<_, _> = pools.iter().map(|pool| (&pool.id, pool)).collect();
    let mut steps: BTreeMap<Timestamp, i128> = BTreeMap::new();
    let mut left = i128::from(max);
    for record in draft.instances.values().filter(|record| draft.stays(record)) {
        let Some(pool) = by_id.get(record.pool()) else { continue };
        left -= 1;

        if record.launched_for() == Some(LaunchCause::Demand)
            && let Some(born) = record.history().first()
            && draft.snapshot.now.since(born.at) < RECENT
        {
            let largest = steps.entry(born.at).or_default();
            *largest = cpus(pool).max(*largest);
        }
    }

    // The first step is where the growth began.
    steps.pop_first();
    let runs_out = left > 0 && steps.len() as i128 * FORESIGHT > left;
    runs_out.then(|| steps.values().sum::<i128>() * FORESIGHT / left)
}

fn is_larger_size(large: &Pool, small: &Pool) -> bool {
    let price_times_cpus = |pool: &Pool, other: &Pool| i128::from(pool.price.0).saturating_mul(cpus(other));
    cpus(large) > cpus(small)
        && large.priority == small.priority
        && price_times_cpus(large, small) / PRICE_PERCENT <= price_times_cpus(small, large) / 100
        && small.resources.iter().all(|(name, amount)| large.resources.get(name) >= amount)
        && (large.group() == small.group() || large.resources.0.len() == small.resources.0.len())
}

fn cpus(pool: &Pool) -> i128 {
    pool.resources.cpus().as_ten_thousandths()
}
