//! Spreads new nodes over [spot markets](crate::markets), so that one interruption cannot take most of a pool. A market
//! is one instance type in one zone. Its *share* is the part of the pool's cores that it may have, by default a third.
//! Its *target* is three quarters of that, so that it stays within its share when the pool shrinks.
//!
//! The cheapest plan shows how many cores the pool will have, and so what each market's target is. If that plan exceeds
//! a target, the pods are packed again with a cap on each market. The caps rise for as long as pods are left over.
//!
//! For example, the cheapest plan has 12 equal nodes in one of three markets. Each market is capped at its target of
//! 3 nodes, and then at 4.

use super::pending::PendingGroup;
use super::template_nodes::TemplateNodes;
use crate::kubernetes::simulation::Simulation;
use crate::markets::{Cores, SpotMarkets};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// How often the caps are raised. Their excess over a market's share doubles each time, so this is enough for any pool.
const ROUNDS_MAX: usize = 32;

/// How often the size of the pool is estimated. The cheapest plan may have far more cores than its pods need, and the
/// diversified plan then gives a better estimate.
const ESTIMATES_MAX: usize = 2;

/// Adds machines for `groups`, spread over spot markets. `add_cheapest` must add the cheapest machines that the
/// simulation's limits allow, and place the pods. It may be called several times.
///
/// The cheapest machines are kept as they are if they exceed no market's target. They are also kept if spreading would
/// leave more pods pending, or use up too much of a pool's maximum.
pub(super) fn diversify<'a>(
    sim: &mut Simulation<'a>,
    templates: &mut TemplateNodes,
    groups: &mut [PendingGroup],
    add_cheapest: impl Fn(&mut Simulation<'a>, &mut TemplateNodes, &mut [PendingGroup]),
) {
    if sim.input.markets.is_empty() {
        add_cheapest(sim, templates, groups);
        return;
    }

    let checkpoint = sim.checkpoint();
    let initial_groups = groups.to_vec();
    add_cheapest(sim, templates, groups);
    let mut cheapest = CheapestPlan::new(sim, checkpoint.new_machine_count, groups);
    if !cheapest.machines.keys().any(|&offering| cheapest.markets.is_above_target(offering)) {
        return;
    }

    for _ in 0..ESTIMATES_MAX {
        sim.revert(&checkpoint);
        groups.clone_from_slice(&initial_groups);
        let places_all = cheapest.repack_with_caps(sim, templates, groups, &add_cheapest);

        // Diversity must not leave pods pending, now or later. If it would, return to the cheapest plan.
        if !places_all || cheapest.repacking_exhausts_maximum(sim, checkpoint.new_machine_count) {
            sim.revert(&checkpoint);
            groups.clone_from_slice(&initial_groups);
            add_cheapest(sim, templates, groups);
            return;
        }

        // If the pool turned out smaller than estimated, the caps were too high, so try again with its new size.
        let markets = sim.markets();
        let were_targets_within_share = cheapest
            .machines
            .keys()
            .all(|&offering| cheapest.markets.target(offering) <= markets.share(offering));
        if were_targets_within_share {
            return;
        }
        cheapest.markets = markets;
    }
}

/// The outcome of packing without any cap on a market.
struct CheapestPlan {
    /// The number of new machines of each offering (kind of machine of a pool).
    machines: BTreeMap<OfferingIx, u64>,
    /// The markets with the estimated final size of each pool, from which the targets follow.
    markets: SpotMarkets,
    /// The number of unplaced pods of each group.
    unplaced: Vec<u64>,
}

impl CheapestPlan {
    /// Records the plan that the simulation holds. `first_new` is the index of its first machine in
    /// [`Simulation::new_machines`].
    fn new(sim: &Simulation<'_>, first_new: usize, groups: &[PendingGroup]) -> Self {
        let unplaced = groups.iter().map(PendingGroup::unplaced_count).collect();
        Self { machines: sim.count_new_machines_from(first_new), markets: sim.markets(), unplaced }
    }

