//! Detects a network partition in a Kubernetes cluster.
//!
//! If many nodes are unready or missing at once, the cause is probably the network or the control plane, not their
//! machines. No such machine is terminated while that lasts. Afterwards, each node's timeout starts again, because a
//! partition does not heal everywhere at the same moment.
//!
//! A node is *missing* if its Node object is gone although Ostler's record of its machine still refers to it.

use super::orphaned_nodes;
use super::{Evidence, Hold};
use crate::draft::Draft;
use crate::memory::KubeMemory;
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{CloudPhase, DrainMotive, RemovalCause, Timestamp};

/// An ongoing partition: too many nodes are unready or missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partition {
    /// How many nodes are unready or missing.
    pub lost: u32,
    /// The size of the cluster. Nodes that were added during the partition do not count, because they only replace
    /// the lost ones.
    pub nodes: u32,
}

/// Which nodes with a deleted Node object count as lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MissingNodes {
    All,
    /// Only those that have been missing for the timeout `node_missing`, and whose machines may still run.
    Confirmed,
}

/// Updates the remembered partition, and the time at which the last one healed. That time is forgotten once the
/// `unready` timeout has passed since, because it no longer delays any node.
pub(crate) fn update(draft: &mut Draft<'_>) {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return };
    let was_partitioned = draft.memory.kube.partition.is_some();
    // Only confirmed losses begin a partition, but any missing node keeps it from ending.
    let counted = if was_partitioned { MissingNodes::All } else { MissingNodes::Confirmed };
    let partition = detect(draft, policy, cluster, counted);

    let now = draft.snapshot.now;
    // The timeouts of nodes run only up to the last observation, which may be much older than this plan.
    let observed_at = draft.snapshot.observed_state().map_or(now, |(_, observed_at)| observed_at);
    let kube = &mut draft.memory.kube;
    kube.partition = partition;
    kube.partition_ended_at = match partition {
        Some(_) => None,
        None if was_partitioned => Some(now),
        None => kube.partition_ended_at.filter(|&healed_at| observed_at.since(healed_at) < policy.unready),
    };
}

/// Whether there may be a partition. To be safe, nodes that went missing a moment ago count too, although their
/// machines may simply have been terminated.
pub(super) fn is_suspected(draft: &Draft<'_>) -> bool {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return false };
    draft.memory.kube.partition.is_some() || detect(draft, policy, cluster, MissingNodes::All).is_some()
}

/// Counts the lost nodes, and returns a partition if they are too many.
fn detect(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    counted: MissingNodes,
) -> Option<Partition> {
    let missing =
        draft.instances.values().filter(|record| has_lost_node_object(draft, record, counted)).count();
    // The Node objects of machines that no longer exist are unready too, but are no sign of an outage.
    let orphaned = orphaned_nodes::find(draft).into_iter().filter(|node| node.is_lost()).count();
    let lost = cluster.lost_node_count().saturating_sub(orphaned) + missing;

    // Keep the size from the start of the partition. If 6 of 10 nodes are lost and 6 replacements join, the loss is
    // still 6 of 10, not 6 of 16. The size follows a shrinking cluster, but is never less than the lost nodes.
    let current_size = cluster.nodes.len().saturating_sub(orphaned) + missing;
    let size_without_replacements = match draft.memory.kube.partition {
        Some(ongoing) => current_size.min(ongoing.nodes as usize),
        None => current_size,
    };
    let nodes = size_without_replacements.max(lost);
    policy.is_too_many_lost(lost, nodes).then_some(Partition { lost: lost as u32, nodes: nodes as u32 })
}

/// Whether the record's Node object is gone, and counts as lost under the rule `counted`. The node of a machine that
/// will be terminated in any case never counts.
fn has_lost_node_object(draft: &Draft<'_>, record: &Instance, counted: MissingNodes) -> bool {
    if record.state().node().is_none() || draft.node_of(record).is_some() || is_forced_to_end(draft, record) {
        return false;
    }
    if counted == MissingNodes::All {
        return true;
    }

    // The Node of a terminated machine may be deleted a moment before the provider's listing shows the termination.
    let missing_for = draft.memory.missing_since.elapsed(record.id(), draft.snapshot.now);
    let may_run = draft.members().machine(record).is_some() || !draft.has_listing(record.offering());
    may_run
        && missing_for.is_some_and(|missing_for| missing_for >= draft.snapshot.policy.timeouts.node_missing)
}

/// Whether the machine will be terminated regardless of the pods on it.
fn is_forced_to_end(draft: &Draft<'_>, record: &Instance) -> bool {
    // `NodeDraining` means that Ostler found the drain in progress. It may have been a voluntary (discretionary) one,
    // which waits for its pods.
    let is_forced =
        |cause| cause != RemovalCause::NodeDraining && !DrainMotive::from_cause(cause).is_discretionary();
    draft.snapshot.policy.shutdown.is_some()
        || record.state().removal_cause().is_some_and(is_forced)
        || draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Stopping)
}

/// Decides whether a machine may be terminated after its Node object was deleted, and returns the [`Evidence`] that
/// this is safe, or the reason to leave it alone (a [`Hold`]).
///
/// Unless the machine must be terminated anyway, Ostler waits for the `unready` timeout and for the end of any
/// partition, because the machine's pods keep running, and its kubelet may register again.
pub(super) fn evidence_for_deleted_node(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    record: &Instance,
    missing_since: Timestamp,
) -> Result<Evidence, Hold> {
    // After a termination notice, the pods may run until the provider terminates the machine.
    let runs_until_reclaimed = record.state().removal_cause() == Some(RemovalCause::Reclaimed)
        && draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running);
    if is_forced_to_end(draft, record) && !runs_until_reclaimed {
        return Ok(Evidence::NodeLeft);
    }

    let observed_at = draft.snapshot.observed_state().map_or(missing_since, |(_, observed_at)| observed_at);
    if observed_at.since(draft.memory.kube.timeout_start(missing_since)) < policy.unready {
        return Err(Hold::MayBeBusy);
    }
    if is_suspected(draft) {
        return Err(Hold::TooManyUnready);
    }
    Ok(Evidence::NodeLeft)
}

impl KubeMemory {
    /// When the timeout began for a node that has been unready or missing since `lost_at`. The end of a partition
    /// restarts the timeout.
    pub(crate) fn timeout_start(&self, lost_at: Timestamp) -> Timestamp {
        self.partition_ended_at.map_or(lost_at, |healed_at| healed_at.max(lost_at))
    }
}
