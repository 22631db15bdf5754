//! `cluster_is_ours`

use crate::world::World;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::whereabouts::{Port, host_of, is_loopback};
use ostler_model::{CloudPhase, WorkloadState};

/// Decisions in a cluster that may be another one than that of the machines at work.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let (memory, Some(state)) = (&world.snapshot.memory, world.state) else { return Vec::new() };
    let is_other = match world.snapshot.policy.polars() {
        Some(_) => is_unclaimed_copy(world),
        None => !memory.session.is_empty() && memory.session != state.session && !has_restarted(world, state),
    };
    if !is_other {
        return Vec::new();
    }
    if world.snapshot.policy.shutdown.is_some() {
        let strangers = strangers_ended(world);
        if world.shutdown_is_due() || !strangers.is_empty() {
            return strangers;
        }
    }
    let is_left_behind = |record: &&&Instance| {
        let Some(cloud) = record.state().cloud().filter(|_| record.state().node().is_some()) else {
            return false;
        };
        let is_here = world.snapshot.policy.polars().is_none()
            && (world.hosts.contains(cloud) || world.machine(record).is_some_and(|one| world.has_node(one)));
        let is_starting = world.machine(record).is_some_and(|one| one.phase < CloudPhase::Running);
        let is_gone = world.machine(record).is_none()
            && world.after.get(record.id()).is_none_or(|after| after.state().name().is_final());
        !is_here && !is_starting && !is_gone && !memory.overrides.adopted.contains(cloud)
    };
    let Some(record) = world.before.values().find(is_left_behind) else { return Vec::new() };
    let decides = world.events().any(|(_, event)| {
        use Event::{DrainRequested, InstallStarted, LaunchRequested, NodeGone};
        matches!(event, LaunchRequested { .. } | InstallStarted | DrainRequested { .. } | NodeGone { .. })
    });
    // A shadow records no dispute. It takes nothing over as long as the store remembers the same cluster.
    let remembers_the_same =
        world.memory().session == memory.session && world.memory().identity == memory.identity;
    let only_watches = world.snapshot.policy.is_shadow() && remembers_the_same;
    let accepts = !world.memory().identity.disputed && !only_watches;
    let message =
        || format!("the cluster would be taken for that of {}, which may be running in another", record.id());
    (decides || accepts).then(message).into_iter().collect()
}

/// In another cluster, `ostler down` may end only the machines that the store has launched or has had at work.
fn strangers_ended(world: &World<'_>) -> Vec<String> {
    let memory = &world.snapshot.memory;
    let own_name = format!("i-{:08x}-", memory.seed as u32);
    let is_known =
        |record: &Instance| record.launched_for().is_some() || record.state().name() != StateName::Allocated;
    let is_stranger = |record: &&Instance| {
        let token = world.machine(record).and_then(|machine| machine.launched_for.as_ref());
        record.state().cloud().is_some_and(|cloud| !memory.is_adopted(cloud))
            && token.is_none_or(|(name, _)| !name.as_str().starts_with(&own_name))
            && !world.before.get(record.id()).is_some_and(|before| is_known(before))
    };

    let leaving = world.plan.changed.iter().filter(|record| record.state().end_cause().is_some());
    let message = |record: &Instance| {
        format!("{} would be terminated, and may be a machine of this other cluster", record.id())
    };
    leaving.filter(is_stranger).map(message).collect()
}

/// The former head is gone if the new one stands in its place, or if nothing listens where it was.
fn has_restarted(world: &World<'_>, state: &WorkloadState) -> bool {
    let (policy, identity) = (&world.snapshot.policy, &world.snapshot.memory.identity);
    if policy.ray().is_none() {
        return false;
    }
    let (Some(then), Some(now)) = (&identity.vantage, &policy.ownership.vantage) else { return true };
    let same_way = (then.host, &then.endpoint) == (now.host, &now.endpoint);
    let (Some(old), Some(new)) = (&identity.head, &state.head) else {
        return same_way && identity.head.is_none();
    };
    let port =
        state.former_head.as_ref().filter(|former| former.raylet == old.raylet).map(|former| former.port);
    let is_reachable = then.host == now.host || !is_loopback(&old.raylet);
    let is_gone = is_reachable && (port == Some(Port::Closed) || old.raylet == new.raylet);
    let is_no_tunnel = !is_loopback(&now.endpoint) || old.is_local && new.is_local;
    let is_replaced =
        host_of(&old.raylet) == host_of(&new.raylet) || port == Some(Port::Silent) && is_no_tunnel;
    is_gone || same_way && is_replaced
}

/// A copy of the store at another place, whose scheduler has named none of its workers.
fn is_unclaimed_copy(world: &World<'_>) -> bool {
    let (policy, memory) = (&world.snapshot.policy, &world.snapshot.memory);
    let (Some(then), Some(now)) = (&memory.identity.vantage, &policy.ownership.vantage) else { return false };
    let names =
        memory.polars.target.iter().flat_map(|target| target.request.keep.union(&target.request.delete));
    let is_claimed = memory.identity.disputed
        && names.into_iter().any(|name| world.before.values().any(|one| one.name() == name));
    let is_copy = then.store.is_some() && now.store.is_some() && then.store != now.store;
    is_copy
        && (then.host, &then.endpoint) != (now.host, &now.endpoint)
        && policy.shutdown.is_none()
        && !is_claimed
}
