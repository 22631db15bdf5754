//! Switches each machine of a packing to the cheapest type that holds its *load*, the requests that were assigned to
//! it. This mostly helps the last machines, which the greedy step leaves partly empty.
//!
//! A batch is a number of machines with the same type and load, and a group is a number of equal requests. Machine
//! types are packed in tiers of preference, and only the types of the current tier are *active*.

use super::Packing;
use super::packer::Packer;
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// Replaces machines with cheaper ones of the active types, as far as the limits allow. The loads do not change.
pub(super) fn use_cheapest_types(packer: &Packer<'_>, limits: &mut LaunchLimits, packing: &mut Packing) {
    let by_price = packer.active_types_by_price();
    let mut index = 0;
    while index < packing.batches.len() {
        let batch = &packing.batches[index];
        let current = &packer.types[batch.machine_type];
        // A machine of an inactive type was added in an earlier tier, which is preferred at any price.
        if !current.is_active {
            index += 1;
            continue;
        }

        let requested = total_request(packer, &batch.load);
        let mut cheaper_types =
            by_price.iter().copied().take_while(|&type_ix| packer.types[type_ix].price < current.price);
        let cheaper = cheaper_types.find(|&type_ix| {
            limits.remaining(type_ix) > 0 && holds_load(packer, type_ix, &batch.load, &requested)
        });
        let Some(cheaper) = cheaper else {
            index += 1;
            continue;
        };

        let mut switched = batch.clone();
        switched.machine_type = cheaper;
        switched.count = batch.count.min(limits.remaining(cheaper));
        limits.release(batch.machine_type, switched.count);
        limits.reserve(cheaper, switched.count);
        if switched.count == batch.count {
            packing.batches[index] = switched;
            index += 1;
        } else {
            // The cheaper type has reached its limit, so the rest of the batch is examined again.
            packing.batches[index].count -= switched.count;
            packing.batches.push(switched);
        }
    }
}

/// Whether a machine type accepts every group of a load, and has room for its total request.
fn holds_load(packer: &Packer<'_>, type_ix: OfferingIx, load: &[(usize, u64)], requested: &[i64]) -> bool {
    let machine_type = &packer.types[type_ix];
    requested.iter().zip(&machine_type.capacity).all(|(requested, capacity)| requested <= capacity)
        && load.iter().all(|&(group, _)| machine_type.accepts(group))
}

/// The sum of all requests in a load, by resource.
fn total_request(packer: &Packer<'_>, load: &[(usize, u64)]) -> Vec<i64> {
    let mut total = alloc::vec![0_i64; packer.resource_count];
    for &(group, count) in load {
        for (total, request) in total.iter_mut().zip(packer.request(group)) {
            *total += request * count as i64;
        }
    }
    total
}
