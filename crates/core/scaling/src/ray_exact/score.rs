//! Ray's score of a node with the requests that it would receive, reproduced down to the floating-point rounding. The
//! node with the greatest score is chosen, and among equal scores the first in the node list.

use super::score_class::{Term, UtilizationTerms};

/// Ray's score. The fields are compared in order, and greater is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// How well the node matches the first of its requests that has label selectors. With three selectors in order of
    /// preference, matching the first gives 3, and matching only the last gives 1. It is 0 without selectors.
    pub(super) selector_score: i32,
    /// False if GPU nodes are conserved, the node has GPUs, and none of its requests names the resource `GPU`.
    pub(super) gpu_ok: bool,
    /// How many of the node's resource types are requested.
    pub(super) requested_resource_types: u32,
    pub(super) utilization: UtilizationScore,
    /// The rank of the node type by how recently its launches timed out, and by its `priority`.
    pub(super) type_rank: u32,
}

/// The minimum and the mean of `total * utilization³` over a node's resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct UtilizationScore {
    min: OrderedFloat,
    mean: OrderedFloat,
}

/// An `f64` that implements `Ord`. The value must be neither NaN nor -0.0, so that the order is the usual one.
#[derive(Debug, Clone, Copy)]
pub(super) struct OrderedFloat(pub(super) f64);

impl Ord for OrderedFloat {
    fn cmp(&self, other: &Self) -> core::cmp::Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for OrderedFloat {
    fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for OrderedFloat {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for OrderedFloat {}

/// Computes the utilization score of a node with these free amounts, by resource id. Each *term* is the contribution
/// `total * utilization³` of one resource. `is_requested` says whether any request on the node needs a resource.
///
/// Returns `None` if a utilization is below 0 or above 1, in which case Ray raises an exception.
pub(super) fn utilization_score(
    terms: &UtilizationTerms,
    free: &[f64],
    is_requested: impl Fn(u32) -> bool,
) -> Option<UtilizationScore> {
    if terms.is_out_of_range {
        return None;
    }

    let mut sum = 0.0;
    let mut min = terms.min_constant;
    let mut count = terms.count;
    for term in &terms.terms {
        match *term {
            Term::Constant(value) => sum += value,
            Term::Variable { resource, total, only_if_requested } => {
                // Ray gives every node one unit of each implicit resource. If the node does not list it as available,
                // it counts toward the score only once a request uses it.
                if only_if_requested {
                    if !is_requested(resource) {
                        continue;
                    }
                    count += 1;
                }
                let utilization = (total - free[resource as usize]) / total;
                if !(0.0..=1.0).contains(&utilization) {
                    return None;
                }
                let value = total * cubed(utilization);
                sum += value;
                min = min.min(value);
            }
        }
    }

    if count == 0 {
        return Some(UtilizationScore { min: OrderedFloat(0.0), mean: OrderedFloat(0.0) });
    }
    // Adding 0.0 turns -0.0 into 0.0. Python treats the two as equal, but `OrderedFloat` would not.
    Some(UtilizationScore { min: OrderedFloat(min + 0.0), mean: OrderedFloat(sum / f64::from(count) + 0.0) })
}

/// Computes `x³` with a single rounding, to match Ray, which calls C's `pow(x, 3)`.
///
/// `x * x * x` rounds twice, and differs from glibc in one case out of four. A portable `pow` differs in one out of
/// ten. This function differs in one out of a thousand, where glibc rounds incorrectly. For values such as 1/2 or 3/8,
/// all methods agree.
pub(super) fn cubed(x: f64) -> f64 {
    let (square, square_error) = two_product(x, x);
    let (cube, cube_error) = two_product(square, x);
    cube + (cube_error + square_error * x)
}

/// Returns the rounded product and its rounding error, whose sum is the exact product (T. J. Dekker, 1971). The factors
/// must be of moderate size, so that nothing overflows or underflows.
fn two_product(a: f64, b: f64) -> (f64, f64) {
    let (a_high, a_low) = split(a);
    let (b_high, b_low) = split(b);
    let product = a * b;
    (product, ((a_high * b_high - product) + a_high * b_low + a_low * b_high) + a_low * b_low)
}

/// Splits a value into a high and a low part of at most 26 significant bits each, so that their products are exact.
fn split(value: f64) -> (f64, f64) {
    /// 2²⁷ + 1.
    const SPLIT_FACTOR: f64 = 134_217_729.0;
    let scaled = value * SPLIT_FACTOR;
    let high = scaled - (scaled - value);
    (high, value - high)
}
