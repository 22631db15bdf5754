//! kube-scheduler's NodeResourcesFit filter: the node must have enough of each resource that the pod requests.

use super::{FilterContext, FilterResult, Rejection};
use crate::kubernetes::scheduler::cluster::PODS_COLUMN;

/// Rejects the node for the first resource of which too little is free. A resource that the pod does not request is
/// ignored, even if the node has overcommitted it.
pub(super) fn check(context: &FilterContext<'_, '_>) -> FilterResult {
    // Both slices have one amount, or column, for each resource.
    let request = context.cluster.request(context.spec_ix);
    let free = context.cluster.free(context.node_ix);

    // Like kube-scheduler, report too many pods before any other shortage.
    for column in core::iter::once(PODS_COLUMN).chain(0..request.len()) {
        let mut available = free[column];
        if context.with_nominated {
            available = available.saturating_sub(requested_by_nominated(context, column));
        }
        if request[column] > 0 && request[column] > available {
            return Err(Rejection::Resource(column));
        }
    }
    Ok(())
}

/// How much of one resource the pods that are nominated to the node request together.
fn requested_by_nominated(context: &FilterContext<'_, '_>, column: usize) -> i64 {
    context.nominated().map(|(spec, _)| context.cluster.request(spec)[column]).fold(0, i64::saturating_add)
}
