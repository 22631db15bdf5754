//! Applies the removals that a Ray scaling policy proposes. The planner adds the checks that the policies lack:
//! protected machines stay, a TPU slice is removed only as a whole, and no offering or pool falls below its minimum.
//!
//! An *offering* is one node type or other kind of machine. A pool with `requirements` has many offerings, which share
//! its minimum. A `Serial` is the key of Ostler's record of a machine.

use super::input::PreparedInput;
use super::never_needed;
use super::slices::Slices;
use crate::draft::{Draft, Serial};
use crate::fleet::is_starting_or_running;
use crate::memory::former_offerings::idle_timeout_of;
use crate::steps::scale::execute::start_removal;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, OfferingId, Pool, PoolName, RemovalCause, Timestamp};
use ostler_scaling::decision::{Removal, Unfit};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::types::{Decision, KeepReason, Machine};

/// Whether a machine is removed for being idle, as opposed to a forced removal for a limit or a new configuration.
pub(super) const fn is_idle_removal(removal: &Removal) -> bool {
    matches!(removal.cause, RemovalCause::Idle | RemovalCause::UnneededWhileStarting)
}

/// Applies the forced removals, and then removes idle machines down to the minimums. Returns the idle machines that
/// stay for the minimum of a pool with `requirements`.
pub(crate) fn apply_removals(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput,
    decision: &Decision,
    observed_at: Timestamp,
) -> Vec<Serial> {
    if decision.removals.is_empty() {
        return Vec::new();
    }
    let machines = &prepared.input.machines;
    let slices = Slices::new(draft);
    let (mut idle, forced): (Vec<&Removal>, Vec<&Removal>) =
        decision.removals.iter().partition(|removal| is_idle_removal(removal));

    // A forced removal takes the machine's whole slice with it.
    for removal in forced {
        let Some(serial) = removable_instance(prepared, removal) else { continue };
        for member in slices.slice_members(serial) {
            start_removal(draft, member, removal.cause, observed_at);
        }
    }

    // An idle machine of a slice is removed only if all machines of the slice are idle.
    let idle_serials: BTreeSet<Serial> =
        idle.iter().filter_map(|removal| removable_instance(prepared, removal)).collect();
    let in_needed_slice = slices.members_of_remaining_slices(&idle_serials);
    let mut offering_surplus = OfferingSurplus::new(draft, prepared);
    let mut pool_surplus = surplus_by_pool(draft, prepared, decision);

    // In a pool with a minimum, remove the most expensive machines first, so that the cheapest ones stay. The machines
    // of other pools have the key `None`, so they come last and keep their order.
    idle.sort_by_cached_key(|removal| {
        let offering = draft.offering(&machines[removal.machine].offering);
        Reverse(offering.filter(|offering| offering.pool.min > 0).map(|offering| offering.price))
    });

    let early_removal_cause = early_removal_cause(draft, decision);
    let mut kept_for_minimum = Vec::new();
    for removal in idle {
        let Some(serial) = removable_instance(prepared, removal) else { continue };
        let machine = &machines[removal.machine];
        if in_needed_slice.contains(&serial) || !offering_surplus.allows_removing(machine) {
            continue;
        }

        // How many more nodes the machine's pool can spare. `None` if no shared minimum restricts this removal.
        let surplus = if counts_toward_pool_minimum(draft, machine) {
            pool_surplus.get_mut(draft.pool_name(&machine.offering))
        } else {
            None
        };
        if surplus.as_deref() == Some(&0) {
            draft.explain_kept(serial, KeepReason::Min);
            kept_for_minimum.push(serial);
            continue;
        }

        // The policy calls all of these removals idle, so find the cause that explains the timing to the user.
        let cause = if is_before_idle_timeout(draft, machine) {
            early_removal_cause
        } else if never_needed::skips_idle_timeout(draft, &draft.instances[&serial]) {
            RemovalCause::NeverNeeded
        } else {
            removal.cause
        };
        start_removal(draft, serial, cause, observed_at);

        // The removal may have to wait for a later plan. The machine then still counts.
        if !is_starting_or_running(draft.instances[&serial].state().name()) {
            offering_surplus.subtract(machine);
            if let Some(surplus) = surplus {
                *surplus -= 1;
            }
        }
    }
    kept_for_minimum
}

