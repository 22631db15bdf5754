//! Removes idle machines before their timeout, if pending demand or a minimum needs their room under a limit.
//!
//! For example, a cluster is at its maximum with idle CPU machines while a GPU task is pending. This step plans as if
//! the idle machines were gone. If that plan places more, the step narrows the machines down to those that actually
//! block it, and removes only these.
//!
//! An *offering* is a kind of machine that can be launched. It is *backing off* while its launches are paused after a
//! refusal. *Headroom* is spare capacity that is kept free.
//!
//! A plan's `needed_by` says which kind of demand it has placed on each machine. A running node may report no capacity
//! at all, and then occupies room under the limits to no purpose.

use super::best_plan::{self, AllowedPlans};
use super::context::Context;
use super::fit::fits;
use super::idle::{idle_removal, idle_timeout};
use super::plan::{NeededBy, Plan};
use super::removal_order::removable_above_minimum;
use crate::decision::Removal;
use crate::fleet::Stage;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// How many times a plan is rebuilt with fewer removals.
const NARROWING_ROUNDS: usize = 3;

/// Machines to remove, and the plan that removing them makes possible.
struct Proposal {
    removed: Vec<usize>,
    plan: Plan,
}

/// The machines to remove now, so that the next planning round can place more than `plan`. `None` if no removal helps.
///
/// The better plan may depend on an offering that the provider refused before. A single launch (a *probe*) then tests
/// that offering first, and only the machines that block the probe are removed. The list is empty if none does, and the
/// probe may have been added to `plan`.
///
/// A list that is not empty also repeats the removals that `plan` makes for outdated machines and exceeded limits.
pub(super) fn find_early_removals(
    ctx: &mut Context<'_>,
    allowed: AllowedPlans,
    plan: &mut Plan,
) -> Option<Vec<Removal>> {
    // There is nothing to gain unless the plan falls short of something.
    plan.shortfalls().next()?;

    // Nodes without capacity are removed first, and then those that the plan needs the least.
    let mut idle = removable_above_minimum(ctx, plan, |machine| may_remove_early(ctx, plan, machine));
    idle.sort_by_key(|&machine| (!ctx.input.machines[machine].has_no_capacity(), plan.needed_by[machine]));

    // Try ever larger sets of machines, beginning with those that are the smallest loss.
    let mut candidate_sets: Vec<Vec<usize>> = Vec::new();
    for max_loss in [Loss::Useless, Loss::Replaceable, Loss::Irreplaceable] {
        candidate_sets
            .push(idle.iter().copied().filter(|&machine| loss(ctx, plan, machine) <= max_loss).collect());
    }
    candidate_sets.dedup();

    // Machines above a maximum are removed in any case. Treat them as gone, or else a plan without the idle machines
    // would be back under the maximum, and would keep them.
    let mut removals = plan.fleet.removals.clone();
    let checkpoint = ctx.assumed_removals.len();
    ctx.assumed_removals.extend_from_slice(&removals);
    let mut proposal = None;
    for candidates in candidate_sets {
        proposal = find_fewest_removals(ctx, allowed, plan, candidates);
        if proposal.is_some() {
            break;
        }
    }
    ctx.assumed_removals.truncate(checkpoint);
    let proposal = proposal?;

    let removed = limit_to_probe(ctx, plan, &proposal).unwrap_or(proposal.removed);
    if removed.is_empty() {
        return Some(Vec::new());
    }
    removals.extend(removed.into_iter().map(idle_removal));
    Some(removals)
}

/// Whether a machine is idle, and may be removed before its timeout.
fn may_remove_early(ctx: &Context<'_>, plan: &Plan, index: usize) -> bool {
    let machine = &ctx.input.machines[index];
    let Some(node) = &machine.node else { return false };

    // `unused` is the time since the node last ran work. `idle` also restarts whenever a `request_resources` call or
    // headroom needs the node, so it cannot be used for those nodes.
    let is_idle = match plan.needed_by[index] {
        NeededBy::Nothing => node.idle > Millis(0),
        NeededBy::Headroom | NeededBy::ExplicitRequest => node.unused > Millis(0),
        NeededBy::Demand => false,
    };
    if node.busy || !is_idle {
        return false;
    }
    if machine.has_no_capacity() {
        return true;
    }

    // A node with capacity blocks other offerings only through a limit that they share: the cluster's maximum, or a
    // limit on total resources or prices. Without an idle timeout it is meant to stay, unless it provides headroom.
    let has_shared_limit = ctx.input.max_machines.is_some() || !ctx.input.weighted_limits.is_empty();
    let may_expire = plan.needed_by[index] == NeededBy::Headroom
        || idle_timeout(ctx, index).is_some_and(|timeout| timeout < Millis::NEVER);
    has_shared_limit && may_expire
}

