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

/// Adds every machine of `batches` to the simulation, and places pods from `groups` on it.
///
/// - A batch is `count` identical machines. Its `machine_type` is the index of their offering, and its `load` lists the
///   pods of each machine as (index into `merged_groups`, number of pods).
/// - A merged group combines the pending `groups` that the bin packer cannot tell apart.
/// - `offerings` describes each offering as the bin packer sees it.
pub(super) fn add_machines(
    sim: &mut Simulation<'_>,
    batches: &[Batch],
    offerings: &[MachineType],
    merged_groups: &[MergedGroup],
    groups: &mut [PendingGroup],
    cause: LaunchCause,
) {
    // Count all machines against the limits first, so that switching one to a preferred offering cannot take the quota
    // that a later machine needs.
    let mut limits = sim.limits.clone();
    for batch in batches {
        limits.reserve(batch.machine_type, batch.count);
    }

    let has_preferences = groups.iter().any(|group| sim.cluster.has_preferences(group.spec));
    for batch in batches {
        let alternatives =
            if has_preferences { equivalent_offerings(batch, offerings, merged_groups) } else { Vec::new() };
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

/// The other offerings whose machines can run the batch's pods, and have the same price, the same pool priority and
/// nearly the same size.
fn equivalent_offerings(
    batch: &Batch,
    offerings: &[MachineType],
    merged_groups: &[MergedGroup],
) -> Vec<OfferingIx> {
    let original = &offerings[batch.machine_type];
    let mut total_request = alloc::vec![0; original.capacity.len()];
    for &(merged, count) in &batch.load {
        let request_per_pod = &merged_groups[merged].requests.request;
        for (total, amount) in total_request.iter_mut().zip(request_per_pod) {
            *total += amount * count as i64;
        }
    }

    let mut equivalent = Vec::new();
    for (offering, other) in OfferingIx::enumerate(offerings) {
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

/// The pods that the next machine of the batch will get, as pairs of a pod spec and a count.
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
