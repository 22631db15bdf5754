//! If an expensive idle machine is kept only for a `request_resources` call, replaces it with a cheaper one.
//!
//! For example, a request for 16 CPUs should not keep an idle GPU machine forever. This step plans as if the most
//! expensive unused machines were gone, and adopts that plan if it places as much for less. The old machines stay until
//! the new ones are running, because the call guarantees capacity.
//!
//! An *offering* is a kind of machine that can be launched. A plan's `needed_by` says which kind of demand, if any, the
//! plan has placed on each existing machine. A machine is *unused* if it has run no work for longer than its idle
//! timeout, whether or not a `request_resources` call needs it.

use super::best_plan::{self, AllowedPlans};
use super::context::Context;
use super::idle::is_unused_past_timeout;
use super::plan::{NeededBy, Plan};
use super::removal_order::removable_above_minimum;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, Quantity};

/// How many price thresholds are tried, the highest first. Each one takes a plan of its own.
const PRICE_THRESHOLDS_MAX: usize = 3;

/// Returns a cheaper plan in which `request_resources` calls use other machines, or `current` if none is found. The new
/// plan still keeps the old machines if their replacements are not running yet.
pub(super) fn move_explicit_requests_to_cheaper_machines(
    ctx: &mut Context<'_>,
    allowed: AllowedPlans,
    current: Plan,
) -> Plan {
    if !current.needed_by.contains(&NeededBy::ExplicitRequest) {
        return current;
    }

    // Find the unused machines that only a `request_resources` call could keep. The prices of those that a call does
    // keep are the thresholds.
    let unused = removable_above_minimum(ctx, &current, |machine| {
        current.needed_by[machine] != NeededBy::Demand && is_unused_past_timeout(ctx, machine)
    });
    let prices: BTreeSet<u64> = unused
        .iter()
        .filter(|&&machine| current.needed_by[machine] == NeededBy::ExplicitRequest)
        .map(|&machine| known_cost(ctx, machine))
        .collect();
    let cheapest = ctx.offerings().map(|offering| ctx.cost(offering)).min().unwrap_or(0);

    for threshold in prices.into_iter().rev().filter(|&price| price > cheapest).take(PRICE_THRESHOLDS_MAX) {
        // Plan without the unused machines that cost at least this much.
        let expensive: Vec<usize> =
            unused.iter().copied().filter(|&machine| known_cost(ctx, machine) >= threshold).collect();
        let Some(mut plan) = best_plan::find_without(ctx, allowed, &expensive) else { continue };
        restore_machines(ctx, &current, &mut plan, &expensive);
        if !is_cheaper_and_feasible(ctx, &plan, &current) {
            continue;
        }

        // Skip a plan that only moves a `request_resources` call from one spot market (an instance type in a zone) to
        // another. A later step spreads spot launches over the markets, and could launch the old type again.
        let replaced = expensive
            .iter()
            .filter(|&&machine| {
                current.needed_by[machine] == NeededBy::ExplicitRequest
                    && plan.needed_by[machine] != NeededBy::ExplicitRequest
            })
            .filter_map(|&machine| ctx.offering_of[machine])
            .map(|offering| (offering, 1));
        let request_launches: Vec<(OfferingIx, u64)> = plan
            .launches
            .iter()
            .filter(|&(&(_, cause), _)| cause == LaunchCause::ExplicitRequest)
            .map(|(&(offering, _), &count)| (offering, count))
            .collect();
        if only_changes_spot_markets(ctx, replaced, &request_launches) {
            continue;
        }

        // Keep the old machines for as long as a `request_resources` call counts on a machine that is not running yet.
        let waits_for_machines = !request_launches.is_empty()
            || (0..plan.needed_by.len()).any(|machine| {
                plan.needed_by[machine] == NeededBy::ExplicitRequest && ctx.is_starting(machine)
            });
        if waits_for_machines {
            for &machine in &expensive {
                plan.needed_by[machine] = plan.needed_by[machine].max(current.needed_by[machine]);
            }
        }
        return plan;
    }
    current
}

