//! Compares records with the nodes that the workload lists: new, draining, dead and missing ones.

use crate::draft::{Draft, Serial};
use crate::evidence::{Hold, Intent, partition};
use crate::fleet;
use crate::kubernetes::Promises;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State, StateName};
use ostler_model::{CloudId, EndCause, Node, NodeId, NodeKind, NodeStatus, Timestamp, WorkloadState};

/// Updates each record from its node. Nodes without a record are capacity that Ostler does not manage, and are left
/// alone.
pub(crate) fn nodes(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    let is_odd = |node: &&Node| !node.head && matches!(node.status, NodeStatus::Unknown(_));
    let mut odd: Vec<&Node> = state.nodes.iter().filter(is_odd).collect();
    odd.sort_by_key(|node| &node.id);
    for node in odd {
        if let NodeStatus::Unknown(status) = node.status {
            let reason = Reason::UnknownNodeStatus { node: node.id.to_string(), status };
            draft.note(Subject::Node(node.id.clone()), Severity::Warning, reason);
            draft.odd.insert(node.id.clone());
        }
    }
    let not_up = draft
        .serials(|i| i.state().node().is_some() && draft.node_of(i).is_none_or(|node| !node.status.is_up()));
    // A veto also keeps a node that has just become empty.
    crate::kubernetes::stop_vetoed_drains(draft);
    follow_known(draft, &not_up);
    crate::kubernetes::follow_drains(draft, state, seen_at);
    join_new(draft, state);
    partition::watch(draft);
    lose_missing(draft, &not_up, seen_at);
}

/// Records that know their node.
fn follow_known(draft: &mut Draft<'_>, not_up: &[Serial]) {
    // A node of a Kubernetes cluster drains because we asked for it.
    let drains_on_order_only = draft.snapshot.policy.kubernetes().is_some();
    for &serial in not_up {
        let instance = &draft.instances[&serial];
        let Some(node) = draft.node_of(instance) else { continue };
        match (node.status, instance.state().name()) {
            (NodeStatus::Draining, StateName::Running) if drains_on_order_only => {}
            (NodeStatus::Draining, StateName::Running | StateName::DrainRequested) => {
                draft.apply(serial, Event::NodeDraining, Reason::NodeDraining);
            }
            (NodeStatus::Drained, StateName::DrainRequested | StateName::Draining) => {
                draft.apply(serial, Event::NodeGone { cause: EndCause::NodeDraining }, Reason::NodeDrained);
            }
            (NodeStatus::Dead, name) => {
                // Ray lists a node as dead once it has drained.
                let drained = matches!(name, StateName::DrainRequested | StateName::Draining);
                let reason = if drained { Reason::NodeDrained } else { Reason::NodeDead };
                draft.apply(serial, Event::NodeGone { cause: EndCause::NodeDead }, reason);
            }
            _ => {}
        }
    }
}

/// Records that wait for a node, and machines on which another node has come up.
fn join_new(draft: &mut Draft<'_>, state: &WorkloadState) {
    let mut new = draft.unknown_nodes();
    new.retain(|node| !node.head);
    if new.is_empty() {
        return;
    }
    let nodes: Vec<&Node> = state.nodes.iter().filter(|node| !node.head).collect();
    let (owners, promises) = (draft.owners(), Promises::of(state));
    let up: BTreeSet<&NodeId> =
        nodes.iter().filter(|node| node.status.is_up()).map(|node| &node.id).collect();
    let machines = Machines::of(draft, &nodes);
    let mut found_in_a_drain = Vec::new();
    for node in new {
        let Some(serial) = owners.under(node) else { continue };
        let is_up = matches!(node.status, NodeStatus::Running | NodeStatus::Idle);
        if is_up && !promises.are_kept(draft, serial, node) {
            continue; // it counts as on its way, until it is overdue
        }
        // An earlier node of this loop may have moved the record on.
        let name = draft.instances[&serial].state().name();
        match (node.status, name) {
            (NodeStatus::Running | NodeStatus::Idle, StateName::Allocated | StateName::Installing) => {
                joined(draft, serial, node);
            }
            // Its record is new, the node is not.
            (NodeStatus::NotReady, StateName::Allocated | StateName::Installing)
                if promises.is_lost(node) =>
            {
                joined(draft, serial, node);
            }
            (NodeStatus::Running | NodeStatus::Idle, _) if is_left_by_its_node(draft, serial, node, &up) => {
                replaced(draft, serial, node);
            }
            // The drain began under a record that has been lost, and may already have finished.
            (NodeStatus::Draining | NodeStatus::Drained, StateName::Allocated | StateName::Installing) => {
                joined(draft, serial, node);
                draft.apply(serial, Event::NodeDraining, Reason::NodeDraining);
                found_in_a_drain.push(serial);
            }
            (NodeStatus::Dead, StateName::Allocated | StateName::Installing)
                if machines.died_here(node.cloud.as_ref()) && !is_set_up_again(draft, serial) =>
            {
                draft.apply(serial, Event::NodeGone { cause: EndCause::NodeDead }, Reason::NodeDead);
            }
            _ => {}
        }
    }

    if !found_in_a_drain.is_empty() {
        crate::kubernetes::stop_vetoed_drains(draft);
        follow_known(draft, &found_in_a_drain);
    }
}

