//! The invariant `cluster_is_ours`: if the observed cluster is not the one that Ostler's state store was written for,
//! and one of the store's machines may still be running in the original cluster, then a plan must not launch, set up or
//! drain a machine, declare a node gone, or accept the observed cluster as its own.
//!
//! The clusters differ if Ostler is pointed at the wrong address, or if its store is copied. The machines then seem to
//! have no nodes, and would be terminated although they are busy.
//!
//! A cluster is identified by its *session*: Ray's session name, or the UID of the `kube-system` namespace. Ray also
//! gets a new session when its head restarts, which [`has_ray_restarted`] recognizes. Polars has no session, so there
//! only a copied store is detected.
//!
//! `replay` holds the plan, and Ostler's stored *record* of each machine `before` and `after` the plan. `memory` is the
//! planner's stored state. An [`ObserverLocation`] is the host on which Ostler runs, the endpoint at which it reaches
//! the cluster, and a hash that identifies the store's file.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::location::{Head, ObserverLocation, PortState, host_of, is_loopback};
use ostler_model::{CloudPhase, WorkloadState};

/// Reports a plan that acts on a different cluster, or accepts it as its own, while a machine may be running elsewhere.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some(state) = replay.state else { return Vec::new() };
    let policy = &replay.snapshot.policy;
    let memory_before = &replay.snapshot.memory;

    let is_different_cluster = if policy.polars().is_some() {
        is_store_copied_to_other_scheduler(replay)
    } else {
        // The stored session is empty until Ostler has observed a cluster for the first time.
        let has_new_session = !memory_before.session.is_empty() && memory_before.session != state.session;
        has_new_session && !has_ray_restarted(replay, state)
    };
    if !is_different_cluster {
        return Vec::new();
    }

    // `ostler down` may remove the store's own machines. Once its grace period for running work is over, only the
    // removals are checked.
    if policy.shutdown.is_some() {
        let violations = check_shutdown_removals(replay);
        if replay.shutdown_is_due() || !violations.is_empty() {
            return violations;
        }
    }

    // Switching clusters is safe if no machine can be left behind in the original one.
    let Some(record) = replay.before.values().find(|record| may_run_in_other_cluster(replay, record)) else {
        return Vec::new();
    };
    let makes_decisions = replay.transitions().any(|transition| {
        use Event::{DrainRequested, InstallStarted, LaunchRequested, NodeGone};
        matches!(
            transition.event,
            LaunchRequested { .. } | InstallStarted | DrainRequested { .. } | NodeGone { .. }
        )
    });

    // The plan must set `disputed`, which stores that this may be a different cluster, and stops launches and drains.
    // Shadow mode (a dry run) does not set it, which is harmless as long as the stored identity stays unchanged.
    let memory_after = replay.memory_after();
    let is_harmless_dry_run = policy.is_shadow()
        && memory_after.session == memory_before.session
        && memory_after.identity == memory_before.identity;
    let accepts_cluster = !memory_after.identity.disputed && !is_harmless_dry_run;

    if !makes_decisions && !accepts_cluster {
        return Vec::new();
    }
    alloc::vec![format!(
        "the cluster would be taken for that of {}, which may be running in another",
        record.id()
    )]
}

/// Whether the record's machine may be running in a cluster other than the observed one. That requires that the record
/// names a node, so the machine once joined a cluster. It is ruled out if the machine has a node in the observed
/// cluster (which cannot be checked for Polars), is still booting, no longer exists, or was declared to be this
/// cluster's with `ostler adopt`.
fn may_run_in_other_cluster(replay: &ReplayedPlan<'_>, record: &Instance) -> bool {
    let Some(machine_id) = record.state().cloud_id() else { return false };
    if record.state().node().is_none() {
        return false;
    }

    // `None` if the provider does not list the machine.
    let machine = replay.machine(record);
    let is_in_observed_cluster = replay.snapshot.policy.polars().is_none()
        && (replay.node_machine_ids.contains(machine_id)
            || machine.is_some_and(|machine| replay.has_node(machine)));
    let is_starting = machine.is_some_and(|machine| machine.phase < CloudPhase::Running);
    let is_gone = machine.is_none()
        && replay.after.get(record.id()).is_none_or(|after| after.state().name().is_final());
    let is_adopted = replay.snapshot.memory.overrides.adopted.contains(machine_id);
    !is_in_observed_cluster && !is_starting && !is_gone && !is_adopted
}

/// In a different cluster, `ostler down` may remove only the machines that belong to the store. Reports all others.
fn check_shutdown_removals(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let removed = replay.plan.changed.iter().filter(|record| record.state().removal_cause().is_some());
    removed
        .filter(|record| is_foreign_machine(replay, record))
        .map(|record| {
            format!("{} would be terminated, and may be a machine of this other cluster", record.id())
        })
        .collect()
}

