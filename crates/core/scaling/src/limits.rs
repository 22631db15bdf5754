//! Tracks how many more machines may be launched under every limit: the maximums of offerings, of pools and of the
//! cluster, and the configured `limits` on total resources and prices, which are called *weighted limits*.
//!
//! A policy reserves each machine that it plans, and releases the machine if it revises the plan. So a decision never
//! exceeds a limit, and work that needs several machines gets either all of them or none.
//!
//! An *offering* is one kind of machine that a pool can launch, such as an instance type in a zone. *Room* is the
//! number of machines that a limit still allows.

mod weighted;

pub use weighted::WeightedLimit;

use crate::decision::Unfit;
use alloc::vec::Vec;
use ostler_model::{LimitKind, OfferingIx, PoolIx, Pools, RemovalCause};
use weighted::WeightedLimits;

/// The limits on launches, and the machines that count toward each of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LaunchLimits {
    offerings: Vec<OfferingLimit>,
    /// The maximum of each pool. `None` for a *plain* pool, which is a single offering and has only that one's maximum.
    pools: Vec<Option<Counter>>,
    /// The maximum of the whole cluster.
    total: Counter,
    weighted_limits: WeightedLimits,
}

/// The limits that are specific to one offering.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct OfferingLimit {
    machines: Counter,
    /// The pool whose maximum the offering shares. `None` if it shares none.
    pool: Option<PoolIx>,
    /// How many of the machines that may still be launched should be used only if nothing else can serve the demand.
    /// See [`LaunchLimits::mark_last_resort`].
    last_resort: u64,
}

/// A number of machines and its maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counter {
    /// `u64::MAX` means no limit.
    max: u64,
    count: u64,
}

impl LaunchLimits {
    /// Creates limits from the maximum of each offering and that of the cluster. No machine is counted yet.
    pub fn new(maximums: impl IntoIterator<Item = u64>, total: Option<u64>) -> Self {
        Self {
            offerings: maximums
                .into_iter()
                .map(|max| OfferingLimit { machines: Counter::new(max), pool: None, last_resort: 0 })
                .collect(),
            pools: Vec::new(),
            total: Counter::new(total.unwrap_or(u64::MAX)),
            weighted_limits: WeightedLimits::default(),
        }
    }

    /// Adds the maximums that the offerings of each pool share. Call this before any machine is reserved.
    #[must_use]
    pub fn with_pool_maximums(mut self, pools: &Pools) -> Self {
        for (index, (pool, offerings)) in PoolIx::enumerate(pools.iter()) {
            if pool.is_plain() {
                self.pools.push(None);
                continue;
            }

            self.pools.push(Some(Counter::new(pool.max.map_or(u64::MAX, u64::from))));
            for &offering in offerings {
                self.offerings[offering].pool = Some(index);
            }
        }
        self
    }

    /// Sets the weighted limits. They must already account for the machines that have been reserved so far.
    #[must_use]
    pub fn with_weighted_limits(self, weighted_limits: &[WeightedLimit]) -> Self {
        Self { weighted_limits: WeightedLimits::new(weighted_limits.to_vec()), ..self }
    }

    /// Counts machines toward the limits, even if that exceeds one. Machines without an offering count only toward the
    /// cluster's maximum.
    pub fn reserve(&mut self, offering: impl Into<Option<OfferingIx>>, machines: u64) {
        self.adjust(offering.into(), machines.into());
    }

    /// Stops counting machines that were reserved.
    pub fn release(&mut self, offering: impl Into<Option<OfferingIx>>, machines: u64) {
        self.adjust(offering.into(), -i128::from(machines));
    }

    /// Reserves as many of the wanted machines as the limits allow, and returns their number.
    pub fn reserve_up_to(&mut self, offering: OfferingIx, wanted: u64) -> u64 {
        let machines = wanted.min(self.remaining(offering));
        self.reserve(offering, machines);
        machines
    }

