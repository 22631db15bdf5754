//! What the API serves. The daemon's `StatusStore` implements it.

use crate::admin::Admin;
use crate::stage::Stage;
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

    /// Counts since the start.
    fn counters(&self) -> Counters;

    /// `Ok` once every workload and provider has been observed, otherwise what is missing.
    fn ready(&self) -> Result<(), String>;

    /// The result of the liveness probe: `Ok` unless the process is stuck and should be restarted.
    fn alive(&self) -> Result<(), String> {
        Ok(())
    }

    /// The latest events, newest first, at most a few hundred.
    fn recent(&self) -> Vec<JournalLine> {
        Vec::new()
    }

    /// Another number whenever the status may have changed. Must be cheap: it is asked for ten times a second while
    /// somebody watches.
    fn version(&self) -> u64 {
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_secs())
    }

    /// The file of the store, if there is one: its journal is searched, and the history is kept beside it.
    fn store(&self) -> Option<PathBuf> {
        None
    }

    /// The stored journal, if there is one.
    fn journal(&self) -> Option<Journal> {
        self.store().map(journal_in_file)
    }

    /// Past disruptions as they are now, and that time.
    fn archive(&self) -> Option<(Archive, Timestamp)> {
        None
    }

    /// Whether this replica leads.
    fn role(&self) -> Role {
        Role::Leader { name: String::new() }
    }

    /// The problem to report, if this replica holds the Lease and has been starting for unusually long.
    fn slow_start(&self) -> Option<String> {
        None
    }

    /// Who takes actions, if this Ostler leads.
    fn admin(&self) -> Option<&dyn Admin> {
        None
    }

    /// A shadow's latest answer to `ostler handover`, which it cannot write into the cluster.
    fn handover_answer(&self) -> serde_json::Value {
        serde_json::Value::Null
    }

    /// What can be played with, if this is a demo.
    fn stage(&self) -> Option<&dyn Stage> {
        None
    }
}

/// Reads a stored journal. Its calls block.
pub type Journal = Box<dyn Fn(&JournalQuery) -> Result<Vec<JournalRecord>, StoreError>>;

/// The journal of the store in this file.
pub fn journal_in_file(path: PathBuf) -> Journal {
    Box::new(move |query| SqliteStore::open_to_read(&path)?.journal(query))
}

/// The part that a replica plays. Names are those of the processes, as the Lease has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    Leader {
        name: String,
    },
    /// It knows nothing of the cluster.
    Standby {
        /// What it waits for, as a sentence.
        notice: String,
        /// The leader's name, and the address of its API.
        leader: Option<(String, SocketAddr)>,
    },
}

/// One event of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalLine {
    /// Its number in the store; 0 if it is not stored.
    pub seq: u64,
    /// When it was decided.
    pub at: Timestamp,
    /// The workload that it is about.
    pub workload: String,
    /// What it is about: `instance:i-1`, `pool:cpu` …
    pub subject: String,
    /// Stable code of the event or reason.
    pub code: String,
    /// In words.
    pub message: String,
    /// The same in Japanese, for the page. It does not begin with the pool, as the message of a step does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ja: String,
}

/// Counted since the start. Only ever grows.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Counters {
    /// Passes that were planned.
    pub passes: u64,
    /// Passes whose plan was dropped or failed: each is a fault in Ostler.
    pub passes_failed: u64,
    /// Plans that changed something and were committed.
    pub commits: u64,
    /// Commits that were refused.
    pub commits_refused: u64,
    /// Seconds spent in planning.
    pub plan_seconds: f64,
    /// Looks at workloads and providers that failed.
    pub looks_failed: u64,
    /// Launches, by workload and pool.
    pub launches: BTreeMap<(String, String), LaunchCount>,
    /// Removals, by workload, pool and cause (the code of the cause).
    pub removals: BTreeMap<(String, String, String), u64>,
    /// Machines that Ostler has terminated and that are gone, by workload and pool.
    pub terminated: BTreeMap<(String, String), u64>,
    /// Attempts to terminate a machine that failed or took too long, by workload and pool.
    pub terminations_failed: BTreeMap<(String, String), u64>,
    /// Drains that the workload refused, by workload.
    pub drains_rejected: BTreeMap<String, u64>,
    /// What machines have cost, in millionths, by workload and pool.
    pub costs: BTreeMap<(String, String), u64>,
    /// Evictions and waits, by Kubernetes workload.
    pub pods: BTreeMap<String, PodCounts>,
    /// How long ago each kind of object was last known to be current, by workload.
    pub ages: BTreeMap<String, Vec<(&'static str, Duration)>>,
    /// How long each workload has been waiting for a plan to take effect.
    pub plan_delays: BTreeMap<String, Duration>,
    /// By workload in shadow mode, and pool.
    pub shadow: BTreeMap<(String, String), ShadowCount>,
    /// The latest estimate for each workload in shadow mode.
    pub savings: BTreeMap<String, ShadowSavings>,
}

/// The nodes of a cluster as they are, and as they would be under Ostler.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct ShadowSavings {
    /// For an hour, if the pools have prices.
    pub prices: [Option<f64>; 2],
    /// Allocatable cores.
    pub cores: [f64; 2],
}

/// What Ostler would have done if it were not in shadow mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ShadowCount {
    /// Nodes that it would have launched.
    pub launches: u64,
    /// Nodes that it would have removed.
    pub removals: u64,
}

/// What became of launches.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct LaunchCount {
    /// Handed to the provider.
    pub requested: u64,
    /// Refused by it.
    pub refused: u64,
    /// Whose machines came.
    pub allocated: u64,
    /// Whose nodes came up.
    pub joined: u64,
    /// Seconds from the hand-over to the node, over all that joined.
    pub join_seconds: f64,
}
