//! Assigns a small index to each resource name, so that placement compares arrays and bit masks instead of strings.

use super::types::ScalingInput;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::demand::{ACCELERATORS, is_custom};
use ostler_model::{DemandRequest, Resources, Shape};

/// Every node has one unit of each resource whose name has this prefix. Ray calls it `IMPLICIT_RESOURCE_PREFIX`.
const IMPLICIT_PREFIX: &str = "node:__internal_implicit_resource_";

/// The amount of an implicit resource: one unit, in ten-thousandths.
const IMPLICIT_AMOUNT: i128 = 10_000;

/// The resources that an offering (a kind of machine that can be launched) declares or a request needs, numbered in
/// alphabetical order.
///
/// Other resources cannot change a decision, and are left out. Examples are a node's own `node:10.0.0.1`, and the
/// resources of placement groups that are already placed.
pub(super) struct ResourceIndex<'a> {
    index_by_name: BTreeMap<&'a str, usize>,
    /// The indices of the resources with [`IMPLICIT_PREFIX`].
    implicit: Vec<usize>,
    /// The index of `GPU`. `None` if nothing declares or requests it.
    pub(super) gpu: Option<usize>,
    /// One bit for each user-defined resource.
    pub(super) custom_mask: u128,
    /// One bit for each accelerator, such as `GPU` or `TPU`.
    pub(super) accelerator_mask: u128,
}

impl<'a> ResourceIndex<'a> {
    pub(super) fn new(input: &'a ScalingInput) -> Self {
        let declared = input.offerings.iter().map(|state| &state.offering.resources);
        let requested = requested_shapes(input).map(|shape| &shape.resources);
        let mut names: BTreeSet<&str> = BTreeSet::new();
        for (name, amount) in declared.chain(requested).flat_map(|resources| resources.0.iter()) {
            if amount.as_ten_thousandths() > 0 {
                names.insert(name);
            }
        }

        let index_by_name: BTreeMap<&str, usize> = names.into_iter().zip(0..).collect();
        let mut implicit = Vec::new();
        let mut custom_mask = 0;
        let mut accelerator_mask = 0;
        for (&name, &resource) in &index_by_name {
            if name.starts_with(IMPLICIT_PREFIX) {
                implicit.push(resource);
            }
            if is_custom(name) {
                custom_mask |= resource_bit(resource);
            }
            if ACCELERATORS.contains(&name) {
                accelerator_mask |= resource_bit(resource);
            }
        }
        let gpu = index_by_name.get("GPU").copied();
        Self { index_by_name, implicit, gpu, custom_mask, accelerator_mask }
    }

    pub(super) fn len(&self) -> usize {
        self.index_by_name.len()
    }

    /// The resource names in the order of their indices.
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.index_by_name.keys().copied()
    }

    /// The index of a resource. `None` if nothing declares or requests it.
    pub(super) fn get(&self, name: &str) -> Option<usize> {
        self.index_by_name.get(name).copied()
    }

    /// Converts a machine's resources to ten-thousandths by resource index. Negative amounts become zero, and implicit
    /// resources that `resources` does not list become one unit.
    pub(super) fn amounts(&self, resources: &Resources) -> Vec<i128> {
        let mut amounts = alloc::vec![0; self.len()];
        for &resource in &self.implicit {
            amounts[resource] = IMPLICIT_AMOUNT;
        }
        for (name, amount) in resources.iter() {
            if let Some(resource) = self.get(name) {
                amounts[resource] = amount.as_ten_thousandths().max(0);
            }
        }
        amounts
    }
}

/// The bit that stands for a resource in a mask. Resources beyond the first 128 have no bit, so no mask includes them.
pub(super) const fn resource_bit(resource: usize) -> u128 {
    if resource < 128 { 1 << resource } else { 0 }
}

/// The shapes (resources and label selectors) of all tasks, bundles, `request_resources` calls and spare capacity
/// (headroom), with repetitions.
pub(super) fn requested_shapes(input: &ScalingInput) -> impl Iterator<Item = &Shape> {
    let headroom = input.headroom.iter().map(|headroom| &headroom.tasks);
    input
        .demands()
        .flat_map(DemandRequest::alternatives)
        .flatten()
        .chain(headroom)
        .map(|bundle| &bundle.shape)
}
