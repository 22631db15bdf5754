//! Applies the configuration to the machines of a Ray cluster, before any demand is placed.
//!
//! Outdated machines are removed first, then those above an offering's maximum, then those above the cluster's maximum.
//! Finally, each offering is filled up to its minimum. Machines that are draining or terminating count toward neither
//! minimums nor maximums.
//!
//! An *offering* is one kind of machine that a pool can launch. A *weighted limit* is one on total resources or prices.
//! Room under a maximum that is marked as a *last resort* is used only if nothing else can serve the demand.

use super::context::{Context, SoftPreferences};
use super::removal_order;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, RemovalCause};

/// The starting point of every plan: the machines that stay, and how many more may be launched.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct RetainedFleet {
    /// For each machine, whether it is running or starting, and is not being removed.
    pub(super) is_retained: Vec<bool>,
    /// The machines to remove because they are outdated or above a limit.
    pub(super) removals: Vec<Removal>,
    /// How many machines of each offering are launched to reach its minimum.
    pub(super) minimum_launches: Vec<(OfferingIx, u64)>,
    /// How many machines each offering is still below its minimum after `minimum_launches`.
    pub(super) unmet_minimums: BTreeMap<OfferingIx, u64>,
    /// Whether the cluster's maximum prevents an offering from reaching its minimum.
    pub(super) minimums_exceed_total: bool,
    /// What may be launched in addition to `minimum_launches`.
    pub(super) limits: LaunchLimits,
}

impl RetainedFleet {
    /// Applies the steps that the module's comment lists. It also cancels queued launches above a weighted limit, and
    /// restricts the offerings whose launches have failed recently.
    pub(super) fn new(ctx: &Context<'_>) -> Self {
        let input = ctx.input;

        // The input's weighted limits already count every machine. Count all of them toward the maximums too, so that
        // `exclude` can release a machine from both.
        let mut limits =
            LaunchLimits::new(ctx.offerings().map(|offering| ctx.max_machines(offering)), input.max_machines);
        for &offering in &ctx.offering_of {
            limits.reserve(offering, 1);
        }
        let mut fleet = Self {
            is_retained: alloc::vec![true; input.machines.len()],
            removals: Vec::new(),
            minimum_launches: Vec::new(),
            unmet_minimums: BTreeMap::new(),
            minimums_exceed_total: false,
            limits: limits.with_weighted_limits(&input.weighted_limits),
        };

        // Leave out the machines that can run nothing, and those that are already being removed.
        for (index, machine) in input.machines.iter().enumerate() {
            let is_running = machine.stage == Stage::Running && machine.node.is_some();
            if !is_running && !machine.stage.is_starting() {
                fleet.exclude(ctx, index);
            }
        }

        // Also leave out the machines that this decision has already chosen to remove, or is trying to do without.
        for removal in &ctx.assumed_removals {
            fleet.exclude(ctx, removal.machine.0);
        }

        // Remove the machines that the configuration does not allow.
        fleet.remove_outdated(ctx);
        for offering in ctx.offerings() {
            fleet.remove_excess(
                ctx,
                Some(offering),
                fleet.limits.excess_in_offering(offering),
                RemovalCause::MaxPerPool,
            );
        }
        fleet.remove_excess(ctx, None, fleet.limits.excess_in_total(), RemovalCause::MaxTotal);
        fleet.cancel_launches_above_weighted_limits(ctx);

        // The head counts toward the cluster's maximum even if it is not among the machines.
        if input.head_offering.is_some() && !(0..input.machines.len()).any(|machine| ctx.is_head(machine)) {
            fleet.limits.reserve(None, 1);
        }

        // An offering whose launches are paused after a refusal launches nothing. One that is sold out or failed
        // recently launches only as a last resort.
        for (offering, state) in OfferingIx::enumerate(&input.offerings) {
            if state.backing_off {
                fleet.limits.cap(offering, 0);
            }
        }
        for &offering in &input.last_resort {
            fleet.limits.mark_last_resort(offering, u64::MAX);
        }

        fleet.launch_minimums(ctx);
        fleet
    }

    /// The number of retained machines of the offering.
    pub(super) fn count(&self, ctx: &Context<'_>, offering: OfferingIx) -> u64 {
        (0..self.is_retained.len())
            .filter(|&machine| self.is_retained[machine] && ctx.offering_of[machine] == Some(offering))
            .count() as u64
    }

    /// The limits as they were before `minimum_launches` were reserved.
    pub(super) fn limits_before_minimums(&self) -> LaunchLimits {
        let mut limits = self.limits.clone();
        for &(offering, count) in &self.minimum_launches {
            limits.release(offering, count);
        }
        limits
    }

