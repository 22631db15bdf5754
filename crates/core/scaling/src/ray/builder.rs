//! Builds one [`Plan`] with one [`Heuristic`].
//!
//! `request_resources` calls are placed first, on the total capacity of the machines. Placement groups (gangs) and
//! tasks follow on the free capacity, in an order that depends on the heuristic. Each step may launch machines, whose
//! spare room the later steps can use.
//!
//! A *batch* is a list of requests that are placed together, and a [`MachineGroup`] is a number of identical machines.
//! The *fleet* is the machines that are running or starting, and are not being removed.

use super::cluster::{CapacityView, MachineGroup, Origin, group_machines};
use super::context::Context;
use super::fit::{PendingRequest, RequestBatch};
use super::gang;
use super::placement::{Placement, place_batch};
use super::plan::Plan;
use super::retained_fleet::RetainedFleet;
use super::usage::Usage;
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Strategy};

/// How many steps the backtracking searches for single batches may take together, while one plan is built.
const SEARCH_STEPS_PER_PLAN: u32 = 20_000;

/// How a plan chooses new machines, and in which order it places demand. Existing machines are always chosen by score.
/// The score is Ray's measure of how well a machine suits the requests that fit on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Heuristic {
    /// Chooses new machines one at a time by score, and then replaces them with cheaper ones that hold the same load.
    Score,
    /// Chooses all new machines together, for the lowest price.
    BinPacking,
    /// Like `Score`, but gangs with this strategy come first. Otherwise another gang may use part of the only machine
    /// that can hold them.
    GangsFirst(Strategy),
    /// Like `Score`, but tasks come before gangs. Otherwise a gang may use part of a starting machine that was launched
    /// for a task which needs all of it.
    TasksFirst,
}

impl Heuristic {
    /// The heuristics other than `Score` that can give a different plan for this input.
    pub(super) fn alternatives(ctx: &Context<'_>) -> Vec<Self> {
        let gangs = &ctx.input.gangs;
        let mut heuristics = vec![Self::BinPacking];

        // Putting a strategy first changes the order only if some gangs have it and some do not.
        for strategy in [Strategy::StrictPack, Strategy::Pack] {
            let count = gangs.iter().filter(|gang| gang.strategy == strategy).count();
            if count > 0 && count < gangs.len() {
                heuristics.push(Self::GangsFirst(strategy));
            }
        }

        let has_starting = ctx.input.machines.iter().any(|machine| machine.stage.is_starting());
        if has_starting && !gangs.is_empty() && !ctx.input.tasks.is_empty() {
            heuristics.push(Self::TasksFirst);
        }
        heuristics
    }
}

/// Places all demand with one heuristic. `groups` are the machines of `fleet`, with their free capacity.
pub(super) fn build_plan(
    ctx: &Context<'_>,
    heuristic: Heuristic,
    fleet: &Rc<RetainedFleet>,
    groups: &[MachineGroup],
) -> Plan {
    let mut builder = PlanBuilder::new(ctx, heuristic, fleet, groups);
    builder.place_explicit_requests();
    match heuristic {
        Heuristic::BinPacking => {
            gang::place_gangs(&mut builder, |gang| needs_separate_placement(ctx, gang));
            // If a provider has refused launches (a shortage), gangs must be placed one by one, because only that code
            // takes the refusals into account.
            if ctx.has_gangs_during_shortage() || !builder.try_place_gangs_with_tasks() {
                gang::place_gangs(&mut builder, |gang| !needs_separate_placement(ctx, gang));
                builder.place_tasks();
            }
        }
        Heuristic::TasksFirst => {
            builder.place_tasks();
            gang::place_gangs(&mut builder, |_| true);
        }
        Heuristic::Score | Heuristic::GangsFirst(_) => {
            let comes_first =
                |gang: usize| heuristic == Heuristic::GangsFirst(ctx.input.gangs[gang].strategy);
            gang::place_gangs(&mut builder, comes_first);
            gang::place_gangs(&mut builder, |gang| !comes_first(gang));
            builder.place_tasks();
        }
    }
    builder.finish()
}

