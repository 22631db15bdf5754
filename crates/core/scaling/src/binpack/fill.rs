//! Greedily fills a single machine with unplaced requests. A [`FillRule`] decides which group to take from next.
//!
//! A *group* is a number of equal requests, and a *load* is the requests on one machine. A request's *value* is its
//! estimated share of a machine's price. *Scaled* amounts are fixed-point fractions of the largest machine's capacity,
//! which makes CPU and memory comparable.

use super::packer::{Packer, cpu_and_memory};
use super::{Batch, Load, add_to_load};
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// How the next request for a machine is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FillRule {
    /// The request with the largest dot product with the free room: a large one with the same proportions.
    DotProduct,
    /// The request with the highest value.
    MostValuable,
    /// The request that leaves the most similar shares of CPU and memory free.
    Balanced,
    /// The request with the lowest value, which fits as many requests as possible.
    LeastValuable,
}

/// The requests that were put on one machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FilledMachine {
    pub(super) load: Load,
    /// The sum of [`Packer::values`] over the load.
    pub(super) value: i64,
    pub(super) request_count: u64,
    /// The scaled CPU plus the scaled memory that stay free.
    pub(super) unused: i64,
}

/// Buffers that are reused from one machine to the next, to avoid allocations.
#[derive(Default)]
pub(super) struct Scratch {
    /// The groups of which a request may still fit.
    candidates: Vec<usize>,
    /// The machine's free amount of each resource.
    free: Vec<i64>,
    /// The same amounts, scaled.
    scaled_free: Vec<i64>,
    /// For each resource, the factor that makes amounts relative to the room that was free at the start.
    weights: Vec<i64>,
}

