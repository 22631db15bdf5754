//! The keep rule for explicitly protected machines: the planner forbids their removal, they belong to a replacement in
//! progress, or their node is held, for example by an annotation.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;

pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let info = context.sim.machine(machine);
    if let Some(reason) = &info.keep_reason {
        return Some(reason.clone());
    }
    if info.is_replacement() {
        return Some(KeepReason::Replacing);
    }

    let is_held = context.sim.input.node(machine).is_some_and(|node| node.held.is_some());
    is_held.then_some(KeepReason::Held)
}
