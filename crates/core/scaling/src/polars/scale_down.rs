//! Chooses the Polars workers to remove. An *offering* is one kind of machine, and the *goal* is the requested number
//! of workers after applying all limits.
//!
//! With each request, the scheduler reports which workers are running a query, and that is accurate only at that
//! moment. So a running worker is removed only if the scheduler names it, or has just requested fewer workers. A change
//! of a limit, an offering or the readiness probe since then does not remove it.

use super::bounds::min_workers;
use super::{Decision, ScalingInput, Worker, launch_limits, retained_by_offering, retained_count};
use crate::fleet::Stage;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{OfferingIx, RemovalCause};

/// Removes the workers that the scheduler asked to delete, those whose offering is no longer configured, and those
/// above the maximum of their offering. All must pass [`is_removable`], and the last two kinds also [`try_remove`].
pub(super) fn remove_regardless_of_goal(input: &ScalingInput, decision: &mut Decision) {
    for (index, worker) in input.workers.iter().enumerate() {
        // A provider that chooses the machine itself might terminate another worker than the one to delete.
        if worker.delete_requested && !provider_chooses_machine(input, worker) && is_removable(input, worker)
        {
            decision.removals.insert(index, RemovalCause::Requested);
        }
    }

    for index in removal_order(input, decision) {
        // A worker without an offering is one whose offering is no longer configured. Skip it while its launch request
        // is in flight: the request cannot be cancelled, so a replacement would be one worker too many.
        let worker = &input.workers[index];
        if worker.offering.is_none() && worker.stage != Stage::Requested {
            try_remove(input, decision, index, RemovalCause::RemovedFromConfig);
        }
    }

    for offering in OfferingIx::all(input.offerings.len()) {
        let mut excess = launch_limits(input, decision).excess_in_offering(offering);
        for index in removal_order(input, decision) {
            if excess > 0
                && input.workers[index].offering == Some(offering)
                && try_remove(input, decision, index, RemovalCause::MaxPerPool)
            {
                excess -= 1;
            }
        }
    }
}

/// Removes the workers above the goal without taking an offering below its minimum, and records how many must stay.
pub(super) fn remove_surplus(input: &ScalingInput, decision: &mut Decision) {
    let mut surplus = retained_count(input, decision).saturating_sub(decision.goal);
    let mut retained = retained_by_offering(input, decision);
    for index in removal_order(input, decision) {
        let offering = input.workers[index].offering;
        let is_above_min = offering.is_none_or(|offering| retained[offering] > input.offerings[offering].min);
        if surplus > 0 && is_above_min && try_remove(input, decision, index, RemovalCause::Surplus) {
            surplus -= 1;
            if let Some(offering) = offering {
                retained[offering] -= 1;
            }
        }
    }
    decision.unremovable_surplus = surplus;
}

/// Adds a worker to the decision's removals, and returns whether it did. A starting worker is always added. A running
/// one is added only if it is known to be idle, and the cluster has more workers than both the scheduler's request and
/// the minimum. So no running worker is removed before the first request.
fn try_remove(input: &ScalingInput, decision: &mut Decision, index: usize, cause: RemovalCause) -> bool {
    let worker = &input.workers[index];
    if worker.stage == Stage::Running {
        // For example, with a request for 2 workers and a minimum of 3, the cluster must have at least 4.
        let is_above_request = input
            .requested
            .is_some_and(|requested| retained_count(input, decision) > requested.max(min_workers(input)));
        if worker.may_be_busy || !is_above_request {
            return false;
        }
    }
    decision.removals.insert(index, cause);
    true
}

/// The indices of the workers that may still be removed, in the order in which to remove them: those that the scheduler
/// asked to delete, then those at the earliest stage, then those of the least preferred offering, then the newest.
fn removal_order(input: &ScalingInput, decision: &Decision) -> Vec<usize> {
    let mut candidates: Vec<usize> = (0..input.workers.len())
        .filter(|index| is_removable(input, &input.workers[*index]) && !decision.removals.contains_key(index))
        .collect();
    candidates.sort_by_key(|&index| {
        let worker = &input.workers[index];
        (!worker.delete_requested, startup_progress(worker.stage), Reverse(worker.offering), Reverse(index))
    });
    candidates
}

/// 0 for a worker without a machine, 1 for one whose machine is starting, and 2 for a running one.
const fn startup_progress(stage: Stage) -> u8 {
    match stage {
        Stage::Queued | Stage::Requested => 0,
        Stage::Allocated | Stage::Installing | Stage::Settling => 1,
        _ => 2,
    }
}

/// Whether the worker may be removed: the scheduler has not asked to keep (protect) it, its provider can terminate it,
/// and the removal cannot hit a protected worker instead.
fn is_removable(input: &ScalingInput, worker: &Worker) -> bool {
    if worker.protected || worker.cannot_be_terminated {
        return false;
    }
    // A provider that chooses the machine itself might terminate any worker.
    let may_hit_protected_worker =
        provider_chooses_machine(input, worker) && input.workers.iter().any(|other| other.protected);
    !may_hit_protected_worker
}

/// Whether the worker's provider can only reduce a count, and picks the machine to terminate itself.
fn provider_chooses_machine(input: &ScalingInput, worker: &Worker) -> bool {
    worker.offering.is_some_and(|offering| input.offerings[offering].provider_chooses_machine)
}
