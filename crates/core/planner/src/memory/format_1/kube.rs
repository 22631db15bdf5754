//! The serialized form of [`KubeMemory`], the state that the planner keeps between plans for a Kubernetes cluster. The
//! planner keeps one struct for each node, but the state store has one collection for each fact about nodes, keyed by
//! node.
//!
//! A *change* is a removal or replacement of nodes in progress, and its *moves* say to which node each evicted pod is
//! expected to go. An *unneeded timer* counts up while a node could be removed, and decays while it is needed again.

use super::retired::{Consolidation, Retired};
use crate::evidence::partition::Partition;
use crate::headroom::GrowthHistory;
use crate::memory::unneeded::TimerState;
use crate::memory::{
    ActiveChange, FailedDrains, KubeMemory, LastMove, LearnedNode, NodeMemory, Nodes, ScanProgress,
    StablePods, UnneededTimer, UnscheduledPods,
};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{MovingApps, PodSpec, RecentDrain};
use ostler_model::{InstanceId, Millis, NodeId, OfferingId, Resources, Timestamp};
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::types::PlannedPlacements;
use serde::{Deserialize, Serialize};

/// A [`KubeMemory`] in the store. Most fields are documented at their counterparts in that type and in [`NodeMemory`].
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(in crate::memory) struct StoredKube {
    /// The unneeded timers that are counting up.
    unneeded_since: BTreeMap<NodeId, Timestamp>,
    /// The nodes that have an unneeded timer although their utilization is above the scale-down threshold.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    used: BTreeSet<NodeId>,
    /// When each decaying unneeded timer reaches zero.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    waste_fades_at: BTreeMap<NodeId, Timestamp>,
    /// The wait before each node's removal, if the scaling policy has made it longer than configured.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    long_waits: BTreeMap<NodeId, Millis>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    stable_pods: BTreeMap<NodeId, StablePods>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    overspend: BTreeMap<NodeId, Overspend>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unready_since: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partition: Option<Partition>,
    /// [`KubeMemory::partition_ended_at`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    healed_at: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    broken_since: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    released_at: BTreeMap<NodeId, Timestamp>,
    /// The highest device counts of each node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    devices: BTreeMap<NodeId, Resources>,
    /// When the last drain of each node failed.
    drain_failed: BTreeMap<NodeId, Timestamp>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    failed_drains: BTreeMap<NodeId, FailedDrains>,
    /// [`KubeMemory::recent_drains`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    disruptions: Vec<RecentDrain>,
    learned: BTreeMap<OfferingId, LearnedNode>,
    /// [`KubeMemory::unscheduled_pods`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    not_taken: Vec<UnscheduledPods>,
    /// [`KubeMemory::changes`], including plain removals.
    replacing: Vec<StoredChange>,
    /// This field and the next are only preserved for older releases. See [`Retired`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    consolidation: Option<Consolidation>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    other_consolidations: Vec<Consolidation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    last_moves: BTreeMap<Arc<str>, LastMove>,
    /// The expected moves of all changes together.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    moves: BTreeMap<Arc<str>, Arc<str>>,
    /// [`KubeMemory::planned_placements`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    seats: BTreeMap<InstanceId, PlannedPlacements>,
    #[serde(default, skip_serializing_if = "GrowthHistory::is_empty")]
    growth: GrowthHistory<PodSpec>,
    /// [`KubeMemory::last_scan`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    turn: Option<ScanProgress>,
    #[serde(default, skip_serializing_if = "MovingApps::is_empty")]
    moving_apps: MovingApps,
}

/// An [`ActiveChange`] in the store.
#[derive(PartialEq, Serialize, Deserialize)]
struct StoredChange {
    old: BTreeSet<NodeId>,
    new: BTreeSet<InstanceId>,
    since: Timestamp,
    /// The moves of this change, as indexes into the sorted entries of [`StoredKube::moves`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    moves: Vec<usize>,
}

/// Converts the changes that still have nodes to remove. `moves` are the expected moves of all changes.
fn to_stored_changes(changes: Vec<ActiveChange>, moves: &BTreeMap<Arc<str>, Arc<str>>) -> Vec<StoredChange> {
    let index_by_pod: BTreeMap<&Arc<str>, usize> = moves.keys().zip(0..).collect();
    changes
        .into_iter()
        .filter(|change| !change.old.is_empty())
        .map(|change| StoredChange {
            moves: change.moves.keys().map(|pod| index_by_pod[pod]).collect(),
            old: change.old,
            new: change.new,
            since: change.progress_at,
        })
        .collect()
}

