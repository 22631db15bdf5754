//! The rule that keeps explicitly protected machines from scale-down.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;

/// Keeps a machine if the planner forbids its removal, if it was launched to replace machines that have not been
/// removed yet, or if its node is protected.
pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let machine_info = context.sim.machine(machine);
    if let Some(reason) = &machine_info.keep_reason {
        return Some(reason.clone());
    }
    if machine_info.is_replacement() {
        return Some(KeepReason::IsReplacement);
    }

    // A node is protected if it has an annotation that forbids its removal, the taint of another autoscaler, or a pod
    // that Ostler cannot parse.
    let is_protected = context.sim.input.node(machine).is_some_and(|node| node.protection_reason.is_some());
    is_protected.then_some(KeepReason::Protected)
}