/// How much the pending demand loses if a machine is removed, from least to most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    /// Neither a `request_resources` call nor a pending request can use the machine.
    Useless,
    /// The machine is useful, but could be launched again.
    Replaceable,
    /// The machine is useful, and its offering is backing off or unknown.
    Irreplaceable,
}

fn loss(ctx: &Context<'_>, plan: &Plan, machine: usize) -> Loss {
    if !is_useful(ctx, plan, machine) {
        Loss::Useless
    } else if ctx.offering_of[machine].is_some_and(|offering| !ctx.input.offerings[offering].backing_off) {
        Loss::Replaceable
    } else {
        Loss::Irreplaceable
    }
}

/// Whether a `request_resources` call needs the machine, or a request of some unplaced demand would fit on it.
fn is_useful(ctx: &Context<'_>, plan: &Plan, machine: usize) -> bool {
    if plan.needed_by[machine] == NeededBy::ExplicitRequest {
        return true;
    }
    let Some(capacity) = &ctx.capacities[machine] else { return false };
    plan.unplaced.values().flatten().any(|pending| fits(&ctx.requests.all[pending.request], &capacity.free))
}

/// Narrows `candidates` down to the machines that block a better plan than `current`. `None` if no such plan is found.
///
/// For example, a cluster is at its maximum, and a plan without five idle machines launches two GPU machines. That
/// leaves room for three of the five, so the next round plans without only the other two.
fn find_fewest_removals(
    ctx: &mut Context<'_>,
    allowed: AllowedPlans,
    current: &Plan,
    mut candidates: Vec<usize>,
) -> Option<Proposal> {
    let mut best = None;
    for round in 0..=NARROWING_ROUNDS {
        let Some(plan) = best_plan::find_without(ctx, allowed, &candidates) else { break };
        if !is_improvement(&plan, current, &candidates) {
            break;
        }

        let blocking = blocking_machines(ctx, &plan, &candidates);
        let all_are_blocking = blocking.len() == candidates.len();
        let removed = core::mem::replace(&mut candidates, blocking);
        // The first plan may launch again what it has removed, so it counts only if it needs every removal.
        if all_are_blocking || round > 0 {
            best = Some(Proposal { removed, plan });
        }
        if all_are_blocking {
            break;
        }
    }
    let mut best = best?;

    // A plan avoids the offerings of removed machines, because those launches wait for the termination. So it may have
    // replaced a useful machine with one of another offering, which makes the removal look necessary. Bisect for the
    // shortest prefix of the removals that places as much.
    let mut insufficient_len = 0;
    while best.removed.len() > insufficient_len + 1
        && best.removed.iter().any(|&machine| is_useful(ctx, current, machine))
    {
        let middle = insufficient_len.midpoint(best.removed.len());
        match best_plan::find_without(ctx, allowed, &best.removed[..middle]) {
            Some(plan) if plan.places_all_of(&best.plan) => {
                best.removed.truncate(middle);
                best.plan = plan;
            }
            _ => insufficient_len = middle,
        }
    }
    Some(best)
}

/// Whether `plan`, which assumes that the machines in `removed` are gone, places all that `current` places and more.
fn is_improvement(plan: &Plan, current: &Plan, removed: &[usize]) -> bool {
    // A `request_resources` call loses capacity while its machines are replaced. That is worthwhile only if the call is
    // then met completely, so an unmet call counts as 1, however much is missing.
    let affects_explicit_request =
        removed.iter().any(|&machine| current.needed_by[machine] == NeededBy::ExplicitRequest);
    let shortfall = |plan: &Plan| {
        let mut total: u64 = 0;
        for (demand, count) in plan.shortfalls() {
            let counts_as_one = affects_explicit_request && demand.cause == LaunchCause::ExplicitRequest;
            total = total.saturating_add(if counts_as_one { 1 } else { count });
        }
        total
    };
    shortfall(plan) < shortfall(current) && plan.places_all_of(current)
}

