//! Effects: the calls to a provider or a workload that an instance record (Ostler's stored state of one machine)
//! requires. The effect is derived from the record alone, so it can be repeated after a crash.

use crate::instance::Instance;
use crate::state::{State, StateName};
use ostler_model::{
    Backoff, CloudId, InstanceId, LaunchToken, Millis, NodeId, OfferingId, RemovalCause, Timestamp,
};
use serde::{Deserialize, Serialize};

/// A call that has to be made for an instance record. Repeating it is harmless: `instance` and `epoch` identify it, and
/// a launch also carries an idempotency token for the provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    pub instance: InstanceId,
    /// The kind of machine, within its pool.
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// The record's number of state changes when the effect was derived. A result with an older epoch is stale.
    pub epoch: u32,
    /// The earliest time to run the effect, which includes the backoff after earlier failures.
    pub not_before: Timestamp,
    #[serde(rename = "act")]
    pub kind: EffectKind,
}

/// The call that an [`Effect`] makes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "act")]
pub enum EffectKind {
    /// Request a machine from the provider.
    Launch {
        /// Makes the launch idempotent.
        token: LaunchToken,
        /// The number of this launch attempt, starting at 1.
        attempt: u32,
    },
    /// Install and start the workload's software on the machine, as Ray's node updaters do.
    Install {
        /// The provider's id of the machine.
        cloud: CloudId,
        /// The launch attempt that created the machine.
        attempt: u32,
    },
    /// Request the workload to drain the node.
    Drain {
        node: NodeId,
        cause: RemovalCause,
        /// When the node's work must have finished or moved. `None` leaves the timing to the workload.
        deadline: Option<Timestamp>,
    },
    /// Request the workload to cancel the drain of the node.
    Undrain { node: NodeId },
    /// Request the provider to terminate the machine. `cloud` is the provider's id of it.
    Terminate { cloud: CloudId, cause: RemovalCause },
}

/// The backoff after a failed termination or drain. A machine costs money while it exists, so retries are at most a
/// minute apart.
const BACKOFF: Backoff = Backoff { initial: Millis::secs(1), max: Millis::secs(60) };

/// An earlier drain request within this time counts as a failed attempt of the current one.
const DRAIN_RETRY_WINDOW: Millis = Millis::secs(600);

/// The effect that this record requires, if any. The effect may not be due yet: the caller must wait until
/// [`Effect::not_before`].
pub fn due_effect(instance: &Instance) -> Option<Effect> {
    let kind = match instance.state() {
        State::Requested => EffectKind::Launch { token: instance.token(), attempt: instance.attempt() },
        State::Installing { cloud } => {
            EffectKind::Install { cloud: cloud.clone(), attempt: instance.attempt() }
        }
        State::DrainRequested { node, cause, deadline, .. } => {
            EffectKind::Drain { node: node.clone(), cause: *cause, deadline: *deadline }
        }
        State::UndrainRequested { node, .. } => EffectKind::Undrain { node: node.clone() },
        State::Terminating { cloud, cause } => EffectKind::Terminate { cloud: cloud.clone(), cause: *cause },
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
        offering: instance.offering().clone(),
        epoch: instance.epoch(),
        not_before: instance.since() + backoff(instance),
        kind,
    })
}

/// The delay before the record's effect runs, from the number of failed attempts in its history.
fn backoff(instance: &Instance) -> Millis {
    let state = instance.state().name();
    let entered_at = instance.since();
    let history = instance.history().iter();
    // A drain has no failure state, so its earlier requests count as the failures.
    let failures = match state {
        StateName::Terminating => history.filter(|entry| entry.state == StateName::TerminationFailed).count(),
        StateName::DrainRequested | StateName::UndrainRequested => history
            .filter(|entry| {
                entry.state == state
                    && entry.at < entered_at
                    && entered_at.since(entry.at) <= DRAIN_RETRY_WINDOW
            })
            .count(),
        _ => 0,
    };
    BACKOFF.delay_after(u32::try_from(failures).unwrap_or(u32::MAX))
}
