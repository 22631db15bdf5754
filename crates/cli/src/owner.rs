//! Ties each store (the database with Ostler's state) to one configuration file, its *owner*, and refuses commands that
//! use it with another file. The owner is saved in an [`OwnerRecord`] beside the store.
//!
//! The default store is named after the file, so `prod/ostler.yaml` and `staging/ostler.yaml` lead to the same one.
//! They may also have the same API address. Without these checks, `ostler down` for staging could terminate the
//! machines of production.

mod path;
mod record;

use crate::args::{Cli, Command};
use crate::configuration::ConfigurationArgs;
use crate::exit::{CliError, print_stderr};
use crate::processes::{Process, lock_holder};
use clap::Parser;
use ostler_config::{Configuration, ProviderConfig, StoreConfig};
use ostler_wire::Status;
use record::OwnerRecord;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Once;

/// The identity of a configuration file.
#[derive(Debug, Clone)]
pub(crate) struct ConfigurationFile {
    /// The absolute path, in which symbolic links are not resolved.
    path: PathBuf,
    /// The cluster's name, for a Ray cluster file. `ray up` copies that file, so its path does not identify it.
    ray_cluster: Option<String>,
}

impl ConfigurationFile {
    /// The identity of the `ostler.yaml` at `file`.
    pub(crate) fn from_path(file: &Path) -> Self {
        Self { path: path::absolute(file, &path::current_dir()), ray_cluster: None }
    }

    /// The identity of a file from which `configuration` was loaded. `is_ray` is true for a Ray cluster file.
    pub(crate) fn from_loaded(file: &Path, is_ray: bool, configuration: &Configuration) -> Self {
        let mut identity = Self::from_path(file);
        if is_ray {
            identity.ray_cluster = ray_cluster_name(configuration);
        }
        identity
    }

    /// The file on the command line of an `ostler run` process that holds `store`.
    fn from_process(process: Process, store: &Path) -> Option<Self> {
        let Command::Run(run) = Cli::try_parse_from(process.arguments()).ok()?.command else { return None };
        let current_dir = std::fs::read_link(process.path("cwd")).ok()?;

        // The store of a Ray cluster file is `CLUSTER.db`, or `CLUSTER.shadow.db` with `--shadow`.
        let mut ray_cluster = None;
        if run.configuration.ray_cluster_file().is_some() {
            let stem = store.file_stem()?.to_string_lossy();
            ray_cluster = Some(stem.strip_suffix(".shadow").unwrap_or(&stem).to_owned());
        }
        Some(Self { path: path::absolute(run.configuration.path(), &current_dir), ray_cluster })
    }

    /// Whether `other` is a different configuration that still exists.
    fn conflicts_with(&self, other: &Self) -> bool {
        !self.is_same_ray_cluster(other)
            && path::exists(&other.path)
            && !path::is_same_file(&self.path, &other.path)
    }

    /// Whether this file replaces `other`, which was at another path and has been moved or deleted.
    fn replaces(&self, other: &Self) -> bool {
        !self.is_same_ray_cluster(other) && self.path != other.path && !path::exists(&other.path)
    }

    fn is_same_ray_cluster(&self, other: &Self) -> bool {
        self.ray_cluster.is_some() && self.ray_cluster == other.ray_cluster
    }

    /// The owner of the store in the file `store`, if it conflicts with this configuration.
    pub(crate) fn other_owner_of(&self, store: &Path) -> Option<Self> {
        find_owner(store, lock_holder(store)).filter(|owner| self.conflicts_with(owner))
    }

    /// The file of the Ostler that sent this status, if it conflicts with this configuration.
    pub(crate) fn other_file_in(&self, status: &Status) -> Option<Self> {
        let running = Self { path: path::from_text(status.configuration.as_ref()?), ray_cluster: None };
        self.conflicts_with(&running).then_some(running)
    }

    /// Fails if the Ostler that sent `status` runs with another configuration.
    pub(crate) fn check_running_file(&self, status: &Status) -> Result<(), CliError> {
        match self.other_file_in(status) {
            Some(running) => {
                Err(CliError::OtherOstler { running: running.to_string(), given: self.to_string() })
            }
            None => Ok(()),
        }
    }
}

/// The `cluster_name` of a Ray cluster file. The workload's name would be ambiguous: it is `a-b` for both `a b` and
/// `a/b`.
fn ray_cluster_name(configuration: &Configuration) -> Option<String> {
    match configuration.providers.values().next() {
        Some(ProviderConfig::Ray(nodes)) => Some(nodes.cluster_name.clone()),
        Some(ProviderConfig::Ssh(hosts)) => Some(hosts.site.clone()),
        _ => Some(configuration.workloads.first()?.id.to_string()),
    }
}

impl fmt::Display for ConfigurationFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&path::to_text(&self.path))
    }
}

