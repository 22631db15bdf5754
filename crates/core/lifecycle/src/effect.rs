//! The effect that a record requires. It follows from the record alone.

use crate::instance::Instance;
use crate::state::State;
use ostler_model::{
    Backoff, CloudId, EndCause, InstanceId, LaunchToken, Millis, NodeId, OfferingId, Timestamp,
};
use serde::{Deserialize, Serialize};

/// Something to do for a record. Repeating it is harmless: `instance` and `epoch` identify it, and a launch also
/// carries a token that the provider knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The record.
    pub instance: InstanceId,
    pub pool: OfferingId,
    /// The transition of the record that requires it.
    pub epoch: u32,
    /// Not before this time.
    pub not_before: Timestamp,
    /// What to do.
    pub act: Act,
}

/// What to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "act")]
pub enum Act {
    /// Ask the provider for a machine.
    Launch {
        /// Makes it idempotent.
        token: LaunchToken,
        /// How often it has been asked for.
        attempt: u32,
    },
    /// Prepare the machine.
    Install {
        /// The machine.
        cloud: CloudId,
        /// The attempt that it comes from.
        attempt: u32,
    },
    /// Ask the workload to let the node go.
    Drain {
        node: NodeId,
        cause: EndCause,
        /// By when its work should have left.
        deadline: Option<Timestamp>,
    },
    /// Ask the workload to take the drain of the node back.
    Undrain { node: NodeId },
    /// Ask the provider to end the machine.
    Terminate {
        /// The machine.
        cloud: CloudId,
        cause: EndCause,
    },
}

/// After a failed termination or drain. A machine costs money while it exists, so its termination is retried at least
/// once a minute.
const BACKOFF: Backoff = Backoff { first: Millis::secs(1), most: Millis::secs(60) };

/// Earlier drains within this time count as attempts of the same one.
const DRAIN_AGAIN_WITHIN: Millis = Millis::secs(600);

/// The effect that this record requires, if any.
pub fn due_effect(instance: &Instance) -> Option<Effect> {
    let act = match instance.state() {
        State::Requested => Act::Launch { token: instance.token(), attempt: instance.attempt() },
        State::Installing { cloud } => Act::Install { cloud: cloud.clone(), attempt: instance.attempt() },
        State::DrainRequested { node, cause, deadline, .. } => {
            Act::Drain { node: node.clone(), cause: *cause, deadline: *deadline }
        }
        State::UndrainRequested { node, .. } => Act::Undrain { node: node.clone() },
        State::Terminating { cloud, cause } => Act::Terminate { cloud: cloud.clone(), cause: *cause },
        State::Queued
        | State::Allocated { .. }
        | State::Running { .. }
        | State::Draining { .. }
        | State::Drained { .. }
        | State::Terminated { .. }
        | State::AllocationFailed { .. }
        | State::AllocationTimedOut { .. }
        | State::InstallFailed { .. }
        | State::TerminationFailed { .. } => return None,
    };
    Some(Effect {
        instance: instance.id().clone(),
        pool: instance.offering().clone(),
        epoch: instance.epoch(),
        not_before: instance.since() + backoff(instance),
        act,
    })
}

/// How long to wait before a failed effect is repeated.
fn backoff(instance: &Instance) -> Millis {
    use crate::state::StateName::{DrainRequested, Terminating, TerminationFailed, UndrainRequested};
    let since = instance.since();
    let refused = instance.history().iter().filter(|entered| match instance.state().name() {
        Terminating => entered.state == TerminationFailed,
        again @ (DrainRequested | UndrainRequested) => {
            entered.state == again && entered.at < since && since.since(entered.at) <= DRAIN_AGAIN_WITHIN
        }
        _ => false,
    });
    BACKOFF.after(u32::try_from(refused.count()).unwrap_or(u32::MAX))
}
