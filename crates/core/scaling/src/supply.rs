//! What may still be launched, by every limit: the maximums of offerings, of pools and of the whole cluster, and
//! the `limits` on resources and prices. A policy takes each machine from the supply and gives it back if it changes its
//! mind, so its answer always fits, and work that needs several machines gets all of them or none.

use crate::decision::Unfit;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{EndCause, OfferingIx, PoolIx, Pools, Total};

/// The limits, and what counts toward each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Supply {
    offerings: Vec<Room>,
    /// `None` for a plain pool, which has only the maximum of its offering.
    pools: Vec<Option<Count>>,
    total: Count,
    allowances: Vec<Allowance>,
}

/// A limit of which the machines of each offering take a different amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowance {
    /// The setting.
    pub limit: Total,
    /// What the existing machines leave. It is negative if the limit is exceeded.
    pub left: i128,
    /// What one machine takes, by offering. Offerings beyond the end of the list take nothing.
    pub each: Arc<[i128]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Room {
    own: Count,
    pool: Option<PoolIx>,
    /// The part of the room that is used only if no other offering will do.
    deferred: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Count {
    /// `u64::MAX` is no limit.
    max: u64,
    count: u64,
}

impl Supply {
    /// Takes the maximum of each offering, and that of all together. No machine counts yet.
    pub fn new(maximums: impl IntoIterator<Item = u64>, total: Option<u64>) -> Self {
        let offerings =
            maximums.into_iter().map(|max| Room { own: Count::of(max), pool: None, deferred: 0 }).collect();
        Self {
            offerings,
            pools: Vec::new(),
            total: Count::of(total.unwrap_or(u64::MAX)),
            allowances: Vec::new(),
        }
    }

    /// Adds the maximums of pools, before any machine is counted.
    #[must_use]
    pub fn in_pools(mut self, pools: &Pools) -> Self {
        for (index, (pool, offerings)) in PoolIx::enumerate(pools.iter()) {
            if pool.is_plain() {
                self.pools.push(None);
                continue;
            }

            self.pools.push(Some(Count::of(pool.max.map_or(u64::MAX, u64::from))));
            for &offering in offerings {
                self.offerings[offering].pool = Some(index);
            }
        }
        self
    }

    /// Adds weighted limits. They already include the machines that have been counted so far.
    #[must_use]
    pub fn within(self, allowances: &[Allowance]) -> Self {
        Self { allowances: allowances.to_vec(), ..self }
    }

    /// Counts machines, whether or not there is room. Those without an offering count only toward the total.
    pub fn take(&mut self, offering: impl Into<Option<OfferingIx>>, machines: u64) {
        self.change(offering.into(), machines.into());
    }

    /// Takes machines out of the count.
    pub fn give_back(&mut self, offering: impl Into<Option<OfferingIx>>, machines: u64) {
        self.change(offering.into(), -i128::from(machines));
    }

    /// Takes as many of the machines as there is room for, and returns their number.
    pub fn take_up_to(&mut self, offering: OfferingIx, wanted: u64) -> u64 {
        let machines = wanted.min(self.left(offering));
        self.take(offering, machines);
        machines
    }

    /// Is there room for all of these together? Each is an offering and a number of machines.
    pub fn allows(&self, launches: impl IntoIterator<Item = (OfferingIx, u64)>) -> bool {
        let mut supply = self.clone();
        launches.into_iter().all(|(offering, count)| supply.take_up_to(offering, count) == count)
    }

    fn change(&mut self, offering: Option<OfferingIx>, by: i128) {
        self.total.change(by);
        let Some(offering) = offering else { return };
        self.offerings[offering].own.change(by);
        if let Some(count) = self.offerings[offering].pool.and_then(|pool| self.pools[pool].as_mut()) {
            count.change(by);
        }
        self.allowances.iter_mut().for_each(|allowance| allowance.take(offering, by));
    }

    /// Lets an offering add at most this many machines, and returns its former maximum for [`Self::uncap`].
    pub(crate) fn cap(&mut self, offering: OfferingIx, more: u64) -> u64 {
        let Count { max, count } = self.offerings[offering].own;
        self.offerings[offering].own.max = max.min(count.saturating_add(more));
        max
    }

    pub(crate) fn uncap(&mut self, offering: OfferingIx, max: u64) {
        self.offerings[offering].own.max = max;
    }

    /// Makes room in the offering a last resort: machines that are terminating still occupy it, or the offering is unreliable.
    pub(crate) fn defer(&mut self, offering: OfferingIx, machines: u64) {
        self.offerings[offering].deferred = self.offerings[offering].deferred.saturating_add(machines);
    }

    /// The supply without the room that is a last resort, if there is such room.
    pub(crate) fn preferred(&self) -> Option<Self> {
        self.offerings.iter().any(|room| room.deferred > 0).then(|| {
            let mut supply = self.clone();
            for (offering, room) in OfferingIx::enumerate(&self.offerings) {
                supply.cap(offering, room.own.left().saturating_sub(room.deferred));
            }
            supply
        })
    }

    /// The supply of these offerings only, numbered in this order.
    pub(crate) fn of_offerings(&self, offerings: &[OfferingIx]) -> Self {
        let pick = |one: &Allowance| Allowance {
            each: offerings.iter().map(|&offering| one.each(offering)).collect(),
            ..one.clone()
        };
        Self {
            offerings: offerings.iter().map(|&offering| self.offerings[offering]).collect(),
            pools: self.pools.clone(),
            total: self.total,
            allowances: self.allowances.iter().map(pick).collect(),
        }
    }

    /// How many more machines the offering may have.
    pub fn left(&self, offering: OfferingIx) -> u64 {
        let counted = self.left_in_offering(offering).min(self.left_in_pool(offering));
        self.allowances.iter().fold(counted, |left, allowance| left.min(allowance.room(offering)))
    }

    /// An upper bound on what further machines can add up to, if one of each offering adds so much.
    pub(crate) fn most(&self, gains: &(impl Iterator<Item = (OfferingIx, i128)> + Clone)) -> i128 {
        let open = || gains.clone().filter(|&(offering, gain)| gain > 0 && self.left(offering) > 0);
        let all = |(offering, gain): (OfferingIx, i128)| gain.saturating_mul(self.left(offering).into());
        let by_offerings = open().map(all).fold(0, i128::saturating_add);
        let by_total = open().map(|(_, gain)| gain.saturating_mul(self.total.left().into())).max();
        let by_limit = |one: &Allowance| {
            let at_its_rate = |(offering, gain): (OfferingIx, i128)| {
                gain.checked_mul(one.left)?.checked_div(one.each(offering))
            };
            open().map(|gain| at_its_rate(gain).unwrap_or(i128::MAX)).max()
        };
        self.allowances.iter().filter_map(by_limit).chain(by_total).fold(by_offerings, i128::min)
    }

    /// The same by the offering's own maximum only.
    pub(crate) fn left_in_offering(&self, offering: OfferingIx) -> u64 {
        self.offerings[offering].own.left()
    }

    /// The same by the maximums that it shares with other offerings.
    pub(crate) fn left_in_pool(&self, offering: OfferingIx) -> u64 {
        self.pool_count(offering).map_or(u64::MAX, Count::left).min(self.total.left())
    }

    /// The same by the maximum over all offerings only.
    pub(crate) const fn left_in_total(&self) -> u64 {
        self.total.left()
    }

    /// The limit that allows no further machine of the offering.
    pub fn blocker(&self, offering: OfferingIx) -> Option<Unfit> {
        self.blockers(offering).next()
    }

    pub(crate) fn blockers(&self, offering: OfferingIx) -> impl Iterator<Item = Unfit> {
        let own = self.offerings[offering].own;
        let max = |count: Count| u32::try_from(count.max).unwrap_or(u32::MAX);
        let pool = self.pool_count(offering).filter(|pool| pool.left() == 0);

        (own.left() == 0)
            .then(|| Unfit::PoolAtMax { max: max(own) })
            .into_iter()
            .chain(self.all_reached(offering).map(|limit| Unfit::AtLimit { limit }))
            .chain(pool.map(|pool| Unfit::GroupAtMax { max: max(pool) }))
            .chain((self.total.left() == 0).then_some(Unfit::TotalAtMax { max: self.total.max }))
    }

    /// The weighted limit that another machine of the offering would exceed.
    pub fn reached(&self, offering: OfferingIx) -> Option<Total> {
        self.all_reached(offering).next()
    }

    fn all_reached(&self, offering: OfferingIx) -> impl Iterator<Item = Total> {
        self.allowances.iter().filter(move |one| one.room(offering) == 0).map(|one| one.limit.clone())
    }

    /// Do the offering's machines help to exceed a weighted limit? That stops launches, but removes nothing.
    pub fn is_overdrawn(&self, offering: OfferingIx) -> bool {
        self.allowances.iter().any(|one| one.left < 0 && one.each(offering) > 0)
    }

    /// Does a machine of `other` take at most as much of each weighted limit as one of `offering`?
    pub(crate) fn weighs_no_more(&self, other: OfferingIx, offering: OfferingIx) -> bool {
        self.allowances.iter().all(|one| one.each(other) <= one.each(offering))
    }

    /// Could machines of `offering` always be exchanged for those of `other`, up to `count` of these?
    pub(crate) fn can_replace(&self, offering: OfferingIx, other: OfferingIx, count: u64) -> bool {
        self.left_in_offering(other) >= count
            && [None, self.offerings[offering].pool].contains(&self.offerings[other].pool)
            && self.weighs_no_more(other, offering)
    }

    /// Does `other` have room whenever `offering` has, because they are in one pool whose maximum comes first?
    pub(crate) fn shares_room(&self, offering: OfferingIx, other: OfferingIx) -> bool {
        self.pool_count(offering).is_some_and(|pool| self.can_replace(offering, other, pool.left()))
    }

    /// Every maximum: the offerings that count toward it, and how many more machines it allows.
    pub(crate) fn maximums<P: FromIterator<OfferingIx>>(&self) -> Vec<(P, u64)> {
        let all = || OfferingIx::all(self.offerings.len());
        let own = all().map(|offering| (P::from_iter([offering]), self.left_in_offering(offering)));
        let members = |pool| all().filter(|&offering| self.offerings[offering].pool == Some(pool)).collect();
        let shared = PoolIx::enumerate(&self.pools)
            .filter_map(|(pool, count)| count.map(|count| (members(pool), count.left())));
        own.chain(shared).chain([(all().collect(), self.total.left())]).collect()
    }

    fn pool_count(&self, offering: OfferingIx) -> Option<Count> {
        self.pools[self.offerings[offering].pool?]
    }

    /// Which maximum a machine of this offering helps to exceed.
    pub(crate) fn exceeded(&self, offering: OfferingIx) -> Option<EndCause> {
        let pool = self.pool_count(offering).is_some_and(|pool| pool.over() > 0);
        if self.over_in_offering(offering) > 0 || pool {
            return Some(EndCause::MaxPerPool);
        }
        (self.total.over() > 0).then_some(EndCause::MaxTotal)
    }

    /// How many machines of the offering are too many by its own maximum.
    pub(crate) fn over_in_offering(&self, offering: OfferingIx) -> u64 {
        self.offerings[offering].own.over()
    }

    /// The same by the maximum over all offerings.
    pub(crate) const fn over_in_total(&self) -> u64 {
        self.total.over()
    }
}

impl Allowance {
    /// How many more machines of the offering it allows.
    pub fn room(&self, offering: OfferingIx) -> u64 {
        let room = self.left.max(0).checked_div(self.each(offering));
        room.and_then(|room| u64::try_from(room).ok()).unwrap_or(u64::MAX)
    }

    /// What one machine of the offering takes of what is left, in millionths.
    pub(crate) fn share(&self, offering: OfferingIx) -> i128 {
        self.each(offering).saturating_mul(1_000_000) / self.left.max(1)
    }

    pub(crate) fn take(&mut self, offering: OfferingIx, machines: i128) {
        self.left = self.left.saturating_sub(self.each(offering).saturating_mul(machines));
    }

    fn each(&self, offering: OfferingIx) -> i128 {
        self.each.get(offering.0).copied().unwrap_or(0)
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