    /// Packs the pods under rising caps. Returns whether each group has as many pods placed as in the cheapest plan.
    fn repack_with_caps<'a>(
        &self,
        sim: &mut Simulation<'a>,
        templates: &mut TemplateNodes,
        groups: &mut [PendingGroup],
        add_cheapest: impl Fn(&mut Simulation<'a>, &mut TemplateNodes, &mut [PendingGroup]),
    ) -> bool {
        let first_new = sim.new_machines.len();
        let gaps = self
            .machines
            .keys()
            .map(|&offering| self.markets.share(offering) - self.markets.target(offering));
        let gap_to_share = gaps.max().unwrap_or(0);

        // Each market is capped at its target plus this many cores.
        let mut extra_cores = 0;
        for _ in 0..ROUNDS_MAX {
            let original_maximums = self.apply_caps(sim, first_new, extra_cores);
            add_cheapest(sim, templates, groups);
            for (offering, max) in OfferingIx::enumerate(original_maximums) {
                sim.limits.set_max(offering, max);
            }
            if self.groups_left_over(groups).next().is_none() {
                return true;
            }

            // Raise the caps to the full share first, and then double their excess over it, but always by enough for
            // one more machine. For example, with a target of 12 cores, a share of 16 and machines of 4 cores, the caps
            // are 12, 16, 20, 24 and 32.
            let Some(needed) = self.next_useful_extra_cores(sim, templates, groups, extra_cores) else {
                break;
            };
            let excess_over_share = extra_cores.saturating_sub(gap_to_share);
            let doubled = gap_to_share.saturating_add(excess_over_share.saturating_mul(2));
            extra_cores = needed.max(doubled);
        }
        false
    }

    /// Whether the additional machines of the repacked plan take more than half of the machines that the pool's maximum
    /// would otherwise leave for later pods.
    ///
    /// For example, a pool has a maximum of 10, and the cheapest plan brings it to 4 machines, which leaves 6. The
    /// repacked plan may add 3 more. With 4 more, only 2 would remain.
    fn repacking_exhausts_maximum(&self, sim: &Simulation<'_>, first_new: usize) -> bool {
        let additional =
            ((sim.new_machines.len() - first_new) as u64).saturating_sub(self.machines.values().sum());
        self.machines.keys().any(|&offering| {
            let is_limited_spot_market = self.markets.has_limit(offering);
            is_limited_spot_market && additional > sim.limits.remaining_in_pool(offering)
        })
    }

    /// Caps every offering in the simulation's limits, and returns the original maximums by offering. A spot market may
    /// grow to its target plus `extra_cores`.
    fn apply_caps(&self, sim: &mut Simulation<'_>, first_new: usize, extra_cores: Cores) -> Vec<u64> {
        let markets = sim.markets();
        let added_so_far = sim.count_new_machines_from(first_new);

        let mut original_maximums = Vec::new();
        for offering in sim.input.offering_indices() {
            let allowed = if self.is_alternative_market(sim, offering) {
                markets.machines_allowed(offering, self.markets.target(offering).saturating_add(extra_cores))
            } else {
                // Other offerings, such as on-demand ones, get no more machines than in the cheapest plan.
                let in_cheapest_plan = self.machines.get(&offering).copied().unwrap_or(0);
                in_cheapest_plan.saturating_sub(added_so_far.get(&offering).copied().unwrap_or(0))
            };
            original_maximums.push(sim.limits.cap(offering, allowed));
        }
        original_maximums
    }

    /// Whether the offering is a launchable spot market that may take over machines of the cheapest plan: it is in the
    /// same pool as one of that plan's markets, and not far more expensive per core.
    fn is_alternative_market(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        self.machines.keys().any(|&planned| self.markets.may_spread(planned, offering))
            && sim.can_launch(offering)
    }

    /// The groups that have more unplaced pods than in the cheapest plan.
    fn groups_left_over<'g>(&self, groups: &'g [PendingGroup]) -> impl Iterator<Item = &'g PendingGroup> {
        groups
            .iter()
            .zip(&self.unplaced)
            .filter(|(group, unplaced)| group.unplaced_count() > **unplaced)
            .map(|(group, _)| group)
    }

    /// The smallest value above `extra_cores` that allows another machine for a pod that is left over. `None` if
    /// raising the caps cannot help.
    fn next_useful_extra_cores(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        groups: &[PendingGroup],
        extra_cores: Cores,
    ) -> Option<Cores> {
        let markets = sim.markets();
        let mut smallest = None;
        for group in self.groups_left_over(groups) {
            for offering in templates.fitting_offerings(sim, group.spec).iter() {
                if !self.is_alternative_market(sim, offering) {
                    continue;
                }
                let with_another_machine =
                    markets.market_cores(offering).saturating_add(markets.machine_cores(offering));
                let needed = with_another_machine.saturating_sub(self.markets.target(offering));
                if needed > extra_cores && smallest.is_none_or(|smallest| needed < smallest) {
                    smallest = Some(needed);
                }
            }
        }
        smallest
    }
}
