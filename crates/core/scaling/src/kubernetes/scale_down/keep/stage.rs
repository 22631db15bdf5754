//! What is on its way in or out is no candidate for a drain.

use super::Facts;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::{Keep, Problem};
use alloc::string::ToString;

pub(super) fn keep(facts: &Facts<'_, '_>, machine: MachineIx) -> Option<Keep> {
    let problem = facts.sim.problem;
    match problem.machines[machine].stage {
        Stage::Up => problem.machines[machine].node.is_none().then_some(Keep::Unseen),
        stage if stage.is_coming() => Some(not_up(problem, machine).unwrap_or(Keep::Coming)),
        _ => Some(Keep::Leaving),
    }
}

/// Why the node of a machine does not count as up.
fn not_up(problem: &Problem<'_>, machine: MachineIx) -> Option<Keep> {
    let (node, record) = (problem.node(machine)?, &problem.machines[machine]);
    if !node.ready {
        return Some(Keep::NodeNotReady { node: record.name.clone() });
    }
    let taint = node.taints.iter().find(|taint| {
        record.offering.is_some_and(|offering| !problem.offerings[offering].template.taints.contains(taint))
    })?;
    if taint.is_of_a_condition() {
        return Some(Keep::NodeNotReady { node: record.name.clone() });
    }
    Some(Keep::NodeTainted { node: record.name.clone(), taint: taint.to_string().into() })
}