    /// The fleet as if the `starting` machines, which are listed by offering, had never been launched.
    pub(super) fn without_starting(&self, ctx: &Context<'_>, starting: &[Vec<usize>]) -> Self {
        let mut fleet =
            Self { minimum_launches: Vec::new(), limits: self.limits_before_minimums(), ..self.clone() };
        for &machine in starting.iter().flatten() {
            fleet.is_retained[machine] = false;
            fleet.limits.release(ctx.offering_of[machine], 1);
        }
        fleet.launch_minimums(ctx);

        // The starting machines do exist, so the real shortfall of the minimums is unchanged.
        Self { unmet_minimums: self.unmet_minimums.clone(), ..fleet }
    }

    /// If `replace_outdated` is set, removes machines with an older configuration, and starting machines whose offering
    /// is no longer configured. The head, machines that Ostler does not manage or cannot reach, and those with actors
    /// or bundles stay.
    fn remove_outdated(&mut self, ctx: &Context<'_>) {
        if !ctx.input.replace_outdated {
            return;
        }
        for (index, machine) in ctx.input.machines.iter().enumerate() {
            if !self.is_retained[index] || !ctx.is_removable(index) {
                continue;
            }
            if machine.stage.is_starting() && !ctx.is_configured(index) {
                self.remove(ctx, index, RemovalCause::RemovedFromConfig);
            } else if machine.outdated {
                self.remove(ctx, index, RemovalCause::Outdated);
            }
        }
    }

    /// Removes up to `excess` machines of one offering, or of any offering if it is `None`.
    fn remove_excess(
        &mut self,
        ctx: &Context<'_>,
        offering: Option<OfferingIx>,
        excess: u64,
        cause: RemovalCause,
    ) {
        if excess == 0 {
            return;
        }
        let candidates = ctx.machines_by_id.iter().copied().filter(|&machine| {
            self.is_retained[machine] && (offering.is_none() || ctx.offering_of[machine] == offering)
        });
        let sorted = removal_order::sort_removable(ctx, candidates);
        for machine in removal_order::choose_excess(ctx, self, &sorted, excess) {
            self.remove(ctx, machine, cause);
        }
    }

    /// Cancels queued launches that exceed a weighted limit, newest first. A weighted limit removes no existing
    /// machine, but a launch above it could never be sent.
    fn cancel_launches_above_weighted_limits(&mut self, ctx: &Context<'_>) {
        for &machine in ctx.machines_by_id.iter().rev() {
            if ctx.input.machines[machine].stage == Stage::Queued
                && ctx.offering_of[machine]
                    .is_some_and(|offering| self.limits.exceeds_weighted_limit(offering))
                && self.is_retained[machine]
                && ctx.is_removable(machine)
            {
                self.remove(ctx, machine, RemovalCause::MaxTotal);
            }
        }
    }

    fn remove(&mut self, ctx: &Context<'_>, machine: usize, cause: RemovalCause) {
        self.exclude(ctx, machine);
        self.removals.push(Removal { machine: MachineIx(machine), cause });
    }

    /// Takes a machine out of the fleet, and frees its room under the limits.
    fn exclude(&mut self, ctx: &Context<'_>, machine: usize) {
        self.is_retained[machine] = false;
        self.limits.release(ctx.offering_of[machine], 1);

        // A launch into the freed room has to wait until the machine is gone, which makes that room a last resort. For
        // a machine that is already terminating, the caller may ignore the wait to get a much cheaper plan.
        let delays_launch = match ctx.input.machines[machine].stage {
            Stage::Queued => false,
            Stage::Terminating => ctx.soft_preferences == SoftPreferences::Honour,
            _ => true,
        };
        if delays_launch && let Some(offering) = ctx.offering_of[machine] {
            self.limits.mark_last_resort(offering, 1);
        }
    }

    /// Plans launches up to each offering's minimum, in the order of the configuration, as far as the limits allow.
    fn launch_minimums(&mut self, ctx: &Context<'_>) {
        for (offering, state) in OfferingIx::enumerate(&ctx.input.offerings) {
            if state.offering.min == 0 {
                continue;
            }
            let missing = u64::from(state.offering.min).saturating_sub(self.count(ctx, offering));

            // Blame the cluster's maximum only for launches that the offering's own maximum would allow.
            let allowed_by_offering = missing.min(self.limits.remaining_in_offering(offering));
            if self.limits.remaining_in_total() < allowed_by_offering {
                self.minimums_exceed_total = true;
            }

            let launched = self.limits.reserve_up_to(offering, missing);
            if launched > 0 {
                self.minimum_launches.push((offering, launched));
            }
            if launched < missing {
                self.unmet_minimums.insert(offering, missing - launched);
            }
        }
    }
}
