//! The instance record, which tracks one machine from the decision to launch it until its termination.
//!
//! A record's *offering* is the kind of machine, within its pool, that it is for. A machine is *adopted* if Ostler
//! found it in a provider's listing without having a record of it.

use crate::state::{State, StateName};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{
    CloudId, Failure, InstanceId, LaunchCause, LaunchToken, Millis, NodeKind, OfferingId, Timestamp,
};
use serde::{Deserialize, Serialize};

/// The maximum length of a record's history. A normal lifecycle has about ten entries, but a record alternates between
/// `Terminating` and `TerminationFailed` for as long as the provider refuses the termination.
pub const HISTORY_MAX: usize = 32;

/// The stored record of one machine. It is copy-on-write, and therefore cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Instance(pub(crate) Arc<Fields>);

/// The data of an [`Instance`], whose accessors document the fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fields {
    pub(crate) id: InstanceId,
    /// `None` if the name is the same as `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<InstanceId>,
    pub(crate) serial: u64,
    #[serde(rename = "pool")]
    pub(crate) offering: OfferingId,
    pub(crate) kind: NodeKind,
    pub(crate) launch_hash: String,
    #[serde(rename = "launched_for")]
    pub(crate) launch_cause: Option<LaunchCause>,
    pub(crate) attempt: u32,
    pub(crate) epoch: u32,
    pub(crate) state: State,
    pub(crate) since: Timestamp,
    pub(crate) history: Vec<HistoryEntry>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failed_termination: Option<FailedTermination>,
}

/// Why a machine has not been terminated yet. It is kept outside of the state, because each retry changes the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedTermination {
    /// When the first attempt began.
    pub since: Timestamp,
    /// The error of the latest failed attempt.
    pub failure: Failure,
}

/// A state that a record has entered, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEntry {
    pub state: StateName,
    pub at: Timestamp,
}

impl Instance {
    /// Creates a record in [`State::Queued`], for a machine that is to be launched.
    pub fn queued(
        id: InstanceId,
        serial: u64,
        offering: OfferingId,
        cause: LaunchCause,
        now: Timestamp,
    ) -> Self {
        Self::new(id, serial, offering, NodeKind::Worker, Some(cause), State::Queued, now)
    }

    /// Creates a record in [`State::Allocated`], for an existing machine that has no record. The launch hash is unknown
    /// and left empty, so the machine never counts as outdated. `cloud` is the provider's id of the machine.
    pub fn adopted(
        id: InstanceId,
        serial: u64,
        offering: OfferingId,
        kind: NodeKind,
        cloud: CloudId,
        now: Timestamp,
    ) -> Self {
        Self::new(id, serial, offering, kind, None, State::Allocated { cloud }, now)
    }

    /// Sets the [name](Self::name) of an adopted machine that was originally launched for another record.
    #[must_use]
    pub fn with_name(mut self, name: Option<&InstanceId>) -> Self {
        Arc::make_mut(&mut self.0).name = name.filter(|name| *name != self.id()).cloned();
        self
    }

    /// Records that the provider launched a different offering of the pool than the requested one.
    pub fn correct_offering(&mut self, offering: OfferingId) {
        Arc::make_mut(&mut self.0).offering = offering;
    }

    /// Copies the launch hash from a machine's previous record, so that the machine can still become outdated.
    #[must_use]
    pub fn with_launch_hash(mut self, launch_hash: &str) -> Self {
        Arc::make_mut(&mut self.0).launch_hash = launch_hash.into();
        self
    }

    /// Replaces timestamps in the future with `now`. Such timestamps remain after the clock was set back, and would
    /// make timeouts last too long. A drain deadline is moved back by the same amount as the start of the current
    /// state.
    pub fn clamp_times_to(&mut self, now: Timestamp) {
        let ahead = self.0.since.since(now);
        if ahead.0 == 0 {
            return;
        }
        let fields = Arc::make_mut(&mut self.0);
        fields.since = now;
        for entry in &mut fields.history {
            entry.at = entry.at.min(now);
        }
        if let State::DrainRequested { deadline: Some(deadline), .. } = &mut fields.state {
            *deadline = *deadline - ahead;
        }
    }

    /// Excludes a period in which Ostler was not running from the timeout of the current state.
    pub fn skip_unobserved_time(&mut self, span: Millis, now: Timestamp) {
        Arc::make_mut(&mut self.0).since = now.min(self.0.since + span);
    }

    fn new(
        id: InstanceId,
        serial: u64,
        offering: OfferingId,
        kind: NodeKind,
        launch_cause: Option<LaunchCause>,
        state: State,
        now: Timestamp,
    ) -> Self {
        let history = alloc::vec![HistoryEntry { state: state.name(), at: now }];
        Self(Arc::new(Fields {
            id,
            name: None,
            serial,
            offering,
            kind,
            launch_hash: String::new(),
            launch_cause,
            attempt: 0,
            epoch: 0,
            state,
            since: now,
            history,
            failed_termination: None,
        }))
    }

    #[inline]
    pub fn id(&self) -> &InstanceId {
        &self.0.id
    }

    /// The name of the machine's worker: the id of the record that the machine was launched for. It differs from
    /// [`Self::id`] only for an adopted machine.
    pub fn name(&self) -> &InstanceId {
        self.0.name.as_ref().unwrap_or(&self.0.id)
    }

    /// A number that increases with each new record of the workload.
    #[inline]
    pub fn serial(&self) -> u64 {
        self.0.serial
    }

    #[inline]
    pub fn offering(&self) -> &OfferingId {
        &self.0.offering
    }

    /// Whether the machine is a head or a worker.
    #[inline]
    pub fn kind(&self) -> NodeKind {
        self.0.kind
    }

    /// A hash of the offering's launch configuration at the latest launch attempt. The machine is outdated if the
    /// current hash differs. It is empty before the first attempt, and if it is unknown for an adopted machine.
    pub fn launch_hash(&self) -> &str {
        &self.0.launch_hash
    }

    /// Why the machine was launched. `None` for an adopted machine.
    #[inline]
    pub fn launch_cause(&self) -> Option<LaunchCause> {
        self.0.launch_cause
    }

    /// The number of launch attempts so far.
    #[inline]
    pub fn attempt(&self) -> u32 {
        self.0.attempt
    }

    /// The number of transitions so far. Calls such as launches and drains, and their results, carry the epoch, so that
    /// stale ones can be ignored.
    #[inline]
    pub fn epoch(&self) -> u32 {
        self.0.epoch
    }

    #[inline]
    pub fn state(&self) -> &State {
        &self.0.state
    }

    /// When the record entered its current state.
    #[inline]
    pub fn since(&self) -> Timestamp {
        self.0.since
    }

    /// The last [`HISTORY_MAX`] states, ending with the current one.
    pub fn history(&self) -> &[HistoryEntry] {
        &self.0.history
    }

    /// Set once an attempt to terminate the machine has failed.
    pub fn failed_termination(&self) -> Option<&FailedTermination> {
        self.0.failed_termination.as_ref()
    }

    /// The idempotency token of the current launch attempt.
    pub fn token(&self) -> LaunchToken {
        LaunchToken::from_attempt(&self.0.id, self.0.attempt)
    }
}
