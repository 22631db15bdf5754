//! `settled`: when nobody asks for anything and no plan changes anything any more, what the clouds run, what the
//! clusters see and what the store holds are the same, and it is what the minimums say.

use super::minimum::{is_by_number, is_possible, least, name, with_own_bounds};
use super::record_of;
use crate::simulation::Broken;
use crate::world::{Site, World};
use ostler_lifecycle::Instance;
use ostler_model::{Millis, Offering, Timestamp};

/// Machines of a schedule that has just ended may still be waiting for their timeout.
const JUST_NOW: Millis = Millis::secs(100);

/// `clock` is Ostler's time, by which schedules apply.
///
/// # Errors
/// The first thing that is not so.
pub(crate) fn settled(world: &World, clock: Timestamp) -> Result<(), Broken> {
    let judge = |site| at_rest(world, site, clock);
    let broken = |what| Broken { at: world.now, check: "settled", what };
    world.sites.values().try_for_each(judge).map_err(broken)
}

fn at_rest(world: &World, site: &Site, clock: Timestamp) -> Result<(), String> {
    if let Some(machine) = site.machines.iter().find(|machine| record_of(site, machine).is_none()) {
        return Err(format!("machine {} of {} has no record", machine.id, machine.pool));
    }
    let there = |i: &Instance| {
        i.state().cloud().is_some_and(|cloud| site.machines.iter().any(|machine| machine.id == *cloud))
    };
    let mut open = site.records.values().filter(|i| !i.state().name().is_final());
    if let Some(record) = open.find(|i| !there(i)) {
        return Err(format!("record {} ({}) has no machine", record.id(), record.state().name()));
    }
    let workers = site.cluster.workers(world.now);
    let policy = &site.setup.policy;
    let scheduled = |offering: &Offering| {
        policy.min_at(offering, clock).max(policy.min_at(offering, clock - JUST_NOW)).min(offering.max)
    };
    if is_by_number(site) {
        let count: u64 = workers.values().sum();
        let min: u64 = with_own_bounds(site).map(|offerings| least(&offerings[0])).sum();
        let wrong = || Err(format!("there are {count} workers, the minimum is {min}"));
        // Nobody tells Ostler when the workers of a schedule are free, so they stay until the next request.
        let most = min + policy.schedule.iter().map(|one| u64::from(one.min)).sum::<u64>();
        let is_limited = !site.setup.offerings.iter().all(|offering| is_possible(site, offering, world.now));
        return if count <= most && (count >= min || is_limited) { Ok(()) } else { wrong() };
    }
    if let Some(offering) = workers.keys().find(|offering| site.pool(offering).is_none()) {
        return Err(format!("pool {offering} is no longer configured, and still has workers"));
    }
    for offering in with_own_bounds(site).map(|offerings| &offerings[0]) {
        let name = name(offering);
        let count: u64 = workers
            .iter()
            .filter(|(id, _)| super::minimum::counts_for(id, offering))
            .map(|(_, count)| count)
            .sum();
        let min = least(offering);
        let headroom = policy.pool_headroom().iter();
        let is_here = |one: &Offering| one.pool.name == offering.pool.name;
        let headroom: u32 = headroom
            .filter(|one| {
                one.pool.selects(offering) || site.pool(&one.pool.as_str().into()).is_some_and(is_here)
            })
            .map(|one| one.count)
            .sum();
        if (count < min && is_possible(site, offering, world.now))
            || count > u64::from(scheduled(offering).max(headroom))
        {
            return Err(format!("pool {name} has {count} workers, its minimum is {min}"));
        }
    }
    Ok(())
}
