//! The invariant `launches_owed`: every launch is justified by observed demand, a minimum or a setting.
//!
//! The check is coarse. It verifies that demand of the launch's kind exists, but not that the amount matches.
//!
//! Each launch creates a *record*, Ostler's stored state of one machine, which has the launch's cause. `Gang` is a Ray
//! placement group, `ExplicitRequest` a `request_resources` call, `Headroom` spare capacity, and `PolarsTarget` the
//! worker count that a Polars scheduler requests. An *offering* is one kind of machine of a pool.

use crate::replay::ReplayedPlan;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::Instance;
use ostler_model::{LaunchCause, NodeId, Policy, WorkloadState};

/// Reports new records whose launch cause has no matching demand, and launches for a minimum that exceed that minimum.
/// Checks nothing if the poll of the cluster has failed, because `held_is_held` then forbids all launches. `replay`
/// holds the plan, its input (the snapshot), and the records before and after the plan.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some(state) = replay.state else { return Vec::new() };
    let policy = &replay.snapshot.policy;
    // This may scan all pods, so evaluate it only if a launch needs it.
    let has_pending_work = LazyCell::new(|| has_pending_work(replay, state));

    let mut violations = Vec::new();
    for record in replay.new_records() {
        let is_justified = match record.launch_cause() {
            // A record without a cause is for an existing machine that Ostler found, not a launch. Minimums are checked
            // below.
            None | Some(LaunchCause::Min) => true,
            Some(LaunchCause::Demand) => *has_pending_work,
            Some(LaunchCause::Gang) => !state.demand.gangs.is_empty(),
            Some(LaunchCause::ExplicitRequest) => !state.demand.explicit_requests.is_empty(),
            Some(LaunchCause::Headroom) => may_launch_headroom(policy),
            // Only Kubernetes nodes, and Ray nodes with `consolidate`, are replaced before they are removed.
            Some(LaunchCause::Replacement) => policy.kubernetes().is_some() || policy.consolidates_tasks(),
            Some(LaunchCause::PolarsTarget) => has_worker_target(replay),
        };
        if !is_justified {
            violations.push(format!("{} is for demand that nobody asked", record.id()));
        }
    }

    // One plan cannot need more launches for a minimum than the minimum itself, of either the offering or its pool.
    let launched_for_min: Vec<&Instance> =
        replay.new_records().filter(|record| record.launch_cause() == Some(LaunchCause::Min)).collect();
    for offering in &replay.snapshot.offerings {
        let count = launched_for_min.iter().filter(|record| record.offering() == &offering.id).count();
        let min = offering.min.max(offering.pool.min);
        if count as u64 > u64::from(min) {
            violations.push(format!("{count} machines of pool {} for a minimum of {min}", offering.id));
        }
    }
    violations
}

/// Whether the workload may launch spare capacity. On Kubernetes, such launches are not checked. Elsewhere, headroom
/// must be configured, and the policy must not be `ray-exact`, which reproduces Ray's own autoscaler.
fn may_launch_headroom(policy: &Policy) -> bool {
    let is_configured = policy.auto_headroom.is_some() || !policy.pool_headroom().is_empty();
    policy.kubernetes().is_some() || (is_configured && !policy.is_ray_exact())
}

/// Whether anything sets a number of Polars workers: a minimum, the scheduler's request, or the initial worker count.
fn has_worker_target(replay: &ReplayedPlan<'_>) -> bool {
    // If an offering with a minimum is unavailable, another one is launched in its place with the cause `PolarsTarget`.
    let has_min = replay.snapshot.offerings.iter().any(|offering| offering.min.max(offering.pool.min) > 0);
    let polars = &replay.snapshot.memory.polars;
    has_min || polars.target.is_some() || polars.initial_workers.is_some()
}

/// Whether any task or pod needs a node, because it is pending or because its node is about to be removed.
fn has_pending_work(replay: &ReplayedPlan<'_>, state: &WorkloadState) -> bool {
    if state.demand.tasks.iter().any(|task| task.count > 0) {
        return true;
    }

    // Collect the nodes whose provider has announced their termination. Outside of Kubernetes, one such node suffices.
    // Find the notices through the nodes, because their machines may not have records yet.
    let mut departing: BTreeSet<&NodeId> =
        state.nodes.iter().filter(|node| replay.node_has_notice(node)).map(|node| &node.id).collect();
    let Some(cluster) = &state.cluster else { return !departing.is_empty() };

    // On Kubernetes, also count the nodes that Ostler is removing, or that an operator has asked to drain.
    let to_drain = &replay.snapshot.memory.overrides.to_drain;
    for record in replay.before.values() {
        if let Some(node) = record.state().node()
            && (record.state().removal_cause().is_some() || to_drain.contains(record.id()))
        {
            departing.insert(node);
        }
    }
    // `ostler handover` moves pods off Karpenter's nodes, and may ask Ostler to launch their new nodes first.
    for request in cluster.handover_requests.values().filter(|request| request.launches_first) {
        departing.extend(&request.nodes);
    }

    cluster.pods.iter().any(|pod| match &pod.node {
        Some(node) => {
            (pod.is_movable() || pod.awaits_successor(replay.snapshot.now)) && departing.contains(node)
        }
        None => true,
    })
}
