//! What may still be launched, by every limit: the maximums of pools, of groups of pools and of the whole cluster, and
//! the `limits` on resources and prices. A policy takes each machine from the supply and gives it back if it changes its
//! mind, so its answer always fits, and work that needs several machines gets all of them or none.

use crate::decision::Unfit;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{EndCause, Total};

/// The limits, and what counts toward each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Supply {
    pools: Vec<Room>,
    groups: Vec<Count>,
    total: Count,
    allowances: Vec<Allowance>,
}

/// The maximum of one pool.
#[derive(Debug, Clone, Copy, Default)]
pub struct PoolLimit<'a> {
    /// Machines of the pool at most.
    pub max: u64,
    /// Pools of the same group share `group_max`.
    pub group: Option<&'a str>,
    /// Machines of the group at most; `None` is no limit.
    pub group_max: Option<u32>,
}

/// A limit of which the machines of each pool take a different amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowance {
    /// The setting.
    pub limit: Total,
    /// What the existing machines leave. It is negative if the limit is exceeded.
    pub left: i128,
    /// What one machine takes, by pool. Pools beyond the end of the list take nothing.
    pub each: Arc<[i128]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Room {
    own: Count,
    group: Option<usize>,
    /// The part of the room that is used only if no other pool will do.
    deferred: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Count {
    /// `u64::MAX` is no limit.
    max: u64,
    count: u64,
}

impl Supply {
    /// `total` is the maximum over all pools. No machine counts yet.
    pub fn new<'a>(pools: impl IntoIterator<Item = PoolLimit<'a>>, total: Option<u64>) -> Self {
        let (mut names, mut groups) = (BTreeMap::new(), Vec::new());
        let room = |pool: PoolLimit<'a>| {
            let group = pool.group.map(|name| {
                let group = *names.entry(name).or_insert(groups.len());
                groups.resize(names.len(), Count::of(u64::MAX));
                groups[group].max = groups[group].max.min(pool.group_max.map_or(u64::MAX, u64::from));
                group
            });
            Room { own: Count::of(pool.max), group, deferred: 0 }
        };
        let pools = pools.into_iter().map(room).collect();
        Self { pools, groups, total: Count::of(total.unwrap_or(u64::MAX)), allowances: Vec::new() }
    }

    /// Adds weighted limits. They already include the machines that have been counted so far.
    #[must_use]
    pub fn within(self, allowances: &[Allowance]) -> Self {
        Self { allowances: allowances.to_vec(), ..self }
    }

    /// Counts machines, whether or not there is room. Those without a pool count only toward the total.
    pub fn take(&mut self, pool: impl Into<Option<usize>>, machines: u64) {
        self.change(pool.into(), machines.into());
    }

    /// Takes machines out of the count.
    pub fn give_back(&mut self, pool: impl Into<Option<usize>>, machines: u64) {
        self.change(pool.into(), -i128::from(machines));
    }

    /// Takes as many of the machines as there is room for, and returns their number.
    pub fn take_up_to(&mut self, pool: usize, wanted: u64) -> u64 {
        let machines = wanted.min(self.left(pool));
        self.take(pool, machines);
        machines
    }

    /// Is there room for all of these together? Each is a pool and a number of machines.
    pub fn allows(&self, launches: impl IntoIterator<Item = (usize, u64)>) -> bool {
        let mut supply = self.clone();
        launches.into_iter().all(|(pool, count)| supply.take_up_to(pool, count) == count)
    }

    fn change(&mut self, pool: Option<usize>, by: i128) {
        self.total.change(by);
        let Some(pool) = pool else { return };
        self.pools[pool].own.change(by);
        self.pools[pool].group.into_iter().for_each(|group| self.groups[group].change(by));
        self.allowances.iter_mut().for_each(|allowance| allowance.take(pool, by));
    }

    /// Lets a pool add at most this many machines, and returns its former maximum for [`Self::uncap`].
    pub(crate) fn cap(&mut self, pool: usize, more: u64) -> u64 {
        let Count { max, count } = self.pools[pool].own;
        self.pools[pool].own.max = max.min(count.saturating_add(more));
        max
    }

    pub(crate) fn uncap(&mut self, pool: usize, max: u64) {
        self.pools[pool].own.max = max;
    }

    /// Makes room in the pool a last resort: machines that are terminating still occupy it, or the pool is unreliable.
    pub(crate) fn defer(&mut self, pool: usize, machines: u64) {
        self.pools[pool].deferred = self.pools[pool].deferred.saturating_add(machines);
    }

    /// The supply without the room that is a last resort, if there is such room.
    pub(crate) fn preferred(&self) -> Option<Self> {
        self.pools.iter().any(|room| room.deferred > 0).then(|| {
            let mut supply = self.clone();
            for (pool, room) in self.pools.iter().enumerate() {
                supply.cap(pool, room.own.left().saturating_sub(room.deferred));
            }
            supply
        })
    }

    /// The supply of these pools only, numbered in this order.
    pub(crate) fn of_pools(&self, pools: &[usize]) -> Self {
        let pick = |one: &Allowance| Allowance {
            each: pools.iter().map(|&pool| one.each(pool)).collect(),
            ..one.clone()
        };
        Self {
            pools: pools.iter().map(|&pool| self.pools[pool]).collect(),
            groups: self.groups.clone(),
            total: self.total,
            allowances: self.allowances.iter().map(pick).collect(),
        }
    }

    /// How many more machines the pool may have.
    pub fn left(&self, pool: usize) -> u64 {
        let Room { own, group, .. } = self.pools[pool];
        let group = group.map_or(u64::MAX, |group| self.groups[group].left());
        let counted = own.left().min(group).min(self.total.left());
        self.allowances.iter().fold(counted, |left, allowance| left.min(allowance.room(pool)))
    }

    /// An upper bound on what further machines can add up to, if one of each pool adds so much.
    pub(crate) fn most(&self, gains: &(impl Iterator<Item = (usize, i128)> + Clone)) -> i128 {
        let open = || gains.clone().filter(|&(pool, gain)| gain > 0 && self.left(pool) > 0);
        let all = |(pool, gain): (usize, i128)| gain.saturating_mul(self.left(pool).into());
        let by_pools = open().map(all).fold(0, i128::saturating_add);
        let by_total = open().map(|(_, gain)| gain.saturating_mul(self.total.left().into())).max();
        let by_limit = |one: &Allowance| {
            let at_its_rate =
                |(pool, gain): (usize, i128)| gain.checked_mul(one.left)?.checked_div(one.each(pool));
            open().map(|gain| at_its_rate(gain).unwrap_or(i128::MAX)).max()
        };
        self.allowances.iter().filter_map(by_limit).chain(by_total).fold(by_pools, i128::min)
    }

    /// The same by the pool's own maximum only.
    pub(crate) fn left_in_pool(&self, pool: usize) -> u64 {
        self.pools[pool].own.left()
    }

    /// The same by the maximum over all pools only.
    pub(crate) const fn left_in_total(&self) -> u64 {
        self.total.left()
    }

    /// The limit that allows no further machine of the pool.
    pub fn blocker(&self, pool: usize) -> Option<Unfit> {
        let Room { own, group, .. } = self.pools[pool];
        let max = |count: Count| u32::try_from(count.max).unwrap_or(u32::MAX);
        let group = group.map(|group| self.groups[group]).filter(|group| group.left() == 0);
        (own.left() == 0)
            .then(|| Unfit::PoolAtMax { max: max(own) })
            .or_else(|| self.reached(pool).map(|limit| Unfit::AtLimit { limit }))
            .or_else(|| group.map(|group| Unfit::GroupAtMax { max: max(group) }))
            .or_else(|| (self.total.left() == 0).then_some(Unfit::TotalAtMax { max: self.total.max }))
    }

    /// The weighted limit that another machine of the pool would exceed.
    pub fn reached(&self, pool: usize) -> Option<Total> {
        self.allowances.iter().find(|one| one.room(pool) == 0).map(|one| one.limit.clone())
    }

    /// Do the pool's machines help to exceed a weighted limit? That stops launches, but removes nothing.
    pub fn is_overdrawn(&self, pool: usize) -> bool {
        self.allowances.iter().any(|one| one.left < 0 && one.each(pool) > 0)
    }

    /// Does a machine of `other` take at most as much of each weighted limit as one of `pool`?
    pub(crate) fn weighs_no_more(&self, other: usize, pool: usize) -> bool {
        self.allowances.iter().all(|one| one.each(other) <= one.each(pool))
    }

    /// Could machines of `pool` always be exchanged for those of `other`, up to `count` of these?
    pub(crate) fn can_replace(&self, pool: usize, other: usize, count: u64) -> bool {
        self.left_in_pool(other) >= count
            && [None, self.group(pool)].contains(&self.group(other))
            && self.weighs_no_more(other, pool)
    }

    /// Does `other` have room whenever `pool` has, because they are in one group whose maximum comes first?
    pub(crate) fn shares_room(&self, pool: usize, other: usize) -> bool {
        self.group(pool).is_some_and(|group| self.can_replace(pool, other, self.groups[group].left()))
    }

    /// Every maximum: the pools that count toward it, and how many more machines it allows.
    pub(crate) fn maximums<P: FromIterator<usize>>(&self) -> Vec<(P, u64)> {
        let all = || 0..self.pools.len();
        let own = all().map(|pool| (P::from_iter([pool]), self.left_in_pool(pool)));
        let members = |group| all().filter(|&pool| self.group(pool) == Some(group)).collect();
        let shared = self.groups.iter().enumerate().map(|(n, group)| (members(n), group.left()));
        own.chain(shared).chain([(all().collect(), self.total.left())]).collect()
    }

    pub(crate) fn group(&self, pool: usize) -> Option<usize> {
        self.pools[pool].group
    }

    /// Which maximum a machine of this pool helps to exceed.
    pub(crate) fn exceeded(&self, pool: usize) -> Option<EndCause> {
        let group = self.group(pool).is_some_and(|group| self.groups[group].over() > 0);
        if self.over_in_pool(pool) > 0 || group {
            return Some(EndCause::MaxPerPool);
        }
        (self.total.over() > 0).then_some(EndCause::MaxTotal)
    }

    /// How many machines of the pool are too many by its own maximum.
    pub(crate) fn over_in_pool(&self, pool: usize) -> u64 {
        self.pools[pool].own.over()
    }

    /// The same by the maximum over all pools.
    pub(crate) const fn over_in_total(&self) -> u64 {
        self.total.over()
    }
}

impl Allowance {
    /// How many more machines of the pool it allows.
    pub fn room(&self, pool: usize) -> u64 {
        let room = self.left.max(0).checked_div(self.each(pool));
        room.and_then(|room| u64::try_from(room).ok()).unwrap_or(u64::MAX)
    }

    /// What one machine of the pool takes of what is left, in millionths.
    pub(crate) fn share(&self, pool: usize) -> i128 {
        self.each(pool).saturating_mul(1_000_000) / self.left.max(1)
    }

    pub(crate) fn take(&mut self, pool: usize, machines: i128) {
        self.left = self.left.saturating_sub(self.each(pool).saturating_mul(machines));
    }

    fn each(&self, pool: usize) -> i128 {
        self.each.get(pool).copied().unwrap_or(0)
    }
}

impl Count {
    const fn of(max: u64) -> Self {
        Self { max, count: 0 }
    }

    fn change(&mut self, by: i128) {
        self.count = (i128::from(self.count) + by).clamp(0, u64::MAX.into()) as u64;
    }

    const fn left(self) -> u64 {
        if self.max == u64::MAX { u64::MAX } else { self.max.saturating_sub(self.count) }
    }

    const fn over(self) -> u64 {
        self.count.saturating_sub(self.max)
    }
}
