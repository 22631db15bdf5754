//! Finds records that are wrong. Each is corrected or ignored, and reported once.

use super::bounds::Standing;
use super::problem::{Fault, FaultKind, Machine, Up};
use super::world::World;
use crate::fleet::Stage;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{Bundle, Quantity, Resources};

pub(super) fn faults(world: &World<'_>, standing: &Standing) -> Vec<Fault> {
    let mut out = Vec::new();
    for (n, machine) in world.problem.machines.iter().enumerate() {
        of_machine(machine, world.is_configured(n), &mut out);
    }
    if standing.short {
        // The last offering of the configuration with a minimum is the one that comes off worst.
        let last = world.problem.offerings.iter().rfind(|option| option.offering.min > 0);
        let last = last.map_or_else(Default::default, |option| option.offering.id.to_string());
        out.push(Fault { record: last, kind: FaultKind::MinAboveMax });
    }
    of_demand(world, &mut out);
    out
}

fn of_machine(machine: &Machine, known: bool, out: &mut Vec<Fault>) {
    let mut fault = |kind| out.push(Fault { record: machine.instance.to_string(), kind });
    if matches!(machine.stage, Stage::DrainRequested | Stage::Draining | Stage::Ending) {
        return;
    }
    if !known {
        fault(FaultKind::UnknownPool);
    }
    match (&machine.up, machine.stage) {
        (None, Stage::Up) => fault(FaultKind::NoNode),
        (Some(up), _) => {
            if up.available.iter().any(|(name, amount)| amount > up.total.get(name)) {
                fault(FaultKind::AvailableAboveTotal);
            }
            if is_negative(up) {
                fault(FaultKind::NegativeAmount);
            }
        }
        _ => {}
    }
}

fn is_negative(up: &Up) -> bool {
    below_zero(&up.total) || below_zero(&up.available)
}

fn below_zero(resources: &Resources) -> bool {
    resources.iter().any(|(_, amount)| amount < Quantity::ZERO)
}

fn of_demand(world: &World<'_>, out: &mut Vec<Fault>) {
    for want in world.problem.wants() {
        for Bundle { shape, count } in want.bundles {
            let record = || want.gang.map_or_else(|| shape.to_string(), |gang| gang.id.to_string());
            let negative = below_zero(&shape.resources).then_some(FaultKind::NegativeAmount);
            let kinds = negative.into_iter().chain((*count == 0).then_some(FaultKind::Empty));
            out.extend(kinds.map(|kind| Fault { record: record(), kind }));
        }
        let empty = want.gang.filter(|gang| gang.bundles.is_empty());
        out.extend(empty.map(|gang| Fault { record: gang.id.to_string(), kind: FaultKind::Empty }));
    }
}
