//! Saves the tags of launched machines in a local file. Some of Ray's node providers keep tags only in memory or not
//! at all, and without its tags Ostler would not recognize a machine as its own.

use ostler_model::CloudId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// How long the tags of an unlisted machine are kept. It may reappear, and without tags it would never be terminated.
const MISSING_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

pub(crate) type Tags = BTreeMap<String, String>;
type Machines = BTreeMap<CloudId, Entry>;

/// The tags of machines, cached in memory and saved to a JSON file after each change.
#[derive(Debug)]
pub(crate) struct TagStore {
    file: PathBuf,
    machines: Mutex<Machines>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Entry {
    /// When the tags were stored.
    launched_at: SystemTime,
    tags: Tags,
    /// Since when the machine has been missing from listings. `None` while it is listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    missing_since: Option<SystemTime>,
    /// Whether Ostler has terminated the machine.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    terminated: bool,
}

impl TagStore {
    /// Loads the file. If it is missing or invalid, machines are recognized only by their tags in the cloud.
    pub(crate) fn open(file: PathBuf) -> Self {
        let machines = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Self { file, machines: Mutex::new(machines.unwrap_or_default()) }
    }

    pub(crate) fn tags(&self, id: &CloudId) -> Option<Tags> {
        self.machines.lock().get(id).map(|entry| entry.tags.clone())
    }

    pub(crate) fn insert(&self, id: &CloudId, tags: Tags) {
        let mut machines = self.machines.lock();
        machines.insert(
            id.clone(),
            Entry { launched_at: SystemTime::now(), tags, missing_since: None, terminated: false },
        );
        self.save(&machines);
    }

    pub(crate) fn mark_terminated(&self, id: &CloudId) {
        let mut machines = self.machines.lock();
        if let Some(entry) = machines.get_mut(id) {
            entry.terminated = true;
            self.save(&machines);
        }
    }

    /// Updates the entries after a listing. An unlisted machine is removed if Ostler has terminated it, or if it has
    /// been missing for [`MISSING_RETENTION`].
    pub(crate) fn prune(&self, listed: &BTreeSet<&CloudId>) {
        let mut machines = self.machines.lock();
        let mut changed = false;
        for (id, entry) in machines.iter_mut() {
            let missing_since = if listed.contains(id) {
                None
            } else {
                Some(entry.missing_since.unwrap_or_else(SystemTime::now))
            };
            changed |= missing_since != entry.missing_since;
            entry.missing_since = missing_since;
        }

        let count_before = machines.len();
        machines.retain(|_, entry| !entry.is_obsolete());
        changed |= machines.len() < count_before;

        if changed {
            self.save(&machines);
        }
    }

    /// Replaces the file atomically. A failure is only logged.
    fn save(&self, machines: &Machines) {
        let temporary = self.file.with_extension("new");
        let save = || {
            std::fs::write(&temporary, serde_json::to_vec(machines)?)?;
            std::fs::rename(&temporary, &self.file)
        };
        if let Err(error) = save() {
            tracing::warn!(file = %self.file.display(), %error, "cannot save the tags of machines");
        }
    }
}

impl Entry {
    /// Whether the machine is unlisted and not expected to reappear.
    fn is_obsolete(&self) -> bool {
        let Some(missing_since) = self.missing_since else { return false };
        self.terminated || missing_since.elapsed().is_ok_and(|age| age > MISSING_RETENTION)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_kept_until_the_machine_is_known_to_be_gone() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("tags.json");
        let old = r#"{"m":{"launched_at":{"secs_since_epoch":1,"nanos_since_epoch":0},"tags":{"a":"b"}}}"#;
        std::fs::write(&file, old).expect("it is written");
        let id = CloudId::from("m");
        TagStore::open(file.clone()).prune(&BTreeSet::new());
        let tag_store = TagStore::open(file.clone());
        assert_eq!(tag_store.tags(&id), Some(Tags::from([("a".into(), "b".into())])));
        tag_store.mark_terminated(&id);
        tag_store.prune(&BTreeSet::from([&id]));
        assert!(tag_store.tags(&id).is_some(), "it is still listed");
        tag_store.prune(&BTreeSet::new());
        assert_eq!(TagStore::open(file).tags(&id), None);
    }
}
