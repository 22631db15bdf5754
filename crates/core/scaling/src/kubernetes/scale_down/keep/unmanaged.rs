//! The keep rule for nodes that Ostler does not manage. Scale-down removes only machines of Ostler's own offerings.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;

pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let input = context.sim.input;
    let is_managed =
        input.machines[machine].offering.is_some_and(|offering| offering.0 < input.offerings.len());
    if is_managed { None } else { Some(KeepReason::Unmanaged) }
}
