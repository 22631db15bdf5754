//! Stores each distinct resource request once, so that the rest of the Ray policy can refer to it by index. A request
//! is what one task or bundle needs: amounts of resources, and label selectors.

use super::fit::PendingRequest;
use super::resource_index::{ResourceIndex, resource_bit};
use super::score::fraction;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Selector, Shape};

/// What one task or bundle needs from a machine.
#[derive(Clone)]
pub(super) struct Request {
    /// Pairs of a resource index and an amount above zero, sorted by resource. Amounts are in ten-thousandths of a
    /// unit.
    pub(super) amounts: Vec<(usize, i128)>,
    /// Indices into [`RequestTable::selector_lists`]. A machine must match one selector of each list. Only requests
    /// that merge the bundles of a STRICT_PACK group have several lists.
    pub(super) selector_lists: Vec<usize>,
    /// One bit for each resource in `amounts`.
    pub(super) resource_mask: u128,
    /// Whether `amounts` includes the resource `GPU`.
    pub(super) wants_gpu: bool,
    /// The number of terms in the first label selector.
    pub(super) selector_terms: usize,
    /// The request's [`dominant_share`], which measures its size.
    pub(super) dominant_share: i128,
}

impl Request {
    /// Subtracts `count` times this request from the free amounts of a machine.
    pub(super) fn subtract_from(&self, free: &mut [i128], count: u64) {
        for &(resource, amount) in &self.amounts {
            free[resource] -= amount * i128::from(count);
        }
    }
}

/// Alternative label selectors. The first one that a machine matches counts.
pub(super) struct SelectorList {
    /// The selectors in order of preference.
    pub(super) selectors: Vec<Selector>,
    /// Whether at least one selector is not empty.
    pub(super) has_terms: bool,
}

/// All distinct requests and selector lists of the input.
#[derive(Default)]
pub(super) struct RequestTable<'a> {
    /// The requests, by request index.
    pub(super) all: Vec<Request>,
    pub(super) selector_lists: Vec<SelectorList>,
    index_by_shape: BTreeMap<&'a Shape, usize>,
    index_by_selectors: BTreeMap<&'a [Selector], usize>,
}

impl<'a> RequestTable<'a> {
    /// Returns the request index of a shape (resources and label selectors), and adds the request if it is new.
    /// `max_capacity` has the largest amount of each resource on any machine that can be launched.
    pub(super) fn intern(
        &mut self,
        shape: &'a Shape,
        resources: &ResourceIndex<'_>,
        max_capacity: &[i128],
    ) -> usize {
        if let Some(&index) = self.index_by_shape.get(shape) {
            return index;
        }

        let mut amounts = Vec::new();
        let mut resource_mask = 0;
        for (name, amount) in shape.resources.iter() {
            if amount.as_ten_thousandths() > 0
                && let Some(resource) = resources.get(name)
            {
                amounts.push((resource, amount.as_ten_thousandths()));
                resource_mask |= resource_bit(resource);
            }
        }
        let request = Request {
            resource_mask,
            wants_gpu: amounts.iter().any(|&(resource, _)| Some(resource) == resources.gpu),
            selector_terms: shape.selectors.first().map_or(0, |selector| selector.0.len()),
            dominant_share: dominant_share(&amounts, max_capacity),
            selector_lists: self.intern_selectors(&shape.selectors).into_iter().collect(),
            amounts,
        };

        let index = self.all.len();
        self.all.push(request);
        self.index_by_shape.insert(shape, index);
        index
    }

    /// Adds a request that needs all of `bundles` on one machine, and returns its index. Returns `None` if there are
    /// no bundles.
    pub(super) fn add_merged(&mut self, bundles: &[PendingRequest], max_capacity: &[i128]) -> Option<usize> {
        let mut merged = self.all[bundles.first()?.request].clone();
        let mut amounts: BTreeMap<usize, i128> = BTreeMap::new();
        let mut selector_lists: Vec<usize> = Vec::new();
        for bundle in bundles {
            let request = &self.all[bundle.request];
            for &(resource, amount) in &request.amounts {
                let sum = amounts.entry(resource).or_default();
                *sum = sum.saturating_add(amount.saturating_mul(i128::from(bundle.count)));
            }
            merged.resource_mask |= request.resource_mask;
            merged.wants_gpu |= request.wants_gpu;
            selector_lists.extend(&request.selector_lists);
        }
        selector_lists.sort_unstable();
        selector_lists.dedup();

        merged.amounts = amounts.into_iter().collect();
        merged.dominant_share = dominant_share(&merged.amounts, max_capacity);
        merged.selector_lists = selector_lists;
        self.all.push(merged);
        Some(self.all.len() - 1)
    }

    /// Returns the index of a selector list, and adds the list if it is new. Returns `None` for an empty list.
    fn intern_selectors(&mut self, selectors: &'a [Selector]) -> Option<usize> {
        if selectors.is_empty() {
            return None;
        }
        let next_index = self.selector_lists.len();
        let index = *self.index_by_selectors.entry(selectors).or_insert(next_index);
        if index == next_index {
            let has_terms = selectors.iter().any(|selector| !selector.0.is_empty());
            self.selector_lists.push(SelectorList { selectors: selectors.to_vec(), has_terms });
        }
        Some(index)
    }
}

/// The largest fraction of `max_capacity` that a request needs of any one resource, in units of 2⁻⁴⁰.
fn dominant_share(amounts: &[(usize, i128)], max_capacity: &[i128]) -> i128 {
    amounts.iter().map(|&(resource, amount)| fraction(amount, max_capacity[resource])).max().unwrap_or(0)
}
