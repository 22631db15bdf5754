//! The planner, an annotation or a replacement in progress keeps the machine.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let record = facts.sim.machine(machine);
    if let Some(keep) = &record.keep {
        return Some(keep.clone());
    }
    if record.replaces_others() {
        return Some(Keep::Replacing);
    }
    facts.sim.problem.node(machine).is_some_and(|node| node.held.is_some()).then_some(Keep::Held)
}
