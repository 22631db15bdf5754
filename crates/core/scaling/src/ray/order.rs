//! Sorts the requests of a batch for placement. The hardest come first, so that easier ones fill the room beside them.
//! A batch is a list of tasks or bundles that are placed together.

use super::context::Context;
use super::fit::PendingRequest;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::Selector;

/// Adds up identical requests, drops those with a count of zero, and sorts the rest with the hardest first.
pub(super) fn merge_and_sort(
    ctx: &Context<'_>,
    requests: impl IntoIterator<Item = PendingRequest>,
) -> Vec<PendingRequest> {
    let mut merged: Vec<PendingRequest> = Vec::new();
    let mut positions = BTreeMap::new();
    for pending in requests.into_iter().filter(|pending| pending.count > 0) {
        let key = (pending.request, pending.cause, pending.spread_gang);
        let position = *positions.entry(key).or_insert(merged.len());
        match merged.get_mut(position) {
            Some(existing) => existing.count = existing.count.saturating_add(pending.count),
            None => merged.push(pending),
        }
    }

    merged.sort_by_key(|pending| Reverse(Difficulty::new(ctx, pending.request)));
    merged
}

/// How hard a request is to place. The fields are compared in order, and greater is harder.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Difficulty<'c> {
    /// The number of terms in the first label selector.
    selector_terms: usize,
    wants_gpu: bool,
    /// The number of different resources that the request needs.
    resource_count: usize,
    /// The largest fraction of the biggest machine's capacity that the request needs of any one resource.
    dominant_share: i128,
    /// `amounts` and `selectors` only break ties, so that the order of the input does not matter.
    amounts: &'c [(usize, i128)],
    selectors: Reverse<Vec<&'c [Selector]>>,
}

impl<'c> Difficulty<'c> {
    fn new(ctx: &'c Context<'_>, request: usize) -> Self {
        let request = &ctx.requests.all[request];
        let selectors =
            request.selector_lists.iter().map(|&list| &*ctx.requests.selector_lists[list].selectors);
        Self {
            selector_terms: request.selector_terms,
            wants_gpu: request.wants_gpu,
            resource_count: request.amounts.len(),
            dominant_share: request.dominant_share,
            amounts: &request.amounts,
            selectors: Reverse(selectors.collect()),
        }
    }
}
