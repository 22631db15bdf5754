//! Which room is kept free, and what it costs (`docs/internals/adr/0019-headroom.md`).
//!
//! [`growth`] records how demand has grown within one boot, and [`places`] turns that record into places to keep
//! free. [`crate::ray::headroom`] and [`crate::kubernetes::headroom`] say what demand is for their workloads.

pub(crate) mod growth;
mod places;
pub(crate) mod report;
#[cfg(test)]
mod tests;

pub use growth::Growth;
pub(crate) use growth::USUAL_BOOT;
pub use report::{HeadroomReport, Places};

use crate::draft::Draft;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, Quantity, Resources};

/// The boot time is the median of so many launches.
const BOOTS: usize = 5;

/// What one task or pod asks for.
pub(crate) trait Request: Clone + Ord {
    fn resources(&self) -> &Resources;
    /// May `other` run on every node that this may run on?
    fn shares_nodes_with(&self, other: &Self) -> bool;
}

/// How long the latest machines took from the decision to their first work.
pub(crate) fn boot_time(draft: &Draft<'_>) -> Option<Millis> {
    let took = |instance: &Instance| {
        let queued = instance.history().first().filter(|first| first.state == StateName::Queued)?;
        let running = instance.history().iter().find(|entered| entered.state == StateName::Running)?;
        Some(running.at.since(queued.at))
    };
    let mut boots: Vec<Millis> = draft.instances.values().rev().filter_map(took).take(BOOTS).collect();
    boots.sort_unstable();
    boots.get(boots.len() / 2).copied()
}

/// By how much `more` exceeds `less`, in the resources in which it does.
pub(crate) fn above(more: &Resources, less: &Resources) -> Resources {
    let differences = more.iter().map(|(name, amount)| (name.clone(), amount - less.get(name)));
    differences.filter(|(_, amount)| *amount > Quantity::ZERO).collect()
}

pub(crate) fn times(shape: &Resources, count: u64) -> Resources {
    shape.iter().map(|(name, amount)| (name.clone(), amount.times(count))).collect()
}

/// How many of the shape fit into the room. None of an empty shape do.
pub(crate) fn fitting(shape: &Resources, room: &Resources) -> u64 {
    ratios(shape, room).map(|(each, all)| all / each).min().map_or(0, count)
}

/// How many of the shape it takes to make up the amounts, in the resources that it has.
pub(crate) fn covering(shape: &Resources, amounts: &Resources) -> u64 {
    ratios(shape, amounts).map(|(each, all)| all.div_ceil(each)).max().map_or(0, count)
}

/// For each resource that the shape asks for: its own amount, and that of the other.
fn ratios(shape: &Resources, other: &Resources) -> impl Iterator<Item = (u128, u128)> {
    let whole = |amount: Quantity| u128::try_from(amount.as_ten_thousandths()).unwrap_or(0);
    shape.iter().map(move |(name, each)| (whole(each), whole(other.get(name)))).filter(|&(each, _)| each > 0)
}

fn count(number: u128) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
