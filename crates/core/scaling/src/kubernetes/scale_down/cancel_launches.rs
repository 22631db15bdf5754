//! The scale-down pass that removes starting machines which nothing needs any more.
//!
//! A machine that has not been requested from the provider yet is dropped at once. Any other waits until it has been
//! unneeded for long enough. A machine whose node already has pods is left alone, and is drained like any other once it
//! has finished starting.

use super::candidates::Candidates;
use super::proposal::{Obstacle, Proposal};
use super::waiting;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scale_down::keep::MachineCounts;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// Returns a proposal for each starting machine that no pod needs, and takes the cancelled ones out of `counts`, which
/// tracks the minimum sizes.
pub(super) fn propose(
    sim: &Simulation<'_>,
    counts: &mut MachineCounts,
    candidates: &Candidates<'_>,
) -> Vec<Proposal> {
    if sim.too_many_unready {
        return Vec::new();
    }

    // A cooldown, or a pending pod that could run on any of the machines, delays all cancellations but those of queued
    // launches, which have not been sent to the provider.
    let is_delayed = candidates.global_delay.is_some()
        || candidates.machines.iter().any(|candidate| candidate.pending_pod_hold.is_some());
    let mut proposals = Vec::new();
    for &machine in &sim.machines_by_name {
        let info = sim.machine(machine);
        let Some(offering) = info.offering else { continue };
        if !info.stage.is_starting() || !is_unneeded(sim, machine) {
            continue;
        }
        if !counts.is_above_minimum_with_starting(offering) {
            proposals.push(Proposal::Keep { machine, obstacle: Obstacle::Minimum });
            continue;
        }

        // `waste.until` is the time at which the machine will have been unneeded for long enough.
        let waste = waiting::waste(sim, candidates, machine, info.price);
        let has_waited = waste.until <= sim.input.now && !is_delayed;
        if info.stage == Stage::Queued || (has_waited && !needs_limited_drain(sim, machine, offering)) {
            counts.remove_starting(offering);
            proposals.push(Proposal::CancelLaunch { machine, waste });
        } else {
            let reason =
                candidates.machines[machine].verdict.reason().cloned().unwrap_or(KeepReason::Starting);
            proposals.push(Proposal::Wait { machine, reason, waste: Some(waste) });
        }
    }
    proposals
}

/// Whether a starting machine has no workload pods, planned pods or headroom, was not launched to replace another
/// machine, and is not one whose removal the planner forbids.
fn is_unneeded(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let Some(node) = sim.nodes[machine] else { return false };
    let info = sim.machine(machine);
    let has_pods = sim.cluster.pods_on(node).count() > sim.initial_pod_count[machine]
        || sim.workload_pods(machine).next().is_some();
    !has_pods && !info.is_replacement() && info.keep_reason.is_none()
}

/// Whether the starting machine's node is already ready, and so needs a drain, while a pool minimum or a drain budget
/// limits drains. The machine then waits until it has finished starting, when those limits are checked.
fn needs_limited_drain(sim: &Simulation<'_>, machine: MachineIx, offering: OfferingIx) -> bool {
    let input = sim.input;
    let is_limited = input.offerings[offering].pool.min > 0 || !input.policy.budgets.is_empty();
    is_limited && input.node(machine).is_some_and(|node| node.ready)
}
