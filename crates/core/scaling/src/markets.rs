//! A spot market is one instance type in one zone. Its machines tend to be reclaimed together, so each market may have
//! only a share of its pool's cores.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingIx, PoolIx, Pools, Price, Quantity};

/// A cloud may launch another spot type than the planned one, at up to this percentage of its price.
const CEILING_PERCENT: u64 = 150;

/// A pool with fewer markets has no limit.
const FEWEST_MARKETS: usize = 3;

/// A market may always have one machine with so many cores. Smaller ones would lose too much to their system.
const SMALL_MACHINE: Quantity = Quantity::units(8);

/// Nothing is spread to a market whose cores cost more than so many times as much. Those are machines for other work.
const PRICE_FACTOR_MAX: u128 = 4;

/// Cores, in ten-thousandths.
pub type Cores = u128;

/// The cores of each market and of each pool.
#[derive(Debug, Clone, Default)]
pub struct Markets {
    /// `None` is a third.
    share_percent: Option<u32>,
    /// This is empty if no pool has a limit.
    offerings: Arc<[Entry]>,
    /// By the first offering of the market.
    in_market: BTreeMap<OfferingIx, Cores>,
    in_pool: BTreeMap<PoolIx, Cores>,
}

#[derive(Debug)]
struct Entry {
    pool: PoolIx,
    cores: Cores,
    price: Price,
    /// The first offering of its market, if that has a limit.
    market: Option<OfferingIx>,
}

/// The highest price that a spot launch with this planned price may have.
pub fn ceiling(planned: Price) -> Price {
    Price(planned.times(CEILING_PERCENT).0 / 100)
}

impl Markets {
    /// No machine counts yet.
    pub fn of(offerings: &[Offering], share_percent: Option<u32>) -> Self {
        if share_percent >= Some(100) || offerings.iter().all(|offering| offering.spot_market().is_none()) {
            return Self::default();
        }

        let pools = Pools::of(offerings.iter().map(|offering| &offering.pool));
        let mut by_pool: BTreeMap<PoolIx, BTreeMap<&str, OfferingIx>> = BTreeMap::new();
        let mut entries = Vec::new();
        for (index, offering) in OfferingIx::enumerate(offerings) {
            let (pool, cores) = (pools.pool_of(index), cores(offering.resources.cpus()));
            let name = offering.spot_market().filter(|_| cores > 0);
            let market = name.map(|name| *by_pool.entry(pool).or_default().entry(name).or_insert(index));
            entries.push(Entry { pool, cores, price: offering.price, market });
        }

        for entry in &mut entries {
            entry.market.take_if(|_| by_pool[&entry.pool].len() < FEWEST_MARKETS);
        }
        Self { share_percent, offerings: entries.into(), ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.offerings.is_empty()
    }

    pub fn add(&mut self, offering: OfferingIx, machines: u64) {
        self.change(offering, machines, Cores::saturating_add);
    }

    pub fn remove(&mut self, offering: OfferingIx, machines: u64) {
        self.change(offering, machines, Cores::saturating_sub);
    }

    fn change(&mut self, offering: OfferingIx, machines: u64, apply: fn(Cores, Cores) -> Cores) {
        let Some(entry) = self.offerings.get(offering.0).filter(|_| machines > 0) else { return };
        let of_market = entry.market.map(|market| self.in_market.entry(market).or_default());

        for total in of_market.into_iter().chain([self.in_pool.entry(entry.pool).or_default()]) {
            *total = apply(*total, entry.cores.saturating_mul(machines.into()));
        }
    }

    fn market(&self, offering: OfferingIx) -> Option<OfferingIx> {
        self.offerings.get(offering.0)?.market
    }

    pub fn has_limit(&self, offering: OfferingIx) -> bool {
        self.market(offering).is_some()
    }

    /// Whether machines that were planned in one market may be spread to the other.
    pub fn may_spread(&self, from: OfferingIx, to: OfferingIx) -> bool {
        if !self.has_limit(from) || !self.has_limit(to) {
            return false;
        }

        let (from, to) = (&self.offerings[from.0], &self.offerings[to.0]);
        let highest = to.cores.saturating_mul(u128::from(from.price.0) * PRICE_FACTOR_MAX);
        from.pool == to.pool && from.cores.saturating_mul(to.price.0.into()) <= highest
    }

    /// The cores of one machine.
    pub fn size(&self, offering: OfferingIx) -> Cores {
        self.offerings.get(offering.0).map_or(0, |entry| entry.cores)
    }

    /// The cores of all machines in the offering's market.
    pub fn used(&self, offering: OfferingIx) -> Cores {
        self.market(offering).and_then(|market| self.in_market.get(&market).copied()).unwrap_or(0)
    }

    /// What each market of the offering's pool may have.
    pub fn share(&self, offering: OfferingIx) -> Cores {
        let all = self
            .offerings
            .get(offering.0)
            .and_then(|entry| self.in_pool.get(&entry.pool).copied())
            .unwrap_or(0);
        self.share_percent.map_or(all / 3, |percent| all.saturating_mul(percent.into()) / 100)
    }

    /// Kubernetes markets are filled only so far while others have room, so that the share holds after the load has fallen.
    pub fn target(&self, offering: OfferingIx) -> Cores {
        self.share(offering) - self.share(offering) / 4
    }

    /// How many more machines of the offering its market may have at this limit.
    pub fn room(&self, offering: OfferingIx, limit: Cores) -> u64 {
        if !self.has_limit(offering) {
            return u64::MAX;
        }

        let free = self.or_one_machine(offering, limit).saturating_sub(self.used(offering));
        u64::try_from(free / self.size(offering)).unwrap_or(u64::MAX)
    }

    pub fn is_above_share(&self, offering: OfferingIx) -> bool {
        self.above(offering, self.share(offering)) > 0
    }

    pub fn is_above_target(&self, offering: OfferingIx) -> bool {
        self.above(offering, self.target(offering)) > 0
    }

    /// The cores that all markets have above their shares.
    pub fn excess(&self) -> Cores {
        self.in_market
            .keys()
            .map(|&market| self.above(market, self.share(market)))
            .fold(0, Cores::saturating_add)
    }

    fn above(&self, offering: OfferingIx, limit: Cores) -> Cores {
        self.used(offering).saturating_sub(self.or_one_machine(offering, limit))
    }

    fn or_one_machine(&self, offering: OfferingIx, limit: Cores) -> Cores {
        let size = self.size(offering);
        if size <= cores(SMALL_MACHINE) { limit.max(size) } else { limit }
    }
}

fn cores(amount: Quantity) -> Cores {
    amount.as_ten_thousandths().max(0).unsigned_abs()
}
