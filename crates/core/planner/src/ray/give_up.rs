//! A machine that nothing has needed for most of its boot does not wait out the idle timeout.
//!
//! It is let join first. A node can join and get work at any moment, and only a drain lets Ray refuse in that case.

use super::problem::Question;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Millis, RayPolicy, Timestamp};
use ostler_scaling::ray::problem::{Decision, Keep};

/// Demand often pauses for some seconds between the stages of a job.
const SHORTEST: Millis = Millis::secs(30);

/// Notes since when starting machines have been unneeded. The note stays until the node has a use, or goes.
pub(super) fn remember(draft: &mut Draft<'_>, policy: &RayPolicy, question: &Question, decision: &Decision) {
    let mut unneeded = BTreeSet::new();
    let kept = decision.kept.iter().map(|&(machine, keep)| (machine, Some(keep)));
    for (machine, keep) in kept.chain(decision.removals.iter().map(|removal| (removal.machine, None))) {
        let Some(serial) = question.serials[machine].filter(|_| policy.gives_up_unneeded) else { continue };
        let record = &draft.instances[&serial];
        let holds = match keep {
            Some(Keep::Coming) => record.state().cloud().is_some() && record.launched_for().is_some(),
            Some(Keep::NotIdleLongEnough) | None => draft.memory.ray.unneeded_since.contains_key(record.id()),
            Some(_) => false,
        };
        if holds {
            unneeded.insert(record.id().clone());
        }
    }
    draft.memory.ray.unneeded_since.observe(unneeded, draft.snapshot.now);
}

pub(super) fn is_due(draft: &Draft<'_>, record: &Instance) -> bool {
    let Some(&since) = draft.memory.ray.unneeded_since.get(record.id()) else { return false };
    let Some((queued, joined)) = entered(record, StateName::Queued).zip(entered(record, StateName::Running))
    else {
        return false;
    };

    joined.since(since) > since.since(queued).max(SHORTEST) && !follows_one_given_up(draft, queued)
}

/// Would a machine that was given up still have been there at this time? Bursts that are shorter than a boot would otherwise pay
/// for one boot after the other, and never get a node.
fn follows_one_given_up(draft: &Draft<'_>, queued: Timestamp) -> bool {
    let idle_timeout = draft.snapshot.policy.ray().and_then(|ray| ray.idle_timeout).unwrap_or(Millis::NEVER);
    let given_up =
        draft.instances.values().filter(|one| one.state().end_cause() == Some(EndCause::NeverNeeded));
    given_up
        .filter_map(|one| entered(one, StateName::DrainRequested))
        .any(|end| end < queued && queued.since(end) < idle_timeout)
}

fn entered(record: &Instance, state: StateName) -> Option<Timestamp> {
    record.history().iter().find(|one| one.state == state).map(|one| one.at)
}
