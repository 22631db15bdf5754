//! Is the observed cluster the one that the machines belong to?
//!
//! Another id of a Kubernetes cluster is always another cluster. Another session of Ray is a restart only with evidence.
//! Polars has no id, so there a store that was copied to another place stands for another cluster.

use super::members::{self, Members};
use crate::fleet;
use crate::memory::Identity;
use crate::reason::HoldReason;
use crate::snapshot::Snapshot;
use crate::snapshot::looks::Looks;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::whereabouts::{Port, Vantage, host_of, is_loopback};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, NodeKind, OfferingId, ProviderId, WorkloadPolicy, WorkloadState,
};
use ostler_scaling::fleet::Stage;

/// The observed cluster, as against the one that the store knows.
pub(crate) enum View {
    /// The same one, or none was observed.
    Same,
    /// The same one with a new session.
    Restarted,
    /// Possibly another one, but no machine is left behind in the earlier one.
    Switched,
    /// Possibly another one, while machines may be at work in theirs.
    Disputed(Dispute),
}

pub(crate) struct Dispute {
    pub(crate) why: HoldReason,
    /// The machines that may be at work.
    pub(crate) machines: BTreeSet<(CloudId, OfferingId)>,
}

pub(crate) fn view(snapshot: &Snapshot) -> View {
    let Some((state, _)) = snapshot.seen() else { return View::Same };
    let by_session = || by_session(snapshot, state);
    let elsewhere = || joined_elsewhere(snapshot).map(View::Disputed);
    if snapshot.policy.shutdown.is_none() {
        return elsewhere().unwrap_or_else(by_session);
    }

    // At the deadline of `ostler down`, machines end wherever their nodes are. The store's word still counts.
    match by_session() {
        view @ View::Disputed(_) => view,
        view if snapshot.policy.shutdown_is_due(snapshot.now) => view,
        view => elsewhere().unwrap_or(view),
    }
}

/// Could the listed machines be those of another cluster? Providers follow the same kubeconfig, so a Kubernetes cluster that
/// does not answer may not be the store's either.
pub(crate) fn may_be_another(draft: &crate::draft::Draft<'_>) -> bool {
    let is_silent = draft.snapshot.policy.kubernetes().is_some() && draft.snapshot.seen().is_none();
    draft.memory.identity.disputed || is_silent && !draft.memory.session.is_empty()
}

/// Compares the observed cluster with the one that the store remembers.
fn by_session(snapshot: &Snapshot, state: &WorkloadState) -> View {
    let (memory, vantage) = (&snapshot.memory, snapshot.policy.ownership.vantage.as_ref());
    let is_same_session = memory.session.is_empty() || memory.session == state.session;
    let why = match snapshot.policy.workload {
        WorkloadPolicy::Polars(_) if is_foreign_copy(snapshot) => HoldReason::StoreCopied,
        WorkloadPolicy::Polars(_) => return View::Same,
        _ if is_same_session => return View::Same,
        WorkloadPolicy::Ray(_) if is_restart(&memory.identity, vantage, state) => return View::Restarted,
        // A GCS answers a moment before its head has registered.
        WorkloadPolicy::Ray(_) if state.head.is_none() && memory.identity.vantage.as_ref() == vantage => {
            HoldReason::NoHead
        }
        _ => HoldReason::OtherCluster {
            session: state.session.clone(),
            former: memory.session.clone(),
            former_head: memory.identity.head.as_ref().map(|head| head.raylet.clone()),
        },
    };
    let machines = left_behind(snapshot);
    let must_wait = match why {
        // `ostler down` never moves on to another cluster, because it would end the machines there.
        _ if snapshot.policy.shutdown.is_some() => true,
        // The evidence for a restart is yet to come.
        HoldReason::NoHead => true,
        HoldReason::OtherCluster { former_head: Some(ref raylet), .. } => port_of(raylet, state).is_none(),
        // No node will ever show whose worker comes of such a launch, or is missing from a list that failed.
        HoldReason::StoreCopied => {
            snapshot.instances.iter().any(|record| is_being_launched(snapshot, record))
                || snapshot.listings.values().any(|listing| listing.result.is_err())
        }
        _ => false,
    };
    if machines.is_empty() && !must_wait { View::Switched } else { View::Disputed(Dispute { why, machines }) }
}

fn is_being_launched(snapshot: &Snapshot, record: &Instance) -> bool {
    record.state().name() == StateName::Requested
        && snapshot.now.since(record.since()) <= snapshot.policy.timeouts.request
}

/// Is there evidence that the head of the former session is gone?
fn is_restart(identity: &Identity, vantage: Option<&Vantage>, state: &WorkloadState) -> bool {
    // Earlier releases did not record where the head was, and upgrading them often restarts it.
    let Some((before, now)) = identity.vantage.as_ref().zip(vantage) else { return true };
    let same_host = before.host == now.host;
    let same_way = same_host && before.endpoint == now.endpoint;
    let Some(old) = &identity.head else { return same_way };
    let Some(new) = &state.head else { return false };
    if same_way && host_of(&old.raylet) == host_of(&new.raylet) {
        return true;
    }
    // From another host, a loopback address does not lead to the former head.
    if !same_host && is_loopback(&old.raylet) {
        return false;
    }
    match port_of(&old.raylet, state) {
        _ if old.raylet == new.raylet => true,
        Some(Port::Closed) => true,
        // A name may lead to a replacement, but a loopback port may be a tunnel that leads anywhere.
        Some(Port::Silent) => same_way && (!is_loopback(&now.endpoint) || old.is_local && new.is_local),
        Some(Port::Open) | None => false,
    }
}

