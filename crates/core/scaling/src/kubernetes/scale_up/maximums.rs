//! Handles a scale-up that reaches a maximum or a limit. Normally, the next plan launches another machine for a pod
//! that the scheduler leaves pending. At a limit that is impossible, so [`lacks_slack_at_limit`] detects a packing
//! without slack, and [`larger_offering_sets`] lists larger offerings (kinds of machine) for
//! [`attempts`](super::attempts) to try.

use super::existing_nodes::how_many_fit;
use super::template_nodes::TemplateNodes;
use crate::binpack::BitSet;
use crate::kubernetes::simulation::{Checkpoint, Simulation};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// Whether the scheduler might leave a pod of `specs` pending on the new machines, with no further machine allowed.
/// `first_new` is the index of the first of [`Simulation::new_machines`] to consider.
///
/// The scheduler packs pods of different sizes less tightly than planned, and may waste the room for one pod on every
/// machine but the last. For example, four machines need room for three more pods of each size.
pub(super) fn lacks_slack_at_limit(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    first_new: usize,
    specs: &BTreeSet<SpecIx>,
) -> bool {
    let machines = &sim.new_machines[first_new..];
    if machines.len() < 2 || machines.iter().all(|machine| sim.limits.remaining(machine.offering) > 0) {
        return false;
    }

    // Pods of a single size fill the machines equally well in any order.
    let requests: BTreeSet<&[i64]> = specs.iter().map(|&spec| sim.cluster.request(spec)).collect();
    if requests.len() <= 1 {
        return false;
    }

    let spare_pods_needed = machines.len() as u64 - 1;
    let has_enough_slack = requests.iter().all(|request| {
        let room = machines
            .iter()
            .map(|machine| how_many_fit(request, sim.cluster.free(machine.node)).unwrap_or(u64::MAX));
        room.fold(0, u64::saturating_add) >= spare_pods_needed
    });
    if has_enough_slack {
        return false;
    }

    // A pod that is left over is a problem only if every offering that fits it is at a limit.
    specs.iter().any(|&spec| {
        templates.fitting_offerings(sim, spec).iter().all(|offering| sim.limits.remaining(offering) == 0)
    })
}

/// Sets of offerings with an increasing minimum size. The first minimum is twice the size of the smallest machine that
/// was added since `start`. It doubles from set to set, until only the largest offerings remain. For example, if
/// the sizes are 1, 2, 3 and 8, and a machine of size 1 was added, the sets are {2, 3, 8} and {8}.
///
/// Offerings that cannot be launched, have failed recently, or are otherwise a last resort are in no set.
pub(super) fn larger_offering_sets(
    sim: &Simulation<'_>,
    templates: &TemplateNodes,
    start: &Checkpoint,
) -> Vec<BitSet> {
    let size = |offering: OfferingIx| node_size(templates, offering);
    let usable = sim.input.offering_indices().filter(|&offering| {
        let offering_info = &sim.input.offerings[offering];
        !offering_info.unavailable && !offering_info.is_last_resort() && start.limits.remaining(offering) > 0
    });
    let largest = usable.clone().map(size).max().unwrap_or(0);
    let smallest_added =
        sim.new_machines[start.new_machine_count..].iter().map(|machine| size(machine.offering)).min();
    let Some(mut minimum) = smallest_added else { return Vec::new() };

    let mut sets: Vec<BitSet> = Vec::new();
    while minimum < largest {
        minimum = minimum.saturating_mul(2).min(largest);
        sets.push(usable.clone().filter(|&offering| size(offering) >= minimum).collect());
    }
    sets.dedup();
    sets
}

/// The product of a node's free CPU and memory, so that doubling either one doubles the size.
fn node_size(templates: &TemplateNodes, offering: OfferingIx) -> i128 {
    templates.free[offering].iter().take(2).map(|&free| i128::from(free.max(1))).product()
}
