//! Decides whether the observed cluster is the one that the recorded machines belong to.
//!
//! If Ostler is pointed at the wrong cluster, all of its machines look as if they had lost their nodes, and would be
//! terminated. So each plan first compares the cluster's *session* with the one in Ostler's state store. The session is
//! Ray's session name, or the UID of a Kubernetes cluster's `kube-system` namespace.
//!
//! - A Kubernetes cluster with another session is always another cluster.
//! - A new Ray session counts as a restart only if there is evidence that the former head is gone.
//! - Polars has no cluster id. There, a state store that was copied and is used from another host or endpoint is
//!   treated as another cluster.
//!
//! If the cluster may be another one while machines may still work in the former one, it is *disputed*, and scaling
//! stops. A record is Ostler's stored state of one machine, and `cloud` is the provider's id of a machine.

use super::members::{self, ClusterMembers};
use crate::draft::Draft;
use crate::fleet::{self, machine_key};
use crate::memory::Identity;
use crate::reason::HoldReason;
use crate::snapshot::Snapshot;
use crate::snapshot::listing_times::ListingTimes;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::location::{ObserverLocation, PortState, host_of, is_loopback};
use ostler_model::{CloudId, CloudInstance, CloudPhase, NodeKind, OfferingId, WorkloadPolicy, WorkloadState};
use ostler_scaling::fleet::Stage;

/// How the observed cluster relates to the one that the store remembers.
pub(crate) enum ClusterMatch {
    /// The cluster is the same, or could not be observed.
    Same,
    /// The cluster is the same, and has a new session.
    Restarted,
    /// The cluster may be another one, but no machine is left behind in the former one, so Ostler accepts it.
    Switched,
    /// The cluster may be another one, and machines may still be working in the former one, so scaling is on hold.
    Disputed(Dispute),
}

/// Why a workload is on hold until the identity of its cluster is settled.
pub(crate) struct Dispute {
    pub(crate) why: HoldReason,
    /// The machines that may be working in another cluster.
    pub(crate) machines: BTreeSet<(CloudId, OfferingId)>,
}

/// Compares the observed cluster with the one in the state store. The result is also `Disputed` if the providers report
/// that the machines have joined some other cluster.
pub(crate) fn identify(snapshot: &Snapshot) -> ClusterMatch {
    let Some((state, _)) = snapshot.observed_state() else { return ClusterMatch::Same };
    if snapshot.policy.shutdown.is_none() {
        return match find_nodes_elsewhere(snapshot) {
            Some(dispute) => ClusterMatch::Disputed(dispute),
            None => compare_with_store(snapshot, state),
        };
    }

    // After the deadline of `ostler down`, machines are terminated wherever their nodes are. Only a mismatch with the
    // store still prevents that.
    let by_store = compare_with_store(snapshot, state);
    if matches!(by_store, ClusterMatch::Disputed(_)) || snapshot.policy.shutdown_is_due(snapshot.now) {
        return by_store;
    }
    find_nodes_elsewhere(snapshot).map_or(by_store, ClusterMatch::Disputed)
}

/// Whether the listed machines could be those of another cluster. Providers use the same kubeconfig as the workload, so
/// if a Kubernetes cluster cannot be observed, their listings may not be from the store's cluster either.
pub(crate) fn may_be_other_cluster(draft: &Draft<'_>) -> bool {
    let is_unobserved_kubernetes =
        draft.snapshot.policy.kubernetes().is_some() && draft.snapshot.observed_state().is_none();
    draft.memory.identity.disputed || (is_unobserved_kubernetes && !draft.memory.session.is_empty())
}

/// Compares the observed cluster with the one that the store remembers. If they may differ, Ostler switches to the
/// observed one unless a machine would be left behind, or [`must_not_switch`] forbids it.
fn compare_with_store(snapshot: &Snapshot, state: &WorkloadState) -> ClusterMatch {
    let memory = &snapshot.memory;
    // The host on which Ostler runs, and the endpoint through which it reaches the cluster.
    let observer = snapshot.policy.ownership.observer.as_ref();
    let is_same_session = memory.session.is_empty() || memory.session == state.session;
    let why = match snapshot.policy.workload {
        WorkloadPolicy::Polars(_) if is_copied_store(snapshot) => HoldReason::StoreCopied,
        WorkloadPolicy::Polars(_) => return ClusterMatch::Same,
        _ if is_same_session => return ClusterMatch::Same,
        WorkloadPolicy::Ray(_) if is_head_restart(&memory.identity, observer, state) => {
            return ClusterMatch::Restarted;
        }
        // Ray's GCS responds a moment before the head node has registered.
        WorkloadPolicy::Ray(_) if state.head.is_none() && memory.identity.observer.as_ref() == observer => {
            HoldReason::NoHead
        }
        _ => HoldReason::OtherCluster {
            session: state.session.clone(),
            former: memory.session.clone(),
            former_head: memory.identity.head.as_ref().map(|head| head.raylet.clone()),
        },
    };

    let machines = machines_left_behind(snapshot);
    if machines.is_empty() && !must_not_switch(snapshot, state, &why) {
        ClusterMatch::Switched
    } else {
        ClusterMatch::Disputed(Dispute { why, machines })
    }
}

