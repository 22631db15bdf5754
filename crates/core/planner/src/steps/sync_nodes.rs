//! Reconciles the instance records (Ostler's stored state of each machine) with the nodes that the workload lists.
//!
//! 1. A record whose node is draining, drained or dead moves to the matching state.
//! 2. A node that no record refers to is matched to a record by its machine id. Usually it is the node that a starting
//!    machine was waiting for. If the workload was restarted on a machine, the new node gets a new record.
//! 3. A record whose node has been missing for too long gives the node up, or has its machine set up again.
//!
//! Nodes on machines without a record are capacity that Ostler does not manage, and are left alone. In the code,
//! `cloud` is the provider's id of a machine, and a `Serial` is the key of a record.

use crate::draft::{Draft, Serial};
use crate::evidence::{Hold, Intent, partition};
use crate::fleet::{self, is_booting};
use crate::kubernetes::Initialization;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::{
    CloudId, Millis, Node, NodeId, NodeKind, NodeStatus, RemovalCause, Timestamp, WorkloadState,
};

/// Updates each record from the observed state of its node.
pub(crate) fn sync_nodes(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) {
    report_unknown_statuses(draft, state);

    // The records whose node is missing or no longer up.
    let not_up = draft.serials_where(|record| {
        record.state().node().is_some() && draft.node_of(record).is_none_or(|node| !node.status.is_up())
    });

    // Stop the drains that are no longer allowed (by a pause, say) first, so that a node which has just become empty is
    // kept too.
    crate::kubernetes::stop_vetoed_drains(draft);
    sync_draining_and_dead_nodes(draft, &not_up);
    crate::kubernetes::reconcile_drains(draft, state, observed_at);
    match_new_nodes(draft, state);
    // Detect a network partition before acting on missing nodes, because none is given up during a partition.
    partition::update(draft);
    handle_missing_nodes(draft, &not_up, observed_at);
}

/// Warns about workers whose status this version of Ostler does not know, and marks them so that they are left alone.
fn report_unknown_statuses(draft: &mut Draft<'_>, state: &WorkloadState) {
    let mut nodes: Vec<&Node> = state
        .nodes
        .iter()
        .filter(|node| !node.head && matches!(node.status, NodeStatus::Unknown(_)))
        .collect();
    nodes.sort_by_key(|node| &node.id);
    for node in nodes {
        if let NodeStatus::Unknown(status) = node.status {
            let reason = Reason::UnknownNodeStatus { node: node.id.to_string(), status };
            draft.note(Subject::Node(node.id.clone()), Severity::Warning, reason);
            draft.unknown_status_nodes.insert(node.id.clone());
        }
    }
}

/// Advances those of the given records whose node is draining, drained or dead.
fn sync_draining_and_dead_nodes(draft: &mut Draft<'_>, serials: &[Serial]) {
    let is_kubernetes = draft.snapshot.policy.kubernetes().is_some();
    for &serial in serials {
        let record = &draft.instances[&serial];
        let Some(node) = draft.node_of(record) else { continue };
        match (node.status, record.state().name()) {
            // A Kubernetes node drains only at Ostler's request, so its status does not start a drain.
            (NodeStatus::Draining, StateName::Running) if is_kubernetes => {}
            (NodeStatus::Draining, StateName::Running | StateName::DrainRequested) => {
                draft.apply(serial, Event::NodeDraining, Reason::NodeDraining);
            }
            (NodeStatus::Drained, StateName::DrainRequested | StateName::Draining) => {
                draft.apply(
                    serial,
                    Event::NodeGone { cause: RemovalCause::NodeDraining },
                    Reason::NodeDrained,
                );
            }
            // Ray lists a node as dead once it has drained.
            (NodeStatus::Dead, StateName::DrainRequested | StateName::Draining) => {
                draft.apply(serial, Event::NodeGone { cause: RemovalCause::NodeDead }, Reason::NodeDrained);
            }
            (NodeStatus::Dead, _) => {
                draft.apply(serial, Event::NodeGone { cause: RemovalCause::NodeDead }, Reason::NodeDead);
            }
            _ => {}
        }
    }
}