/// Whether it matters which of the gang's bundles share a node, so that they cannot be bin-packed like tasks.
fn needs_separate_placement(ctx: &Context<'_>, gang: usize) -> bool {
    let ostler_model::Gang { strategy, topology, .. } = &ctx.input.gangs[gang];
    matches!(strategy, Strategy::Spread | Strategy::StrictSpread)
        || topology.is_some()
        || ctx.pack_accelerator_mask(gang) != 0
}

/// The empty machines that are launched to reach the minimum of each offering (kind of machine).
fn minimum_groups(ctx: &Context<'_>, fleet: &RetainedFleet) -> Vec<MachineGroup> {
    fleet
        .minimum_launches
        .iter()
        .map(|&(offering, count)| MachineGroup::from_launch(ctx, offering, count, LaunchCause::Min))
        .collect()
}

/// A plan under construction.
#[derive(Clone)]
pub(super) struct PlanBuilder<'c, 'a> {
    pub(super) ctx: &'c Context<'a>,
    heuristic: Heuristic,
    pub(super) plan: Plan,
}

impl<'c, 'a> PlanBuilder<'c, 'a> {
    /// Starts a plan on `groups` and the machines for minimums, and resets the budget for backtracking searches.
    pub(super) fn new(
        ctx: &'c Context<'a>,
        heuristic: Heuristic,
        fleet: &Rc<RetainedFleet>,
        groups: &[MachineGroup],
    ) -> Self {
        ctx.search_steps_left.set(SEARCH_STEPS_PER_PLAN);
        Self { ctx, heuristic, plan: Plan::new(ctx, fleet, [&minimum_groups(ctx, fleet), groups].concat()) }
    }

    /// Computes a placement without changing the plan. What cannot be placed stays in `batch`. Without `limits`,
    /// nothing is launched.
    pub(super) fn try_place(&self, batch: &mut RequestBatch, limits: Option<&LaunchLimits>) -> Placement {
        place_batch(self.ctx, self.heuristic, &self.plan.cluster, batch, limits)
    }

    /// Adds a placement and its launches to the plan.
    pub(super) fn commit(&mut self, batch: &RequestBatch, placement: &Placement) {
        let plan = &mut self.plan;
        let skipped = placement.skipped_selectors(self.ctx, &plan.cluster, batch);
        plan.skipped_selectors = plan.skipped_selectors.saturating_add(skipped);
        for launch in &placement.on_new {
            *plan.launches.entry((launch.target, launch.launch_cause(batch))).or_default() += launch.count;
        }
        plan.launch_cost.add_placement(self.ctx, &plan.cluster, batch, placement);

        // This must come last, because it reorders the groups that `placement` refers to by index.
        plan.cluster.apply(self.ctx, &mut plan.needed_by, batch, placement);
    }

    /// Places the `request_resources` calls. Each asks for capacity to exist, so it ignores what runs on the machines.
    fn place_explicit_requests(&mut self) {
        let ctx = self.ctx;
        let mut batch = RequestBatch::new(ctx, ctx.requests_of_kind(LaunchCause::ExplicitRequest));
        if batch.is_all_placed() {
            return;
        }

        // Swap in the total capacity for this step only, so that the free capacity is left to tasks and gangs.
        let mut total_capacity = minimum_groups(ctx, &self.plan.fleet);
        total_capacity.extend(group_machines(ctx, &self.plan.fleet.is_retained, CapacityView::Total));
        let free_capacity = core::mem::replace(&mut self.plan.cluster.groups, total_capacity);
        let placement = self.try_place(&mut batch, Some(&self.plan.cluster.limits));
        self.commit(&batch, &placement);
        self.plan.cluster.groups = free_capacity;

        // To tasks and gangs, the new machines are empty. Whether their accelerators and custom resources are wasted
        // depends only on the bundles of the `request_resources` calls.
        for launch in &placement.on_new {
            let group =
                MachineGroup::from_launch(ctx, launch.target, launch.count, LaunchCause::ExplicitRequest);
            self.plan.cluster.groups.push(group);
            let usage = Usage::from_requests(ctx, batch.request_indices(&launch.load));
            self.plan.record_waste(ctx, launch.target, launch.count, usage);
        }
        self.record_unplaced(LaunchCause::ExplicitRequest, &batch.pending);
    }

