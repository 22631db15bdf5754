//! `settled`: when nobody asks for anything and no plan changes anything any more, what the clouds run, what the
//! clusters see and what the store holds are the same, and it is what the minimums say.

use super::minimum::{is_by_number, is_possible};
use super::record_of;
use crate::simulation::Broken;
use crate::world::{Site, World};
use ostler_lifecycle::Instance;

/// # Errors
/// The first thing that is not so.
pub(crate) fn settled(world: &World) -> Result<(), Broken> {
    let judge = |site| at_rest(world, site);
    let broken = |what| Broken { at: world.now, check: "settled", what };
    world.sites.values().try_for_each(judge).map_err(broken)
}

fn at_rest(world: &World, site: &Site) -> Result<(), String> {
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
    if is_by_number(site) {
        let count: u64 = workers.values().sum();
        let min: u64 = site.setup.pools.iter().map(|pool| u64::from(pool.min.min(pool.max))).sum();
        let wrong = || Err(format!("there are {count} workers, the minimum is {min}"));
        return if count == min { Ok(()) } else { wrong() };
    }
    if let Some(pool) = workers.keys().find(|pool| site.pool(pool).is_none()) {
        return Err(format!("pool {pool} is no longer configured, and still has workers"));
    }
    for pool in &site.setup.pools {
        let count = workers.get(&pool.id).copied().unwrap_or(0);
        let min = u64::from(pool.min.min(pool.max));
        if (count < min && is_possible(site)) || count > min {
            return Err(format!("pool {} has {count} workers, its minimum is {min}", pool.id));
        }
    }
    Ok(())
}