/// Matches each worker node that no record refers to with the record of its machine.
fn match_new_nodes(draft: &mut Draft<'_>, state: &WorkloadState) {
    let mut new_nodes = draft.unrecorded_nodes();
    new_nodes.retain(|node| !node.head);
    if new_nodes.is_empty() {
        return;
    }

    let workers: Vec<&Node> = state.nodes.iter().filter(|node| !node.head).collect();
    let up_nodes: BTreeSet<&NodeId> =
        workers.iter().filter(|node| node.status.is_up()).map(|node| &node.id).collect();
    let owners = draft.owners();
    let initialization = Initialization::new(state);
    let node_history = NodeHistory::new(draft, &workers);

    let mut found_draining = Vec::new();
    for node in new_nodes {
        let Some(serial) = owners.owner_of_node(node) else { continue };
        // Read the state here, because an earlier node of this loop may have changed the record.
        let is_booting = is_booting(&draft.instances[&serial]);
        match node.status {
            NodeStatus::Running | NodeStatus::Idle => {
                // Until a Kubernetes node has its declared resources and no startup taint, its machine counts as
                // starting, and can time out.
                if !initialization.is_initialized(draft, serial, node) {
                    continue;
                }
                if is_booting {
                    mark_joined(draft, serial, node);
                } else if should_replace_node(draft, serial, node, &up_nodes) {
                    replace_node(draft, serial, node);
                }
            }
            // The record is new, but the node joined earlier and has since become unready.
            NodeStatus::NotReady if is_booting && initialization.is_lost(node) => {
                mark_joined(draft, serial, node)
            }
            // The drain began under a record that has been lost, and may already have finished.
            NodeStatus::Draining | NodeStatus::Drained if is_booting => {
                mark_joined(draft, serial, node);
                draft.apply(serial, Event::NodeDraining, Reason::NodeDraining);
                found_draining.push(serial);
            }
            // The node joined and died between two observations.
            NodeStatus::Dead
                if is_booting
                    && node_history.has_new_dead_node(node)
                    && !is_repeated_setup(draft, serial) =>
            {
                draft.apply(serial, Event::NodeGone { cause: RemovalCause::NodeDead }, Reason::NodeDead);
            }
            _ => {}
        }
    }

    // These records had no node when `sync_nodes` handled the drains, so catch up on them.
    if !found_draining.is_empty() {
        crate::kubernetes::stop_vetoed_drains(draft);
        sync_draining_and_dead_nodes(draft, &found_draining);
    }
}

/// Whether the machine was set up before, for an earlier record or an earlier head. The new setup then stops the old
/// node, so a dead node does not mean that the machine has failed.
fn is_repeated_setup(draft: &Draft<'_>, serial: Serial) -> bool {
    let record = &draft.instances[&serial];
    let was_adopted =
        record.launch_cause().is_none() && draft.snapshot.policy.installs_machines(record.offering());
    let predates_head = serial <= draft.memory.identity.last_serial_of_former_session;
    was_adopted || (record.state().name() == StateName::Installing && predates_head)
}

/// Whether `new_node` should take over the machine from the record's own node. The old node must no longer be up, and
/// Ostler must not have decided to terminate the machine regardless of what runs on it.
fn should_replace_node(
    draft: &Draft<'_>,
    serial: Serial,
    new_node: &Node,
    up_nodes: &BTreeSet<&NodeId>,
) -> bool {
    let record = &draft.instances[&serial];
    let state = record.state();
    let keeps_machine = match state.removal_cause() {
        // No removal has begun, so the workload was simply restarted on the machine.
        None => state.name() == StateName::Running,
        // Several nodes ran on the machine, and only one of them was drained.
        Some(_) if state.name() == StateName::Drained && predates_drain(draft, record, new_node) => true,
        // Ostler is draining the old node. A control plane that was replaced during the drain knows neither that node
        // nor the drain, so it may have given work to the new node.
        Some(cause)
            if cause.is_idle() || matches!(cause, RemovalCause::Reclaimed | RemovalCause::Consolidated) =>
        {
            matches!(state.name(), StateName::DrainRequested | StateName::Draining)
        }
        // Only the old node ended. Ostler had not decided to remove the machine.
        Some(RemovalCause::NodeDead | RemovalCause::NodeLost | RemovalCause::NodeDraining) => {
            matches!(state.name(), StateName::Draining | StateName::Drained)
        }
        // The termination after a failed start was held back, and the node has joined after all. In all other cases,
        // the machine is terminated even if a new node starts on it.
        Some(_) => matches!(state.name(), StateName::InstallFailed | StateName::AllocationTimedOut),
    };
    keeps_machine && state.node().is_none_or(|old_node| !up_nodes.contains(old_node))
}