    /// Whether the limits allow all of these launches together. Each is an offering and a number of machines.
    pub fn allows(&self, launches: impl IntoIterator<Item = (OfferingIx, u64)>) -> bool {
        let mut limits = self.clone();
        for (offering, count) in launches {
            if limits.reserve_up_to(offering, count) < count {
                return false;
            }
        }
        true
    }

    /// Adds a number of machines, which may be negative, to every limit that they count toward.
    fn adjust(&mut self, offering: Option<OfferingIx>, machines: i128) {
        self.total.adjust(machines);
        let Some(offering) = offering else { return };

        self.offerings[offering].machines.adjust(machines);
        if let Some(pool) = self.offerings[offering].pool
            && let Some(counter) = &mut self.pools[pool]
        {
            counter.adjust(machines);
        }
        self.weighted_limits.reserve(offering, machines);
    }

    /// Lowers the offering's maximum so that it allows at most `more` further machines. Returns the previous maximum,
    /// which [`Self::set_max`] can restore.
    pub(crate) fn cap(&mut self, offering: OfferingIx, more: u64) -> u64 {
        let Counter { max, count } = self.offerings[offering].machines;
        self.offerings[offering].machines.max = max.min(count.saturating_add(more));
        max
    }

    /// Replaces the offering's own maximum.
    pub(crate) fn set_max(&mut self, offering: OfferingIx, max: u64) {
        self.offerings[offering].machines.max = max;
    }

    /// Marks room for this many machines of the offering as a last resort, to be used only if no other offering can
    /// serve the demand. Policies do that if terminating machines still occupy the room, or the offering is unreliable.
    pub(crate) fn mark_last_resort(&mut self, offering: OfferingIx, machines: u64) {
        let limit = &mut self.offerings[offering];
        limit.last_resort = limit.last_resort.saturating_add(machines);
    }

    /// A copy of the limits in which each offering's own maximum is lowered by its [last-resort
    /// room](Self::mark_last_resort). For example, with room for 5 machines of which 2 are a last resort, the copy
    /// allows 3. `None` if no offering has such room.
    pub(crate) fn without_last_resort(&self) -> Option<Self> {
        if self.offerings.iter().all(|limit| limit.last_resort == 0) {
            return None;
        }
        let mut limits = self.clone();
        for (offering, limit) in OfferingIx::enumerate(&self.offerings) {
            limits.cap(offering, limit.machines.remaining().saturating_sub(limit.last_resort));
        }
        Some(limits)
    }

    /// The limits for these offerings only, which are renumbered by their position in the slice.
    pub(crate) fn select_offerings(&self, offerings: &[OfferingIx]) -> Self {
        let select = |limit: &WeightedLimit| WeightedLimit {
            first_offering: OfferingIx(0),
            per_machine: offerings.iter().map(|&offering| limit.weight(offering)).collect(),
            ..limit.clone()
        };
        Self {
            offerings: offerings.iter().map(|&offering| self.offerings[offering]).collect(),
            pools: self.pools.clone(),
            total: self.total,
            weighted_limits: WeightedLimits::new(self.weighted_limits.all().iter().map(select).collect()),
        }
    }

    /// How many more machines of the offering all limits together allow.
    pub fn remaining(&self, offering: OfferingIx) -> u64 {
        let by_maximums = self.remaining_in_offering(offering).min(self.remaining_in_pool(offering));
        self.weighted_limits
            .for_offering(offering)
            .map(|limit| limit.machines_allowed(offering))
            .fold(by_maximums, u64::min)
    }

    /// How many more machines the offering's own maximum allows.
    pub(crate) fn remaining_in_offering(&self, offering: OfferingIx) -> u64 {
        self.offerings[offering].machines.remaining()
    }

    /// How many more machines of the offering the maximums of its pool and of the cluster allow.
    pub(crate) fn remaining_in_pool(&self, offering: OfferingIx) -> u64 {
        self.pool_counter(offering).map_or(u64::MAX, Counter::remaining).min(self.total.remaining())
    }

