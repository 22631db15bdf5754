//! Tracks the disruptions in progress. Each is an [`ActiveChange`]: nodes to remove and, for a replacement, the new
//! machines that take their pods.
//!
//! A change stores only its members. In each plan, the machines that are gone are dropped from it, and its [`Phase`] is
//! derived from the instance records (Ostler's stored state of each machine) of the rest. The change is deleted once it
//! has finished, has stalled, or is no longer of use.

use super::input::PreparedInput;
use crate::draft::Draft;
use crate::memory::ActiveChange;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::ChangeIx;
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{InstanceId, Millis, NodeId, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::types::Decision;

/// The maximum number of expected moves (the node to which an evicted pod should go) to store. This limits them to
/// about a megabyte for a very large plan.
const STORED_MOVES_MAX: usize = 10_000;

/// The progress of a change. The phase is derived from the instance records, and is not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// A new machine is not up yet.
    Launching,
    /// The new machines are up, but a disruption budget or a pod blocks the next drain.
    Waiting,
    Draining,
    /// No old node is left to remove. Each is gone, or stays because its drain or all of the new machines have failed.
    Finished,
    /// The change has been waiting for too long, and one of its new machines is still empty.
    Stalled,
    /// The change has been waiting for too long, but all of its new machines are in use.
    Interrupted,
}

/// The stage (coarse lifecycle state) of an instance record, and when the record entered its current state.
#[derive(Clone, Copy)]
struct InstanceProgress {
    stage: Stage,
    since: Timestamp,
    /// Whether the instance has a node with pods other than those of DaemonSets.
    is_in_use: bool,
}

/// The current stages of the instances and nodes that changes refer to.
struct Stages<'d> {
    /// All live instance records.
    instances: BTreeMap<&'d InstanceId, InstanceProgress>,
    /// The managed nodes that exist in the cluster, except those whose machines are being terminated.
    nodes: BTreeMap<&'d NodeId, Stage>,
    /// The draining nodes whose pods have all been recreated elsewhere, although some may still be terminating.
    vacated_nodes: BTreeSet<&'d NodeId>,
}

impl<'d> Stages<'d> {
    fn new(draft: &'d Draft<'_>, cluster: &Cluster) -> Self {
        let existing_nodes: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
        let now = draft.snapshot.now;
        let placed_pods = cluster.pods.iter().filter(|pod| pod.is_movable() || pod.awaits_successor(now));
        let occupied_nodes: BTreeSet<&NodeId> = placed_pods.filter_map(|pod| pod.node.as_ref()).collect();

        let mut instances = BTreeMap::new();
        let mut nodes = BTreeMap::new();
        for instance in draft.instances.values().filter(|instance| !instance.state().name().is_final()) {
            // `notices.stage` counts a machine with an interruption notice from its provider as draining.
            let stage = draft.notices.stage(instance);
            let is_in_use = instance.state().node().is_some_and(|node| occupied_nodes.contains(node));
            instances.insert(instance.id(), InstanceProgress { stage, since: instance.since(), is_in_use });
            if let Some(node) = instance.state().node()
                && existing_nodes.contains(node)
                && stage != Stage::Terminating
            {
                nodes.insert(node, stage);
            }
        }

        let vacated =
            nodes.iter().filter(|&(id, &stage)| stage == Stage::Draining && !occupied_nodes.contains(id));
        let vacated_nodes = vacated.map(|(&id, _)| id).collect();
        Self { instances, nodes, vacated_nodes }
    }
}

impl ActiveChange {
    /// Drops the machines that are gone, and the old nodes that need no further action.
    fn drop_finished_members(&mut self, stages: &Stages<'_>, now: Timestamp) {
        let old_count = self.old.len();
        self.old.retain(|node| stages.nodes.contains_key(node));
        self.new.retain(|instance| stages.instances.contains_key(instance));

        if self.is_replacement() {
            self.old.retain(|node| !stages.vacated_nodes.contains(node));
        } else {
            // Without new machines, only the drains that have already begun continue.
            self.old.retain(|node| stages.nodes[node].is_draining());
        }

        if self.old.len() < old_count {
            self.progress_at = now;
        }
    }

    /// The current phase. `lifetime` is the setting `cost.lifetime`. [`Self::drop_finished_members`] must have run
    /// first, so that `stages` has every member.
    fn phase(&self, stages: &Stages<'_>, now: Timestamp, stall_timeout: Millis, lifetime: Millis) -> Phase {
        if self.old.is_empty() {
            return Phase::Finished;
        }

        let new_instances = self.new.iter().map(|id| stages.instances[id]);
        if new_instances.clone().any(|instance| instance.stage.is_starting()) {
            return Phase::Launching;
        }
        if self.old.iter().any(|node| stages.nodes[node].is_draining()) {
            return Phase::Draining;
        }

        // The wait counts from the latest of: the start of the change, the last removal of an old node, and the last
        // change of state of a new machine.
        let last_progress =
            new_instances.clone().map(|instance| instance.since).fold(self.progress_at, Ord::max);
        let stalls_at = last_progress + stall_timeout;
        if new_instances.clone().any(|instance| !instance.is_in_use) {
            return if now < stalls_at { Phase::Waiting } else { Phase::Stalled };
        }

        // Between two steps no machine is idle, so the change may wait longer, as it must for an app that starts
        // slowly.
        if now < stalls_at + lifetime { Phase::Waiting } else { Phase::Interrupted }
    }
}

