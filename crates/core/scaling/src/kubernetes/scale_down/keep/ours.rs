//! Only machines of our offerings go.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let problem = facts.sim.problem;
    let offering =
        problem.machines[machine].offering.filter(|&offering| offering.0 < problem.offerings.len());
    offering.is_none().then_some(Keep::NotOurs)
}
