//! The record.

use crate::state::{State, StateName};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{
    CloudId, Failure, InstanceId, LaunchCause, LaunchToken, Millis, NodeKind, OfferingId, Timestamp,
};
use serde::{Deserialize, Serialize};

/// Entries of a record's history that are kept. A life has about ten; a machine that a provider refuses to end
/// goes round Terminating and TerminationFailed for as long as it refuses, and must not grow the record.
pub const HISTORY_MAX: usize = 32;

/// The record of one machine, from the decision to launch it to its end. It is cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Instance(pub(crate) Arc<Fields>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fields {
    pub(crate) id: InstanceId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<InstanceId>,
    pub(crate) serial: u64,
    pub(crate) pool: OfferingId,
    pub(crate) kind: NodeKind,
    pub(crate) launch_hash: String,
    pub(crate) launched_for: Option<LaunchCause>,
    pub(crate) attempt: u32,
    pub(crate) epoch: u32,
    pub(crate) state: State,
    pub(crate) since: Timestamp,
    pub(crate) history: Vec<Entered>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failed_termination: Option<FailedTermination>,
}

/// Why a machine still exists that should be gone. It outlasts the attempts, each of which is a new state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedTermination {
    /// When the first attempt began.
    pub since: Timestamp,
    /// How the last one ended.
    pub failure: Failure,
}

/// When a state was entered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entered {
    pub state: StateName,
    pub at: Timestamp,
}

impl Instance {
    /// A new record in [`State::Queued`].
    pub fn queued(id: InstanceId, serial: u64, pool: OfferingId, cause: LaunchCause, now: Timestamp) -> Self {
        Self::born(id, serial, pool, NodeKind::Worker, Some(cause), State::Queued, now)
    }

    /// A record in [`State::Allocated`] for a machine that exists without one. Its launch hash is unknown and left
    /// empty, which never counts as outdated.
    pub fn adopted(
        id: InstanceId,
        serial: u64,
        pool: OfferingId,
        kind: NodeKind,
        cloud: CloudId,
        now: Timestamp,
    ) -> Self {
        Self::born(id, serial, pool, kind, None, State::Allocated { cloud }, now)
    }

    /// The same for a machine that was launched for another record, and goes by the id of that.
    #[must_use]
    pub fn named(mut self, name: Option<&InstanceId>) -> Self {
        Arc::make_mut(&mut self.0).name = name.filter(|name| *name != self.id()).cloned();
        self
    }

    /// The provider has launched another offering of the pool than the one that was asked for.
    pub fn correct_offering(&mut self, offering: OfferingId) {
        Arc::make_mut(&mut self.0).pool = offering;
    }

    /// The same for a machine that goes on under a new record, and is outdated when it would have been under the old one.
    #[must_use]
    pub fn launched_with(mut self, launch_hash: &str) -> Self {
        Arc::make_mut(&mut self.0).launch_hash = launch_hash.into();
        self
    }

    /// Replaces times after `now` by `now`. They were taken before the clock was set back, and timeouts that start at
    /// them would last too long.
    pub fn not_after(&mut self, now: Timestamp) {
        let ahead = self.0.since.since(now);
        if ahead.0 == 0 {
            return;
        }
        let fields = Arc::make_mut(&mut self.0);
        fields.since = now;
        for entered in &mut fields.history {
            entered.at = entered.at.min(now);
        }
        if let State::DrainRequested { deadline: Some(deadline), .. } = &mut fields.state {
            *deadline = *deadline - ahead;
        }
    }

    /// Leaves out a span that just went by unobserved: nothing became overdue in it.
    pub fn skip(&mut self, span: Millis, now: Timestamp) {
        Arc::make_mut(&mut self.0).since = now.min(self.0.since + span);
    }

    fn born(
        id: InstanceId,
        serial: u64,
        pool: OfferingId,
        kind: NodeKind,
        launched_for: Option<LaunchCause>,
        state: State,
        now: Timestamp,
    ) -> Self {
        let history = alloc::vec![Entered { state: state.name(), at: now }];
        Self(Arc::new(Fields {
            id,
            name: None,
            serial,
            pool,
            kind,
            launch_hash: String::new(),
            launched_for,
            attempt: 0,
            epoch: 0,
            state,
            since: now,
            history,
            failed_termination: None,
        }))
    }

    /// Its id.
    #[inline]
    pub fn id(&self) -> &InstanceId {
        &self.0.id
    }
    /// What its worker is called: the id of the record that the machine was launched for.
    pub fn name(&self) -> &InstanceId {
        self.0.name.as_ref().unwrap_or(&self.0.id)
    }
    /// Position in the order of creation, unique within the workload.
    #[inline]
    pub fn serial(&self) -> u64 {
        self.0.serial
    }
    /// Its pool.
    #[inline]
    pub fn offering(&self) -> &OfferingId {
        &self.0.pool
    }
    /// Head or worker.
    #[inline]
    pub fn kind(&self) -> NodeKind {
        self.0.kind
    }
    /// The pool's launch hash when it was last asked for; empty before that and for an adopted machine.
    pub fn launch_hash(&self) -> &str {
        &self.0.launch_hash
    }
    /// Why it was launched; `None` for an adopted machine.
    #[inline]
    pub fn launched_for(&self) -> Option<LaunchCause> {
        self.0.launched_for
    }
    /// How often the provider has been asked; 0 before the first time.
    #[inline]
    pub fn attempt(&self) -> u32 {
        self.0.attempt
    }
    /// The number of its transitions. Effects and their reports refer to it.
    #[inline]
    pub fn epoch(&self) -> u32 {
        self.0.epoch
    }
    /// Where it is.
    #[inline]
    pub fn state(&self) -> &State {
        &self.0.state
    }
    /// Since when it is there.
    #[inline]
    pub fn since(&self) -> Timestamp {
        self.0.since
    }
    /// The last [`HISTORY_MAX`] states with the time of entry, the present one last.
    pub fn history(&self) -> &[Entered] {
        &self.0.history
    }
    /// Set from the first failed attempt to terminate its machine.
    pub fn failed_termination(&self) -> Option<&FailedTermination> {
        self.0.failed_termination.as_ref()
    }
    /// The token of its present attempt.
    pub fn token(&self) -> LaunchToken {
        LaunchToken::of(&self.0.id, self.0.attempt)
    }
}
