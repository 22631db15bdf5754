//! Machines that Ostler logs in to: hosts of your own, and those of Ray's node providers.

use crate::providers::beside;
use crate::reader::cursor::Cursor;
use crate::reader::settings::{Range, settings};
use crate::reader::value::{Environment, Value};
use crate::service::DAY;
use ostler_model::Millis;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

settings! {
    /// Uses hosts of your own. Ostler logs in to them over SSH, and uses each for one machine at a time. See `docs/providers/ssh.md`.
    struct SshConfig("providers.NAME (type: ssh)") {
        /// The hosts, as `HOST`, `USER@HOST` or `HOST:PORT`. The first ones are used first.
        hosts: Vec<Arc<str>> = required;
        /// How to log in.
        login: LoginConfig = flat;
        /// How long programs on a host may take to stop after SIGTERM before they get SIGKILL.
        stop_grace: Millis [0..=DAY] = "10s";
        /// Marks the machines of this Ostler. Set it if several of them share hosts.
        site: String = ("the provider's name");
        /// Directory for logs, and for what must survive a restart.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
    }

    /// Uses a node provider of Ray: a cloud that `ray up` knows, or a Python class of your own. Needs Ray on this host. See `docs/guides/ray.md`.
    struct RayNodesConfig("providers.NAME (type: ray)") {
        /// The `provider` section of a Ray cluster file, such as `{type: aws, region: us-west-2}`.
        provider: Hidden = required;
        /// The cluster's name, by which the node provider tags its machines.
        cluster_name: String = ("the provider's name");
        /// How to log in.
        login: LoginConfig = flat;
        /// The Python that has Ray.
        python: Option<String> = ("the one that `ray` runs with");
        /// Environment variables to add to Ostler's own for the node provider.
        environment: Environment = ("none");
        /// How long a call to the node provider may take before its process is replaced.
        timeout: Millis [100..=DAY] = "2min";
        /// How long a new machine may be missing from the list.
        appears_within: Millis [0..=DAY] = "30s";
        /// How long a terminated machine may stay in the list.
        gone_within: Millis [0..=DAY] = "10min";
        /// Marks the machines of this Ostler. Set it if several of them use the same cluster name.
        site: String = ("the provider's name");
        /// Directory for logs, and for what must survive a restart.
        state_dir: PathBuf = ("beside the store: `STORE-NAME` for `STORE.db`");
    }

    /// How to log in.
    struct LoginConfig("providers.NAME (login)") {
        /// The user to log in as.
        user: Option<String> = ("as `ssh` does");
        /// The private key.
        key_file: Option<PathBuf> = ("as `ssh` does");
        /// The command that connects to a host, as `ProxyCommand` in `~/.ssh/config`.
        proxy_command: Option<String> = ("none");
    }

    /// Which hosts a pool may use, and what makes them workers.
    struct SshTemplate("workloads.NAME.pools.POOL.template (provider type: ssh)") {
        /// Some of the provider's `hosts`.
        hosts: Option<Vec<Arc<str>>> = ("all");
        /// Pools with a higher value come first. If no host is free, they get one from the pool with the lowest value.
        priority: u32 = 0;
        /// What to do on a new machine.
        install: InstallTemplate = flat;
    }

    /// How the node provider makes machines, and what makes them workers.
    struct RayNodesTemplate("workloads.NAME.pools.POOL.template (provider type: ray)") {
        /// Settings for the node provider, as in a Ray cluster file.
        node_config: Json = ("the node provider's defaults");
        /// What to do on a new machine.
        install: InstallTemplate = flat;
    }

    /// What to do on a new machine, in this order.
    struct InstallTemplate("workloads.NAME.pools.POOL.template (installation)") {
        /// Files and directories to copy from this host, by their path on the machine: `{REMOTE: LOCAL}`.
        file_mounts: BTreeMap<Arc<str>, Arc<str>> = ("none");
        /// More files and directories, with the same path on both sides. They may be missing.
        cluster_synced_files: Vec<Arc<str>> = ("none");
        /// Patterns of files not to copy, for `rsync --exclude`.
        rsync_exclude: Vec<Arc<str>> = ("none");
        /// Names of files that list such patterns, such as `.gitignore`.
        rsync_filter: Vec<Arc<str>> = ("none");
        /// Commands to run first, outside of the container.
        initialization_commands: Vec<Arc<str>> = ("none");
        /// The `docker` section of a Ray cluster file. Later commands run in that container.
        docker: Json = ("no container");
        /// Commands that install what the worker needs.
        setup_commands: Vec<Arc<str>> = ("none");
        /// Commands that start the worker and leave it running in the background.
        start_commands: Vec<Arc<str>> = ("none");
    }
}

/// Settings that may hold secrets, so `Debug` does not show them.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Hidden(pub Json);

impl fmt::Debug for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

impl Value for Hidden {
    fn what() -> String {
        "a section".to_owned()
    }
    fn schema(_: Range) -> Json {
        serde_json::json!({ "type": "object" })
    }
    fn read(at: &Cursor<'_>) -> Option<Self> {
        match at.entries() {
            Some(_) => Json::read(at).map(Self),
            None => at.mismatch("a section", "write `{type: aws, region: us-west-2}`"),
        }
    }
    fn unset(_: &Cursor<'_>) -> Self {
        Self::default()
    }
}

fn or_beside(dir: PathBuf, store: &Path, name: &str) -> PathBuf {
    if dir.as_os_str().is_empty() { beside(store, name) } else { dir }
}

pub(crate) fn ssh(name: &str, config: SshConfig, store: &Path) -> SshConfig {
    SshConfig { state_dir: or_beside(config.state_dir, store, name), ..config }
}

pub(crate) fn ray_nodes(name: &str, config: RayNodesConfig, store: &Path) -> RayNodesConfig {
    RayNodesConfig {
        cluster_name: if config.cluster_name.is_empty() { name.to_owned() } else { config.cluster_name },
        state_dir: or_beside(config.state_dir, store, name),
        ..config
    }
}
