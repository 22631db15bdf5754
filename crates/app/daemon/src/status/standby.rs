//! The source of the HTTP API's responses for the whole life of a replica.
//!
//! The API starts before leader election. Until this replica runs the main loop, it reports that it is starting or
//! standing by, and where the leader is. From then on, it delegates to the main loop's [`StatusStore`].

use crate::clock::now;
use crate::process::{host_name, process_name};
use crate::run::watchdog::LONG_WAIT;
use crate::status::status_store::StatusStore;
use ostler_console::{Admin, Counters, Journal, JournalLine, ReadModel, Role, journal_in_file};
use ostler_model::Timestamp;
use ostler_wire::Status;
use ostler_wire::archive::Archive;
use ostler_workload_kubernetes::lease::WaitReason;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

/// The environment variable with the pod's IP address. A replica that listens on all addresses advertises that one.
const POD_IP: &str = "OSTLER_POD_IP";

/// The status of this replica: first its progress in leader election, and then that of its main loop.
#[derive(Debug)]
pub struct ReplicaStatus {
    started_at: Timestamp,
    /// The address at which other replicas can reach this replica's API. `None` if it is unknown.
    pub(crate) api: Option<SocketAddr>,
    /// The replica that holds the Lease for which this one waits. `None` if none is known, and after the election.
    leader: Mutex<Option<Leader>>,
    /// Why the latest request for a Lease has failed. `None` if it has succeeded.
    failure: Mutex<Option<String>>,
    /// When this replica had acquired all of its Leases, and began its startup as the leader.
    elected_at: OnceLock<Instant>,
    /// The status of the main loop, once it runs.
    status: OnceLock<Arc<StatusStore>>,
    /// The path of the SQLite file with Ostler's state. `None` if the state is kept in Kubernetes.
    store: Option<PathBuf>,
    /// The path of the configuration file, as the status shows it.
    configuration: Option<String>,
}

/// Another replica that holds the Lease.
#[derive(Debug, Clone)]
struct Leader {
    /// The holder's name in the Lease: `HOST-PID-RANDOM`.
    name: String,
    /// The address of its API. `None` if this replica cannot reach it.
    api: Option<SocketAddr>,
}

impl Default for ReplicaStatus {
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

impl ReplicaStatus {
    /// Creates the status of a replica whose API listens on `listen`. `store` is the path of the store, if that is a
    /// file, and `configuration` is the path of the configuration file.
    pub fn new(listen: SocketAddr, store: Option<PathBuf>, configuration: Option<String>) -> Self {
        let api = if listen.ip().is_unspecified() { pod_address(listen.port()) } else { Some(listen) };
        Self { api, store, configuration, ..Self::default() }
    }

    /// Records and logs why this replica is still waiting for a Lease.
    pub(crate) fn record_wait(&self, wait: WaitReason) {
        match wait {
            WaitReason::Holder { name, api } => {
                tracing::info!(leader = %name, "standing by");
                // A loopback address is valid only on the leader's own host. Anywhere else, forwarding a request to it
                // would send the caller's token to an unrelated local process.
                let leader_host = name.rsplitn(3, '-').nth(2);
                let is_on_this_host = leader_host == Some(&host_name());
                let api = api.filter(|api| is_on_this_host || !api.ip().is_loopback());
                *self.leader.lock() = Some(Leader { name, api });
                *self.failure.lock() = None;
            }
            WaitReason::Failure(error) => {
                tracing::warn!(%error, "cannot read the Lease, trying again");
                *self.failure.lock() = Some(error);
            }
        }
    }

    /// Records that this replica holds all of its Leases, and no longer waits for another one.
    pub(crate) fn record_election(&self, now: Instant) {
        let _ = self.elected_at.set(now); // a process is elected only once
        *self.leader.lock() = None;
        *self.failure.lock() = None;
    }

    /// Returns why the last request for the Lease failed, if it did.
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().clone()
    }

    /// Switches to the status of the main loop, once this replica has started it as the leader.
    pub fn set_leader_status(&self, status: Arc<StatusStore>) {
        let _ = self.status.set(status); // a process starts its main loop only once
    }

