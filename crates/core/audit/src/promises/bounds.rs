//! `bounds_kept`

use crate::world::World;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{Offering, OfferingId};

/// Machines of offerings that launch, after the plan, against the bounds. Where a bound was lowered below what
/// exists, nothing may launch, and what exists is no finding.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let launched: Vec<&OfferingId> = world
        .events()
        .filter(|(_, event)| matches!(event, Event::LaunchRequested { .. }))
        .map(|(step, _)| &step.pool)
        .collect();
    if launched.is_empty() {
        return Vec::new();
    }
    let offerings: BTreeSet<&OfferingId> = launched.into_iter().collect();
    let mut found: Vec<String> =
        offerings.iter().filter_map(|offering| offering_over(world, offering)).collect();
    found.extend(offerings.iter().find_map(|offering| pool_over(world, offering)));
    found.extend(limits_exceeded(world, &offerings));
    found.extend(offerings.iter().find_map(|offering| own_limit_exceeded(world, offering)));
    let policy = &world.snapshot.policy;
    let all = World::machines(world.after.values(), None);
    if let Some(max) = policy.max_workers.filter(|&max| all > u64::from(max)) {
        found.push(format!("{all} workers in all, at most {max} may exist"));
    }
    let requested = |i: &&Instance| i.state().name() == StateName::Requested;
    let asked = world.after.values().filter(requested).count() as u64;
    let before = world.before.values().copied().filter(requested).count() as u64;
    if asked > u64::from(policy.max_concurrent_launches).max(before) {
        found.push(format!("{asked} launches under way, at most {} may be", policy.max_concurrent_launches));
    }
    found
}

fn offering_over(world: &World<'_>, id: &OfferingId) -> Option<String> {
    let Some(offering) = world.offering(id) else {
        return Some(format!("pool {id} launches and is not configured"));
    };
    let machines = World::machines(world.after.values(), Some(id));
    (machines > u64::from(offering.max))
        .then(|| format!("pool {id} has {machines} machines, at most {}", offering.max))
}

fn pool_over(world: &World<'_>, id: &OfferingId) -> Option<String> {
    let pool = &world.offering(id)?.pool;
    let (name, max) = (&pool.name, pool.max?);
    let is_member = |offering: &&Offering| offering.pool.name == *name && !offering.pool.is_plain();
    let members: BTreeSet<&OfferingId> =
        world.all_offerings().filter(is_member).map(|offering| &offering.id).collect();
    let machines = World::machines(world.after.values().filter(|i| members.contains(i.offering())), None);
    (machines > u64::from(max)).then(|| format!("group {name} has {machines} machines, at most {max}"))
}

fn own_limit_exceeded(world: &World<'_>, id: &OfferingId) -> Option<String> {
    let offering = world.offering(id)?;
    offering.pool.limits.iter().next()?;
    let live: BTreeSet<&OfferingId> = world.after.values().map(Instance::offering).collect();
    let offerings =
        world.all_offerings().filter(|one| one.pool.name == offering.pool.name && live.contains(&one.id));
    let counts: Vec<_> =
        offerings.map(|one| (one, World::machines(world.after.values(), Some(&one.id)))).collect();
    let total = |resource: &str| -> i128 {
        counts.iter().map(|(one, count)| one.capacity(resource).times(*count).as_ten_thousandths()).sum()
    };
    let mut taken =
        offering.pool.limits.iter().filter(|(resource, _)| !offering.capacity(resource).is_zero());
    let (resource, most) = taken.find(|(resource, most)| total(resource) > most.as_ten_thousandths())?;
    Some(format!("pool {} would have more than {most} of {resource}", offering.pool.name.as_str()))
}

/// An offering may launch although a limit is exceeded if its machines take nothing of that limit.
fn limits_exceeded(world: &World<'_>, launched: &BTreeSet<&OfferingId>) -> Vec<String> {
    let snapshot = world.snapshot;
    let Some(limits) = &snapshot.policy.limits else { return Vec::new() };
    let count = |offering: &Offering| i128::from(World::machines(world.after.values(), Some(&offering.id)));
    let offerings: Vec<_> = world.all_offerings().map(|offering| (offering, count(offering))).collect();
    let exceeds = |most: i128, each: &dyn Fn(&Offering) -> i128| {
        offerings.iter().any(|(offering, _)| launched.contains(&offering.id) && each(offering) > 0)
            && offerings.iter().map(|(offering, count)| each(offering) * count).sum::<i128>() > most
    };
    let mut found = Vec::new();
    for (name, most) in &limits.resources.0 {
        if exceeds(most.as_ten_thousandths(), &|offering| offering.resources.get(name).as_ten_thousandths()) {
            found.push(format!("the machines would have more than {most} of {name}"));
        }
    }
    for most in limits.per_hour.into_iter().chain(limits.monthly_rate(snapshot.memory.spending, snapshot.now))
    {
        if exceeds(most.0.into(), &|offering| offering.price.0.into()) {
            found.push(format!("the machines would cost more than {most} per hour"));
        }
    }
    found
}
