//! `minimum`: a pool is not below its minimum for long while nothing is in the way.

use super::{Check, limits};
use crate::cluster::AnyCluster;
use crate::world::{Site, World};
use ostler_model::{Millis, Offering, OfferingId, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// Longer than a machine takes to be found missing, and to be asked for again.
const WITHIN: Millis = Millis::secs(180);
/// From the end of a back-off until there is a machine.
const AFTER_BACKOFF: Millis = Millis::secs(60);

#[derive(Debug, Default)]
pub(super) struct Minimum {
    below_since: BTreeMap<(WorkloadId, OfferingId), Timestamp>,
}

impl Check for Minimum {
    fn name(&self) -> &'static str {
        "minimum"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        for (id, site) in &world.sites {
            for offerings in with_own_bounds(site).filter(|all| least(&all[0]) > 0 && !is_by_number(site)) {
                let pool = &offerings[0];
                let key = (id.clone(), name(pool));
                let count = site.live_machines().filter(|machine| counts_for(&machine.pool, pool)).count();
                let below = (count as u64) < least(pool) && is_possible(site, pool, world.now);
                // Busy machines of other pools are not ended to make room.
                let is_full =
                    site.setup.policy.max_workers.is_some_and(|max| site.machines.len() >= max as usize);
                if !below || is_full && site.cluster.is_busy() || !world.is_calm(Millis(0)) {
                    self.below_since.remove(&key);
                    continue;
                }
                let since = *self.below_since.entry(key).or_insert(world.now);
                let backoff = site.setup.policy.launch_backoff_max.0.saturating_add(AFTER_BACKOFF.0);
                if world.now.since(since) > WITHIN && world.is_calm(Millis(backoff)) {
                    return Err(format!(
                        "pool {} has {count} machines, its minimum is {}",
                        name(pool),
                        least(pool)
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Each pool alone, except that the offerings from the catalogue come together.
pub(super) fn with_own_bounds(site: &Site) -> impl Iterator<Item = &[Offering]> {
    let mut rest = &site.setup.offerings[..];
    std::iter::from_fn(move || {
        let first = rest.first()?;
        let count = if first.is_from_catalogue() {
            rest.partition_point(|offering| offering.pool.name == first.pool.name)
        } else {
            1
        };
        rest.split_off(..count)
    })
}

pub(super) fn name(offering: &Offering) -> OfferingId {
    if offering.is_from_catalogue() { offering.pool.name.as_str().into() } else { offering.id.clone() }
}

/// Whether a machine with this tag counts toward the minimum of the offering, or of its pool with `requirements`.
pub(super) fn counts_for(tag: &OfferingId, offering: &Offering) -> bool {
    *tag == offering.id || offering.is_from_catalogue() && tag.presumed_pool() == offering.pool.name.as_str()
}

pub(super) fn least(offering: &Offering) -> u64 {
    offering.min.max(offering.pool.min).min(offering.max).into()
}

/// Whoever asks for a number of workers also says which of them go. The minimums hold for all pools together.
pub(super) fn is_by_number(site: &Site) -> bool {
    matches!(site.cluster, AnyCluster::Polars(_))
}

/// A maximum over all pools comes before the minimums, and so does a limit that other machines have used up.
pub(super) fn is_possible(site: &Site, offering: &Offering, now: Timestamp) -> bool {
    let total: u64 = with_own_bounds(site).map(|offerings| least(&offerings[0])).sum();
    limits::allow(site, offering, 1, now)
        && site.setup.policy.max_workers.is_none_or(|max| total <= u64::from(max))
}
