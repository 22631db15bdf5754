//! Stores the last valid settings of Karpenter's NodePools, so that they survive a restart even if a NodePool has
//! become invalid or was deleted. They are kept beside Ostler's own state store: in a ConfigMap or in a file.

use crate::process::process_name;
use crate::run::store_writer::open_kubernetes_store;
use ostler_config::Configuration;
use ostler_migrate::karpenter::follow::SavedSettings;
use ostler_store_kubernetes::Document;
use std::io::ErrorKind;
use std::path::PathBuf;

/// Writes the settings of the NodePools whenever they have changed.
pub(super) struct SettingsStore {
    storage: Storage,
    /// The settings that were last loaded or saved.
    stored: SavedSettings,
    /// Whether the last save has failed, so that a series of failures is logged only once.
    is_failing: bool,
}

/// Where the settings are kept.
enum Storage {
    ConfigMap(Box<Document>),
    File(PathBuf),
}

impl SettingsStore {
    /// Opens the storage that the configuration implies, and returns it with the stored settings. Settings that cannot
    /// be parsed are ignored with a warning, because Ostler can do without them.
    pub(super) fn open(config: &Configuration) -> Result<(Self, SavedSettings), String> {
        // `store_to_run` is the configured store, or the separate one of shadow mode. `following` names the provider
        // whose NodePools are read, after which the ConfigMap is named.
        let store = config.store_to_run();
        let provider = config.following.as_ref().map_or("", |following| following.provider.as_str());
        let storage = match &store.kubernetes {
            Some(cluster) => {
                let store = open_kubernetes_store(cluster, 1).map_err(|error| error.to_string())?;
                let document =
                    Document::open(&store, provider, &process_name()).map_err(|error| error.to_string())?;
                Storage::ConfigMap(Box::new(document))
            }
            None => Storage::File(store.path.with_extension("nodepools.json")),
        };

        let stored = match storage.load()?.map(|text| SavedSettings::parse(&text)) {
            Some(Ok(settings)) => settings,
            Some(Err(why)) => {
                tracing::warn!("the stored settings of the NodePools are ignored: {why} [OSTLER-P634]");
                SavedSettings::default()
            }
            None => SavedSettings::default(),
        };
        Ok((Self { storage, stored: stored.clone(), is_failing: false }, stored))
    }

    /// Saves the settings if they differ from the stored ones. A failure is only logged, and the next call tries again.
    pub(super) fn save(&mut self, settings: &SavedSettings) {
        if self.stored == *settings {
            return;
        }

        let saved = self.storage.save(&settings.to_json());
        match &saved {
            Ok(()) => self.stored = settings.clone(),
            Err(_) if self.is_failing => {}
            Err(why) => {
                tracing::warn!("cannot store the last good settings of the NodePools: {why} [OSTLER-P634]")
            }
        }
        self.is_failing = saved.is_err();
    }
}

impl Storage {
    /// Reads the stored text. `None` if nothing has been stored yet.
    fn load(&self) -> Result<Option<String>, String> {
        match self {
            Self::ConfigMap(document) => document.load().map_err(|error| error.to_string()),
            Self::File(path) => match std::fs::read(path) {
                Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                Err(error) => Err(format!("cannot read {}: {error}", path.display())),
            },
        }
    }

    fn save(&self, text: &str) -> Result<(), String> {
        match self {
            Self::ConfigMap(document) => document.save(text).map_err(|error| error.to_string()),
            Self::File(path) => {
                // Write and then rename, so that a crash never leaves a partial file.
                let temporary = path.with_extension("new");
                std::fs::write(&temporary, text)
                    .and_then(|()| std::fs::rename(&temporary, path))
                    .map_err(|error| format!("cannot write {}: {error}", path.display()))
            }
        }
    }
}
