//! Carries out what a policy decided: launches and removals, the same way for every kind of workload.

use crate::draft::{Draft, Serial};
use crate::memory::LastLaunch;
use crate::reason::Reason;
use crate::steps::reclaim::time_to_stop;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{EndCause, NodeStatus, Timestamp};
use ostler_scaling::decision::Launch;
use ostler_scaling::quote::Quote;

/// Queues launches, and returns their records. In every question the offerings of the configuration come first.
pub(crate) fn launch(draft: &mut Draft<'_>, launch: &Launch) -> Vec<Serial> {
    let Some(offering) = draft.snapshot.offerings.get(launch.offering.0) else { return Vec::new() };
    let (mut queued, cause) = (Vec::new(), launch.cause);
    for _ in 0..launch.count {
        let (serial, id) = draft.memory.next_id();
        queued.push(serial);
        let instance = Instance::queued(id, serial, offering.id.clone(), cause, draft.snapshot.now);
        draft.create(instance, Reason::Wanted { cause });
    }
    queued
}

/// Reports what the launches of this plan cost, until there are others.
pub(crate) fn quote(draft: &mut Draft<'_>, quote: Option<Quote>) {
    let Some(quote) = quote else { return };
    draft.report.last_launch = Some(LastLaunch { at: draft.snapshot.now, quote });
    if draft.memory.serial != draft.snapshot.memory.serial {
        draft.memory.last_launch = draft.report.last_launch;
    }
}

/// Removes a machine in the way that its state allows. `seen_at`: when the workload was observed.
pub(crate) fn remove(draft: &mut Draft<'_>, serial: Serial, cause: EndCause, seen_at: Timestamp) {
    let instance = &draft.instances[&serial];
    let overrides = &draft.memory.overrides;
    let is_ordered = cause == EndCause::Asked && overrides.to_drain.contains(instance.id());
    let must_stay = overrides.keeps(instance) && !is_ordered || draft.notices.cannot_end(instance);
    // Neither stops a provider from taking a machine away.
    if must_stay && cause != EndCause::Reclaimed {
        return;
    }
    let event = match draft.instances[&serial].state().name() {
        StateName::Queued => Some(Event::Withdrawn { cause }),
        // A launch in flight cannot be cancelled. Its record stays, and counts toward the limits, until the machine
        // appears; then the machine is terminated. If the record closed now, its successor would be one too many.
        StateName::Requested => None,
        StateName::Allocated | StateName::Installing => {
            drain_of_starting_node(draft, serial, cause).or(Some(Event::TerminationRequested { cause }))
        }
        StateName::Running => release(draft, serial, cause, seen_at),
        _ => None,
    };
    if let Some(event) = event {
        draft.apply(serial, event, Reason::Removed { cause });
    }
}

/// A Kubernetes node that has registered can get a pod at any moment, so it is drained although it does not count as up.
/// `None` if the machine has no such node, if it is drained already, or if a drain would leave it standing.
pub(crate) fn drain_of_starting_node(draft: &Draft<'_>, serial: Serial, cause: EndCause) -> Option<Event> {
    let (snapshot, instance) = (draft.snapshot, &draft.instances[&serial]);
    let drains = snapshot.policy.kubernetes().is_some() && snapshot.policy.shutdown.is_none();
    if !drains || draft.notices.cannot_end(instance) {
        return None;
    }

    let node = draft.members().node_on(instance).filter(|node| node.status != NodeStatus::Drained)?;
    let deadline = Some(snapshot.now + snapshot.policy.drain_grace);
    Some(Event::DrainRequested { cause, deadline, starting: Some(node.id.clone()) })
}

/// How a machine goes whose node is up.
fn release(draft: &Draft<'_>, serial: Serial, cause: EndCause, seen_at: Timestamp) -> Option<Event> {
    let policy = &draft.snapshot.policy;
    if policy.polars().is_some() {
        // The scheduler has already said which workers may go.
        return Some(Event::TerminationRequested { cause });
    }
    if seen_at <= draft.instances[&serial].since() {
        // The observation is older than the node, or than the drain that it came back from.
        return None;
    }
    if cause == EndCause::Unready {
        // Nothing on the node would answer a drain.
        return Some(Event::NodeGone { cause });
    }
    let waits_for_all_work =
        (cause.is_idle() || cause == EndCause::Consolidated) && policy.kubernetes().is_none();
    let end = draft.notices.get(&draft.instances[&serial]).and_then(|notice| notice.at);
    let end = end.filter(|at| *at > draft.snapshot.now).unwrap_or(Timestamp(u64::MAX));
    let lasts = match cause {
        EndCause::Reclaimed => policy.drain_grace.max(time_to_stop(draft, serial)),
        _ => policy.drain_grace,
    };
    let deadline = (!waits_for_all_work).then(|| end.min(draft.snapshot.now + lasts));
    Some(Event::DrainRequested { cause, deadline, starting: None })
}