    /// How many more machines the cluster's maximum allows.
    pub(crate) const fn remaining_in_total(&self) -> u64 {
        self.total.remaining()
    }

    /// An upper bound on the capacity that further launches can add, where `capacities` has the capacity of one machine
    /// of each offering. Each limit gives a bound of its own, and the lowest is returned.
    pub(crate) fn max_added_capacity(
        &self,
        capacities: &(impl Iterator<Item = (OfferingIx, i128)> + Clone),
    ) -> i128 {
        let launchable =
            capacities.clone().filter(|&(offering, capacity)| capacity > 0 && self.remaining(offering) > 0);

        // At best, every offering launches all the machines that it may.
        let mut bound = launchable
            .clone()
            .map(|(offering, capacity)| capacity.saturating_mul(self.remaining(offering).into()))
            .fold(0, i128::saturating_add);

        // At best, all machines that the cluster's maximum allows are of the largest offering.
        if let Some(largest) = launchable.clone().map(|(_, capacity)| capacity).max() {
            bound = bound.min(largest.saturating_mul(self.total.remaining().into()));
        }

        // At best, a weighted limit is spent entirely on the offering with the most capacity for its weight. For
        // example, 10 remaining CPUs add at most 80 GiB if the best offering has 16 GiB for 2 CPUs. An offering that
        // uses none of the limit is unbounded.
        for limit in self.weighted_limits.all() {
            let if_spent_on = |(offering, capacity): (OfferingIx, i128)| {
                let product = capacity.checked_mul(limit.remaining);
                product.and_then(|product| product.checked_div(limit.weight(offering))).unwrap_or(i128::MAX)
            };
            if let Some(best) = launchable.clone().map(if_spent_on).max() {
                bound = bound.min(best);
            }
        }
        bound
    }

    /// The first limit that allows no further machine of the offering. `None` if another one may be launched.
    pub fn blocking_limit(&self, offering: OfferingIx) -> Option<Unfit> {
        self.blocking_limits(offering).next()
    }

    /// All limits that allow no further machine of the offering: its own maximum, then the weighted limits, then the
    /// maximum of its pool, then that of the cluster.
    pub(crate) fn blocking_limits(&self, offering: OfferingIx) -> impl Iterator<Item = Unfit> {
        let max_as_u32 = |max: u64| u32::try_from(max).unwrap_or(u32::MAX);
        let own = self.offerings[offering]
            .machines
            .reached_max()
            .map(|max| Unfit::OfferingAtMax { max: max_as_u32(max) });
        let weighted = self.reached_weighted_limits(offering).map(|limit| Unfit::AtLimit { limit });
        let pool = self
            .pool_counter(offering)
            .and_then(Counter::reached_max)
            .map(|max| Unfit::WholePoolAtMax { max: max_as_u32(max) });
        let total = self.total.reached_max().map(|max| Unfit::TotalAtMax { max });
        own.into_iter().chain(weighted).chain(pool).chain(total)
    }

    /// The first weighted limit that another machine of the offering would exceed.
    pub fn reached_weighted_limit(&self, offering: OfferingIx) -> Option<LimitKind> {
        self.reached_weighted_limits(offering).next()
    }

    fn reached_weighted_limits(&self, offering: OfferingIx) -> impl Iterator<Item = LimitKind> {
        self.weighted_limits
            .for_offering(offering)
            .filter(move |weighted| weighted.machines_allowed(offering) == 0)
            .map(|weighted| weighted.limit.clone())
    }

    /// Whether the offering's machines count toward a weighted limit that is exceeded. An exceeded weighted limit stops
    /// launches, but removes no machine.
    pub fn exceeds_weighted_limit(&self, offering: OfferingIx) -> bool {
        self.weighted_limits
            .for_offering(offering)
            .any(|limit| limit.remaining < 0 && limit.weight(offering) > 0)
    }

