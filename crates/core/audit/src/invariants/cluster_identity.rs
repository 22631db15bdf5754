//! The invariant `cluster_is_ours`: if the observed cluster is not the one that Ostler's state store was written for,
//! nothing is decided while the store's machines may still be running in the original cluster.
//!
//! This happens if Ostler is pointed at the wrong address, or if its store is copied. The machines then seem to have no
//! nodes, and would be terminated although they are busy.
//!
//! A cluster is identified by its *session*: Ray's session name, or the UID of the `kube-system` namespace. Polars has
//! none, so there only a copied store is detected. A *record* is the stored state of one machine, `cloud` is the
//! provider's id of that machine, and `memory` is the planner's stored state.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::location::{ObserverLocation, PortState, host_of, is_loopback};
use ostler_model::{CloudPhase, WorkloadState};

/// Reports a plan that acts on a different cluster, or accepts it as its own, while a machine may be running elsewhere.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some(state) = replay.state else { return Vec::new() };
    let policy = &replay.snapshot.policy;
    let before = &replay.snapshot.memory;

    let is_different_cluster = if policy.polars().is_some() {
        is_unclaimed_store_copy(replay)
    } else {
        !before.session.is_empty() && before.session != state.session && !has_ray_restarted(replay, state)
    };
    if !is_different_cluster {
        return Vec::new();
    }

    // `ostler down` may remove the store's own machines. After its deadline, no other rule applies.
    if policy.shutdown.is_some() {
        let violations = check_shutdown_removals(replay);
        if replay.shutdown_is_due() || !violations.is_empty() {
            return violations;
        }
    }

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
    // Shadow mode does not set it, which is harmless as long as it leaves the stored identity unchanged.
    let after = replay.memory_after();
    let is_passive_shadow =
        policy.is_shadow() && after.session == before.session && after.identity == before.identity;
    let accepts_cluster = !after.identity.disputed && !is_passive_shadow;

    if !makes_decisions && !accepts_cluster {
        return Vec::new();
    }
    alloc::vec![format!(
        "the cluster would be taken for that of {}, which may be running in another",
        record.id()
    )]
}

/// Whether the record's machine has joined a cluster and may still be running, but has no node in the observed cluster.
/// A machine that an operator has adopted into this cluster does not count.
fn may_run_in_other_cluster(replay: &ReplayedPlan<'_>, record: &Instance) -> bool {
    let Some(cloud) = record.state().cloud() else { return false };
    if record.state().node().is_none() {
        return false;
    }

    let machine = replay.machine(record);
    let is_in_observed_cluster = replay.snapshot.policy.polars().is_none()
        && (replay.node_machine_ids.contains(cloud)
            || machine.is_some_and(|machine| replay.has_node(machine)));
    let is_starting = machine.is_some_and(|machine| machine.phase < CloudPhase::Running);
    let is_gone = machine.is_none()
        && replay.after.get(record.id()).is_none_or(|after| after.state().name().is_final());
    let is_adopted = replay.snapshot.memory.overrides.adopted.contains(cloud);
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
    let Some(cloud) = record.state().cloud() else { return false };

    // The name of each machine that Ostler launches begins with the seed, a random number that identifies the store.
    let own_prefix = format!("i-{:08x}-", memory.seed as u32);
    let launch_tag = replay.machine(record).and_then(|machine| machine.launched_for.as_ref());
    let has_own_name = launch_tag.is_some_and(|(name, _)| name.as_str().starts_with(&own_prefix));
    let was_managed = replay.before.get(record.id()).is_some_and(|before| {
        before.launch_cause().is_some() || before.state().name() != StateName::Allocated
    });
    !memory.is_adopted(cloud) && !has_own_name && !was_managed
}

/// Whether a new Ray session is a restart of the stored cluster. That is the case if the new head has taken the place
/// of the old one, or if nothing listens at the old head's address any more.
fn has_ray_restarted(replay: &ReplayedPlan<'_>, state: &WorkloadState) -> bool {
    let policy = &replay.snapshot.policy;
    let identity = &replay.snapshot.memory.identity;
    if policy.ray().is_none() {
        return false;
    }
    // Compare where Ostler ran when it wrote the store with where it runs now. Without both locations, there is no
    // evidence of a different cluster.
    let (Some(stored), Some(current)) = (&identity.observer, &policy.ownership.observer) else { return true };
    let is_same_route = has_same_route(stored, current);
    let (Some(old_head), Some(new_head)) = (&identity.head, &state.head) else {
        return is_same_route && identity.head.is_none();
    };

    // The poll may have tried to connect to the old head's raylet. `Closed` means that the connection was refused, and
    // `Silent` that nothing answered.
    let probe = state.former_head.as_ref().filter(|former| former.raylet == old_head.raylet);
    let old_port = probe.map(|former| former.port);

    // A loopback address refers to the old head only from the host on which it was recorded.
    let is_address_meaningful = stored.host == current.host || !is_loopback(&old_head.raylet);
    let is_old_head_gone =
        is_address_meaningful && (old_port == Some(PortState::Closed) || old_head.raylet == new_head.raylet);

    // Through a tunnel, a running head may be unreachable, so a silent port would prove nothing.
    let is_direct = !is_loopback(&current.endpoint) || old_head.is_local && new_head.is_local;
    let is_replaced = host_of(&old_head.raylet) == host_of(&new_head.raylet)
        || old_port == Some(PortState::Silent) && is_direct;

    is_old_head_gone || is_same_route && is_replaced
}

/// Whether a Polars workload runs on a copy of the store, from another host or for another endpoint, and its scheduler
/// has not named any of the store's workers in a request. Naming one would prove that they are this scheduler's.
fn is_unclaimed_store_copy(replay: &ReplayedPlan<'_>) -> bool {
    let policy = &replay.snapshot.policy;
    let memory = &replay.snapshot.memory;
    let (Some(stored), Some(current)) = (&memory.identity.observer, &policy.ownership.observer) else {
        return false;
    };

    let mut requested_names =
        memory.polars.target.iter().flat_map(|target| target.request.keep.union(&target.request.delete));
    let is_claimed = memory.identity.disputed
        && requested_names.any(|name| replay.before.values().any(|record| record.name() == name));
    let is_copy = stored.store.is_some() && current.store.is_some() && stored.store != current.store;
    is_copy && !has_same_route(stored, current) && policy.shutdown.is_none() && !is_claimed
}

/// Whether Ostler runs on the same host and uses the same endpoint as when the store was written.
fn has_same_route(stored: &ObserverLocation, current: &ObserverLocation) -> bool {
    stored.host == current.host && stored.endpoint == current.endpoint
}
