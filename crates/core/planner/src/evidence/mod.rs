//! The safety check that precedes every action that could interrupt running work.
//!
//! A missing node does not prove that a machine is unused: Ostler may be observing the wrong cluster, or the machine
//! may belong to another one. So before a machine is terminated or set up without a drain, [`Draft::apply`] calls
//! [`find_evidence`], whichever step wants the action. Drains are checked too, because Ray cannot cancel one.
//!
//! - [`cluster`] decides whether the observed cluster is the one that the records belong to.
//! - [`ownership`] hides the machines that nothing proves to belong to the workload.
//! - [`members`] decides whether a machine without a node belongs to the observed cluster.
//! - [`partition`] decides whether unready nodes point to their machines or to the network.
//!
//! [`Evidence`] is a reason why the action is safe, and a [`Hold`] is a reason to leave the machine alone. A record is
//! Ostler's stored state of one machine, a `Serial` is its key in the [`Draft`] (the plan being built), and `cloud` is
//! the provider's id of the machine.

pub(crate) mod cluster;
pub(crate) mod members;
pub(crate) mod orphaned_nodes;
pub(crate) mod ownership;
pub(crate) mod partition;
mod unmatched_nodes;

use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::string::String;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::{CloudPhase, DrainMotive, NodeId, RemovalCause};

/// An action on a machine that could interrupt work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Terminate the machine, or give up its node.
    Terminate(RemovalCause),
    /// Run the setup and start commands, which stop whatever runs on the machine.
    SetUp,
    /// Drain the machine's running node.
    Drain(RemovalCause),
}

impl Intent {
    /// The action that a lifecycle event leads to. `None` if it interrupts no work, or only records what has happened.
    pub(crate) const fn from_event(event: &Event) -> Option<Self> {
        match event {
            Event::TerminationRequested { cause }
            // `starting` names the Kubernetes node of a machine that has not finished its startup. That drain only
            // precedes the machine's termination, so it needs the same evidence.
            | Event::DrainRequested { cause, starting: Some(_), .. }
            | Event::NodeGone { cause: cause @ (RemovalCause::NodeLost | RemovalCause::Unready) } => {
                Some(Self::Terminate(*cause))
            }
            Event::AllocationTimedOut => Some(Self::Terminate(RemovalCause::NeverJoined)),
            Event::InstallStarted => Some(Self::SetUp),
            Event::DrainRequested { cause, .. } => Some(Self::Drain(*cause)),
            _ => None,
        }
    }
}

/// Why an [`Intent`] is safe: it loses no work that could have been saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// An operator ran `ostler down`.
    Shutdown,
    /// The provider has announced that it will terminate the machine, as in a spot interruption.
    TerminationNotice,
    /// The machine's node has drained or died, or was given up on other evidence.
    NodeEnded,
    /// The cluster that used to list the machine's node no longer does.
    NodeLeft,
    /// The cluster has listed the machine's node as not ready for the configured time.
    NodeUnready,
    /// The Polars scheduler has asked to delete the worker, or has just requested a scale-down that does not keep it.
    Released,
    /// The provider reports that the machine has not started.
    NotStarted,
    /// The machine belongs to the observed cluster, and has no node there.
    NotJoined,
    /// The drain lets the work on the node finish, or has a deadline.
    MayDrain,
}

/// Why an [`Intent`] is refused, so that the machine is left alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Hold {
    /// The observed cluster may not be the machine's.
    OtherCluster,
    /// The provider reports that the machine has joined as the named node, which the observed cluster does not have.
    JoinedElsewhere(String),
    /// Nothing ties the machine to the observed cluster.
    Unconfirmed,
    /// The given live node may run on the machine.
    Occupied(NodeId),
    /// Pods run on the machine's node.
    HasPods,
    /// A node on the machine has a status that this version of Ostler does not know.
    UnknownStatus,
    /// So many nodes are unready that the cause is probably not this machine.
    TooManyUnready,
    /// The Polars scheduler asked to keep the worker.
    KeptByScheduler,
    /// A Polars query or other work may be running on the machine.
    MayBeBusy,
}