/// Whether Ostler must not move on to the observed cluster, even if no machine is known to be left behind.
fn must_not_switch(snapshot: &Snapshot, state: &WorkloadState, why: &HoldReason) -> bool {
    // `ostler down` never moves on to another cluster, because it would terminate the machines there.
    if snapshot.policy.shutdown.is_some() {
        return true;
    }
    match why {
        // The evidence for a restart may still arrive: the new head's address, or the state of the former head's port.
        HoldReason::NoHead => true,
        HoldReason::OtherCluster { former_head: Some(raylet), .. } => {
            former_head_port(raylet, state).is_none()
        }
        // A launch in flight or a failed listing may hide a Polars worker, and no node would ever show which cluster
        // that worker serves.
        HoldReason::StoreCopied => {
            snapshot.instances.iter().any(|record| is_launch_in_flight(snapshot, record))
                || snapshot.listings.values().any(|listing| listing.result.is_err())
        }
        _ => false,
    }
}

fn is_launch_in_flight(snapshot: &Snapshot, record: &Instance) -> bool {
    record.state().name() == StateName::Requested
        && snapshot.now.since(record.since()) <= snapshot.policy.timeouts.request
}

/// Whether there is evidence that the Ray head of the former session is gone, and the observed head replaces it.
/// `observer` is the host on which Ostler now runs, and the endpoint through which it reaches the cluster.
/// `identity` holds the same for the former session, and that session's head.
fn is_head_restart(identity: &Identity, observer: Option<&ObserverLocation>, state: &WorkloadState) -> bool {
    // Without both locations, assume a restart. Earlier releases recorded none, and upgrading often restarts the head.
    let Some((former_observer, observer)) = identity.observer.as_ref().zip(observer) else { return true };
    let is_same_host = former_observer.host == observer.host;
    let is_same_host_and_endpoint = is_same_host && former_observer.endpoint == observer.endpoint;

    // If the former head was never observed, Ostler's own location is all that can be compared.
    let Some(former_head) = &identity.head else { return is_same_host_and_endpoint };
    let Some(head) = &state.head else { return false };

    // The same endpoint leads to a head on the same machine. `raylet` is a head's `HOST:PORT`, whose port may change.
    if is_same_host_and_endpoint && host_of(&former_head.raylet) == host_of(&head.raylet) {
        return true;
    }
    // From another host, a loopback address does not lead to the former head, so its port proves nothing.
    if !is_same_host && is_loopback(&former_head.raylet) {
        return false;
    }
    // Two heads cannot listen on one address and port, so the former one has stopped.
    if former_head.raylet == head.raylet {
        return true;
    }

    // The head has moved. While observing the cluster, Ostler also tries to connect to the former head's raylet.
    match former_head_port(&former_head.raylet, state) {
        Some(PortState::Closed) => true,
        // The former head's machine does not respond. An unchanged endpoint such as `ray.example.com:6379` may well
        // lead to its replacement. But `localhost:6379` may be a tunnel to any cluster, so it counts only if both heads
        // have an address of Ostler's own host.
        Some(PortState::Silent) => {
            let are_both_heads_local = former_head.is_local && head.is_local;
            is_same_host_and_endpoint && (!is_loopback(&observer.endpoint) || are_both_heads_local)
        }
        Some(PortState::Open) | None => false,
    }
}

/// The state of the former head's raylet port. `None` until a connection to it has been tried.
fn former_head_port(raylet: &str, state: &WorkloadState) -> Option<PortState> {
    state.former_head.as_ref().filter(|former| former.raylet == raylet).map(|former| former.port)
}

/// Whether the state store of a Polars workload is a copy, and is used from another host or endpoint than the original.
/// Always `false` during `ostler down`, and once the scheduler has named one of the recorded workers.
fn is_copied_store(snapshot: &Snapshot) -> bool {
    let Some(former) = &snapshot.memory.identity.observer else { return false };
    let Some(current) = &snapshot.policy.ownership.observer else { return false };
    let has_moved = former.host != current.host || former.endpoint != current.endpoint;
    // `store` is a hash that differs between the store's file and any copy of it. It is `None` if there is no file.
    let is_copy = former.store.zip(current.store).is_some_and(|(former, current)| former != current);
    has_moved && is_copy && snapshot.policy.shutdown.is_none() && !has_scheduler_named_a_worker(snapshot)
}

/// Whether the Polars scheduler has named a recorded worker during the dispute, in a request to keep or to delete it.
/// That shows that the workers serve this scheduler.
fn has_scheduler_named_a_worker(snapshot: &Snapshot) -> bool {
    // Before the dispute, the stored request is the one that was copied. It is dropped when the dispute begins.
    if !snapshot.memory.identity.disputed {
        return false;
    }
    let Some(target) = &snapshot.memory.polars.target else { return false };
    let request = &target.request;
    snapshot
        .instances
        .iter()
        .any(|record| request.keep.contains(record.name()) || request.delete.contains(record.name()))
}

