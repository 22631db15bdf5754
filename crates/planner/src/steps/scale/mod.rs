//! Which machines should exist for what the workload asks for: asks the policy of `ostler-packing` for this kind of
//! workload, and carries out its decision.
//!
//! [`ray`], [`polars`] and [`pods`] hold what is specific to one kind: how its demand becomes a question, and what is
//! reported and remembered. [`carry_out`] is the same for all.

pub(super) mod carry_out;
pub(super) mod pods;
mod polars;
mod ray;

use crate::draft::Draft;
use crate::plan::Step;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::{Event, StateName};
use ostler_model::{EndCause, LaunchCause, PoolId, Timestamp, WorkloadPolicy, WorkloadState};

/// Launches and removes machines as the workload's policy decides.
///
/// The policies are greedy. Where a limit is in the way, carrying out their answer can reveal more to do, such as a place
/// for demand that was left out. They are then asked again, so that this does not wait for the next plan.
pub(crate) fn scale(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    withdraw_orphans(draft);
    let (first, warnings) = (draft.steps().len(), draft.report.warnings.len());
    once(draft, state, seen_at);
    let steps = &draft.steps()[first..];
    if steps.is_empty() || draft.snapshot.policy.is_ray_exact() || !has_met_a_limit(draft, steps) {
        return;
    }
    for _ in 1..ROUNDS {
        let mut next = draft.clone();
        next.report.warnings.truncate(warnings);
        next.report.unplaced.clear();
        once(&mut next, state, seen_at);
        let (before, more) = next.steps().split_at(draft.steps().len());
        if more.is_empty() || contradict(&before[first..], more) {
            return;
        }
        *draft = next;
    }
}

/// The second is nearly always the last.
const ROUNDS: usize = 5;

fn has_met_a_limit(draft: &Draft<'_>, steps: &[Step]) -> bool {
    use EndCause::{MaxPerPool, MaxTotal, Outdated, PendingIdle, PoolGone, Unready};
    let is_forced = |step: &Step| {
        matches!(
            step.reason,
            Reason::Removed { cause: MaxPerPool | MaxTotal | Outdated | PendingIdle | PoolGone | Unready }
                | Reason::Wanted { cause: LaunchCause::Min }
        )
    };
    let mut sizes: BTreeMap<&PoolId, u32> = BTreeMap::new();
    for instance in draft.instances.values().filter(|i| !i.state().name().is_final()) {
        *sizes.entry(instance.pool()).or_default() += 1;
    }
    draft.displaced
        || draft.memory.pools.values().any(|pool| pool.shortage.is_some())
        || draft.report.unplaced.iter().any(|left| !left.impossible)
        || steps.iter().any(is_forced)
        || sizes.iter().any(|(id, &size)| draft.pool(id).is_none_or(|pool| size >= pool.max))
}

/// A later round adds to the earlier ones, and takes nothing back.
fn contradict(earlier: &[Step], later: &[Step]) -> bool {
    let decided: BTreeSet<_> = earlier.iter().map(|step| &step.instance).collect();
    later.iter().any(|step| decided.contains(&step.instance))
}

/// Queued launches of pools that are no longer configured must not take the room of others.
fn withdraw_orphans(draft: &mut Draft<'_>) {
    for serial in draft.serials(|i| i.state().name() == StateName::Queued && draft.pool(i.pool()).is_none()) {
        let cause = EndCause::PoolGone;
        draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
    }
}

fn once(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    let snapshot = draft.snapshot;
    match (&snapshot.policy.workload, &state.cluster) {
        (WorkloadPolicy::Ray(policy), _) => ray::scale(draft, policy, state, seen_at),
        (WorkloadPolicy::Polars(_), _) => polars::scale(draft, seen_at),
        (WorkloadPolicy::Kubernetes(policy), Some(cluster)) => pods::scale(draft, policy, cluster, seen_at),
        // Its pods were not observed.
        (WorkloadPolicy::Kubernetes(_), None) => {}
    }
}