    /// Attributes leftover requests to the demands of one kind. If several demands have the same request, the last
    /// ones stay pending.
    fn record_unplaced(&mut self, cause: LaunchCause, leftovers: &[PendingRequest]) {
        let mut leftover_counts: BTreeMap<usize, u64> =
            leftovers.iter().map(|pending| (pending.request, pending.count)).collect();
        for (demand, requests) in self.ctx.demands_of_kind(cause).rev() {
            let mut unplaced = requests.to_vec();
            for pending in &mut unplaced {
                let leftover = leftover_counts.entry(pending.request).or_default();
                pending.count = pending.count.min(*leftover);
                *leftover -= pending.count;
            }
            if unplaced.iter().any(|pending| pending.count > 0) {
                self.plan.unplaced.insert(demand, unplaced);
            }
        }
    }

    /// Places as many tasks as possible, and records the others as unplaced.
    fn place_tasks(&mut self) {
        self.place_tasks_and_bundles(Vec::new());
    }

    /// Places the tasks together with `gang_bundles`, and returns whether everything was placed.
    fn place_tasks_and_bundles(&mut self, gang_bundles: Vec<PendingRequest>) -> bool {
        let ctx = self.ctx;

        // When bin packing, requests for custom resources come first. So do those for accelerators, if `conserve_gpu`
        // is on and there are no prices. The other requests then fill the room beside them.
        let needs_special_machine = |pending: &PendingRequest| {
            self.heuristic == Heuristic::BinPacking
                && ctx.requests.all[pending.request].resource_mask & ctx.packed_first_mask != 0
        };
        let (special, ordinary): (Vec<_>, Vec<_>) = gang_bundles
            .into_iter()
            .chain(ctx.requests_of_kind(LaunchCause::Demand))
            .partition(needs_special_machine);

        let mut leftovers = Vec::new();
        for requests in [special, ordinary] {
            if requests.is_empty() {
                continue;
            }
            let mut batch = RequestBatch::new(ctx, requests);
            let placement = self.try_place(&mut batch, Some(&self.plan.cluster.limits));
            self.commit(&batch, &placement);
            leftovers.extend(batch.pending.into_iter().filter(|pending| pending.count > 0));
        }
        self.record_unplaced(LaunchCause::Demand, &leftovers);
        leftovers.is_empty()
    }

    /// Packs the tasks together with the gangs that need no separate placement, which takes the fewest machines. If
    /// anything is left over, returns false and leaves the plan unchanged, because a gang must not be placed in part.
    fn try_place_gangs_with_tasks(&mut self) -> bool {
        let ctx = self.ctx;
        let checkpoint = self.plan.clone();
        let bundles = ctx
            .demands_of_kind(LaunchCause::Gang)
            .filter(|(gang, _)| !needs_separate_placement(ctx, gang.index))
            .flat_map(|(_, bundles)| bundles)
            .copied()
            .collect();

        let is_all_placed = self.place_tasks_and_bundles(bundles);
        if !is_all_placed {
            self.plan = checkpoint;
        }
        is_all_placed
    }

    /// Computes the plan's waste and totals. Only now is it known what each new machine for tasks and gangs holds.
    pub(super) fn finish(mut self) -> Plan {
        let groups = core::mem::take(&mut self.plan.cluster.groups);
        for group in &groups {
            if let Origin::New(offering) = group.origin
                && matches!(group.launch_cause, Some(LaunchCause::Gang | LaunchCause::Demand))
            {
                self.plan.record_waste(self.ctx, offering, group.count, group.usage);
            }
        }
        self.plan.cluster.groups = groups;
        self.plan.update_totals(self.ctx);
        self.plan
    }
}
