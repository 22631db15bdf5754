//! When too many nodes are not ready at once, none of them goes: the network is probably to blame, not the nodes.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let node = facts.sim.problem.node(machine);
    (facts.sim.too_many_unready && node.is_some_and(|node| !node.ready)).then_some(Keep::TooManyUnready)
}
