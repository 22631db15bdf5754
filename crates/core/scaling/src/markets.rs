//! Limits how much of a pool may run in one spot market, which is one instance type in one zone. A cloud tends to
//! reclaim the machines of a market together, so each market may have only a share of its pool's cores.
//!
//! An *offering* is one kind of machine that a pool can launch. Several offerings are in the same market if they differ
//! only in a user-defined label.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingIx, PoolIx, Pools, Price, Quantity};

/// A cloud may launch another spot type than the planned one, at up to this percentage of the planned price.
const CEILING_PERCENT: u64 = 150;

/// In a pool with fewer spot markets than this, the markets have no limit.
const MARKETS_PER_POOL_MIN: usize = 3;

/// A market may always have one machine with up to this many cores, whatever its share. Forcing smaller machines would
/// lose too much capacity to system overhead.
const SMALL_MACHINE_CORES: Quantity = Quantity::units(8);

/// Launches are not spread to a market whose price per core is more than this many times as high. Machines that
/// expensive are meant for other work.
const PRICE_FACTOR_MAX: u128 = 4;

/// A number of CPU cores, in ten-thousandths.
pub type Cores = u128;

/// Counts the cores in each spot market and in each pool.
#[derive(Debug, Clone, Default)]
pub struct SpotMarkets {
    /// The percentage of a pool's cores that one market may have. `None` means a third.
    share_percent: Option<u32>,
    /// One entry for each offering, or none at all if there are no spot offerings or the share is unlimited.
    offerings: Arc<[OfferingInfo]>,
    /// The cores of each market, which is identified by its first offering.
    cores_by_market: BTreeMap<OfferingIx, Cores>,
    cores_by_pool: BTreeMap<PoolIx, Cores>,
}

#[derive(Debug)]
struct OfferingInfo {
    pool: PoolIx,
    /// The cores of one machine.
    cores: Cores,
    price: Price,
    /// The first offering of the same market. `None` if the offering is not in a market that has a limit.
    market: Option<OfferingIx>,
}

/// The highest price that a spot launch with this planned price may have.
pub fn price_ceiling(planned: Price) -> Price {
    Price(planned.times(CEILING_PERCENT).0 / 100)
}

impl SpotMarkets {
    /// Groups the offerings by market. No machine is counted yet. Nothing is tracked if there is no spot offering, or
    /// if `share_percent` is 100 or more.
    pub fn new(offerings: &[Offering], share_percent: Option<u32>) -> Self {
        let is_share_unlimited = share_percent.is_some_and(|percent| percent >= 100);
        if is_share_unlimited || offerings.iter().all(|offering| offering.spot_market().is_none()) {
            return Self::default();
        }

        let pools = Pools::from_offerings(offerings.iter().map(|offering| &offering.pool));
        let mut markets_by_pool: BTreeMap<PoolIx, BTreeMap<&str, OfferingIx>> = BTreeMap::new();
        let mut infos = Vec::new();
        for (index, offering) in OfferingIx::enumerate(offerings) {
            let pool = pools.pool_of(index);
            let cores = to_cores(offering.resources.cpus());
            let mut market = None;
            if cores > 0
                && let Some(name) = offering.spot_market()
            {
                market = Some(*markets_by_pool.entry(pool).or_default().entry(name).or_insert(index));
            }
            infos.push(OfferingInfo { pool, cores, price: offering.price, market });
        }

        // A pool with only one or two markets has too few to spread its machines over, so they have no limit.
        for info in &mut infos {
            if info.market.is_some() && markets_by_pool[&info.pool].len() < MARKETS_PER_POOL_MIN {
                info.market = None;
            }
        }
        Self { share_percent, offerings: infos.into(), ..Self::default() }
    }

    /// Whether nothing is tracked, because there are no spot offerings or the share is unlimited.
    pub fn is_empty(&self) -> bool {
        self.offerings.is_empty()
    }

    /// Counts machines of the offering toward its market and its pool.
    pub fn add(&mut self, offering: OfferingIx, machines: u64) {
        self.update_counts(offering, machines, Cores::saturating_add);
    }

    /// Stops counting machines of the offering.
    pub fn remove(&mut self, offering: OfferingIx, machines: u64) {
        self.update_counts(offering, machines, Cores::saturating_sub);
    }

