//! Packs requests into the free room of machines that already exist. The machines are filled one after another, each
//! with the requests that best match the proportions of its free room. Equal requests form a *group*, which is
//! identified by its index.

use super::{BitSet, RequestGroup};
use alloc::vec::Vec;

/// A machine with free room.
#[derive(Debug, Clone)]
pub(crate) struct ExistingMachine {
    /// The free amount of each resource. It is negative if the resource is overcommitted.
    pub(crate) free: Vec<i64>,
    /// Machines of one class accept the same groups. This is an index into `accepted_by_class` of [`fill_existing`].
    pub(crate) class: usize,
}

/// Puts `count` requests of a group on a machine. Both are given by their index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) machine: usize,
    pub(crate) group: usize,
    pub(crate) count: u64,
}

/// Fills the machines in the given order. `accepted_by_class` has the groups that each class of machines accepts.
/// `unplaced` has the number of requests of each group, and is reduced by those that are assigned.
pub(crate) fn fill_existing(
    groups: &[RequestGroup],
    accepted_by_class: &[BitSet<usize>],
    machines: &[ExistingMachine],
    unplaced: &mut [u64],
) -> Vec<Assignment> {
    let groups_by_class: Vec<Vec<usize>> =
        accepted_by_class.iter().map(|accepted| accepted.iter().collect()).collect();
    let smallest_by_class: Vec<Vec<i64>> =
        groups_by_class.iter().map(|accepted| smallest_requests(groups, accepted)).collect();

    let mut assignments: Vec<Assignment> = Vec::new();
    let mut candidates: Vec<usize> = Vec::new();
    let mut free: Vec<i64> = Vec::new();
    for (index, machine) in machines.iter().enumerate() {
        // Most full machines are skipped here, without looking at each group.
        if !fits(&smallest_by_class[machine.class], &machine.free) {
            continue;
        }
        free.clone_from(&machine.free);
        candidates.clear();
        candidates
            .extend(groups_by_class[machine.class].iter().copied().filter(|&group| unplaced[group] > 0));

        loop {
            let best = prune_and_choose(&mut candidates, groups, unplaced, &free, &machine.free);
            let Some(group) = best else { break };
            let request = &groups[group].request;

            // Take only an eighth of what fits, because each addition shifts the proportions of the free room. For
            // example, if 40 requests fit, take 5 and then choose a group again.
            let count = (how_many_fit(request, &free).min(unplaced[group]) / 8).max(1);
            for (free, request) in free.iter_mut().zip(request) {
                *free -= request * count as i64;
            }
            unplaced[group] -= count;

            // Merge consecutive additions of one group to one machine.
            match assignments.last_mut() {
                Some(last) if last.machine == index && last.group == group => last.count += count,
                _ => assignments.push(Assignment { machine: index, group, count }),
            }
        }
    }
    assignments
}

/// For each resource, the smallest request of the `accepted` groups, or `i64::MAX` if there are none.
fn smallest_requests(groups: &[RequestGroup], accepted: &[usize]) -> Vec<i64> {
    let resource_count = groups.first().map_or(0, |group| group.request.len());
    (0..resource_count)
        .map(|resource| {
            accepted.iter().map(|&group| groups[group].request[resource]).min().unwrap_or(i64::MAX)
        })
        .collect()
}

/// Whether `free` covers the request. A request of zero fits even if the resource is overcommitted.
fn fits(request: &[i64], free: &[i64]) -> bool {
    request.iter().zip(free).all(|(&request, &free)| request <= 0 || request <= free)
}

/// How many times the request fits into `free`, or `u64::MAX` if nothing is requested.
fn how_many_fit(request: &[i64], free: &[i64]) -> u64 {
    let requested = request.iter().zip(free).filter(|(request, _)| **request > 0);
    requested.map(|(request, free)| (free / request).unsigned_abs()).min().unwrap_or(u64::MAX)
}

/// Removes the candidates that have no unplaced request or no longer fit into `free`. Of the others, returns the first
/// with the highest [`dot_product`]. Both happen in one pass, because this is the innermost loop.
fn prune_and_choose(
    candidates: &mut Vec<usize>,
    groups: &[RequestGroup],
    unplaced: &[u64],
    free: &[i64],
    initially_free: &[i64],
) -> Option<usize> {
    let mut best: Option<(u64, usize)> = None;
    candidates.retain(|&group| {
        let request = &groups[group].request;
        if unplaced[group] == 0 || !fits(request, free) {
            return false;
        }
        let score = dot_product(request, free, initially_free);
        if best.is_none_or(|(best_score, _)| score > best_score) {
            best = Some((score, group));
        }
        true
    });
    best.map(|(_, group)| group)
}

/// High for a large request that has the proportions of the free room. Amounts count as shares of `initially_free`.
fn dot_product(request: &[i64], free: &[i64], initially_free: &[i64]) -> u64 {
    let mut product = 0_u64;
    for resource in 0..request.len() {
        let total = initially_free[resource];
        if total > 0 && request[resource] > 0 {
            product += share(request[resource], total) * share(free[resource].max(0), total);
        }
    }
    product
}

/// `amount / total`, with 20 fractional bits.
fn share(amount: i64, total: i64) -> u64 {
    let amount = amount.unsigned_abs();
    // The shift by 20 needs 21 leading zeros to spare. A larger amount, such as one in bytes, first loses as many low
    // bits as are missing, and so does `total`.
    let dropped_bits = 21_u32.saturating_sub(amount.leading_zeros());
    ((amount >> dropped_bits) << 20) / (total.unsigned_abs() >> dropped_bits).max(1)
}
