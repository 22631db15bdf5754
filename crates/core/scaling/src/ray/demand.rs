//! Converts tasks, placement groups (gangs) and `request_resources` calls to lists of [`PendingRequest`]s, so that one
//! placement algorithm serves all three.

use super::fit::PendingRequest;
use super::request::RequestTable;
use super::resource_index::ResourceIndex;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{DemandRequest, LaunchCause, Strategy};

/// Identifies a task, a gang, a `request_resources` call, or the minimum of an offering (a kind of machine).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DemandId {
    /// The kind of demand. Tasks have [`LaunchCause::Demand`].
    pub(super) cause: LaunchCause,
    /// The index in the input's list of that kind. For a minimum, the index of the offering.
    pub(super) index: usize,
}

impl DemandId {
    pub(super) const fn task(index: usize) -> Self {
        Self { cause: LaunchCause::Demand, index }
    }

    pub(super) const fn gang(index: usize) -> Self {
        Self { cause: LaunchCause::Gang, index }
    }

    pub(super) const fn explicit_request(index: usize) -> Self {
        Self { cause: LaunchCause::ExplicitRequest, index }
    }
}

/// The alternative lists of requests that satisfy a demand, in order of preference. Only gangs have more than one.
/// `max_capacity` has the largest amount of each resource on any machine that can be launched.
pub(super) fn alternatives<'a>(
    demand: DemandRequest<'a>,
    requests: &mut RequestTable<'a>,
    resources: &ResourceIndex<'_>,
    max_capacity: &[i128],
) -> Vec<Vec<PendingRequest>> {
    let spread_gang =
        if demand.strategy() == Some(Strategy::StrictSpread) { Some(demand.index) } else { None };

    let mut alternatives = Vec::new();
    for bundles in demand.alternatives() {
        let mut pending = Vec::with_capacity(bundles.len());
        for bundle in bundles {
            let request = requests.intern(&bundle.shape, resources, max_capacity);
            pending.push(PendingRequest { request, count: bundle.count, cause: demand.cause, spread_gang });
        }

        if demand.strategy() == Some(Strategy::StrictPack) {
            alternatives.extend(strict_pack_alternatives(requests, &pending, demand.cause, max_capacity));
        } else {
            alternatives.push(pending);
        }
    }
    alternatives
}

/// Merges the bundles of a STRICT_PACK group into a single request.
///
/// Ray merges only bundles that have the same label selectors, so it may put the group on several nodes. So if the
/// selectors differ, there are two alternatives: a single request, and then one request for each set of selectors.
fn strict_pack_alternatives(
    requests: &mut RequestTable<'_>,
    bundles: &[PendingRequest],
    cause: LaunchCause,
    max_capacity: &[i128],
) -> Vec<Vec<PendingRequest>> {
    let single = |request| PendingRequest { request, count: 1, cause, spread_gang: None };

    let mut bundles_by_selectors: BTreeMap<Vec<usize>, Vec<PendingRequest>> = BTreeMap::new();
    for &bundle in bundles {
        let selectors = requests.all[bundle.request].selector_lists.clone();
        bundles_by_selectors.entry(selectors).or_default().push(bundle);
    }
    let mut merged_by_selectors = Vec::new();
    for similar_bundles in bundles_by_selectors.values() {
        if let Some(request) = requests.add_merged(similar_bundles, max_capacity) {
            merged_by_selectors.push(single(request));
        }
    }

    let mut alternatives = Vec::new();
    if merged_by_selectors.len() > 1
        && let Some(request) = requests.add_merged(bundles, max_capacity)
    {
        alternatives.push(alloc::vec![single(request)]);
    }
    alternatives.push(merged_by_selectors);
    alternatives
}
