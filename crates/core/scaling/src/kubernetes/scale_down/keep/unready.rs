//! The rule that keeps NotReady nodes from scale-down while too many nodes are NotReady at once. The cause is then
//! probably the network and not the nodes, so none of them is removed.

use super::RuleContext;
use crate::fleet::MachineIx;
use crate::kubernetes::types::KeepReason;

pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let is_unready = context.sim.input.node(machine).is_some_and(|node| !node.ready);
    (is_unready && context.sim.too_many_unready).then_some(KeepReason::TooManyUnready)
}
