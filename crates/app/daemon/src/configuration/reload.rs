//! Reloads the configuration when its files change or on SIGHUP, and checks whether a running daemon can switch to the
//! new one. A configuration that is invalid or unsafe is rejected as a whole, and the previous one stays in use.

use crate::error::DaemonError;
use ostler_config::{Configuration, OfferingConfig};
use ostler_model::{Offering, OfferingId, ProviderId, WorkloadId, pluralize};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// How often the files are checked for changes. Polling notices all the ways in which editors and configuration tools
/// replace a file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Loads the configuration from its files.
pub trait ConfigLoader: Send + Sync + Debug {
    /// The files that the configuration depends on. A change to any of them triggers a reload.
    fn files(&self) -> Vec<PathBuf>;

    /// Reads and validates the configuration.
    ///
    /// # Errors
    /// A message for the user, with all errors in the configuration.
    fn load(&self) -> Result<Configuration, String>;
}

/// A channel that delivers each reloaded configuration, or the message with all of its errors.
pub type Reloads = mpsc::Receiver<Result<Configuration, String>>;

/// Starts a task that loads the configuration again whenever its files change, and on SIGHUP. Needs a Tokio runtime.
pub fn watch_configuration(loader: std::sync::Arc<dyn ConfigLoader>) -> Reloads {
    let (sender, reloads) = mpsc::channel(1);
    let mut hangups = match signal(SignalKind::hangup()) {
        Ok(hangups) => Some(hangups),
        Err(error) => {
            tracing::warn!("SIGHUP cannot reload: {error}");
            None
        }
    };

    tokio::spawn(async move {
        let mut loaded_versions = file_versions(loader.files());
        while !sender.is_closed() {
            let got_sighup = tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => false,
                Some(()) = async { hangups.as_mut()?.recv().await } => true,
            };
            if got_sighup {
                tracing::info!("SIGHUP: reading the configuration again");
            }

            let versions = file_versions(loader.files());
            if got_sighup || versions != loaded_versions {
                loaded_versions = versions;
                let _ = sender.send(loader.load()).await; // if the receiver is gone, the loop ends
            }
        }
    });
    reloads
}

/// Checks that a running daemon can switch from the configuration `old` to `new`. `count_machines` returns how many
/// machines a workload has of each offering, which is one kind of machine of a pool.
///
/// # Errors
/// [`DaemonError::Unusable`] if a setting has changed that is read only at startup, or if Ostler would lose track of
/// machines.
pub(crate) fn check_change(
    old: &Configuration,
    new: &Configuration,
    count_machines: impl Fn(&WorkloadId) -> BTreeMap<OfferingId, usize>,
) -> Result<(), DaemonError> {
    if old.api != new.api {
        return Err(needs_restart("api"));
    }
    if old.store != new.store {
        return Err(needs_restart("store"));
    }

    // A workload in shadow mode only reports what it would do. It has launched no machines, so it cannot lose any.
    for workload in old.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
        for (id, count) in count_machines(&workload.id) {
            let Some(OfferingConfig { offering, .. }) = workload.offering(&id) else { continue };
            if count == 0 || still_finds_machines(old, new, &workload.id, &offering) {
                continue;
            }
            let lost = pluralize(count, "machine");
            let text = format!(
                "this change would lose the {lost} that pool {} of workload {} has at provider {}. Keep the \
                 workload and its provider's connection settings, or first set `max: 0` for the pool and wait until \
                 it is empty",
                offering.id, workload.id, offering.pool.provider
            );
            return Err(DaemonError::Unusable(format!("{text} [OSTLER-D015]")));
        }
    }
    Ok(())
}

/// The error for a change to a section of the configuration that is read only at startup.
fn needs_restart(section: &str) -> DaemonError {
    let text = format!("restart Ostler to change settings under `{section}`");
    DaemonError::Unusable(format!("{text} [OSTLER-D016]"))
}

/// Whether the machines of an offering of the configuration `old` can still be listed and terminated under `new`.
fn still_finds_machines(
    old: &Configuration,
    new: &Configuration,
    workload: &WorkloadId,
    offering: &Offering,
) -> bool {
    let Some(new_workload) = new.workloads.iter().find(|configured| configured.id == *workload) else {
        return false;
    };
    let old_provider = &offering.pool.provider;

    let new_offering = new_workload.offering(&offering.id);
    let new_provider = match &new_offering {
        Some(configured) => &configured.offering.pool.provider,
        // The offering was removed, so its machines will be terminated through the provider that it had. That is
        // impossible if the provider's machines have no tags, and are found only through their configured pool.
        None => {
            if new
                .providers
                .get(old_provider)
                .is_some_and(|provider| provider.listing_properties().are_found_by_pool)
            {
                return false;
            }
            old_provider
        }
    };

    let new_identity = provider_identity(new, new_provider);
    new_identity.is_some() && new_identity == provider_identity(old, old_provider)
}

/// The settings that decide which machines a provider finds, as text. `None` if the provider is not configured.
fn provider_identity(configuration: &Configuration, id: &ProviderId) -> Option<String> {
    Some(configuration.providers.get(id)?.identity(id))
}