/// Has the machine been set up before, for an earlier record or an earlier head? Its setup then stops the node that the
/// earlier one has started, so a dead node says nothing about the machine.
fn is_set_up_again(draft: &Draft<'_>, serial: Serial) -> bool {
    let instance = &draft.instances[&serial];
    let was_found = instance.launched_for().is_none() && draft.snapshot.policy.sets_up(instance.offering());
    was_found
        || instance.state().name() == StateName::Installing && serial <= draft.memory.identity.session_since
}

/// Is the record's own node gone, and must the machine stay for this new one?
fn is_left_by_its_node(draft: &Draft<'_>, serial: Serial, node: &Node, up: &BTreeSet<&NodeId>) -> bool {
    let instance = &draft.instances[&serial];
    let state = instance.state();
    let wanted = match state.end_cause() {
        None => state.name() == StateName::Running,
        // Several nodes ran on the machine, and only one of them was drained.
        Some(_) if state.name() == StateName::Drained && was_there_before(draft, instance, node) => true,
        // A control plane that was replaced during the drain knows neither the old node nor the drain; what
        // started on the machine under it may be at work.
        Some(cause) if cause.is_idle() || matches!(cause, EndCause::Reclaimed | EndCause::Consolidated) => {
            matches!(state.name(), StateName::DrainRequested | StateName::Draining)
        }
        // Other machines that we want to end go, whatever starts on them again.
        Some(EndCause::NodeDead | EndCause::NodeLost | EndCause::NodeDraining) => {
            matches!(state.name(), StateName::Draining | StateName::Drained)
        }
        // Its termination was held, and the node has shown up after all.
        Some(_) if matches!(state.name(), StateName::InstallFailed | StateName::AllocationTimedOut) => true,
        Some(_) => false,
    };
    wanted && state.node().is_none_or(|node| !up.contains(node))
}

/// Is the node busy, or has it been idle since before the other one was drained? If not, it was restarted after the
/// drain.
fn was_there_before(draft: &Draft<'_>, instance: &Instance, node: &Node) -> bool {
    let mut history = instance.history().iter().rev();
    let drain = history.find(|entered| entered.state == StateName::DrainRequested);
    let drained_for = draft.snapshot.now.since(drain.map_or(instance.since(), |entered| entered.at));
    node.status == NodeStatus::Running || node.idle > drained_for
}

/// What the nodes say of the machines under them.
struct Machines {
    up: BTreeSet<CloudId>,
    dead: BTreeMap<CloudId, usize>,
    /// How many records that have ended had a node on the machine.
    ended: BTreeMap<CloudId, usize>,
}

impl Machines {
    fn of(draft: &Draft<'_>, nodes: &[&Node]) -> Self {
        let (mut up, mut dead, mut ended) = (BTreeSet::new(), BTreeMap::new(), BTreeMap::new());
        for node in nodes {
            match (&node.cloud, node.status) {
                (Some(cloud), NodeStatus::Dead) => *dead.entry(cloud.clone()).or_insert(0) += 1,
                (Some(cloud), status) if status.is_up() => drop(up.insert(cloud.clone())),
                _ => {}
            }
        }
        for instance in draft.instances.values() {
            let ran = instance.history().iter().any(|entered| entered.state == StateName::Running);
            if let (State::Terminated { cloud: Some(cloud), .. }, true) = (instance.state(), ran) {
                *ended.entry(cloud.clone()).or_insert(0) += 1;
            }
        }
        Self { up, dead, ended }
    }

    /// Did a node die here that was not an earlier record's? A machine that was started again still has the dead
    /// node of its life before in the workload's list.
    fn died_here(&self, cloud: Option<&CloudId>) -> bool {
        let count =
            |of: &BTreeMap<CloudId, usize>| cloud.and_then(|cloud| of.get(cloud)).copied().unwrap_or(0);
        let alive = cloud.is_some_and(|cloud| self.up.contains(cloud));
        !alive && count(&self.dead) > count(&self.ended)
    }
}

