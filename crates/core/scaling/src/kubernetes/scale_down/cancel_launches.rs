//! The scale-down pass that removes starting machines which nothing needs any more.
//!
//! A machine is kept if its offering (its kind of machine in a pool) needs it for its minimum size. Otherwise, a queued
//! launch, which has not been sent to the provider, is cancelled at once. Any other starting machine is removed once it
//! has been unneeded for long enough. A machine whose node already has pods is left alone, and is drained like any
//! other once it has finished starting.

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
/// tracks the minimum sizes. Returns no proposals while too many nodes are NotReady.
pub(super) fn propose(
    sim: &Simulation<'_>,
    counts: &mut MachineCounts,
    candidates: &Candidates<'_>,
) -> Vec<Proposal> {
    // So many NotReady nodes suggest an outage, during which nothing is cancelled.
    if sim.too_many_unready {
        return Vec::new();
    }

    // A cooldown, or a pending pod that could run on any of the machines, delays every cancellation except that of a
    // queued launch.
    let is_delayed = candidates.global_delay.is_some()
        || candidates.machines.iter().any(|candidate| candidate.blocking_pending_pod.is_some());
    let mut proposals = Vec::new();
    for &machine in &sim.machines_by_name {
        let machine_info = sim.machine(machine);
        let Some(offering) = machine_info.offering else { continue };
        if !machine_info.stage.is_starting() || !is_unneeded(sim, machine) {
            continue;
        }
        if !counts.is_above_minimum_with_starting(offering) {
            proposals.push(Proposal::Keep { machine, obstacle: Obstacle::Minimum });
            continue;
        }

        let removal_wait = waiting::removal_wait(sim, candidates, machine, machine_info.price);
        let has_waited = removal_wait.ends_at <= sim.input.now && !is_delayed;
        if machine_info.stage == Stage::Queued
            || (has_waited && !must_finish_starting_first(sim, machine, offering))
        {
            counts.remove_starting(offering);
            proposals.push(Proposal::CancelLaunch { machine, removal_wait });
        } else {
            // Prefer the reason that the machine already has, such as the taint that its node has yet to lose.
            let earlier_reason = candidates.machines[machine].verdict.reason();
            let reason = earlier_reason.cloned().unwrap_or(KeepReason::Starting);
            proposals.push(Proposal::Wait { machine, reason, removal_wait: Some(removal_wait) });
        }
    }
    proposals
}

/// Whether a starting machine has no workload pods, planned pods or headroom, was not launched to replace another
/// machine, and is not one whose removal the planner forbids.
fn is_unneeded(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let Some(node) = sim.nodes[machine] else { return false };
    let machine_info = sim.machine(machine);

    // Scale-up has added pending pods and headroom placeholders to the simulated node, on top of its initial pods.
    let has_planned_pods = sim.cluster.pods_on(node).count() > sim.initial_pod_count[machine];
    let has_pods = has_planned_pods || sim.workload_pods(machine).next().is_some();
    !has_pods && !machine_info.is_replacement() && machine_info.keep_reason.is_none()
}

/// Whether the machine may be removed only after it has finished starting. Its node is already ready, so the removal
/// needs a drain. That drain may be limited by the pool's minimum or by a drain budget, which scale-down checks only
/// for running machines.
fn must_finish_starting_first(sim: &Simulation<'_>, machine: MachineIx, offering: OfferingIx) -> bool {
    let input = sim.input;
    let is_limited = input.offerings[offering].pool.min > 0 || !input.policy.drain_budgets.is_empty();
    is_limited && input.node(machine).is_some_and(|node| node.ready)
}
