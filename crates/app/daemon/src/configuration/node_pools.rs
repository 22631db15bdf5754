//! Derives Ostler's pools from Karpenter's NodePools, if the configuration file asks for that. Ostler then *follows*
//! the NodePools: each edit of a NodePool changes the pool, without a change to the file.
//!
//! This module sits between the watcher of the configuration file and the main loop. It polls the NodePools, lets a
//! [`Follower`] merge them with the latest file, and sends a reload whenever either side changes. Without that setting,
//! the file's configuration passes through unchanged.

mod settings_store;

use crate::clients::connect::ClientFactory;
use crate::clients::kubernetes::read_only_connection;
use crate::clock::now;
use crate::configuration::reload::Reloads;
use crate::error::DaemonError;
use ostler_config::{Configuration, NodePoolSettings, ProviderConfig};
use ostler_kube_client::Connection;
use ostler_migrate::karpenter::follow::{Follower, Observation, Reader, SavedSettings};
use ostler_model::WorkloadId;
use ostler_provider_nodeclaims::KarpenterCaches;
use settings_store::SettingsStore;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::block_in_place;

/// How often the watched NodePools are checked for changes, and their node classes are read.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The argument with which a [`Reader`] lists Ostler's NodeClaims as well as the NodePools.
const WITH_NODE_CLAIMS: bool = true;
/// The argument with which a [`Reader`] lists only the NodePools.
const WITHOUT_NODE_CLAIMS: bool = false;

/// A new configuration for the main loop, or the message that says why it cannot be used.
type Reload = Result<Configuration, String>;

/// Reads the NodePools once, and adds their pools to the configuration from a file. For commands other than
/// `ostler run`.
///
/// # Errors
/// The NodePools cannot be listed, or contradict the file.
pub async fn with_node_pools(file: Configuration) -> Result<Configuration, DaemonError> {
    let Some(location) = NodePoolLocation::from_config(&file) else { return Ok(file) };
    let unusable = |why: String| DaemonError::Unusable(error_message(&why));

    let mut reader = location.open_reader(&KarpenterCaches::default()).map_err(unusable)?;
    let observation = reader.observe(WITH_NODE_CLAIMS).await.map_err(unusable)?;
    if let Some(why) = observation.failure() {
        return Err(unusable(why.to_owned()));
    }

    let mut follower = Follower::new(file, SavedSettings::default());
    follower.update(&observation, now());
    follower.configuration().map_err(unusable)
}

