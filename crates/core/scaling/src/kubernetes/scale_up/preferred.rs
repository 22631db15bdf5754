//! Opens packed machines. Among offerings that are alike, the preferences of the pods on each machine choose.

use super::existing_nodes::{self, MergedGroup, has_room};
use super::pending::PendingGroup;
use crate::binpack::{self, Batch, Kind};
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, SpecIx};

pub(super) fn open(
    sim: &mut Simulation<'_>,
    batches: &[Batch],
    kinds: &[Kind],
    merged: &[MergedGroup],
    pending: &mut [PendingGroup],
    cause: LaunchCause,
) {
    // All machines count from the start, so that none takes the place of a later one.
    let mut supply = sim.supply.clone();
    batches.iter().for_each(|batch| supply.take(batch.kind, batch.count));
    let choosy = pending.iter().any(|group| sim.ledger.has_preferences(group.spec));
    for batch in batches {
        let others = if choosy { alternatives(batch, kinds, merged) } else { Vec::new() };
        for _ in 0..batch.count {
            let mut offering = batch.kind;
            if !others.is_empty() {
                let pods = next_pods(batch, merged, pending);
                let dislike = |&offering: &OfferingIx| {
                    sim.ledger.dislike(&pods, &sim.problem.offerings[offering].template)
                };
                supply.give_back(offering, 1);
                let open = others.iter().copied().filter(|&other| supply.left(other) > 0);
                offering = core::iter::once(offering).chain(open).min_by_key(dislike).unwrap_or(offering);
                supply.take(offering, 1);
            }
            let node = sim.open(offering, cause);
            for &(group, count) in &batch.holds {
                existing_nodes::seat(sim, &merged[group], pending, node, count);
            }
        }
    }
}

/// Other offerings whose machines hold the same pods at the same price.
fn alternatives(batch: &Batch, kinds: &[Kind], merged: &[MergedGroup]) -> Vec<OfferingIx> {
    let own = &kinds[batch.kind];
    let mut load = alloc::vec![0; own.has.len()];
    for &(group, count) in &batch.holds {
        load.iter_mut().zip(&merged[group].group.ask).for_each(|(sum, ask)| *sum += ask * count as i64);
    }
    let will_do = |&offering: &OfferingIx| {
        let other = &kinds[offering];
        binpack::are_alike(own, other)
            && has_room(&load, &other.has)
            && batch.holds.iter().all(|&(group, _)| merged[group].group.kinds.has(offering))
    };
    OfferingIx::all(kinds.len()).filter(|&offering| offering != batch.kind).filter(will_do).collect()
}

/// The specs that the next machine of the batch gets, and how many of each.
fn next_pods(batch: &Batch, merged: &[MergedGroup], pending: &[PendingGroup]) -> Vec<(SpecIx, u64)> {
    let mut pods = Vec::new();
    for &(group, mut count) in &batch.holds {
        for member in merged[group].members.iter().map(|&n| &pending[n]) {
            let taken = count.min(member.left());
            pods.extend((taken > 0).then_some((member.spec, taken)));
            count -= taken;
        }
    }
    pods
}
