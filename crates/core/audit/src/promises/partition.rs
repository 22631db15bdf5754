//! `lost_nodes_get_their_time`

use crate::world::World;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{CloudPhase, EndCause, Timestamp};

/// Kubernetes nodes that are given up for being not ready or missing, during a partition or before their time.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let Some((policy, cluster)) = world.snapshot.kubernetes() else { return Vec::new() };
    if world.snapshot.policy.shutdown.is_some() {
        return Vec::new();
    }

    let (memory, now) = (&world.snapshot.memory, world.snapshot.now);
    let mut found = Vec::new();
    for (step, event, from) in world.moves() {
        let lost_at = match (event, from.node()) {
            (Event::NodeGone { cause: EndCause::Unready }, Some(node)) => {
                memory.kube.nodes.get(node).unready_since.as_ref()
            }
            (Event::NodeGone { cause: EndCause::NodeLost }, _) if from.name() == StateName::Running => {
                memory.missing_since.get(&step.instance)
            }
            _ => continue,
        };
        if !world.before.get(&step.instance).is_some_and(|record| runs(world, record)) {
            continue;
        }

        if is_partitioned(world, policy, cluster) {
            found.push(format!("{} would be given up while too many nodes are out of touch", step.instance));
        } else if now.since(lost_at.copied().unwrap_or(now).max(healed_at(world))) < policy.unready {
            found.push(format!("{} would be given up before `unready` is over", step.instance));
        }
    }
    found
}

fn runs(world: &World<'_>, record: &Instance) -> bool {
    world.machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running)
}

fn is_partitioned(world: &World<'_>, policy: &KubePolicy, cluster: &Cluster) -> bool {
    let snapshot = world.snapshot;
    let is_missing = |record: &&Instance| {
        let missing_for = snapshot.memory.missing_since.elapsed(record.id(), snapshot.now);
        record.state().name() == StateName::Running
            && record.state().node().is_some_and(|node| !world.nodes.contains_key(node))
            && world.machine(record).is_some_and(|machine| !world.has_node(machine))
            && runs(world, record)
            && missing_for.is_some_and(|span| span >= snapshot.policy.timeouts.node_missing)
    };
    let missing = snapshot.instances.iter().filter(is_missing).count();

    let at_first = snapshot.memory.kube.partition.map_or(usize::MAX, |partition| partition.nodes as usize);
    let departed = cluster.nodes.iter().filter(|node| node.is_lost() && has_no_machine(world, node)).count();
    let lost = cluster.lost_nodes().saturating_sub(departed) + missing;
    let nodes = cluster.nodes.len().saturating_sub(departed) + missing;
    policy.is_too_many_lost(lost, at_first.min(nodes).max(lost))
}

/// Whether the node was Ostler's, and its machine has ended.
fn has_no_machine(world: &World<'_>, object: &KubeNode) -> bool {
    let Some(node) = world.nodes.get(&object.id) else { return false };
    let Some(cloud) = &node.cloud else { return false };

    let was_released = world.snapshot.memory.kube.nodes.get(&node.id).released_at.is_some();
    let is_open =
        |record: &Instance| !record.state().name().is_final() && record.state().cloud() == Some(cloud);
    (object.draining || was_released || node.pool.is_some())
        && world.machines_by_id.keys().all(|(listed, _)| *listed != cloud)
        && !world.snapshot.instances.iter().any(is_open)
}

/// A partition that the last plan still saw has ended just now.
fn healed_at(world: &World<'_>) -> Timestamp {
    let kube = &world.snapshot.memory.kube;
    if kube.partition.is_some() { world.snapshot.now } else { kube.healed_at.unwrap_or_default() }
}
