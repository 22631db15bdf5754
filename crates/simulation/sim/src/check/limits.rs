//! The limits that pools share, worked out independently of the planner.

use crate::world::Site;
use ostler_model::{Offering, OfferingId, Resources, Timestamp};
use std::cell::LazyCell;
use std::collections::BTreeSet;

/// The limit of its pool, or the one of the `limits`, that a pool helps to exceed if each pool has `count` machines.
pub(super) fn exceeded(
    site: &Site,
    offering: &Offering,
    now: Timestamp,
    removed: &[Offering],
    count: impl Fn(&Offering) -> u64,
) -> Option<String> {
    let machines = site.machines.iter().map(|machine| &machine.pool);
    let in_use: BTreeSet<&OfferingId> = machines.chain([&offering.id]).collect();
    let counts = LazyCell::new(|| {
        let offerings = in_use.iter().filter_map(|id| site.pool(id)).chain(removed);
        offerings.map(|one| (one, i128::from(count(one)))).collect::<Vec<_>>()
    });
    let exceeds = |most: i128, each: &dyn Fn(&Offering) -> i128| {
        each(offering) > 0 && counts.iter().map(|(one, count)| each(one) * count).sum::<i128>() > most
    };
    let is_sibling = |one: &Offering| one.pool.name == offering.pool.name && !one.pool.is_plain();
    if let Some(max) = offering.pool.max.filter(|&max| exceeds(max.into(), &|one| is_sibling(one).into())) {
        return Some(format!("the maximum of {max} of its pool"));
    }
    for (name, most) in offering.pool.limits.iter() {
        let each = |one: &Offering| {
            i128::from(one.pool.name == offering.pool.name) * one.capacity(name).as_ten_thousandths()
        };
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
pub(super) fn allow(site: &Site, offering: &Offering, more: u64, now: Timestamp) -> bool {
    let count = |one: &Offering| {
        let here = site.machines.iter().filter(|machine| machine.pool == one.id).count() as u64;
        here + if one.id == offering.id { more } else { 0 }
    };
    let removed: Vec<Offering> = site.removed_pools.iter().map(|removed| at_most(site, removed)).collect();
    exceeded(site, offering, now, &removed, count).is_none()
}

/// The most that a machine of a removed pool may count. Without the store, it could be of any configured pool.
fn at_most(site: &Site, removed: &Offering) -> Offering {
    let mut most = removed.clone();
    for offering in site.setup.offerings.iter().filter(|_| site.has_lost_a_store) {
        most.price = most.price.max(offering.price);
        let larger = offering.resources.iter().filter(|(name, amount)| *amount > most.resources.get(name));
        let larger: Resources = larger.map(|(name, amount)| (name.clone(), amount)).collect();
        most.resources.overwrite(&larger);
    }
    most
}
