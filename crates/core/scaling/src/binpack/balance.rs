//! Spreads new machines evenly over interchangeable types, such as one instance type in several zones. Existing
//! machines count too, so the types with the fewest machines get the new ones.
//!
//! A [`Batch`] is a number of machines of one type with the same *load*, which is the set of requests on each machine.

use super::packer::Packer;
use super::{Batch, Load, Packing};
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// Reassigns the machines of `packing` among interchangeable types. The loads and the total price do not change.
pub(super) fn spread_over_types(packer: &Packer<'_>, limits: &mut LaunchLimits, packing: &mut Packing) {
    if packer.types.iter().all(|machine_type| machine_type.interchangeable.len() < 2) {
        return;
    }

    // Count the machines that will not move: the existing ones, and new ones of a type without alternatives. Release
    // the movable ones from the limits, because they are reserved again below.
    let (mut movable, fixed): (Vec<Batch>, Vec<Batch>) = core::mem::take(&mut packing.batches)
        .into_iter()
        .partition(|batch| packer.types[batch.machine_type].interchangeable.len() > 1);
    let mut machine_counts: Vec<u64> =
        packer.input.machine_types.iter().map(|machine_type| machine_type.existing).collect();
    for batch in &fixed {
        machine_counts[batch.machine_type] += batch.count;
    }
    movable.sort_by(|a, b| (&a.load, a.machine_type).cmp(&(&b.load, b.machine_type)));
    for batch in &movable {
        limits.release(batch.machine_type, batch.count);
    }

    let mut reassigned: BTreeMap<(OfferingIx, Load), u64> = BTreeMap::new();
    for batch in movable {
        let mut remaining = batch.count;
        while remaining > 0 {
            // A type qualifies if it is below its limits, and needs no more of a limit on CPUs, memory or cost than
            // the original type.
            let mut candidates = packer.types[batch.machine_type].interchangeable.to_vec();
            candidates.retain(|&type_ix| {
                limits.remaining(type_ix) > 0 && limits.weighs_no_more(type_ix, batch.machine_type)
            });
            candidates.sort_by_key(|&type_ix| (machine_counts[type_ix], type_ix));
            // The original type is the fallback, because the batch already fitted within the launch limits on that
            // type.
            let least_used = candidates.first().copied().unwrap_or(batch.machine_type);

            // Catch up with the next least used type in one step. After that, the types take turns. For example, if
            // two types have 1 and 4 machines, the first gets 3 at once, and then each gets one at a time.
            let gap = candidates
                .get(1)
                .map_or(remaining, |&next| machine_counts[next] - machine_counts[least_used]);
            let wanted = gap.clamp(1, remaining);
            // The fallback may be at its limit, and must still take a machine for the loop to end.
            let allowed = limits.remaining(least_used).max(1);
            let count = wanted.min(allowed);
            limits.reserve(least_used, count);
            machine_counts[least_used] += count;
            remaining -= count;
            *reassigned.entry((least_used, batch.load.clone())).or_default() += count;
        }
    }

    packing.batches = fixed;
    for ((type_ix, load), count) in reassigned {
        packing.batches.push(Batch { machine_type: type_ix, count, load });
    }
}
