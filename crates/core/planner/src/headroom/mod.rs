//! Decides how much spare capacity to keep free, and reports its cost (`docs/internals/adr/0019-headroom.md`).
//!
//! [`growth`] records by how much demand has grown within one boot time. [`slots`] turns that history into *slots*:
//! free room for one task or pod of a given shape. [`crate::ray::headroom`] and [`crate::kubernetes::headroom`] define
//! what counts as demand for their workloads.

pub(crate) mod growth;
pub(crate) mod report;
mod slots;
#[cfg(test)]
mod tests;

pub(crate) use growth::DEFAULT_BOOT_TIME;
pub use growth::GrowthHistory;
pub use report::{HeadroomReport, HeadroomSlots};

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, Quantity, Resources};

/// The boot time is the median of this many recent launches.
const BOOT_SAMPLES: usize = 5;

/// The shape of one task or pod: its resources, and its constraints on nodes.
pub(crate) trait Request: Clone + Ord {
    fn resources(&self) -> &Resources;
    /// Whether `other` may run on every node that `self` may run on.
    fn shares_nodes_with(&self, other: &Self) -> bool;
}

/// The median time that recent machines took from being queued to running. `None` if no record shows a complete boot.
pub(crate) fn boot_time(draft: &Draft<'_>) -> Option<Millis> {
    let mut durations: Vec<Millis> =
        draft.instances.values().rev().filter_map(boot_duration).take(BOOT_SAMPLES).collect();
    durations.sort_unstable();
    durations.get(durations.len() / 2).copied()
}

fn boot_duration(instance: &Instance) -> Option<Millis> {
    let queued = instance.history().first().filter(|first| first.state == StateName::Queued)?;
    let running = instance.history().iter().find(|entered| entered.state == StateName::Running)?;
    Some(running.at.since(queued.at))
}

/// `amounts` minus `baseline`, keeping only the resources with a positive difference.
pub(crate) fn excess(amounts: &Resources, baseline: &Resources) -> Resources {
    let differences = amounts.iter().map(|(name, amount)| (name.clone(), amount - baseline.get(name)));
    differences.filter(|(_, difference)| *difference > Quantity::ZERO).collect()
}

pub(crate) fn multiply(shape: &Resources, count: u64) -> Resources {
    shape.iter().map(|(name, amount)| (name.clone(), amount.times(count))).collect()
}

/// How many requests of the shape fit into `capacity`. The result is zero for an empty shape.
pub(crate) fn count_fitting(shape: &Resources, capacity: &Resources) -> u64 {
    paired_amounts(shape, capacity)
        .map(|(requested, total)| total / requested)
        .min()
        .map_or(0, saturating_u64)
}

/// How many requests of the shape add up to at least `amounts`, considering only the resources that the shape has.
pub(crate) fn count_covering(shape: &Resources, amounts: &Resources) -> u64 {
    paired_amounts(shape, amounts)
        .map(|(requested, total)| total.div_ceil(requested))
        .max()
        .map_or(0, saturating_u64)
}

/// For each resource with a positive amount in `first`: that amount and the amount in `second`, in ten-thousandths.
fn paired_amounts(first: &Resources, second: &Resources) -> impl Iterator<Item = (u128, u128)> {
    let unsigned = |amount: Quantity| u128::try_from(amount.as_ten_thousandths()).unwrap_or(0);
    first
        .iter()
        .map(move |(name, amount)| (unsigned(amount), unsigned(second.get(name))))
        .filter(|&(amount, _)| amount > 0)
}

fn saturating_u64(number: u128) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
