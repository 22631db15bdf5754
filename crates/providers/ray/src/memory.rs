//! The tags of machines, on disk. Some node providers keep tags only in memory, or not at all.

use ostler_model::CloudId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

/// A machine that is missing from listings may come back, and without its tags nobody would ever terminate it.
const FORGET_MISSING_AFTER: Duration = Duration::from_secs(7 * 24 * 3600);

pub(crate) type Tags = BTreeMap<String, String>;
type Machines = BTreeMap<CloudId, Entry>;

/// One file with the tags of the machines that were launched.
#[derive(Debug)]
pub(crate) struct Memory {
    file: PathBuf,
    machines: Mutex<Machines>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Entry {
    launched_at: SystemTime,
    tags: Tags,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    missing_since: Option<SystemTime>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    terminated: bool,
}

impl Memory {
    pub(crate) fn open(file: PathBuf) -> Self {
        // Without the file, machines are known by the tags that they carry.
        let machines = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Self { file, machines: Mutex::new(machines.unwrap_or_default()) }
    }

    pub(crate) fn tags(&self, id: &CloudId) -> Option<Tags> {
        self.machines.lock().get(id).map(|entry| entry.tags.clone())
    }

    pub(crate) fn remember(&self, id: &CloudId, tags: Tags) {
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

    /// Forgets machines that are not listed, if Ostler has terminated them or they have been missing for long.
    pub(crate) fn keep(&self, listed: &BTreeSet<&CloudId>) {
        let mut machines = self.machines.lock();
        let mut changed = false;
        machines.retain(|id, entry| {
            let since = (!listed.contains(id)).then(|| entry.missing_since.unwrap_or_else(SystemTime::now));
            let is_old = |since: SystemTime| since.elapsed().is_ok_and(|age| age > FORGET_MISSING_AFTER);
            let is_gone = since.is_some_and(|since| entry.terminated || is_old(since));
            changed |= is_gone || since != entry.missing_since;
            entry.missing_since = since;
            !is_gone
        });
        if changed {
            self.save(&machines);
        }
    }

    fn save(&self, machines: &Machines) {
        let new = self.file.with_extension("new");
        let save = || {
            std::fs::write(&new, serde_json::to_vec(machines)?)?;
            std::fs::rename(&new, &self.file)
        };
        if let Err(error) = save() {
            tracing::warn!(file = %self.file.display(), %error, "cannot save the tags of machines");
        }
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
        Memory::open(file.clone()).keep(&BTreeSet::new());
        let memory = Memory::open(file.clone());
        assert_eq!(memory.tags(&id), Some(Tags::from([("a".into(), "b".into())])));
        memory.mark_terminated(&id);
        memory.keep(&BTreeSet::from([&id]));
        assert!(memory.tags(&id).is_some(), "it is still listed");
        memory.keep(&BTreeSet::new());
        assert_eq!(Memory::open(file).tags(&id), None);
    }
}
