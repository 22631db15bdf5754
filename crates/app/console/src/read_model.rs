//! [`ReadModel`], the interface through which the HTTP API reads Ostler's state, and the types that it returns.
//! The daemon and the demo each implement it.
//!
//! The *store* is the database with Ostler's state, and the *journal* is the log of decisions in it. In *shadow mode*,
//! Ostler only reports what it would do.

use crate::admin::Admin;
use crate::demo::DemoControl;
use ostler_model::Timestamp;
use ostler_model::kube::PodCounts;
use ostler_store::{JournalQuery, JournalRecord, SqliteStore, Store, StoreError};
use ostler_wire::Status;
use ostler_wire::archive::Archive;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use std::time::{SystemTime, UNIX_EPOCH};

/// The source of everything that the API serves.
pub trait ReadModel: Send + Sync + Debug {
    /// The current status.
    fn status(&self) -> Status;

    /// The values for the Prometheus metrics that the status does not contain.
    fn counters(&self) -> Counters;

    /// The result of the readiness probe: `Ok` once every workload and provider has been observed, and otherwise a
    /// description of what is missing.
    fn readiness(&self) -> Result<(), String>;

    /// The result of the liveness probe: `Ok` unless the process is stuck and should be restarted.
    fn liveness(&self) -> Result<(), String> {
        Ok(())
    }

    /// The latest journal entries, newest first. There are at most a few hundred.
    fn recent_entries(&self) -> Vec<JournalLine> {
        Vec::new()
    }

    /// A number that changes whenever the status may have changed. It must be cheap, because it is polled ten times a
    /// second while the web console is open. By default, it changes once a second.
    fn version(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
    }

    /// The path of the store, if it is an SQLite file. The history for the charts is kept next to it.
    fn store_path(&self) -> Option<PathBuf> {
        None
    }

    /// A reader for the stored journal. `None` if there is no store.
    fn journal(&self) -> Option<Journal> {
        self.store_path().map(journal_in_file)
    }

    /// The archive of past drains and evictions, if there is one, together with the current time.
    fn archive(&self) -> Option<(Archive, Timestamp)> {
        None
    }

    /// Whether this replica is the leader or a standby.
    fn role(&self) -> Role {
        Role::Leader { name: String::new() }
    }

    /// The problem to report, if this replica holds the Lease and has been starting for unusually long.
    fn slow_start(&self) -> Option<String> {
        None
    }

    /// The handler for operator actions. `None` unless this replica is the leader.
    fn admin(&self) -> Option<&dyn Admin> {
        None
    }

    /// The latest response to `ostler handover`. In shadow mode, Ostler cannot write it to the cluster, and serves it
    /// here instead.
    fn handover_response(&self) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// The controls of the simulated cluster. `None` unless this is `ostler demo`.
    fn demo(&self) -> Option<&dyn DemoControl> {
        None
    }
}

/// A blocking function that queries the stored journal.
pub type Journal = Box<dyn Fn(&JournalQuery) -> Result<Vec<JournalRecord>, StoreError>>;

/// A reader for the journal of the SQLite store at `path`. Each query opens the file again.
pub fn journal_in_file(path: PathBuf) -> Journal {
    Box::new(move |query| SqliteStore::open_read_only(&path)?.journal(query))
}

/// A replica's role in leader election. Names are the holder identities in the Kubernetes Lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// This replica is the leader, under the given name.
    Leader { name: String },
    /// This replica waits to become the leader, and does not observe the cluster.
    Standby {
        /// A sentence that tells users what the replica is waiting for.
        notice: String,
        /// The leader's name and the address of its API, if they are known.
        leader: Option<(String, SocketAddr)>,
    },
}

/// A journal entry in the form in which it is displayed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalLine {
    /// The sequence number in the store, or 0 if the entry was not read from the stored journal.
    pub seq: u64,
    /// The time of the event or decision.
    pub at: Timestamp,
    /// The name of the workload that the entry belongs to.
    pub workload: String,
    /// The object that the entry is about, such as `instance:i-1` or `pool:cpu`.
    pub subject: String,
    /// The stable code of the event or reason.
    pub code: String,
    /// The message in English.
    pub message: String,
    /// The message in Japanese, for the web console. Unlike `message`, it never begins with the machine's pool.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ja: String,
}

/// The daemon's counters since the process started, and a few gauges, for the Prometheus metrics.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Counters {
    /// Runs of the planner.
    pub passes: u64,
    /// Runs of the planner that panicked, or whose plan failed the safety checks. Each one indicates a bug in Ostler.
    pub passes_failed: u64,
    /// Plans with changes that were committed to the store.
    pub commits: u64,
    /// Commits that the store rejected.
    pub commits_refused: u64,
    /// The total time spent planning.
    pub plan_seconds: f64,
    /// Failed observations of workloads and providers.
    pub observations_failed: u64,
    /// Launches, by workload and pool.
    pub launches: BTreeMap<(String, String), LaunchCount>,
    /// Removed nodes, by workload, pool, and the code of the cause.
    pub removals: BTreeMap<(String, String, String), u64>,
    /// Completed terminations, by workload and pool.
    pub terminated: BTreeMap<(String, String), u64>,
    /// Attempts to terminate a machine that failed or timed out, by workload and pool.
    pub terminations_failed: BTreeMap<(String, String), u64>,
    /// Drains that the workload rejected, by workload.
    pub drains_rejected: BTreeMap<String, u64>,
    /// The accumulated cost of machines in millionths of the currency unit, by workload and pool.
    pub costs: BTreeMap<(String, String), u64>,
    /// Evictions and the pending times of pods, by Kubernetes workload.
    pub pods: BTreeMap<String, PodCounts>,
    /// The time since the watch cache of each kind of Kubernetes object was last known to be current, by workload.
    pub cache_ages: BTreeMap<String, Vec<(&'static str, Duration)>>,
    /// How long each workload has been waiting for a plan to take effect.
    pub plan_delays: BTreeMap<String, Duration>,
    /// The actions that shadow mode has suppressed, by workload and pool.
    pub shadow: BTreeMap<(String, String), ShadowCount>,
    /// The latest savings estimate for each workload in shadow mode.
    pub savings: BTreeMap<String, ShadowSavings>,
}

/// Compares a cluster's current nodes with those that Ostler would run. Each array is `[current, with Ostler]`.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct ShadowSavings {
    /// The total hourly price. `None` if prices are unknown.
    pub prices: [Option<f64>; 2],
    /// The total allocatable cores.
    pub cores: [f64; 2],
}

/// What Ostler would have done if it were not in shadow mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShadowCount {
    /// The number of nodes that would have been launched.
    pub launches: u64,
    /// The number of nodes that would have been removed.
    pub removals: u64,
}

/// The number of launches that have reached each stage.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct LaunchCount {
    /// Launches that were requested from the provider.
    pub requested: u64,
    /// Launches that the provider refused.
    pub refused: u64,
    /// Launches whose machine was created.
    pub allocated: u64,
    /// Launches whose node joined the cluster.
    pub joined: u64,
    /// The time from the request until the node joined, summed over all `joined` launches.
    pub join_seconds: f64,
}
