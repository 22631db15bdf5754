//! `minimum_kept`

use crate::world::World;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State, StateName};
use ostler_model::{EndCause, NodeId, OfferingId};

/// Offerings that idle removals take below their minimum.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let thinned =
        world.moves().filter(|(_, event, from)| is_idle_removal(event, from)).map(|(step, ..)| &step.pool);
    let thinned: BTreeSet<&OfferingId> = thinned.collect();
    // Bounds over all offerings come before a minimum.
    let capped = world.snapshot.policy.max_workers.is_some_and(|max| total_min(world) > u64::from(max));
    if thinned.is_empty() || capped {
        return Vec::new();
    }
    let left = staying(world);
    let below = |offering: &&ostler_model::Offering| {
        let left = left.get(&offering.id).copied().unwrap_or(0);
        thinned.contains(&offering.id) && left < u64::from(offering.min.min(offering.max))
    };
    let words = |offering: &ostler_model::Offering| {
        let left = left.get(&offering.id).copied().unwrap_or(0);
        format!("pool {} would be left with {left}, its minimum is {}", offering.id, offering.min)
    };
    world
        .snapshot
        .offerings
        .iter()
        .filter(below)
        .map(words)
        .chain(below_a_shared_minimum(world, &left))
        .collect()
}

/// A pool with `requirements` whose minimum is its maximum may give up one node, to make way for another offering.
fn below_a_shared_minimum(world: &World<'_>, left: &BTreeMap<&OfferingId, u64>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (step, event, from) in world.moves() {
        if !is_idle_removal(event, from) || from.name() != StateName::Running {
            continue;
        }
        let Some(offering) = world.snapshot.offerings.iter().find(|offering| offering.id == step.pool) else {
            continue;
        };

        let min = offering.pool.min;
        let left: u64 = left
            .iter()
            .filter(|(id, _)| id.presumed_pool() == offering.pool.name.as_str())
            .map(|(_, count)| count)
            .sum();
        if left + u64::from(offering.pool.max == Some(min)) < u64::from(min) {
            found.insert(format!(
                "pool {} would be left with {left}, its minimum is {min}",
                offering.pool.name.as_str()
            ));
        }
    }
    found
}

/// A machine that was decided on earlier and goes its way now takes nothing away any more.
fn is_idle_removal(event: &Event, from: &State) -> bool {
    let cause = match (event, from) {
        (Event::DrainRequested { cause, .. } | Event::Withdrawn { cause }, _) => cause,
        (
            Event::TerminationRequested { cause },
            State::Allocated { .. } | State::Installing { .. } | State::Running { .. },
        ) => cause,
        _ => return false,
    };
    cause.is_idle() || matches!(cause, EndCause::PendingIdle | EndCause::Underused | EndCause::Consolidated)
}

/// Machines that stay, by pool: records, and nodes that are up without a record, such as the head.
fn staying<'w>(world: &'w World<'_>) -> BTreeMap<&'w OfferingId, u64> {
    use StateName::{Allocated, Installing, Queued, Requested, Running, UndrainRequested};
    let mut left = BTreeMap::new();
    let mut known: BTreeSet<&NodeId> = BTreeSet::new();
    for instance in world.after.values() {
        known.extend(instance.state().node());
        if matches!(
            instance.state().name(),
            Queued | Requested | Allocated | Installing | Running | UndrainRequested
        ) {
            *left.entry(instance.offering()).or_insert(0) += 1;
        }
    }
    for node in world.nodes.values().filter(|node| node.status.is_up() && !known.contains(&node.id)) {
        let head_pool = world.snapshot.policy.head_pool().filter(|_| node.head);
        if let Some(offering) = node.pool.as_ref().or(head_pool) {
            *left.entry(offering).or_insert(0) += 1;
        }
    }
    left
}

fn total_min(world: &World<'_>) -> u64 {
    world.snapshot.offerings.iter().map(|offering| u64::from(offering.min)).sum()
}
