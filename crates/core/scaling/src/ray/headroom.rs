//! Keeps free capacity (headroom) in a Ray cluster, so that future tasks can start at once.
//!
//! Headroom is placed like tasks, but after all real demand. [`keep_machines`] first puts it on machines that stay in
//! any case, and then keeps idle machines for it, the cheapest first. [`launch_missing`] launches machines for the
//! rest, within what the limits leave.
//!
//! An *offering* is a kind of machine that a pool can launch. A machine is *retained* if it is running or starting, and
//! is not being removed. A plan's `needed_by` says which kind of demand, if any, keeps each machine.

use super::builder::Heuristic;
use super::cluster::MemberOrder;
use super::consolidate::only_changes_spot_markets;
use super::context::Context;
use super::downsize::better_offering;
use super::explain::why_not_on_offering;
use super::fit::{Load, PendingRequest, RequestBatch, count_fitting, labels_allow};
use super::idle::is_unused_past_timeout;
use super::placement::{Assignment, place_on_new_machines};
use super::plan::{NeededBy, Plan};
use super::types::Unplaced;
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// An idle machine is replaced if another that holds the same headroom costs less than this percentage of its price.
const REPLACEMENT_PRICE_PERCENT: u128 = 75;

/// Headroom that is placed together: one entry that is tied to a pool, or all entries that may be in any pool.
pub(super) struct HeadroomBatch {
    /// The headroom that has not been placed yet.
    requests: RequestBatch,
    /// The index in the input's list of headroom. `None` for the batch that may be in any pool.
    index: Option<usize>,
    /// An offering of the pool that the headroom is tied to. `None` for the batch that may be in any pool.
    offering: Option<OfferingIx>,
}

/// A retained machine that may provide headroom.
struct Host {
    /// The machine's index in the input.
    machine: usize,
    /// An index into [`Context::label_classes`], which says what the machine's labels allow.
    label_class: usize,
    /// The amounts that neither pending work nor earlier headroom uses, by resource index.
    free: Vec<i128>,
    is_starting: bool,
    /// Whether nothing but headroom would keep the machine: it is removable and not busy, no demand needs it, and its
    /// offering is above its minimum.
    is_otherwise_unneeded: bool,
    /// The machine's part of the batch that is being placed. It is recorded only if `is_otherwise_unneeded`.
    load: Load,
}

/// Marks the machines that headroom needs in `plan`, and returns the headroom that is still missing. That includes the
/// headroom on a machine that should be replaced with a much cheaper one.
pub(super) fn keep_machines(ctx: &Context<'_>, plan: &mut Plan) -> Vec<HeadroomBatch> {
    if ctx.input.headroom.is_empty() {
        return Vec::new();
    }
    let mut hosts = find_hosts(ctx, plan);
    subtract_pending_work(ctx, plan, &mut hosts);

    let mut batches = headroom_batches(ctx);
    for batch in &mut batches {
        for host in &mut hosts {
            host.load.clear();
        }
        batch.place_on_hosts(ctx, plan, &mut hosts, HostStage::Running);

        // The headroom on a machine that should be replaced counts as missing, so that a cheaper one is launched. The
        // old machine stays until the cheaper one is running, which is then the first choice.
        let limits = batch.launch_limits(ctx, plan);
        for host in &hosts {
            if host.has_cheaper_replacement(ctx, &limits, &batch.requests) {
                for &(position, count) in &host.load {
                    batch.requests.pending[position].count += count;
                }
            }
        }

        batch.place_on_hosts(ctx, plan, &mut hosts, HostStage::Starting);
        batch.requests.refresh(ctx);
    }
    batches.retain(|batch| !batch.requests.is_all_placed());
    batches
}

/// Adds launches for the missing headroom to `plan`, and returns the headroom that its pool cannot provide.
///
/// Nothing is launched while other launches are planned or queued. Those go first, and a later decision sees how much
/// room they leave, so that the same room is not launched twice.
pub(super) fn launch_missing(
    ctx: &Context<'_>,
    plan: &mut Plan,
    missing: Vec<HeadroomBatch>,
) -> Vec<Unplaced> {
    let mut unplaced = Vec::new();
    for mut batch in missing {
        let mut limits = batch.launch_limits(ctx, plan);
        if !ctx.input.is_launching && plan.launches.is_empty() {
            for launch in place_on_new_machines(ctx, Heuristic::BinPacking, &mut limits, &mut batch.requests)
            {
                *plan.launches.entry((launch.target, LaunchCause::Headroom)).or_default() += launch.count;
            }
        }
        unplaced.extend(batch.explain_shortfall(ctx, plan));
    }
    unplaced
}