/// Restores the changes, and gives each the entries of `moves` that it refers to.
fn from_stored_changes(stored: Vec<StoredChange>, moves: BTreeMap<Arc<str>, Arc<str>>) -> Vec<ActiveChange> {
    let mut unclaimed: BTreeMap<usize, _> = moves.into_iter().enumerate().collect();
    let mut changes = Vec::new();
    for change in stored {
        let mut restored = ActiveChange::new(change.old, change.new, change.since);
        for index in change.moves {
            if let Some((pod, target)) = unclaimed.remove(&index) {
                restored.moves.insert(pod, target);
            }
        }
        changes.push(restored);
    }

    // Releases up to 0.4 do not store which change a move belongs to. Keep those moves in a change without nodes, and
    // the next plan assigns them.
    if !unclaimed.is_empty() {
        let without_nodes = ActiveChange::new(BTreeSet::new(), BTreeSet::new(), Timestamp(0));
        changes.push(ActiveChange { moves: unclaimed.into_values().collect(), ..without_nodes });
    }
    changes
}

impl From<KubeMemory> for StoredKube {
    fn from(kube: KubeMemory) -> Self {
        let nodes = &kube.nodes;
        let moves = kube.expected_moves();
        Self {
            unneeded_since: values_by_node(nodes, |node| node.unneeded?.running_since()),
            used: values_by_node(nodes, |node| node.unneeded.filter(|timer| timer.is_above_threshold))
                .into_keys()
                .collect(),
            waste_fades_at: values_by_node(nodes, |node| node.unneeded?.expires_at()),
            long_waits: values_by_node(nodes, |node| node.unneeded?.long_wait),
            stable_pods: values_by_node(nodes, |node| node.unneeded?.pods),
            overspend: values_by_node(nodes, |node| node.overspend),
            unready_since: values_by_node(nodes, |node| node.unready_since),
            broken_since: values_by_node(nodes, |node| node.broken_since),
            released_at: values_by_node(nodes, |node| node.released_at),
            devices: values_by_node(nodes, |node| node.peak_devices.clone()),
            drain_failed: values_by_node(nodes, |node| node.drain_failed_at),
            failed_drains: values_by_node(nodes, |node| node.failed_drains),
            consolidation: kube.retired.consolidation,
            other_consolidations: kube.retired.other_consolidations,
            last_moves: kube.last_moves,
            partition: kube.partition,
            healed_at: kube.partition_ended_at,
            disruptions: kube.recent_drains,
            learned: kube.learned,
            not_taken: kube.unscheduled_pods,
            replacing: to_stored_changes(kube.changes, &moves),
            moves,
            seats: kube.planned_placements,
            growth: kube.growth,
            turn: kube.last_scan,
            moving_apps: kube.moving_apps,
        }
    }
}

/// One field of every node for which it is set.
fn values_by_node<T>(nodes: &Nodes, field: impl Fn(&NodeMemory) -> Option<T>) -> BTreeMap<NodeId, T> {
    nodes.iter().filter_map(|(id, node)| field(node).map(|value| (id.clone(), value))).collect()
}

impl From<StoredKube> for KubeMemory {
    fn from(stored: StoredKube) -> Self {
        let decaying =
            stored.waste_fades_at.into_iter().map(|(id, until)| (id, TimerState::Decaying { until }));
        let counting =
            stored.unneeded_since.into_iter().map(|(id, since)| (id, TimerState::Counting { since }));
        let timers = decaying.chain(counting).map(|(id, state)| {
            let long_wait = stored.long_waits.get(&id).copied();
            let is_above_threshold = stored.used.contains(&id);
            let pods = stored.stable_pods.get(&id).copied();
            (id, UnneededTimer { state, long_wait, is_above_threshold, pods })
        });

        let mut nodes = Nodes::default();
        nodes.set_all(|node| &mut node.unneeded, timers);
        nodes.set_all(|node| &mut node.overspend, stored.overspend);
        nodes.set_all(|node| &mut node.unready_since, stored.unready_since);
        nodes.set_all(|node| &mut node.broken_since, stored.broken_since);
        nodes.set_all(|node| &mut node.released_at, stored.released_at);
        nodes.set_all(|node| &mut node.peak_devices, stored.devices);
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
            partition_ended_at: stored.healed_at,
            recent_drains: stored.disruptions,
            learned: stored.learned,
            unscheduled_pods: stored.not_taken,
            changes: from_stored_changes(stored.replacing, stored.moves),
            planned_placements: stored.seats,
            growth: stored.growth,
            last_scan: stored.turn,
            moving_apps: stored.moving_apps,
        }
    }
}
