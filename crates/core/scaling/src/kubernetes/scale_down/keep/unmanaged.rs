//! The keep rule for nodes that Ostler does not manage. Scale-down removes only machines of Ostler's own offerings.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep_reason(context: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let input = context.sim.problem;
    let is_managed =
        input.machines[machine].offering.is_some_and(|offering| offering.0 < input.offerings.len());
    if is_managed { None } else { Some(Keep::NotOurs) }
}
