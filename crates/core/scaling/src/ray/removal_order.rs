//! Chooses which machines of a Ray cluster to remove when not all of them can stay.
//!
//! Launches that have no machine yet are removed first, and busy machines last. The head, machines that Ostler does not
//! manage or cannot reach, and machines with actors or bundles are never chosen.
//!
//! An *offering* is one kind of machine of a pool. Both the offering and the pool can have a minimum. The *fleet* is
//! the machines that are running or starting, and are not being removed.

use super::context::Context;
use super::plan::Plan;
use super::retained_fleet::RetainedFleet;
use super::score::fraction;
use crate::fleet::Stage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::Offering;

/// The removable machines among `candidates`, with the first to remove in front.
pub(super) fn sort_removable(ctx: &Context<'_>, candidates: impl Iterator<Item = usize>) -> Vec<usize> {
    let mut machines: Vec<usize> = candidates.filter(|&machine| ctx.is_removable(machine)).collect();
    machines.sort_by_cached_key(|&machine| RemovalRank::new(ctx, machine));
    machines
}

/// A sort key whose fields are compared in order. The machine with the lowest rank is removed first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RemovalRank {
    is_busy: bool,
    /// Earlier stages, such as a queued launch, are removed before running machines.
    stage: Stage,
    /// Among idle machines, the most expensive is removed first. The price is 0 for busy and starting machines.
    price_if_idle: Reverse<u64>,
    /// The machine that has been idle the longest is removed first.
    idle_millis: Reverse<u64>,
    /// A node on which Ray queues tasks would not become idle, so another one is closed in its place.
    holds_queue: bool,
    /// A closed node is removed before an open one, so that a changing load does not change the choice.
    is_open: bool,
    mean_utilization: i128,
}

impl RemovalRank {
    fn new(ctx: &Context<'_>, index: usize) -> Self {
        let machine = &ctx.input.machines[index];
        let is_busy = ctx.is_busy(index);
        let price_if_idle = match ctx.offering_of[index] {
            Some(offering) if machine.stage == Stage::Running && !is_busy => ctx.prices[offering],
            _ => 0,
        };
        Self {
            is_busy,
            stage: machine.stage,
            price_if_idle: Reverse(price_if_idle),
            idle_millis: Reverse(machine.node.as_ref().map_or(0, |node| node.idle.0)),
            holds_queue: machine.node.as_ref().is_some_and(|node| node.holds_queue),
            is_open: !machine.node.as_ref().is_some_and(|node| node.closed),
            mean_utilization: mean_utilization(ctx, index),
        }
    }
}

/// The mean used fraction of all resources that the machine's node reports, in units of 2⁻⁴⁰.
fn mean_utilization(ctx: &Context<'_>, machine: usize) -> i128 {
    let Some(node) = &ctx.input.machines[machine].node else { return 0 };
    let mut sum = 0;
    let mut count = 0;
    for (name, total) in node.total.iter() {
        if total.as_ten_thousandths() > 0 {
            let free = node.available.get(name).min(total);
            sum += fraction((total - free).as_ten_thousandths(), total.as_ten_thousandths());
            count += 1;
        }
    }
    if count == 0 { 0 } else { sum / count }
}

/// Chooses up to `excess` machines to get back under a maximum. `sorted` is a result of [`sort_removable`].
///
/// A busy machine is chosen only if no other is left. Within the busy and within the other machines, those whose
/// offering is above its minimum come first.
pub(super) fn choose_excess(
    ctx: &Context<'_>,
    fleet: &RetainedFleet,
    sorted: &[usize],
    excess: u64,
) -> Vec<usize> {
    let excess = usize::try_from(excess).unwrap_or(usize::MAX);
    let mut counts: Vec<u64> = ctx.offerings().map(|offering| fleet.count(ctx, offering)).collect();

    // Make four passes: over the machines that are not busy and then the busy ones, each first within the minimums.
    let mut chosen: Vec<usize> = Vec::new();
    for busy in [false, true] {
        for respect_minimum in [true, false] {
            for &machine in sorted.iter().filter(|&&machine| ctx.is_busy(machine) == busy) {
                if chosen.len() >= excess || chosen.contains(&machine) {
                    continue;
                }
                if let Some(offering) = ctx.offering_of[machine] {
                    if respect_minimum
                        && counts[offering] <= u64::from(ctx.input.offerings[offering].offering.min)
                    {
                        continue;
                    }
                    counts[offering] = counts[offering].saturating_sub(1);
                }
                chosen.push(machine);
            }
        }
    }
    chosen
}

/// The running machines that `is_candidate` accepts, and that can all be removed without falling below a minimum. The
/// first to remove is in front.
///
/// A running node that reports no capacity counts toward no minimum. It is included even below the minimum, unless the
/// plan already cannot launch enough machines for its offering's minimum.
pub(super) fn removable_above_minimum(
    ctx: &Context<'_>,
    plan: &Plan,
    is_candidate: impl Fn(usize) -> bool,
) -> Vec<usize> {
    let running = ctx.machines_by_id.iter().copied().filter(|&machine| {
        plan.fleet.is_retained[machine] && ctx.input.machines[machine].stage == Stage::Running
    });

    // Count by how many working nodes each minimum is exceeded. With a minimum of 3 and 2 nodes, the surplus is -1.
    let mut surplus_by_minimum: BTreeMap<&str, i64> = BTreeMap::new();
    for machine in running.clone() {
        let Some(offering) = ctx.offering_of[machine] else { continue };
        let offering = &ctx.input.offerings[offering].offering;
        let surplus = surplus_by_minimum.entry(minimum_key(offering)).or_insert(-nodes_to_keep(offering));
        if !ctx.input.machines[machine].has_no_capacity() {
            *surplus += 1;
        }
    }

    let mut removable = Vec::new();
    for machine in sort_removable(ctx, running.filter(|&machine| is_candidate(machine))) {
        let Some(offering) = ctx.offering_of[machine] else {
            removable.push(machine);
            continue;
        };
        let has_no_capacity = ctx.input.machines[machine].has_no_capacity();
        let surplus =
            surplus_by_minimum.entry(minimum_key(&ctx.input.offerings[offering].offering)).or_default();
        if !has_no_capacity {
            *surplus -= 1;
        }

        // A node without capacity may be removed even below the minimum, if its replacement can be launched.
        let stays_at_minimum = *surplus >= 0;
        if stays_at_minimum || (has_no_capacity && !plan.fleet.unmet_minimums.contains_key(&offering)) {
            removable.push(machine);
        }
    }
    removable
}

/// Identifies the minimum that the offering's nodes count toward: the name of the offering's pool if the pool has a
/// minimum, and otherwise the offering's own id.
fn minimum_key(offering: &Offering) -> &str {
    if offering.pool.min > 0 { offering.pool.name.as_str() } else { offering.id.as_str() }
}

/// How many nodes must stay: the minimum of the pool or that of the offering, whichever is greater.
///
/// A pool whose minimum equals its maximum may give up one node. For example, a pool of exactly 4 nodes keeps 3, or
/// else it would never have room to launch a machine of another offering for work that needs one.
fn nodes_to_keep(offering: &Offering) -> i64 {
    let pool_minimum = i64::from(offering.pool.min) - i64::from(offering.pool.has_fixed_size());
    pool_minimum.max(offering.min.into())
}