/// A configuration file that claims a store, on behalf of a command that writes to the store or stops its Ostler.
#[derive(Debug, Clone)]
pub(crate) struct Claimant {
    pub(crate) file: ConfigurationFile,
    /// Whether `--store` was given. The user has then chosen the store, whichever file owns it.
    has_store_flag: bool,
    /// Whether the store is in Kubernetes. Replicas and administrators share it, each with their own copy of the file.
    has_store_in_kubernetes: bool,
}

impl Claimant {
    pub(crate) fn new(args: &ConfigurationArgs, configuration: &Configuration) -> Self {
        Self {
            file: ConfigurationFile::from_loaded(
                args.path(),
                args.ray_cluster_file().is_some(),
                configuration,
            ),
            has_store_flag: args.has_store_flag(),
            has_store_in_kubernetes: configuration.store.kubernetes.is_some(),
        }
    }

    /// Whether the ownership checks are skipped for this command.
    pub(crate) const fn is_exempt(&self) -> bool {
        self.has_store_flag || self.has_store_in_kubernetes
    }

    /// Fails if the store belongs to another configuration. Writes nothing.
    pub(crate) fn check(&self, store: &StoreConfig) -> Result<(), CliError> {
        self.check_held_by(store, lock_holder(&store.path))
    }

    /// The same as [`Self::check`], once this process holds the store and the owner can no longer change.
    pub(crate) fn check_as_holder(&self, store: &StoreConfig) -> Result<(), CliError> {
        self.check_held_by(store, None)
    }

    /// `holder` is the `ostler run` process that has the store's lock, if there is one.
    fn check_held_by(&self, store: &StoreConfig, holder: Option<Process>) -> Result<(), CliError> {
        if self.is_exempt() {
            return Ok(());
        }
        match find_owner(&store.path, holder) {
            Some(owner) if self.file.conflicts_with(&owner) => Err(CliError::OtherOwner {
                store: store.path.clone(),
                owner: owner.to_string(),
                given: self.file.to_string(),
            }),
            Some(owner) if self.file.replaces(&owner) => {
                static WARNED: Once = Once::new();
                WARNED.call_once(|| {
                    print_stderr(&format!(
                        "warning: the store {} was last used with {owner}, which no longer exists. {} now controls its machines",
                        store.path.display(),
                        self.file
                    ));
                });
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// The other configuration that owns the store's file, unless the user has chosen that file with `--store`.
    pub(crate) fn conflicting_owner(&self, store: &StoreConfig) -> Option<ConfigurationFile> {
        if self.has_store_flag {
            return None;
        }
        self.file.other_owner_of(&store.path)
    }

    /// The `ostler run` process that holds the store.
    ///
    /// # Errors
    /// The store belongs to another configuration, or the process is a service.
    pub(crate) fn running_ostler(&self, store: &StoreConfig) -> Result<Option<Process>, CliError> {
        if store.kubernetes.is_some() {
            return Ok(None);
        }
        let holder = lock_holder(&store.path);
        self.check_held_by(store, holder)?;
        if let Some(process) = holder {
            process.check_not_a_service()?;
        }
        Ok(holder)
    }

    /// Makes this configuration the owner of a store that this process holds. A failure is only logged.
    pub(crate) fn record_ownership(&self, store: &StoreConfig) {
        if store.kubernetes.is_some() {
            return;
        }
        let this_process = Process(std::process::id().cast_signed());
        if let Err(error) = OwnerRecord::write(&store.path, &self.file, this_process) {
            let location = record::location(&store.path);
            tracing::warn!(
                "cannot write {}, so another configuration could take this store: {error}",
                location.display()
            );
        }
    }
}

/// Stops the Ostler that holds the store. Release 0.6.0 writes no owner record, so one is written for it first.
pub(crate) fn stop_ostler(process: Process, store: &StoreConfig) -> Result<(), CliError> {
    let record = OwnerRecord::read(&store.path).ok().flatten();
    if let Some(file) = unrecorded_file(process, &store.path, record.as_ref()) {
        let _ = OwnerRecord::write(&store.path, &file, process); // A full disk must not prevent the stop.
    }
    process.stop("Ostler")
}

/// The configuration that the store belongs to. `holder` is the process that has the store's lock.
fn find_owner(store: &Path, holder: Option<Process>) -> Option<ConfigurationFile> {
    // A damaged record must not keep the owner itself from starting. The next start replaces it.
    let record = OwnerRecord::read(store).unwrap_or_else(|error| {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            print_stderr(&format!("warning: ignoring {}: {error}", record::location(store).display()))
        });
        None
    });
    let unrecorded = holder.and_then(|process| unrecorded_file(process, store, record.as_ref()));
    unrecorded.or_else(|| record.map(|record| record.file()))
}

/// The configuration on the command line of `holder`, unless that process wrote the record. It has not written one if
/// it is of release 0.6.0 or is still starting.
fn unrecorded_file(holder: Process, store: &Path, record: Option<&OwnerRecord>) -> Option<ConfigurationFile> {
    if record.is_some_and(|record| record.process() == holder) {
        return None;
    }
    ConfigurationFile::from_process(holder, store)
}
