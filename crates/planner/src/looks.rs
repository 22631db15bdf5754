//! When the machines of each pool were last listed, and what it means that one is missing.

use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudInstance, Observed, Pool, PoolId, Timestamp};

#[derive(Clone)]
pub(crate) struct Looks<'a> {
    snapshot: &'a Snapshot,
    pub(crate) pools: BTreeMap<&'a PoolId, &'a Pool>,
    /// Pools that the configuration no longer has: when a provider that lists machines of it was looked at.
    pub(crate) removed: BTreeMap<&'a PoolId, Timestamp>,
    /// The oldest listing, if all succeeded. Machines of a removed pool are in none of them if they are gone.
    all: Option<Timestamp>,
}

impl<'a> Looks<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        // Of two pools with one name the first counts.
        let pools: BTreeMap<_, _> = snapshot.pools.iter().rev().map(|pool| (&pool.id, pool)).collect();
        let mut removed: BTreeMap<&PoolId, Timestamp> = BTreeMap::new();
        for observed in snapshot.listings.values() {
            let machines = observed.result.iter().flatten();
            for machine in machines.filter(|machine| !pools.contains_key(&machine.pool)) {
                let seen = removed.entry(&machine.pool).or_insert(observed.at);
                *seen = observed.at.min(*seen);
            }
        }
        let looked = |pool: &Pool| snapshot.listings.contains_key(&pool.provider);
        let complete = snapshot.pools.iter().all(looked);
        let looks: Option<Vec<Timestamp>> = snapshot.listings.values().map(at).collect();
        let all = looks.filter(|_| complete).and_then(|looks| looks.into_iter().min());
        Self { snapshot, pools, removed, all }
    }

    pub(crate) fn at(&self, pool: &PoolId) -> Option<Timestamp> {
        match self.pools.get(pool) {
            Some(pool) => at(self.snapshot.listings.get(&pool.provider)?),
            None => self.removed.get(pool).copied().or(self.all),
        }
    }

    /// The record's machine is not listed. Is it gone?
    pub(crate) fn has_vanished(&self, record: &Instance, node_is_up: bool) -> bool {
        // A pool may have left the configuration together with its provider, and nobody lists its machines then.
        let unlisted = !self.pools.contains_key(record.pool());
        // Ray and Kubernetes list dead nodes as up for a while, but a Polars worker answers for itself.
        let answers = self.snapshot.policy.polars().is_some();
        let alive = (unlisted || answers) && node_is_up;
        !alive && self.at(record.pool()).is_some_and(|looked_at| looked_at > record.since())
    }
}

/// When a successful listing began.
fn at(observed: &Observed<Vec<CloudInstance>>) -> Option<Timestamp> {
    observed.result.is_ok().then_some(observed.at)
}
