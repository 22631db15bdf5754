//! Converts a decision of [`ray_exact`](crate::ray_exact), which is in Ray's own terms, to the [`Decision`] that the
//! planner expects. Ray gives no cause for a launch and no reason for keeping a node, so this module derives both from
//! where Ray placed the demand.
//!
//! Ostler calls a node type an *offering*, a placement group a *gang*, and Ray's cluster resource constraint
//! (`request_resources`) an *explicit request*.

use super::explain::reasons_by_offering;
use super::to_ray::to_seconds;
use crate::decision::{Launch, Removal};
use crate::fleet::{MachineIx, Stage};
use crate::ray::types::{Decision, Fault, FaultKind, KeepReason, Machine, ScalingInput, Unplaced};
use crate::ray_exact as ray;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, NodeKind, OfferingIx, RemovalCause, Shape};

/// Converts the decision. `memory` is what Ray's scheduler returned with it: the timers of unneeded starting machines.
pub(super) fn from_ray_decision(
    input: &ScalingInput,
    ray_input: &ray::Input<'_>,
    ray_decision: &ray::Decision,
    memory: &ray::Memory,
) -> Decision {
    let removals = removals(input, ray_decision);
    let mut decision = Decision {
        launches: launches(ray_decision),
        kept: keep_reasons(input, ray_input, ray_decision, &removals),
        removals,
        // The offerings with starting machines that nothing needs.
        offerings_with_unneeded_launches: input
            .offerings
            .iter()
            .map(|state| &state.offering.id)
            .filter(|id| memory.unneeded_since_s.get(id.as_str()).is_some_and(|timers| !timers.is_empty()))
            .cloned()
            .collect(),
        faults: ray_decision.faults.iter().map(|fault| convert_fault(input, fault)).collect(),
        ..Decision::default()
    };
    add_unplaced(input, ray_decision, &mut decision);
    decision
}

/// Adds the infeasible demand to `decision`. A gang or a constraint is explained by its first request.
fn add_unplaced(input: &ScalingInput, ray_decision: &ray::Decision, decision: &mut Decision) {
    let mut launch_counts = alloc::vec![0; input.offerings.len()];
    for launch in &ray_decision.launches {
        launch_counts[launch.node_type] += launch.count;
    }
    let unplaced = |index: usize, count: u64, shape: Option<&Shape>| Unplaced {
        index,
        count,
        reasons: shape.map(|shape| reasons_by_offering(input, &launch_counts, shape)).unwrap_or_default(),
    };

    for infeasible in &ray_decision.infeasible_requests {
        let shape = input.tasks.get(infeasible.request).map(|task| &task.shape);
        decision.unplaced_tasks.push(unplaced(infeasible.request, infeasible.count, shape));
    }
    for &index in &ray_decision.infeasible_gangs {
        let shape = input.gangs.get(index).and_then(|gang| gang.bundles.first()).map(|bundle| &bundle.shape);
        decision.unplaced_gangs.push(unplaced(index, 1, shape));
    }
    if ray_decision.infeasible_constraint {
        let shape =
            input.explicit_requests.first().and_then(|request| request.tasks.first()).map(|task| &task.shape);
        // Ray merges all explicit requests into one constraint, which is reported as the first of them.
        let first_request = 0;
        decision.unmet_explicit_requests.push(unplaced(first_request, 1, shape));
    }
}

/// Ray's launches by offering and cause. A new node's cause is the first demand that it received. A node that received
/// none was launched for `min_workers`.
fn launches(ray_decision: &ray::Decision) -> Vec<Launch> {
    // By the number of each new node that received demand: its offering's index, and its cause.
    let mut causes_by_node: BTreeMap<usize, (usize, LaunchCause)> = BTreeMap::new();
    for placed in &ray_decision.placed {
        if let ray::NodeRef::New(node, offering) = placed.node {
            let cause = match placed.demand {
                ray::Demand::Request(_) => LaunchCause::Demand,
                ray::Demand::Gang(_) => LaunchCause::Gang,
                ray::Demand::Constraint(_) => LaunchCause::ExplicitRequest,
            };
            causes_by_node.entry(node).or_insert((offering, cause));
        }
    }

    // Count every launch toward the minimum at first, and then move those with demand to their cause.
    let mut counts: BTreeMap<(usize, LaunchCause), u64> = BTreeMap::new();
    for launch in &ray_decision.launches {
        counts.insert((launch.node_type, LaunchCause::Min), launch.count);
    }
    for (offering, cause) in causes_by_node.into_values() {
        // Ray can place demand on a new node that it also terminates. Such a node is not among the launches.
        if let Some(for_minimum) = counts.get_mut(&(offering, LaunchCause::Min))
            && *for_minimum > 0
        {
            *for_minimum -= 1;
            *counts.entry((offering, cause)).or_insert(0) += 1;
        }
    }

    counts
        .into_iter()
        .filter(|&(_, count)| count > 0)
        .map(|((offering, cause), count)| Launch { offering: OfferingIx(offering), count, cause })
        .collect()
}

