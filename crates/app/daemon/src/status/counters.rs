//! Updates the Prometheus counters of launches, removals and terminations from the steps of each committed plan.
//!
//! Each machine has an *instance record* in Ostler's store, and a *step* creates such a record or changes its state.
//! The counters are labelled with the workload and the offering, which is the kind of machine.

use ostler_console::Counters;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{RemovalCause, WorkloadId};
use ostler_planner::{Reason, Step};

/// Counts one step of a plan. `event` is the step's state transition. `record` is the instance record after the plan,
/// or `None` if the plan has deleted it.
pub(super) fn count_step(
    counters: &mut Counters,
    workload: &WorkloadId,
    step: &Step,
    event: &Event,
    record: Option<&Instance>,
) {
    if let Some(cause) = removal_cause(step, record) {
        let labels = (workload.to_string(), step.offering.to_string(), cause.code().to_owned());
        *counters.removals.entry(labels).or_default() += 1;
    }

    let labels = (workload.to_string(), step.offering.to_string());
    let launches = counters.launches.entry(labels.clone()).or_default();
    match event {
        Event::LaunchRequested { .. } => launches.requested += 1,
        Event::LaunchFailed { .. } => launches.refused += 1,
        Event::Allocated { .. } => launches.allocated += 1,
        Event::NodeUp { .. } => {
            launches.joined += 1;
            launches.join_seconds += record.map_or(0.0, join_seconds);
        }
        Event::TerminationFailed { .. } => *counters.terminations_failed.entry(labels).or_default() += 1,
        // A machine that has disappeared without a termination call does not count as terminated.
        Event::MachineGone { .. }
            if matches!(step.reason, Reason::Removed { .. }) && record.is_none_or(was_terminated) =>
        {
            *counters.terminated.entry(labels).or_default() += 1;
        }
        Event::DrainCancelled if matches!(step.reason, Reason::DrainRejected { .. }) => {
            *counters.drains_rejected.entry(workload.to_string()).or_default() += 1;
        }
        _ => {}
    }
}

/// The cause of the removal that a step counts as, or `None` if it counts as none. A removal takes several steps, and
/// is counted at the one after which it can no longer be cancelled.
fn removal_cause(step: &Step, record: Option<&Instance>) -> Option<RemovalCause> {
    match (step.event.as_ref()?, &step.reason) {
        // The launch was cancelled before a machine was created.
        (Event::Withdrawn { cause }, _) => Some(*cause),
        // Count the first request to terminate the machine, and not its retries.
        (Event::TerminationRequested { cause }, _)
            if record.is_none_or(|record| record.failed_termination().is_none()) =>
        {
            Some(*cause)
        }
        // Some machines stop by themselves after their drain, and never get a termination request.
        (Event::MachineGone { .. }, Reason::Removed { cause })
            if record.is_some_and(|record| !was_terminated(record)) =>
        {
            Some(*cause)
        }
        _ => None,
    }
}

/// Whether Ostler has ever asked the provider to terminate the record's machine.
fn was_terminated(record: &Instance) -> bool {
    record.history().iter().any(|entered| entered.state == StateName::Terminating)
}

/// The seconds from the first launch request until the node joined. Zero if the record's history is missing either.
fn join_seconds(record: &Instance) -> f64 {
    let entered_at =
        |state| record.history().iter().find(|entered| entered.state == state).map(|entered| entered.at);
    match (entered_at(StateName::Requested), entered_at(StateName::Running)) {
        (Some(requested_at), Some(joined_at)) => joined_at.since(requested_at).0 as f64 / 1000.0,
        _ => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{Failure, FailureClass, NodeKind, Timestamp};

    /// Applies the events to the record of a running node, and returns how many removals are counted.
    fn removals(events: &[Event]) -> usize {
        let mut record =
            Instance::adopted("i".into(), 1, "p".into(), NodeKind::Worker, "c".into(), Timestamp(0));
        record.transition(&Event::NodeUp { node: "n".into() }, Timestamp(0)).expect("legal");

        let mut count = 0;
        for event in events {
            record.transition(event, Timestamp(1)).expect("legal");
            let reason = Reason::Removed { cause: RemovalCause::Idle };
            let step =
                Step { instance: "i".into(), offering: "p".into(), event: Some(event.clone()), reason };
            if removal_cause(&step, Some(&record)).is_some() {
                count += 1;
            }
        }
        count
    }

    #[test]
    fn a_drained_node_counts_as_one_removal_and_a_cancelled_drain_as_none() {
        let cause = RemovalCause::Idle;
        let drain = || Event::DrainRequested { cause, deadline: None, starting: None };
        let end = || Event::TerminationRequested { cause };
        let gone = || Event::MachineGone { cause };
        let refused = Event::TerminationFailed { failure: Failure::new(FailureClass::Transient, "later") };

        assert_eq!(removals(&[drain(), Event::NodeGone { cause }, end(), refused, end(), gone()]), 1);
        assert_eq!(removals(&[drain(), gone()]), 1);
        assert_eq!(removals(&[drain(), Event::DrainCancelled]), 0);
    }
}
