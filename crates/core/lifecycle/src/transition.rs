//! The table of legal transitions. Everything that is not in it is illegal.

use crate::event::Event;
use crate::instance::{Entered, FailedTermination, HISTORY_MAX, Instance};
use crate::state::{State, StateName};
use alloc::sync::Arc;
use core::fmt;
use ostler_model::{EndCause, InstanceId, Timestamp};

/// An event that cannot happen in this state. The record is unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IllegalTransition {
    /// The record.
    pub instance: InstanceId,
    /// Where it is.
    pub from: StateName,
    /// What was said to have happened.
    pub event: &'static str,
}

impl fmt::Display for IllegalTransition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "instance {} cannot go on from {} by {}", self.instance, self.from, self.event)
    }
}
impl core::error::Error for IllegalTransition {}

impl Instance {
    /// Applies one event: the only way a state changes.
    ///
    /// # Errors
    /// [`IllegalTransition`] if the table has no such edge; the record is then unchanged.
    pub fn transition(&mut self, event: &Event, now: Timestamp) -> Result<(), IllegalTransition> {
        let Some(next) = next(&self.0.state, event, self.was_starting()) else {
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
        if let Event::Renamed { .. } = event {
            return Ok(()); // it is where it was
        }
        // A clock that was set back must not make a later state look older than an earlier one.
        fields.since = now.max(fields.since);
        if fields.history.len() == HISTORY_MAX {
            fields.history.remove(0);
        }
        fields.history.push(Entered { state: fields.state.name(), at: fields.since });
        Ok(())
    }

    /// Did its drain, if it has one, begin before its node had come up?
    fn was_starting(&self) -> bool {
        use StateName::{Allocated, DrainRequested, Draining, Installing, UndrainRequested};
        let mut states = self.0.history.iter().rev().map(|entered| entered.state);
        let before = states.find(|state| !matches!(state, DrainRequested | Draining | UndrainRequested));
        matches!(before, Some(Allocated | Installing))
    }
}

/// The state after an event, `None` if it cannot happen.
fn next(state: &State, event: &Event, was_starting: bool) -> Option<State> {
    use Event as E;
    use State as S;
    Some(match (event, state) {
        // A queued instance's turn came.
        (E::LaunchRequested { .. }, S::Queued) => S::Requested,
        // The request was not answered in time, and is made again later.
        (E::LaunchRequeued, S::Requested) => S::Queued,
        // Nobody needs it, and the provider has not been asked.
        (E::Withdrawn { cause }, S::Queued)
        // The provider has cancelled a launch that nothing needed. Ray has no such transition.
        | (E::Withdrawn { cause: cause @ EndCause::PendingIdle }, S::Requested) => {
            S::Terminated { cloud: None, cause: *cause }
        }
        // The machine that was asked for is there.
        (E::Allocated { cloud }, S::Requested) => S::Allocated { cloud: cloud.clone() },
        // The machine is the same, its id is not.
        (E::Renamed { cloud }, _) => state.renamed(cloud)?,
        // The provider refused. If the machine is still needed, there will be a new record.
        (E::LaunchFailed { failure }, S::Requested) => S::AllocationFailed { failure: failure.clone() },
        // The machine is there, and its node never came up.
        (E::AllocationTimedOut, S::Allocated { cloud }) => S::AllocationTimedOut { cloud: cloud.clone() },
        // The machine is up and gets its software.
        (E::InstallStarted, S::Allocated { cloud }) => S::Installing { cloud: cloud.clone() },
        // The software could not be put on it.
        (E::InstallFailed { failure }, S::Installing { cloud }) => {
            S::InstallFailed { cloud: cloud.clone(), failure: failure.clone() }
        }
        // The workload sees the node.
        (E::NodeUp { node }, S::Allocated { cloud } | S::Installing { cloud }) => {
            S::Running { cloud: cloud.clone(), node: node.clone() }
        }
        // It should go; the workload decides whether it may.
        (E::DrainRequested { cause, deadline, .. }, S::Running { cloud, node })
        | (
            E::DrainRequested { cause, deadline, starting: Some(node) },
            S::Allocated { cloud } | S::Installing { cloud },
        ) => {
            S::DrainRequested { cloud: cloud.clone(), node: node.clone(), cause: *cause, deadline: *deadline }
        }
        // The workload refused the drain, did nothing about it, or cancelled it. The machine is what it was before.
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
        // It is needed again, or marked for a drain that is not wanted. Repeated if it fails.
        (
            E::UndrainRequested,
            S::Running { cloud, node }
            | S::DrainRequested { cloud, node, .. }
            | S::Draining { cloud, node: Some(node), .. }
            | S::UndrainRequested { cloud, node },
        ) => S::UndrainRequested { cloud: cloud.clone(), node: node.clone() },
        // The workload drains it, because Ostler asked for it or by itself.
        (
            E::NodeDraining,
            S::Allocated { cloud } | S::Running { cloud, .. } | S::DrainRequested { cloud, .. },
        ) => S::Draining {
            cloud: cloud.clone(),
            node: state.node().cloned(),
            cause: state.end_cause().unwrap_or(EndCause::NodeDraining),
        },
        // The node is gone, the machine is left over.
        (
            E::NodeGone { cause },
            S::Allocated { cloud }
            | S::Installing { cloud }
            | S::Running { cloud, .. }
            | S::DrainRequested { cloud, .. }
            | S::Draining { cloud, .. }
            | S::UndrainRequested { cloud, .. },
        ) => S::Drained { cloud: cloud.clone(), cause: state.end_cause().unwrap_or(*cause) },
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
        ) => S::Terminating { cloud: cloud.clone(), cause: state.end_cause().unwrap_or(*cause) },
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
        ) => S::Terminated { cloud: Some(cloud.clone()), cause: state.end_cause().unwrap_or(*cause) },
        _ => return None,
    })
}
