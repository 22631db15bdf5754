//! How long an unneeded machine waits, and what else delays its drain.

use super::proposal::Moves;
use super::review::Review;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::{Keep, Waste};
use crate::kubernetes::simulation::Simulation;
use ostler_model::{EndCause, Millis, Price, Timestamp};

/// Returns since when, and until when, a machine waits if a change would save `per_hour` on it.
pub(super) fn waste(sim: &Simulation<'_>, review: &Review<'_>, machine: MachineIx, per_hour: Price) -> Waste {
    let problem = sim.problem;
    let record = sim.machine(machine);
    let since = record.unneeded_since.unwrap_or(problem.now);

    if problem.node(machine).is_some_and(|node| !node.ready) {
        let until = record.unready_since.unwrap_or(problem.now) + problem.policy.unready;
        return Waste { since, until, per_hour };
    }

    let is_empty = sim.foreign(machine).next().is_none();
    let shortest = problem.unneeded_for(machine, is_empty);
    let mut until = since + shortest.max(time_to_settle(sim, review, machine, per_hour));

    // The wait is for pods that may come back. While the load stays the same, one wait covers all further changes.
    if let Some(moved_at) = record.apps_moved_at
        && !is_empty
        && problem.tuning.waits_once_at_a_steady_load
        && problem.now < moved_at + shortest
    {
        until = until.min(moved_at);
    }
    Waste { since, until, per_hour }
}

/// When a machine with pods will have been unneeded for `unneeded`.
pub(super) fn earliest_end(sim: &Simulation<'_>, machine: MachineIx) -> Timestamp {
    sim.machine(machine).unneeded_since.unwrap_or(sim.problem.now) + sim.problem.unneeded_for(machine, false)
}

/// While pods come and go, a machine often becomes empty or needed by itself. The more pods a change would move for its
/// saving, the longer it waits for that.
fn time_to_settle(sim: &Simulation<'_>, review: &Review<'_>, machine: MachineIx, saving: Price) -> Millis {
    let problem = sim.problem;
    let unneeded = problem.unneeded_for(machine, false);
    // Without deletion costs, a node does not become empty by itself, so a longer wait would only cost money.
    if !problem.sets_deletion_costs
        || !review.parts.has_new_pods(sim, machine)
        || !problem.consolidates(machine)
    {
        return Millis(0);
    }

    let moved = review.worth.of_machine(sim, machine).unwrap_or(0).min(saving.0);
    let percent = moved.saturating_mul(100) / saving.0.max(1);
    Millis(unneeded.0.saturating_mul(problem.tuning.longest_wait * percent) / 100)
}

/// Returns why a machine whose pods all have a place cannot be drained yet. The budgets are checked afterwards.
pub(super) fn reason_to_delay_drain(
    sim: &Simulation<'_>,
    review: &Review<'_>,
    Removal { machine, cause }: Removal,
    moves: &Moves,
    waste: Waste,
) -> Option<Keep> {
    let record = sim.machine(machine);
    let state = &review.machines[machine];
    let part = review.parts.around(sim, machine);

    let is_early = record.is_being_replaced() && part.is_replacing;
    if is_early || moves.iter().any(|&(_, target)| sim.machine(target).stage.is_coming()) {
        return Some(Keep::ReplacementComing);
    }
    if state.blocker.is_some() {
        return state.blocker.clone();
    }
    if state.due.is_some() {
        // Of the nodes that are renewed together, one may have a place for its pods only once another is leaving.
        return (record.is_being_replaced() && part.is_settling).then_some(Keep::AwaitsTurn { cause });
    }

    // A replaced machine had waited before its replacement was launched, and that is the node which was just added.
    let global_delay =
        review.global_delay.as_ref().filter(|&keep| !(record.is_being_replaced() && *keep == Keep::Quiet));
    if let Some(keep) = global_delay.or(state.wanted.as_ref()) {
        return Some(keep.clone());
    }

    // A node that is not ready goes without a drain, so it gets its full time even if it has a replacement.
    let has_waited =
        waste.until <= sim.problem.now || record.is_being_replaced() && cause != EndCause::Unready;
    if !has_waited {
        return Some(Keep::NotLongEnough);
    }

    // This change starts from the moves of the replaced machines, which have not begun yet.
    let comes_later = part.is_replacing && !moves.is_empty();
    (comes_later || part.is_about_to_change(cause)).then_some(Keep::AwaitsTurn { cause })
}
