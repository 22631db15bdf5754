//! What the API answers while another Ostler leads.

use crate::clock::now;
use crate::run::store_writer::{host_name, process_name};
use crate::run::watchdog::LONG_WAIT;
use crate::status::status_store::StatusStore;
use ostler_console::{Admin, Counters, Journal, JournalLine, ReadModel, Role, journal_in_file};
use ostler_model::Timestamp;
use ostler_wire::Status;
use ostler_wire::archive::Archive;
use ostler_workload_kubernetes::lease::Wait;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// The variable with the address of a replica that listens on all of its addresses.
const POD_IP: &str = "OSTLER_POD_IP";

/// Answers for a replica from its start: first that it is standing by, then what the leader's main loop knows.
#[derive(Debug)]
pub struct Standby {
    started_at: Timestamp,
    /// Where the other replicas reach the API of this one.
    pub(crate) api: Option<SocketAddr>,
    /// The leader's name, and the address of its API.
    leader: Mutex<Option<(String, Option<SocketAddr>)>>,
    failure: Mutex<Option<String>>,
    /// When this replica had all of its Leases, and began to start as the leader.
    elected_at: OnceLock<Instant>,
    status: OnceLock<Arc<StatusStore>>,
    store: Option<PathBuf>,
    /// The path of the configuration file, as the status shows it.
    configuration: Option<String>,
}

impl Default for Standby {
    fn default() -> Self {
        Self {
            started_at: now(),
            api: None,
            leader: Mutex::default(),
            failure: Mutex::default(),
            elected_at: OnceLock::new(),
            status: OnceLock::new(),
            store: None,
            configuration: None,
        }
    }
}

impl Standby {
    /// For a replica that listens on this address, with its store in this file if it is in one.
    pub fn new(listen: SocketAddr, store: Option<PathBuf>, configuration: Option<String>) -> Self {
        let pod_address = || Some(SocketAddr::new(std::env::var(POD_IP).ok()?.parse().ok()?, listen.port()));
        let api = if listen.ip().is_unspecified() { pod_address() } else { Some(listen) };
        Self { api, store, configuration, ..Self::default() }
    }

    /// Records why this Ostler does not lead yet.
    pub(crate) fn note(&self, wait: Wait) {
        match wait {
            Wait::Holder { name, api } => {
                tracing::info!(leader = %name, "standing by");
                // The loopback address of another host would lead a caller's token to a stranger on this one.
                let is_on_this_host = name.rsplitn(3, '-').nth(2) == Some(&host_name());
                let api = api.filter(|api| is_on_this_host || !api.ip().is_loopback());
                *self.leader.lock() = Some((name, api));
                *self.failure.lock() = None;
            }
            Wait::Failure(error) => {
                tracing::warn!(%error, "cannot read the Lease, trying again");
                *self.failure.lock() = Some(error);
            }
        }
    }

    /// Records that this replica holds all of its Leases, and no longer waits for another one.
    pub(crate) fn elected(&self, now: Instant) {
        let _ = self.elected_at.set(now); // it is elected only once
        *self.leader.lock() = None;
        *self.failure.lock() = None;
    }

    /// Returns why the last request for the Lease failed, if it did.
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// This Ostler leads now. From here on, `status` answers.
    pub fn lead(&self, status: Arc<StatusStore>) {
        let _ = self.status.set(status); // it leads only once
    }

    fn slow_start_at(&self, now: Instant) -> Option<String> {
        let starting_for = now.saturating_duration_since(*self.elected_at.get()?);
        if self.status.get().is_some() || starting_for < LONG_WAIT {
            return None;
        }
        Some(format!(
            "Starting for {} s, and nothing is scaled meanwhile. Check the log, the store and the API server [OSTLER-D041]",
            starting_for.as_secs()
        ))
    }

    fn notice(&self, now: Instant) -> String {
        if let Some(problem) = self.slow_start_at(now) {
            return problem;
        }
        if let Some(failure) = self.failure() {
            return format!("Waiting for the API server: {failure}");
        }

        match &*self.leader.lock() {
            Some((leader, _)) => format!("Standing by: {leader} leads"),
            None => "Starting".to_owned(),
        }
    }
}

impl ReadModel for Standby {
    fn status(&self) -> Status {
        let status = self.status.get().map_or_else(
            || Status {
                format: Status::FORMAT,
                ostler: env!("CARGO_PKG_VERSION").to_owned(),
                started_at: self.started_at,
                at: now(),
                notices: vec![self.notice(Instant::now())],
                ..Status::default()
            },
            |status| status.status(),
        );
        Status { configuration: self.configuration.clone(), ..status }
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

    fn journal(&self) -> Option<Journal> {
        self.store().map(journal_in_file).or_else(|| self.status.get()?.journal())
    }

    fn archive(&self) -> Option<(Archive, Timestamp)> {
        self.status.get()?.archive()
    }

    fn role(&self) -> Role {
        if self.status.get().is_some() {
            return Role::Leader { name: process_name() };
        }
        let leader = self.leader.lock().clone().and_then(|(name, api)| Some((name, api?)));
        Role::Standby { notice: self.notice(Instant::now()), leader }
    }

    fn slow_start(&self) -> Option<String> {
        self.slow_start_at(Instant::now())
    }

    fn handover_answer(&self) -> serde_json::Value {
        self.status.get().map(|status| status.handover_answer()).unwrap_or_default()
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(&**self.status.get()?)
    }

    fn recent(&self) -> Vec<JournalLine> {
        self.status.get().map(|status| status.recent()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_start_that_does_not_end_is_reported_but_passes_the_liveness_probe() {
        let begun = Instant::now();
        let after = |seconds| begun + Duration::from_secs(seconds);
        let standby = Standby::default();
        standby.note(Wait::Holder { name: "other".to_owned(), api: None });
        assert_eq!(standby.notice(after(3600)), "Standing by: other leads");

        standby.elected(after(3600));
        assert_eq!(standby.notice(after(3659)), "Starting");
        assert_eq!(standby.slow_start_at(after(3659)), None);
        let notice = standby.notice(after(3660));
        assert_eq!(standby.slow_start_at(after(3660)).as_ref(), Some(&notice));
        assert!(notice.starts_with("Starting for 60 s") && notice.ends_with("[OSTLER-D041]"), "{notice}");
        assert_eq!(standby.alive(), Ok(()));
    }
}
