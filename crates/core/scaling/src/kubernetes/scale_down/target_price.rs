//! What a node would cost if Ostler launched nodes for all of the pods now. It [overspends](crate::kubernetes::overspend) the rest.

use super::parts::Parts;
use crate::fleet::MachineIx;
use crate::kubernetes::overspend::Overspend;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::worth::Worth;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// Types of one size differ by a few percent in what they leave to pods.
const SAME_SIZE_PERCENT: i64 = 95;

/// The account of each machine.
pub(super) fn accounts(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    worth: &Worth,
    parts: &Parts,
) -> Vec<Option<Overspend>> {
    let machines = sim.problem.each_machine();
    let mut target = Target { sim, probes, cheaper: BTreeMap::new() };
    let account = |machine: MachineIx| {
        // While pods come and go, free room is soon used or the node is removed, so only its type counts.
        let price = if parts.is_steady(target.sim, machine) {
            target.for_pods(worth, machine)
        } else {
            target.for_type(machine)
        };
        Overspend::of(target.sim, machine, price?)
    };
    machines.map(account).collect()
}

struct Target<'t, 'a> {
    sim: &'t mut Simulation<'a>,
    probes: &'t mut Probes,
    /// For each offering, the cheaper ones with as much CPU and memory, by price.
    cheaper: BTreeMap<OfferingIx, Vec<OfferingIx>>,
}

impl Target<'_, '_> {
    /// The worth of the machine's pods, on nodes for a load that lasts.
    fn for_pods(&mut self, worth: &Worth, machine: MachineIx) -> Option<u64> {
        let specs: Vec<SpecIx> = self.sim.specs_on(machine).collect();
        let permille =
            specs.iter().filter_map(|&spec| Some(self.probes.mix(self.sim, spec)?.lasting_permille)).max();
        Some(worth.of_machine(self.sim, machine)?.saturating_mul(permille.unwrap_or(1000)) / 1000)
    }

    /// The worth of the pods that would fill the machine. Without a mix, their shape is unknown, so they may need all of it.
    fn for_type(&mut self, machine: MachineIx) -> Option<u64> {
        let own = self.sim.machine(machine).offering?;
        let specs: Vec<SpecIx> = self.sim.specs_on(machine).collect();
        if specs.is_empty() {
            return None;
        }

        let in_a_mix = specs
            .iter()
            .filter_map(|&spec| self.probes.mix(self.sim, spec)?.worth_when_full.get(&own).copied());
        if let Some(worth) = in_a_mix.max() {
            return Some(worth);
        }

        let Self { sim, probes, cheaper } = self;
        let cheaper = cheaper.entry(own).or_insert_with(|| cheaper_at_the_same_size(sim, probes, own));
        let takes_the_pods = |&other: &OfferingIx| {
            specs.iter().all(|&spec| {
                probes.suits(sim, spec).has(other) && has_room(sim.ledger.request(spec), &probes.free[other])
            })
        };
        let best = cheaper.iter().copied().find(takes_the_pods).unwrap_or(own);
        Some(sim.problem.offerings[best].price.0)
    }
}

fn cheaper_at_the_same_size(sim: &Simulation<'_>, probes: &Probes, own: OfferingIx) -> Vec<OfferingIx> {
    let price = |offering: OfferingIx| sim.problem.offerings[offering].price;
    let cpu_and_memory = [0, 1].map(|column| probes.free[own][column] / 100 * SAME_SIZE_PERCENT);
    let is_better = |&other: &OfferingIx| {
        price(other) < price(own)
            && sim.can_launch(other)
            && sim.problem.priority(other) >= sim.problem.priority(own)
            && has_room(&cpu_and_memory, &probes.free[other][..2])
    };

    let mut cheaper: Vec<OfferingIx> = sim.problem.each_offering().filter(is_better).collect();
    cheaper.sort_by_key(|&offering| price(offering));
    cheaper
}