impl Hold {
    /// The reason to show to an operator. `None` for holds that resolve themselves.
    pub(crate) fn reason(&self) -> Option<Reason> {
        match self {
            Self::OtherCluster => Some(Reason::OfOtherCluster),
            Self::JoinedElsewhere(node) => Some(Reason::JoinedElsewhere { node: node.clone() }),
            Self::Unconfirmed => Some(Reason::ClusterUnconfirmed),
            Self::Occupied(node) => Some(Reason::NodeUnmatched { node: node.clone() }),
            Self::HasPods
            | Self::UnknownStatus
            | Self::TooManyUnready
            | Self::KeptByScheduler
            | Self::MayBeBusy => None,
        }
    }
}

/// Decides whether the action is safe for the record's machine. The first rule that applies wins: drains, then forced
/// terminations, then what the Polars scheduler and the cluster's identity allow, and last the state of the node.
pub(crate) fn find_evidence(draft: &Draft<'_>, serial: Serial, intent: Intent) -> Result<Evidence, Hold> {
    let snapshot = draft.snapshot;
    let record = &draft.instances[&serial];
    if let Intent::Drain(cause) = intent {
        // A drain is refused only if it is voluntary, and the Ray node has actors or placement groups.
        let may_drain =
            draft.node_of(record).is_none_or(|node| DrainMotive::from_cause(cause).may_drain(node));
        return if may_drain { Ok(Evidence::MayDrain) } else { Err(Hold::MayBeBusy) };
    }

    // The deadline of a shutdown and a provider's termination notice override the protection of running work.
    if snapshot.policy.shutdown_is_due(snapshot.now) {
        // A machine of another cluster looks as if it had never joined.
        let may_have_joined =
            intent == Intent::Terminate(RemovalCause::NeverJoined) && cluster::may_be_other_cluster(draft);
        return if may_have_joined { Err(Hold::MayBeBusy) } else { Ok(Evidence::Shutdown) };
    }
    if intent == Intent::Terminate(RemovalCause::Reclaimed)
        && fleet::is_starting_or_running(record.state().name())
    {
        return Ok(Evidence::TerminationNotice);
    }

    // The Polars scheduler's last request may list the worker as one to keep.
    if draft.is_kept_by_scheduler(serial) && intent != Intent::SetUp {
        return Err(Hold::KeptByScheduler);
    }
    // A record reaches these states only after its node has ended, or after an earlier check has passed.
    if matches!(record.state(), State::Drained { .. } | State::TerminationFailed { .. }) {
        return Ok(Evidence::NodeEnded);
    }
    // If the observed cluster may not be the one that the records belong to, its nodes prove nothing.
    if draft.memory.identity.disputed {
        return Err(Hold::OtherCluster);
    }
    if needs_release_by_polars(draft, intent) {
        return if draft.is_released_by_scheduler(serial) {
            Ok(Evidence::Released)
        } else {
            Err(Hold::MayBeBusy)
        };
    }

    if record.state().node().is_some() {
        evidence_for_joined_machine(draft, record, intent)
    } else {
        evidence_for_unjoined_machine(draft, record, intent)
    }
}

/// Whether the action is a scale-down of a Polars worker. A worker may get a query before Ostler sees it ready, so only
/// the scheduler knows that it is spare.
fn needs_release_by_polars(draft: &Draft<'_>, intent: Intent) -> bool {
    // The causes: the scheduler listed the worker for deletion, or wants fewer workers; the worker's pool was removed
    // from the configuration, or is above its maximum.
    use RemovalCause::{MaxPerPool, RemovedFromConfig, Requested, Surplus};
    draft.snapshot.policy.polars().is_some()
        && matches!(intent, Intent::Terminate(Requested | Surplus | RemovedFromConfig | MaxPerPool))
}

/// Checks a machine whose node has joined the observed cluster at some time.
fn evidence_for_joined_machine(
    draft: &Draft<'_>,
    record: &Instance,
    intent: Intent,
) -> Result<Evidence, Hold> {
    let snapshot = draft.snapshot;
    // Polars has no drains, and the caller has checked that the scheduler does not want to keep this worker.
    if intent == Intent::Terminate(RemovalCause::Shutdown) && snapshot.policy.polars().is_some() {
        return Ok(Evidence::Shutdown);
    }
    let is_for_unready_node = intent == Intent::Terminate(RemovalCause::Unready);
    if is_for_unready_node && partition::is_suspected(draft) {
        return Err(Hold::TooManyUnready);
    }

    // A node that is still listed must be drained, unless it is unready.
    if let Some(node) = draft.node_of(record) {
        return if is_for_unready_node && !node.status.is_up() {
            Ok(Evidence::NodeUnready)
        } else {
            Err(Hold::MayBeBusy)
        };
    }

    // The node is missing from the cluster.
    if has_node_with_unknown_status(draft, record) {
        return Err(Hold::UnknownStatus);
    }
    let missing_since = draft.memory.missing_since.get(record.id()).copied().unwrap_or(snapshot.now);
    if let Some(policy) = snapshot.policy.kubernetes() {
        return partition::evidence_for_deleted_node(draft, policy, record, missing_since);
    }
    // Only Polars can still object: its scheduler must have sent a scale-down request after the worker timed out.
    let timed_out_at = missing_since + snapshot.policy.timeouts.node_missing;
    if draft.may_be_busy(record.serial(), timed_out_at) {
        Err(Hold::MayBeBusy)
    } else {
        Ok(Evidence::NodeLeft)
    }
}

