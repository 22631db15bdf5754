//! Lets a decision recognize the machines that the previous one launched.
//!
//! Greedy placement on starting machines can find a worse packing than the one for which they were launched, and would
//! then launch more. So plans are also built as if no machine were starting, which repeats the earlier plan. This
//! module subtracts the starting machines from the launches of such a plan.
//!
//! An *offering* is a kind of machine that can be launched. The *fleet* is the retained machines: those that are
//! running or starting, and are not being removed.

use super::cluster::MemberOrder;
use super::context::Context;
use super::plan::{NeededBy, Plan};
use super::retained_fleet::RetainedFleet;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// For each offering, its retained starting machines in the order in which they receive requests.
pub(super) fn machines_by_offering(ctx: &Context<'_>, fleet: &RetainedFleet) -> Vec<Vec<usize>> {
    let mut starting = alloc::vec![Vec::new(); ctx.templates.len()];
    for &machine in &ctx.machines_by_id {
        if fleet.is_retained[machine]
            && ctx.is_starting(machine)
            && let Some(offering) = ctx.offering_of[machine]
        {
            starting[offering].push(machine);
        }
    }
    for machines in &mut starting {
        machines.sort_by_key(|&machine| MemberOrder::new(ctx, machine));
    }
    starting
}

/// Replaces launches of `plan`, which was built without the `starting` machines, with those machines. The result is a
/// plan for `fleet`, or `None` if its remaining launches and all starting machines together exceed a limit.
pub(super) fn subtract_from_launches(
    ctx: &Context<'_>,
    fleet: &Rc<RetainedFleet>,
    starting: &[Vec<usize>],
    mut plan: Plan,
) -> Option<Plan> {
    let mut unassigned: Vec<_> = starting.iter().map(|machines| machines.iter().copied()).collect();
    for Substitution { planned, substitute } in substitutions(ctx, starting) {
        // A starting machine inherits the need of the launch that it replaces, which keeps it from being cancelled. A
        // launch for a minimum does not record which demand it holds, so it gets the strongest need among its
        // offering's launches. For example, if an offering launches 2 machines for its minimum and 1 for tasks, then
        // all 3 hold tasks, because the machines for the minimum are filled first.
        let need_of_minimum = plan
            .launches
            .iter()
            .filter(|&(&(offering, _), &count)| offering == planned && count > 0)
            .map(|(&(_, cause), _)| NeededBy::from_cause(cause))
            .max()
            .unwrap_or(NeededBy::Nothing);

        for cause in [LaunchCause::Min, LaunchCause::ExplicitRequest, LaunchCause::Gang, LaunchCause::Demand]
        {
            let Some(count) = plan.launches.get_mut(&(planned, cause)) else { continue };
            let need = if cause == LaunchCause::Min { need_of_minimum } else { NeededBy::from_cause(cause) };
            while *count > 0
                && let Some(machine) = unassigned[substitute].next()
            {
                plan.needed_by[machine] = need;
                *count -= 1;
            }
        }
    }
    plan.launches.retain(|_, count| *count > 0);

    // Starting machines that the plan does not use still count toward the limits.
    let mut limits = fleet.limits_before_minimums();
    for (offering, count) in OfferingIx::enumerate(plan.launches_per_offering(ctx)) {
        if limits.reserve_up_to(offering, count) < count {
            return None;
        }
    }
    plan.cluster.limits = limits;
    plan.fleet = Rc::clone(fleet);
    plan.update_totals(ctx);
    Some(plan)
}

/// Starting machines of the offering `substitute` can replace launches of the offering `planned`.
struct Substitution {
    planned: OfferingIx,
    substitute: OfferingIx,
}

/// All substitutions in order of preference. Starting machines first count for their own offering. Then they count for
/// equivalent spot offerings, because a launch may have been spread to another [spot market](crate::markets).
fn substitutions(ctx: &Context<'_>, starting: &[Vec<usize>]) -> Vec<Substitution> {
    let with_starting = ctx.offerings().filter(|&offering| !starting[offering].is_empty());

    let mut substitutions: Vec<Substitution> = with_starting
        .clone()
        .map(|offering| Substitution { planned: offering, substitute: offering })
        .collect();
    for substitute in with_starting {
        for planned in ctx.offerings() {
            if planned != substitute && are_equivalent_spot_offerings(ctx, planned, substitute) {
                substitutions.push(Substitution { planned, substitute });
            }
        }
    }
    substitutions
}

/// Whether both are spot offerings of one pool that no request can tell apart.
fn are_equivalent_spot_offerings(ctx: &Context<'_>, first: OfferingIx, second: OfferingIx) -> bool {
    let first_offering = &ctx.input.offerings[first].offering;
    let second_offering = &ctx.input.offerings[second].offering;
    first_offering.is_spot()
        && second_offering.is_spot()
        && first_offering.pool.name == second_offering.pool.name
        && first_offering.resources == second_offering.resources
        && ctx.templates[first].label_class == ctx.templates[second].label_class
}
