//! The keep rule for a machine's lifecycle stage. Only a machine that is up and has a known node can be drained, not
//! one that is starting, draining or terminating.

use super::Facts;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::{Keep, Problem};
use alloc::string::ToString;

pub(super) fn keep_reason(context: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let input = context.sim.problem;
    let info = &input.machines[machine];
    match info.stage {
        Stage::Up if info.node.is_none() => Some(Keep::Unseen),
        Stage::Up => None,
        stage if stage.is_coming() => Some(explain_still_starting(input, machine).unwrap_or(Keep::Coming)),
        _ => Some(Keep::Leaving),
    }
}

/// Why a machine still counts as starting although its node has registered. `None` if it has no node, or the node shows
/// no reason.
fn explain_still_starting(input: &Problem<'_>, machine: MachineIx) -> Option<Keep> {
    let node = input.node(machine)?;
    let info = &input.machines[machine];
    if !node.ready {
        return Some(Keep::NodeNotReady { node: info.name.clone() });
    }

    // A taint that the offering's template lacks is expected to be removed while the node starts.
    let taint = node.taints.iter().find(|taint| {
        info.offering.is_some_and(|offering| !input.offerings[offering].template.taints.contains(taint))
    })?;

    // Kubernetes removes the taint for a node condition a few seconds after the condition has ended.
    if taint.is_of_a_condition() {
        return Some(Keep::NodeNotReady { node: info.name.clone() });
    }
    Some(Keep::NodeTainted { node: info.name.clone(), taint: taint.to_string().into() })
}