/// Adds the pools of the NodePools to the configuration from a file, and keeps doing so in the background. Returns the
/// first configuration, and a channel with the later ones. `file_reloads` delivers the later versions of the file.
/// The providers that `clients` creates share the watches of NodePools and NodeClaims.
///
/// Only the leader may call this function, because it saves the NodePools' last valid settings beside Ostler's store.
///
/// # Errors
/// No connection to the cluster can be set up, or the NodePools contradict the file.
pub async fn follow_node_pools(
    file: Configuration,
    mut file_reloads: Reloads,
    clients: &ClientFactory,
) -> Result<(Configuration, Reloads), DaemonError> {
    // Wait for the first configuration. Temporary errors are retried, and each is logged only once.
    let mut merger = Merger { caches: clients.karpenter_caches.clone(), ..Merger::default() };
    let mut last_error = String::new();
    let first = loop {
        match merger.switch_to_file(file.clone()).await {
            Ok(first) => break first,
            Err(MergeError::Permanent(why)) => return Err(DaemonError::Unusable(why)),
            Err(MergeError::Temporary(why)) => {
                if why != last_error {
                    tracing::error!("{why}");
                    last_error = why;
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };

    let (sender, reloads) = mpsc::channel(1);
    tokio::spawn(async move {
        loop {
            let new_reloads = tokio::select! {
                Some(file) = file_reloads.recv() => vec![merger.reload_file(file).await],
                () = tokio::time::sleep(POLL_INTERVAL) => merger.poll().await,
                () = sender.closed() => return,
            };
            for reload in new_reloads {
                let _ = sender.send(reload).await; // if the receiver is gone, the next iteration returns
            }
        }
    });
    Ok((first, reloads))
}

/// Formats the message for a failure to read or convert the NodePools.
fn error_message(why: &str) -> String {
    format!("cannot follow the NodePools: {why} [OSTLER-P630]")
}

/// The cluster that has the NodePools, and the site and workload that identify Ostler's NodeClaims in it.
#[derive(Clone, PartialEq, Eq)]
struct NodePoolLocation {
    connection: Connection,
    /// The name with which the provider tags its NodeClaims.
    site: String,
    workload: WorkloadId,
}

impl NodePoolLocation {
    /// `None` if the configuration does not take its pools from NodePools.
    fn from_config(file: &Configuration) -> Option<Self> {
        let following = file.following.as_ref()?;
        let ProviderConfig::NodeClaims(provider) = file.providers.get(&following.provider)? else {
            return None;
        };
        Some(Self {
            connection: read_only_connection(&provider.connection),
            site: provider.site.clone(),
            workload: following.workload.clone(),
        })
    }

    fn open_reader(&self, caches: &KarpenterCaches) -> Result<Reader, String> {
        Reader::open(&self.connection, self.site.clone(), self.workload.clone(), caches)
            .map_err(|error| error.to_string())
    }
}

/// Why a configuration file cannot be merged with the NodePools. Each variant holds the message for the user.
enum MergeError {
    /// Trying again with the same file would not help.
    Permanent(String),
    /// The same file may work later, for example once the API server is reachable.
    Temporary(String),
}

/// Merges the versions of the configuration file with the NodePools.
#[derive(Default)]
struct Merger {
    caches: KarpenterCaches,
    /// `None` while the file in use does not take its pools from NodePools.
    watcher: Option<NodePoolWatcher>,
    /// Why the newest file is not in use. `None` if it is in use.
    file_error: Option<String>,
    /// The newest file, if it has failed with a temporary error and is to be tried again.
    file_to_retry: Option<Configuration>,
}

impl Merger {
    /// Handles a new version of the file, or the error with which loading it has failed.
    async fn reload_file(&mut self, loaded: Reload) -> Reload {
        self.file_to_retry = None;
        let reload = match loaded {
            Ok(file) => match self.switch_to_file(file.clone()).await {
                Ok(configuration) => Ok(configuration),
                Err(MergeError::Permanent(why)) => Err(why),
                Err(MergeError::Temporary(why)) => {
                    self.file_to_retry = Some(file);
                    Err(why)
                }
            },
            Err(why) => Err(why),
        };

        self.file_error = reload.as_ref().err().cloned();
        reload
    }

    /// Retries a file that has failed temporarily, and reads the NodePools. Returns the reloads for the main loop.
    async fn poll(&mut self) -> Vec<Reload> {
        // A retry that fails with the same error as before is not reported again.
        if let Some(file) = self.file_to_retry.take() {
            let previous_error = self.file_error.clone();
            let reload = self.reload_file(Ok(file)).await;
            if self.file_error != previous_error {
                return vec![reload];
            }
        }

        let Some(watcher) = &mut self.watcher else { return Vec::new() };
        let Some(reload) = watcher.poll().await else { return Vec::new() };

        // A successful reload clears the error in the status. If the newest file is still not in use, send its error
        // again.
        if reload.is_ok()
            && let Some(error) = &self.file_error
        {
            return vec![reload, Err(error.clone())];
        }
        vec![reload]
    }

    /// Merges a file with the NodePools, and uses that file from now on. After an error, the previous file stays in
    /// use.
    async fn switch_to_file(&mut self, file: Configuration) -> Result<Configuration, MergeError> {
        let Some(location) = NodePoolLocation::from_config(&file) else {
            self.watcher = None;
            return Ok(file);
        };

        // If the file names the same NodePools as before, what is already known about them is enough.
        if let Some(watcher) = &mut self.watcher
            && watcher.location == location
        {
            let follower = watcher.follower.with_file(file);
            let configuration = block_in_place(|| follower.configuration()).map_err(MergeError::Permanent)?;
            watcher.follower = follower;
            return Ok(configuration);
        }

        let (watcher, configuration) = NodePoolWatcher::start(location, file, &self.caches).await?;
        self.watcher = Some(watcher);
        Ok(configuration)
    }
}

/// Polls the NodePools of one cluster, and stores their last valid settings.
struct NodePoolWatcher {
    location: NodePoolLocation,
    reader: Reader,
    /// Converts the NodePools, and merges the result with the file.
    follower: Follower,
    store: SettingsStore,
    /// The settings from which the latest configuration was made.
    settings: NodePoolSettings,
}

impl NodePoolWatcher {
    /// Reads the NodePools and their stored settings. Returns the watcher, and the first configuration.
    async fn start(
        location: NodePoolLocation,
        file: Configuration,
        caches: &KarpenterCaches,
    ) -> Result<(Self, Configuration), MergeError> {
        // The NodeClaims must be listed too. Without them, Ostler could mistake the nodes of a NodePool for those of a
        // pool that was removed.
        let mut reader =
            location.open_reader(caches).map_err(|why| MergeError::Permanent(error_message(&why)))?;
        let observation = reader
            .observe(WITH_NODE_CLAIMS)
            .await
            .map_err(|why| MergeError::Temporary(error_message(&why)))?;
        let (store, stored) = block_in_place(|| SettingsStore::open(&file))
            .map_err(|why| MergeError::Temporary(error_message(&why)))?;

        // The file may have changed so that it contradicts stored settings which no NodePool has any more. In that
        // case, start without the stored settings.
        let (follower, configuration) = match merge(&file, stored, &observation) {
            Ok(merged) => merged,
            Err(_) => merge(&file, SavedSettings::default(), &observation).map_err(MergeError::Permanent)?,
        };

        let mut watcher = Self { location, reader, follower, store, settings: NodePoolSettings::default() };
        watcher.update_settings();
        Ok((watcher, configuration))
    }

    /// Reads the NodePools again. Returns the new configuration, or `None` if their settings have not changed.
    async fn poll(&mut self) -> Option<Reload> {
        // The NodeClaims are listed only while some of them may have lost their NodePool.
        let observation = match self.reader.observe(self.follower.needs_fleets()).await {
            Ok(observation) => observation,
            // The NodeClaims cannot be listed, which the provider already reports. Go on with the NodePools alone.
            Err(_) => self.reader.observe(WITHOUT_NODE_CLAIMS).await.ok()?,
        };

        apply_observation(&mut self.follower, &observation);
        if !self.update_settings() {
            return None;
        }
        Some(block_in_place(|| self.follower.configuration()))
    }

    /// Stores the follower's state, and logs its new warnings. Returns whether its settings have changed.
    fn update_settings(&mut self) -> bool {
        block_in_place(|| self.store.save(self.follower.saved_settings()));

        let settings = self.follower.settings();
        for warning in settings.warnings.iter().filter(|warning| !self.settings.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        for difference in settings.differences.iter().filter(|difference| !difference.is_general) {
            if self.settings.differences.iter().all(|known| known.text != difference.text) {
                tracing::warn!("{difference}");
            }
        }
        let has_changed = settings != self.settings;
        self.settings = settings;
        has_changed
    }
}

/// Creates a follower from a file, stored settings and an observation of the NodePools. Returns it with its
/// configuration.
fn merge(
    file: &Configuration,
    stored: SavedSettings,
    observation: &Observation,
) -> Result<(Follower, Configuration), String> {
    let mut follower = Follower::new(file.clone(), stored);
    apply_observation(&mut follower, observation);
    let configuration = block_in_place(|| follower.configuration())?;
    Ok((follower, configuration))
}

fn apply_observation(follower: &mut Follower, observation: &Observation) {
    block_in_place(|| follower.update(observation, now()));
}
