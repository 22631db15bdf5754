//! `neglected`: once faults are over, no request waits for long if a pool could serve it.

use super::{Check, limits};
use crate::world::{Site, World};
use ostler_model::{Millis, Pool, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// A node that never joins is given up after its start limit, which has doubled up to three times; then another one
/// has to boot.
const WITHIN: Millis = Millis::secs(900);
/// Between two looks.
const EVERY: Millis = Millis::secs(10);

#[derive(Debug, Default)]
pub(super) struct Neglected {
    looked_at: Timestamp,
    since: BTreeMap<(WorkloadId, String), Timestamp>,
}

impl Check for Neglected {
    fn name(&self) -> &'static str {
        "neglected"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        if world.now.since(self.looked_at) < EVERY {
            return Ok(());
        }
        self.looked_at = world.now;
        let before = std::mem::take(&mut self.since);
        if !world.is_calm(Millis(0)) {
            return Ok(());
        }
        for (id, site) in &world.sites {
            for request in neglected(world, site) {
                let key = (id.clone(), request);
                let since = before.get(&key).copied().unwrap_or(world.now);
                if world.now.since(since) > WITHIN {
                    return Err(format!(
                        "{} of {id} has waited for {WITHIN}, and a pool could serve it",
                        key.1
                    ));
                }
                self.since.insert(key, since);
            }
        }
        Ok(())
    }
}

/// Requests that wait although a pool could get another machine for them.
pub(crate) fn neglected<'w>(world: &'w World, site: &'w Site) -> impl Iterator<Item = String> {
    let has_room = |pool: &Pool, more: u64| {
        let here = site.machines.iter().filter(|machine| machine.pool == pool.id).count() as u64;
        let all = site.machines.len() as u64;
        let max = site.pool(&pool.id).map_or(0, |pool| u64::from(pool.max));
        here + more <= max
            && limits::allow(site, pool, more, world.now)
            && site.setup.policy.max_workers.is_none_or(|max| all + more <= u64::from(max))
    };
    site.cluster.neglected(world.now, &has_room).into_iter()
}