/// Checks a machine whose record has no node. The machine may still run a node that Ostler could not match to it.
fn evidence_for_unjoined_machine(
    draft: &Draft<'_>,
    record: &Instance,
    intent: Intent,
) -> Result<Evidence, Hold> {
    let is_start_timeout = intent == Intent::Terminate(RemovalCause::NeverJoined);
    let is_setup = intent == Intent::SetUp;
    // During a network partition, a healthy node may be unable to join.
    if is_start_timeout && draft.memory.kube.partition.is_some() {
        return Err(Hold::TooManyUnready);
    }

    // Look for any sign of work in the observed cluster.
    if has_pods(draft, record) {
        return Err(Hold::HasPods);
    }
    if !is_setup && may_run_pods_of_deleted_node(draft, record) {
        return Err(Hold::MayBeBusy);
    }
    // A worker may share the head's host. Only the provider knows whether its start commands would stop the head.
    if let Some(node) = draft.members().possible_occupant(record)
        && !(node.head && is_setup)
    {
        return Err(Hold::Occupied(node.id.clone()));
    }
    if !is_setup && let Some(node) = unmatched_nodes::possible_node(draft, record) {
        return Err(Hold::Occupied(node.id.clone()));
    }
    if has_node_with_unknown_status(draft, record) {
        return Err(Hold::UnknownStatus);
    }

    // The machine has no work in this cluster, but it may have some in another.
    let phase = draft.members().machine(record).map(|machine| machine.phase);
    match members::membership_hold(draft, record) {
        None => Ok(Evidence::NotJoined),
        Some(Hold::Unconfirmed) if is_start_timeout && phase == Some(CloudPhase::Pending) => {
            Ok(Evidence::NotStarted)
        }
        // If the store and the cluster are gone, the machine's tags are all that `ostler down` can go by.
        Some(Hold::Unconfirmed) if draft.snapshot.policy.shutdown.is_some() => Ok(Evidence::Shutdown),
        Some(hold) => Err(hold),
    }
}

/// Whether a node on the record's machine runs pods that would have to be evicted.
fn has_pods(draft: &Draft<'_>, record: &Instance) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let Some(node) = draft.members().node_on(record) else { return false };
    cluster.pods.iter().any(|pod| pod.node.as_ref() == Some(&node.id) && pod.is_movable())
}

/// Whether pods are bound to a deleted node that no record refers to. That node may have been on this machine.
fn may_run_pods_of_deleted_node(draft: &Draft<'_>, record: &Instance) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let is_running =
        draft.members().machine(record).is_some_and(|machine| machine.phase == CloudPhase::Running);
    if !is_running || draft.members().node_on(record).is_some() {
        return false;
    }

    let recorded_nodes = draft.instances.values().filter_map(|other| other.state().node());
    let known_nodes: BTreeSet<&NodeId> =
        cluster.nodes.iter().map(|node| &node.id).chain(recorded_nodes).collect();
    cluster
        .pods
        .iter()
        .filter(|pod| pod.is_movable())
        .filter_map(|pod| pod.node.as_ref())
        .any(|node| !known_nodes.contains(node))
}

fn has_node_with_unknown_status(draft: &Draft<'_>, record: &Instance) -> bool {
    // The set is nearly always empty, which saves the search through all nodes.
    if draft.unknown_status_nodes.is_empty() {
        return false;
    }
    let cloud = record.state().cloud_id();
    draft
        .snapshot
        .observed_nodes()
        .iter()
        .any(|node| node.cloud.as_ref() == cloud && draft.has_unknown_status(&node.id))
}
