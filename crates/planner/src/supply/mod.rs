//! What may be launched, for all three workloads and for the launch step. [`health`] says which pools give machines.

mod failures;
pub(crate) mod health;
pub(crate) mod markets;
pub(crate) mod minimum;
pub(crate) mod places;

pub(crate) use failures::count_losses;

use crate::draft::Draft;
use crate::former_pools::FormerPool;
use crate::memory::Memory;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{Policy, Pool, PoolId, Timestamp, Total};
use ostler_packing::fleet::Stage;
use ostler_packing::supply::{Allowance, PoolLimit, Supply};

/// What these records leave of each of the `limits`. A new kind of limit is added here and in [`share`].
pub(crate) fn allowances<'i>(
    policy: &Policy,
    pools: &[Pool],
    former: &[FormerPool],
    memory: &Memory,
    now: Timestamp,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<Allowance> {
    let mut all: Vec<(Total, i128)> = Vec::new();
    if let Some(limits) = &policy.limits {
        let resources = limits.resources.iter();
        all.extend(resources.map(|(name, most)| (Total::Resource(name.clone()), most.as_ten_thousandths())));
        let prices =
            [(Total::PerHour, limits.per_hour), (Total::PerMonth, limits.monthly_rate(memory.spending, now))];
        all.extend(prices.into_iter().filter_map(|(limit, most)| Some((limit, most?.0.into()))));
    }
    let of_pools =
        pools.iter().flat_map(|pool| pool.limits().map(|(name, most)| ((pool.group(), name), most)));
    all.extend(of_pools.collect::<BTreeMap<_, _>>().into_iter().map(|((pool, resource), most)| {
        (Total::OfPool { pool: pool.into(), resource: resource.clone() }, most.as_ten_thousandths())
    }));
    if all.is_empty() {
        return Vec::new();
    }
    let machines = by_pool(pools, former, instances);
    let allowance = |(limit, most): (Total, i128)| Allowance {
        left: machines.iter().fold(most, |left, &(pool, count)| {
            left.saturating_sub(share(&limit, pool).saturating_mul(count.into()))
        }),
        each: with_former(pools, former).map(|pool| share(&limit, pool)).collect(),
        limit,
    };
    all.into_iter().map(allowance).collect()
}

/// What one machine of the pool takes of a limit.
fn share(limit: &Total, pool: &Pool) -> i128 {
    match limit {
        Total::Resource(name) => pool.resources.get(name).as_ten_thousandths().max(0),
        Total::PerHour | Total::PerMonth => pool.price.0.into(),
        Total::OfPool { pool: name, .. } if **name != *pool.group() => 0,
        Total::OfPool { resource, .. } => pool.capacity(resource).as_ten_thousandths().max(0),
    }
}

/// The maximum of a pool that has `there` machines, for those who understand only numbers of machines: a Polars scheduler
/// and Ray's own policy. Limits never take it below the machines that exist.
pub(crate) fn max_within(allowances: &[Allowance], n: usize, pool: &Pool, there: impl Fn() -> usize) -> u32 {
    let most = allowances.iter().map(|one| one.room(n)).min().map(|room| room.saturating_add(there() as u64));
    most.map_or(pool.max, |most| most.min(pool.max.into()) as u32)
}

pub(crate) fn limit_of(pool: &Pool) -> PoolLimit<'_> {
    PoolLimit {
        max: pool.max.into(),
        group: pool.node.as_ref().and_then(|node| node.group.as_deref()),
        group_max: pool.node.as_ref().and_then(|node| node.group_max),
    }
}

impl<'a> Draft<'a> {
    /// What the `limits` allow beside the records that count.
    pub(crate) fn allowances(&self, counts: impl Fn(&Instance) -> bool) -> Vec<Allowance> {
        let (snapshot, instances) = (self.snapshot, self.instances.values().filter(|i| counts(i)));
        allowances(
            &snapshot.policy,
            &snapshot.pools,
            &self.former_pools(),
            &self.memory,
            snapshot.now,
            instances,
        )
    }

    /// What may be launched beside the records that count. Its pools are those of the configuration, then the former ones.
    pub(crate) fn supply(&self, counts: impl Fn(&Instance) -> bool) -> Supply {
        let limits = self.snapshot.pools.iter().map(limit_of);
        let former = self.former_pools();
        // A former pool still fills its group, but the configured ones say how large that may be.
        let closed = former.iter().map(|FormerPool { pool, .. }| PoolLimit {
            group: pool.node.as_ref().and_then(|node| node.group.as_deref()),
            ..PoolLimit::default()
        });
        let mut supply = Supply::new(limits.chain(closed), self.snapshot.policy.max_workers.map(u64::from));
        let mut places: BTreeMap<&PoolId, usize> = self.pool_places();
        places.extend(former.iter().map(|one| &one.pool.id).zip(self.snapshot.pools.len()..));
        for instance in self.instances.values().filter(|i| !i.state().name().is_final() && counts(i)) {
            supply.take(places.get(instance.pool()).copied(), 1);
        }
        supply.within(&self.allowances(counts))
    }

    /// May the pool be asked for a machine?
    pub(crate) fn is_open(&self, pool: &Pool) -> bool {
        self.is_seen(&pool.id) && self.health(pool).closed(self.instances.values()).is_none()
    }

    /// Is the machine up or on its way, with no end in sight?
    fn stays(&self, record: &Instance) -> bool {
        let stage = self.stage(record);
        stage == Stage::Up || stage.is_coming()
    }

    /// How many such machines each pool of the snapshot has.
    fn staying_by_pool(&self) -> Vec<u64> {
        let places = self.pool_places();
        let mut counts = alloc::vec![0; self.snapshot.pools.len()];
        for record in self.instances.values().filter(|record| self.stays(record)) {
            if let Some(&place) = places.get(record.pool()) {
                counts[place] += 1;
            }
        }
        counts
    }

    /// The place of each pool in the configuration. Of two pools with one name the first counts.
    pub(crate) fn pool_places(&self) -> BTreeMap<&'a PoolId, usize> {
        self.snapshot.pools.iter().enumerate().rev().map(|(n, pool)| (&pool.id, n)).collect()
    }
}

/// How many of the records of each pool are not final.
pub(crate) fn by_pool<'p, 'i>(
    pools: &'p [Pool],
    former: &'p [FormerPool],
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<(&'p Pool, u64)> {
    let mut counts: BTreeMap<&PoolId, u64> = BTreeMap::new();
    for instance in instances.filter(|i| !i.state().name().is_final()) {
        *counts.entry(instance.pool()).or_default() += 1;
    }
    with_former(pools, former).filter_map(|pool| Some((pool, counts.remove(&pool.id)?))).collect()
}

fn with_former<'p>(pools: &'p [Pool], former: &'p [FormerPool]) -> impl Iterator<Item = &'p Pool> {
    pools.iter().chain(former.iter().map(|one| &one.pool))
}