/// The node counts as up.
pub(super) fn joined(draft: &mut Draft<'_>, serial: Serial, node: &Node) {
    super::start_timeout::note_join(draft, serial);
    draft.memory.attempts.machines.remove(draft.instances[&serial].id());
    draft.apply(serial, Event::NodeUp { node: node.id.clone() }, Reason::NodeJoined);
}

/// The workload was restarted on the same machine. As in Ray, the new node gets a new record, and the old record ends
/// without terminating the machine.
fn replaced(draft: &mut Draft<'_>, old: Serial, node: &Node) {
    let Some(serial) = successor(draft, old, Reason::MachineAdopted) else { return };
    draft.apply(serial, Event::NodeUp { node: node.id.clone() }, Reason::NodeJoined);
    let state = draft.instances[&old].state();
    if state.node().is_some() && state.name() != StateName::Drained {
        draft.apply(old, Event::NodeGone { cause: EndCause::Replaced }, Reason::NodeReplaced);
    }
    draft.apply(old, Event::MachineGone { cause: EndCause::Replaced }, Reason::MachineOwnedByOther);
}

/// A new record for the machine of this one. The lifecycle has no way back, so that is how a machine begins again.
pub(super) fn successor(draft: &mut Draft<'_>, old: Serial, reason: Reason) -> Option<Serial> {
    let old = draft.instances[&old].clone();
    let cloud = old.state().cloud()?.clone();
    let (serial, id) = draft.memory.next_id();
    let new =
        Instance::adopted(id, serial, old.offering().clone(), NodeKind::Worker, cloud, draft.snapshot.now);
    draft.create(new.named(Some(old.name())).launched_with(old.launch_hash()), reason);
    Some(serial)
}

/// Records whose node has been missing from the workload's list for too long.
fn lose_missing(draft: &mut Draft<'_>, not_up: &[Serial], seen_at: Timestamp) {
    let wait = draft.snapshot.policy.timeouts.node_missing;
    let mut missing = BTreeMap::new();
    for &serial in not_up {
        let instance = &draft.instances[&serial];
        let is_missing = instance.state().node().is_some() && draft.node_of(instance).is_none();
        if !is_missing || instance.kind() != NodeKind::Worker || !draft.is_observed(instance) {
            continue;
        }
        let id = instance.id().clone();
        let since = draft.memory.missing_since.get(&id).copied().unwrap_or(draft.snapshot.now);
        let after = seen_at.since(since);
        match draft.evidence(serial, Intent::End(EndCause::NodeLost)) {
            // Whatever that node is, the machine's own is not missing.
            Err(Hold::UnknownStatus) => {}
            _ if after < wait => drop(missing.insert(id, since)),
            Ok(_) if can_be_set_up_again(draft, serial) => set_up_again(draft, serial),
            Ok(_) => {
                draft.apply(serial, Event::NodeGone { cause: EndCause::NodeLost }, Reason::NodeLost { after })
            }
            Err(_) if draft.snapshot.policy.kubernetes().is_some() => {
                let node = draft.instances[&serial].state().node().cloned();
                draft.warn(node.map_or(Subject::Instance(id.clone()), Subject::Node), Reason::NodeDeleted);
                missing.insert(id, since);
            }
            Err(_) => {
                draft.note(Subject::Instance(id.clone()), Severity::Warning, Reason::KeptUnready { after });
                missing.insert(id, since);
            }
        }
    }
    *draft.memory.missing_since = missing;
}

/// Will the machine be set up again unless its node comes back by itself?
pub(crate) fn awaits_setup(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft.memory.missing_since.contains_key(instance.id()) && can_be_set_up_again(draft, instance.serial())
}

/// Did the node go with a restart of its head, and does its pool still want such a machine?
fn can_be_set_up_again(draft: &Draft<'_>, serial: Serial) -> bool {
    let (policy, instance) = (&draft.snapshot.policy, &draft.instances[&serial]);
    let is_current =
        draft.offering(instance.offering()).is_some_and(|offering| !fleet::is_outdated(instance, offering));
    serial <= draft.memory.identity.session_since
        && instance.state().name() == StateName::Running
        && policy.sets_up(instance.offering())
        && policy.shutdown.is_none()
        && is_current
        && draft.notices.get(instance).is_none()
}

/// The step `install` does the rest.
fn set_up_again(draft: &mut Draft<'_>, old: Serial) {
    successor(draft, old, Reason::SetUpAgain);
    draft.apply(old, Event::MachineGone { cause: EndCause::Replaced }, Reason::MachineOwnedByOther);
}