/// Updates each change from the instance records, and deletes the finished and the stalled ones. Returns the old nodes
/// of the stalled changes.
pub(super) fn update_changes(
    draft: &mut Draft<'_>,
    cluster: &Cluster,
    policy: &KubePolicy,
) -> BTreeSet<NodeId> {
    if draft.memory.kube.changes.is_empty() {
        return BTreeSet::new();
    }

    let now = draft.snapshot.now;
    // A replacement may wait for one drain timeout plus the time for which a node must be unneeded.
    let stall_timeout = Millis(draft.snapshot.policy.drain_grace.0.saturating_add(policy.unneeded.0));
    let previous_moves = draft.memory.kube.expected_moves();
    let previous_changes = core::mem::take(&mut draft.memory.kube.changes);
    let stages = Stages::new(draft, cluster);

    let mut active_changes = Vec::new();
    let mut stalled_nodes = BTreeSet::new();
    for mut change in previous_changes {
        change.moves.clear();
        change.drop_finished_members(&stages, now);
        match change.phase(&stages, now, stall_timeout, policy.cost.lifetime) {
            Phase::Launching | Phase::Waiting | Phase::Draining => active_changes.push(change),
            Phase::Stalled => stalled_nodes.append(&mut change.old),
            Phase::Finished | Phase::Interrupted => {}
        }
    }
    draft.memory.kube.changes = active_changes;

    // Keep only the moves of pods that are still on a draining node.
    let moves = cluster.pods.iter().filter_map(|pod| Some((pod, previous_moves.get(&pod.uid)?.clone())));
    record_expected_moves(draft, moves);

    // Restart the unneeded timers of stalled nodes, or the same replacement would be launched again at once.
    for id in &stalled_nodes {
        draft.memory.kube.nodes.update(id, |node| node.unneeded = None);
    }
    stalled_nodes
}

/// Gives each draining node that is not part of any change a new one.
pub(crate) fn track_drains(draft: &mut Draft<'_>) {
    record_expected_moves(draft, core::iter::empty());
}

/// Stores the target node of each pod in the change that drains the pod's current node. A draining node that is not
/// part of any change gets a new one.
pub(super) fn record_expected_moves<'p>(
    draft: &mut Draft<'_>,
    moves: impl Iterator<Item = (&'p Pod, Arc<str>)>,
) {
    let changes = &mut draft.memory.kube.changes;

    let mut change_by_node: BTreeMap<&NodeId, ChangeIx> = BTreeMap::new();
    for instance in draft.instances.values().filter(|instance| draft.notices.stage(instance).is_draining()) {
        let Some(node) = instance.state().node() else { continue };
        let index = match ChangeIx::find(changes, |change| change.old.contains(node)) {
            Some(index) => index,
            None => {
                changes.push(ActiveChange::new([node.clone()].into(), BTreeSet::new(), instance.since()));
                ChangeIx(changes.len() - 1)
            }
        };
        change_by_node.insert(node, index);
    }

    let room = STORED_MOVES_MAX.saturating_sub(changes.iter().map(|change| change.moves.len()).sum());
    for (pod, target) in moves.take(room) {
        if let Some(&index) = pod.node.as_ref().and_then(|node| change_by_node.get(node)) {
            changes[index].moves.insert(pod.uid.clone(), target);
        }
    }
}

/// Deletes the replacements whose old nodes are needed after all: for a minimum, or because further machines for their
/// pods would cost more than they save. The new machines stay, as ordinary nodes. Returns whether any was deleted.
pub(super) fn abandon_useless_replacements(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
) -> bool {
    let machines = &prepared.input.machines;

    // A replacement stays viable while one of its old nodes can still be removed. A new pod or a rejected drain only
    // delays the removal, until the replacement stalls.
    let delayed = decision
        .kept
        .iter()
        .filter(|(_, reason)| reason.only_delays_a_replacement())
        .map(|(machine, _)| machine);
    let mut viable: BTreeSet<ChangeIx> = decision
        .unneeded
        .iter()
        .chain(delayed)
        .filter_map(|&machine| machines[machine].replaced_by)
        .collect();

    // A replacement is not judged while one of its new machines is still starting.
    let starting = machines.iter().filter(|machine| machine.stage.is_starting());
    viable.extend(starting.filter_map(|machine| machine.launched_by));

    let changes = &mut draft.memory.kube.changes;
    let change_count = changes.len();
    for (index, change) in ChangeIx::enumerate(core::mem::take(changes)) {
        if viable.contains(&index) || !change.is_replacement() {
            changes.push(change);
        }
    }
    changes.len() < change_count
}
