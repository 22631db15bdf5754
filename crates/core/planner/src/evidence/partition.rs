//! Many nodes that are not ready or missing at once point to the network or the control plane, not to their machines.
//!
//! While that lasts, none of them is given up. Afterwards each gets its whole time again, because a partition does not heal
//! everywhere at the same moment.

use super::departed;
use super::{Evidence, Hold};
use crate::draft::Draft;
use crate::memory::KubeMemory;
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{CloudPhase, EndCause, Motive, Timestamp};

/// Too many nodes are out of touch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partition {
    /// How many are.
    pub lost: u32,
    /// Of how many. Nodes that were added since it began do not count: they only stand in for the lost ones.
    pub nodes: u32,
}

/// Updates the memory of a partition from the observed cluster.
pub(crate) fn watch(draft: &mut Draft<'_>) {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return };
    let before = draft.memory.kube.partition;

    let partition = count(draft, policy, cluster, before.is_some());

    let now = draft.snapshot.now;
    // The waits of nodes count only until the last observation, which may be much older than this plan.
    let seen_at = draft.snapshot.seen().map_or(now, |(_, at)| at);
    let kube = &mut draft.memory.kube;
    kube.partition = partition;
    kube.healed_at = match kube.partition {
        Some(_) => None,
        None if before.is_some() => Some(now),
        None => kube.healed_at.filter(|&at| seen_at.since(at) < policy.unready),
    };
}

/// Could there be a partition? Nodes that went missing a moment ago count too, although their machines may have ended.
pub(super) fn is_suspected(draft: &Draft<'_>) -> bool {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return false };
    draft.memory.kube.partition.is_some() || count(draft, policy, cluster, true).is_some()
}

fn count(draft: &Draft<'_>, policy: &KubePolicy, cluster: &Cluster, at_once: bool) -> Option<Partition> {
    let missing = draft.instances.values().filter(|record| is_cut_off(draft, record, at_once)).count();
    let departed = departed::nodes(draft).into_iter().filter(|node| node.is_lost()).count();
    let lost = cluster.lost_nodes().saturating_sub(departed) + missing;

    let at_first = draft.memory.kube.partition.map_or(usize::MAX, |partition| partition.nodes as usize);
    let nodes = at_first.min(cluster.nodes.len().saturating_sub(departed) + missing).max(lost);
    policy.is_too_many_lost(lost, nodes).then_some(Partition { lost: lost as u32, nodes: nodes as u32 })
}

/// Is the record's Node object gone, although its machine runs?
fn is_cut_off(draft: &Draft<'_>, record: &Instance, at_once: bool) -> bool {
    if record.state().node().is_none() || draft.node_of(record).is_some() || is_ending(draft, record) {
        return false;
    }
    if at_once {
        return true;
    }

    // The node of a machine that has ended may be deleted a moment before its provider says so.
    let missing_for = draft.memory.missing_since.elapsed(record.id(), draft.snapshot.now);
    let may_run = draft.members().machine(record).is_some() || !draft.is_seen(record.offering());
    may_run && missing_for.is_some_and(|span| span >= draft.snapshot.policy.timeouts.node_missing)
}

/// Does the machine end whatever runs on it?
fn is_ending(draft: &Draft<'_>, record: &Instance) -> bool {
    // A drain that was found in progress may have been a voluntary one, which waits for its pods.
    let is_forced = |cause| cause != EndCause::NodeDraining && !Motive::of(cause).is_choice();
    draft.snapshot.policy.shutdown.is_some()
        || record.state().end_cause().is_some_and(is_forced)
        || draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Stopping)
}

/// A node whose object was deleted is treated like one that is not ready: its pods run on, and it may register again.
pub(super) fn without_its_node(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    record: &Instance,
    missing_since: Timestamp,
) -> Result<Evidence, Hold> {
    // After a notice, the pods may run until the provider ends the machine.
    let is_announced = record.state().end_cause() == Some(EndCause::Reclaimed)
        && draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running);
    if is_ending(draft, record) && !is_announced {
        return Ok(Evidence::NodeLeft);
    }

    let seen_at = draft.snapshot.seen().map_or(missing_since, |(_, at)| at);
    if seen_at.since(draft.memory.kube.wait_began(missing_since)) < policy.unready {
        return Err(Hold::MayBeBusy);
    }
    if is_suspected(draft) {
        return Err(Hold::TooManyUnready);
    }
    Ok(Evidence::NodeLeft)
}

impl KubeMemory {
    /// When the wait began for a node that has been out of touch since then.
    pub(crate) fn wait_began(&self, lost_at: Timestamp) -> Timestamp {
        self.healed_at.map_or(lost_at, |healed_at| healed_at.max(lost_at))
    }
}
