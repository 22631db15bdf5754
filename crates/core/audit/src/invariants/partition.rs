//! The invariant `lost_nodes_get_their_time`: the machine of a lost Kubernetes node is terminated only after the
//! configured `unready` timeout. A node is *lost* if it is NotReady or is missing from the cluster. The timeout is
//! suspended while so many nodes are lost that a network partition is likely, and starts again afterwards.
//!
//! A plan *gives up* a lost node with the event `NodeGone`, which leads to the termination without a drain. `replay`
//! holds the plan, and Ostler's stored *record* of each machine before and after the plan. `memory` is the planner's
//! stored state.

use crate::replay::{ReplayedPlan, Transition};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{CloudPhase, RemovalCause, Timestamp};

/// Reports lost nodes that are given up during a partition or before their timeout, although their machine is running.
/// Nothing is checked during `ostler down`.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some((policy, cluster)) = replay.snapshot.kubernetes() else { return Vec::new() };
    if replay.snapshot.policy.shutdown.is_some() {
        return Vec::new();
    }

    let memory = &replay.snapshot.memory;
    let now = replay.snapshot.now;
    let mut violations = Vec::new();
    for Transition { step, event, from } in replay.transitions() {
        // Find out since when the node has been NotReady (`Unready`), or missing (`NodeLost`).
        let lost_at = match (event, from.node()) {
            (Event::NodeGone { cause: RemovalCause::Unready }, Some(node)) => {
                memory.kube.nodes.get(node).unready_since.as_ref()
            }
            (Event::NodeGone { cause: RemovalCause::NodeLost }, _) if from.name() == StateName::Running => {
                memory.missing_since.get(&step.instance)
            }
            _ => continue,
        };
        // A node whose machine has stopped will not recover, so it need not be waited for.
        if !replay.before.get(&step.instance).is_some_and(|record| is_machine_running(replay, record)) {
            continue;
        }

        // The timeout starts again when a partition ends. If no start was stored, the node has only just been lost.
        let timeout_started_at = lost_at.copied().unwrap_or(now).max(partition_ended_at(replay));
        if is_partitioned(replay, policy, cluster) {
            violations
                .push(format!("{} would be given up while too many nodes are out of touch", step.instance));
        } else if now.since(timeout_started_at) < policy.unready {
            violations.push(format!("{} would be given up before `unready` is over", step.instance));
        }
    }
    violations
}

fn is_machine_running(replay: &ReplayedPlan<'_>, record: &Instance) -> bool {
    replay.machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running)
}

/// Whether so many nodes are not ready or missing that a network partition is likely.
fn is_partitioned(replay: &ReplayedPlan<'_>, policy: &KubePolicy, cluster: &Cluster) -> bool {
    let snapshot = replay.snapshot;
    // Nodes that are missing from the cluster count as lost. Node objects that outlive their machine do not count at
    // all.
    let missing = snapshot.instances.iter().filter(|record| is_node_missing(replay, record)).count();
    let leftover =
        cluster.nodes.iter().filter(|node| node.is_lost() && is_leftover_node(replay, node)).count();
    let lost = cluster.lost_node_count().saturating_sub(leftover) + missing;
    let nodes = cluster.nodes.len().saturating_sub(leftover) + missing;

    // Nodes that were added during a partition must not dilute the share of lost nodes. If 4 of 10 nodes were lost and
    // 20 have been launched since, the share is still 4 of 10. It never exceeds 100%.
    let nodes_at_start = match snapshot.memory.kube.partition {
        Some(partition) => nodes.min(partition.nodes as usize),
        None => nodes,
    };
    policy.is_too_many_lost(lost, nodes_at_start.max(lost))
}

/// Whether the record's machine is running, but its node has been absent from the cluster for the `node_missing`
/// timeout.
fn is_node_missing(replay: &ReplayedPlan<'_>, record: &Instance) -> bool {
    let snapshot = replay.snapshot;
    let missing_for = snapshot.memory.missing_since.elapsed(record.id(), snapshot.now);
    record.state().name() == StateName::Running
        && record.state().node().is_some_and(|node| !replay.nodes.contains_key(node))
        && replay.machine(record).is_some_and(|machine| !replay.has_node(machine))
        && is_machine_running(replay, record)
        && missing_for.is_some_and(|span| span >= snapshot.policy.timeouts.node_missing)
}

/// Whether Ostler managed the node, and its machine has been terminated.
fn is_leftover_node(replay: &ReplayedPlan<'_>, kube_node: &KubeNode) -> bool {
    let Some(node) = replay.nodes.get(&kube_node.id) else { return false };
    let Some(machine_id) = &node.cloud else { return false };

    // Ostler managed the node if it has the drain taint or a pool's label, or if its record was detached from it
    // without a drain (`released_at`).
    let was_released = replay.snapshot.memory.kube.nodes.get(&node.id).released_at.is_some();
    let was_managed = kube_node.draining || was_released || node.offering.is_some();
    let tracks_machine = |record: &Instance| {
        !record.state().name().is_final() && record.state().cloud_id() == Some(machine_id)
    };
    // The machine has been terminated if no provider lists it, and no active record refers to it.
    was_managed
        && replay.machines.keys().all(|(listed_id, _)| *listed_id != machine_id)
        && !replay.snapshot.instances.iter().any(tracks_machine)
}

/// When the latest partition ended, or time zero if there has been none. If the previous plan still recorded a
/// partition, it can have ended only now.
fn partition_ended_at(replay: &ReplayedPlan<'_>) -> Timestamp {
    let kube = &replay.snapshot.memory.kube;
    if kube.partition.is_some() { replay.snapshot.now } else { kube.partition_ended_at.unwrap_or_default() }
}
