//! The keep rule for explicitly protected machines: the planner forbids their removal, they belong to a replacement in
//! progress, or their node is held, for example by an annotation.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep_reason(context: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let info = context.sim.machine(machine);
    if let Some(reason) = &info.keep {
        return Some(reason.clone());
    }
    if info.replaces_others() {
        return Some(Keep::Replacing);
    }

    let is_held = context.sim.problem.node(machine).is_some_and(|node| node.held.is_some());
    is_held.then_some(Keep::Held)
}
