//! Tasks, placement groups and `request_resources` as lists of requests by number.

use super::fit::Item;
use super::names::Names;
use super::request::Requests;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Bundle, LaunchCause, Strategy, Want};

/// The kind of a want, and its place in the problem's list of that kind. A minimum has the place of its offering.
pub(super) type WantId = (LaunchCause, usize);

/// The ways to serve a want, in order of preference.
pub(super) fn versions<'a>(
    want: Want<'a>,
    requests: &mut Requests<'a>,
    names: &Names<'_>,
    largest: &[i128],
) -> Vec<Vec<Item>> {
    let apart = (want.strategy() == Some(Strategy::StrictSpread)).then_some(want.index);
    let mut versions = Vec::new();
    for bundles in want.versions() {
        let part = |bundle: &'a Bundle| (requests.intern(&bundle.shape, names, largest), bundle.count);
        let parts: Vec<(usize, u64)> = bundles.iter().map(part).collect();
        if want.strategy() == Some(Strategy::StrictPack) {
            versions.extend(strict_pack(requests, &parts, largest));
        } else {
            versions.push(parts);
        }
    }
    let item = |(request, left)| Item { request, left, cause: want.cause, apart };
    versions.into_iter().map(|parts| parts.into_iter().map(item).collect()).collect()
}

/// The bundles of a strict pack are one request. Ray places those with different selectors apart, which is the second
/// choice here.
fn strict_pack(
    requests: &mut Requests<'_>,
    parts: &[(usize, u64)],
    largest: &[i128],
) -> Vec<Vec<(usize, u64)>> {
    let mut by_lists: BTreeMap<Vec<usize>, Vec<(usize, u64)>> = BTreeMap::new();
    for &(request, count) in parts {
        by_lists.entry(requests.all[request].lists.clone()).or_default().push((request, count));
    }
    let merged: Vec<_> =
        by_lists.values().filter_map(|p| requests.merged(p, largest)).map(|r| (r, 1)).collect();
    let whole = if merged.len() > 1 { requests.merged(parts, largest) } else { None };
    whole.map(|whole| alloc::vec![(whole, 1)]).into_iter().chain([merged]).collect()
}