/// The machines that may be working in the former cluster, have no node in the observed one, and have not been adopted
/// by an operator.
fn machines_left_behind(snapshot: &Snapshot) -> BTreeSet<(CloudId, OfferingId)> {
    let memory = &snapshot.memory;
    let members = ClusterMembers::new(snapshot);
    let listing_times = ListingTimes::new(snapshot);
    // The nodes of a Polars cluster are derived from the listings, so they do not show which cluster a worker serves.
    let is_polars = snapshot.policy.polars().is_some();
    let may_be_working = |machine: &CloudInstance| match machine.phase {
        // Outside Polars, a machine that is still starting does not count: either its node joins the observed cluster
        // later, or the machine is then left alone for an operator to decide.
        CloudPhase::Queued | CloudPhase::Pending => is_polars,
        CloudPhase::Running => true,
        CloudPhase::Stopping => false,
    };

    let mut left_behind = BTreeSet::new();
    // Check the machines with a record, except for those that were never tied to the former cluster (`unconfirmed`).
    for record in &snapshot.instances {
        let is_being_terminated = fleet::stage(record.state().name()) == Stage::Terminating;
        if is_being_terminated || memory.identity.unconfirmed.contains(record.id()) {
            continue;
        }
        let node = members.node_on(record);
        let may_work = match members.machine(record) {
            Some(machine) => may_be_working(machine),
            // An unlisted machine may still work, until a listing is recent enough to show that it is gone.
            None => {
                let node_is_up =
                    node.is_some_and(|node| node.status.is_up() && record.state().node() == Some(&node.id));
                !listing_times.has_vanished(record, node_is_up)
            }
        };
        if may_work && (is_polars || node.is_none()) {
            left_behind.extend(machine_key(record));
        }
    }

    // If this store is a copy, the original may have launched machines of which it has no record. Their ids contain the
    // same random seed as those of this store.
    let recorded: BTreeSet<_> = snapshot.instances.iter().filter_map(machine_key).collect();
    for (provider, machine) in snapshot.listed_machines_with_provider() {
        let has_own_seed =
            machine.launched_for.as_ref().is_some_and(|(name, _)| memory.serial_of(name).is_some());
        // For Polars, any machine that needs no proof of ownership would get a record too.
        let would_be_adopted =
            has_own_seed || (is_polars && !snapshot.policy.ownership.needs_proof(provider, machine));
        if would_be_adopted && may_be_working(machine) && (is_polars || !members.has_node(machine)) {
            let key = (machine.id.clone(), machine.offering.clone());
            if !recorded.contains(&key) {
                left_behind.insert(key);
            }
        }
    }

    left_behind.retain(|(cloud, _)| !memory.overrides.adopted.contains(cloud));
    left_behind
}

/// Detects that the machines belong to another cluster without help from the store: a provider reports that machines
/// have joined a cluster, but no listed machine has a node in the observed one. Only *unconfirmed* machines count,
/// which nothing else ties to the observed cluster (see [`members`]).
fn find_nodes_elsewhere(snapshot: &Snapshot) -> Option<Dispute> {
    let memory = &snapshot.memory;
    let joined = snapshot.listed_machines_with_provider().filter(|(_, machine)| is_joined_worker(machine));
    let (_, first) = joined.clone().next()?;
    let (state, _) = snapshot.observed_state()?;

    // This runs in every plan. The first machine nearly always has a node, which saves building the index.
    let first_has_node = state.nodes.iter().any(|node| node.cloud.as_ref() == Some(&first.id));
    if first_has_node || ClusterMembers::new(snapshot).any_has_node() {
        return None;
    }

    let record_ids: BTreeMap<_, _> = snapshot
        .instances
        .iter()
        .filter_map(|record| Some(((record.state().cloud_id()?, record.offering()), record.id())))
        .collect();
    let mut unconfirmed: Vec<&CloudInstance> = Vec::new();
    for (provider, machine) in joined {
        let is_unconfirmed = match record_ids.get(&(&machine.id, &machine.offering)) {
            Some(&id) => {
                memory.identity.unconfirmed.contains(id) && !memory.overrides.adopted.contains(&machine.id)
            }
            None => members::needs_confirmation(snapshot, memory, provider, machine),
        };
        if is_unconfirmed {
            unconfirmed.push(machine);
        }
    }

    let node = unconfirmed.iter().filter_map(|machine| machine.joined_as.clone()).min()?;
    let machines = unconfirmed.iter().map(|machine| (machine.id.clone(), machine.offering.clone())).collect();
    Some(Dispute { why: HoldReason::NodesElsewhere { node }, machines })
}

/// Whether the provider reports that the machine is a worker that has joined some cluster, and is not stopping.
fn is_joined_worker(machine: &CloudInstance) -> bool {
    machine.joined_as.is_some() && machine.kind == NodeKind::Worker && machine.phase != CloudPhase::Stopping
}