    /// Whether a machine of `other` uses at most as much of every weighted limit as a machine of `offering`.
    pub(crate) fn weighs_no_more(&self, other: OfferingIx, offering: OfferingIx) -> bool {
        self.weighted_limits.for_offering(other).all(|limit| limit.weight(other) <= limit.weight(offering))
    }

    /// Whether the limits always allow replacing up to `count` planned machines of `offering` with machines of `other`:
    /// the maximum of `other` has room for them, and no other limit is used more than before.
    pub(crate) fn can_replace(&self, offering: OfferingIx, other: OfferingIx, count: u64) -> bool {
        let other_pool = self.offerings[other].pool;
        let adds_to_another_pool = other_pool.is_some() && other_pool != self.offerings[offering].pool;
        self.remaining_in_offering(other) >= count
            && !adds_to_another_pool
            && self.weighs_no_more(other, offering)
    }

    /// Whether `other` can be launched in place of `offering` until the maximum of `offering`'s pool is reached. Always
    /// false if `offering` is the only one of a plain pool, which has no shared maximum.
    pub(crate) fn can_replace_within_pool(&self, offering: OfferingIx, other: OfferingIx) -> bool {
        self.pool_counter(offering).is_some_and(|pool| self.can_replace(offering, other, pool.remaining()))
    }

    /// For the maximum of each offering, each pool and the cluster: the offerings that count toward it in ascending
    /// order, and how many more machines it allows.
    pub(crate) fn maximums(&self) -> Vec<(Vec<OfferingIx>, u64)> {
        let offerings = OfferingIx::all(self.offerings.len());
        let mut maximums = Vec::with_capacity(self.offerings.len() + self.pools.len() + 1);
        let mut members_by_pool = alloc::vec![Vec::new(); self.pools.len()];
        for offering in offerings.clone() {
            maximums.push((alloc::vec![offering], self.remaining_in_offering(offering)));
            if let Some(pool) = self.offerings[offering].pool {
                members_by_pool[pool].push(offering);
            }
        }
        for (members, counter) in members_by_pool.into_iter().zip(&self.pools) {
            if let Some(counter) = counter {
                maximums.push((members, counter.remaining()));
            }
        }
        maximums.push((offerings.collect(), self.total.remaining()));
        maximums
    }

    /// The count and the maximum that the offering shares with its pool. `None` for a plain pool.
    fn pool_counter(&self, offering: OfferingIx) -> Option<Counter> {
        self.pools[self.offerings[offering].pool?]
    }

    /// The cause for removing a machine of the offering, if it counts toward a maximum that is exceeded.
    pub(crate) fn exceeded_maximum(&self, offering: OfferingIx) -> Option<RemovalCause> {
        let exceeds_pool = self.pool_counter(offering).is_some_and(|pool| pool.excess() > 0);
        // `MaxPerPool` stands for the maximum of the offering as well as for that of its pool.
        if self.excess_in_offering(offering) > 0 || exceeds_pool {
            return Some(RemovalCause::MaxPerPool);
        }
        (self.total.excess() > 0).then_some(RemovalCause::MaxTotal)
    }

    /// By how many machines the offering exceeds its own maximum.
    pub(crate) fn excess_in_offering(&self, offering: OfferingIx) -> u64 {
        self.offerings[offering].machines.excess()
    }

    /// By how many machines the cluster exceeds its maximum.
    pub(crate) const fn excess_in_total(&self) -> u64 {
        self.total.excess()
    }
}

impl Counter {
    const fn new(max: u64) -> Self {
        Self { max, count: 0 }
    }

    fn adjust(&mut self, machines: i128) {
        self.count = (i128::from(self.count) + machines).clamp(0, u64::MAX.into()) as u64;
    }

    const fn remaining(self) -> u64 {
        if self.max == u64::MAX { u64::MAX } else { self.max.saturating_sub(self.count) }
    }

    const fn excess(self) -> u64 {
        self.count.saturating_sub(self.max)
    }

    /// The maximum, if it allows no further machine.
    fn reached_max(self) -> Option<u64> {
        (self.remaining() == 0).then_some(self.max)
    }
}