/// The metadata that changes when a file is edited or replaced.
#[derive(PartialEq, Eq)]
struct FileVersion {
    modified: SystemTime,
    bytes: u64,
    inode: u64,
}

impl FileVersion {
    /// `None` if the file does not exist, or its metadata cannot be read.
    fn read(file: &Path) -> Option<Self> {
        use std::os::unix::fs::MetadataExt;
        let metadata = std::fs::metadata(file).ok()?;
        Some(Self { modified: metadata.modified().ok()?, bytes: metadata.len(), inode: metadata.ino() })
    }
}

/// Pairs each file with its current version.
fn file_versions(files: Vec<PathBuf>) -> Vec<(PathBuf, Option<FileVersion>)> {
    files.into_iter().map(|file| (file.clone(), FileVersion::read(&file))).collect()
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    const PROVIDERS: &str =
        "providers: {here: {type: process, command: 'true'}, there: {type: process, command: 'true'}}";
    const WORKLOAD: &str = "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {cpu: {provider: here, max: 3, resources: {CPU: 1}}}}}";

    /// Parses a configuration as if it were the file `/x/ostler.yaml`.
    pub(crate) fn configuration(text: &str) -> Configuration {
        let read = |_: &Path| Err("there are no other files".to_owned());
        let loaded = ostler_config::load(
            text,
            Path::new("/x/ostler.yaml"),
            &|_| None,
            &read,
            &ostler_config::Overrides::default(),
        );
        loaded.expect("a valid configuration").configuration
    }

    /// Replaces `from` by `to` in the configuration, and checks the verdict on that change: first for a pool with two
    /// machines, and then for an empty one.
    fn changed(from: &str, to: &str, expected: Expect) {
        let text = format!("{WORKLOAD}\n{PROVIDERS}\n");
        let changed = text.replace(from, to);
        assert_ne!(text, changed, "{from}");
        let (old, new) = (configuration(&text), configuration(&changed));
        let verdict = |machines: usize| match check_change(&old, &new, |_| [("cpu".into(), machines)].into())
        {
            Ok(()) => "taken over".to_owned(),
            Err(error) => error.to_string(),
        };
        expected.assert_eq(&format!("{}\nwithout machines: {}", verdict(2), verdict(0)));
    }

    #[test]
    fn a_change_that_would_lose_machines_is_refused() {
        changed(
            "here: {type: process",
            "here: {type: process, state_dir: /elsewhere",
            expect![[r#"
            this change would lose the 2 machines that pool cpu of workload w has at provider here. Keep the workload and its provider's connection settings, or first set `max: 0` for the pool and wait until it is empty [OSTLER-D015]
            without machines: taken over"#]],
        );
        changed(
            "provider: here",
            "provider: there",
            expect![[r#"
            this change would lose the 2 machines that pool cpu of workload w has at provider here. Keep the workload and its provider's connection settings, or first set `max: 0` for the pool and wait until it is empty [OSTLER-D015]
            without machines: taken over"#]],
        );
        changed(
            "workloads: {w:",
            "workloads: {renamed:",
            expect![[r#"
            this change would lose the 2 machines that pool cpu of workload w has at provider here. Keep the workload and its provider's connection settings, or first set `max: 0` for the pool and wait until it is empty [OSTLER-D015]
            without machines: taken over"#]],
        );
    }

    #[test]
    fn other_changes_are_accepted() {
        changed(
            "here: {type: process, command: 'true'",
            "here: {type: process, command: 'false'",
            expect![[r#"
            taken over
            without machines: taken over"#]],
        );
        changed(
            "cpu: {",
            "other: {",
            expect![[r#"
            taken over
            without machines: taken over"#]],
        );
    }

    /// A provider whose machines have no tags could no longer find them to terminate them.
    #[test]
    fn a_pool_with_untagged_machines_cannot_be_removed() {
        let configured = |pool: &str| {
            configuration(&format!(
                "workloads: {{w: {{kind: kubernetes, pools: {{{pool}: {{provider: p, max: 3}}}}}}}}\n\
                 providers: {{p: {{type: cluster-api}}}}"
            ))
        };
        let (old, new) = (configured("general"), configured("other"));
        let error = check_change(&old, &new, |_| [("general".into(), 2)].into())
            .expect_err("two machines would be lost")
            .to_string();
        assert!(error.contains("pool general") && error.ends_with("[OSTLER-D015]"), "{error}");
        assert!(check_change(&old, &new, |_| BTreeMap::new()).is_ok());
    }

    #[test]
    fn settings_that_are_read_only_at_startup_need_a_restart() {
        changed(
            "workloads:",
            "api: {listen: '127.0.0.1:2'}\nworkloads:",
            expect![[r#"
            restart Ostler to change settings under `api` [OSTLER-D016]
            without machines: restart Ostler to change settings under `api` [OSTLER-D016]"#]],
        );
        changed(
            "workloads:",
            "store: {path: other.db}\nworkloads:",
            expect![[r#"
            restart Ostler to change settings under `store` [OSTLER-D016]
            without machines: restart Ostler to change settings under `store` [OSTLER-D016]"#]],
        );
    }
}
