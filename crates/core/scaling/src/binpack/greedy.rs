//! The greedy step of bin packing: fills one machine of each type, adds the best one, and repeats.
//!
//! A machine's *load* is the requests on it. The *value* of a load is the sum of the estimated costs of those requests,
//! so a machine is efficient if its value is high for its price. Machine types are packed in tiers of preference, and
//! only the *active* types, those of the current tier, may be added.

use super::fill::{FillRule, FilledMachine, Scratch};
use super::packer::{Packer, PreparedType};
use super::{Batch, Objective, Packing};
use crate::limits::LaunchLimits;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// The parameters of one greedy run.
pub(super) struct Heuristic {
    /// Each machine type is filled with each of these rules, and competes with its best load.
    pub(super) rules: &'static [FillRule],
    /// How many low bits of a machine's value per price are ignored. That ratio has 20 fractional bits, so with 14,
    /// machines within about 1.6 % of each other may tie.
    pub(super) ignored_bits: u32,
    /// Whether the most valuable load wins a tie. Otherwise the machine with the least unused room wins.
    pub(super) prefers_large: bool,
}

/// Adds machines to `packing` until all requests are placed, or no active type can take another one.
///
/// Types are refilled lazily. With fewer requests to choose from, a type's load rarely improves, so its last score
/// serves as an upper bound. A type is refilled only when it reaches the top of the queue and its last load is no
/// longer available.
pub(super) fn add_machines(
    packer: &Packer<'_>,
    limits: &mut LaunchLimits,
    packing: &mut Packing,
    heuristic: &Heuristic,
) {
    let mut scratch = Scratch::default();
    let mut last_fills: Vec<FilledMachine> = alloc::vec![FilledMachine::default(); packer.types.len()];
    let mut queue: BinaryHeap<(Score, Reverse<OfferingIx>)> = BinaryHeap::new();
    for (type_ix, machine_type) in OfferingIx::enumerate(&packer.types) {
        if machine_type.is_active {
            queue.push((Score::upper_bound(packer, machine_type, heuristic), Reverse(type_ix)));
        }
    }

    while let Some((_, Reverse(type_ix))) = queue.pop() {
        if limits.remaining(type_ix) == 0 {
            continue;
        }

        let filled = &last_fills[type_ix];
        let is_stale = filled.load.is_empty()
            || filled.load.iter().any(|&(group, count)| packing.unplaced[group] < count);
        if is_stale {
            // A type that can take nothing drops out of the queue.
            if let Some((score, filled)) =
                best_fill(packer, type_ix, &packing.unplaced, heuristic, &mut scratch)
            {
                last_fills[type_ix] = filled;
                queue.push((score, Reverse(type_ix)));
            }
            continue;
        }

        // Add as many machines with this load as the requests and the limits allow.
        let count = packing.copies_available(&filled.load).unwrap_or(1).clamp(1, limits.remaining(type_ix));
        limits.reserve(type_ix, count);
        packing.mark_placed(&filled.load, count);
        packing.batches.push(Batch { machine_type: type_ix, count, load: filled.load.clone() });
        queue.push((Score::new(packer, type_ix, filled, heuristic), Reverse(type_ix)));
    }
}

/// Fills one machine with each rule of the heuristic, and returns the best result. `None` if no request fits.
fn best_fill(
    packer: &Packer<'_>,
    type_ix: OfferingIx,
    unplaced: &[u64],
    heuristic: &Heuristic,
    scratch: &mut Scratch,
) -> Option<(Score, FilledMachine)> {
    let mut best: Option<(Score, FilledMachine)> = None;
    for &rule in heuristic.rules {
        let filled = packer.fill_new_machine(type_ix, unplaced, rule, scratch);
        let score = Score::new(packer, type_ix, &filled, heuristic);
        if filled.request_count > 0 && best.as_ref().is_none_or(|(best_score, _)| score > *best_score) {
            best = Some((score, filled));
        }
    }
    best
}

/// Rates a filled machine by three criteria that are compared in order. The highest score wins. The criteria depend on
/// the objective:
///
/// - `Cost` and `Priority`: value per price, then utilization, then value. [`Heuristic::prefers_large`] swaps the last
///   two.
/// - `LeastWaste`: utilization, then value per price, then value.
/// - `MostPods`: the number of requests, then value per price, then utilization.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Score(i64, i64, i64);

impl Score {
    fn new(packer: &Packer<'_>, type_ix: OfferingIx, filled: &FilledMachine, heuristic: &Heuristic) -> Self {
        let machine_type = &packer.types[type_ix];
        let efficiency = value_per_price(filled.value, machine_type);
        let unused_share = (i128::from(filled.unused) << 20) / i128::from(machine_type.size().max(1));
        // The used share of the machine's CPU and memory, where `1 << 20` is a full machine.
        let utilization = (1 << 20) - unused_share as i64;

        // Values are only estimates, so machines of nearly the same efficiency may count as equal.
        let rounded_efficiency = efficiency >> heuristic.ignored_bits;
        match packer.input.objective {
            Objective::Cost | Objective::Priority if heuristic.prefers_large => {
                Self(rounded_efficiency, filled.value, utilization)
            }
            Objective::Cost | Objective::Priority => Self(rounded_efficiency, utilization, filled.value),
            Objective::LeastWaste => Self(utilization, efficiency, filled.value),
            Objective::MostPods => Self(filled.request_count as i64, efficiency, utilization),
        }
    }

    /// A score that no load of this type exceeds.
    fn upper_bound(packer: &Packer<'_>, machine_type: &PreparedType, heuristic: &Heuristic) -> Self {
        match packer.input.objective {
            Objective::Cost | Objective::Priority => {
                let efficiency = value_per_price(machine_type.max_value, machine_type);
                Self((efficiency >> heuristic.ignored_bits) + 1, i64::MAX, i64::MAX)
            }
            Objective::LeastWaste | Objective::MostPods => Self(i64::MAX, i64::MAX, i64::MAX),
        }
    }
}

/// The value of a load divided by the price of its machine, with 20 fractional bits. A value has 12 fractional bits,
/// so the shift adds 8.
fn value_per_price(value: i64, machine_type: &PreparedType) -> i64 {
    ((i128::from(value) << 8) / i128::from(machine_type.price)) as i64
}
