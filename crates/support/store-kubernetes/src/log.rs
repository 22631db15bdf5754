//! The log of the commits since the newest snapshot, which is the body of the head. This file does no IO.
//!
//! Every commit writes the whole log again, so the log is kept small. It has the planner's state (its *memory*) only in
//! each workload's last commit that sets one. That memory is [split](SplitMemory), and has only the entries that differ
//! from the snapshot.

use crate::format::{DecodeError, pack_all, unpack};
use ostler_model::WorkloadId;
use ostler_store::{Commit, Contents, MemoryEntries, SplitMemory};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A commit as the log stores it. Earlier releases read it as a plain [`Commit`].
#[derive(Debug, Clone, Serialize, Deserialize)]
struct LoggedCommit {
    /// The commit, whose memory may be only an outline.
    #[serde(flatten)]
    commit: Commit,
    /// The entries of the memory that differ from those in the snapshot. `None` stands for a deleted entry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    memory_entries: BTreeMap<String, Option<String>>,
}

/// The commits since the newest snapshot.
#[derive(Debug, Clone, Default)]
pub(crate) struct Log {
    commits: Vec<LoggedCommit>,
    /// The entries of each workload's memory in the snapshot.
    snapshot_entries: Arc<BTreeMap<WorkloadId, MemoryEntries>>,
}

impl Log {
    /// An empty log that follows this snapshot.
    pub(crate) fn after(snapshot: &Contents) -> Self {
        let mut snapshot_entries = BTreeMap::new();
        for workload in snapshot.workloads() {
            let memory = snapshot.load(&workload).memory.unwrap_or_default();
            snapshot_entries.insert(workload, SplitMemory::entries_of(&memory));
        }
        Self { commits: Vec::new(), snapshot_entries: Arc::new(snapshot_entries) }
    }

    /// Decodes the body of a head, and applies its commits to `contents`, which must be the head's snapshot.
    pub(crate) fn replay(
        body: &[u8],
        contents: &mut Contents,
        journal_entries: u32,
    ) -> Result<Self, DecodeError> {
        let log = Self { commits: unpack(body)?, ..Self::after(contents) };
        for logged in &log.commits {
            let commit = Commit { memory: log.whole_memory(logged), ..logged.commit.clone() };
            contents.apply(&commit, journal_entries);
        }
        Ok(log)
    }

    fn whole_memory(&self, logged: &LoggedCommit) -> Option<String> {
        let stored = logged.commit.memory.as_ref()?;
        let mut entries = self.snapshot_entries.get(&logged.commit.workload).cloned().unwrap_or_default();
        for (key, entry) in &logged.memory_entries {
            match entry {
                Some(entry) => entries.insert(key.clone(), entry.clone()),
                None => entries.remove(key),
            };
        }
        Some(SplitMemory::join(stored, &entries))
    }

    /// Appends a commit, and drops the memory that it replaces.
    pub(crate) fn push(&mut self, commit: &Commit) {
        let mut logged = LoggedCommit { commit: commit.clone(), memory_entries: BTreeMap::new() };
        if let Some(memory) = &commit.memory {
            for earlier in
                self.commits.iter_mut().filter(|earlier| earlier.commit.workload == commit.workload)
            {
                earlier.commit.memory = None;
                earlier.memory_entries.clear();
            }

            let split = SplitMemory::new(memory);
            if !split.entries.is_empty() {
                let no_entries = MemoryEntries::new();
                let stored = self.snapshot_entries.get(&commit.workload).unwrap_or(&no_entries);
                logged.memory_entries = split.changes_from(stored);
            }
            logged.commit.memory = Some(split.outline);
        }
        self.commits.push(logged);
    }

    /// Whether a memory in the log is split, so that an earlier release would read it without its entries.
    pub(crate) fn has_split_memory(&self) -> bool {
        self.commits.iter().any(|logged| logged.commit.memory.as_deref().is_some_and(SplitMemory::is_outline))
    }

    pub(crate) fn len(&self) -> usize {
        self.commits.len()
    }

    /// Encodes the log as the body of a head. The commits are alike, so they are compressed together.
    pub(crate) fn to_body(&self) -> Vec<u8> {
        pack_all(&self.commits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::{digest, pack};
    use ostler_store::Term;
    use serde_json::json;

    /// A commit whose memory has 500 entries that compress badly. The first has this price, and `removed` is missing.
    fn commit(workload: &str, version: u64, price: u64, removed: u8) -> Commit {
        let mut pools: BTreeMap<String, String> =
            (0..500_u32).map(|number| (format!("pool-{number}"), digest(&number.to_be_bytes()))).collect();
        pools.insert("pool-0".to_owned(), price.to_string());
        pools.remove(&format!("pool-{removed}"));
        Commit {
            workload: workload.into(),
            expected_version: version,
            term: Term(1),
            upserts: vec![(format!("i-{version}").into(), "{}".to_owned())],
            deletes: Vec::new(),
            memory: Some(json!({"serial": version, "known_pools": pools}).to_string()),
            journal: Vec::new(),
        }
    }

    fn snapshot() -> Contents {
        let mut snapshot = Contents::default();
        snapshot.apply(&commit("a", 0, 1, 1), 10);
        snapshot.apply(&commit("b", 0, 1, 1), 10);
        snapshot
    }

    fn replayed(body: &[u8]) -> Contents {
        let mut contents = snapshot();
        Log::replay(body, &mut contents, 10).expect("it was just written");
        contents
    }

    #[test]
    fn the_log_has_only_what_changed_and_restores_everything() {
        let mut expected = snapshot();
        let mut log = Log::after(&expected);
        let without_memory = Commit { memory: None, ..commit("a", 3, 0, 0) };
        for commit in [commit("a", 1, 2, 2), commit("b", 1, 3, 3), commit("a", 2, 1, 4), without_memory] {
            expected.apply(&commit, 10);
            log.push(&commit);
            assert_eq!(replayed(&log.to_body()), expected);
        }
        assert!(log.to_body().len() < 600 && pack(&commit("a", 1, 2, 2)).len() > 15_000);
    }

    #[test]
    fn an_earlier_release_reads_the_outline_and_can_append() {
        let mut log = Log::after(&snapshot());
        log.push(&commit("a", 1, 2, 2));
        let plain: Vec<Commit> = unpack(&log.to_body()).expect("they are plain commits too");
        assert_eq!(plain[0].memory.as_deref(), Some(r#"{"has_entries":true,"known_pools":{},"serial":1}"#));

        let appended = commit("a", 2, 7, 5);
        let contents = replayed(&[log.to_body(), pack(&appended)].concat());
        assert_eq!(contents.load(&"a".into()).memory, appended.memory);
    }
}