    /// Applies `operation`, an addition or a subtraction, to the cores of the offering's market and of its pool.
    fn update_counts(&mut self, offering: OfferingIx, machines: u64, operation: fn(Cores, Cores) -> Cores) {
        let Some(info) = self.offerings.get(offering.0) else { return };
        if machines == 0 {
            return;
        }
        let cores = info.cores.saturating_mul(machines.into());

        if let Some(market) = info.market {
            let market_cores = self.cores_by_market.entry(market).or_default();
            *market_cores = operation(*market_cores, cores);
        }
        let pool_cores = self.cores_by_pool.entry(info.pool).or_default();
        *pool_cores = operation(*pool_cores, cores);
    }

    /// The first offering of this offering's market. `None` if the offering is not in a market with a limit.
    fn market(&self, offering: OfferingIx) -> Option<OfferingIx> {
        self.offerings.get(offering.0)?.market
    }

    /// Whether the offering is in a spot market whose share is limited.
    pub fn has_limit(&self, offering: OfferingIx) -> bool {
        self.market(offering).is_some()
    }

    /// Whether launches that were planned for `from` may be moved to `to`. Both must be limited markets of one pool,
    /// and `to` must not be far more expensive per core.
    pub fn may_spread(&self, from: OfferingIx, to: OfferingIx) -> bool {
        if !self.has_limit(from) || !self.has_limit(to) {
            return false;
        }
        let from = &self.offerings[from.0];
        let to = &self.offerings[to.0];

        // The prices per core are compared by cross-multiplying, to avoid a division.
        let highest = to.cores.saturating_mul(u128::from(from.price.0) * PRICE_FACTOR_MAX);
        from.pool == to.pool && from.cores.saturating_mul(to.price.0.into()) <= highest
    }

    /// The cores of one machine of the offering, or 0 if nothing is tracked.
    pub fn machine_cores(&self, offering: OfferingIx) -> Cores {
        self.offerings.get(offering.0).map_or(0, |info| info.cores)
    }

    /// The cores of all machines in the offering's market.
    pub fn market_cores(&self, offering: OfferingIx) -> Cores {
        self.market(offering).and_then(|market| self.cores_by_market.get(&market).copied()).unwrap_or(0)
    }

    /// The cores that each market of the offering's pool may have, at the pool's current size.
    pub fn share(&self, offering: OfferingIx) -> Cores {
        let pool_cores = self
            .offerings
            .get(offering.0)
            .and_then(|info| self.cores_by_pool.get(&info.pool).copied())
            .unwrap_or(0);
        self.share_percent.map_or(pool_cores / 3, |percent| pool_cores.saturating_mul(percent.into()) / 100)
    }

    /// Three quarters of the share. While other markets have room, the Kubernetes policy fills a market only this far,
    /// so that the market stays within its share when the pool shrinks.
    pub fn target(&self, offering: OfferingIx) -> Cores {
        self.share(offering) - self.share(offering) / 4
    }

    /// How many more machines of the offering fit before its market has more than `limit` cores. An empty market always
    /// has room for one [small](SMALL_MACHINE_CORES) machine. `u64::MAX` if the market has no limit.
    pub fn machines_allowed(&self, offering: OfferingIx, limit: Cores) -> u64 {
        if !self.has_limit(offering) {
            return u64::MAX;
        }

        let free = self.effective_limit(offering, limit).saturating_sub(self.market_cores(offering));
        u64::try_from(free / self.machine_cores(offering)).unwrap_or(u64::MAX)
    }

    /// Whether the offering's market has more cores than its share.
    pub fn is_above_share(&self, offering: OfferingIx) -> bool {
        self.cores_above(offering, self.share(offering)) > 0
    }

    /// Whether the offering's market has more cores than its target.
    pub fn is_above_target(&self, offering: OfferingIx) -> bool {
        self.cores_above(offering, self.target(offering)) > 0
    }

    /// The total number of cores by which markets exceed their shares.
    pub fn excess_cores(&self) -> Cores {
        self.cores_by_market
            .keys()
            .map(|&market| self.cores_above(market, self.share(market)))
            .fold(0, Cores::saturating_add)
    }

    fn cores_above(&self, offering: OfferingIx, limit: Cores) -> Cores {
        self.market_cores(offering).saturating_sub(self.effective_limit(offering, limit))
    }

    /// Raises `limit` to the cores of one machine, if the offering's machines are [small](SMALL_MACHINE_CORES).
    fn effective_limit(&self, offering: OfferingIx, limit: Cores) -> Cores {
        let machine_cores = self.machine_cores(offering);
        if machine_cores <= to_cores(SMALL_MACHINE_CORES) { limit.max(machine_cores) } else { limit }
    }
}

fn to_cores(cpus: Quantity) -> Cores {
    cpus.as_ten_thousandths().max(0).unsigned_abs()
}
