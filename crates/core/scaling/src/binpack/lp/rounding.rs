//! Turns the fractional solution of the [`Relaxation`] into whole machines, by a diving heuristic.
//!
//! Each round removes the least efficient machines of the best packing, and solves the relaxation for their requests.
//! The most certain part of the solution is fixed, and the relaxation is solved again for the rest. After each of those
//! steps, the greedy algorithm completes the packing, which is kept if it is cheaper.
//!
//! A machine's *load* is the requests on it, and a batch is a number of machines with the same type and load. A machine
//! is efficient if the *value* (estimated cost) of its requests is high for its price. Machine types are packed in
//! tiers of preference, and only the *active* types, those of the current tier, are changed.

use super::relaxation::{Relaxation, clip_load};
use super::{GAP, WorkBudget, reason_to_skip};
use crate::binpack::greedy::Heuristic;
use crate::binpack::packer::Packer;
use crate::binpack::{Batch, Packing, local_search};
use crate::limits::LaunchLimits;
use alloc::vec::Vec;

/// The percentage of the machines that each round removes.
const REMOVED_PERCENT: [u64; 8] = [100, 10, 30, 5, 60, 20, 100, 10];
/// Each machine is charged this fraction of the average machine's price, so that many small machines are not chosen for
/// a negligible saving.
const FEE_PER_MACHINE: f64 = 0.002;

/// The greedy heuristic that completes a partial packing. It compares machines by their exact efficiency.
const COMPLETION_HEURISTIC: &Heuristic = &local_search::HEURISTICS[2];

/// Replaces the machines of the active types in `best` with cheaper ones, if it finds any, and updates `limits` to
/// match. Does nothing if the budget is used up, a price is missing or implausible, or there are too many groups of
/// equal requests.
pub(in crate::binpack) fn improve(
    packer: &Packer<'_>,
    limits: &mut LaunchLimits,
    best: &mut Packing,
    budget: &mut WorkBudget,
) {
    if budget.remaining() == 0 || reason_to_skip(packer).is_some() {
        return;
    }
    let original_price = best.price(packer.input.machine_types);
    let cost_without_fee = cost_with_fee(packer, best, 0.0);
    let fee = cost_without_fee * FEE_PER_MACHINE / best.machine_count().max(1) as f64;
    let cost = |packing: &Packing| cost_with_fee(packer, packing, fee);
    // No packing has a lower `cost` than this. It is zero until the first round has computed it.
    let mut lower_bound = 0.0;
    let mut values = packer.values.clone();

    // A small packing gets fewer rounds, because further ones would remove the same machines.
    for percent in REMOVED_PERCENT.into_iter().take(best.batches.len()) {
        let near_optimal_cost = lower_bound * (1.0 + 2.0 * GAP);
        if budget.remaining() == 0 || cost(best) <= near_optimal_cost {
            return;
        }

        // Requests that were already unplaced stay out of the linear program, which would have no solution with them.
        let unplaceable = best.unplaced.clone();
        let mut partial = best.clone();
        let mut partial_limits = limits.clone();
        partial.unplaced.fill(0);
        let removed =
            local_search::remove_worst_machines(packer, &values, &mut partial_limits, &mut partial, percent);

        let mut lp = Relaxation::new(packer, &partial_limits, &removed, fee, budget);
        let gap = cost(best) / lp.price_unit * GAP;
        lp.reset(&partial.unplaced, &partial_limits, &removed);
        lp.solve(gap, budget.remaining() / 2, budget);

        // The first round removes all machines, so its bound holds for the whole packing. Its duals also estimate the
        // cost of each request better than the greedy values do, so later rounds rank machines by them.
        if lower_bound == 0.0 {
            lower_bound = lp.lower_bound() * lp.price_unit;
            // Only the ratios of the values matter. The factor keeps their precision as integers.
            values = lp.feasible_duals.iter().map(|dual| (dual * 1e12) as i64).collect();
        }

        // Dive: fix some machines of the fractional solution at a time, while the bound leaves room for a saving.
        loop {
            // The dive can at best reach the cost of the fixed machines plus the bound for the other requests. A cost
            // within `GAP` of the overall bound is not worth improving.
            let best_case = cost(&partial) + lp.lower_bound() * lp.price_unit;
            let good_enough = lower_bound * (1.0 + GAP);
            let can_improve = cost(best) > best_case.max(good_enough);
            if !can_improve || !fix_machines(&lp, &mut partial_limits, &mut partial) {
                break;
            }

            // Complete a copy greedily, and keep it if it beats the best packing.
            let mut completed = partial.clone();
            let mut completed_limits = partial_limits.clone();
            for (unplaced, unplaceable) in completed.unplaced.iter_mut().zip(&unplaceable) {
                *unplaced += unplaceable;
            }
            local_search::complete(packer, &mut completed_limits, &mut completed, COMPLETION_HEURISTIC);
            let greedy_batches = completed.batches[partial.batches.len()..].to_vec();
            // The greedy algorithm counts no steps, so charge an estimate.
            budget.spend(
                20 * (completed.batches.len() + 10 * greedy_batches.len())
                    * (packer.types.len() + partial.unplaced.len()),
            );

            let places_as_many =
                completed.unplaced.iter().zip(&unplaceable).all(|(now, before)| now <= before);
            if places_as_many
                && completed.price(packer.input.machine_types) < original_price
                && cost(&completed) < cost(best)
            {
                *best = completed;
                *limits = completed_limits;
            }

            // The greedy machines give the next linear program a feasible start.
            lp.reset(&partial.unplaced, &partial_limits, &greedy_batches);
            lp.solve(gap, budget.remaining() / 8, budget);
        }
    }
}

