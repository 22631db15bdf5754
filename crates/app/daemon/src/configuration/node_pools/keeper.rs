//! Keeps the last good settings of the NodePools beside the store: in a ConfigMap, or in a file.

use crate::run::store_writer::{in_cluster, process_name};
use ostler_config::Configuration;
use ostler_migrate::karpenter::follow::Memory;
use ostler_store_kubernetes::Document;
use std::io::ErrorKind;
use std::path::PathBuf;

pub(super) struct Keeper {
    place: Place,
    kept: Memory,
    is_failing: bool,
}

enum Place {
    Cluster(Box<Document>),
    File(PathBuf),
}

impl Keeper {
    /// Also returns what was kept. If that is damaged, Ostler can do without it.
    pub(super) fn open(file: &Configuration) -> Result<(Self, Memory), String> {
        let store = file.store_to_run();
        let provider = file.following.as_ref().map_or("", |following| following.provider.as_str());
        let place = match &store.kubernetes {
            Some(config) => {
                let store = in_cluster(config, 1).map_err(|error| error.to_string())?;
                Place::Cluster(
                    Document::open(&store, provider, &process_name())
                        .map_err(|error| error.to_string())?
                        .into(),
                )
            }
            None => Place::File(store.path.with_extension("nodepools.json")),
        };

        let kept = match place.load()?.map(|text| Memory::read(&text)) {
            Some(Ok(memory)) => memory,
            Some(Err(why)) => {
                tracing::warn!("the stored settings of the NodePools are ignored: {why} [OSTLER-P634]");
                Memory::default()
            }
            None => Memory::default(),
        };
        Ok((Self { place, kept: kept.clone(), is_failing: false }, kept))
    }

    /// After a failure, the next call tries again.
    pub(super) fn keep(&mut self, memory: &Memory) {
        if self.kept == *memory {
            return;
        }

        let saved = self.place.save(&memory.text());
        match &saved {
            Ok(()) => self.kept = memory.clone(),
            Err(_) if self.is_failing => {}
            Err(why) => {
                tracing::warn!("cannot store the last good settings of the NodePools: {why} [OSTLER-P634]")
            }
        }
        self.is_failing = saved.is_err();
    }
}

impl Place {
    fn load(&self) -> Result<Option<String>, String> {
        match self {
            Self::Cluster(document) => document.load().map_err(|error| error.to_string()),
            Self::File(path) => match std::fs::read(path) {
                Ok(bytes) => Ok(Some(String::from_utf8_lossy(&bytes).into_owned())),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                Err(error) => Err(format!("cannot read {}: {error}", path.display())),
            },
        }
    }

    fn save(&self, text: &str) -> Result<(), String> {
        match self {
            Self::Cluster(document) => document.save(text).map_err(|error| error.to_string()),
            Self::File(path) => {
                let draft = path.with_extension("new");
                let written = std::fs::write(&draft, text).and_then(|()| std::fs::rename(&draft, path));
                written.map_err(|error| format!("cannot write {}: {error}", path.display()))
            }
        }
    }
}