/// Ray's terminations of existing machines, each at most once.
fn removals(input: &ScalingInput, ray_decision: &ray::Decision) -> Vec<Removal> {
    let mut removals: Vec<Removal> = Vec::new();
    for termination in &ray_decision.terminations {
        let Some(machine) = termination.instance.map(MachineIx) else { continue };
        let cause = match termination.cause {
            ray::TerminationCause::Idle { .. }
                if termination.status == Some(ray::InstanceStatus::Running) =>
            {
                RemovalCause::Idle
            }
            // A machine that is terminated as idle, but is not running, is still starting.
            ray::TerminationCause::Idle { .. } => RemovalCause::UnneededWhileStarting,
            ray::TerminationCause::MaxNodesPerPool { .. } => RemovalCause::MaxPerPool,
            ray::TerminationCause::MaxNodes { .. } => RemovalCause::MaxTotal,
            ray::TerminationCause::Outdated => {
                let offering = &input.machines[machine].offering;
                let is_listed = input.offerings.iter().any(|state| state.offering.id == *offering);
                if is_listed { RemovalCause::Outdated } else { RemovalCause::RemovedFromConfig }
            }
        };
        if !removals.iter().any(|removal| removal.machine == machine) {
            removals.push(Removal { machine, cause });
        }
    }
    removals
}

/// For each machine that is not removed, the reason to keep it.
fn keep_reasons(
    input: &ScalingInput,
    ray_input: &ray::Input<'_>,
    ray_decision: &ray::Decision,
    removals: &[Removal],
) -> Vec<(MachineIx, KeepReason)> {
    let mut needs: BTreeMap<usize, KeepReason> = BTreeMap::new();
    for placed in &ray_decision.placed {
        if let ray::NodeRef::Instance(machine) = placed.node {
            let need = match placed.demand {
                ray::Demand::Constraint(_) => KeepReason::NeededByExplicitRequest,
                ray::Demand::Request(_) | ray::Demand::Gang(_) => KeepReason::NeededByDemand,
            };
            needs.entry(machine).or_insert(need);
        }
    }

    let removed: BTreeSet<usize> = removals.iter().map(|removal| removal.machine.0).collect();
    input
        .machines
        .iter()
        .enumerate()
        .filter(|(index, _)| !removed.contains(index))
        .map(|(index, machine)| {
            (MachineIx(index), keep_reason(ray_input, machine, needs.get(&index).copied()))
        })
        .collect()
}

/// Why Ray keeps a machine. `need` is the reason that follows from the first demand on the machine, if it has any.
fn keep_reason(ray_input: &ray::Input<'_>, machine: &Machine, need: Option<KeepReason>) -> KeepReason {
    if machine.kind == NodeKind::Head {
        return KeepReason::Head;
    }
    if matches!(machine.stage, Stage::DrainRequested | Stage::Draining | Stage::Terminating) {
        return KeepReason::ShuttingDown;
    }
    if machine.stage.is_starting() {
        return need.unwrap_or(KeepReason::Starting);
    }
    if machine.node.as_ref().is_some_and(|node| node.busy) {
        return KeepReason::Busy;
    }
    if let Some(need) = need {
        return need;
    }

    // Without a report from Ray, the machine may be busy. `Protected` also covers machines whose state is unknown.
    let Some(node) = &machine.node else { return KeepReason::Protected };

    let node_type = ray_input.node_types.iter().find(|node_type| node_type.name == machine.offering.as_str());
    match node_type.and_then(|node_type| node_type.idle_timeout_s).or(ray_input.idle_timeout_s) {
        None => KeepReason::NoTimeout,
        // Ray keeps a node beyond its timeout only for `min_workers`.
        Some(timeout_s) if to_seconds(node.idle) > timeout_s => KeepReason::Min,
        Some(_) => KeepReason::NotIdleLongEnough,
    }
}

/// Replaces the index in a fault with a name that users recognize. A fault is an entry of the input on which Ray would
/// raise an exception.
fn convert_fault(input: &ScalingInput, fault: &ray::Fault) -> Fault {
    let record = match fault.item {
        ray::InputItem::NodeType(index) => {
            input.offerings.get(index).map(|state| alloc::format!("pool {}", state.offering.id))
        }
        ray::InputItem::Instance(index) => {
            input.machines.get(index).map(|machine| machine.instance.to_string())
        }
        ray::InputItem::Demand(ray::Demand::Request(index)) => {
            input.tasks.get(index).map(|task| alloc::format!("request {}", task.shape))
        }
        ray::InputItem::Demand(ray::Demand::Gang(index)) => {
            input.gangs.get(index).map(|gang| alloc::format!("gang {}", gang.id))
        }
        ray::InputItem::Demand(ray::Demand::Constraint(index)) => {
            Some(alloc::format!("floor request {index}"))
        }
    };
    let kind = match fault.code {
        ray::FaultCode::MinAboveMax => FaultKind::MinAboveMax,
        ray::FaultCode::NodeTypeUnknown => FaultKind::UnknownPool,
        ray::FaultCode::UtilizationOutOfRange => FaultKind::AvailableAboveTotal,
        ray::FaultCode::AmountInvalid => FaultKind::NegativeAmount,
        ray::FaultCode::ConstraintsTooMany | ray::FaultCode::LabelConflict => FaultKind::Contradiction,
    };
    Fault { item_name: record.unwrap_or_default(), kind }
}
