//! Nodes whose free room does not count for `headroom: auto`. One Job after the other would start in that room and keep
//! the node, which costs more than spare nodes do.

use super::probe::Probes;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::scale_down::keep::{Facts, Sizes};
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::worth::Worth;
use alloc::collections::BTreeSet;
use ostler_model::SpecIx;

/// The machines that only their pods keep, and that waste more than a spare node for each of these places would cost.
/// A place is a spec and a count.
pub(super) fn dearer_machines(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    places: impl Iterator<Item = (SpecIx, u64)>,
) -> BTreeSet<MachineIx> {
    let problem = sim.problem;
    let cost = |(spec, count): (SpecIx, u64)| {
        let prices = probes.holds(sim, spec).iter().map(|offering| problem.offerings[offering].price.0).min();
        prices.unwrap_or(0).saturating_mul(count)
    };
    let spares = places.map(cost).fold(0, u64::saturating_add);
    if spares == 0 || !problem.policy.close || !problem.policy.scale_down {
        return BTreeSet::new();
    }
    let worth = Worth::of(sim, probes);
    let (facts, sizes) = (Facts::of(sim, BTreeSet::new()), Sizes::of(sim));
    let is_dearer = |&machine: &MachineIx| {
        let (record, keep) =
            (sim.machine(machine), facts.keep(machine).or_else(|| facts.passing_blocker(machine)));
        let is_above_minimum = record.offering.is_some_and(|offering| sizes.keep_coming(offering).is_none());
        matches!(keep, Some(Keep::Blocked { .. }))
            && is_above_minimum
            && worth.of_overpriced(sim, machine).is_some_and(|worth| record.price.0 - worth > spares)
    };
    problem.each_machine().filter(is_dearer).collect()
}
