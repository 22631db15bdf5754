//! Improves on a single greedy packing. Several greedy heuristics compete, and then the least efficient machines of the
//! winner are removed and their requests packed again. A change is kept only if it is better.
//!
//! A machine is efficient if the *value* (estimated cost) of its requests is high for its price. Machine types are
//! packed in tiers of preference. Only the *active* types, those of the current tier, may be added or removed.

use super::fill::{FillRule, Scratch};
use super::greedy::{self, Heuristic};
use super::packer::Packer;
use super::{Batch, Objective, Packing, add_to_load, downsize, exact};
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use core::cmp::Ordering;

/// The competing heuristics. If the caller gives no search time, or the objective ignores prices, only the first is
/// run. `ignored_bits` rounds the efficiency: with 14, machines within about 1.6 % may tie, and with 0 it is exact.
pub(super) const HEURISTICS: [Heuristic; 5] = [
    Heuristic { rules: &[FillRule::Balanced], ignored_bits: 14, prefers_large: true },
    Heuristic { rules: &[FillRule::MostValuable, FillRule::Balanced], ignored_bits: 14, prefers_large: true },
    Heuristic { rules: &[FillRule::MostValuable, FillRule::Balanced], ignored_bits: 0, prefers_large: false },
    Heuristic { rules: &[FillRule::DotProduct], ignored_bits: 0, prefers_large: false },
    Heuristic {
        rules: &[FillRule::DotProduct, FillRule::MostValuable],
        ignored_bits: 12,
        prefers_large: true,
    },
];
/// Places as many requests as possible when the limits do not allow all of them. Ignoring 40 bits makes all machines
/// tie in efficiency, so the least unused room decides.
const SMALLEST_FIRST: Heuristic =
    Heuristic { rules: &[FillRule::LeastValuable], ignored_bits: 40, prefers_large: false };
/// The percentage of the machines that each round repacks.
const REPACKED_PERCENT: [u64; 6] = [50, 30, 20, 10, 5, 2];

/// A packing, the limits with its machines counted, and the heuristic that produced it.
#[derive(Clone)]
struct Candidate {
    packing: Packing,
    limits: LaunchLimits,
    heuristic: &'static Heuristic,
}

impl Candidate {
    /// Runs one greedy heuristic on copies of `packing` and `limits`.
    fn from_greedy(
        packer: &Packer<'_>,
        limits: &LaunchLimits,
        packing: &Packing,
        heuristic: &'static Heuristic,
    ) -> Self {
        let mut candidate = Self { packing: packing.clone(), limits: limits.clone(), heuristic };
        greedy::add_machines(packer, &mut candidate.limits, &mut candidate.packing, heuristic);
        // `LeastWaste` and `MostPods` choose machines regardless of price, and downsizing would undo that choice.
        if matches!(packer.input.objective, Objective::Cost | Objective::Priority) {
            downsize::use_cheapest_types(packer, &mut candidate.limits, &mut candidate.packing);
        }
        candidate
    }

    fn replace_if_better(&mut self, packer: &Packer<'_>, other: Self) {
        if is_better(packer, &other.packing, &self.packing) {
            *self = other;
        }
    }
}

/// Adds machines of the active types for the unplaced requests of `packing`, and counts them in `limits`. Without
/// search time, or if the objective ignores prices, this is a single greedy run.
pub(super) fn add_machines(packer: &Packer<'_>, limits: &mut LaunchLimits, packing: Packing) -> Packing {
    let mut best = Candidate::from_greedy(packer, limits, &packing, &HEURISTICS[0]);
    if packer.input.search_time.is_none()
        || !matches!(packer.input.objective, Objective::Cost | Objective::Priority)
    {
        *limits = best.limits;
        return best.packing;
    }

    // Let the other heuristics compete. If the limits leave requests over, also try the smallest requests first.
    for heuristic in &HEURISTICS[1..] {
        best.replace_if_better(packer, Candidate::from_greedy(packer, limits, &packing, heuristic));
    }
    if best.packing.unplaced_count() > count_without_active_type(packer, &packing) {
        best.replace_if_better(packer, Candidate::from_greedy(packer, limits, &packing, &SMALLEST_FIRST));
    }

    // For a few requests, the exact search may find a better packing.
    if let Some(exact) = exact::search(packer, limits, &packing)
        && is_better(packer, &exact.packing, &best.packing)
    {
        *limits = exact.limits;
        return exact.packing;
    }

    // Repack an ever smaller share of the least efficient machines.
    for percent in REPACKED_PERCENT {
        let mut repacked = best.clone();
        remove_worst_machines(packer, &packer.values, &mut repacked.limits, &mut repacked.packing, percent);
        complete(packer, &mut repacked.limits, &mut repacked.packing, repacked.heuristic);
        best.replace_if_better(packer, repacked);
    }
    *limits = best.limits;
    best.packing
}

