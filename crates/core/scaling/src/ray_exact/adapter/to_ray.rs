//! Converts the input of Ostler's Ray policies to the input of [`ray_exact`](crate::ray_exact), which is in Ray's own
//! terms. An offering (a kind of machine) becomes a node type, a machine an instance, and all `request_resources` calls
//! one constraint.

use crate::fleet::Stage;
use crate::ray::types::{Machine, OfferingState, ScalingInput};
use crate::ray_exact as ray;
use alloc::collections::BTreeMap;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use ostler_model::{
    Gang, Labels, Millis, NodeKind, Operator, Quantity, Resources, Selector, Shape, Strategy, Task, Term,
};

/// The current time of every decision, in seconds. Only durations matter, so the value is arbitrary. It is large so
/// that the start times of timers, which are computed by subtracting from it, stay positive.
const NOW_S: f64 = 1e9;

/// For each placement group, the label that Ray puts on the nodes of its bundles. Ray's input borrows these strings.
pub(crate) struct GangLabels(Vec<String>);

impl GangLabels {
    pub(crate) fn new(input: &ScalingInput) -> Self {
        Self(input.gangs.iter().map(|gang| alloc::format!("_PG_{}", gang.id)).collect())
    }
}

/// Converts the input. Offerings, machines, tasks and gangs (placement groups) keep their indices.
pub(crate) fn to_ray_input<'a>(input: &'a ScalingInput, gang_labels: &'a GangLabels) -> ray::Input<'a> {
    ray::Input {
        node_types: input.offerings.iter().map(to_node_type).collect(),
        head_node_type: input.head_offering.as_ref().map_or("", |id| id.as_str()),
        max_nodes: input.max_machines,
        idle_timeout_s: input.idle_timeout.map(to_seconds),
        pending_idle: input
            .pending_idle_timeout
            .map(|timeout| ray::PendingIdle { timeout_s: to_seconds(timeout), now_s: NOW_S }),
        disable_launch_config_check: !input.replace_outdated,
        // Ray does not know the launch configuration of a starting machine. With the check for outdated machines, it
        // would terminate and relaunch each one forever. Ostler does know it.
        knows_launch_config: true,
        conserve_gpu_nodes: input.conserve_gpu,
        instances: input.machines.iter().map(|machine| to_instance(input, machine)).collect(),
        requests: input.tasks.iter().map(task_to_request).collect(),
        gangs: input.gangs.iter().zip(&gang_labels.0).map(|(gang, label)| to_gang(gang, label)).collect(),
        constraint: input
            .explicit_requests
            .iter()
            .flat_map(|request| request.tasks.iter().map(task_to_request))
            .collect(),
        availabilities: scores_by_node_type(input, |state| state.availability),
        recoverable_availabilities: scores_by_node_type(input, |state| state.recoverable_availability),
    }
}

/// Builds Ray's timers for unneeded starting machines. All starting machines of an offering get the offering's timer.
#[allow(clippy::float_arithmetic, reason = "Ray counts in float seconds")]
pub(super) fn to_ray_memory(input: &ScalingInput) -> ray::Memory {
    let mut unneeded_since_s = BTreeMap::new();
    for state in &input.offerings {
        let Some(unneeded_for) = state.unneeded_launches_for else { continue };
        let starting_count = input
            .machines
            .iter()
            .filter(|machine| machine.offering == state.offering.id && machine.stage.is_starting())
            .count();
        let timers = alloc::vec![NOW_S - to_seconds(unneeded_for); starting_count];
        unneeded_since_s.insert(state.offering.id.to_string(), timers);
    }
    ray::Memory { unneeded_since_s }
}

fn scores_by_node_type(input: &ScalingInput, score: fn(&OfferingState) -> Quantity) -> Vec<(&str, f64)> {
    input.offerings.iter().map(|state| (state.offering.id.as_str(), score(state).to_f64())).collect()
}

fn to_node_type(state: &OfferingState) -> ray::NodeType<'_> {
    let offering = &state.offering;
    ray::NodeType {
        name: offering.id.as_str(),
        resources: to_amounts(&offering.resources),
        labels: to_label_pairs(&offering.labels),
        min_workers: offering.min.into(),
        max_workers: offering.max.into(),
        idle_timeout_s: offering.pool.idle_timeout.map(to_seconds),
        priority: offering.pool.priority.into(),
        launch_config_hash: &offering.launch_hash,
    }
}

