//! What the `limits` of a workload still allow.
//!
//! The policies know only numbers of machines, so each pool's maximum is lowered to what it could have on its own. Where
//! several pools want more together, `carry_out::launch_part` divides what there is.

use crate::draft::Draft;
use crate::memory::Memory;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{Policy, Pool, PoolId, Timestamp, Total};
use ostler_packing::decision::Unfit;

/// What is left of each limit; less than zero if it is exceeded.
pub(crate) struct Allowance(Vec<(Total, i128)>);

impl Allowance {
    pub(crate) fn new<'i>(
        policy: &Policy,
        pools: &[Pool],
        memory: &Memory,
        now: Timestamp,
        instances: impl Iterator<Item = &'i Instance>,
    ) -> Self {
        let Some(limits) = &policy.limits else { return Self(Vec::new()) };
        let resources = limits.resources.0.iter();
        let resources =
            resources.map(|(name, most)| (Total::Resource(name.clone()), most.as_ten_thousandths()));
        let prices =
            [(Total::PerHour, limits.per_hour), (Total::PerMonth, limits.monthly_rate(memory.spending, now))];
        let prices = prices.into_iter().filter_map(|(limit, most)| Some((limit, most?.0.into())));
        let mut allowance = Self(resources.chain(prices).collect());
        for (pool, count) in by_pool(pools, memory, instances) {
            allowance.use_up(pool, count);
        }
        allowance
    }

    /// After all records of a draft, including queued ones.
    pub(crate) fn of(draft: &Draft<'_>) -> Self {
        Self::counting(draft, |_| true)
    }

    pub(crate) fn counting(draft: &Draft<'_>, counts: fn(&Instance) -> bool) -> Self {
        let (snapshot, instances) = (draft.snapshot, draft.instances.values().filter(|i| counts(i)));
        Self::new(&snapshot.policy, &snapshot.pools, &draft.memory, snapshot.now, instances)
    }

    /// How many more machines the pool may have, by the tightest limit that concerns it. Less than zero if that is exceeded.
    fn room(&self, pool: &Pool) -> Option<(i128, &Total)> {
        let rooms = self
            .0
            .iter()
            .filter_map(|(limit, left)| Some((left.checked_div_euclid(share(limit, pool))?, limit)));
        rooms.min_by_key(|(room, _)| *room)
    }

    /// The limit that another machine of the pool would exceed.
    pub(crate) fn reached(&self, pool: &Pool) -> Option<Total> {
        self.room(pool).filter(|(room, _)| *room <= 0).map(|(_, limit)| limit.clone())
    }

    /// Would there be no room for a machine of the pool even if one of them went?
    pub(crate) fn is_exceeded(&self, pool: &Pool) -> bool {
        self.room(pool).is_some_and(|(room, _)| room < 0)
    }

    /// The maximum of a pool that has `there` machines. Limits never take it below these.
    pub(crate) fn max(&self, pool: &Pool, there: impl FnOnce() -> usize) -> u32 {
        let most = self.room(pool).and_then(|(room, _)| u32::try_from(room.max(0) + there() as i128).ok());
        most.map_or(pool.max, |most| most.min(pool.max))
    }

    /// Counts as many of the `wanted` machines as are allowed, and returns their number.
    pub(crate) fn take(&mut self, pool: &Pool, wanted: u64) -> u64 {
        let count = self.room(pool).map_or(wanted, |(room, _)| room.clamp(0, wanted.into()) as u64);
        self.use_up(pool, count);
        count
    }

    fn use_up(&mut self, pool: &Pool, count: u64) {
        for (limit, left) in &mut self.0 {
            *left = left.saturating_sub(share(limit, pool).saturating_mul(count.into()));
        }
    }

    /// Names the limit where a policy saw only a lower maximum, or a pool that is closed.
    pub(crate) fn explain(&self, draft: &Draft<'_>, why: &mut [(PoolId, Unfit)]) {
        for (pool, unfit) in why {
            let Some(pool) = draft.pool(pool) else { continue };
            let Some((room, limit)) = self.room(pool) else { continue };
            let lowered = matches!(unfit, Unfit::PoolAtMax { max } if *max < pool.max);
            if lowered || *unfit == Unfit::BackingOff && room < 0 {
                *unfit = Unfit::AtLimit { limit: limit.clone() };
            }
        }
    }
}

/// What one machine of the pool takes of a limit.
fn share(limit: &Total, pool: &Pool) -> i128 {
    match limit {
        Total::Resource(name) => pool.resources.get(name).as_ten_thousandths().max(0),
        Total::PerHour | Total::PerMonth => pool.price.0.into(),
    }
}

/// How many of the records of each pool are not final. Pools that left the configuration count if they are remembered.
pub(crate) fn by_pool<'p, 'i>(
    pools: &'p [Pool],
    memory: &'p Memory,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<(&'p Pool, u64)> {
    let mut counts: BTreeMap<&PoolId, u64> = BTreeMap::new();
    for instance in instances.filter(|i| !i.state().name().is_final()) {
        *counts.entry(instance.pool()).or_default() += 1;
    }
    let known = pools.iter().chain(memory.kube.pools.values());
    known.filter_map(|pool| Some((pool, counts.remove(&pool.id)?))).collect()
}