/// The launches to cancel, newest first. They have been sent to the provider but have no machine yet, no demand has
/// needed their offering's starting machines for longer than `pending_idle_timeout`, and no minimum needs them.
pub(super) fn unneeded_launches(
    draft: &Draft<'_>,
    prepared: &PreparedInput,
    decision: &Decision,
) -> Vec<InstanceId> {
    let input = &prepared.input;
    let Some(timeout) = input.pending_idle_timeout else { return Vec::new() };
    let timed_out: BTreeSet<&OfferingId> = input
        .offerings
        .iter()
        .filter(|state| state.unneeded_launches_for > Some(timeout))
        .map(|state| &state.offering.id)
        .collect();

    let mut surplus = OfferingSurplus::new(draft, prepared);
    let mut unneeded = Vec::new();
    for &(machine, _) in decision.kept.iter().rev().filter(|(_, reason)| *reason == KeepReason::Starting) {
        let machine = &input.machines[machine];
        if machine.stage == Stage::Requested
            && timed_out.contains(&machine.offering)
            && surplus.allows_removing(machine)
        {
            surplus.subtract(machine);
            unneeded.push(machine.instance.clone());
        }
    }
    unneeded
}

/// Whether a running node has not reached its idle timeout yet. The policy removes it only to make room for a launch.
fn is_before_idle_timeout(draft: &Draft<'_>, machine: &Machine) -> bool {
    let policy = &draft.snapshot.policy;
    let Some(ray_policy) = policy.ray() else { return false };
    if policy.is_ray_exact() || machine.stage != Stage::Running {
        return false;
    }

    let timeout = idle_timeout_of(draft.offering(&machine.offering), ray_policy);
    machine.node.as_ref().is_some_and(|node| timeout.is_none_or(|timeout| node.idle <= timeout))
}

/// The cause to report for nodes that are removed to make room: the limit that the launches would exceed otherwise.
/// If no shared limit or pool maximum blocks them, the cause is `RoomInCluster` if `max_workers` is set, and otherwise
/// `RoomInPool`.
fn early_removal_cause(draft: &Draft<'_>, decision: &Decision) -> RemovalCause {
    let mut limits = draft.launch_limits(|instance| is_starting_or_running(instance.state().name()));
    let mut blocker = None;
    for launch in &decision.launches {
        if limits.reserve_up_to(launch.offering, launch.count) < launch.count {
            blocker = limits.blocking_limit(launch.offering);
            break;
        }
    }

    match blocker {
        Some(Unfit::AtLimit { .. }) => RemovalCause::RoomInLimits,
        Some(Unfit::OfferingAtMax { .. } | Unfit::WholePoolAtMax { .. }) => RemovalCause::RoomInPool,
        _ if draft.snapshot.policy.max_workers.is_some() => RemovalCause::RoomInCluster,
        _ => RemovalCause::RoomInPool,
    }
}

/// For each pool whose offerings share a minimum, how many running nodes may be removed.
fn surplus_by_pool(
    draft: &Draft<'_>,
    prepared: &PreparedInput,
    decision: &Decision,
) -> BTreeMap<PoolName, u64> {
    let mut surplus = BTreeMap::new();
    for (pool, _) in draft.pools.iter().filter(|(pool, _)| pool.min > 0) {
        let machines = prepared.input.machines.iter().zip(&prepared.serials);
        let running = machines.filter(|(machine, serial)| {
            draft.pool_name(&machine.offering) == pool.name.as_str()
                && counts_toward_pool_minimum(draft, machine)
                && serial.is_some_and(|serial| {
                    is_starting_or_running(draft.instances[&serial].state().name())
                        && !draft.leaving.contains_key(&serial)
                })
        });
        // A pool with `min: 3` and `max: 3` has no surplus, but may give up one idle node to make room for a launch.
        let count = running.count() as u64 + u64::from(must_free_a_machine(draft, pool, decision));
        surplus.insert(pool.name.clone(), count.saturating_sub(pool.min.into()));
    }
    surplus
}

