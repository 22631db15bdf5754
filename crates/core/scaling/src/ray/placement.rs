//! Places one batch of requests, without changing the simulated cluster. A batch is a list of pending tasks or bundles,
//! and an *offering* is a kind of machine that can be launched.
//!
//! The requests go to running machines first, then to starting ones, and the rest to new machines. Some room under the
//! limits is a *last resort*, because terminating machines still occupy it or its offering is sold out or failed
//! recently. That room is used only if the rest is not enough. If greedy placement leaves requests over, a backtracking
//! search tries to find another mix of new machines that holds them all.

use super::builder::Heuristic;
use super::cluster::{FillOrder, MachineGroup, SimulatedCluster};
use super::context::Context;
use super::downsize::downsize_all;
use super::fit::{Load, RequestBatch};
use super::greedy::{self, Candidate};
use super::usage::Usage;
use super::{pack, search};
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// A number of identical machines that each receive the same requests.
pub(super) struct Assignment<Target = usize> {
    /// An index into [`SimulatedCluster::groups`], or the offering of new machines.
    pub(super) target: Target,
    /// The number of machines.
    pub(super) count: u64,
    /// The requests that each of the machines receives.
    pub(super) load: Load,
}

impl Assignment<OfferingIx> {
    /// The cause that the launch is reported with. If the machines hold several kinds of demand, `request_resources` or
    /// a placement group takes precedence over tasks, because their machines must be launched all at once.
    pub(super) fn launch_cause(&self, batch: &RequestBatch) -> LaunchCause {
        // `LaunchCause` is ordered by that precedence, and `Demand` stands for tasks.
        batch.causes(&self.load).min().unwrap_or(LaunchCause::Demand)
    }
}

/// Where the requests of a batch would run. [`SimulatedCluster::apply`] makes a placement take effect.
#[derive(Default)]
pub(super) struct Placement {
    /// Assignments to machines that are already in the simulated cluster, in the order in which they were chosen.
    pub(super) on_groups: Vec<Assignment>,
    /// Assignments to machines that have to be launched.
    pub(super) on_new: Vec<Assignment<OfferingIx>>,
}

impl Placement {
    /// The number of machines that receive requests.
    pub(super) fn machine_count(&self) -> u64 {
        let on_groups = self.on_groups.iter().map(|assignment| assignment.count);
        let on_new = self.on_new.iter().map(|launch| launch.count);
        on_groups.chain(on_new).fold(0, u64::saturating_add)
    }

    /// The total [cost](Context::cost) of the new machines.
    pub(super) fn launch_cost(&self, ctx: &Context<'_>) -> u128 {
        self.on_new.iter().map(|launch| u128::from(ctx.cost(launch.target)) * u128::from(launch.count)).sum()
    }

    /// How many label selectors are skipped in favour of a later one, summed over all placed requests.
    pub(super) fn skipped_selectors(
        &self,
        ctx: &Context<'_>,
        cluster: &SimulatedCluster,
        batch: &RequestBatch,
    ) -> u64 {
        let skipped = |label_class: usize, load: &Load, machines: u64| {
            let mut per_machine: u64 = 0;
            for &(position, count) in load {
                let rank = ctx.selector_rank(batch.pending[position].request, label_class).unwrap_or(0);
                per_machine = per_machine.saturating_add(u64::from(rank).saturating_mul(count));
            }
            per_machine.saturating_mul(machines)
        };

        let mut total: u64 = 0;
        for assignment in &self.on_groups {
            let label_class = cluster.groups[assignment.target].spec(ctx).label_class;
            total = total.saturating_add(skipped(label_class, &assignment.load, assignment.count));
        }
        for launch in &self.on_new {
            let label_class = ctx.templates[launch.target].label_class;
            total = total.saturating_add(skipped(label_class, &launch.load, launch.count));
        }
        total
    }
}