/// Whether the record has a machine that this store has neither launched nor had in service, and that no operator has
/// adopted.
fn is_foreign_machine(replay: &ReplayedPlan<'_>, record: &Instance) -> bool {
    let memory = &replay.snapshot.memory;
    let Some(machine_id) = record.state().cloud_id() else { return false };

    // A record has a launch cause if Ostler launched its machine. A machine that Ostler merely discovered stays
    // `Allocated` until it joins the cluster or Ostler acts on it.
    let was_managed = replay.before.get(record.id()).is_some_and(|before| {
        before.launch_cause().is_some() || before.state().name() != StateName::Allocated
    });
    if was_managed || memory.is_adopted(machine_id) {
        return false;
    }

    // The name of each machine that Ostler launches begins with the seed, a random number that identifies the store.
    let own_prefix = format!("i-{:08x}-", memory.seed as u32);
    let launch_tag = replay.machine(record).and_then(|machine| machine.launched_for.as_ref());
    let has_own_name = launch_tag.is_some_and(|(name, _)| name.as_str().starts_with(&own_prefix));
    !has_own_name
}

/// Whether a new session is a restart of the stored Ray cluster, rather than a different cluster. That is assumed if:
///
/// - Ostler's stored or current location is unknown, so that nothing suggests a different cluster;
/// - no head was stored, and Ostler's host and endpoint are unchanged;
/// - the old head [has certainly stopped](has_old_head_stopped); or
/// - the old head [has probably been replaced](is_old_head_replaced), and Ostler's host and endpoint are unchanged.
fn has_ray_restarted(replay: &ReplayedPlan<'_>, state: &WorkloadState) -> bool {
    let policy = &replay.snapshot.policy;
    let identity = &replay.snapshot.memory.identity;
    if policy.ray().is_none() {
        return false;
    }

    // Where Ostler ran when it wrote the store, and where it runs now.
    let (Some(stored), Some(current)) = (&identity.observer, &policy.ownership.observer) else { return true };
    let is_same_location = has_same_host_and_endpoint(stored, current);
    let Some(old_head) = &identity.head else { return is_same_location };
    let Some(new_head) = &state.head else { return false };

    // While observing the cluster, Ostler may have tried to connect to the old head's raylet.
    let probe = state.former_head.as_ref().filter(|former| former.raylet == old_head.raylet);
    let heads = HeadChange { old: old_head, new: new_head, old_port: probe.map(|former| former.port) };

    has_old_head_stopped(&heads, stored, current)
        || (is_same_location && is_old_head_replaced(&heads, current))
}

/// The Ray heads of the stored session and of the observed one. Each is identified by its raylet's `HOST:PORT`.
struct HeadChange<'a> {
    old: &'a Head,
    new: &'a Head,
    /// The result of connecting to the old head's raylet. `None` if Ostler has not tried.
    old_port: Option<PortState>,
}

/// Whether the old head cannot be running any more: its raylet's port refuses connections, or the new head's raylet
/// now listens at the very same address.
fn has_old_head_stopped(
    heads: &HeadChange<'_>,
    stored: &ObserverLocation,
    current: &ObserverLocation,
) -> bool {
    // An address such as 127.0.0.1:6380 refers to the old head only from the host on which it was recorded.
    if stored.host != current.host && is_loopback(&heads.old.raylet) {
        return false;
    }
    heads.old_port == Some(PortState::Closed) || heads.old.raylet == heads.new.raylet
}

/// Whether the new head has probably replaced the old one: it runs on the same host (10.0.0.5:4100 became
/// 10.0.0.5:4200), or the old head does not answer although Ostler should be able to reach it.
fn is_old_head_replaced(heads: &HeadChange<'_>, current: &ObserverLocation) -> bool {
    if host_of(&heads.old.raylet) == host_of(&heads.new.raylet) {
        return true;
    }

    // A loopback endpoint is probably a tunnel, unless the heads run on Ostler's own host. From outside of a tunnel,
    // even a running raylet may not answer.
    let are_heads_on_this_host = heads.old.is_local && heads.new.is_local;
    let may_be_tunnel = is_loopback(&current.endpoint) && !are_heads_on_this_host;
    heads.old_port == Some(PortState::Silent) && !may_be_tunnel
}

/// Whether the store of a Polars workload has been copied, and may now be serving a different scheduler. That requires
/// all of the following:
///
/// - The store's file is a copy of the one that was last written.
/// - Ostler's host or endpoint has changed.
/// - `ostler down` is not running.
/// - The scheduler has not proved that the store's workers are its own, by naming one of them in a request.
fn is_store_copied_to_other_scheduler(replay: &ReplayedPlan<'_>) -> bool {
    let policy = &replay.snapshot.policy;
    let memory = &replay.snapshot.memory;
    let (Some(stored), Some(current)) = (&memory.identity.observer, &policy.ownership.observer) else {
        return false;
    };

    // `store` is a hash that differs between a file and its copy. It is `None` if the store is not a file.
    let is_copy = stored.store.is_some() && current.store.is_some() && stored.store != current.store;
    if !is_copy || has_same_host_and_endpoint(stored, current) || policy.shutdown.is_some() {
        return false;
    }

    // The latest request (`target`) was copied with the store. So it is proof only after an earlier plan has noticed
    // the copy, and has set `disputed`.
    let mut requested_names =
        memory.polars.target.iter().flat_map(|target| target.request.keep.union(&target.request.delete));
    let has_named_stored_worker = memory.identity.disputed
        && requested_names.any(|name| replay.before.values().any(|record| record.name() == name));
    !has_named_stored_worker
}

/// Whether Ostler runs on the same host and uses the same endpoint as when the store was written.
fn has_same_host_and_endpoint(stored: &ObserverLocation, current: &ObserverLocation) -> bool {
    stored.host == current.host && stored.endpoint == current.endpoint
}
