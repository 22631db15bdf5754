//! The settings that the `ssh` and `ray` providers share: how to log in to a machine, and how to install a worker on
//! it.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use crate::reader::settings::settings;
use serde::Deserialize;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

settings! {
    /// SSH settings for connecting to machines.
    #[derive(Default, Hash)]
    struct LoginConfig("providers.NAME (login)") {
        /// The SSH user.
        user: Option<String> = ("as `ssh` does");
        /// File with the SSH private key.
        key_file: Option<PathBuf> = ("as `ssh` does");
        /// The command that connects to a host, as `ProxyCommand` in `~/.ssh/config`.
        proxy_command: Option<String> = ("none");
    }

    /// Files to copy to a new machine, and commands to run on it, in this order.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct InstallTemplate("workloads.NAME.pools.POOL.template (installation)") {
        /// Files and directories to copy from this host, by their path on the machine: `{REMOTE: LOCAL}`.
        file_mounts: BTreeMap<Arc<str>, Arc<str>> = ("none");
        /// Files and directories to copy to the same path on the machine. They may be missing on this host.
        cluster_synced_files: Vec<Arc<str>> = ("none");
        /// Patterns of files not to copy, for `rsync --exclude`.
        rsync_exclude: Vec<Arc<str>> = ("none");
        /// Names of files that list patterns of files not to copy, such as `.gitignore`.
        rsync_filter: Vec<Arc<str>> = ("none");
        /// Commands to run before `setup_commands`, outside of the `docker` container.
        initialization_commands: Vec<Arc<str>> = ("none");
        /// The `docker` section of a Ray cluster file. Later commands run in that container.
        docker: Json = ("no container");
        /// Commands that install what the worker needs.
        setup_commands: Vec<Arc<str>> = ("none");
        /// Commands that start the worker and leave it running in the background.
        start_commands: Vec<Arc<str>> = ("none");
    }
}
