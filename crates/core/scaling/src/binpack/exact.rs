//! Finds the cheapest packing of a few resource requests, such as pods, by branch and bound. Most scale-ups are this
//! small, so they get the lowest possible price.
//!
//! Each request in turn is tried on every machine that is already in use, then on a new machine of each type, and
//! finally left unplaced. A branch ends as soon as it cannot beat the best packing so far.
//!
//! Equal requests form a *group*, which is identified by its index. Machine types are packed in tiers of preference,
//! and only the *active* types, those of the current tier, may be added.

use super::packer::Packer;
use super::{Batch, Load, Packing};
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// The exact search runs for at most this many requests.
pub(crate) const EXACT_REQUESTS_MAX: u64 = 8;
/// After this many steps, which take a few milliseconds, the best packing so far is returned.
const STEPS_MAX: u32 = 60_000;

/// The best packing that the search found.
pub(super) struct Solution {
    pub(super) packing: Packing,
    /// The limits with the additional machines counted.
    pub(super) limits: LaunchLimits,
    /// Whether the search finished within [`STEPS_MAX`], so that no better packing exists.
    pub(super) is_optimal: bool,
}

/// A machine of the current branch.
#[derive(Clone)]
struct Machine {
    /// The machine's type. Each offering (kind of machine that a pool can launch) is one type, with the same index.
    type_ix: OfferingIx,
    /// The free capacity, by resource index.
    free: Vec<i64>,
    /// The group of each request on the machine.
    groups: Vec<usize>,
}

/// Compares branches field by field. The lowest is the best.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Cost {
    unplaced: usize,
    price: u128,
}

/// The state of the branch-and-bound search.
struct Search<'s, 'a> {
    packer: &'s Packer<'a>,
    /// The group of each request, sorted by the estimated cost of one request, the highest first. Requests of one group
    /// are adjacent.
    requests: Vec<usize>,
    /// For each request, the active types that accept it, the cheapest first.
    types_by_request: Vec<Vec<OfferingIx>>,
    machines: Vec<Machine>,
    steps_left: u32,
    /// The best complete branch so far.
    best: Option<(Cost, Vec<Machine>)>,
}

/// Adds the best machines for the unplaced requests to a copy of `packing`. Only requests that an active type accepts
/// are considered. Returns `None` if there are none, or more than [`EXACT_REQUESTS_MAX`]. If the steps run out, the
/// result is the best packing so far.
pub(super) fn search(packer: &Packer<'_>, limits: &LaunchLimits, packing: &Packing) -> Option<Solution> {
    let groups: Vec<usize> =
        (0..packing.unplaced.len()).filter(|&group| packer.has_active_type_for(group)).collect();
    let count: u64 = groups.iter().map(|&group| packing.unplaced[group]).sum();
    if count == 0 || count > EXACT_REQUESTS_MAX {
        return None;
    }

    let mut requests: Vec<usize> = groups
        .iter()
        .flat_map(|&group| core::iter::repeat_n(group, packing.unplaced[group] as usize))
        .collect();
    let estimated_costs = &packer.values;
    requests.sort_by_key(|&group| (Reverse(estimated_costs[group]), group));
    let by_price = packer.active_types_by_price();
    let types_by_request = requests
        .iter()
        .map(|&group| {
            by_price.iter().copied().filter(|&type_ix| packer.types[type_ix].accepts(group)).collect()
        })
        .collect();

    let mut search = Search {
        packer,
        requests,
        types_by_request,
        machines: Vec::new(),
        steps_left: STEPS_MAX,
        best: None,
    };
    search.place_from(0, &mut limits.clone(), Cost::default(), 0);
    let (_, machines) = search.best?;

    let mut solution =
        Solution { packing: packing.clone(), limits: limits.clone(), is_optimal: search.steps_left > 0 };
    for machine in machines {
        let load = machine.load();
        solution.packing.mark_placed(&load, 1);
        solution.limits.reserve(machine.type_ix, 1);
        solution.packing.batches.push(Batch { machine_type: machine.type_ix, count: 1, load });
    }
    Some(solution)
}

impl Machine {
    /// The number of requests of each group on the machine.
    fn load(&self) -> Load {
        let mut counts: BTreeMap<usize, u64> = BTreeMap::new();
        for &group in &self.groups {
            *counts.entry(group).or_default() += 1;
        }
        counts.into_iter().collect()
    }
}

impl Search<'_, '_> {
    /// Tries every way to place the requests from index `request` on, and records each better packing in `best`.
    /// `cost` is that of the earlier requests. The first request is not tried on the machines before `first_machine`.
    fn place_from(&mut self, request: usize, limits: &mut LaunchLimits, cost: Cost, first_machine: usize) {
        if !self.could_improve(cost) {
            return;
        }
        self.steps_left -= 1;
        let Some(&group) = self.requests.get(request) else {
            self.best = Some((cost, self.machines.clone()));
            return;
        };

        // Swapping two equal requests gives the same packing, so an equal next request never goes to an earlier
        // machine.
        let next_is_equal = self.requests.get(request + 1) == Some(&group);
        let first_for_next = |machine: usize| if next_is_equal { machine } else { 0 };

        // Try each machine that is already in use.
        for index in first_machine..self.machines.len() {
            let machine = &mut self.machines[index];
            if self.packer.types[machine.type_ix].accepts(group) && self.packer.fits(group, &machine.free) {
                self.packer.subtract_requests(group, 1, &mut machine.free);
                machine.groups.push(group);
                self.place_from(request + 1, limits, cost, first_for_next(index));

                // Backtrack: a count of -1 gives the room back.
                let machine = &mut self.machines[index];
                self.packer.subtract_requests(group, -1, &mut machine.free);
                machine.groups.pop();
            }
        }

        // Try a new machine of each type.
        for position in 0..self.types_by_request[request].len() {
            let type_ix = self.types_by_request[request][position];
            let machine_type = &self.packer.types[type_ix];
            let cost = Cost { price: cost.price + u128::from(machine_type.price), ..cost };
            // The types are sorted by price, so no later one can improve either. There may be hundreds, and
            // `STEPS_MAX` would not limit the time to try them.
            if !self.could_improve(cost) {
                break;
            }
            if limits.remaining(type_ix) == 0 {
                continue;
            }

            let mut machine = Machine { type_ix, free: machine_type.capacity.clone(), groups: Vec::new() };
            self.packer.subtract_requests(group, 1, &mut machine.free);
            machine.groups.push(group);
            self.machines.push(machine);
            limits.reserve(type_ix, 1);
            self.place_from(request + 1, limits, cost, first_for_next(self.machines.len() - 1));
            limits.release(type_ix, 1);
            self.machines.pop();
        }

        // Leave the request unplaced.
        let cost = Cost { unplaced: cost.unplaced + 1, ..cost };
        self.place_from(request + 1, limits, cost, first_for_next(self.machines.len()));
    }

    /// Whether steps are left, and a branch of this cost is still better than the best packing.
    fn could_improve(&self, cost: Cost) -> bool {
        self.steps_left > 0 && self.best.as_ref().is_none_or(|(best, _)| cost < *best)
    }
}
