//! Adds the machines that bin packing has chosen to the simulation, and places their pods.
//!
//! Bin packing ignores preferred node affinity and soft topology spread constraints. So each machine is switched to the
//! offering (kind of machine) that its pods prefer, among those with the same price and nearly the same size, such as
//! one type in all zones.

use super::existing_nodes::{MergedGroup, has_room};
use super::pending::PendingGroup;
use crate::binpack::{self, Batch, MachineType};
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

/// Adds every machine of `batches`. A batch is a number of equal machines with the same load. A load counts pods by
/// their index in `merged_groups`, each of which combines the `groups` whose pods are equal to the bin packer.
pub(super) fn add_machines(
    sim: &mut Simulation<'_>,
    batches: &[Batch],
    types: &[MachineType],
    merged_groups: &[MergedGroup],
    groups: &mut [PendingGroup],
    cause: LaunchCause,
) {
    // Count all machines against the limits first, so that a switch cannot take the quota that a later machine needs.
    let mut limits = sim.limits.clone();
    for batch in batches {
        limits.reserve(batch.machine_type, batch.count);
    }

    let has_preferences = groups.iter().any(|group| sim.cluster.has_preferences(group.spec));
    for batch in batches {
        let alternatives =
            if has_preferences { equivalent_offerings(batch, types, merged_groups) } else { Vec::new() };
        for _ in 0..batch.count {
            let mut offering = batch.machine_type;
            if !alternatives.is_empty() {
                limits.release(offering, 1);
                let allowed = alternatives.iter().copied().filter(|&other| limits.remaining(other) > 0);
                offering = most_preferred(sim, &next_pods(batch, merged_groups, groups), offering, allowed);
                limits.reserve(offering, 1);
            }

            let node = sim.add_machine(offering, cause);
            for &(merged, count) in &batch.load {
                merged_groups[merged].place_on(sim, groups, node, count);
            }
        }
    }
}

/// The offering whose node best meets the preferences of `pods`. `original` wins a tie.
fn most_preferred(
    sim: &Simulation<'_>,
    pods: &[(SpecIx, u64)],
    original: OfferingIx,
    alternatives: impl Iterator<Item = OfferingIx>,
) -> OfferingIx {
    core::iter::once(original)
        .chain(alternatives)
        .min_by_key(|&offering| sim.cluster.preference_penalty(pods, &sim.input.offerings[offering].template))
        .unwrap_or(original)
}

/// The other offerings whose machines hold the batch's pods at the same price.
fn equivalent_offerings(
    batch: &Batch,
    types: &[MachineType],
    merged_groups: &[MergedGroup],
) -> Vec<OfferingIx> {
    let original = &types[batch.machine_type];
    let mut total_request = alloc::vec![0; original.capacity.len()];
    for &(merged, count) in &batch.load {
        for (total, request) in total_request.iter_mut().zip(&merged_groups[merged].requests.request) {
            *total += request * count as i64;
        }
    }

    let mut equivalent = Vec::new();
    for (offering, other) in OfferingIx::enumerate(types) {
        if offering != batch.machine_type
            && binpack::are_interchangeable(original, other)
            && has_room(&total_request, &other.capacity)
            && batch
                .load
                .iter()
                .all(|&(merged, _)| merged_groups[merged].requests.allowed_types.contains(offering))
        {
            equivalent.push(offering);
        }
    }
    equivalent
}

/// The pods that the next machine of the batch will get, as pairs of a spec and a count.
fn next_pods(batch: &Batch, merged_groups: &[MergedGroup], groups: &[PendingGroup]) -> Vec<(SpecIx, u64)> {
    let mut pods = Vec::new();
    for &(merged, mut count) in &batch.load {
        for &member in &merged_groups[merged].members {
            let group = &groups[member];
            let taken = count.min(group.unplaced_count());
            if taken > 0 {
                pods.push((group.spec, taken));
                count -= taken;
            }
        }
    }
    pods
}
