//! Prepares demand as Ray's scheduler does before it looks for nodes: sorts requests and placement groups (gangs), and
//! merges the bundles that must share a node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::{Ordering, Reverse};

use super::input::{Amounts, Gang, Operator, PlacementConstraint, Request, Selector};

/// Ray's sort key for requests. Ray places the greatest first, and compares the number of placement constraints, the
/// length of the first selector, the number of resources, the sum of their amounts, and finally the amounts by name.
#[derive(Debug)]
pub(super) struct SortKey<'a> {
    constraint_count: usize,
    first_selector_len: usize,
    /// The sum of all amounts, whatever their units. Ray adds them in the order of a protobuf map, which differs
    /// between processes. Here, the order is alphabetical.
    amount_sum: f64,
    /// The amounts sorted by name, including those of zero.
    amounts: Amounts<'a>,
}

impl<'a> SortKey<'a> {
    pub(super) fn new(request: &Request<'a>) -> Self {
        let mut amounts = request.resources.clone();
        amounts.sort_by_key(|&(name, _)| name);
        Self {
            constraint_count: request.placement.len(),
            first_selector_len: request.selectors.first().map_or(0, Vec::len),
            // Adding 0.0 turns -0.0 into 0.0.
            amount_sum: amounts.iter().map(|&(_, amount)| amount).sum::<f64>() + 0.0,
            amounts,
        }
    }

    /// Returns `Less` if this request is placed before the other.
    pub(super) fn cmp(&self, other: &Self) -> Ordering {
        let counts = |key: &Self| (key.constraint_count, key.first_selector_len, key.amounts.len());
        counts(other)
            .cmp(&counts(self))
            .then_with(|| other.amount_sum.total_cmp(&self.amount_sum))
            .then_with(|| compare_amounts(&other.amounts, &self.amounts))
    }
}

/// Compares two lists of equal length lexicographically.
fn compare_amounts(first: &Amounts<'_>, second: &Amounts<'_>) -> Ordering {
    for ((first_name, first_amount), (second_name, second_amount)) in first.iter().zip(second) {
        let ordering = first_name.cmp(second_name).then(first_amount.total_cmp(second_amount));
        if ordering.is_ne() {
            return ordering;
        }
    }
    Ordering::Equal
}

/// The indices of the gangs in the order in which Ray places them: most placement constraints first, then most bundles.
pub(super) fn sort_gangs(gangs: &[Gang<'_>]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..gangs.len()).collect();
    order.sort_by_key(|&gang| Reverse(gang_sort_key(&gangs[gang])));
    order
}

/// The number of placement constraints and the number of bundles. Ray counts them in a legacy field of its message,
/// `requests`, so both are 0 for a gang whose message does not fill that field.
fn gang_sort_key(gang: &Gang<'_>) -> (u64, u64) {
    if !gang.in_requests_field {
        return (0, 0);
    }
    let constraint_count =
        gang.bundles.iter().map(|bundle| bundle.count * bundle.placement.len() as u64).sum();
    let bundle_count = gang.bundles.iter().map(|bundle| bundle.count).sum();
    (constraint_count, bundle_count)
}

/// The bundles of a gang, after merging those with the same affinity (STRICT_PACK) and the same selectors into one
/// request. For example, four such bundles of 2 CPUs become one request for 8. The merged requests come last.
pub(super) fn merge_affine_bundles<'a>(gang: &Gang<'a>) -> Vec<Request<'a>> {
    let mut requests = Vec::new();
    let mut merged: Vec<Request<'a>> = Vec::new();
    let mut merged_index_by_key = BTreeMap::new();
    for bundle in gang.bundles.iter().filter(|bundle| bundle.count > 0) {
        let Some(&PlacementConstraint::Affinity(label, value)) = bundle.placement.first() else {
            requests.push(bundle.clone());
            continue;
        };

        let selectors: Vec<_> = bundle.selectors.iter().map(selector_key).collect();
        let index = *merged_index_by_key.entry((label, value, selectors)).or_insert(merged.len());
        if index == merged.len() {
            merged.push(Request { resources: Vec::new(), count: 1, ..bundle.clone() });
        }
        // Add the bundles one at a time, because multiplying would round differently from Ray.
        for _ in 0..bundle.count {
            add_amounts(&mut merged[index].resources, &bundle.resources);
        }
    }
    requests.extend(merged);
    requests
}

/// A label constraint in a form that can be compared, and that does not depend on the order of its values.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ConstraintKey<'a> {
    label: &'a str,
    operator: u8,
    sorted_values: Vec<&'a str>,
}

fn selector_key<'a>(selector: &Selector<'a>) -> Vec<ConstraintKey<'a>> {
    let mut keys = Vec::with_capacity(selector.len());
    for constraint in selector {
        let operator = match constraint.operator {
            Operator::In => 0,
            Operator::NotIn => 1,
            Operator::Unknown => 2,
        };
        let mut sorted_values = constraint.values.clone();
        sorted_values.sort_unstable();
        keys.push(ConstraintKey { label: constraint.key, operator, sorted_values });
    }
    keys
}

fn add_amounts<'a>(totals: &mut Amounts<'a>, amounts: &Amounts<'a>) {
    for &(name, amount) in amounts {
        match totals.iter_mut().find(|(other, _)| *other == name) {
            Some((_, total)) => *total += amount,
            None => totals.push((name, amount)),
        }
    }
}