/// Whether `a` leaves fewer requests unplaced than `b`, or else is cheaper. If the prices are within 0.1 % of each
/// other, the number of machines decides before the price.
fn is_better(packer: &Packer<'_>, a: &Packing, b: &Packing) -> bool {
    let price_a = a.price(packer.input.machine_types);
    let price_b = b.price(packer.input.machine_types);
    let are_prices_close = price_a.abs_diff(price_b) * 1000 <= price_a.max(price_b);
    let by_cost = if are_prices_close {
        (a.machine_count(), price_a).cmp(&(b.machine_count(), price_b))
    } else {
        price_a.cmp(&price_b)
    };
    a.unplaced_count().cmp(&b.unplaced_count()).then(by_cost) == Ordering::Less
}

/// The number of unplaced requests that no active type accepts. They stay unplaced whatever the limits are.
fn count_without_active_type(packer: &Packer<'_>, packing: &Packing) -> u64 {
    let groups = (0..packing.unplaced.len()).filter(|&group| !packer.has_active_type_for(group));
    groups.map(|group| packing.unplaced[group]).sum()
}

/// Removes `percent` of the machines, those with the least value per price, and returns them. Their requests become
/// unplaced. `values` has the value of one request of each group. Machines of inactive types stay.
pub(super) fn remove_worst_machines(
    packer: &Packer<'_>,
    values: &[i64],
    limits: &mut LaunchLimits,
    packing: &mut Packing,
    percent: u64,
) -> Vec<Batch> {
    let mut to_remove = (packing.machine_count() * percent).div_ceil(100);
    packing.batches.sort_by(|a, b| compare_efficiency(packer, values, a, b));

    let mut removed = Vec::new();
    for mut batch in core::mem::take(&mut packing.batches) {
        let count = batch.count.min(to_remove);
        if packer.types[batch.machine_type].is_active && count > 0 {
            to_remove -= count;
            limits.release(batch.machine_type, count);
            for &(group, per_machine) in &batch.load {
                packing.unplaced[group] += per_machine * count;
            }
            batch.count -= count;
            removed.push(Batch { count, ..batch.clone() });
        }
        if batch.count > 0 {
            packing.batches.push(batch);
        }
    }
    removed
}

/// Places the unplaced requests in the free room of the packing's machines, and then on additional machines. Finally
/// switches each machine of an active type to the cheapest type that holds its requests.
pub(super) fn complete(
    packer: &Packer<'_>,
    limits: &mut LaunchLimits,
    packing: &mut Packing,
    heuristic: &Heuristic,
) {
    fill_free_room(packer, packing);
    greedy::add_machines(packer, limits, packing, heuristic);
    downsize::use_cheapest_types(packer, limits, packing);
}

/// Orders batches by the value of their load per price, the lowest first.
fn compare_efficiency(packer: &Packer<'_>, values: &[i64], a: &Batch, b: &Batch) -> Ordering {
    let value = |batch: &Batch| -> i128 {
        batch.load.iter().map(|&(group, count)| i128::from(values[group]) * i128::from(count)).sum()
    };
    let price = |batch: &Batch| i128::from(packer.types[batch.machine_type].price);
    // Compare the two ratios by cross-multiplying, to avoid a division.
    (value(a) * price(b))
        .cmp(&(value(b) * price(a)))
        .then_with(|| (a.machine_type, &a.load).cmp(&(b.machine_type, &b.load)))
}

/// Adds unplaced requests to the machines that the packing already has.
fn fill_free_room(packer: &Packer<'_>, packing: &mut Packing) {
    let mut scratch = Scratch::default();
    let mut index = 0;
    while index < packing.batches.len() {
        let batch = &packing.batches[index];
        let extra = packer.fill_rest_of_machine(batch, &packing.unplaced, FillRule::DotProduct, &mut scratch);
        if extra.request_count == 0 {
            index += 1;
            continue;
        }

        let mut fuller = batch.clone();
        fuller.count = packing.copies_available(&extra.load).unwrap_or(1).clamp(1, batch.count);
        for &(group, count) in &extra.load {
            add_to_load(&mut fuller.load, group, count);
        }
        fuller.load.sort_unstable();
        packing.mark_placed(&extra.load, fuller.count);

        // If the requests suffice for only some machines of the batch, split it, and examine the rest again.
        if fuller.count == packing.batches[index].count {
            packing.batches[index] = fuller;
            index += 1;
        } else {
            packing.batches[index].count -= fuller.count;
            packing.batches.push(fuller);
        }
    }
}
