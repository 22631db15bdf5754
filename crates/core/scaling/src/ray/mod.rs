//! The default scaling policy for Ray: finds machines for all tasks, placement groups and `request_resources` calls at
//! the lowest price. In the code, a placement group is a *gang*. An *offering* is one kind of machine that a pool can
//! launch, and *headroom* is spare capacity that is kept free.
//!
//! A decision has these steps, each of which sees what the earlier ones placed:
//!
//! 1. Remove outdated machines, and bring each offering between its minimum and maximum ([`retained_fleet`]).
//! 2. Place `request_resources` calls on the total capacity of machines. Then place gangs and tasks on free capacity,
//!    and the rest on new machines ([`builder`]).
//! 3. Because step 2 is greedy, repeat it with several heuristics, add the plan that Ray itself would make, and take
//!    the best ([`best_plan`]). A backtracking [`search`] tries to place what is still pending.
//! 4. Move `request_resources` calls to cheaper machines ([`consolidate`]), and keep [`headroom`].
//! 5. Remove machines whose [`idle`] timeout has passed, or whose room under a limit is needed ([`make_room`]). If
//!    there are any, start again without them.
//!
//! For speed, identical machines and identical requests are one entry with a count. All arithmetic is on integers.
//! `docs/internals/ray-differences.md` explains where and why the result differs from that of Ray 2.60.0.
//!
//! [`decide`] may run all steps several times, with and without some preferences, and return one of the results.
//! [`plan_until_no_idle_removals`] is the function that runs them.
#![deny(clippy::float_arithmetic)]

mod baseline;
mod best_plan;
mod builder;
mod cluster;
mod consolidate;
mod context;
mod demand;
mod downsize;
mod explain;
mod faults;
mod fit;
mod gang;
mod greedy;
mod headroom;
mod idle;
mod labels;
mod launch_cost;
mod make_room;
mod order;
mod pack;
mod placement;
mod plan;
mod removal_order;
mod request;
mod resource_index;
mod retained_fleet;
mod score;
mod search;
mod starting;
#[cfg(test)]
mod tests;
pub mod types;
mod usage;

use crate::decision::Launch;
use crate::fleet::Stage;
use alloc::vec::Vec;
use best_plan::AllowedPlans;
use context::{Context, SoftPreferences};
use headroom::HeadroomBatch;
use idle::IdleMachines;
use ostler_model::{InstanceId, LaunchCause, NodeKind, Price};
use plan::Plan;
use types::{Decision, Machine, ScalingInput};

/// If a plan launches more machines than this, the steps that handle new machines one at a time are skipped.
const LAUNCHES_TO_EXAMINE_MAX: u64 = 100_000;

/// Avoiding unrequested custom resources and waits for terminating machines (the [`SoftPreferences`]) may multiply the
/// price of the launches by at most this factor.
const PREFERENCE_PRICE_FACTOR_MAX: u64 = 2;

/// Decides which machines to launch and which to remove.
///
/// Every input gets a decision, and always the same one. The order of the input only breaks ties between requests or
/// placement groups that have equal sort keys.
pub fn decide(input: &ScalingInput) -> Decision {
    let decision = decide_within_price_factor(input, AllowedPlans::All);

    // If a plan adds launches to machines that are still starting, the next decision may not find the same packing,
    // and would launch even more. Simulate the next decision, and in that case fall back to a repeatable plan: one that
    // is built as if no machine were starting, so that the next decision builds the same.
    let adds_to_starting = (1..=LAUNCHES_TO_EXAMINE_MAX).contains(&count_demand_launches(&decision))
        && input.machines.iter().any(|machine| machine.stage.is_starting());
    if adds_to_starting {
        let next = decide_within_price_factor(&input_after(input, &decision), AllowedPlans::All);
        if count_demand_launches(&next) > 0 {
            return decide_within_price_factor(input, AllowedPlans::Repeatable);
        }
    }
    decision
}

/// The number of new machines, without those for minimums and headroom.
fn count_demand_launches(decision: &Decision) -> u64 {
    decision
        .launches
        .iter()
        .filter(|launch| !matches!(launch.cause, LaunchCause::Min | LaunchCause::Headroom))
        .map(|launch| launch.count)
        .fold(0, u64::saturating_add)
}

/// The input of the next decision, in which the launches of `decision` are queued and its removals are terminating.
fn input_after(input: &ScalingInput, decision: &Decision) -> ScalingInput {
    let mut next = input.clone();
    for removal in &decision.removals {
        next.machines[removal.machine].stage = Stage::Terminating;
    }
    for launch in &decision.launches {
        let offering = &input.offerings[launch.offering].offering.id;
        next.machines.extend((0..launch.count).map(|n| Machine {
            // The tilde sorts these ids after those of the existing machines.
            instance: InstanceId::new(alloc::format!("~{}-{:?}-{n}", launch.offering.0, launch.cause)),
            offering: offering.clone(),
            kind: NodeKind::Worker,
            stage: Stage::Queued,
            outdated: false,
            protected: false,
            node: None,
        }));
    }
    next
}

