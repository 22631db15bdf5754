//! A [`Plan`] is one possible placement of all demand: what it launches, which machines it needs, what stays pending
//! and what it costs. The policy builds several plans, and [`best_plan`](super::best_plan) compares them. An *offering*
//! is a kind of machine that can be launched, and a *gang* is a placement group.

use super::cluster::{MachineGroup, SimulatedCluster};
use super::context::Context;
use super::demand::DemandId;
use super::fit::PendingRequest;
use super::launch_cost::LaunchCost;
use super::retained_fleet::RetainedFleet;
use super::usage::Usage;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// What a plan needs an existing machine for. If there are several needs, the greatest counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NeededBy {
    Nothing,
    /// Spare capacity that is kept free.
    Headroom,
    /// A `request_resources` call.
    ExplicitRequest,
    /// A pending task or placement group.
    Demand,
}

impl NeededBy {
    /// The need of a machine that holds demand of this kind. A minimum needs no particular machine.
    pub(super) const fn from_cause(cause: LaunchCause) -> Self {
        match cause {
            LaunchCause::Min => Self::Nothing,
            LaunchCause::ExplicitRequest => Self::ExplicitRequest,
            _ => Self::Demand,
        }
    }
}

/// One placement of all demand, with the launches that it takes.
#[derive(Clone)]
pub(super) struct Plan {
    /// The machines that the plan starts from.
    pub(super) fleet: Rc<RetainedFleet>,
    /// The number of new machines, by offering and cause.
    pub(super) launches: BTreeMap<(OfferingIx, LaunchCause), u64>,
    /// The new machines for tasks and placement groups, from which the cost is reported to the user.
    pub(super) launch_cost: LaunchCost,
    /// For each machine of the input, what the plan needs it for.
    pub(super) needed_by: Vec<NeededBy>,
    /// The demand that stays pending: the requests of its first alternative, with the counts that were not placed. Only
    /// a placement group has several alternatives, which are lists of bundles.
    pub(super) unplaced: BTreeMap<DemandId, Vec<PendingRequest>>,
    /// The placement groups (gangs) that wait until a provider launches an offering that it refused before.
    pub(super) gangs_awaiting_probe: Vec<usize>,
    /// The other machines of `gangs_awaiting_probe`, by offering. They are part of `launches`, but are not
    /// requested yet.
    pub(super) withheld_launches: BTreeMap<OfferingIx, u64>,
    /// How many label selectors were skipped in favour of a later one, summed over all placed requests.
    pub(super) skipped_selectors: u64,
    /// The number of new machines that [waste a custom resource](Context::wastes_custom_resource).
    pub(super) machines_wasting_custom: u64,
    /// The cost of the new machines that [waste accelerators](Context::wastes_accelerators).
    pub(super) wasted_accelerator_cost: u128,
    /// For each PACK group with accelerators, the number of new nodes that it uses. Existing nodes do not count,
    /// because Ray decides where the bundles run on those.
    pub(super) pack_group_nodes: BTreeMap<usize, u64>,
    /// The total price of `launches`, as of the last [`Self::update_totals`].
    pub(super) price: u128,
    /// The total [size](Context::sizes) of `launches`, which decides between plans of equal price.
    pub(super) size: i128,
    /// The capacity and the limits that remain.
    pub(super) cluster: SimulatedCluster,
}

impl Plan {
    /// A plan that launches only the machines for minimums, and has placed nothing yet.
    pub(super) fn new(ctx: &Context<'_>, fleet: &Rc<RetainedFleet>, groups: Vec<MachineGroup>) -> Self {
        Self {
            fleet: Rc::clone(fleet),
            launches: fleet
                .minimum_launches
                .iter()
                .map(|&(offering, count)| ((offering, LaunchCause::Min), count))
                .collect(),
            needed_by: alloc::vec![NeededBy::Nothing; ctx.input.machines.len()],
            unplaced: BTreeMap::new(),
            gangs_awaiting_probe: Vec::new(),
            withheld_launches: BTreeMap::new(),
            launch_cost: LaunchCost::new(fleet),
            skipped_selectors: 0,
            machines_wasting_custom: 0,
            wasted_accelerator_cost: 0,
            pack_group_nodes: BTreeMap::new(),
            price: 0,
            size: 0,
            cluster: SimulatedCluster { groups, limits: fleet.limits.clone() },
        }
    }

