//! Summarizes the requests that a plan has placed on a machine. Scoring and the accounting of wasted resources read
//! this summary, so a machine does not have to remember its individual requests.

use super::context::{Context, MachineSpec};
use super::fit::{Load, RequestBatch};

/// A summary of the requests on one machine.
#[derive(Clone, Copy)]
pub(super) struct Usage {
    /// One bit for each resource that any of the requests needs.
    pub(super) resource_mask: u128,
    /// Whether any of the requests needs a GPU.
    pub(super) wants_gpu: bool,
    /// Whether every request would also fit on a kind of machine (an offering) that has no accelerators or custom
    /// resources beyond those that the request needs.
    pub(super) fits_without_waste: bool,
    /// The [`label_preference`] of the first request that has label selectors, or 0 if none has.
    pub(super) label_preference: i32,
}

impl Usage {
    /// The usage of a machine without requests.
    pub(super) const EMPTY: Self =
        Self { resource_mask: 0, wants_gpu: false, fits_without_waste: true, label_preference: 0 };

    /// Summarizes the requests with these indices. The label preference stays 0, because it depends on the machine.
    pub(super) fn from_requests(ctx: &Context<'_>, requests: impl IntoIterator<Item = usize>) -> Self {
        let mut usage = Self::EMPTY;
        for request in requests {
            usage.add(ctx, request);
        }
        usage
    }

    /// The usage after a machine with this spec has also received `load`. `load` is a part of the pending requests in
    /// `batch`.
    pub(super) fn with_load(
        mut self,
        ctx: &Context<'_>,
        spec: &MachineSpec,
        batch: &RequestBatch,
        load: &Load,
    ) -> Self {
        for request in batch.request_indices(load) {
            self.add(ctx, request);
            if self.label_preference == 0 {
                self.label_preference = label_preference(ctx, request, spec.label_class);
            }
        }
        self
    }

    fn add(&mut self, ctx: &Context<'_>, request: usize) {
        self.resource_mask |= ctx.requests.all[request].resource_mask;
        self.wants_gpu |= ctx.requests.all[request].wants_gpu;
        self.fits_without_waste &= ctx.fits_without_waste[request];
    }
}

/// How well a machine matches the label selectors of a request. With three selectors, matching the first gives 3,
/// matching only the last gives 1, and matching none gives 0.
///
/// A list in which every selector is empty expresses no preference, and gives 0. Ray would count it.
fn label_preference(ctx: &Context<'_>, request: usize, label_class: usize) -> i32 {
    let selector_count = ctx.requests.all[request]
        .selector_lists
        .iter()
        .map(|&list| &ctx.requests.selector_lists[list])
        .filter(|list| list.has_terms)
        .map(|list| list.selectors.len())
        .max()
        .unwrap_or(0);
    match ctx.selector_rank(request, label_class) {
        Some(rank) if selector_count > 0 => {
            i32::try_from(selector_count).unwrap_or(i32::MAX) - i32::try_from(rank).unwrap_or(0)
        }
        _ => 0,
    }
}
