//! Finds cheaper packings and lower bounds on their price, by linear programming with column generation.
//! `docs/internals/adr/0011-column-generation.md` explains the method.
//!
//! Floating-point arithmetic is used only to propose *loads*, the sets of requests on single machines. Whether a load
//! fits, and whether a packing beats the greedy one, is decided with integers.
//!
//! A *group* is a number of equal requests, and a [`Batch`] is a number of machines with the same type and load.

mod knapsack;
mod relaxation;
mod rounding;
mod simplex;

pub(super) use rounding::improve;

use super::packer::{PRICE_MAX, Packer, gcd};
use super::{Batch, Packing, PackingInput, exact};
use crate::quote::{Caveat, Quote};
use alloc::vec::Vec;
use ostler_model::{OfferingIx, Price};
use relaxation::Relaxation;

/// The linear program is skipped if there are more groups of equal requests than this. The simplex method needs
/// quadratic memory and about cubic time.
const GROUPS_MAX: usize = 300;
/// The search ends once the price is within this fraction of the lower bound.
const GAP: f64 = 0.001;
/// Converts the search time to steps. Measured on a slow virtual machine.
const STEPS_PER_MS: u64 = 500_000;

/// Limits the search by counting steps instead of time, so that its result is the same on every computer.
pub(super) struct WorkBudget {
    spent: u64,
    limit: u64,
}

impl WorkBudget {
    /// The input's search time, but at most 2 ms per request, because little can be saved on a few requests.
    pub(super) fn new(input: &PackingInput<'_>) -> Self {
        let requests = input.groups.iter().map(|group| group.count).fold(0, u64::saturating_add);
        let millis = input.search_time.unwrap_or_default().0.min(requests.saturating_mul(2));
        Self { spent: 0, limit: millis.saturating_mul(STEPS_PER_MS) }
    }

    fn spend(&mut self, steps: usize) {
        self.spent += steps as u64;
    }

    const fn remaining(&self) -> u64 {
        self.limit.saturating_sub(self.spent)
    }
}

/// Why the linear program cannot be used for this input, or `None` if it can. A [`Caveat`] tells the user why a
/// [`Quote`], the price of a launch with a lower bound on it, has a weak bound or none.
fn reason_to_skip(packer: &Packer<'_>) -> Option<Caveat> {
    for type_ix in packer.active_types() {
        if packer.input.machine_types[type_ix].price == 0 {
            return Some(Caveat::MissingPrice);
        }
        if packer.types[type_ix].price == PRICE_MAX {
            return Some(Caveat::ImplausiblePrice);
        }
    }
    (packer.input.groups.len() > GROUPS_MAX).then_some(Caveat::TooLarge)
}

/// The price of `batches`, which must hold all requests of the input, and a lower bound on the price of any packing. If
/// a usable machine type has no price, or an implausible one, the bound is zero and the returned list is empty.
///
/// Otherwise the list has the dual prices with which the bound can be checked, in millionths of a [`Price`]: first the
/// value of one request of each group, and then the highest value that a machine of each type can hold.
pub(crate) fn quote(input: &PackingInput<'_>, batches: Vec<Batch>) -> (Quote, Vec<u64>) {
    let packing = Packing { batches, unplaced: Vec::new() };
    let mut packer = Packer::new(input);
    packer.activate_types(|_| true);
    let cost = Price(u64::try_from(packing.price(input.machine_types)).unwrap_or(u64::MAX));
    let mut quote = Quote {
        machines: packing.machine_count(),
        cost,
        lower_bound: Price::ZERO,
        caveat: reason_to_skip(&packer),
    };
    if matches!(quote.caveat, Some(Caveat::MissingPrice | Caveat::ImplausiblePrice)) {
        return (quote, Vec::new());
    }

    // Build the linear relaxation, whose optimum is a lower bound on the price of any packing.
    let limits = input.effective_limits();
    let mut budget = WorkBudget::new(input);
    let all_unplaced = Packing::without_machines(input);
    let fee_per_machine = 0.0;
    let mut lp = Relaxation::new(&packer, &limits, &packing.batches, fee_per_machine, &mut budget);

    // The real price that a cost of 1 in the linear program stands for. The packer has rescaled the prices, and the
    // lowest rate for converting them back keeps the bound valid.
    let rates = packer
        .active_types()
        .map(|type_ix| input.machine_types[type_ix].price as f64 / packer.types[type_ix].price as f64);
    let price_unit = lp.price_unit * rates.reduce(f64::min).unwrap_or(1.0);

    // With too many groups, skip the solver, and keep the weaker bound that `Relaxation::new` has computed.
    if quote.caveat.is_none() {
        lp.reset(&all_unplaced.unplaced, &limits, &packing.batches);
        let target_gap = cost.0 as f64 / price_unit * GAP / 2.0;
        let finished = lp.solve(target_gap, u64::MAX, &mut budget);
        if !finished {
            quote.caveat = Some(Caveat::StepLimitReached);
        }
    }

    // Every packing costs a multiple of the prices' greatest common divisor, so the bound can be rounded up to one. For
    // example, with prices of 20 and 30, a bound of 43 becomes 50.
    let divisor = packer.active_types().map(|type_ix| input.machine_types[type_ix].price).fold(0, gcd).max(1);
    // The factor just below 1 keeps a rounding error from raising the bound to the next multiple.
    let fractional_bound = (lp.lower_bound() * price_unit * (1.0 - 1e-9)) as u64;
    quote.lower_bound = Price(divisor).times(fractional_bound.div_ceil(divisor));

    // For a few requests, the exact search gives the true minimum.
    if quote.lower_bound < cost
        && let Some(solution) = exact::search(&packer, &limits, &all_unplaced)
        && solution.is_optimal
    {
        quote.lower_bound = Price(solution.packing.price(input.machine_types) as u64);
        quote.caveat = None;
    }

    let request_values = lp.feasible_duals.iter().copied().take(input.groups.len());
    let machine_values = OfferingIx::all(input.machine_types.len())
        .map(|type_ix| lp.machine_cost(type_ix, &lp.feasible_duals));
    (quote, request_values.chain(machine_values).map(|value| (value * price_unit * 1e6) as u64).collect())
}
