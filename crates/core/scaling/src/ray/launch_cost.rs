//! Tracks what a plan launches for tasks and placement groups, to report its cost as a [`Quote`]. The quote includes a
//! lower bound on the cost of any machines that hold the same requests, which the bin packer proves.

use super::cluster::SimulatedCluster;
use super::context::Context;
use super::fit::{Load, RequestBatch};
use super::pack::{Dimensions, REQUESTS_PER_ROUND_MAX, SEARCH_BUDGET};
use super::placement::Placement;
use super::retained_fleet::RetainedFleet;
use crate::binpack;
use crate::quote::Quote;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price};

/// The new machines of a plan that are for tasks and placement groups, and the requests on them.
///
/// A plan may be built as if no machine were starting, and have its launches replaced by starting machines afterwards.
/// Those machines are still included here.
#[derive(Clone)]
pub(super) struct LaunchCost {
    /// The machines and launch limits that the plan started from. The limits also apply to the lower bound.
    fleet: Rc<RetainedFleet>,
    machine_count: u64,
    /// The hourly price of the machines together.
    price: Price,
    /// By request index, how many requests are known to be on the machines.
    request_counts: BTreeMap<usize, u64>,
}

/// Whether a launch is for tasks or placement groups, and not for a minimum, `request_resources` or headroom.
pub(super) const fn is_for_work(cause: LaunchCause) -> bool {
    matches!(cause, LaunchCause::Demand | LaunchCause::Gang)
}

impl LaunchCost {
    pub(super) fn new(fleet: &Rc<RetainedFleet>) -> Self {
        Self {
            fleet: Rc::clone(fleet),
            machine_count: 0,
            price: Price::ZERO,
            request_counts: BTreeMap::new(),
        }
    }

    /// Counts new machines, if they are [for work](is_for_work). `offering` is their kind of machine.
    pub(super) fn add_machines(
        &mut self,
        ctx: &Context<'_>,
        cause: LaunchCause,
        offering: OfferingIx,
        count: u64,
    ) {
        if is_for_work(cause) {
            self.machine_count = self.machine_count.saturating_add(count);
            self.price += Price(ctx.prices[offering]).times(count);
        }
    }

    /// Counts requests on machines that are launched for `cause`, if those are [for work](is_for_work). The count is
    /// capped at what the bin packer accepts, which can only lower the bound.
    pub(super) fn add_requests(&mut self, cause: LaunchCause, request: usize, count: u64) {
        if is_for_work(cause) {
            let total = self.request_counts.entry(request).or_default();
            *total = total.saturating_add(count).min(REQUESTS_PER_ROUND_MAX);
        }
    }

    /// Counts the new machines of a placement, and its requests on those and on machines that were planned earlier.
    /// The placement must not have been applied to `cluster` yet.
    pub(super) fn add_placement(
        &mut self,
        ctx: &Context<'_>,
        cluster: &SimulatedCluster,
        batch: &RequestBatch,
        placement: &Placement,
    ) {
        for assignment in &placement.on_groups {
            if let Some(cause) = cluster.groups[assignment.target].launch_cause {
                self.add_load(cause, batch, &assignment.load, assignment.count);
            }
        }
        for launch in &placement.on_new {
            let cause = launch.launch_cause(batch);
            self.add_machines(ctx, cause, launch.target, launch.count);
            self.add_load(cause, batch, &launch.load, launch.count);
        }
    }

    fn add_load(&mut self, cause: LaunchCause, batch: &RequestBatch, load: &Load, machines: u64) {
        for &(position, count) in load {
            self.add_requests(cause, batch.pending[position].request, count.saturating_mul(machines));
        }
    }

    /// The cost of the machines, with a lower bound. The bound ignores preferences and placement strategies, which
    /// can only make it lower.
    pub(super) fn quote(&self, ctx: &Context<'_>) -> Quote {
        let dimensions = Dimensions::new(ctx, self.request_counts.keys().copied());
        let groups: Vec<binpack::RequestGroup> = self
            .request_counts
            .iter()
            .map(|(&request, &count)| binpack::RequestGroup {
                request: dimensions.scale_request(&ctx.requests.all[request].amounts),
                count,
                allowed_types: ctx
                    .offerings()
                    .filter(|&offering| {
                        ctx.selector_rank(request, ctx.templates[offering].label_class).is_some()
                    })
                    .collect(),
            })
            .collect();
        let machine_types: Vec<binpack::MachineType> = ctx
            .offerings()
            .map(|offering| binpack::MachineType {
                capacity: dimensions.scale_capacity(&ctx.templates[offering].total),
                price: ctx.prices[offering],
                max_new: self.fleet.limits.remaining_in_offering(offering),
                ..binpack::MachineType::default()
            })
            .collect();
        let packing_input = binpack::PackingInput {
            groups: &groups,
            machine_types: &machine_types,
            limits: &self.fleet.limits,
            objective: binpack::Objective::Cost,
            search_time: Some(SEARCH_BUDGET),
        };

        // The proof starts from a packing that holds every request. If a quick packing does not, there is no bound.
        let mut quote =
            Quote { machines: self.machine_count, cost: self.price, lower_bound: Price::ZERO, caveat: None };
        let quick_packing =
            binpack::pack(&binpack::PackingInput { search_time: Some(Millis(0)), ..packing_input });
        if quick_packing.unplaced_count() == 0 {
            let (proven, _dual_prices) = binpack::quote(&packing_input, quick_packing.batches);
            quote.lower_bound = proven.lower_bound;
            quote.caveat = proven.caveat;
        }
        quote
    }
}