fn to_instance<'a>(input: &'a ScalingInput, machine: &'a Machine) -> ray::Instance<'a> {
    // The input only says whether a machine is outdated. So it gets its offering's hash, or one that matches none.
    let current_hash = input
        .offerings
        .iter()
        .find(|state| state.offering.id == machine.offering)
        .map_or("", |state| state.offering.launch_hash.as_str());

    ray::Instance {
        node_type: machine.offering.as_str(),
        status: to_instance_status(machine.stage),
        kind: if machine.kind == NodeKind::Head { ray::NodeKind::Head } else { ray::NodeKind::Worker },
        launch_config_hash: if machine.outdated { "outdated" } else { current_hash },
        has_ray_node_id: machine.node.is_some(),
        node: machine.node.as_ref().map(|node| ray::Node {
            idle_ms: i64::try_from(node.idle.0).unwrap_or(i64::MAX),
            total: to_amounts(&node.total),
            available: to_amounts(&node.available),
            labels: to_label_pairs(&node.labels),
            // `labels` already includes the dynamic ones.
            dynamic_labels: Vec::new(),
        }),
    }
}

const fn to_instance_status(stage: Stage) -> ray::InstanceStatus {
    match stage {
        Stage::Queued => ray::InstanceStatus::Queued,
        Stage::Requested => ray::InstanceStatus::Requested,
        Stage::Allocated => ray::InstanceStatus::Allocated,
        Stage::Installing | Stage::Settling => ray::InstanceStatus::Installing,
        Stage::Running => ray::InstanceStatus::Running,
        Stage::DrainRequested => ray::InstanceStatus::StopRequested,
        Stage::Draining | Stage::Terminating => ray::InstanceStatus::Other,
    }
}

fn task_to_request(task: &Task) -> ray::Request<'_> {
    to_request(&task.shape, task.count, Vec::new())
}

fn to_gang<'a>(gang: &'a Gang, label: &'a str) -> ray::Gang<'a> {
    // Ray's autoscaler knows only the strict strategies. The label's key identifies the group, and its value is empty.
    let constraints = match gang.strategy {
        Strategy::StrictPack => alloc::vec![ray::PlacementConstraint::Affinity(label, "")],
        Strategy::StrictSpread => alloc::vec![ray::PlacementConstraint::AntiAffinity(label, "")],
        Strategy::Pack | Strategy::Spread => Vec::new(),
    };
    let bundles =
        gang.bundles.iter().map(|bundle| to_request(&bundle.shape, bundle.count, constraints.clone()));

    // Ray sorts gangs by the bundles in a legacy field of its message, so treat that field as filled.
    ray::Gang { bundles: bundles.collect(), in_requests_field: true }
}

fn to_request<'a>(
    shape: &'a Shape,
    count: u64,
    placement: Vec<ray::PlacementConstraint<'a>>,
) -> ray::Request<'a> {
    ray::Request {
        resources: to_amounts(&shape.resources),
        count,
        selectors: shape.selectors.iter().map(to_selector).collect(),
        placement,
    }
}

fn to_selector(selector: &Selector) -> ray::Selector<'_> {
    selector.0.iter().map(to_label_constraint).collect()
}

fn to_label_constraint(term: &Term) -> ray::LabelConstraint<'_> {
    ray::LabelConstraint {
        key: &term.key,
        operator: match term.operator {
            Operator::In => ray::Operator::In,
            Operator::NotIn => ray::Operator::NotIn,
        },
        values: term.values.iter().map(|value| &**value).collect(),
    }
}

fn to_amounts(resources: &Resources) -> ray::Amounts<'_> {
    resources.iter().map(|(name, amount)| (&**name, amount.to_f64())).collect()
}

fn to_label_pairs(labels: &Labels) -> Vec<(&str, &str)> {
    labels.iter().map(|(key, value)| (&**key, &**value)).collect()
}

#[allow(clippy::float_arithmetic, reason = "Ray counts in float seconds")]
pub(super) fn to_seconds(duration: Millis) -> f64 {
    duration.0 as f64 / 1000.0
}
