//! The configuration is read again when its files change. One that is invalid, or that a running Ostler cannot take
//! over, is refused as a whole, and the old one stays in force.

use crate::error::DaemonError;
use ostler_config::Configuration;
use ostler_model::{Offering, OfferingId, ProviderId, WorkloadId, counted};
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

/// Files are looked at this often. Editors and configuration tools replace files in many ways; a look at what is
/// there now sees them all.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Reads the configuration.
pub trait Loader: Send + Sync + Debug {
    /// The files that it depends on.
    fn files(&self) -> Vec<PathBuf>;

    /// Reads it anew.
    ///
    /// # Errors
    /// All mistakes at once, as text for people.
    fn load(&self) -> Result<Configuration, String>;
}

/// New configurations, or all mistakes in them.
pub type Reloads = mpsc::Receiver<Result<Configuration, String>>;

/// Reads the configuration again whenever its files change, and on SIGHUP. Needs a Tokio runtime.
pub fn watch(loader: std::sync::Arc<dyn Loader>) -> Reloads {
    let (sender, reloads) = mpsc::channel(1);
    let hangups = signal(SignalKind::hangup());
    let mut hangups = hangups.inspect_err(|error| tracing::warn!("SIGHUP cannot reload: {error}")).ok();
    tokio::spawn(async move {
        let mut seen = stamps(loader.files());
        while !sender.is_closed() {
            let is_asked = tokio::select! {
                () = tokio::time::sleep(LOOK_EVERY) => false,
                Some(()) = async { hangups.as_mut()?.recv().await } => true,
            };
            if is_asked {
                tracing::info!("SIGHUP: reading the configuration again");
            }
            let found = stamps(loader.files());
            if is_asked || found != seen {
                seen = found;
                let _ = sender.send(loader.load()).await; // if nobody listens any more, the loop ends
            }
        }
    });
    reloads
}

/// Can a running Ostler take over this change? `machines` counts what is on record for a pool.
///
/// # Errors
/// [`DaemonError::Unusable`] if a setting is read at the start only, or if machines would be lost.
pub(crate) fn check(
    old: &Configuration,
    new: &Configuration,
    machines: impl Fn(&WorkloadId, &OfferingId) -> usize,
) -> Result<(), DaemonError> {
    for (section, same) in [("api", old.api == new.api), ("store", old.store == new.store)] {
        if !same {
            let text = format!("restart Ostler to change settings under `{section}`");
            return Err(DaemonError::Unusable(format!("{text} [OSTLER-D016]")));
        }
    }
    for workload in old.workloads.iter().filter(|workload| !workload.policy.is_shadow()) {
        for offering in workload.offerings.iter().map(|config| &config.offering) {
            let count = machines(&workload.id, &offering.id);
            if count == 0 || keeps(new, &workload.id, offering, old) {
                continue;
            }
            let lost = counted(count, "machine");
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

/// Are the machines of this pool in reach under the new configuration?
fn keeps(new: &Configuration, workload: &WorkloadId, offering: &Offering, old: &Configuration) -> bool {
    let Some(workload) = new.workloads.iter().find(|one| one.id == *workload) else { return false };
    let same = workload.offerings.iter().find(|one| one.offering.id == offering.id);
    if same.is_none()
        && let Some(provider) = new.providers.get(&offering.pool.provider)
        && provider.machines().are_found_by_pool
    {
        return false;
    }
    // The machines of a pool that was taken out are terminated, through the provider that it had.
    let provider = same.map_or(&offering.pool.provider, |same| &same.offering.pool.provider);
    identity(new, provider).is_some_and(|now| Some(now) == identity(old, &offering.pool.provider))
}

/// Where a provider finds its machines.
fn identity(configuration: &Configuration, id: &ProviderId) -> Option<String> {
    Some(configuration.providers.get(id)?.identity(id))
}

/// What tells whether a file is another than before.
type Stamp = (PathBuf, Option<(SystemTime, u64, u64)>);

fn stamps(files: Vec<PathBuf>) -> Vec<Stamp> {
    files.into_iter().map(|file| (file.clone(), stamp(&file))).collect()
}

fn stamp(file: &Path) -> Option<(SystemTime, u64, u64)> {
    use std::os::unix::fs::MetadataExt;
    let meta = std::fs::metadata(file).ok()?;
    Some((meta.modified().ok()?, meta.len(), meta.ino()))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    const PROVIDERS: &str =
        "providers: {here: {type: process, command: 'true'}, there: {type: process, command: 'true'}}";
    const WORKLOAD: &str = "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {cpu: {provider: here, max: 3, resources: {CPU: 1}}}}}";

    /// The configuration of a file `/x/ostler.yaml`.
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

    /// What becomes of a change while the pool has two machines, and while it has none.
    fn changed(from: &str, to: &str, expected: Expect) {
        let text = format!("{WORKLOAD}\n{PROVIDERS}\n");
        let changed = text.replace(from, to);
        assert_ne!(text, changed, "{from}");
        let (old, new) = (configuration(&text), configuration(&changed));
        let answer = |machines: usize| match check(&old, &new, |_, _| machines) {
            Ok(()) => "taken over".to_owned(),
            Err(error) => error.to_string(),
        };
        expected.assert_eq(&format!("{}\nwithout machines: {}", answer(2), answer(0)));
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
    fn other_changes_are_taken_over() {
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

    /// Such a provider cannot terminate them any more.
    #[test]
    fn a_pool_is_not_taken_out_under_machines_without_tags() {
        let configured = |pool: &str| {
            configuration(&format!(
                "workloads: {{w: {{kind: kubernetes, pools: {{{pool}: {{provider: p, max: 3}}}}}}}}\n\
                 providers: {{p: {{type: cluster-api}}}}"
            ))
        };
        let (old, new) = (configured("general"), configured("other"));
        let error = check(&old, &new, |_, _| 2).expect_err("two machines would be lost").to_string();
        assert!(error.contains("pool general") && error.ends_with("[OSTLER-D015]"), "{error}");
        assert!(check(&old, &new, |_, _| 0).is_ok());
    }

    #[test]
    fn settings_that_are_read_at_the_start_are_not_reported_as_done() {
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
