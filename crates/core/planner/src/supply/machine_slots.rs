//! Prefers larger machines when a limit on the number of machines is about to be reached.
//!
//! Work that arrives gradually gets one small machine after the other, until these fill a maximum that larger machines
//! would not have reached. So if the free *slots* (further machines) under a pool's or the workload's maximum are
//! running out, small offerings (kinds of machine) are launched only if no other suits the work.

use crate::draft::Draft;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, Offering, OfferingIx, Timestamp};

/// The launches within this time are used to estimate how fast demand grows.
const GROWTH_WINDOW: Millis = Millis::secs(3600);
/// The free slots should have room for this multiple of the recent growth.
const GROWTH_FACTOR: i128 = 3;
/// A larger machine can replace a small one if its price per CPU is at most this percentage of the small one's.
const PRICE_PERCENT_MAX: i128 = 125;

/// The offerings whose machines are too small for the slots that remain under some maximum.
pub(crate) fn undersized_offerings(draft: &Draft<'_>) -> BTreeSet<OfferingIx> {
    let mut undersized = BTreeSet::new();
    for (pool, members) in draft.pools.iter() {
        if let Some(max) = pool.max {
            undersized.extend(too_small_for_maximum(draft, members, max));
        }
    }
    if let Some(max) = draft.snapshot.policy.max_workers {
        let all: Vec<OfferingIx> = OfferingIx::all(draft.snapshot.offerings.len()).collect();
        undersized.extend(too_small_for_maximum(draft, &all, max));
    }
    undersized
}

/// Of the offerings that share a maximum, those that are too small, and for which a larger one can be launched instead.
fn too_small_for_maximum(draft: &Draft<'_>, members: &[OfferingIx], max: u32) -> Vec<OfferingIx> {
    let all = &draft.snapshot.offerings;
    let offerings = members.iter().map(|&index| &all[index]);
    let Some(needed_cpus) = cpus_needed_per_slot(draft, offerings.clone(), max) else { return Vec::new() };

    let launchable: Vec<&Offering> = offerings
        .filter(|offering| {
            offering.max > 0 && draft.can_launch(offering) && !draft.health(offering).is_last_resort()
        })
        .collect();
    let is_too_small = |offering: &Offering| {
        cpus(offering) < needed_cpus && launchable.iter().any(|other| is_larger_substitute(other, offering))
    };
    members.iter().copied().filter(|&index| is_too_small(&all[index])).collect()
}

/// How many CPUs each further machine needs for the expected growth to fit under `max`. `None` if the slots are enough
/// at the current pace.
///
/// For example, 4 machines with 2 CPUs were added one by one in the last hour, after a first one, and 3 slots are free.
/// The expected growth is 3 × 8 = 24 CPUs, so each slot needs 8. The result is in ten-thousandths of a CPU.
fn cpus_needed_per_slot<'o>(
    draft: &Draft<'_>,
    offerings: impl Iterator<Item = &'o Offering>,
    max: u32,
) -> Option<i128> {
    // Most maximums are far away, which saves the loop over all records (one for each machine). With 10 records, at
    // most 10 slots are used and 30 more are expected, so a maximum of 40 is enough.
    if draft.instances.len() as i128 * (1 + GROWTH_FACTOR) <= max.into() {
        return None;
    }

    // Machines that were launched together were also sized together, so each scale-up counts with its largest machine.
    let by_id: BTreeMap<_, _> = offerings.map(|offering| (&offering.id, offering)).collect();
    let mut cpus_by_scale_up: BTreeMap<Timestamp, i128> = BTreeMap::new();
    let mut free_slots = i128::from(max);
    for record in draft.instances.values().filter(|record| draft.counts_as_capacity(record)) {
        let Some(offering) = by_id.get(record.offering()) else { continue };
        free_slots -= 1;

        if record.launch_cause() == Some(LaunchCause::Demand)
            && let Some(created) = record.history().first()
            && draft.snapshot.now.since(created.at) < GROWTH_WINDOW
        {
            let largest = cpus_by_scale_up.entry(created.at).or_default();
            *largest = cpus(offering).max(*largest);
        }
    }

    // The first scale-up is the starting point, and does not count as growth.
    cpus_by_scale_up.pop_first();
    let expected_scale_ups = cpus_by_scale_up.len() as i128 * GROWTH_FACTOR;
    if free_slots <= 0 || expected_scale_ups <= free_slots {
        return None;
    }
    Some(cpus_by_scale_up.values().sum::<i128>() * GROWTH_FACTOR / free_slots)
}

/// Whether `large` has more CPUs than `small`, and can take the same work at a similar price per CPU.
fn is_larger_substitute(large: &Offering, small: &Offering) -> bool {
    if cpus(large) <= cpus(small) || large.pool.priority != small.pool.priority {
        return false;
    }

    // Test `large.price / cpus(large) <= 1.25 * small.price / cpus(small)`, with both sides multiplied by the CPUs.
    let large_price = i128::from(large.price.0).saturating_mul(cpus(small));
    let small_price = i128::from(small.price.0).saturating_mul(cpus(large));
    let has_similar_price = large_price / PRICE_PERCENT_MAX <= small_price / 100;
    if !has_similar_price || small.resources.iter().any(|(name, amount)| large.resources.get(name) < amount) {
        return false;
    }

    // An offering of another pool must not have additional kinds of resource, such as GPUs.
    large.pool.name == small.pool.name || large.resources.0.len() == small.resources.0.len()
}

/// The offering's CPUs, in ten-thousandths.
fn cpus(offering: &Offering) -> i128 {
    offering.resources.cpus().as_ten_thousandths()
}