impl Packer<'_> {
    /// Fills an empty machine. `unplaced` has the number of available requests of each group.
    pub(super) fn fill_new_machine(
        &self,
        type_ix: OfferingIx,
        unplaced: &[u64],
        rule: FillRule,
        scratch: &mut Scratch,
    ) -> FilledMachine {
        let machine_type = &self.types[type_ix];
        scratch.free.clone_from(&machine_type.capacity);
        scratch.scaled_free.clone_from(&machine_type.scaled_capacity);
        scratch.candidates.clone_from(&machine_type.accepted_groups);
        self.fill(unplaced, rule, scratch)
    }

    /// Fills the room that is left on one machine of a batch (machines with the same type and load). The result has
    /// only the additional requests.
    pub(super) fn fill_rest_of_machine(
        &self,
        batch: &Batch,
        unplaced: &[u64],
        rule: FillRule,
        scratch: &mut Scratch,
    ) -> FilledMachine {
        let machine_type = &self.types[batch.machine_type];
        scratch.free.clone_from(&machine_type.capacity);
        for &(group, count) in &batch.load {
            self.subtract_requests(group, count as i64, &mut scratch.free);
        }

        scratch.scaled_free.clear();
        for ((&free, &capacity), &scaled_capacity) in
            scratch.free.iter().zip(&machine_type.capacity).zip(&machine_type.scaled_capacity)
        {
            let scaled = if capacity > 0 {
                i128::from(scaled_capacity) * i128::from(free) / i128::from(capacity)
            } else {
                0
            };
            scratch.scaled_free.push(scaled as i64);
        }
        scratch.candidates.clone_from(&machine_type.accepted_groups);
        self.fill(unplaced, rule, scratch)
    }

    /// Adds requests to the room in `scratch` until none fits.
    fn fill(&self, unplaced: &[u64], rule: FillRule, scratch: &mut Scratch) -> FilledMachine {
        let Scratch { candidates, free, scaled_free, weights } = scratch;

        // The rules compare amounts as shares of the room that is free now. The dot product multiplies two amounts, so
        // its weight is `1 / free²`, with 40 fractional bits. `Balanced` needs `1 / free`, which is the square root.
        weights.clear();
        weights
            .extend(scaled_free.iter().map(|&free| if free > 0 { (1_i64 << 40) / free / free } else { 0 }));
        if rule == FillRule::Balanced {
            for weight in weights.iter_mut() {
                *weight = weight.isqrt();
            }
        }
        candidates.retain(|&group| unplaced[group] > 0 && self.fits(group, free));

        let mut filled = FilledMachine::default();
        while let Some(group) = self.next_group(rule, candidates, free, scaled_free, weights) {
            let already_taken =
                filled.load.iter().find(|(other, _)| *other == group).map_or(0, |(_, count)| *count);
            let available = unplaced[group] - already_taken;

            // Take only an eighth of what fits, because each addition shifts the proportions of the free room.
            let count = (self.how_many_fit(group, available, free) / 8).max(1);
            self.take_room(group, count as i64, free, scaled_free);

            add_to_load(&mut filled.load, group, count);
            filled.value = filled.value.saturating_add(self.values[group].saturating_mul(count as i64));
            filled.request_count += count;
            if count == available {
                candidates.retain(|&other| other != group);
            }
        }
        // The first two resources are CPU and memory.
        filled.unused = scaled_free.iter().take(2).map(|&free| free.max(0)).sum();
        filled.load.sort_unstable();
        filled
    }

    /// Subtracts `count` requests of a group from the exact and the scaled free room, in one pass over the resources.
    fn take_room(&self, group: usize, count: i64, free: &mut [i64], scaled_free: &mut [i64]) {
        let request = self.request(group);
        let scaled_request = self.scaled_request(group);
        for resource in 0..self.resource_count {
            free[resource] -= request[resource] * count;
            scaled_free[resource] = (scaled_free[resource] - scaled_request[resource] * count).max(0);
        }
    }

    /// The group that the rule prefers, among the `candidates` of which a request still fits. May remove candidates
    /// that no longer fit. The arguments are the fields of [`Scratch`].
    fn next_group(
        &self,
        rule: FillRule,
        candidates: &mut Vec<usize>,
        free: &[i64],
        scaled_free: &[i64],
        weights: &[i64],
    ) -> Option<usize> {
        match rule {
            FillRule::DotProduct => self.best_fitting(candidates, free, |group| {
                weighted_dot_product(self.scaled_request(group), scaled_free, weights)
            }),
            FillRule::MostValuable => self.best_fitting(candidates, free, |group| self.values[group]),
            FillRule::LeastValuable => self.best_fitting(candidates, free, |group| -self.values[group]),
            FillRule::Balanced => {
                let room = cpu_and_memory(scaled_free);
                let weights = cpu_and_memory(weights);
                self.best_fitting(candidates, free, |group| {
                    // The lowest imbalance wins. The request's value is shifted so far that it matters only if huge.
                    (self.values[group] >> 40)
                        - imbalance_after(self.scaled_cpu_and_memory[group], room, weights)
                })
            }
        }
    }

    /// The first group with the highest score of which a request fits. Groups that are found not to fit are removed
    /// from `candidates` in the same pass.
    fn best_fitting(
        &self,
        candidates: &mut Vec<usize>,
        free: &[i64],
        score: impl Fn(usize) -> i64,
    ) -> Option<usize> {
        let mut best = None;
        let mut best_score = i64::MIN;
        candidates.retain(|&group| {
            // Most groups lose by their score, which is cheaper to compute than whether they fit. Those stay candidates
            // without that test.
            let score = score(group);
            if score <= best_score {
                return true;
            }
            if !self.fits(group, free) {
                return false;
            }
            best = Some(group);
            best_score = score;
            true
        });
        best
    }
}

/// High for a large request that has the proportions of the free room.
fn weighted_dot_product(request: &[i64], free: &[i64], weights: &[i64]) -> i64 {
    request.iter().zip(free).zip(weights).map(|((request, free), weight)| request * free * weight).sum()
}

/// The difference between the shares of CPU and of memory that stay free after the request. Zero if the machine had
/// no free CPU, or no free memory, to begin with.
fn imbalance_after(request: [i64; 2], free: [i64; 2], weights: [i64; 2]) -> i64 {
    let share_left = |resource: usize| (free[resource] - request[resource]).max(0) * weights[resource];
    if weights[0] > 0 && weights[1] > 0 { (share_left(0) - share_left(1)).abs() } else { 0 }
}
