//! The rule that keeps scale-down away from nodes that Ostler does not manage. A machine is managed if it belongs to an
//! offering, which is one kind of machine of one of Ostler's pools.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;

pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let input = context.sim.input;
    let is_managed =
        input.machines[machine].offering.is_some_and(|offering| offering.0 < input.offerings.len());
    if is_managed { None } else { Some(KeepReason::Unmanaged) }
}
