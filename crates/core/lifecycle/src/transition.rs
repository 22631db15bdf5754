//! The table of legal state transitions of an instance record, which is Ostler's stored state of one machine. Any
//! combination of state and event that is not listed is an error.

use crate::event::Event;
use crate::instance::{FailedTermination, HISTORY_MAX, HistoryEntry, Instance};
use crate::state::{State, StateName};
use alloc::sync::Arc;
use core::fmt;
use ostler_model::{InstanceId, RemovalCause, Timestamp};

/// The error for an event that is not legal in the record's current state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IllegalTransition {
    pub instance: InstanceId,
    /// The record's current state.
    pub from: StateName,
    /// The [code](Event::code) of the rejected event.
    pub event: &'static str,
}

impl fmt::Display for IllegalTransition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "instance {} cannot go on from {} by {}", self.instance, self.from, self.event)
    }
}
impl core::error::Error for IllegalTransition {}

impl Instance {
    /// Applies an event to the record. This is the only way to change its state.
    ///
    /// Every legal event increments the record's [epoch](Self::epoch). Every event but `Renamed` also restarts the
    /// state's timeout, and is added to the history. `LaunchRequested` counts a launch attempt and stores its launch
    /// hash, and `TerminationFailed` stores its error.
    ///
    /// # Errors
    /// Returns [`IllegalTransition`] and leaves the record unchanged if the event is not legal in the current state.
    pub fn transition(&mut self, event: &Event, now: Timestamp) -> Result<(), IllegalTransition> {
        let Some(next) = next_state(&self.0.state, event, self.was_starting()) else {
            return Err(IllegalTransition {
                instance: self.0.id.clone(),
                from: self.0.state.name(),
                event: event.code(),
            });
        };

        let fields = Arc::make_mut(&mut self.0);
        if let Event::LaunchRequested { launch_hash } = event {
            fields.attempt += 1;
            fields.launch_hash.clone_from(launch_hash);
        }
        if let Event::TerminationFailed { failure } = event {
            let since = fields.failed_termination.as_ref().map_or(fields.since, |failed| failed.since);
            fields.failed_termination = Some(FailedTermination { since, failure: failure.clone() });
        }
        fields.state = next;
        fields.epoch += 1;

        // A new machine id does not restart the state's timeout, and adds nothing to the history.
        if let Event::Renamed { .. } = event {
            return Ok(());
        }
        // A clock that was set back must not make a later state look older than an earlier one.
        fields.since = now.max(fields.since);
        if fields.history.len() == HISTORY_MAX {
            fields.history.remove(0);
        }
        fields.history.push(HistoryEntry { state: fields.state.name(), at: fields.since });
        Ok(())
    }

    /// Whether the node had not come up yet when its current drain began. If that drain is cancelled, the record
    /// returns to `Allocated` rather than `Running`.
    fn was_starting(&self) -> bool {
        use StateName::{Allocated, DrainRequested, Draining, Installing, UndrainRequested};
        let mut states = self.0.history.iter().rev().map(|entry| entry.state);
        let before = states.find(|state| !matches!(state, DrainRequested | Draining | UndrainRequested));
        matches!(before, Some(Allocated | Installing))
    }
}

