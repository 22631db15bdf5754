//! Finds the machines that a plan does not need, and gives a reason for keeping each of the others.
//!
//! For each offering (kind of machine), unneeded starting machines are cancelled first. Then running machines whose
//! idle timeout has passed are removed, the longest idle first. Neither step takes an offering below its minimum.
//!
//! A machine is *starting* until its node runs. It is first *queued* (the launch is not sent to the provider yet), then
//! *requested* (sent, but the provider lists no machine), and then exists and boots. Names with `pending` refer to all
//! of these stages, as in Ray.
//!
//! A running node has two clocks. `unused` is the time since it last ran work. `idle` also restarts whenever the node
//! is needed for a `request_resources` call or for spare capacity (*headroom*). For example, a node that ran its last
//! task an hour ago, and served a `request_resources` call until a minute ago, is unused for an hour and idle for a
//! minute. Removal depends on `idle`. Other steps use `unused` to find the nodes that only a `request_resources` call
//! or headroom keeps.

use super::context::Context;
use super::plan::{NeededBy, Plan};
use super::types::KeepReason;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{Millis, OfferingId, OfferingIx, RemovalCause};

/// The result of [`find_removals`].
#[derive(Default)]
pub(super) struct IdleMachines {
    /// The idle and unneeded machines to remove. Removals that were decided by earlier steps are not repeated.
    pub(super) removals: Vec<Removal>,
    /// For each machine that is not removed, the reason to keep it.
    pub(super) kept: Vec<(MachineIx, KeepReason)>,
    /// The offerings with unneeded starting machines. The planner keeps one timer for each of these offerings, and
    /// passes its duration to the next decision.
    pub(super) offerings_with_unneeded_launches: Vec<OfferingId>,
}

/// Decides for every machine whether it is removed as idle, given what `plan` needs.
pub(super) fn find_removals(ctx: &Context<'_>, plan: &Plan) -> IdleMachines {
    // The entry of a machine becomes `None` when the machine is removed.
    let mut keep_reasons: Vec<Option<KeepReason>> =
        (0..ctx.input.machines.len()).map(|machine| Some(keep_reason(ctx, plan, machine))).collect();

    // Skip the machines that are outdated or above a limit (`fleet.removals`), and those that earlier rounds of this
    // decision have chosen for removal (`assumed_removals`).
    for removal in plan.fleet.removals.iter().chain(&ctx.assumed_removals) {
        keep_reasons[removal.machine] = None;
    }

    let mut machines_by_offering: BTreeMap<Option<OfferingIx>, Vec<usize>> = BTreeMap::new();
    for &machine in &ctx.machines_by_id {
        if plan.fleet.is_retained[machine] {
            machines_by_offering.entry(ctx.offering_of[machine]).or_default().push(machine);
        }
    }

    let launches = plan.launches_per_offering(ctx);
    let mut idle = IdleMachines::default();
    for (&offering, machines) in &machines_by_offering {
        let launch_count = offering.map_or(0, |offering| launches[offering]);
        idle.add_removals_for_offering(ctx, plan, offering, machines, launch_count, &mut keep_reasons);
    }

    for (machine, reason) in keep_reasons.into_iter().enumerate() {
        if let Some(reason) = reason {
            idle.kept.push((MachineIx(machine), reason));
        }
    }
    idle
}

impl IdleMachines {
    /// Chooses the removals among the `machines` of one offering that no earlier step has removed, and clears their
    /// `keep_reasons`. `launch_count` is how many more the plan launches.
    fn add_removals_for_offering(
        &mut self,
        ctx: &Context<'_>,
        plan: &Plan,
        offering: Option<OfferingIx>,
        machines: &[usize],
        launch_count: u64,
        keep_reasons: &mut [Option<KeepReason>],
    ) {
        let state = offering.map(|offering| &ctx.input.offerings[offering]);
        let minimum = state.map_or(0, |state| state.offering.min.into());
        let above_minimum = (machines.len() as u64 + launch_count).saturating_sub(minimum);
        let mut above_minimum = usize::try_from(above_minimum).unwrap_or(usize::MAX);
        let unneeded_starting = machines.iter().copied().filter(|&machine| {
            ctx.is_starting(machine)
                && plan.needed_by[machine] == NeededBy::Nothing
                && ctx.is_removable(machine)
        });

        // Cancel unneeded starting machines if the offering has had any for longer than `pending_idle_timeout`. All its
        // machines share that timer. A missing timeout counts as zero, but only queued launches are cancelled then.
        let pending_timeout = ctx.input.pending_idle_timeout;
        let launches_unneeded_for = state.and_then(|state| state.unneeded_launches_for);
        let mut cancelled = Vec::new();
        if launches_unneeded_for.is_some_and(|duration| duration > pending_timeout.unwrap_or_default()) {
            cancelled.extend(
                unneeded_starting.clone().filter(|&machine| can_cancel(ctx, machine)).take(above_minimum),
            );
        }
        above_minimum -= cancelled.len();
        for &machine in &cancelled {
            keep_reasons[machine] = None;
        }

        // Remove running machines whose idle timeout has passed, as far as the minimum allows.
        let mut expired: Vec<usize> = machines
            .iter()
            .copied()
            .filter(|&machine| is_kept_only_by_minimum(keep_reasons[machine]))
            .collect();
        expired.sort_by_key(|&machine| {
            Reverse(ctx.input.machines[machine].node.as_ref().map_or(Millis(0), |node| node.idle))
        });
        expired.truncate(above_minimum);

        // A running machine serves the minimum better than a queued launch. So if the minimum would depend on queued
        // launches, cancel those instead of removing running machines. For example, with a minimum of 2, two expired
        // machines and one queued launch, one expired machine would be removed. The launch is cancelled instead.
        let queued: Vec<usize> = unneeded_starting
            .clone()
            .filter(|&machine| {
                ctx.input.machines[machine].stage == Stage::Queued && keep_reasons[machine].is_some()
            })
            .collect();
        let spare_after_removals = above_minimum - expired.len();
        let queued_needed_for_minimum = queued.len().saturating_sub(spare_after_removals);
        let swap_count = queued_needed_for_minimum.min(expired.len());
        cancelled.extend(&queued[..swap_count]);
        expired.truncate(expired.len() - swap_count);

        for machine in cancelled {
            keep_reasons[machine] = None;
            self.removals
                .push(Removal { machine: MachineIx(machine), cause: RemovalCause::UnneededWhileStarting });
        }
        for machine in expired {
            keep_reasons[machine] = None;
            self.removals.push(idle_removal(machine));
        }

        // If an unneeded starting machine stays, its offering's timer must run. Without `pending_idle_timeout`, that
        // matters only for a queued launch that the minimum allows cancelling.
        let needs_timer = unneeded_starting.clone().any(|machine| {
            let is_kept = keep_reasons[machine].is_some();
            is_kept && (pending_timeout.is_some() || (above_minimum > 0 && can_cancel(ctx, machine)))
        });
        if needs_timer && let Some(state) = state {
            self.offerings_with_unneeded_launches.push(state.offering.id.clone());
        }
    }
}