    /// Records the custom resources and accelerators that stay unused on `count` new machines with this usage.
    pub(super) fn record_waste(&mut self, ctx: &Context<'_>, offering: OfferingIx, count: u64, usage: Usage) {
        if ctx.wastes_custom_resource(offering, usage.resource_mask, usage.fits_without_waste) {
            self.machines_wasting_custom += count;
        }
        if ctx.wastes_accelerators(offering, usage.resource_mask) {
            // Waste must count even on an offering whose price is zero.
            let cost = u128::from(ctx.cost(offering).max(1)) * u128::from(count);
            self.wasted_accelerator_cost = self.wasted_accelerator_cost.saturating_add(cost);
        }
    }

    /// Recomputes `price` and `size` from `launches`.
    pub(super) fn update_totals(&mut self, ctx: &Context<'_>) {
        self.price = 0;
        self.size = 0;
        for (&(offering, _), &count) in &self.launches {
            self.price = self.price.saturating_add(u128::from(ctx.prices[offering]) * u128::from(count));
            self.size = self.size.saturating_add(ctx.sizes[offering].saturating_mul(i128::from(count)));
        }
    }

    /// The number of new machines of each offering, whatever their cause.
    pub(super) fn launches_per_offering(&self, ctx: &Context<'_>) -> Vec<u64> {
        let mut counts = alloc::vec![0; ctx.templates.len()];
        for (&(offering, _), count) in &self.launches {
            counts[offering] += count;
        }
        counts
    }

    /// How many new machines are a last resort: they wait for a terminating machine to free its room under a maximum,
    /// or their offering is sold out or failed recently. Launches for minimums do not count.
    pub(super) fn last_resort_launches(&self) -> u64 {
        let Some(mut preferred) = self.fleet.limits.without_last_resort() else { return 0 };

        let mut total: u64 = 0;
        for (&(offering, cause), &count) in &self.launches {
            if cause != LaunchCause::Min {
                total = total.saturating_add(count - preferred.reserve_up_to(offering, count));
            }
        }
        total
    }

    pub(super) fn is_unplaced(&self, demand: DemandId) -> bool {
        self.unplaced.contains_key(&demand)
    }

    /// The number of machines that each unmet minimum is short of, followed by the number of pending requests of
    /// each unplaced demand. A gang counts as one request.
    pub(super) fn shortfalls(&self) -> impl Iterator<Item = (DemandId, u64)> {
        let minimums = self
            .fleet
            .unmet_minimums
            .iter()
            .map(|(offering, &count)| (DemandId { cause: LaunchCause::Min, index: offering.0 }, count));
        let demands = self.unplaced.iter().map(|(&demand, requests)| match demand.cause {
            LaunchCause::Gang => (demand, 1),
            _ => (demand, requests.iter().map(|pending| pending.count).fold(0, u64::saturating_add)),
        });
        minimums.chain(demands)
    }

    /// The sum of all [`Self::shortfalls`].
    pub(super) fn total_shortfall(&self) -> u64 {
        self.shortfalls().map(|(_, count)| count).fold(0, u64::saturating_add)
    }

    /// Whether this plan places at least as much of every demand and minimum as `other`.
    pub(super) fn places_all_of(&self, other: &Self) -> bool {
        let allowed: BTreeMap<DemandId, u64> = other.shortfalls().collect();
        self.shortfalls().all(|(demand, count)| allowed.get(&demand).is_some_and(|&max| count <= max))
    }

    /// The requests of the first alternative of every demand, with the counts that the plan has placed.
    pub(super) fn placed_requests(&self, ctx: &Context<'_>) -> Vec<PendingRequest> {
        let mut placed = Vec::new();
        for (demand, alternatives) in &ctx.demands {
            let unplaced = self.unplaced.get(demand);
            for (position, pending) in alternatives[0].iter().enumerate() {
                let unplaced_count = unplaced.map_or(0, |requests| requests[position].count);
                placed.push(PendingRequest { count: pending.count - unplaced_count, ..*pending });
            }
        }
        placed
    }
}
