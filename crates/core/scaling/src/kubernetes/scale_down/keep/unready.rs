//! The keep rule for NotReady nodes while too many nodes are NotReady at once. The cause is then probably the network
//! and not the nodes, so none of them is removed.

use super::Facts;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;

pub(super) fn keep_reason(context: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let is_unready = context.sim.problem.node(machine).is_some_and(|node| !node.ready);
    (is_unready && context.sim.too_many_unready).then_some(Keep::TooManyUnready)
}
