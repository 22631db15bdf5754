//! Evaluates the limits that several offerings share, for the simulator's invariant checks. An offering is one kind of
//! machine of a pool, and the limits are those of a pool or of the whole workload. This deliberately shares no code
//! with the planner's evaluation.

use crate::environment::WorkloadEnv;
use ostler_model::{Offering, OfferingId, Resources, Timestamp};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// Describes the first exceeded limit that `offering` contributes to, if each offering has `count(offering)` machines.
/// `removed` lists offerings that are no longer configured, but whose machines still count.
pub(super) fn exceeded_limit(
    workload_env: &WorkloadEnv,
    offering: &Offering,
    now: Timestamp,
    removed: &[Offering],
    count: impl Fn(&Offering) -> u64,
) -> Option<String> {
    let machines = workload_env.machines.iter().map(|machine| &machine.offering);
    let in_use: BTreeSet<&OfferingId> = machines.chain([&offering.id]).collect();
    // Counting can be slow, and is unnecessary if no limit applies.
    let counts = LazyCell::new(|| {
        let offerings = in_use.iter().filter_map(|id| workload_env.offering(id)).chain(removed);
        offerings.map(|other| (other, i128::from(count(other)))).collect::<Vec<_>>()
    });
    // `weight` returns how much one machine of an offering counts toward the limit.
    let exceeds = |limit: i128, weight: &dyn Fn(&Offering) -> i128| {
        weight(offering) > 0
            && counts.iter().map(|(other, count)| weight(other) * count).sum::<i128>() > limit
    };

    // The pool's node count and resource limits. A plain pool has a single offering, so its maximum is that offering's
    // own `max`. That is not a shared limit, and is checked in `check::bounds` instead.
    let is_in_pool = |other: &Offering| other.pool.name == offering.pool.name;
    if let Some(max) = offering.pool.max
        && exceeds(max.into(), &|other| i128::from(is_in_pool(other) && !other.pool.is_plain()))
    {
        return Some(format!("the maximum of {max} of its pool"));
    }
    for (name, limit) in offering.pool.limits.iter() {
        let weight =
            |other: &Offering| if is_in_pool(other) { other.capacity(name).as_ten_thousandths() } else { 0 };
        if exceeds(limit.as_ten_thousandths(), &weight) {
            return Some(format!("the limit of {limit} {name} of its pool"));
        }
    }

    // The workload's resource limits.
    let limits = workload_env.setup.policy.limits.as_ref()?;
    for (name, limit) in limits.resources.iter() {
        if exceeds(limit.as_ten_thousandths(), &|other| other.resources.get(name).as_ten_thousandths()) {
            return Some(format!("the limit of {limit} {name}"));
        }
    }

    // The workload's price limits. What is left of a monthly budget also caps the hourly price.
    for rate in limits.per_hour.into_iter().chain(limits.max_hourly_price(workload_env.memory.spending, now))
    {
        if exceeds(rate.0.into(), &|other| other.price.0.into()) {
            return Some(format!("the limit of {rate} per hour"));
        }
    }
    None
}

/// Whether the limits allow `additional` machines of the offering beside all existing ones, including those of
/// offerings that are no longer configured.
pub(super) fn limits_allow(
    workload_env: &WorkloadEnv,
    offering: &Offering,
    additional: u64,
    now: Timestamp,
) -> bool {
    let count = |other: &Offering| {
        let existing =
            workload_env.machines.iter().filter(|machine| machine.offering == other.id).count() as u64;
        if other.id == offering.id { existing + additional } else { existing }
    };
    let removed: Vec<Offering> =
        workload_env.removed_offerings.iter().map(|removed| worst_case(workload_env, removed)).collect();
    exceeded_limit(workload_env, offering, now, &removed, count).is_none()
}

/// Upper bounds for the price and the resources of an offering that is no longer configured. Normally Ostler remembers
/// the real values. After losing its state store, it must assume that the offering was as expensive and as large as any
/// configured one.
fn worst_case(workload_env: &WorkloadEnv, removed: &Offering) -> Offering {
    let mut worst = removed.clone();
    if !workload_env.has_lost_a_store {
        return worst;
    }
    for offering in &workload_env.setup.offerings {
        worst.price = worst.price.max(offering.price);
        let larger = offering.resources.iter().filter(|(name, amount)| *amount > worst.resources.get(name));
        let larger: Resources = larger.map(|(name, amount)| (name.clone(), amount)).collect();
        worst.resources.overwrite(&larger);
    }
    worst
}
