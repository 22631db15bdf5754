//! Spreads new nodes over [spot markets](crate::markets). The cheapest plan shows how many cores the pool will have.
//! If it overfills a market, the pods are packed again with a cap on each one. The caps rise while pods are left over.
//!
//! For example, the cheapest plan has 12 equal nodes in one of three markets. Each market is capped at its target of
//! 3 nodes, and then at 4.

use super::pending::PendingGroup;
use super::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use crate::markets::{Cores, Markets};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The caps rise twice as far beyond the share each time, so this is enough for any pool.
const ROUNDS_MAX: usize = 32;

/// The cheapest plan may have far more cores than its pods need. The spread one then gives a better estimate.
const ESTIMATES_MAX: usize = 2;

/// `open` opens the cheapest machines that the supply allows.
pub(super) fn spread<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    pending: &mut [PendingGroup],
    open: impl Fn(&mut Simulation<'a>, &mut Probes, &mut [PendingGroup]),
) {
    if sim.problem.markets.is_empty() {
        return open(sim, probes, pending);
    }

    let (start, all) = (sim.mark(), pending.to_vec());
    open(sim, probes, pending);
    let mut cheapest = Cheapest::of(sim, start.opened, pending);
    if !cheapest.machines.keys().any(|&offering| cheapest.markets.is_above_target(offering)) {
        return;
    }

    let start_over = |sim: &mut Simulation<'a>, pending: &mut [PendingGroup]| {
        sim.back_to(&start);
        pending.clone_from_slice(&all);
    };
    for _ in 0..ESTIMATES_MAX {
        start_over(sim, pending);
        if !cheapest.repack(sim, probes, pending, &open) || cheapest.saves_scarce_places(sim, start.opened) {
            // No pod stays pending for the sake of a share.
            start_over(sim, pending);
            return open(sim, probes, pending);
        }

        let markets = sim.markets();
        let had_a_valid_cap =
            |&offering: &OfferingIx| cheapest.markets.target(offering) <= markets.share(offering);
        if cheapest.machines.keys().all(had_a_valid_cap) {
            return;
        }
        cheapest.markets = markets;
    }
}

/// The plan without any share.
struct Cheapest {
    machines: BTreeMap<OfferingIx, u64>,
    markets: Markets,
    /// How many pods of each group have no place.
    left: Vec<u64>,
}

impl Cheapest {
    fn of(sim: &Simulation<'_>, first: usize, pending: &[PendingGroup]) -> Self {
        let left = pending.iter().map(PendingGroup::left).collect();
        Self { machines: sim.opened_since(first), markets: sim.markets(), left }
    }

    /// Packs the pods within ever higher caps. Returns whether as many have a place as in this plan.
    fn repack<'a>(
        &self,
        sim: &mut Simulation<'a>,
        probes: &mut Probes,
        pending: &mut [PendingGroup],
        open: impl Fn(&mut Simulation<'a>, &mut Probes, &mut [PendingGroup]),
    ) -> bool {
        let (first, mut rise) = (sim.opened.len(), 0);
        let up_to_the_share =
            |&offering: &OfferingIx| self.markets.share(offering) - self.markets.target(offering);
        let margin = self.machines.keys().map(up_to_the_share).max().unwrap_or(0);

        for _ in 0..ROUNDS_MAX {
            let maximums = self.cap(sim, first, rise);
            open(sim, probes, pending);
            OfferingIx::enumerate(maximums).for_each(|(offering, max)| sim.supply.uncap(offering, max));
            if self.left_over(pending).next().is_none() {
                return true;
            }

            let Some(next) = self.next_rise(sim, probes, pending, rise) else { break };
            rise = next.max(margin.saturating_add(rise.saturating_sub(margin).saturating_mul(2)));
        }
        false
    }

    /// Whether the further machines of the spread plan take most of the places that this one leaves to later pods.
    fn saves_scarce_places(&self, sim: &Simulation<'_>, first: usize) -> bool {
        let further = ((sim.opened.len() - first) as u64).saturating_sub(self.machines.values().sum());
        let mut spot = self.machines.keys().filter(|&&offering| self.markets.has_limit(offering));
        spot.any(|&offering| further > sim.supply.left_in_pool(offering))
    }

    /// Caps each offering, and returns the former maximums. Only spot markets may get more than this plan gave them.
    fn cap(&self, sim: &mut Simulation<'_>, first: usize, rise: Cores) -> Vec<u64> {
        let (markets, opened) = (sim.markets(), sim.opened_since(first));

        let mut maximums = Vec::new();
        for offering in sim.problem.each_offering() {
            let [planned, has] =
                [&self.machines, &opened].map(|all| all.get(&offering).copied().unwrap_or(0));
            let more = if self.may_grow(sim, offering) {
                markets.room(offering, self.markets.target(offering).saturating_add(rise))
            } else {
                planned.saturating_sub(has)
            };
            maximums.push(sim.supply.cap(offering, more));
        }
        maximums
    }

    fn may_grow(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        self.machines.keys().any(|&planned| self.markets.may_spread(planned, offering))
            && sim.can_launch(offering)
    }

    /// The groups of which this plan has placed more pods.
    fn left_over<'p>(&self, pending: &'p [PendingGroup]) -> impl Iterator<Item = &'p PendingGroup> {
        pending.iter().zip(&self.left).filter(|(group, left)| group.left() > **left).map(|(group, _)| group)
    }

    /// The smallest further rise that allows a machine for a pod that is left over.
    fn next_rise(
        &self,
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        pending: &[PendingGroup],
        rise: Cores,
    ) -> Option<Cores> {
        let markets = sim.markets();
        let needed = |offering: OfferingIx| {
            markets
                .used(offering)
                .saturating_add(markets.size(offering))
                .saturating_sub(self.markets.target(offering))
        };

        let holding: Vec<_> = self.left_over(pending).map(|group| probes.holds(sim, group.spec)).collect();
        let useful =
            holding.iter().flat_map(|all| all.iter()).filter(|&offering| self.may_grow(sim, offering));
        useful.map(needed).filter(|&needed| needed > rise).min()
    }
}