/// The machines in `removed` that `plan` actually needs to be gone, in their original order.
fn blocking_machines(ctx: &Context<'_>, plan: &Plan, removed: &[usize]) -> Vec<usize> {
    let mut limits = plan.cluster.limits.clone();
    let mut launches = plan.launches_per_offering(ctx);

    // `removed` begins with the best machines to remove, so those at its end get the first chance to stay.
    let mut blocking = Vec::new();
    for &machine in removed.iter().rev() {
        let Some(offering) = ctx.offering_of[machine] else {
            blocking.push(machine);
            continue;
        };

        // The machine can stay in place of a launch of its own offering.
        if launches[offering] > 0 && !ctx.input.machines[machine].has_no_capacity() {
            launches[offering] -= 1;
            continue;
        }

        // The machine can also stay if the limits have room for it. A back-off has lowered its offering's maximum to
        // stop launches, which does not concern an existing machine, so restore the configured maximum first.
        limits.set_max(offering, ctx.max_machines(offering));
        if limits.reserve_up_to(offering, 1) == 0 {
            blocking.push(machine);
        }
    }
    blocking.reverse();
    blocking
}

/// Reduces the removals to those that make room for a single probe launch, because an offering that was refused
/// before may be refused again. Returns `None` if the proposal depends on no such offering.
///
/// The list is empty if a probe is already planned or in flight, or if the limits have room for one. In the last case,
/// the probe is added to `current`. Launches in flight that the proposal needs are marked as needed in `current`.
fn limit_to_probe(ctx: &Context<'_>, current: &mut Plan, proposal: &Proposal) -> Option<Vec<usize>> {
    let current_launches = current.launches_per_offering(ctx);
    let proposed_launches = proposal.plan.launches_per_offering(ctx);

    // Find a refused offering of which the proposal launches more. A placement group whose launches wait for a probe
    // also makes the proposal depend on one.
    let probe = proposal.plan.launches.keys().copied().find(|&(offering, _)| {
        ctx.input.refused_offerings.contains(&offering)
            && proposed_launches[offering] > current_launches[offering]
    });
    if probe.is_none() && proposal.plan.gangs_awaiting_probe.is_empty() {
        return None;
    }

    // Launches in flight (queued or requested) that the proposal needs must not be cancelled as unneeded.
    let machines = &ctx.input.machines;
    let in_flight: Vec<usize> = (0..machines.len())
        .filter(|&machine| matches!(machines[machine].stage, Stage::Queued | Stage::Requested))
        .collect();
    for &machine in &in_flight {
        current.needed_by[machine] = current.needed_by[machine].max(proposal.plan.needed_by[machine]);
    }

    // While a probe is planned or in flight, nothing more is removed.
    let Some((offering, cause)) = probe else { return Some(Vec::new()) };
    let is_probe_planned = current_launches[offering] > 0;
    if is_probe_planned || in_flight.iter().any(|&machine| ctx.offering_of[machine] == Some(offering)) {
        return Some(Vec::new());
    }

    if current.cluster.limits.remaining(offering) > 0 {
        current.launches.insert((offering, cause), 1);
    }
    Some(removals_for_one_launch(ctx, current, offering, &proposal.removed))
}

/// The shortest prefix of `candidates` whose removal lets the limits allow one machine of the offering.
fn removals_for_one_launch(
    ctx: &Context<'_>,
    plan: &Plan,
    offering: OfferingIx,
    candidates: &[usize],
) -> Vec<usize> {
    let mut limits = plan.cluster.limits.clone();
    let mut removed = Vec::new();
    for &machine in candidates {
        if limits.remaining(offering) > 0 {
            break;
        }
        limits.release(ctx.offering_of[machine], 1);
        removed.push(machine);
    }
    removed
}
