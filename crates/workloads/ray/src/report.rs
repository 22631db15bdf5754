//! Converts Ostler's status to Ray's `AutoscalingState`, which `ray status` and the dashboard show.
//!
//! In Ostler's model, a `Shape` is the resources and label selectors of one request, a `Gang` is a placement group, and
//! an offering (a kind of machine of a pool) is reported as a Ray node type.

use crate::proto::autoscaler as ray;
use ostler_model::{
    Bundle, Demand, ExplicitRequest, Gang, Operator, Selector, Shape, Strategy, Task, Timestamp,
};
use ostler_workload::{FailedLaunch, PendingInstance, PendingLaunch, StatusUpdate};

/// How many bundles of a placement group are reported. Ray's message has one entry for each, so it needs a limit.
const BUNDLES_MAX: u64 = 10_000;

/// Builds the report for the GCS. The GCS drops a report whose `version` is lower than that of the previous one.
pub fn autoscaling_state(status: &StatusUpdate, version: i64) -> ray::AutoscalingState {
    let Demand { tasks, gangs, explicit_requests } = &status.infeasible;
    ray::AutoscalingState {
        last_seen_cluster_resource_state_version: status.workload_version,
        autoscaler_state_version: version,
        pending_instance_requests: status.pending_launches.iter().map(pending_launch).collect(),
        // Each shape is listed once regardless of its count, since Ray only checks whether a shape is in the list.
        infeasible_resource_requests: tasks.iter().map(|task| resource_request(&task.shape)).collect(),
        infeasible_gang_resource_requests: gangs.iter().map(gang_request).collect(),
        infeasible_cluster_resource_constraints: explicit_requests.iter().map(cluster_constraint).collect(),
        pending_instances: status.pending_instances.iter().map(pending_instance).collect(),
        failed_instance_requests: status.failed_launches.iter().map(failed_launch).collect(),
    }
}

fn unix_seconds(at: Timestamp) -> i64 {
    i64::try_from(at.0 / 1000).unwrap_or(i64::MAX)
}

fn saturating_i32(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

fn pending_launch(launch: &PendingLaunch) -> ray::PendingInstanceRequest {
    ray::PendingInstanceRequest {
        instance_type_name: launch.instance_type.clone(),
        ray_node_type_name: launch.offering.to_string(),
        count: saturating_i32(launch.count),
        request_ts: unix_seconds(launch.since),
    }
}

fn pending_instance(pending: &PendingInstance) -> ray::PendingInstance {
    ray::PendingInstance {
        instance_type_name: pending.instance_type.clone(),
        ray_node_type_name: pending.offering.to_string(),
        instance_id: pending.instance.to_string(),
        ip_address: pending.address.clone(),
        details: pending.details.clone(),
    }
}

fn failed_launch(launch: &FailedLaunch) -> ray::FailedInstanceRequest {
    ray::FailedInstanceRequest {
        instance_type_name: launch.instance_type.clone(),
        ray_node_type_name: launch.offering.to_string(),
        count: saturating_i32(launch.count),
        reason: launch.reason.clone(),
        start_ts: unix_seconds(launch.started),
        failed_ts: unix_seconds(launch.failed),
    }
}

fn resource_request(shape: &Shape) -> ray::ResourceRequest {
    ray::ResourceRequest {
        resources_bundle: shape
            .resources
            .iter()
            .map(|(name, amount)| (name.to_string(), amount.to_f64()))
            .collect(),
        placement_constraints: vec![],
        label_selectors: shape.selectors.iter().map(label_selector).collect(),
    }
}

fn label_selector(selector: &Selector) -> ray::LabelSelector {
    let constraint = |term: &ostler_model::Term| ray::LabelConstraint {
        label_key: term.key.to_string(),
        operator: match term.operator {
            Operator::In => ray::LabelOperator::In,
            Operator::NotIn => ray::LabelOperator::NotIn,
        }
        .into(),
        label_values: term.values.iter().map(ToString::to_string).collect(),
    };
    ray::LabelSelector { label_constraints: selector.0.iter().map(constraint).collect() }
}

/// Converts a placement group, with one request for each of its first [`BUNDLES_MAX`] bundles.
fn gang_request(gang: &Gang) -> ray::GangResourceRequest {
    let mut remaining = BUNDLES_MAX;
    let mut requests = Vec::new();
    for Bundle { shape, count } in &gang.bundles {
        let reported = remaining.min(*count);
        remaining -= reported;
        requests.extend((0..reported).map(|_| bundle_request(gang, shape)));
    }
    ray::GangResourceRequest { requests, details: gang.details.clone(), bundle_selectors: vec![] }
}

/// Converts one bundle. Ray expresses the strict strategies as an affinity or anti-affinity to the group's label.
fn bundle_request(gang: &Gang, shape: &Shape) -> ray::ResourceRequest {
    let label = ray::Affinity { label_name: format!("_PG_{}", gang.id), label_value: String::new() };
    let constraint = match gang.strategy {
        Strategy::StrictPack => Some(ray::PlacementConstraint { affinity: Some(label), anti_affinity: None }),
        Strategy::StrictSpread => {
            Some(ray::PlacementConstraint { affinity: None, anti_affinity: Some(label) })
        }
        Strategy::Pack | Strategy::Spread => None,
    };
    ray::ResourceRequest {
        placement_constraints: constraint.into_iter().collect(),
        ..resource_request(shape)
    }
}

/// Converts a minimum capacity that was set with `request_resources`.
fn cluster_constraint(request: &ExplicitRequest) -> ray::ClusterResourceConstraint {
    let by_count = |Task { shape, count }: &Task| ray::ResourceRequestByCount {
        request: Some(resource_request(shape)),
        count: i64::try_from(*count).unwrap_or(i64::MAX),
    };
    ray::ClusterResourceConstraint { resource_requests: request.tasks.iter().map(by_count).collect() }
}
