//! How many machines may exist: of each pool, of pools that share a maximum, and in all.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::EndCause;

/// The maximums, and how many machines count toward each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    pools: Vec<Limit>,
    groups: Vec<Limit>,
    group_of: Vec<Option<usize>>,
    total: Limit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Limit {
    /// `u64::MAX`: no limit.
    max: u64,
    count: u64,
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

impl Limits {
    /// `total`: machines at most over all pools; `None` is no limit. Nothing counts yet.
    pub fn new<'a>(pools: impl IntoIterator<Item = PoolLimit<'a>>, total: Option<u64>) -> Self {
        let mut limits = Self {
            pools: Vec::new(),
            groups: Vec::new(),
            group_of: Vec::new(),
            total: Limit::of(total.unwrap_or(u64::MAX)),
        };
        let mut names: BTreeMap<&str, usize> = BTreeMap::new();
        for pool in pools {
            let group = pool.group.map(|name| {
                let group = *names.entry(name).or_insert(limits.groups.len());
                if group == limits.groups.len() {
                    limits.groups.push(Limit::of(u64::MAX));
                }
                let max = &mut limits.groups[group].max;
                *max = pool.group_max.map_or(*max, |own| u64::from(own).min(*max));
                group
            });
            limits.group_of.push(group);
            limits.pools.push(Limit::of(pool.max));
        }
        limits
    }

    /// Counts machines; those without a pool count toward the total only.
    pub fn add(&mut self, pool: Option<usize>, machines: u64) {
        self.each(pool, |limit| limit.count = limit.count.saturating_add(machines));
    }

    /// Takes machines out of the count.
    pub fn remove(&mut self, pool: Option<usize>, machines: u64) {
        self.each(pool, |limit| limit.count = limit.count.saturating_sub(machines));
    }

    fn each(&mut self, pool: Option<usize>, change: impl Fn(&mut Limit)) {
        if let Some(pool) = pool {
            change(&mut self.pools[pool]);
            self.group_of[pool].into_iter().for_each(|group| change(&mut self.groups[group]));
        }
        change(&mut self.total);
    }

    /// Lets a pool add at most this many machines, and returns its former maximum for [`Self::uncap`].
    pub(crate) fn cap(&mut self, pool: usize, more: u64) -> u64 {
        let Limit { max, count } = self.pools[pool];
        self.pools[pool].max = max.min(count.saturating_add(more));
        max
    }

    pub(crate) fn uncap(&mut self, pool: usize, max: u64) {
        self.pools[pool].max = max;
    }

    /// How many more machines the pool may have, by every limit.
    pub fn left(&self, pool: usize) -> u64 {
        let group = self.group_of[pool].map_or(u64::MAX, |group| self.groups[group].left());
        self.left_in_pool(pool).min(group).min(self.left_in_total())
    }

    /// The same by the pool's own maximum.
    pub fn left_in_pool(&self, pool: usize) -> u64 {
        self.pools[pool].left()
    }

    /// The same by the maximum of each group.
    pub fn left_in_groups(&self) -> Vec<u64> {
        self.groups.iter().map(|group| group.left()).collect()
    }

    /// The same by the maximum over all pools.
    pub fn left_in_total(&self) -> u64 {
        self.total.left()
    }

    /// The group of a pool.
    pub fn group(&self, pool: usize) -> Option<usize> {
        self.group_of[pool]
    }

    /// Which maximum a machine of this pool helps to exceed.
    pub fn exceeded(&self, pool: usize) -> Option<EndCause> {
        let group = self.group_of[pool].is_some_and(|group| self.groups[group].is_exceeded());
        if self.pools[pool].is_exceeded() || group {
            return Some(EndCause::MaxPerPool);
        }
        self.total.is_exceeded().then_some(EndCause::MaxTotal)
    }

    /// How many machines of the pool are too many by its own maximum.
    pub fn over_in_pool(&self, pool: usize) -> u64 {
        self.pools[pool].count.saturating_sub(self.pools[pool].max)
    }

    /// The same by the maximum over all pools.
    pub const fn over_in_total(&self) -> u64 {
        self.total.count.saturating_sub(self.total.max)
    }

    /// Do the maximums hold that pools share?
    pub fn shared_hold(&self) -> bool {
        !self.total.is_exceeded() && !self.groups.iter().any(Limit::is_exceeded)
    }
}

impl Limit {
    const fn of(max: u64) -> Self {
        Self { max, count: 0 }
    }

    const fn left(&self) -> u64 {
        if self.max == u64::MAX { u64::MAX } else { self.max.saturating_sub(self.count) }
    }

    const fn is_exceeded(&self) -> bool {
        self.count > self.max
    }
}
