//! The one rule for ending a machine, or setting it up anew, without a drain.
//!
//! That Ostler does not see a node proves nothing: it may be looking at another cluster, or the machine may be another
//! cluster's. So [`Draft::apply`] asks [`evidence`] before every such event, whichever step wants it.
//!
//! [`cluster`] decides whether the observed cluster is the one that the records belong to, and [`members`] whether a
//! machine without a node belongs to it. [`partition`] decides whether nodes that are out of touch say anything about
//! their machines. A drain of a Ray node cannot be taken back either, so it is asked for here too.

pub(crate) mod cluster;
pub(crate) mod departed;
pub(crate) mod members;
pub(crate) mod ownership;
pub(crate) mod partition;
mod unmatched;

use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::reason::Reason;
use alloc::collections::BTreeSet;
use alloc::string::String;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::kube::Pod;
use ostler_model::{CloudPhase, EndCause, Motive, Node, NodeId};

/// What a step wants to do to a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Intent {
    End(EndCause),
    /// The start commands stop whatever runs on the machine.
    SetUp,
    Drain(EndCause),
}

impl Intent {
    /// `None` if the event ends no work, or only reports what has happened.
    pub(crate) const fn of(event: &Event) -> Option<Self> {
        match event {
            Event::TerminationRequested { cause }
            | Event::DrainRequested { cause, starting: Some(_), .. }
            | Event::NodeGone { cause: cause @ (EndCause::NodeLost | EndCause::Unready) } => {
                Some(Self::End(*cause))
            }
            Event::AllocationTimedOut => Some(Self::End(EndCause::NeverJoined)),
            Event::InstallStarted => Some(Self::SetUp),
            Event::DrainRequested { cause, .. } => Some(Self::Drain(*cause)),
            _ => None,
        }
    }
}

/// Why no work is lost that could have been spared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// An operator ran `ostler down`.
    Shutdown,
    /// Its provider takes the machine away anyway.
    Announced,
    /// Its node was seen to drain or to die, or was given up on other evidence.
    NodeEnded,
    /// The cluster that listed its node no longer does.
    NodeLeft,
    /// The cluster has listed its node as not ready for the configured time.
    NodeUnready,
    /// The Polars scheduler has just given the worker up.
    Released,
    /// Its provider says that it has not started.
    NotStarted,
    /// It belongs to the observed cluster, and no node there is on it.
    NotJoined,
    /// The drain lets the work on its node finish, or has a deadline.
    MayDrain,
}

/// Why a machine is left alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Hold {
    /// The observed cluster may not be the machine's.
    OtherCluster,
    /// Its provider has seen it join as this node, which the observed cluster does not have.
    JoinedElsewhere(String),
    /// Nothing ties it to the observed cluster.
    Unconfirmed,
    /// This live node may run on it.
    Occupied(NodeId),
    /// Pods run on its node.
    HasPods,
    /// A node on it has a status that this version does not know.
    UnknownStatus,
    /// So many nodes are not ready that the fault is hardly this machine's.
    TooManyUnready,
    /// The Polars scheduler asked to keep the worker.
    Kept,
    /// A query may run on the worker, or work on the node.
    MayBeBusy,
}

impl Hold {
    /// What to tell an operator, if the hold does not end by itself.
    pub(crate) fn reason(&self) -> Option<Reason> {
        match self {
            Self::OtherCluster => Some(Reason::OfOtherCluster),
            Self::JoinedElsewhere(node) => Some(Reason::JoinedElsewhere { node: node.clone() }),
            Self::Unconfirmed => Some(Reason::ClusterUnconfirmed),
            Self::Occupied(node) => Some(Reason::NodeUnmatched { node: node.clone() }),
            Self::HasPods | Self::UnknownStatus | Self::TooManyUnready | Self::Kept | Self::MayBeBusy => None,
        }
    }
}

/// May the machine of this record be ended, or set up anew, without a drain?
pub(crate) fn evidence(draft: &Draft<'_>, serial: Serial, intent: Intent) -> Result<Evidence, Hold> {
    let (snapshot, instance) = (draft.snapshot, &draft.instances[&serial]);
    if let Intent::Drain(cause) = intent {
        let may_drain = draft.node_of(instance).is_none_or(|node| Motive::of(cause).may_drain(node));
        return if may_drain { Ok(Evidence::MayDrain) } else { Err(Hold::MayBeBusy) };
    }
    if snapshot.policy.shutdown_is_due(snapshot.now) {
        // A machine of another cluster looks as if it had never joined.
        let may_have_joined = intent == Intent::End(EndCause::NeverJoined) && cluster::may_be_another(draft);
        return if may_have_joined { Err(Hold::MayBeBusy) } else { Ok(Evidence::Shutdown) };
    }
    if intent == Intent::End(EndCause::Reclaimed) && fleet::stays(instance.state().name()) {
        return Ok(Evidence::Announced);
    }
    if draft.is_protected(serial) && intent != Intent::SetUp {
        return Err(Hold::Kept);
    }
    match instance.state() {
        State::Drained { .. } | State::TerminationFailed { .. } => Ok(Evidence::NodeEnded),
        _ if draft.memory.identity.disputed => Err(Hold::OtherCluster),
        _ if is_for_the_scheduler_to_say(draft, intent) && draft.is_released(serial) => {
            Ok(Evidence::Released)
        }
        _ if is_for_the_scheduler_to_say(draft, intent) => Err(Hold::MayBeBusy),
        state if state.node().is_some() => with_a_node(draft, instance, intent),
        _ => without_a_node(draft, instance, intent),
    }
}

