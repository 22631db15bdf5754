//! Machines on their way that nothing needs. One whose node carries pods already is not touched: it is drained like
//! any other once it counts as up.

use super::verdict::{Review, Verdict};
use crate::decision::Removal;
use crate::fleet::Stage;
use crate::pods::problem::{Decision, Keep};
use crate::pods::simulation::Simulation;
use ostler_model::{EndCause, LaunchCause};

/// Withdraws them once nothing has needed them for long enough, or at once if they have not been requested yet.
pub(super) fn unneeded<'a>(sim: &Simulation<'a>, decision: &Decision, review: &mut Review<'a>) {
    let grows = decision.launches.iter().any(|launch| launch.cause != LaunchCause::Min);
    let is_held = review.gate.is_some() || review.machines.iter().any(|standing| standing.wanted.is_some());
    for &machine in &sim.order {
        let record = sim.machine(machine);
        let Some(offering) = record.offering.filter(|_| record.stage.is_coming()) else { continue };
        let Some(node) = sim.nodes[machine] else { continue };
        let needed =
            sim.ledger.pods_on(node).count() > sim.base[machine] || sim.foreign(machine).next().is_some();
        if record.replaces_others() || record.keep.is_some() || needed || grows || sim.too_many_unready {
            continue;
        }
        if let Some(keep) = review.sizes.keep_coming(offering) {
            review.machines[machine].verdict = Verdict::Fixed(keep);
            continue;
        }
        let has_waited = review.starts_waiting(sim, machine, record.price) && !is_held;
        let verdict = &mut review.machines[machine].verdict;
        // A ready node that is still settling needs a drain. Where drains are limited, it waits until it counts as up.
        let is_ready = sim.problem.node(machine).is_some_and(|node| node.ready);
        let is_limited =
            sim.problem.offerings[offering].pool.min > 0 || !sim.problem.policy.budgets.is_empty();
        if has_waited && !(is_ready && is_limited) || record.stage == Stage::Queued {
            *verdict = Verdict::Drain;
            review.sizes.take_coming(offering);
            review.removals.push(Removal { machine, cause: EndCause::PendingIdle });
        } else {
            *verdict = Verdict::Unneeded(verdict.reason().cloned().unwrap_or(Keep::Coming));
        }
    }
}