/// The state after an event, or `None` if the event is not legal in `state`. `cloud` is the provider's id of the
/// machine. For `was_starting`, see [`Instance::was_starting`].
fn next_state(state: &State, event: &Event, was_starting: bool) -> Option<State> {
    use Event as E;
    use State as S;
    Some(match (event, state) {
        // A launch attempt begins.
        (E::LaunchRequested { .. }, S::Queued) => S::Requested,
        // The launch request timed out, and will be retried.
        (E::LaunchRequeued, S::Requested) => S::Queued,
        // The instance is no longer needed, and its launch has not been requested yet.
        (E::Withdrawn { cause }, S::Queued)
        // The provider has cancelled a launch that was no longer needed. Ray has no such transition.
        | (E::Withdrawn { cause: cause @ RemovalCause::UnneededWhileStarting }, S::Requested) => {
            S::Terminated { cloud: None, cause: *cause }
        }
        // The provider lists the requested machine.
        (E::Allocated { cloud }, S::Requested) => S::Allocated { cloud: cloud.clone() },
        // The provider has changed the machine's id.
        (E::Renamed { cloud }, _) => state.with_cloud_id(cloud)?,
        // The provider refused the launch. If a machine is still needed, the planner creates a new record.
        (E::LaunchFailed { failure }, S::Requested) => S::AllocationFailed { failure: failure.clone() },
        // The machine exists, but its node did not join in time.
        (E::AllocationTimedOut, S::Allocated { cloud }) => S::AllocationTimedOut { cloud: cloud.clone() },
        // The machine is up, and Ostler begins to install the workload's software on it.
        (E::InstallStarted, S::Allocated { cloud }) => S::Installing { cloud: cloud.clone() },
        (E::InstallFailed { failure }, S::Installing { cloud }) => {
            S::InstallFailed { cloud: cloud.clone(), failure: failure.clone() }
        }
        // The workload reports the node as up.
        (E::NodeUp { node }, S::Allocated { cloud } | S::Installing { cloud }) => {
            S::Running { cloud: cloud.clone(), node: node.clone() }
        }
        // Ostler requests a drain, which the workload may still reject.
        (E::DrainRequested { cause, deadline, .. }, S::Running { cloud, node })
        | (
            E::DrainRequested { cause, deadline, starting: Some(node) },
            S::Allocated { cloud } | S::Installing { cloud },
        ) => {
            S::DrainRequested { cloud: cloud.clone(), node: node.clone(), cause: *cause, deadline: *deadline }
        }
        // The workload rejected, ignored or cancelled the drain, so the record returns to its state before the drain.
        (
            E::DrainCancelled,
            S::DrainRequested { cloud, node, .. }
            | S::Draining { cloud, node: Some(node), .. }
            | S::UndrainRequested { cloud, node },
        ) => {
            if was_starting {
                S::Allocated { cloud: cloud.clone() }
            } else {
                S::Running { cloud: cloud.clone(), node: node.clone() }
            }
        }
        // The node is needed again, or is marked for a drain that Ostler does not want. A failed request is repeated.
        (
            E::UndrainRequested,
            S::Running { cloud, node }
            | S::DrainRequested { cloud, node, .. }
            | S::Draining { cloud, node: Some(node), .. }
            | S::UndrainRequested { cloud, node },
        ) => S::UndrainRequested { cloud: cloud.clone(), node: node.clone() },
        // The workload is draining the node, at Ostler's request or on its own.
        (
            E::NodeDraining,
            S::Allocated { cloud } | S::Running { cloud, .. } | S::DrainRequested { cloud, .. },
        ) => S::Draining {
            cloud: cloud.clone(),
            node: state.node().cloned(),
            cause: state.removal_cause().unwrap_or(RemovalCause::NodeDraining),
        },
        // The node is drained, dead or lost, but the machine still exists.
        (
            E::NodeGone { cause },
            S::Allocated { cloud }
            | S::Installing { cloud }
            | S::Running { cloud, .. }
            | S::DrainRequested { cloud, .. }
            | S::Draining { cloud, .. }
            | S::UndrainRequested { cloud, .. },
        ) => S::Drained { cloud: cloud.clone(), cause: state.removal_cause().unwrap_or(*cause) },
        // The machine is no longer needed, and no work on it has to finish first.
        (
            E::TerminationRequested { cause },
            S::Allocated { cloud }
            | S::Installing { cloud }
            | S::Running { cloud, .. }
            | S::Draining { cloud, .. }
            | S::Drained { cloud, .. }
            | S::AllocationTimedOut { cloud }
            | S::InstallFailed { cloud, .. }
            | S::TerminationFailed { cloud, .. },
        ) => S::Terminating { cloud: cloud.clone(), cause: state.removal_cause().unwrap_or(*cause) },
        // The termination failed and will be repeated.
        (E::TerminationFailed { failure }, S::Terminating { cloud, cause }) => {
            S::TerminationFailed { cloud: cloud.clone(), cause: *cause, failure: failure.clone() }
        }
        // The machine is no longer listed.
        (
            E::MachineGone { cause },
            S::Allocated { cloud }
            | S::Installing { cloud }
            | S::Running { cloud, .. }
            | S::DrainRequested { cloud, .. }
            | S::Draining { cloud, .. }
            | S::UndrainRequested { cloud, .. }
            | S::Drained { cloud, .. }
            | S::Terminating { cloud, .. }
            | S::AllocationTimedOut { cloud }
            | S::InstallFailed { cloud, .. }
            | S::TerminationFailed { cloud, .. },
        ) => S::Terminated { cloud: Some(cloud.clone()), cause: state.removal_cause().unwrap_or(*cause) },
        _ => return None,
    })
}
