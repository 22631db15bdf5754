//! `bounds`: no more machines than the maximums and the `limits` allow, counting all that exist.

use super::{Check, asked_for, limits, record_of};
use crate::world::{Site, World};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudInstance, Offering, OfferingId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Machines whose own attempt was given up are left out: they came although Ostler had been told, or had to
/// believe, that they would not. They count for what is decided once they have been found. And bounds that were lowered
/// hold for machines that were decided on after that.
#[derive(Debug)]
pub(super) struct Bounds;

impl Check for Bounds {
    fn name(&self) -> &'static str {
        "bounds"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        world.sites.values().try_for_each(|site| within(world, site))
    }
}

fn within(world: &World, site: &Site) -> Result<(), String> {
    let new = site.machines.iter().filter(|machine| machine.created_at == Some(world.now));
    let removed = if site.has_lost_a_store { &[][..] } else { &site.removed_pools };
    let (mut existing, mut harmless) = (BTreeMap::<&OfferingId, u64>::new(), BTreeSet::new());
    site.machines.iter().for_each(|machine| *existing.entry(&machine.pool).or_default() += 1);
    for machine in new {
        let asked_at = asked_for(site, machine).map_or(world.now, Instance::since);
        let is_unchecked = !harmless.contains(&(&machine.pool, asked_at));
        let Some(offering) = is_unchecked.then(|| site.pool(&machine.pool)).flatten() else { continue };
        // Finding the records of a large launch takes long, and is needed only if all machines together are too many.
        let count_all = |one: &Offering| existing.get(&one.id).copied().unwrap_or(0);
        if limits::exceeded(site, offering, asked_at, removed, count_all).is_none()
            && site.machines.len()
                <= site.setup.policy.max_workers.unwrap_or(u32::MAX).min(offering.max) as usize
        {
            harmless.insert((&machine.pool, asked_at));
            continue;
        }
        if !is_expected(site, machine) || is_older_wish(site, machine) {
            continue;
        }
        if let Some(limit) =
            limits::exceeded(site, offering, asked_at, removed, |one| counted(site, Some(&one.id), asked_at))
        {
            return Err(format!("a new machine of pool {} exceeds {limit}", offering.id));
        }
        let count = counted(site, Some(&offering.id), asked_at);
        if count > u64::from(offering.max) {
            return Err(format!(
                "pool {} has {count} machines, at most {} may be",
                offering.id, offering.max
            ));
        }
        let all = counted(site, None, asked_at);
        if let Some(max) = site.setup.policy.max_workers.filter(|max| all > u64::from(*max)) {
            return Err(format!("there are {all} machines in all, at most {max} may be"));
        }
    }
    Ok(())
}

fn is_older_wish(site: &Site, machine: &CloudInstance) -> bool {
    asked_for(site, machine).is_some_and(|record| {
        record.since() <= site.reconfigured_at
            || site.launches_before_reconfiguration.contains(&(record.id().clone(), record.attempt()))
    })
}

/// Machines that Ostler knew at that time.
fn counted(site: &Site, pool: Option<&OfferingId>, then: Timestamp) -> u64 {
    let of_pool = |machine: &&CloudInstance| pool.is_none_or(|pool| machine.pool == *pool);
    let known = |machine: &&CloudInstance| {
        let born = record_of(site, machine).and_then(|record| record.history().first()).map(|born| born.at);
        is_expected(site, machine) && born.is_none_or(|born| born <= then)
    };
    site.machines.iter().filter(of_pool).filter(known).count() as u64
}

fn is_expected(site: &Site, machine: &CloudInstance) -> bool {
    record_of(site, machine).is_some_and(|record| record.state().name() != StateName::Terminated)
}
