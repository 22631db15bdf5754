//! The invariant `bounds_kept`: no launch exceeds a maximum number of machines, a resource or cost limit, or the limit
//! on concurrent launches.
//!
//! Only launches are checked. If a bound was lowered below the current size, the existing machines are no violation.
//!
//! An *offering* is one kind of machine that a pool can launch. The messages about maximums use older words: "pool" for
//! an offering, and "group" for a pool. `replay` holds the plan, and Ostler's stored *record* of each machine before
//! and after the plan.

use crate::replay::ReplayedPlan;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{Offering, OfferingId};

/// An offering with its number of machines after the plan.
struct OfferingCount<'a> {
    offering: &'a Offering,
    machines: u64,
}

/// Reports the bounds that are exceeded after the plan, among those that its launches count toward.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let launched: BTreeSet<&OfferingId> = replay
        .transitions()
        .filter(|transition| matches!(transition.event, Event::LaunchRequested { .. }))
        .map(|transition| &transition.step.offering)
        .collect();
    if launched.is_empty() {
        return Vec::new();
    }

    let mut violations: Vec<String> =
        launched.iter().filter_map(|id| check_offering_max(replay, id)).collect();
    violations.extend(launched.iter().find_map(|id| check_pool_max(replay, id)));
    violations.extend(check_workload_limits(replay, &launched));
    violations.extend(launched.iter().find_map(|id| check_pool_limits(replay, id)));

    let policy = &replay.snapshot.policy;
    let workers = count_machines(replay, |_| true);
    if let Some(max) = policy.max_workers
        && workers > u64::from(max)
    {
        violations.push(format!("{workers} workers in all, at most {max} may exist"));
    }

    // A record is `Requested` while its launch is in progress. If the limit on concurrent launches was already exceeded
    // before the plan, only a further increase is a violation.
    let is_requested = |record: &&Instance| record.state().name() == StateName::Requested;
    let requested = replay.after.values().filter(is_requested).count() as u64;
    let requested_before = replay.before.values().copied().filter(is_requested).count() as u64;
    let allowed = u64::from(policy.max_concurrent_launches).max(requested_before);
    if requested > allowed {
        violations.push(format!(
            "{requested} launches under way, at most {} may be",
            policy.max_concurrent_launches
        ));
    }
    violations
}

/// Counts the machines that exist or have been requested after the plan, among the offerings that `include` accepts.
fn count_machines(replay: &ReplayedPlan<'_>, include: impl Fn(&OfferingId) -> bool) -> u64 {
    let records = replay.after.values().filter(|record| {
        let state = record.state().name();
        !state.is_final() && state != StateName::Queued && include(record.offering())
    });
    records.count() as u64
}

fn count_offering<'a>(replay: &ReplayedPlan<'_>, offering: &'a Offering) -> OfferingCount<'a> {
    OfferingCount { offering, machines: count_machines(replay, |id| *id == offering.id) }
}

/// Checks that a launched offering is configured, and stays within its own maximum.
fn check_offering_max(replay: &ReplayedPlan<'_>, id: &OfferingId) -> Option<String> {
    let Some(offering) = replay.offering(id) else {
        return Some(format!("pool {id} launches and is not configured"));
    };
    let machines = count_offering(replay, offering).machines;
    (machines > u64::from(offering.max))
        .then(|| format!("pool {id} has {machines} machines, at most {}", offering.max))
}

/// Checks the maximum that a launched offering shares with the other offerings of its pool, including offerings that
/// were removed from the configuration. `None` if the maximum is kept, or the pool has none.
///
/// A *plain* pool consists of a single offering. If the pool was plain in an earlier configuration, the machines from
/// that time do not count.
fn check_pool_max(replay: &ReplayedPlan<'_>, id: &OfferingId) -> Option<String> {
    let pool = &replay.offering(id)?.pool;
    let max = pool.max?;
    let name = &pool.name;
    let members: BTreeSet<&OfferingId> = replay
        .all_offerings()
        .filter(|offering| offering.pool.name == *name && !offering.pool.is_plain())
        .map(|offering| &offering.id)
        .collect();
    let machines = count_machines(replay, |id| members.contains(id));
    (machines > u64::from(max)).then(|| format!("group {name} has {machines} machines, at most {max}"))
}

/// Checks the resource limits of a launched offering's pool, for the resources that the offering has.
fn check_pool_limits(replay: &ReplayedPlan<'_>, id: &OfferingId) -> Option<String> {
    let launched = replay.offering(id)?;
    let pool = &launched.pool;
    if pool.limits.0.is_empty() {
        return None;
    }

    let in_use: BTreeSet<&OfferingId> = replay.after.values().map(Instance::offering).collect();
    let counts: Vec<OfferingCount<'_>> = replay
        .all_offerings()
        .filter(|offering| offering.pool.name == pool.name && in_use.contains(&offering.id))
        .map(|offering| count_offering(replay, offering))
        .collect();

    for (resource, limit) in pool.limits.iter() {
        if launched.capacity(resource).is_zero() {
            continue;
        }
        let total: i128 = counts
            .iter()
            .map(|count| count.offering.capacity(resource).times(count.machines).as_ten_thousandths())
            .sum();
        if total > limit.as_ten_thousandths() {
            return Some(format!("pool {} would have more than {limit} of {resource}", pool.name.as_str()));
        }
    }
    None
}

/// Checks the `limits` on resources and cost that apply to all pools of the cluster together.
fn check_workload_limits(replay: &ReplayedPlan<'_>, launched: &BTreeSet<&OfferingId>) -> Vec<String> {
    let snapshot = replay.snapshot;
    let Some(limits) = &snapshot.policy.limits else { return Vec::new() };
    let counts: Vec<_> = replay.all_offerings().map(|offering| count_offering(replay, offering)).collect();

    let mut violations = Vec::new();
    for (name, limit) in &limits.resources.0 {
        let amount = |offering: &Offering| offering.resources.get(name).as_ten_thousandths();
        if launch_exceeds_limit(&counts, launched, limit.as_ten_thousandths(), amount) {
            violations.push(format!("the machines would have more than {limit} of {name}"));
        }
    }

    // A monthly budget is checked as the hourly price that its remainder can still pay for.
    let monthly_limit = limits.max_hourly_price(snapshot.memory.spending, snapshot.now);
    for limit in limits.per_hour.into_iter().chain(monthly_limit) {
        if launch_exceeds_limit(&counts, launched, limit.0.into(), |offering| offering.price.0.into()) {
            violations.push(format!("the machines would cost more than {limit} per hour"));
        }
    }
    violations
}

/// Whether the total over all machines exceeds `limit`, and a launched offering adds to that total. For example,
/// machines without GPUs may still be launched while the GPU limit is exceeded.
fn launch_exceeds_limit(
    counts: &[OfferingCount<'_>],
    launched: &BTreeSet<&OfferingId>,
    limit: i128,
    per_machine: impl Fn(&Offering) -> i128,
) -> bool {
    let launch_adds_to_total =
        counts.iter().any(|count| launched.contains(&count.offering.id) && per_machine(count.offering) > 0);
    if !launch_adds_to_total {
        return false;
    }
    let total: i128 =
        counts.iter().map(|count| per_machine(count.offering) * i128::from(count.machines)).sum();
    total > limit
}
