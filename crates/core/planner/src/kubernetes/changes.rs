//! Follows each disruption in progress, and ends its record when it is done or has failed.

use super::problem::Question;
use crate::draft::Draft;
use crate::memory::ActiveChange;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use ostler_model::ChangeIx;
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{InstanceId, Millis, NodeId, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::Decision;

/// This bounds what the store holds for a very large plan, to about a megabyte.
const MOVES_MAX: usize = 10_000;

/// How far a change is. It follows from the records, and is not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// A new machine is not up yet.
    Launching,
    /// The new machines are up, and the next drain waits for a budget or a pod.
    Waiting,
    Draining,
    /// Each old node is gone, or stays because its drain or all of the new machines have failed.
    Over,
    /// It has waited for too long.
    Stalled,
}

/// The machines that changes can speak of.
struct Machines<'d> {
    /// How far each record is that is not final, and since when.
    records: BTreeMap<&'d InstanceId, (Stage, Timestamp)>,
    /// The nodes that the cluster lists, unless their machines are ending.
    nodes: BTreeMap<&'d NodeId, Stage>,
    /// The draining nodes whose pods all have successors, although some have yet to stop.
    vacated: BTreeSet<&'d NodeId>,
}

impl<'d> Machines<'d> {
    fn of(draft: &'d Draft<'_>, cluster: &Cluster) -> Self {
        let listed: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
        let mut machines =
            Self { records: BTreeMap::new(), nodes: BTreeMap::new(), vacated: BTreeSet::new() };
        for record in draft.instances.values().filter(|record| !record.state().name().is_final()) {
            let stage = draft.notices.stage(record);
            machines.records.insert(record.id(), (stage, record.since()));
            if let Some(node) = record.state().node()
                && listed.contains(node)
                && stage != Stage::Ending
            {
                machines.nodes.insert(node, stage);
            }
        }

        machines
            .vacated
            .extend(machines.nodes.iter().filter(|(_, stage)| **stage == Stage::Draining).map(|(id, _)| id));
        if machines.vacated.is_empty() {
            return machines;
        }

        let lacks_a_successor = |pod: &&Pod| pod.is_movable() || pod.stateful_set().is_some();
        for node in cluster.pods.iter().filter(lacks_a_successor).filter_map(|pod| pod.node.as_ref()) {
            machines.vacated.remove(node);
        }
        machines
    }
}

impl ActiveChange {
    fn forget_ended_machines(&mut self, machines: &Machines<'_>, now: Timestamp) {
        let before = self.old.len();
        self.old.retain(|node| machines.nodes.contains_key(node));
        self.new.retain(|id| machines.records.contains_key(id));
        if self.is_replacement() {
            self.old.retain(|node| !machines.vacated.contains(node));
        } else {
            self.old.retain(|node| machines.nodes[node].is_leaving());
        }
        if self.old.len() < before {
            self.progress_at = now;
        }
    }

    fn phase(&self, machines: &Machines<'_>, now: Timestamp, longest_wait: Millis) -> Phase {
        if self.old.is_empty() {
            return Phase::Over;
        }

        let new = self.new.iter().map(|id| machines.records[id]);
        if new.clone().any(|(stage, _)| stage.is_coming()) {
            return Phase::Launching;
        }
        if self.old.iter().any(|node| machines.nodes[node].is_leaving()) {
            return Phase::Draining;
        }

        let last_progress = new.map(|(_, since)| since).fold(self.progress_at, Ord::max);
        if now.since(last_progress) < longest_wait { Phase::Waiting } else { Phase::Stalled }
    }
}

/// Brings each change up to date with the records, and ends those that are over. Returns the old nodes of those that have stalled.
pub(super) fn advance(draft: &mut Draft<'_>, cluster: &Cluster, policy: &KubePolicy) -> BTreeSet<NodeId> {
    if draft.memory.kube.changes.is_empty() {
        return BTreeSet::new();
    }

    let now = draft.snapshot.now;
    let longest_wait = Millis(draft.snapshot.policy.drain_grace.0.saturating_add(policy.unneeded.0));
    let moves = draft.memory.kube.moves();
    let mut changes = core::mem::take(&mut draft.memory.kube.changes);
    let machines = Machines::of(draft, cluster);

    let mut stalled_nodes = BTreeSet::new();
    changes.retain_mut(|change| {
        change.moves.clear();
        change.forget_ended_machines(&machines, now);
        let phase = change.phase(&machines, now, longest_wait);
        if phase == Phase::Stalled {
            stalled_nodes.append(&mut change.old);
        }
        matches!(phase, Phase::Launching | Phase::Waiting | Phase::Draining)
    });
    draft.memory.kube.changes = changes;
    expect_moves(
        draft,
        cluster.pods.iter().filter_map(|pod| moves.get(&pod.uid).map(|to| (pod, to.clone()))),
    );

    // These nodes wait anew, or the same replacement would be launched again at once.
    for id in &stalled_nodes {
        draft.memory.kube.nodes.update(id, |node| node.unneeded = None);
    }
    stalled_nodes
}

/// Makes sure that each draining node is part of a change, and notes there where its pods should move to.
pub(super) fn expect_moves<'p>(draft: &mut Draft<'_>, moves: impl Iterator<Item = (&'p Pod, Arc<str>)>) {
    let changes = &mut draft.memory.kube.changes;
    let mut draining: BTreeMap<&NodeId, ChangeIx> = BTreeMap::new();
    for record in draft.instances.values().filter(|record| draft.notices.stage(record).is_leaving()) {
        let Some(node) = record.state().node() else { continue };
        let index =
            ChangeIx::find(changes, |change| change.old.contains(node)).unwrap_or(ChangeIx(changes.len()));
        if index.0 == changes.len() {
            changes.push(ActiveChange::begin([node.clone()].into(), BTreeSet::new(), record.since()));
        }
        draining.insert(node, index);
    }

    let room = MOVES_MAX.saturating_sub(changes.iter().map(|change| change.moves.len()).sum());
    for (pod, target) in moves.take(room) {
        if let Some(&index) = pod.node.as_ref().and_then(|node| draining.get(node)) {
            changes[index].moves.insert(pod.uid.clone(), target);
        }
    }
}

/// Ends the replacements whose old nodes are needed after all: for a minimum, or because further machines for
/// their pods would not pay. A new pod or a rejected drain only delays a replacement, until it stalls. Returns whether there were any.
pub(super) fn abandon_needed(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) -> bool {
    let machines = &question.problem.machines;
    let delayed =
        decision.kept.iter().filter(|(_, keep)| keep.only_delays_a_replacement()).map(|(machine, _)| machine);
    let can_remove = decision.unneeded.iter().chain(delayed).filter_map(|&machine| machines[machine].old_in);
    let launching =
        machines.iter().filter(|machine| machine.stage.is_coming()).filter_map(|machine| machine.new_in);
    let viable: BTreeSet<ChangeIx> = can_remove.chain(launching).collect();

    let changes = &mut draft.memory.kube.changes;
    let before = changes.len();
    for (index, change) in ChangeIx::enumerate(core::mem::take(changes)) {
        if viable.contains(&index) || !change.is_replacement() {
            changes.push(change);
        }
    }
    changes.len() < before
}
