//! A purchase that reaches a maximum or a limit cannot be corrected by another machine.

use super::existing_nodes::how_many_fit;
use super::probe::Probes;
use crate::binpack::Bits;
use crate::kubernetes::simulation::{Checkpoint, Simulation};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// Could the scheduler leave one of these pods over on the machines that were opened from this one on, with no further machine
/// to be had? It packs different pods less tightly than planned, and may lose room for one pod on each machine but the last.
pub(super) fn is_tight(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    from: usize,
    specs: &BTreeSet<SpecIx>,
) -> bool {
    let opened = &sim.opened[from..];
    if opened.len() < 2 || opened.iter().all(|one| sim.supply.left(one.offering) > 0) {
        return false;
    }
    let requests: BTreeSet<&[i64]> = specs.iter().map(|&spec| sim.ledger.request(spec)).collect();
    let is_short = |request: &&[i64]| {
        let more =
            opened.iter().map(|one| how_many_fit(request, sim.ledger.free(one.node)).unwrap_or(u64::MAX));
        more.fold(1, u64::saturating_add) < opened.len() as u64
    };
    requests.len() > 1
        && requests.iter().any(is_short)
        && specs
            .iter()
            .any(|&spec| probes.holds(sim, spec).iter().all(|offering| sim.supply.left(offering) == 0))
}

/// Sets of offerings in which the smallest machine doubles, from the smallest that was opened since `start` to the largest.
pub(super) fn ever_larger(sim: &Simulation<'_>, probes: &Probes, start: &Checkpoint) -> Vec<Bits> {
    // The size is the product of CPU and memory, so that more of either makes a step.
    let size = |offering: OfferingIx| {
        probes.free[offering].iter().take(2).map(|&has| i128::from(has.max(1))).product::<i128>()
    };
    let is_sound = |&offering: &OfferingIx| {
        let option = &sim.problem.offerings[offering];
        !option.unavailable && !option.is_last_resort() && start.supply.left(offering) > 0
    };
    let offerings = || sim.problem.each_offering().filter(is_sound);
    let largest = offerings().map(size).max().unwrap_or(0);
    let bought = sim.opened[start.opened..].iter().map(|one| size(one.offering)).min();
    let double = |&size: &i128| (size < largest).then(|| size.saturating_mul(2).min(largest));
    let smallest = core::iter::successors(bought, double).skip(1);
    let mut sets: Vec<Bits> = smallest
        .map(|smallest| offerings().filter(|&offering| size(offering) >= smallest).collect())
        .collect();
    sets.dedup();
    sets
}
