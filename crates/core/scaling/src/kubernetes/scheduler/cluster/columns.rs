//! Converts named resource quantities to rows of integers with one column per resource, which are fast to compare.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{DEVICE_CLASS, KubeNode, PODS, PodSpec};
use ostler_model::{Quantity, Resources};

/// The column of the `pods` resource. Columns 0 and 1 are CPU and memory.
pub(crate) const PODS_COLUMN: usize = 2;

/// The cap on a node's amount in any column, a petabyte for memory. Sums over thousands of pods then fit in 64 bits.
const AMOUNT_MAX: i64 = 1 << 50;

/// The resources that get a column, and the requests of all specs in those columns.
#[derive(Debug)]
pub(crate) struct Columns {
    /// `cpu`, `memory` and `pods`, followed by every other requested resource in alphabetical order.
    pub(crate) names: Vec<Arc<str>>,
    /// One row of [`Self::len`] amounts for each spec.
    pub(crate) requests: Vec<i64>,
}

impl Columns {
    pub(crate) fn new(specs: &[&PodSpec]) -> Self {
        let fixed = ["cpu", "memory", PODS];
        let requested = specs.iter().flat_map(|spec| spec.requests.0.keys());
        let others: BTreeSet<&Arc<str>> = requested.filter(|name| !fixed.contains(&&***name)).collect();
        let names: Vec<Arc<str>> =
            fixed.into_iter().map(Arc::from).chain(others.into_iter().cloned()).collect();

        let mut requests = Vec::with_capacity(specs.len() * names.len());
        for spec in specs {
            let row_start = requests.len();
            // Requests are capped just above capacities, so that an absurd request still fits on no node.
            requests.extend(to_row(&names, &spec.requests).map(|amount| amount.min(AMOUNT_MAX + 1)));
            // Every pod takes one of the node's pod slots.
            requests[row_start + PODS_COLUMN] = 1;
        }
        Self { names, requests }
    }

    /// The number of columns.
    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    /// The allocatable resources of a node, by column.
    pub(crate) fn capacity(&self, node: &KubeNode) -> impl Iterator<Item = i64> {
        to_row(&self.names, &node.allocatable).map(|amount| amount.min(AMOUNT_MAX))
    }
}

/// The unit of a resource's column, in ten-thousandths of the resource. CPU is counted in millicores, and most other
/// resources in whole units. DRA devices keep full precision, because pods that share a ResourceClaim each request a
/// part of one.
pub(crate) fn column_unit(resource: &str) -> i128 {
    match resource {
        "cpu" => 10,
        name if name.starts_with(DEVICE_CLASS) => 1,
        _ => 10_000,
    }
}

/// Converts amounts to the unit of each column, rounding up. Negative amounts become zero.
fn to_row(names: &[Arc<str>], amounts: &Resources) -> impl Iterator<Item = i64> {
    names.iter().map(move |name| {
        let unit = column_unit(name);
        let amount = amounts.get(name).max(Quantity::ZERO).as_ten_thousandths();
        let rounded_up = amount / unit + i128::from(amount % unit != 0);
        i64::try_from(rounded_up).unwrap_or(i64::MAX)
    })
}