/// Whether the machine runs, accepts work, and belongs to an offering that is still configured.
fn counts_toward_pool_minimum(draft: &Draft<'_>, machine: &Machine) -> bool {
    machine.stage == Stage::Running
        && !machine.has_no_capacity()
        && draft.offering(&machine.offering).is_some()
}

/// Whether a pool of fixed size may drop one node below its minimum, because the launches have no room otherwise.
fn must_free_a_machine(draft: &Draft<'_>, pool: &Pool, decision: &Decision) -> bool {
    let launches = decision.launches.iter().map(|launch| (launch.offering, launch.count));
    pool.has_fixed_size()
        && !draft.launch_limits(|instance| is_starting_or_running(instance.state().name())).allows(launches)
}

/// The key of the record of the removal's machine. `None` if the machine is unmanaged or must stay: `ray-exact`, which
/// reproduces Ray's own autoscaler, does not know protected machines, and may call a busy node idle.
fn removable_instance(prepared: &PreparedInput, removal: &Removal) -> Option<Serial> {
    let machine = &prepared.input.machines[removal.machine];
    let is_busy = machine.node.as_ref().is_some_and(|node| node.busy);
    if machine.protected || (is_busy && removal.cause == RemovalCause::Idle) {
        return None;
    }
    prepared.serials[removal.machine]
}

/// How many machines each offering has above its minimum.
///
/// The policies count a machine until it is gone. Without this check, they could remove a second machine while the
/// first is still draining, and end up below the minimum.
pub(super) struct OfferingSurplus {
    /// The surplus of starting and running machines together.
    active: BTreeMap<OfferingId, u64>,
    /// The surplus of running machines alone. A running node is removed only from this, since a launch may still fail.
    running: BTreeMap<OfferingId, u64>,
}

impl OfferingSurplus {
    pub(super) fn new(draft: &Draft<'_>, prepared: &PreparedInput) -> Self {
        Self {
            active: surplus_by_offering(draft, prepared, is_starting_or_running),
            running: surplus_by_offering(draft, prepared, |state| state == StateName::Running),
        }
    }

    /// Whether the machine's offering keeps its minimum without it. That always holds for an offering that is no longer
    /// configured, and for a node that accepts no work.
    pub(super) fn allows_removing(&self, machine: &Machine) -> bool {
        let surplus = if machine.stage == Stage::Running { &self.running } else { &self.active };
        machine.has_no_capacity() || surplus.get(&machine.offering).is_none_or(|count| *count > 0)
    }

    /// Subtracts a machine that is being removed.
    pub(super) fn subtract(&mut self, machine: &Machine) {
        if let Some(count) = self.active.get_mut(&machine.offering) {
            *count = count.saturating_sub(1);
        }
        if machine.stage == Stage::Running
            && let Some(count) = self.running.get_mut(&machine.offering)
        {
            *count = count.saturating_sub(1);
        }
    }
}

/// For each configured offering, its machines beyond the minimum. Unmanaged nodes always count, and managed machines
/// count if `is_counted` holds for their state, unless they are closed for a removal.
fn surplus_by_offering(
    draft: &Draft<'_>,
    prepared: &PreparedInput,
    is_counted: fn(StateName) -> bool,
) -> BTreeMap<OfferingId, u64> {
    let managed = draft
        .instances
        .values()
        .filter(|instance| {
            is_counted(instance.state().name()) && !draft.leaving.contains_key(&instance.serial())
        })
        .map(Instance::offering);
    let machines = prepared.input.machines.iter().zip(&prepared.serials);
    let unmanaged = machines.filter(|(_, serial)| serial.is_none()).map(|(machine, _)| &machine.offering);

    let mut counts: BTreeMap<&OfferingId, u64> = BTreeMap::new();
    for offering in managed.chain(unmanaged) {
        *counts.entry(offering).or_insert(0) += 1;
    }

    let mut surplus = BTreeMap::new();
    for offering in &draft.snapshot.offerings {
        let count = counts.get(&offering.id).copied().unwrap_or(0);
        let effective_min = offering.min.min(offering.max);
        surplus.insert(offering.id.clone(), count.saturating_sub(u64::from(effective_min)));
    }
    surplus
}
