//! The rule that keeps a machine from scale-down because of its lifecycle stage. Only a running machine with a known
//! node can be drained, not one that is starting, draining or terminating.

use super::RuleContext;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::types::{KeepReason, ScalingInput};
use alloc::string::ToString;

pub(super) fn keep_reason(context: &RuleContext<'_, '_>, machine: MachineIx) -> Option<KeepReason> {
    let input = context.sim.input;
    let machine_info = &input.machines[machine];
    match machine_info.stage {
        Stage::Running if machine_info.node.is_none() => Some(KeepReason::NotObserved),
        Stage::Running => None,
        stage if stage.is_starting() => {
            Some(explain_still_starting(input, machine).unwrap_or(KeepReason::Starting))
        }
        _ => Some(KeepReason::BeingRemoved),
    }
}

/// Why a machine still counts as starting although its node has registered. `None` if it has no node, or the node shows
/// no reason.
fn explain_still_starting(input: &ScalingInput<'_>, machine: MachineIx) -> Option<KeepReason> {
    let node = input.node(machine)?;
    let machine_info = &input.machines[machine];
    if !node.ready {
        return Some(KeepReason::NodeNotReady { node: machine_info.name.clone() });
    }

    // The template describes a node of this kind once it has started. Any taint that it lacks is expected to be removed
    // while the node starts.
    let taint = node.taints.iter().find(|taint| {
        machine_info
            .offering
            .is_some_and(|offering| !input.offerings[offering].template.taints.contains(taint))
    })?;

    // Kubernetes removes the taint for a node condition a few seconds after the condition has ended.
    if taint.is_node_condition() {
        return Some(KeepReason::NodeNotReady { node: machine_info.name.clone() });
    }
    Some(KeepReason::NodeTainted { node: machine_info.name.clone(), taint: taint.to_string().into() })
}
