//! What the API answers while another Ostler leads.

use crate::clock::now;
use crate::status_store::StatusStore;
use ostler_console::{Admin, Counters, JournalLine, ReadModel};
use ostler_model::Timestamp;
use ostler_wire::Status;
use ostler_workload_kubernetes::lease::Wait;
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// Answers for a replica from its start: first that it is standing by, then what the leader's main loop knows.
#[derive(Debug)]
pub struct Standby {
    started_at: Timestamp,
    leader: Mutex<Option<String>>,
    failure: Mutex<Option<String>>,
    status: OnceLock<Arc<StatusStore>>,
    store: Option<PathBuf>,
}

impl Default for Standby {
    fn default() -> Self {
        Self {
            started_at: now(),
            leader: Mutex::default(),
            failure: Mutex::default(),
            status: OnceLock::new(),
            store: None,
        }
    }
}

impl Standby {
    /// For a replica with its store in this file, if it is in one.
    pub fn new(store: Option<PathBuf>) -> Self {
        Self { store, ..Self::default() }
    }

    /// Records why this Ostler does not lead yet.
    pub(crate) fn note(&self, wait: Wait) {
        match wait {
            Wait::Holder(leader) => {
                tracing::info!(%leader, "standing by");
                *self.leader.lock() = Some(leader);
                *self.failure.lock() = None;
            }
            Wait::Failure(error) => {
                tracing::warn!(%error, "cannot read the Lease, trying again");
                *self.failure.lock() = Some(error);
            }
        }
    }

    /// Returns why the last request for the Lease failed, if it did.
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// This Ostler leads now. From here on, `status` answers.
    pub fn lead(&self, status: Arc<StatusStore>) {
        let _ = self.status.set(status); // it leads only once
    }

    fn notice(&self) -> String {
        if let Some(failure) = self.failure() {
            return format!("Waiting for the API server: {failure}");
        }

        match &*self.leader.lock() {
            Some(leader) => format!("Standing by: {leader} leads"),
            None => "Starting".to_owned(),
        }
    }
}

impl ReadModel for Standby {
    fn status(&self) -> Status {
        self.status.get().map_or_else(
            || Status {
                format: Status::FORMAT,
                ostler: env!("CARGO_PKG_VERSION").to_owned(),
                started_at: self.started_at,
                at: now(),
                notices: vec![self.notice()],
                ..Status::default()
            },
            |status| status.status(),
        )
    }

    fn counters(&self) -> Counters {
        self.status.get().map(|status| status.counters()).unwrap_or_default()
    }

    /// A replica that can take over is ready. One that has heard of no leader is still starting.
    fn ready(&self) -> Result<(), String> {
        let leader = self.leader.lock().is_some();
        match self.status.get() {
            Some(status) => status.ready(),
            None if leader => Ok(()),
            None => Err("it is starting".to_owned()),
        }
    }

    fn alive(&self) -> Result<(), String> {
        self.status.get().map_or(Ok(()), |status| status.alive())
    }

    fn version(&self) -> u64 {
        self.status.get().map_or(now().0 / 1000, |status| status.version())
    }

    /// Before this Ostler leads, the file may not be there.
    fn store(&self) -> Option<PathBuf> {
        self.store.clone()
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(&**self.status.get()?)
    }

    fn recent(&self) -> Vec<JournalLine> {
        self.status.get().map(|status| status.recent()).unwrap_or_default()
    }
}
