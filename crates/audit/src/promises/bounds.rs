//! `bounds_kept`

use crate::world::World;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{Pool, PoolId};

/// Machines of pools that launch, after the plan, against the bounds. Where a bound was lowered below what
/// exists, nothing may launch, and what exists is no finding.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let launched: Vec<&PoolId> = world
        .events()
        .filter(|(_, event)| matches!(event, Event::LaunchRequested { .. }))
        .map(|(step, _)| &step.pool)
        .collect();
    if launched.is_empty() {
        return Vec::new();
    }
    let pools: BTreeSet<&PoolId> = launched.into_iter().collect();
    let mut found: Vec<String> = pools.iter().filter_map(|pool| pool_over(world, pool)).collect();
    found.extend(pools.iter().find_map(|pool| group_over(world, pool)));
    found.extend(limits_exceeded(world, &pools));
    found.extend(pools.iter().find_map(|pool| own_limit_exceeded(world, pool)));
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

fn pool_over(world: &World<'_>, id: &PoolId) -> Option<String> {
    let Some(pool) = world.pool(id) else { return Some(format!("pool {id} launches and is not configured")) };
    let machines = World::machines(world.after.values(), Some(id));
    (machines > u64::from(pool.max))
        .then(|| format!("pool {id} has {machines} machines, at most {}", pool.max))
}

fn group_over(world: &World<'_>, id: &PoolId) -> Option<String> {
    let node = world.pool(id)?.node.as_ref()?;
    let (group, max) = (node.group.as_ref()?, node.group_max?);
    let is_member = |pool: &&Pool| pool.node.as_ref().is_some_and(|node| node.group.as_ref() == Some(group));
    let members: BTreeSet<&PoolId> = world.all_pools().filter(is_member).map(|pool| &pool.id).collect();
    let machines = World::machines(world.after.values().filter(|i| members.contains(i.pool())), None);
    (machines > u64::from(max)).then(|| format!("group {group} has {machines} machines, at most {max}"))
}

fn own_limit_exceeded(world: &World<'_>, id: &PoolId) -> Option<String> {
    let pool = world.pool(id)?;
    pool.limits().next()?;
    let live: BTreeSet<&PoolId> = world.after.values().map(Instance::pool).collect();
    let offerings = world.all_pools().filter(|one| one.group() == pool.group() && live.contains(&one.id));
    let counts: Vec<_> =
        offerings.map(|one| (one, World::machines(world.after.values(), Some(&one.id)))).collect();
    let total = |resource: &str| -> i128 {
        counts.iter().map(|(one, count)| one.capacity(resource).times(*count).as_ten_thousandths()).sum()
    };
    let mut taken = pool.limits().filter(|(resource, _)| !pool.capacity(resource).is_zero());
    let (resource, most) = taken.find(|(resource, most)| total(resource) > most.as_ten_thousandths())?;
    Some(format!("pool {} would have more than {most} of {resource}", pool.group()))
}

/// A pool may launch although a limit is exceeded if its machines take nothing of that limit.
fn limits_exceeded(world: &World<'_>, launched: &BTreeSet<&PoolId>) -> Vec<String> {
    let snapshot = world.snapshot;
    let Some(limits) = &snapshot.policy.limits else { return Vec::new() };
    let count = |pool: &Pool| i128::from(World::machines(world.after.values(), Some(&pool.id)));
    let pools: Vec<_> = world.all_pools().map(|pool| (pool, count(pool))).collect();
    let exceeds = |most: i128, each: &dyn Fn(&Pool) -> i128| {
        pools.iter().any(|(pool, _)| launched.contains(&pool.id) && each(pool) > 0)
            && pools.iter().map(|(pool, count)| each(pool) * count).sum::<i128>() > most
    };
    let mut found = Vec::new();
    for (name, most) in &limits.resources.0 {
        if exceeds(most.as_ten_thousandths(), &|pool| pool.resources.get(name).as_ten_thousandths()) {
            found.push(format!("the machines would have more than {most} of {name}"));
        }
    }
    for most in limits.per_hour.into_iter().chain(limits.monthly_rate(snapshot.memory.spending, snapshot.now))
    {
        if exceeds(most.0.into(), &|pool| pool.price.0.into()) {
            found.push(format!("the machines would cost more than {most} per hour"));
        }
    }
    found
}