/// Splits the input's headroom into batches. Headroom that is tied to a pool comes first, because it has less choice.
fn headroom_batches(ctx: &Context<'_>) -> Vec<HeadroomBatch> {
    let mut batches = Vec::new();
    let mut in_any_pool = Vec::new();
    for (index, (headroom, &request)) in ctx.input.headroom.iter().zip(&ctx.headroom_requests).enumerate() {
        let pending = PendingRequest {
            request,
            count: headroom.tasks.count,
            cause: LaunchCause::Headroom,
            spread_gang: None,
        };
        if headroom.offering.is_some() {
            let requests = RequestBatch::new(ctx, [pending]);
            batches.push(HeadroomBatch { requests, index: Some(index), offering: headroom.offering });
        } else {
            in_any_pool.push(pending);
        }
    }
    batches.push(HeadroomBatch {
        requests: RequestBatch::new(ctx, in_any_pool),
        index: None,
        offering: None,
    });
    batches
}

/// The machines that may provide headroom, the cheapest first.
fn find_hosts(ctx: &Context<'_>, plan: &Plan) -> Vec<Host> {
    let retained = ctx.machines_by_id.iter().copied().filter(|&machine| plan.fleet.is_retained[machine]);
    let mut counts: BTreeMap<OfferingIx, u64> = BTreeMap::new();
    for offering in retained.clone().filter_map(|machine| ctx.offering_of[machine]) {
        *counts.entry(offering).or_default() += 1;
    }

    let mut hosts = Vec::new();
    for machine in retained {
        let Some(capacity) = &ctx.capacities[machine] else { continue };
        let is_above_minimum = ctx.offering_of[machine]
            .is_none_or(|offering| counts[&offering] > u64::from(ctx.input.offerings[offering].offering.min));
        let is_otherwise_unneeded = plan.needed_by[machine] == NeededBy::Nothing
            && ctx.is_removable(machine)
            && !ctx.is_busy(machine)
            && is_above_minimum;
        // Headroom does not keep an idle machine whose offering is no longer configured.
        if is_otherwise_unneeded && !ctx.is_configured(machine) {
            continue;
        }
        hosts.push(Host {
            machine,
            label_class: ctx.existing_specs[capacity.spec].label_class,
            free: capacity.free.clone(),
            is_starting: ctx.is_starting(machine),
            is_otherwise_unneeded,
            load: Vec::new(),
        });
    }

    hosts.sort_by_key(|host| {
        let cost = ctx.offering_of[host.machine].map(|offering| ctx.cost(offering));
        let order = MemberOrder::new(ctx, host.machine);
        // At equal cost, prefer machines that Ostler may not remove anyway, then those closest to running, then those
        // that ran work most recently. `unused` is the time since then. The node's other clock, `idle`, restarts
        // whenever headroom needs the node, so sorting by it would choose other machines in the next decision.
        let node = ctx.input.machines[host.machine].node.as_ref();
        let unused = node.filter(|node| !node.busy).map(|node| node.unused);
        (cost, order.is_unprotected, order.stages_until_running, unused)
    });
    hosts
}

/// Subtracts the tasks and placement groups that `plan` places from the hosts that it needs for them.
/// `request_resources` calls are skipped, because they use no capacity.
fn subtract_pending_work(ctx: &Context<'_>, plan: &Plan, hosts: &mut [Host]) {
    let work =
        plan.placed_requests(ctx).into_iter().filter(|pending| pending.cause != LaunchCause::ExplicitRequest);
    for mut pending in RequestBatch::new(ctx, work).pending {
        for host in hosts.iter_mut().filter(|host| plan.needed_by[host.machine] == NeededBy::Demand) {
            if pending.count == 0 {
                break;
            }
            host.place(ctx, &mut pending);
        }
    }
}

/// Which hosts a call of [`HeadroomBatch::place_on_hosts`] uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HostStage {
    Running,
    Starting,
}

impl HeadroomBatch {
    /// Whether machines of the offering may provide this headroom.
    fn accepts(&self, ctx: &Context<'_>, offering: Option<OfferingIx>) -> bool {
        let pool_name = |offering: OfferingIx| ctx.input.offerings[offering].offering.pool.name.as_str();
        self.offering.is_none() || offering.map(pool_name) == self.offering.map(pool_name)
    }

