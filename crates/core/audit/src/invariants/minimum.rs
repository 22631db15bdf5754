//! The invariant `minimum_kept`: removing idle or underused machines never takes a pool below its minimum.
//!
//! An *offering* is one kind of machine of a pool, and may have a minimum of its own. The messages call both a "pool".
//! `replay` holds the plan, and Ostler's stored *record* of each machine before and after the plan. A *transition* is a
//! step of the plan that changes a record's state.

use crate::replay::{ReplayedPlan, Transition};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State, StateName};
use ostler_model::{NodeId, OfferingId, RemovalCause};

/// Reports the offerings and pools that the plan scales down to below their minimum. Checks nothing if the minimums
/// cannot all be met within `max_workers`.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let scaled_down: BTreeSet<&OfferingId> =
        replay.transitions().filter(is_scale_down).map(|transition| &transition.step.offering).collect();
    // If the minimums add up to more than `max_workers`, the maximum takes precedence.
    let are_minimums_capped =
        replay.snapshot.policy.max_workers.is_some_and(|max| total_min(replay) > u64::from(max));
    if scaled_down.is_empty() || are_minimums_capped {
        return Vec::new();
    }

    let remaining = count_remaining_machines(replay);
    let mut violations = Vec::new();
    for offering in &replay.snapshot.offerings {
        let left = remaining.get(&offering.id).copied().unwrap_or(0);
        // A maximum that was lowered below the minimum takes precedence.
        let effective_min = offering.min.min(offering.max);
        if scaled_down.contains(&offering.id) && left < u64::from(effective_min) {
            violations.push(format!(
                "pool {} would be left with {left}, its minimum is {}",
                offering.id, offering.min
            ));
        }
    }
    violations.extend(check_pool_minimums(replay, &remaining));
    violations
}

/// Checks the minimums of pools that choose their instance types by `requirements`, which apply to all of a pool's
/// offerings together. Only pools that lose a running machine are checked.
fn check_pool_minimums(
    replay: &ReplayedPlan<'_>,
    remaining: &BTreeMap<&OfferingId, u64>,
) -> BTreeSet<String> {
    let mut violations = BTreeSet::new();
    for transition in replay.transitions().filter(is_scale_down) {
        if transition.from.name() != StateName::Running {
            continue;
        }
        let Some(offering) = replay.offering(&transition.step.offering) else { continue };

        let pool_name = offering.pool.name.as_str();
        let min = offering.pool.min;
        // An offering's id begins with the name of its pool, which `presumed_pool` extracts.
        let left: u64 =
            remaining.iter().filter(|(id, _)| id.presumed_pool() == pool_name).map(|(_, count)| count).sum();
        // A pool of a fixed size, such as exactly 4 nodes, may drop to 3. Otherwise it could never replace a node with
        // one of another offering.
        let allowed_shortfall = u64::from(offering.pool.max == Some(min));
        if left + allowed_shortfall < u64::from(min) {
            violations.insert(format!("pool {} would be left with {left}, its minimum is {min}", pool_name));
        }
    }
    violations
}

/// Whether the transition begins to remove a machine because it is idle or underused, or is no longer needed while it
/// starts (`PendingIdle`). The later steps of a removal do not count, because they no longer reduce the pool's size.
/// `Withdrawn` cancels a launch that has no machine yet.
fn is_scale_down(transition: &Transition<'_>) -> bool {
    let cause = match (transition.event, transition.from) {
        (Event::DrainRequested { cause, .. } | Event::Withdrawn { cause }, _) => cause,
        (
            Event::TerminationRequested { cause },
            State::Allocated { .. } | State::Installing { .. } | State::Running { .. },
        ) => cause,
        _ => return false,
    };
    cause.is_idle()
        || matches!(
            cause,
            RemovalCause::UnneededWhileStarting | RemovalCause::Underused | RemovalCause::Consolidated
        )
}

/// Counts the machines of each offering that are starting or running after the plan.
fn count_remaining_machines<'r>(replay: &'r ReplayedPlan<'_>) -> BTreeMap<&'r OfferingId, u64> {
    use StateName::{Allocated, Installing, Queued, Requested, Running, UndrainRequested};
    let mut remaining = BTreeMap::new();
    let mut nodes_with_record: BTreeSet<&NodeId> = BTreeSet::new();
    for record in replay.after.values() {
        nodes_with_record.extend(record.state().node());
        if matches!(
            record.state().name(),
            Queued | Requested | Allocated | Installing | Running | UndrainRequested
        ) {
            *remaining.entry(record.offering()).or_insert(0) += 1;
        }
    }

    // Nodes without a record, such as the Ray head, also count toward the minimum.
    for node in
        replay.nodes.values().filter(|node| node.status.is_up() && !nodes_with_record.contains(&node.id))
    {
        let head_offering = if node.head { replay.snapshot.policy.head_pool() } else { None };
        if let Some(offering) = node.offering.as_ref().or(head_offering) {
            *remaining.entry(offering).or_insert(0) += 1;
        }
    }
    remaining
}

/// The sum of the minimums of all offerings.
fn total_min(replay: &ReplayedPlan<'_>) -> u64 {
    replay.snapshot.offerings.iter().map(|offering| u64::from(offering.min)).sum()
}