/// `None` until the workload has tried this former head.
fn port_of(raylet: &str, state: &WorkloadState) -> Option<Port> {
    state.former_head.as_ref().filter(|former| former.raylet == raylet).map(|former| former.port)
}

/// Is the store a copy that serves at another place, to a scheduler that has not named any of its workers?
fn is_foreign_copy(snapshot: &Snapshot) -> bool {
    let identity = &snapshot.memory.identity;
    let Some((before, now)) = identity.vantage.as_ref().zip(snapshot.policy.ownership.vantage.as_ref())
    else {
        return false;
    };
    let has_moved = before.host != now.host || before.endpoint != now.endpoint;
    let is_copy = before.store.zip(now.store).is_some_and(|(before, now)| before != now);
    // The request that was copied with the store is dropped when the dispute begins.
    let request =
        snapshot.memory.polars.target.as_ref().filter(|_| identity.disputed).map(|target| &target.request);
    let is_named = |record: &Instance| {
        request.is_some_and(|request| {
            request.keep.contains(record.name()) || request.delete.contains(record.name())
        })
    };
    has_moved && is_copy && snapshot.policy.shutdown.is_none() && !snapshot.instances.iter().any(is_named)
}

/// Machines of the former cluster that may be at work, that have no node in the observed one, and that no operator has
/// adopted into it.
fn left_behind(snapshot: &Snapshot) -> BTreeSet<(CloudId, OfferingId)> {
    let (members, memory) = (Members::of(snapshot), &snapshot.memory);
    let is_polars = snapshot.policy.polars().is_some();
    // A machine that is still starting will be confirmed by its node, or held.
    let may_work = |machine: &CloudInstance| match machine.phase {
        CloudPhase::Queued | CloudPhase::Pending => is_polars,
        CloudPhase::Running => true,
        CloudPhase::Stopping => false,
    };
    let looks = Looks::of(snapshot);
    let is_up = |record: &Instance| {
        members
            .node_on(record)
            .is_some_and(|node| node.status.is_up() && record.state().node() == Some(&node.id))
    };
    let may_exist = |record: &Instance| !looks.has_vanished(record, is_up(record));
    let is_left = |record: &&Instance| {
        fleet::stage(record.state().name()) != Stage::Ending
            && members.machine(record).map_or_else(|| may_exist(record), may_work)
            && (is_polars || members.node_on(record).is_none())
            && !memory.identity.unconfirmed.contains(record.id())
    };
    let machine_of = |record: &Instance| Some((record.state().cloud()?.clone(), record.offering().clone()));
    let recorded: BTreeSet<_> = snapshot.instances.iter().filter_map(machine_of).collect();
    // The original of a copied store has gone on launching machines. No node shows whose a Polars worker is.
    let would_be_ours = |provider: &ProviderId, one: &CloudInstance| {
        one.launched_for.iter().any(|(name, _)| memory.serial_of(name).is_some())
            || is_polars && !snapshot.policy.ownership.needs_proof(provider, one)
    };
    let listed = snapshot.listings.iter().flat_map(|(provider, listing)| {
        listing.result.iter().flatten().filter(move |one| would_be_ours(provider, one))
    });
    let newer = listed.filter(|one| may_work(one) && (is_polars || !members.has_node(one)));
    let newer =
        newer.map(|one| (one.id.clone(), one.pool.clone())).filter(|machine| !recorded.contains(machine));
    let machines = snapshot.instances.iter().filter(is_left).filter_map(machine_of).chain(newer);
    machines.filter(|(cloud, _)| !memory.overrides.adopted.contains(cloud)).collect()
}

/// Machines that Ostler found have joined a cluster, by their provider's word, and no machine has a node in this one.
fn joined_elsewhere(snapshot: &Snapshot) -> Option<Dispute> {
    let memory = &snapshot.memory;
    let listed = snapshot.listings.iter().flat_map(|(provider, listing)| {
        listing.result.iter().flatten().map(move |machine| (provider, machine))
    });
    let mut joined = listed.filter(|(_, machine)| has_joined(machine)).peekable();
    joined.peek()?;
    let (state, _) = snapshot.seen()?;
    // This is asked in every plan, and nearly always the first machine has a node.
    if joined
        .clone()
        .take(1)
        .any(|(_, one)| state.nodes.iter().any(|node| node.cloud.as_ref() == Some(&one.id)))
        || Members::of(snapshot).any_has_node()
    {
        return None;
    }
    let records =
        snapshot.instances.iter().filter_map(|one| Some(((one.state().cloud()?, one.offering()), one.id())));
    let records: BTreeMap<_, _> = records.collect();
    let found = joined.filter(|(provider, machine)| match records.get(&(&machine.id, &machine.pool)) {
        Some(record) => {
            memory.identity.unconfirmed.contains(*record) && !memory.overrides.adopted.contains(&machine.id)
        }
        None => members::needs_confirmation(snapshot, memory, provider, machine),
    });
    let found: Vec<&CloudInstance> = found.map(|(_, machine)| machine).collect();
    let node = found.iter().filter_map(|machine| machine.joined_as.clone()).min()?;
    let machines = found.iter().map(|machine| (machine.id.clone(), machine.pool.clone())).collect();
    Some(Dispute { why: HoldReason::NodesElsewhere { node }, machines })
}

fn has_joined(machine: &CloudInstance) -> bool {
    machine.joined_as.is_some() && machine.kind == NodeKind::Worker && machine.phase != CloudPhase::Stopping
}