    /// Places as much headroom as fits, and marks the hosts that only this headroom keeps as needed.
    fn place_on_hosts(&mut self, ctx: &Context<'_>, plan: &mut Plan, hosts: &mut [Host], stage: HostStage) {
        for position in 0..self.requests.pending.len() {
            // The first pass uses machines that stay in any case, or for earlier headroom. The second uses those that
            // would otherwise be removed.
            for is_second_pass in [false, true] {
                for host in hosts.iter_mut() {
                    let would_be_removed =
                        host.is_otherwise_unneeded && plan.needed_by[host.machine] == NeededBy::Nothing;
                    let is_at_stage = host.is_starting == (stage == HostStage::Starting);
                    let is_in_this_pass = would_be_removed == is_second_pass;
                    if !is_at_stage || !is_in_this_pass || !self.accepts(ctx, ctx.offering_of[host.machine]) {
                        continue;
                    }

                    let count = host.place(ctx, &mut self.requests.pending[position]);
                    if count > 0 && host.is_otherwise_unneeded {
                        plan.needed_by[host.machine] = NeededBy::Headroom;
                        host.load.push((position, count));
                    }
                }
            }
        }
    }

    /// What may be launched for this headroom. Launches that would wait for a terminating machine, or use an offering
    /// that is sold out or failed recently (the last resort), are left to real demand.
    fn launch_limits(&self, ctx: &Context<'_>, plan: &Plan) -> LaunchLimits {
        let mut limits = plan.fleet.limits.without_last_resort().unwrap_or_else(|| plan.fleet.limits.clone());
        for offering in ctx.offerings() {
            if !self.accepts(ctx, Some(offering)) {
                limits.cap(offering, 0);
            }
        }
        limits
    }

    /// Explains why the pool cannot provide the rest of this headroom. `None` if nothing is missing, if the headroom
    /// is not tied to a pool, or if the pool can still launch a suitable machine.
    fn explain_shortfall(&self, ctx: &Context<'_>, plan: &Plan) -> Option<Unplaced> {
        let index = self.index?;
        let pending = self.requests.pending.iter().find(|pending| pending.count > 0)?;
        let mut limits = plan.fleet.limits_before_minimums();
        for (&(offering, _), &count) in &plan.launches {
            limits.reserve(offering, count);
        }

        let mut reasons = Vec::new();
        for (offering, state) in OfferingIx::enumerate(ctx.input.configured_offerings()) {
            if self.accepts(ctx, Some(offering)) {
                let reason = why_not_on_offering(ctx, &limits, offering, pending.request)?;
                reasons.push((state.offering.id.clone(), reason));
            }
        }
        Some(Unplaced { index, count: pending.count, reasons })
    }
}

impl Host {
    /// Moves as many of the pending requests onto this host as fit, and returns their number.
    fn place(&mut self, ctx: &Context<'_>, pending: &mut PendingRequest) -> u64 {
        if pending.count == 0 || !labels_allow(ctx, pending, self.label_class) {
            return 0;
        }
        let request = &ctx.requests.all[pending.request];
        // A machine holds at most one bundle of a STRICT_SPREAD placement group.
        let wanted = if pending.spread_gang.is_some() { 1 } else { pending.count };
        let count = wanted.min(count_fitting(request, &self.free));
        request.subtract_from(&mut self.free, count);
        pending.count -= count;
        count
    }

    /// Whether only headroom keeps this host beyond its idle timeout, and a much cheaper machine could provide that
    /// headroom.
    fn has_cheaper_replacement(
        &self,
        ctx: &Context<'_>,
        limits: &LaunchLimits,
        batch: &RequestBatch,
    ) -> bool {
        // Until its idle timeout has passed, the machine would stay without headroom too, so it costs nothing extra.
        if self.load.is_empty() || !is_unused_past_timeout(ctx, self.machine) {
            return false;
        }
        let Some(offering) = ctx.offering_of[self.machine] else { return false };
        let assignment = Assignment { target: offering, count: 1, load: self.load.clone() };
        let Some(replacement) = better_offering(ctx, limits, batch, &assignment) else { return false };

        // Exchanging a spot machine for one with at least as many cores gains nothing, because the launch may be spread
        // back to the old instance type and zone.
        if only_changes_spot_markets(ctx, [(offering, 1)], &[(replacement, 1)]) {
            return false;
        }
        u128::from(ctx.cost(replacement)) * 100 < u128::from(ctx.cost(offering)) * REPLACEMENT_PRICE_PERCENT
    }
}