/// Whether `node` already existed when the record's drain began, and so is a second node on the same machine. That is
/// assumed if it is busy, or has been idle since before the drain. Otherwise it is the drained node after a restart.
fn predates_drain(draft: &Draft<'_>, record: &Instance, node: &Node) -> bool {
    let drain = record.history().iter().rfind(|entered| entered.state == StateName::DrainRequested);
    let drain_began_at = drain.map_or(record.since(), |entered| entered.at);
    node.status == NodeStatus::Running || node.idle > draft.snapshot.now.since(drain_began_at)
}

/// Counts the nodes that each machine has had. Ray keeps listing dead nodes, so a machine that was stopped and started
/// again still has the dead node of its earlier record.
#[derive(Default)]
struct NodeHistory {
    /// The machines that have a node that is up.
    with_live_node: BTreeSet<CloudId>,
    dead_nodes: BTreeMap<CloudId, usize>,
    /// How many terminated records had a node on the machine. Each accounts for one dead node.
    terminated_records: BTreeMap<CloudId, usize>,
}

impl NodeHistory {
    fn new(draft: &Draft<'_>, workers: &[&Node]) -> Self {
        let mut history = Self::default();
        for node in workers {
            let Some(cloud) = &node.cloud else { continue };
            if node.status == NodeStatus::Dead {
                *history.dead_nodes.entry(cloud.clone()).or_insert(0) += 1;
            } else if node.status.is_up() {
                history.with_live_node.insert(cloud.clone());
            }
        }
        for record in draft.instances.values() {
            if let State::Terminated { cloud: Some(cloud), .. } = record.state()
                && record.history().iter().any(|entered| entered.state == StateName::Running)
            {
                *history.terminated_records.entry(cloud.clone()).or_insert(0) += 1;
            }
        }
        history
    }

    /// Whether the machine of `node` has no live node, and more dead ones than its earlier records account for.
    fn has_new_dead_node(&self, node: &Node) -> bool {
        let Some(cloud) = &node.cloud else { return false };
        let dead = self.dead_nodes.get(cloud).copied().unwrap_or(0);
        let accounted_for = self.terminated_records.get(cloud).copied().unwrap_or(0);
        !self.with_live_node.contains(cloud) && dead > accounted_for
    }
}

/// Records that the machine's node has joined the cluster, which moves the record to `Running`.
pub(super) fn mark_joined(draft: &mut Draft<'_>, serial: Serial, node: &Node) {
    super::start_timeout::record_join(draft, serial);
    // A machine that was counted as late is no longer overdue.
    draft.memory.attempts.machines.remove(draft.instances[&serial].id());
    draft.apply(serial, Event::NodeUp { node: node.id.clone() }, Reason::NodeJoined);
}

/// Handles a restart of the workload on the same machine. As in Ray's autoscaler, the new node gets a new record, and
/// the old record ends without terminating the machine.
fn replace_node(draft: &mut Draft<'_>, old_serial: Serial, new_node: &Node) {
    let Some(new_serial) = create_successor(draft, old_serial, Reason::MachineAdopted) else { return };
    draft.apply(new_serial, Event::NodeUp { node: new_node.id.clone() }, Reason::NodeJoined);

    let old_state = draft.instances[&old_serial].state();
    if old_state.node().is_some() && old_state.name() != StateName::Drained {
        draft.apply(old_serial, Event::NodeGone { cause: RemovalCause::Replaced }, Reason::NodeReplaced);
    }
    draft.apply(
        old_serial,
        Event::MachineGone { cause: RemovalCause::Replaced },
        Reason::MachineOwnedByOther,
    );
}