/// Whether a machine with this result of [`keep_reason`] is running, unneeded and past its idle timeout.
fn is_kept_only_by_minimum(reason: Option<KeepReason>) -> bool {
    reason == Some(KeepReason::Min)
}

/// Whether a starting machine can be removed at its current stage. A machine that exists already is removed only if
/// `pending_idle_timeout` is set.
fn can_cancel(ctx: &Context<'_>, machine: usize) -> bool {
    match ctx.input.machines[machine].stage {
        Stage::Queued => true,
        // A request to the provider cannot be recalled. Its machine is considered again once it exists.
        Stage::Requested => false,
        _ => ctx.input.pending_idle_timeout.is_some(),
    }
}

/// Why a machine would be kept. A machine whose idle timeout has passed gets [`KeepReason::Min`], because only its
/// offering's minimum can still keep it.
fn keep_reason(ctx: &Context<'_>, plan: &Plan, index: usize) -> KeepReason {
    let machine = &ctx.input.machines[index];
    if matches!(machine.stage, Stage::DrainRequested | Stage::Draining | Stage::Terminating) {
        return KeepReason::ShuttingDown;
    }
    if ctx.is_head(index) {
        return KeepReason::Head;
    }
    match plan.needed_by[index] {
        NeededBy::Demand => return KeepReason::NeededByDemand,
        NeededBy::ExplicitRequest => return KeepReason::NeededByExplicitRequest,
        NeededBy::Headroom => return KeepReason::Headroom,
        NeededBy::Nothing => {}
    }
    if machine.protected {
        return KeepReason::Protected;
    }
    if machine.stage.is_starting() {
        return KeepReason::Starting;
    }

    // Without a report from Ray, the machine may be busy. `Protected` also covers machines whose state is unknown.
    let Some(node) = &machine.node else { return KeepReason::Protected };
    if node.busy {
        return KeepReason::Busy;
    }
    match idle_timeout(ctx, index) {
        None => KeepReason::NoTimeout,
        Some(timeout) if node.idle > timeout => KeepReason::Min,
        Some(_) => KeepReason::NotIdleLongEnough,
    }
}

/// The idle timeout of the machine's pool, or else that of the cluster. `None` means never.
pub(super) fn idle_timeout(ctx: &Context<'_>, machine: usize) -> Option<Millis> {
    let pool_timeout = ctx.offering_of[machine]
        .and_then(|offering| ctx.input.offerings[offering].offering.pool.idle_timeout);
    pool_timeout.or(ctx.input.idle_timeout)
}

/// Whether a removable machine has run nothing for longer than its idle timeout. This reads the `unused` clock, so it
/// is also true for a machine that `request_resources` or headroom still keeps. A machine is removable if it is a
/// worker that Ostler may terminate, and has no actors or bundles.
pub(super) fn is_unused_past_timeout(ctx: &Context<'_>, machine: usize) -> bool {
    let Some(node) = &ctx.input.machines[machine].node else { return false };
    !node.busy
        && ctx.is_removable(machine)
        && idle_timeout(ctx, machine).is_some_and(|timeout| node.unused > timeout)
}

/// The removal of a machine with the cause [`RemovalCause::Idle`].
pub(super) const fn idle_removal(machine: usize) -> Removal {
    Removal { machine: MachineIx(machine), cause: RemovalCause::Idle }
}
