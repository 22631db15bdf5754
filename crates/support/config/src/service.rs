//! The settings of the Ostler process itself: its store (where it saves its records of machines, and the journal of its
//! decisions), its HTTP API, and the timeouts of its calls to workloads (the clusters that it scales) and providers.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::kubernetes::KubeConnection;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::file::SourceFile;
use crate::reader::settings::settings;
use ostler_model::Millis;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

// Durations in milliseconds, for the ranges of settings.
pub(crate) const SECOND: u64 = 1000;
pub(crate) const DAY: u64 = 86_400 * SECOND;

settings! {
    /// Ostler keeps its records in one SQLite file, or in a Kubernetes cluster.
    struct StoreConfig("store") {
        /// The SQLite file. Some providers keep files next to it, even if `kubernetes` is set.
        path: PathBuf = ("`ostler/NAME.db` in `$XDG_STATE_HOME` or `~/.local/state`. NAME is the name of this file without `.yaml`; for a Ray cluster file it is `cluster_name`");
        /// Keep the records in a Kubernetes cluster instead of the SQLite file. Use this to run several replicas: one
        /// takes over from another without a shared disk.
        kubernetes: Option<ClusterStore> = ("in the file");
        /// Number of journal entries to keep. The oldest are deleted first. A Kubernetes cluster keeps at most 5,000.
        journal_entries: u32 [0..=10_000_000] = 100000;
        /// How long an Ostler on another host keeps the store without renewing its lease. If Ostler died on this host,
        /// the store is free at once.
        lease: Millis [SECOND..=DAY] = "15s";
    }

    /// Records in ConfigMaps of a Kubernetes cluster, enough for about 40,000 machines. `deploy/rbac.yaml` has the
    /// permissions.
    struct ClusterStore("store.kubernetes") {
        /// How to reach the API server.
        connection: KubeConnection = flat;
        /// The namespace of the ConfigMaps.
        namespace: String = "ostler";
        /// The prefix of the ConfigMaps' names.
        name: String = "ostler";
    }

    /// The HTTP API serves status, health and metrics. By default only this host can reach it.
    struct ApiConfig("api") {
        /// The address to listen on. Port 0 picks a free port.
        listen: SocketAddr = "127.0.0.1:8270";
        /// File with the token that clients must send. Required if other hosts can reach the API.
        token_file: Option<PathBuf> = ("no token");
        /// File with a second token that also allows the console's actions, such as draining a node, and shows the logs
        /// of machines.
        admin_token_file: Option<PathBuf> = ("no actions");
    }

    /// How long a call may take before it counts as failed.
    struct Deadlines("deadlines") {
        /// Timeout for reading the state of a workload's cluster.
        observe: Millis [100..=DAY] = "5s";
        /// Timeout for publishing Ostler's status to a workload's cluster.
        publish: Millis [100..=DAY] = "5s";
        /// Timeout for asking a workload's cluster to drain a node.
        drain: Millis [100..=DAY] = "10s";
        /// Timeout for listing the machines of a provider.
        list: Millis [100..=DAY] = "10s";
        /// Timeout for the call that launches a machine.
        launch: Millis [100..=DAY] = "60s";
        /// Timeout for the call that terminates a machine.
        terminate: Millis [100..=DAY] = "60s";
    }
}

impl Copy for Deadlines {}

/// Fills in the path of the store. It comes from `--store`, or else from the file, or else is the default for `name`.
pub(crate) fn resolve_store(store: StoreConfig, file: &SourceFile<'_>, name: &str) -> StoreConfig {
    let path = if let Some(path) = &file.overrides.store_path {
        path.clone()
    } else if !store.path.as_os_str().is_empty() {
        store.path
    } else {
        state_home(file).join("ostler").join(format!("{name}.db"))
    };
    StoreConfig { path, ..store }
}

/// The base directory for application state, by the XDG convention. Without a home directory, it is `/var/lib`.
fn state_home(file: &SourceFile<'_>) -> PathBuf {
    if let Some(state_home) = file.env_var("XDG_STATE_HOME") {
        return state_home.into();
    }
    match file.env_var("HOME") {
        Some(home) => Path::new(&home).join(".local/state"),
        None => "/var/lib".into(),
    }
}

/// Applies `--listen`, and reports an error if other hosts could reach the API without a token.
pub(crate) fn resolve_api(api: ApiConfig, cursor: &Cursor<'_>) -> ApiConfig {
    let listen = cursor.file.overrides.listen.unwrap_or(api.listen);
    if !listen.ip().is_loopback() && api.token_file.is_none() {
        let message = format!("the API would be open to other hosts on {listen} without a token");
        let hint = "set `api.token_file`, or listen on 127.0.0.1";
        match cursor.file.overrides.listen {
            Some(_) => cursor.file.external_error("command line", Code::OpenApi, message, hint),
            None => cursor.key("listen").error(Code::OpenApi, message, hint),
        }
    }
    ApiConfig { listen, ..api }
}