/// A Polars worker may get a query before Ostler sees it ready, so only the scheduler can say that it is spare.
fn is_for_the_scheduler_to_say(draft: &Draft<'_>, intent: Intent) -> bool {
    use EndCause::{Asked, MaxPerPool, PoolGone, Surplus};
    draft.snapshot.policy.polars().is_some()
        && matches!(intent, Intent::End(Asked | Surplus | PoolGone | MaxPerPool))
}

/// The machine's node has joined this cluster.
fn with_a_node(draft: &Draft<'_>, instance: &Instance, intent: Intent) -> Result<Evidence, Hold> {
    let snapshot = draft.snapshot;
    match (intent, draft.node_of(instance)) {
        // Polars has no drains, and the scheduler does not keep this worker.
        (Intent::End(EndCause::Shutdown), _) if snapshot.policy.polars().is_some() => Ok(Evidence::Shutdown),
        (Intent::End(EndCause::Unready), _) if partition::is_suspected(draft) => Err(Hold::TooManyUnready),
        (Intent::End(EndCause::Unready), Some(node)) if !node.status.is_up() => Ok(Evidence::NodeUnready),
        (_, Some(_)) => Err(Hold::MayBeBusy),
        (_, None) if has_unknown_status(draft, instance) => Err(Hold::UnknownStatus),
        (_, None) => {
            let since = draft.memory.missing_since.get(instance.id()).copied().unwrap_or(snapshot.now);
            if let Some(policy) = snapshot.policy.kubernetes() {
                return partition::without_its_node(draft, policy, instance, since);
            }
            let given_up_at = since + snapshot.policy.timeouts.node_missing;
            if draft.may_be_busy(instance.serial(), given_up_at) {
                Err(Hold::MayBeBusy)
            } else {
                Ok(Evidence::NodeLeft)
            }
        }
    }
}

/// No node has joined for the record, as far as Ostler has seen.
fn without_a_node(draft: &Draft<'_>, instance: &Instance, intent: Intent) -> Result<Evidence, Hold> {
    let never_joined = intent == Intent::End(EndCause::NeverJoined);
    if never_joined && draft.memory.kube.partition.is_some() {
        return Err(Hold::TooManyUnready);
    }
    if has_pods(draft, instance) {
        return Err(Hold::HasPods);
    }
    if intent != Intent::SetUp && may_have_stray_pods(draft, instance) {
        return Err(Hold::MayBeBusy);
    }
    // A worker may share the head's host. Only the provider knows whether its start commands would stop the head.
    if let Some(node) =
        draft.members().occupant(instance).filter(|node| !(node.head && intent == Intent::SetUp))
    {
        return Err(Hold::Occupied(node.id.clone()));
    }
    if intent != Intent::SetUp
        && let Some(node) = unmatched::possible_node(draft, instance)
    {
        return Err(Hold::Occupied(node.id.clone()));
    }
    if has_unknown_status(draft, instance) {
        return Err(Hold::UnknownStatus);
    }
    let phase = draft.members().machine(instance).map(|machine| machine.phase);
    match members::doubt(draft, instance) {
        None => Ok(Evidence::NotJoined),
        Some(Hold::Unconfirmed) if never_joined && phase == Some(CloudPhase::Pending) => {
            Ok(Evidence::NotStarted)
        }
        // It carries Ostler's tags, which is all that `ostler down` has when the store and the cluster are gone.
        Some(Hold::Unconfirmed) if draft.snapshot.policy.shutdown.is_some() => Ok(Evidence::Shutdown),
        Some(hold) => Err(hold),
    }
}

/// Do pods run on its machine, although the node there does not count as up?
fn has_pods(draft: &Draft<'_>, instance: &Instance) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let runs_on = |node: &Node, pod: &Pod| pod.node.as_ref() == Some(&node.id) && pod.is_movable();
    draft.members().node_on(instance).is_some_and(|node| cluster.pods.iter().any(|pod| runs_on(node, pod)))
}

/// Are pods bound to a deleted node that no record names? That node may have been this machine's.
fn may_have_stray_pods(draft: &Draft<'_>, instance: &Instance) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let runs = draft.members().machine(instance).is_some_and(|machine| machine.phase == CloudPhase::Running);
    if !runs || draft.members().node_on(instance).is_some() {
        return false;
    }

    let recorded = draft.instances.values().filter_map(|record| record.state().node());
    let known: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).chain(recorded).collect();
    let mut hosts = cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref());
    hosts.any(|node| !known.contains(node))
}

fn has_unknown_status(draft: &Draft<'_>, instance: &Instance) -> bool {
    let cloud = instance.state().cloud();
    let is_here = |node: &Node| node.cloud.as_ref() == cloud && draft.is_odd(&node.id);
    !draft.odd.is_empty() && draft.snapshot.seen().is_some_and(|(state, _)| state.nodes.iter().any(is_here))
}
