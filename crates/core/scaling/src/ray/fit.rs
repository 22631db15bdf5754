//! Computes which requests of a batch fit on one machine.
//!
//! The algorithm is first fit decreasing: the batch is sorted with the hardest requests first, and the machine receives
//! as many of each as it has room for. [`fill_machine`] is the innermost loop of the Ray policy, so it stops as soon as
//! the machine is too full for every later request.

use super::context::Context;
use super::order::merge_and_sort;
use super::request::Request;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// A number of identical requests that still have to be placed.
#[derive(Clone, Copy)]
pub(super) struct PendingRequest {
    /// An index into [`RequestTable::all`](super::request::RequestTable::all).
    pub(super) request: usize,
    pub(super) count: u64,
    /// The kind of demand that the requests belong to.
    pub(super) cause: LaunchCause,
    /// The index of the requests' placement group (gang), if each of its bundles must be on a different machine.
    pub(super) spread_gang: Option<usize>,
}

/// The requests that one machine receives: pairs of a position in [`RequestBatch::pending`] and a count.
pub(super) type Load = Vec<(usize, u64)>;

/// Requests that are placed together. Placing them counts `pending` down.
#[derive(Clone)]
pub(super) struct RequestBatch {
    /// The requests in the order in which they are placed.
    pub(super) pending: Vec<PendingRequest>,
    /// The entries of `pending` whose count was above zero at the last [`Self::refresh`].
    active: Vec<ActiveRequest>,
}

/// An entry of [`RequestBatch::pending`] that is not completely placed.
#[derive(Clone)]
struct ActiveRequest {
    position: usize,
    /// Pairs of a resource index and an amount. For each resource that this request and all later ones need, this is
    /// the smallest amount. A machine with less than that fits none of them.
    min_amounts: Vec<(usize, i128)>,
}

impl RequestBatch {
    pub(super) fn new(ctx: &Context<'_>, requests: impl IntoIterator<Item = PendingRequest>) -> Self {
        let mut batch = Self { pending: merge_and_sort(ctx, requests), active: Vec::new() };
        batch.refresh(ctx);
        batch
    }

    /// Rebuilds the list of active requests. This is required after a count was raised, and saves time after one
    /// has reached zero.
    pub(super) fn refresh(&mut self, ctx: &Context<'_>) {
        // Go from the last request to the first, so that each minimum builds on that of the next request.
        let mut active: Vec<ActiveRequest> = Vec::with_capacity(self.pending.len());
        for (position, pending) in self.pending.iter().enumerate().rev() {
            if pending.count == 0 {
                continue;
            }
            let amounts = &ctx.requests.all[pending.request].amounts;
            let min_amounts = match active.last() {
                Some(later) => common_minimum(amounts, &later.min_amounts),
                None => amounts.clone(),
            };
            active.push(ActiveRequest { position, min_amounts });
        }
        active.reverse();
        self.active = active;
    }

    pub(super) fn is_all_placed(&self) -> bool {
        self.pending.iter().all(|pending| pending.count == 0)
    }

    /// The request at this position of `pending`.
    pub(super) fn request<'c>(&self, ctx: &'c Context<'_>, position: usize) -> &'c Request {
        &ctx.requests.all[self.pending[position].request]
    }

    /// The request index of each entry of a load.
    pub(super) fn request_indices(&self, load: &Load) -> impl Iterator<Item = usize> {
        load.iter().map(|&(position, _)| self.pending[position].request)
    }

    /// The kind of demand of each entry of a load.
    pub(super) fn causes(&self, load: &Load) -> impl Iterator<Item = LaunchCause> {
        load.iter().map(|&(position, _)| self.pending[position].cause)
    }

    /// Counts the requests of a load as placed, once for each of `machines`.
    pub(super) fn mark_placed(&mut self, load: &Load, machines: u64) {
        for &(position, count) in load {
            self.pending[position].count -= count * machines;
        }
    }
}

/// The smaller amount of each resource that occurs in both lists.
fn common_minimum(first: &[(usize, i128)], second: &[(usize, i128)]) -> Vec<(usize, i128)> {
    let mut common = Vec::new();
    for &(resource, amount) in first {
        if let Some(&(_, other_amount)) = second.iter().find(|&&(other, _)| other == resource) {
            common.push((resource, amount.min(other_amount)));
        }
    }
    common
}

/// Fills one machine from the batch: overwrites `load` with the requests that fit, and subtracts them from `free`.
/// `label_class` is the index of the machine's [`LabelClass`](super::labels::LabelClass), which says what its labels
/// allow.
pub(super) fn fill_machine(
    ctx: &Context<'_>,
    batch: &RequestBatch,
    label_class: usize,
    free: &mut [i128],
    load: &mut Load,
) {
    load.clear();
    let mut free_has_changed = true;
    for active in &batch.active {
        let pending = &batch.pending[active.position];
        if pending.count == 0 {
            continue;
        }

        // Stop if no later request can fit. To save time, test this only once after each change of `free`.
        if free_has_changed && active.min_amounts.iter().any(|&(resource, amount)| free[resource] < amount) {
            break;
        }
        free_has_changed = false;

        let request = &ctx.requests.all[pending.request];
        if !fits(request, free) || !labels_allow(ctx, pending, label_class) {
            continue;
        }
        let wanted = if pending.spread_gang.is_some() { 1 } else { pending.count };
        let count = wanted.min(count_fitting(request, free));
        request.subtract_from(free, count);
        load.push((active.position, count));
        free_has_changed = true;

        // A machine receives only one bundle of a gang that must be spread. Such a batch has no other requests.
        if pending.spread_gang.is_some() {
            break;
        }
    }
}

/// Whether label selectors, reserved pools and STRICT_SPREAD allow the request on machines of this label class. A
/// reserved pool accepts only requests for its accelerators or custom resources.
pub(super) fn labels_allow(ctx: &Context<'_>, pending: &PendingRequest, label_class: usize) -> bool {
    ctx.selector_rank(pending.request, label_class).is_some()
        && pending.spread_gang.is_none_or(|gang| !ctx.label_classes[label_class].spread_gangs.contains(&gang))
}

/// Whether the request fits at least once into the free amounts.
pub(super) fn fits(request: &Request, free: &[i128]) -> bool {
    request.amounts.iter().all(|&(resource, amount)| free[resource] >= amount)
}

/// How many times the request fits into the free amounts. A request without resources fits `u64::MAX` times.
pub(super) fn count_fitting(request: &Request, free: &[i128]) -> u64 {
    request.amounts.iter().map(|&(resource, amount)| divide(free[resource], amount)).min().unwrap_or(u64::MAX)
}

/// Divides two positive amounts. It uses 64-bit division if it can, which is much faster and nearly always enough.
fn divide(dividend: i128, divisor: i128) -> u64 {
    match (u64::try_from(dividend), u64::try_from(divisor)) {
        (Ok(dividend), Ok(divisor)) => dividend / divisor,
        _ => u64::try_from(dividend / divisor).unwrap_or(u64::MAX),
    }
}
