//! The scaling policy for Polars clusters. The Polars scheduler requests a number of workers, so this policy only
//! decides which offerings (kinds of machine) launch new workers, and which workers are removed.
//!
//! If the requirements conflict, they take precedence in this order:
//!
//! 1. Workers that the scheduler wants to keep are not removed.
//! 2. No offering grows above its maximum.
//! 3. Each offering keeps its minimum.
//! 4. Workers that the scheduler wants to delete are removed.
//! 5. The cluster has the requested number of workers.

mod bounds;
mod scale_down;
mod scale_up;
#[cfg(test)]
mod tests;

use crate::decision::Launch;
use crate::fleet::Stage;
use crate::limits::{LaunchLimits, WeightedLimit};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, RemovalCause};

pub use bounds::Bounds;

/// The workers of a Polars cluster, the number that its scheduler has requested, and the limits.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ScalingInput {
    /// The requested number of workers. It is `None` before the first request, and the existing workers then stay.
    pub requested: Option<u32>,
    /// The maximum number of workers over all offerings. `None` means no limit.
    pub max_total: Option<u32>,
    /// What the configured `limits` on total resources and on the hourly price still allow, given the existing workers.
    pub weighted_limits: Vec<WeightedLimit>,
    /// The offerings in order of preference.
    pub offerings: Vec<Offering>,
    /// The running and starting workers, oldest first. Workers that are being removed are not included.
    pub workers: Vec<Worker>,
}

/// The limits and the current state of one offering.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Offering {
    /// The minimum number of workers.
    pub min: u32,
    /// The maximum number of workers.
    pub max: u32,
    /// Whether launches are paused, because the provider refused one or cannot be reached.
    pub is_launch_paused: bool,
    /// Whether machines of the offering failed recently. If so, other offerings are preferred.
    pub recently_failed: bool,
    /// The number of workers that are being removed. They occupy room under the maximum until they are gone.
    pub terminating: u32,
    /// Whether the provider itself chooses which machine to terminate, so that Ostler cannot name one.
    pub provider_chooses_machine: bool,
}

/// A running or starting worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Worker {
    /// The worker's offering. `None` if it is no longer configured.
    pub offering: Option<OfferingIx>,
    /// Workers at earlier stages are removed first.
    pub stage: Stage,
    /// Whether the worker must not be removed.
    pub protected: bool,
    /// Whether the worker may have started a query since the scheduler's request, because that request is old or was
    /// for more workers.
    pub may_be_busy: bool,
    /// Whether the scheduler asked to delete the worker. It is replaced if the cluster would otherwise be too small.
    pub delete_requested: bool,
    /// Whether the worker cannot be terminated at the moment, because its provider is unreachable or blocks the
    /// termination.
    pub cannot_be_terminated: bool,
}

/// The workers to launch and to remove.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Decision {
    /// The number of workers to aim for, after applying all limits and protections to the request.
    pub goal: u32,
    pub launches: Vec<Launch>,
    /// The workers to remove, by their index in the input.
    pub removals: BTreeMap<usize, RemovalCause>,
    /// How many workers are missing from the goal, because no offering can launch them at the moment.
    pub shortfall: u32,
    /// How many workers above the goal cannot be removed: they are protected or may be busy, or their provider cannot
    /// be reached or cannot terminate a specific machine.
    pub unremovable_surplus: u32,
}

/// Decides which workers to launch and to remove. Once the decision has been applied, deciding again with the same
/// request launches and removes nothing.
pub fn decide(input: &ScalingInput) -> Decision {
    let mut decision = Decision::default();
    scale_down::remove_regardless_of_goal(input, &mut decision);
    decision.goal = goal(input, &decision);
    scale_down::remove_surplus(input, &mut decision);
    scale_up::launch_missing(input, &mut decision);
    decision
}

/// The requested number of workers within the [`Bounds`], but at least the number of protected workers.
fn goal(input: &ScalingInput, decision: &Decision) -> u32 {
    let Bounds { min, max } = Bounds::from_input(input);
    let protected = saturating_u32(input.workers.iter().filter(|worker| worker.protected).count());

    // Before the scheduler's first request, the cluster keeps its current size.
    let requested = input.requested.unwrap_or(retained_count(input, decision));
    requested.clamp(min, max).max(protected)
}

/// The launch limits, in which the workers that the decision does not remove are reserved.
fn launch_limits(input: &ScalingInput, decision: &Decision) -> LaunchLimits {
    let mut limits = LaunchLimits::new(input.offerings.iter().map(|offering| offering.max.into()), None);
    for (offering, count) in OfferingIx::enumerate(retained_by_offering(input, decision)) {
        limits.reserve(offering, count.into());
    }
    limits.with_weighted_limits(&input.weighted_limits)
}

/// The number of workers that the decision does not remove.
fn retained_count(input: &ScalingInput, decision: &Decision) -> u32 {
    saturating_u32(input.workers.len() - decision.removals.len())
}

/// For each offering, the number of its workers that the decision does not remove.
fn retained_by_offering(input: &ScalingInput, decision: &Decision) -> Vec<u32> {
    let mut counts = alloc::vec![0; input.offerings.len()];
    for (index, worker) in input.workers.iter().enumerate() {
        if !decision.removals.contains_key(&index)
            && let Some(offering) = worker.offering
        {
            counts[offering] += 1;
        }
    }
    counts
}

fn saturating_u32(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
