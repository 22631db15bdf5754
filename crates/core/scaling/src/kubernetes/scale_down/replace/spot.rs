//! Checks what a replacement does to the [spot markets](crate::markets). A market is one instance type in one zone, and
//! may have only a *share* of its pool's cores, to limit the effect of interruptions. A replacement that saves money
//! must not undo that spread. `has_limit` tells whether an offering (a kind of machine) is in such a market.

use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::Change;
use crate::markets::{self, Cores, SpotMarkets};

impl Change {
    /// The spot markets as they would be after the change.
    pub(super) fn markets_after(&self, sim: &Simulation<'_>) -> SpotMarkets {
        let mut markets = sim.markets();

        // A machine that is draining or already being replaced is not counted in the markets.
        let counted = self.remove.iter().filter(|&&machine| sim.remains(machine));
        for offering in counted.filter_map(|&machine| sim.machine(machine).offering) {
            markets.remove(offering, 1);
        }
        for &(offering, count) in &self.add {
            markets.add(offering, count);
        }
        markets
    }

    /// Whether the change replaces spot nodes with nodes in a market that ends up above its share, and with more cores
    /// than any of the old nodes' markets has now.
    pub(super) fn concentrates_spot_nodes(&self, sim: &Simulation<'_>) -> bool {
        let before = sim.markets();
        let after = self.markets_after(sim);
        let old_spot_offerings = self.old_offerings(sim).filter(|&old| before.has_limit(old));
        let Some(largest_old_market) = old_spot_offerings.map(|old| before.market_cores(old)).max() else {
            return false;
        };

        self.add
            .iter()
            .any(|&(new, _)| after.is_above_share(new) && after.market_cores(new) > largest_old_market)
    }

    /// Whether the change merely trades spot machines for slightly cheaper ones. All of these must hold:
    ///
    /// - Both the old and the new machines are in spot markets.
    /// - The change removes less than `percent` of the cores.
    /// - The old price is within the [price ceiling](markets::price_ceiling) of the new machines.
    ///
    /// Up to that ceiling, a provider may launch another type than the planned one, such as one that is interrupted
    /// less often. So the launch could return the old types again, and save nothing.
    pub(super) fn only_chases_spot_prices(&self, sim: &Simulation<'_>, percent: u32) -> bool {
        let markets = &sim.input.markets;
        let new_offerings = self.add.iter().map(|&(offering, _)| offering);
        if !self.old_offerings(sim).chain(new_offerings).all(|offering| markets.has_limit(offering)) {
            return false;
        }

        let old_cores: Cores = self.old_offerings(sim).map(|old| markets.machine_cores(old)).sum();
        let new_cores: Cores =
            self.add.iter().map(|&(new, count)| markets.machine_cores(new) * Cores::from(count)).sum();
        let keeps_most_cores = new_cores * 100 > old_cores * Cores::from(100 - percent);
        keeps_most_cores && self.old_price(sim) <= markets::price_ceiling(sim.input.total_price(&self.add))
    }
}