/// Creates a new record for the machine of an existing one, because a record cannot go back to the start of its
/// lifecycle. The caller must end the old record. Returns `None` if that record has no machine.
pub(super) fn create_successor(draft: &mut Draft<'_>, old_serial: Serial, reason: Reason) -> Option<Serial> {
    let old = draft.instances[&old_serial].clone();
    let cloud = old.state().cloud_id()?.clone();
    let (serial, id) = draft.memory.next_id();
    let successor =
        Instance::adopted(id, serial, old.offering().clone(), NodeKind::Worker, cloud, draft.snapshot.now)
            .with_name(Some(old.name()))
            .with_launch_hash(old.launch_hash());
    draft.create(successor, reason);
    Some(serial)
}

/// Keeps a timer for each record whose node the workload no longer lists, and acts once `node_missing` has passed.
/// The node is then given up, unless work may still run on the machine, or the machine can be set up for a new Ray
/// head.
fn handle_missing_nodes(draft: &mut Draft<'_>, not_up: &[Serial], observed_at: Timestamp) {
    let timeout = draft.snapshot.policy.timeouts.node_missing;
    let mut still_missing = BTreeMap::new();
    for &serial in not_up {
        let record = &draft.instances[&serial];
        let is_missing = record.state().node().is_some() && draft.node_of(record).is_none();
        if !is_missing || record.kind() != NodeKind::Worker || !draft.is_observed_since_transition(record) {
            continue;
        }

        let id = record.id().clone();
        let missing_since = draft.memory.missing_since.get(&id).copied().unwrap_or(draft.snapshot.now);
        let missing_for = observed_at.since(missing_since);
        let safety = draft.check_safety(serial, Intent::Terminate(RemovalCause::NodeLost));
        if safety == Err(Hold::UnknownStatus) {
            // The machine has a node, although its status is unknown, so no timer runs.
            continue;
        }

        if missing_for < timeout {
            still_missing.insert(id, missing_since);
        } else if safety.is_err() {
            report_kept_without_node(draft, serial, missing_for);
            still_missing.insert(id, missing_since);
        } else if can_be_set_up_again(draft, serial) {
            set_up_again(draft, serial);
        } else {
            let event = Event::NodeGone { cause: RemovalCause::NodeLost };
            draft.apply(serial, event, Reason::NodeLost { after: missing_for });
        }
    }
    *draft.memory.missing_since = still_missing;
}

/// Warns that a machine is kept although its node is missing, because work may still run on it.
fn report_kept_without_node(draft: &mut Draft<'_>, serial: Serial, missing_for: Millis) {
    let record = &draft.instances[&serial];
    let instance = Subject::Instance(record.id().clone());
    if draft.snapshot.policy.kubernetes().is_some() {
        let subject = record.state().node().cloned().map_or(instance, Subject::Node);
        draft.warn(subject, Reason::NodeDeleted);
    } else {
        draft.note(instance, Severity::Warning, Reason::KeptUnready { after: missing_for });
    }
}

/// Whether the machine's node is missing, and the machine will be set up again unless the node returns by itself.
pub(crate) fn awaits_setup(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.memory.missing_since.contains_key(record.id()) && can_be_set_up_again(draft, record.serial())
}

/// Whether the node may have been lost in a restart of the Ray head, and the machine is worth setting up for the new
/// head: Ostler runs its setup commands, it has the current configuration, and it is not about to be terminated.
fn can_be_set_up_again(draft: &Draft<'_>, serial: Serial) -> bool {
    let policy = &draft.snapshot.policy;
    let record = &draft.instances[&serial];
    let predates_head = serial <= draft.memory.identity.last_serial_of_former_session;
    let is_up_to_date =
        draft.offering(record.offering()).is_some_and(|offering| !fleet::is_outdated(record, offering));
    predates_head
        && record.state().name() == StateName::Running
        && policy.installs_machines(record.offering())
        && policy.shutdown.is_none()
        && is_up_to_date
        && draft.notices.termination_notice(record).is_none()
}

/// Hands the machine to a new record, which [`start_installs`](super::start_installs) then sets up.
fn set_up_again(draft: &mut Draft<'_>, old_serial: Serial) {
    create_successor(draft, old_serial, Reason::SetUpAgain);
    draft.apply(
        old_serial,
        Event::MachineGone { cause: RemovalCause::Replaced },
        Reason::MachineOwnedByOther,
    );
}
