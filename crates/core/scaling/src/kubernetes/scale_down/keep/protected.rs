//! The rule that keeps explicitly protected machines from scale-down.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;
use ostler_model::RemovalCause;

/// Keeps a machine if the planner forbids its removal, if it was launched to replace machines that have not been
/// removed yet, or if its node is protected.
pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let machine_info = context.sim.machine(machine);
    if let Some(reason) = &machine_info.keep_reason {
        return Some(reason.clone());
    }
    // A replacement can last for hours, so a new machine that has broken is repaired without waiting for its end.
    let is_working =
        machine_info.forced_replacement != Some(RemovalCause::Broken) && machine_info.unready_since.is_none();
    if machine_info.is_replacement() && is_working {
        return Some(KeepReason::IsReplacement);
    }

    // A node is protected if it has an annotation that forbids its removal, the taint of another autoscaler, or a pod
    // that Ostler cannot parse.
    let is_protected = context.sim.input.node(machine).is_some_and(|node| node.protection_reason.is_some());
    is_protected.then_some(KeepReason::Protected)
}