    /// A warning if this replica was elected more than [`LONG_WAIT`] ago, and has still not started its main loop.
    fn slow_start_warning(&self, now: Instant) -> Option<String> {
        let starting_for = now.saturating_duration_since(*self.elected_at.get()?);
        if self.status.get().is_some() || starting_for < LONG_WAIT {
            return None;
        }
        Some(format!(
            "Starting for {} s, and nothing is scaled meanwhile. Check the log, the store and the API server [OSTLER-D041]",
            starting_for.as_secs()
        ))
    }

    /// The message that says why this replica is not running its main loop yet.
    fn notice(&self, now: Instant) -> String {
        if let Some(problem) = self.slow_start_warning(now) {
            return problem;
        }
        if let Some(failure) = self.failure() {
            return format!("Waiting for the API server: {failure}");
        }

        match &*self.leader.lock() {
            Some(Leader { name: leader, .. }) => format!("Standing by: {leader} leads"),
            None => "Starting".to_owned(),
        }
    }
}

/// The pod's own address with this port. `None` if [`POD_IP`] is not set to an IP address.
fn pod_address(port: u16) -> Option<SocketAddr> {
    let ip = std::env::var(POD_IP).ok()?.parse().ok()?;
    Some(SocketAddr::new(ip, port))
}

impl ReadModel for ReplicaStatus {
    fn status(&self) -> Status {
        let status = match self.status.get() {
            Some(status) => status.status(),
            None => Status {
                format: Status::FORMAT,
                ostler: env!("CARGO_PKG_VERSION").to_owned(),
                started_at: self.started_at,
                at: now(),
                notices: vec![self.notice(Instant::now())],
                ..Status::default()
            },
        };
        Status { configuration: self.configuration.clone(), ..status }
    }

    fn counters(&self) -> Counters {
        self.status.get().map(|status| status.counters()).unwrap_or_default()
    }

    /// A standby replica is ready once it knows the leader, because it could take over. Before that it is still
    /// starting.
    fn readiness(&self) -> Result<(), String> {
        let knows_leader = self.leader.lock().is_some();
        match self.status.get() {
            Some(status) => status.readiness(),
            None if knows_leader => Ok(()),
            None => Err("it is starting".to_owned()),
        }
    }

    fn liveness(&self) -> Result<(), String> {
        self.status.get().map_or(Ok(()), |status| status.liveness())
    }

    /// Without a main loop, the version changes once a second, so that readers keep refreshing the notice.
    fn version(&self) -> u64 {
        self.status.get().map_or(now().0 / 1000, |status| status.version())
    }

    /// The store's file may not exist before this replica is the leader.
    fn store_path(&self) -> Option<PathBuf> {
        self.store.clone()
    }

    fn journal(&self) -> Option<Journal> {
        self.store_path().map(journal_in_file).or_else(|| self.status.get()?.journal())
    }

    fn archive(&self) -> Option<(Archive, Timestamp)> {
        self.status.get()?.archive()
    }

    fn role(&self) -> Role {
        if self.status.get().is_some() {
            return Role::Leader { name: process_name() };
        }
        let leader = self.leader.lock().clone().and_then(|leader| Some((leader.name, leader.api?)));
        Role::Standby { notice: self.notice(Instant::now()), leader }
    }

    fn slow_start(&self) -> Option<String> {
        self.slow_start_warning(Instant::now())
    }

    fn handover_response(&self) -> serde_json::Value {
        self.status.get().map(|status| status.handover_response()).unwrap_or_default()
    }

    fn admin(&self) -> Option<&dyn Admin> {
        Some(&**self.status.get()?)
    }

    fn recent_entries(&self) -> Vec<JournalLine> {
        self.status.get().map(|status| status.recent_entries()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_start_that_does_not_end_is_reported_but_passes_the_liveness_probe() {
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let standby = ReplicaStatus::default();
        standby.record_wait(WaitReason::Holder { name: "other".to_owned(), api: None });
        assert_eq!(standby.notice(after(3600)), "Standing by: other leads");

        standby.record_election(after(3600));
        assert_eq!(standby.notice(after(3659)), "Starting");
        assert_eq!(standby.slow_start_warning(after(3659)), None);
        let notice = standby.notice(after(3660));
        assert_eq!(standby.slow_start_warning(after(3660)).as_ref(), Some(&notice));
        assert!(notice.starts_with("Starting for 60 s") && notice.ends_with("[OSTLER-D041]"), "{notice}");
        assert_eq!(standby.liveness(), Ok(()));
    }
}
