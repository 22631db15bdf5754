//! `minimum`: a pool is not below its minimum for long while nothing is in the way.

use super::{Check, limits};
use crate::cluster::AnyCluster;
use crate::world::{Site, World};
use ostler_model::{Millis, Pool, PoolId, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// Longer than a machine takes to be found missing, and to be asked for again.
const WITHIN: Millis = Millis::secs(180);
/// From the end of a back-off until there is a machine.
const AFTER_BACKOFF: Millis = Millis::secs(60);

#[derive(Debug, Default)]
pub(super) struct Minimum {
    below_since: BTreeMap<(WorkloadId, PoolId), Timestamp>,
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
                let count = site.live_machines().filter(|machine| machine.pool.is_part_of(&key.1)).count();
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
pub(super) fn with_own_bounds(site: &Site) -> impl Iterator<Item = &[Pool]> {
    let mut rest = &site.setup.pools[..];
    std::iter::from_fn(move || {
        let first = rest.first()?;
        let count = if first.is_from_catalogue() {
            rest.partition_point(|pool| pool.group() == first.group())
        } else {
            1
        };
        rest.split_off(..count)
    })
}

pub(super) fn name(pool: &Pool) -> PoolId {
    if pool.is_from_catalogue() { pool.group().into() } else { pool.id.clone() }
}

pub(super) fn least(pool: &Pool) -> u64 {
    pool.min.max(pool.group_min()).min(pool.max).into()
}

/// Whoever asks for a number of workers also says which of them go. The minimums hold for all pools together.
pub(super) fn is_by_number(site: &Site) -> bool {
    matches!(site.cluster, AnyCluster::Polars(_))
}

/// A maximum over all pools comes before the minimums, and so does a limit that other machines have used up.
pub(super) fn is_possible(site: &Site, pool: &Pool, now: Timestamp) -> bool {
    let total: u64 = with_own_bounds(site).map(|offerings| least(&offerings[0])).sum();
    limits::allow(site, pool, 1, now)
        && site.setup.policy.max_workers.is_none_or(|max| total <= u64::from(max))
}