/// The cost of a machine, or 0 if it is not known. Without prices, only machines with accelerators are known to be
/// expensive.
fn known_cost(ctx: &Context<'_>, machine: usize) -> u64 {
    match ctx.offering_of[machine] {
        Some(offering) if ctx.has_prices || ctx.has_conserved_accelerators(offering) => ctx.cost(offering),
        _ => 0,
    }
}

/// Whether a replacement exchanges spot machines for at least as many spot cores. That gains nothing, because launches
/// are later [spread](crate::markets) over spot markets, possibly back to the old ones.
///
/// `old` and `new` are pairs of an offering and a number of machines.
pub(super) fn only_changes_spot_markets(
    ctx: &Context<'_>,
    old: impl IntoIterator<Item = (OfferingIx, u64)>,
    new: &[(OfferingIx, u64)],
) -> bool {
    if new.is_empty() {
        return false;
    }
    match (spot_cores(ctx, old), spot_cores(ctx, new.iter().copied())) {
        (Some(old_cores), Some(new_cores)) => new_cores >= old_cores,
        _ => false,
    }
}

/// The total CPUs of the machines. `None` if any of them is not a spot machine.
fn spot_cores(ctx: &Context<'_>, machines: impl IntoIterator<Item = (OfferingIx, u64)>) -> Option<Quantity> {
    let mut cores = Quantity::ZERO;
    for (offering, count) in machines {
        let offering = &ctx.input.offerings[offering].offering;
        if !offering.is_spot() {
            return None;
        }
        cores += offering.resources.cpus().times(count);
    }
    Some(cores)
}

/// Puts `machines`, without which `plan` was built, back into it. Where `plan` launches their offering for a
/// `request_resources` call, they replace those launches.
fn restore_machines(ctx: &Context<'_>, current: &Plan, plan: &mut Plan, machines: &[usize]) {
    // Machines that already serve a `request_resources` call are the first to stay.
    let (serving_request, others): (Vec<usize>, Vec<usize>) =
        machines.iter().partition(|&&machine| current.needed_by[machine] == NeededBy::ExplicitRequest);
    for machine in serving_request.into_iter().chain(others) {
        if let Some(offering) = ctx.offering_of[machine]
            && let Some(count) = plan.launches.get_mut(&(offering, LaunchCause::ExplicitRequest))
            && *count > 0
        {
            *count -= 1;
            plan.needed_by[machine] = NeededBy::ExplicitRequest;
        }
    }
    plan.launches.retain(|_, count| *count > 0);
    plan.fleet = current.fleet.clone();
    plan.update_totals(ctx);
}

/// Whether `plan` places as much as `current` for less, and its launches fit while the old machines still exist. It
/// must also add no last-resort launch, which is one that waits for a terminating machine or uses an offering that is
/// sold out or failed recently.
fn is_cheaper_and_feasible(ctx: &Context<'_>, plan: &Plan, current: &Plan) -> bool {
    // The launches are checked against the limits of `current`, which still count the old machines. Its launches for
    // minimums are left out, because `plan` repeats them.
    plan.places_all_of(current)
        && avoidable_cost(ctx, plan) < avoidable_cost(ctx, current)
        && plan.last_resort_launches() <= current.last_resort_launches()
        && current
            .fleet
            .limits_before_minimums()
            .allows(OfferingIx::enumerate(plan.launches_per_offering(ctx)))
}

/// The cost of the plan's launches, and of the machines that stay only because the plan needs them.
fn avoidable_cost(ctx: &Context<'_>, plan: &Plan) -> u128 {
    let mut cost = 0;
    for (&(offering, _), &count) in &plan.launches {
        cost += u128::from(ctx.cost(offering)) * u128::from(count);
    }

    // Busy machines, and those that may not be removed, cost the same in every plan.
    for (machine, &need) in plan.needed_by.iter().enumerate() {
        if need != NeededBy::Nothing
            && !ctx.is_busy(machine)
            && ctx.is_removable(machine)
            && let Some(offering) = ctx.offering_of[machine]
        {
            cost += u128::from(ctx.cost(offering));
        }
    }
    cost
}
