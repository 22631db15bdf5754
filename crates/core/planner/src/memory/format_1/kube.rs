//! The stored memory of a Kubernetes cluster. It has one collection for each fact about nodes.

use super::retired::{Consolidation, Retired};
use crate::evidence::partition::Partition;
use crate::headroom::Growth;
use crate::memory::unneeded::Clock;
use crate::memory::{
    ActiveChange, FailedDrains, KubeMemory, LastMove, Learned, NodeMemory, Nodes, NotTaken, TakenTurn,
    UnneededTimer,
};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Disruption, PodSpec};
use ostler_model::{InstanceId, Millis, NodeId, OfferingId, Resources, Timestamp};
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::problem::Seats;
use serde::{Deserialize, Serialize};

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(in crate::memory) struct StoredKube {
    unneeded_since: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    used: BTreeSet<NodeId>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    waste_fades_at: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    long_waits: BTreeMap<NodeId, Millis>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    overspend: BTreeMap<NodeId, Overspend>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unready_since: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partition: Option<Partition>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    healed_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    broken_since: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    released_at: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    devices: BTreeMap<NodeId, Resources>,
    drain_failed: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failed_drains: BTreeMap<NodeId, FailedDrains>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    disruptions: Vec<Disruption>,
    learned: BTreeMap<OfferingId, Learned>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    not_taken: Vec<NotTaken>,
    replacing: Vec<StoredChange>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    consolidation: Option<Consolidation>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    other_consolidations: Vec<Consolidation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    last_moves: BTreeMap<Arc<str>, LastMove>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    moves: BTreeMap<Arc<str>, Arc<str>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    seats: BTreeMap<InstanceId, Seats>,
    #[serde(default, skip_serializing_if = "Growth::is_empty")]
    growth: Growth<PodSpec>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    turn: Option<TakenTurn>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredChange {
    old: BTreeSet<NodeId>,
    new: BTreeSet<InstanceId>,
    since: Timestamp,
    /// Positions in [`StoredKube::moves`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    moves: Vec<usize>,
}

fn write_changes(changes: Vec<ActiveChange>, moves: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<StoredChange> {
    let positions: BTreeMap<&Arc<str>, usize> = moves.keys().zip(0..).collect();
    let stored = |change: ActiveChange| StoredChange {
        moves: change.moves.keys().map(|pod| positions[pod]).collect(),
        old: change.old,
        new: change.new,
        since: change.progress_at,
    };
    changes.into_iter().filter(|change| !change.old.is_empty()).map(stored).collect()
}

fn read_changes(stored: Vec<StoredChange>, moves: BTreeMap<Arc<str>, Arc<str>>) -> Vec<ActiveChange> {
    let mut unclaimed: BTreeMap<usize, _> = moves.into_iter().enumerate().collect();
    let mut changes = Vec::new();
    for change in stored {
        let moves = change.moves.iter().filter_map(|position| unclaimed.remove(position)).collect();
        changes.push(ActiveChange { moves, ..ActiveChange::begin(change.old, change.new, change.since) });
    }

    // Releases up to 0.4 do not say which change a move is part of. The next plan finds that out.
    if !unclaimed.is_empty() {
        let without_nodes = ActiveChange::begin(BTreeSet::new(), BTreeSet::new(), Timestamp(0));
        changes.push(ActiveChange { moves: unclaimed.into_values().collect(), ..without_nodes });
    }
    changes
}

impl From<KubeMemory> for StoredKube {
    fn from(kube: KubeMemory) -> Self {
        let nodes = &kube.nodes;
        let moves = kube.moves();
        Self {
            unneeded_since: column(nodes, |node| node.unneeded?.running_since()),
            used: column(nodes, |node| node.unneeded.filter(|timer| timer.is_above_threshold))
                .into_keys()
                .collect(),
            waste_fades_at: column(nodes, |node| node.unneeded?.runs_out_at()),
            long_waits: column(nodes, |node| node.unneeded?.long_wait),
            overspend: column(nodes, |node| node.overspend),
            unready_since: column(nodes, |node| node.unready_since),
            broken_since: column(nodes, |node| node.broken_since),
            released_at: column(nodes, |node| node.released_at),
            devices: column(nodes, |node| node.most_devices.clone()),
            drain_failed: column(nodes, |node| node.drain_failed_at),
            failed_drains: column(nodes, |node| node.failed_drains),
            consolidation: kube.retired.consolidation,
            other_consolidations: kube.retired.other_consolidations,
            last_moves: kube.last_moves,
            partition: kube.partition,
            healed_at: kube.healed_at,
            disruptions: kube.recent_drains,
            learned: kube.learned,
            not_taken: kube.not_taken,
            replacing: write_changes(kube.changes, &moves),
            moves,
            seats: kube.seats,
            growth: kube.growth,
            turn: kube.turn,
        }
    }
}

fn column<T>(nodes: &Nodes, fact: impl Fn(&NodeMemory) -> Option<T>) -> BTreeMap<NodeId, T> {
    nodes.iter().filter_map(|(id, node)| fact(node).map(|fact| (id.clone(), fact))).collect()
}

impl From<StoredKube> for KubeMemory {
    fn from(stored: StoredKube) -> Self {
        let fading = stored.waste_fades_at.into_iter().map(|(id, until)| (id, Clock::RunsDown { until }));
        let running = stored.unneeded_since.into_iter().map(|(id, since)| (id, Clock::Runs { since }));
        let timers = fading.chain(running).map(|(id, clock)| {
            let long_wait = stored.long_waits.get(&id).copied();
            let is_above_threshold = stored.used.contains(&id);
            (id, UnneededTimer { clock, long_wait, is_above_threshold })
        });

        let mut nodes = Nodes::default();
        nodes.set_all(|node| &mut node.unneeded, timers);
        nodes.set_all(|node| &mut node.overspend, stored.overspend);
        nodes.set_all(|node| &mut node.unready_since, stored.unready_since);
        nodes.set_all(|node| &mut node.broken_since, stored.broken_since);
        nodes.set_all(|node| &mut node.released_at, stored.released_at);
        nodes.set_all(|node| &mut node.most_devices, stored.devices);
        nodes.set_all(|node| &mut node.drain_failed_at, stored.drain_failed);
        nodes.set_all(|node| &mut node.failed_drains, stored.failed_drains);

        Self {
            nodes,
            retired: Retired {
                consolidation: stored.consolidation,
                other_consolidations: stored.other_consolidations,
            },
            last_moves: stored.last_moves,
            partition: stored.partition,
            healed_at: stored.healed_at,
            recent_drains: stored.disruptions,
            learned: stored.learned,
            not_taken: stored.not_taken,
            changes: read_changes(stored.replacing, stored.moves),
            seats: stored.seats,
            growth: stored.growth,
            turn: stored.turn,
        }
    }
}
