//! What a replacement does to the [spot markets](crate::markets).

use crate::kubernetes::problem::Change;
use crate::kubernetes::simulation::Simulation;
use crate::markets::{self, Cores, Markets};
use ostler_model::OfferingIx;

impl Change {
    pub(super) fn markets_after(&self, sim: &Simulation<'_>) -> Markets {
        let mut markets = sim.markets();
        let counted = self.remove.iter().filter(|&&machine| sim.stays(machine));
        for offering in counted.filter_map(|&machine| sim.machine(machine).offering) {
            markets.remove(offering, 1);
        }
        for &(offering, count) in &self.add {
            markets.add(offering, count);
        }
        markets
    }

    /// Whether it moves spot nodes to a market that ends up above its share, and larger than the ones they came from.
    pub(super) fn gathers_spot_nodes(&self, sim: &Simulation<'_>) -> bool {
        let (before, after) = (sim.markets(), self.markets_after(sim));
        let from = self.old_offerings(sim).filter(|&old| before.has_limit(old));
        let Some(largest) = from.map(|old| before.used(old)).max() else { return false };

        self.add.iter().any(|&(new, _)| after.is_above_share(new) && after.used(new) > largest)
    }

    /// Whether it only exchanges spot types within the price ceiling, and saves less than this percentage of the cores.
    /// The cloud may have chosen the old types because they are safer, and could choose them again.
    pub(super) fn only_follows_spot_prices(&self, sim: &Simulation<'_>, percent: u32) -> bool {
        let markets = &sim.problem.markets;
        let new = self.add.iter().map(|&(offering, _)| offering);
        if !self.old_offerings(sim).chain(new).all(|offering| markets.has_limit(offering)) {
            return false;
        }

        let before: Cores = self.old_offerings(sim).map(|old| markets.size(old)).sum();
        let after: Cores = self.add.iter().map(|&(new, count)| markets.size(new) * Cores::from(count)).sum();
        after * 100 > before * Cores::from(100 - percent)
            && self.price(sim) <= markets::ceiling(sim.problem.price_of(&self.add))
    }

    fn old_offerings(&self, sim: &Simulation<'_>) -> impl Iterator<Item = OfferingIx> {
        self.remove.iter().filter_map(|&machine| sim.machine(machine).offering)
    }
}
