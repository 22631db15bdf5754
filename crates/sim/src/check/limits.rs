//! The limits that pools share, worked out independently of the planner.

use crate::world::Site;
use ostler_model::{Pool, PoolId, Resources, Timestamp};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// The limit of its group, or the one of the `limits`, that a pool helps to exceed if each pool has `count` machines.
pub(super) fn exceeded(
    site: &Site,
    pool: &Pool,
    now: Timestamp,
    removed: &[Pool],
    count: impl Fn(&Pool) -> u64,
) -> Option<String> {
    let machines = site.machines.iter().map(|machine| &machine.pool);
    let in_use: BTreeSet<&PoolId> = machines.chain([&pool.id]).collect();
    let counts = LazyCell::new(|| {
        let pools = in_use.iter().filter_map(|id| site.pool(id)).chain(removed);
        pools.map(|one| (one, i128::from(count(one)))).collect::<Vec<_>>()
    });
    let exceeds = |most: i128, each: &dyn Fn(&Pool) -> i128| {
        each(pool) > 0 && counts.iter().map(|(one, count)| each(one) * count).sum::<i128>() > most
    };
    let group = |pool: &Pool| pool.node.as_ref().and_then(|node| node.group.clone());
    let group_max = pool.node.as_ref().and_then(|node| node.group_max).filter(|_| group(pool).is_some());
    if let Some(max) = group_max.filter(|&max| exceeds(max.into(), &|one| (group(one) == group(pool)).into()))
    {
        return Some(format!("the maximum of {max} of its group"));
    }
    for (name, most) in pool.limits() {
        let each =
            |one: &Pool| i128::from(one.group() == pool.group()) * one.capacity(name).as_ten_thousandths();
        if exceeds(most.as_ten_thousandths(), &each) {
            return Some(format!("the limit of {most} {name} of its pool"));
        }
    }
    let limits = site.setup.policy.limits.as_ref()?;
    for (name, most) in limits.resources.iter() {
        if exceeds(most.as_ten_thousandths(), &|one| one.resources.get(name).as_ten_thousandths()) {
            return Some(format!("the limit of {most} {name}"));
        }
    }
    let mut rates = limits.per_hour.into_iter().chain(limits.monthly_rate(site.memory.spending, now));
    let rate = rates.find(|most| exceeds(most.0.into(), &|one| one.price.0.into()))?;
    Some(format!("the limit of {rate} per hour"))
}

/// Do these limits allow `more` machines of the pool beside those that exist, also of pools that were removed?
pub(super) fn allow(site: &Site, pool: &Pool, more: u64, now: Timestamp) -> bool {
    let count = |one: &Pool| {
        let here = site.machines.iter().filter(|machine| machine.pool == one.id).count() as u64;
        here + if one.id == pool.id { more } else { 0 }
    };
    let removed: Vec<Pool> = site.removed_pools.iter().map(|removed| at_most(site, removed)).collect();
    exceeded(site, pool, now, &removed, count).is_none()
}

/// The most that a machine of a removed pool may count. Without the store, it could be of any configured pool.
fn at_most(site: &Site, removed: &Pool) -> Pool {
    let mut most = removed.clone();
    for pool in site.setup.pools.iter().filter(|_| site.has_lost_a_store) {
        most.price = most.price.max(pool.price);
        let larger = pool.resources.iter().filter(|(name, amount)| *amount > most.resources.get(name));
        let larger: Resources = larger.map(|(name, amount)| (name.clone(), amount)).collect();
        most.resources.overwrite(&larger);
    }
    most
}