/// The normalized price of the machines of active types, with `fee` added for each.
fn cost_with_fee(packer: &Packer<'_>, packing: &Packing, fee: f64) -> f64 {
    let active = packing.batches.iter().filter(|batch| packer.types[batch.machine_type].is_active);
    active.map(|batch| (packer.types[batch.machine_type].price as f64 + fee) * batch.count as f64).sum()
}

/// Adds the whole machines of the fractional solution to `packing`. If those are few, also rounds up the largest
/// fractions. Returns whether any machine was added.
///
/// The patterns (a type with a load) are taken by their number of machines, the largest first. A number below 1 is
/// rounded up until one batch has been added, plus one for every 4 in the sum of the fractions. For example, of ten
/// patterns with 0.5 machines each, two get a machine.
fn fix_machines(lp: &Relaxation<'_>, limits: &mut LaunchLimits, packing: &mut Packing) -> bool {
    let mut solution: Vec<_> = lp.master.solution().collect();
    solution.sort_by(|a, b| b.1.total_cmp(&a.1));
    let batches_before = packing.batches.len();
    let sum_of_fractions: f64 = solution.iter().map(|(_, machines)| machines % 1.0).sum();
    let batches_wanted = batches_before + 1 + (sum_of_fractions / 4.0) as usize;

    for (pattern, machines) in solution {
        // The first load is cut down to the unplaced requests, so that the dive makes progress.
        let is_first = packing.batches.len() == batches_before;
        let load = if is_first { clip_load(&pattern.load, &packing.unplaced) } else { pattern.load.clone() };

        // Round down, but let 2.99999 count as 3.
        let mut count = (machines + 1e-4) as u64;
        if packing.batches.len() < batches_wanted {
            count = count.max(1);
        }
        let copies_of_load = packing.copies_available(&load).unwrap_or(0);
        count = count.min(copies_of_load).min(limits.remaining(pattern.type_ix));
        if count > 0 {
            limits.reserve(pattern.type_ix, count);
            packing.mark_placed(&load, count);
            packing.batches.push(Batch { machine_type: pattern.type_ix, count, load });
        }
    }
    packing.batches.len() > batches_before
}
