//! Withdraws starting machines that nothing needs. One whose node already has pods is not touched: it is drained like
//! any other once it counts as up.

use super::proposal::{Obstacle, Proposal};
use super::review::Review;
use super::waiting;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::Keep;
use crate::kubernetes::scale_down::keep::Sizes;
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// A machine is withdrawn once nothing has needed it for long enough, or at once if it has not been requested yet.
pub(super) fn propose(sim: &Simulation<'_>, sizes: &mut Sizes, review: &Review<'_>) -> Vec<Proposal> {
    if sim.too_many_unready {
        return Vec::new();
    }

    let is_held = review.global_delay.is_some() || review.machines.iter().any(|state| state.wanted.is_some());
    let mut proposals = Vec::new();
    for &machine in &sim.order {
        let record = sim.machine(machine);
        let Some(offering) = record.offering else { continue };
        if !record.stage.is_coming() || !is_unneeded(sim, machine) {
            continue;
        }
        if sizes.keep_coming(offering).is_some() {
            proposals.push(Proposal::Stay { machine, obstacle: Obstacle::Minimum });
            continue;
        }

        let waste = waiting::waste(sim, review, machine, record.price);
        let has_waited = waste.until <= sim.problem.now && !is_held;
        if record.stage == Stage::Queued || has_waited && !needs_a_limited_drain(sim, machine, offering) {
            sizes.take_coming(offering);
            proposals.push(Proposal::Withdraw { machine, waste });
        } else {
            let reason = review.machines[machine].verdict.reason().cloned().unwrap_or(Keep::Coming);
            proposals.push(Proposal::Wait { machine, reason, waste: Some(waste) });
        }
    }
    proposals
}

fn is_unneeded(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let Some(node) = sim.nodes[machine] else { return false };
    let record = sim.machine(machine);
    let has_pods =
        sim.ledger.pods_on(node).count() > sim.base[machine] || sim.foreign(machine).next().is_some();
    !has_pods && !record.replaces_others() && record.keep.is_none()
}

/// A ready node that is still settling needs a drain. Where drains are limited, it waits until it counts as up.
fn needs_a_limited_drain(sim: &Simulation<'_>, machine: MachineIx, offering: OfferingIx) -> bool {
    let problem = sim.problem;
    let is_limited = problem.offerings[offering].pool.min > 0 || !problem.policy.budgets.is_empty();
    is_limited && problem.node(machine).is_some_and(|node| node.ready)
}