/// Decides with the [`SoftPreferences`], unless ignoring them serves the same demand for less than half the price.
fn decide_within_price_factor(input: &ScalingInput, allowed: AllowedPlans) -> Decision {
    // The preferences concern only custom resources and terminating machines. Without either, one decision is enough.
    let ctx = Context::new(input, SoftPreferences::Honour);
    let preferences_matter = ctx.resources.custom_mask != 0
        || input.machines.iter().any(|machine| machine.stage == Stage::Terminating);
    let preferred = decide_with_context(ctx, allowed);
    if !preferences_matter || launch_price(input, &preferred).is_zero() {
        return preferred;
    }

    // The preferences avoid machines with unrequested custom resources, and launches that wait for a terminating
    // machine. Decide again without them, to see what they cost.
    let unconstrained = decide_with_context(Context::new(input, SoftPreferences::Ignore), allowed);
    let is_far_cheaper = launch_price(input, &unconstrained).times(PREFERENCE_PRICE_FACTOR_MAX)
        < launch_price(input, &preferred);
    let serves_same_demand = unconstrained.unplaced_tasks == preferred.unplaced_tasks
        && unconstrained.unplaced_gangs == preferred.unplaced_gangs
        && unconstrained.unmet_explicit_requests == preferred.unmet_explicit_requests;
    if is_far_cheaper && serves_same_demand { unconstrained } else { preferred }
}

/// The hourly price of all machines that the decision launches.
fn launch_price(input: &ScalingInput, decision: &Decision) -> Price {
    let price = |launch: &Launch| input.offerings[launch.offering].offering.price.times(launch.count);
    decision.launches.iter().map(price).sum()
}

/// Makes one decision: plans until no idle machine is left to remove, adds launches for missing headroom, and converts
/// the final plan to a [`Decision`].
fn decide_with_context(mut ctx: Context<'_>, allowed: AllowedPlans) -> Decision {
    let FinalPlan { mut plan, idle, missing_headroom } = plan_until_no_idle_removals(&mut ctx, allowed);
    let unmet_headroom = headroom::launch_missing(&ctx, &mut plan, missing_headroom);
    let mut decision = Decision { unmet_headroom, ..Decision::default() };

    // Some launches for a gang are planned but withheld, until the provider has launched a machine that it refused
    // before. Leave those out.
    for (&(offering, cause), &planned) in &plan.launches {
        let mut count = planned;
        if cause == LaunchCause::Gang
            && let Some(&withheld) = plan.withheld_launches.get(&offering)
        {
            count = count.saturating_sub(withheld);
        }
        if count > 0 {
            decision.launches.push(Launch { offering, count, cause });
        }
    }
    if ctx.has_prices && decision.launches.iter().any(|launch| launch_cost::is_for_work(launch.cause)) {
        decision.quote = Some(plan.launch_cost.quote(&ctx));
    }

    // Remove the machines that are outdated or above a limit, and the idle machines of all planning rounds.
    decision.removals.extend_from_slice(&plan.fleet.removals);
    decision.removals.append(&mut ctx.assumed_removals);

    decision.faults = faults::find_faults(&ctx, &plan.fleet);
    explain::report_unplaced(&ctx, &plan, &mut decision);
    decision.startable_gangs = gang::startable_gangs(&ctx, &plan);
    decision.kept = idle.kept;
    decision.offerings_with_unneeded_launches = idle.offerings_with_unneeded_launches;
    decision
}

/// A plan that leaves no further idle machine to remove.
struct FinalPlan {
    plan: Plan,
    /// The reasons to keep the remaining machines. Its list of removals is empty.
    idle: IdleMachines,
    /// Headroom that does not fit on the machines that stay.
    missing_headroom: Vec<HeadroomBatch>,
}

/// Plans repeatedly, and adds the idle machines of each round to [`Context::assumed_removals`], so that the next round
/// treats them as gone.
///
/// Removing a machine frees room under the limits, which this same decision can use for another offering. The loop
/// ends because every round but the last removes at least one machine.
fn plan_until_no_idle_removals(ctx: &mut Context<'_>, allowed: AllowedPlans) -> FinalPlan {
    loop {
        // Steps 1 to 3: apply the configuration, place the demand with each heuristic, and take the best plan.
        let plan = best_plan::find(ctx, allowed);
        // Step 4: move `request_resources` calls to cheaper machines, and keep machines for headroom.
        let mut plan = consolidate::move_explicit_requests_to_cheaper_machines(ctx, allowed, plan);
        let missing_headroom = headroom::keep_machines(ctx, &mut plan);

        // Step 5: find idle machines. They are removed before their idle timeout only if none has reached it.
        let mut idle = idle::find_removals(ctx, &plan);
        if idle.removals.is_empty()
            && let Some(early_removals) = make_room::find_early_removals(ctx, allowed, &mut plan)
        {
            // Making room can change which machines the plan needs, so look for idle ones again.
            idle = idle::find_removals(ctx, &plan);
            if !early_removals.is_empty() {
                idle.removals = early_removals;
            }
        }

        if idle.removals.is_empty() {
            return FinalPlan { plan, idle, missing_headroom };
        }
        ctx.assumed_removals.append(&mut idle.removals);
    }
}