/// Places as much of `batch` as possible, and leaves the rest in it. Without `limits`, nothing is launched.
pub(super) fn place_batch(
    ctx: &Context<'_>,
    heuristic: Heuristic,
    cluster: &SimulatedCluster,
    batch: &mut RequestBatch,
    limits: Option<&LaunchLimits>,
) -> Placement {
    let mut placement = Placement { on_groups: place_on_groups(ctx, cluster, batch), on_new: Vec::new() };
    let Some(initial_limits) = limits else { return placement };
    if batch.is_all_placed() {
        return placement;
    }
    let batch_before_launches = batch.clone();
    let mut limits = initial_limits.clone();

    // First launch without the room that is a last resort, then with all the room that is left.
    if let Some(mut preferred) = limits.without_last_resort() {
        placement.on_new = place_on_new_machines(ctx, heuristic, &mut preferred, batch);
        undo_launches_wasting_accelerators(ctx, &mut placement.on_new, batch);
        for launch in &placement.on_new {
            limits.reserve(launch.target, launch.count);
        }
    }
    placement.on_new.extend(place_on_new_machines(ctx, heuristic, &mut limits, batch));

    // The greedy choices may have used up a limit within which another mix of machines holds everything.
    if !batch.is_all_placed()
        && let Some(found) = search::place_all(ctx, &[], &batch_before_launches, initial_limits)
    {
        placement.on_new = found.on_new;
        for pending in &mut batch.pending {
            pending.count = 0;
        }
    }
    placement
}

/// Places requests on the machines of the simulated cluster, one [`FillOrder`] after the other.
///
/// Running machines come first, because Ray starts pending work there at once. The next decision then sees only the
/// rest as pending, and finds that the machines launched for the rest are enough.
fn place_on_groups(
    ctx: &Context<'_>,
    cluster: &SimulatedCluster,
    batch: &mut RequestBatch,
) -> Vec<Assignment> {
    let mut fill_orders: Vec<FillOrder> = cluster.groups.iter().map(|group| group.fill_order).collect();
    fill_orders.sort_unstable();
    fill_orders.dedup();

    let mut assignments = Vec::new();
    for fill_order in fill_orders {
        let candidates = cluster
            .groups
            .iter()
            .enumerate()
            .filter(|(_, group)| group.fill_order == fill_order)
            .map(|(index, group)| Candidate::new(index, group.count))
            .collect();
        assignments.extend(greedy::assign_by_score(ctx, &cluster.groups, candidates, batch, None));
    }
    assignments
}

/// Cancels the launches of machines whose accelerators nothing on them requests, and returns their requests to the
/// batch. For those requests, even a last-resort launch without accelerators is better, and the caller tries that next.
fn undo_launches_wasting_accelerators(
    ctx: &Context<'_>,
    launches: &mut Vec<Assignment<OfferingIx>>,
    batch: &mut RequestBatch,
) {
    for launch in core::mem::take(launches) {
        let usage = Usage::from_requests(ctx, batch.request_indices(&launch.load));
        if ctx.wastes_accelerators(launch.target, usage.resource_mask) {
            for (position, count) in launch.load {
                batch.pending[position].count += count * launch.count;
            }
        } else {
            launches.push(launch);
        }
    }
    batch.refresh(ctx);
}

/// Chooses new machines for as much of `batch` as possible, and reserves them in `limits`.
pub(super) fn place_on_new_machines(
    ctx: &Context<'_>,
    heuristic: Heuristic,
    limits: &mut LaunchLimits,
    batch: &mut RequestBatch,
) -> Vec<Assignment<OfferingIx>> {
    let mut launches = Vec::new();
    // Downsizing can free room under a limit, so repeat until a round launches nothing.
    while !batch.is_all_placed() {
        // The bin packer cannot keep the bundles of a placement group on separate machines.
        let use_bin_packer = heuristic == Heuristic::BinPacking
            && batch.pending.iter().all(|pending| pending.spread_gang.is_none());
        let chosen = if use_bin_packer {
            pack::pack_batch(ctx, limits, batch)
        } else {
            launch_by_score(ctx, limits, batch)
        };
        if chosen.is_empty() {
            break;
        }
        launches.extend(downsize_all(ctx, limits, batch, chosen));
    }
    launches
}

/// Chooses new machines greedily by their score, and reserves them in `limits`.
fn launch_by_score(
    ctx: &Context<'_>,
    limits: &mut LaunchLimits,
    batch: &mut RequestBatch,
) -> Vec<Assignment<OfferingIx>> {
    // There is one group for each offering, so the index of a group is also that of its offering.
    let templates: Vec<MachineGroup> = ctx
        .offerings()
        .map(|offering| MachineGroup::from_launch(ctx, offering, 1, LaunchCause::Demand))
        .collect();

    let mut candidates = Vec::new();
    for offering in ctx.offerings() {
        let allowed = limits.remaining(offering);
        if allowed > 0 {
            candidates.push(Candidate::new(offering.0, allowed));
        }
    }
    greedy::assign_by_score(ctx, &templates, candidates, batch, Some(limits))
}
