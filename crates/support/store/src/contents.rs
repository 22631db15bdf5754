//! The in-memory form of a store's records and journal, shared by the stores that have no database engine.
//!
//! For each workload (a cluster that Ostler scales), a store has one *instance record* per machine, and the planner's
//! state. The *journal* is the log of Ostler's decisions for all workloads.

use crate::contract::{
    Commit, JournalEntry, JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, Records, Subject,
};
use ostler_model::{InstanceId, WorkloadId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The records of all workloads, and the journal. The Kubernetes store serializes this type as its snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Contents {
    workloads: BTreeMap<WorkloadId, StoredWorkload>,
    /// The retained journal entries, oldest first.
    journal: VecDeque<JournalRecord>,
    /// The number of journal entries ever written, which is also the newest sequence number.
    written: u64,
}

/// The state of one workload. See [`Records`] for the fields.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct StoredWorkload {
    version: u64,
    /// The JSON text of each machine's record.
    instances: BTreeMap<InstanceId, String>,
    /// The state that the planner keeps between passes, as JSON text.
    memory: Option<String>,
}

impl Contents {
    /// A copy of the records of one workload. An unknown workload is empty, at version 0.
    pub fn load(&self, workload: &WorkloadId) -> Records {
        let Some(stored) = self.workloads.get(workload) else { return Records::default() };
        Records {
            version: stored.version,
            instances: stored.instances.iter().map(|(id, record)| (id.clone(), record.clone())).collect(),
            memory: stored.memory.clone(),
        }
    }

    /// Every workload that has a commit, sorted by name.
    pub fn workloads(&self) -> Vec<WorkloadId> {
        self.workloads.keys().cloned().collect()
    }

    /// The version of a workload's records; 0 before the first commit.
    pub fn version(&self, workload: &WorkloadId) -> u64 {
        self.workloads.get(workload).map_or(0, |stored| stored.version)
    }

    /// Applies a commit, and truncates the journal to its newest `journal_entries` entries.
    /// The caller must have checked that the commit is from the current leader, and based on the current version.
    pub fn apply(&mut self, commit: &Commit, journal_entries: u32) {
        self.workloads.entry(commit.workload.clone()).or_default().apply(commit);
        for entry in &commit.journal {
            self.written += 1;
            let entry = JournalEntry {
                message: entry.stored_message().to_owned(),
                data: entry.stored_data().into_owned(),
                ..entry.clone()
            };
            self.journal.push_back(JournalRecord {
                seq: self.written,
                workload: commit.workload.clone(),
                entry,
            });
        }
        self.truncate_journal(journal_entries as usize);
    }

    /// Keeps only the newest `entries` journal entries. Returns whether any entry was removed.
    pub fn truncate_journal(&mut self, entries: usize) -> bool {
        let surplus = self.journal.len().saturating_sub(entries);
        self.journal.drain(..surplus);
        surplus > 0
    }

    /// The number of entries in the journal.
    pub fn journal_len(&self) -> usize {
        self.journal.len()
    }

    /// The journal entries that match `query`, in the query's order.
    pub fn journal(&self, query: &JournalQuery) -> Vec<JournalRecord> {
        let limit = query.limit.min(MAX_QUERY_LIMIT) as usize;
        let matching = self.journal.iter().filter(|record| matches(query, record));
        match query.order {
            Order::OldestFirst => matching.take(limit).cloned().collect(),
            Order::NewestFirst => matching.rev().take(limit).cloned().collect(),
        }
    }
}

impl StoredWorkload {
    fn apply(&mut self, commit: &Commit) {
        self.version += 1;
        for id in &commit.deletes {
            self.instances.remove(id);
        }
        self.instances.extend(commit.upserts.iter().cloned());
        if commit.memory.is_some() {
            self.memory.clone_from(&commit.memory);
        }
    }
}

/// Whether the entry's message, code or subject id contains `text`, ignoring ASCII case.
fn has_text(entry: &JournalEntry, text: &str) -> bool {
    let fields = [&entry.message, &entry.code, &entry.subject.id];
    fields.iter().any(|field| field.to_ascii_lowercase().contains(&text.to_ascii_lowercase()))
}

fn matches(query: &JournalQuery, record: &JournalRecord) -> bool {
    record.seq > query.after_seq
        && query.before_seq.is_none_or(|before| record.seq < before)
        && query.selects(&record.workload, &record.entry)
}

impl JournalQuery {
    /// Whether an entry meets the query's conditions, apart from those on sequence numbers.
    pub fn selects(&self, workload: &WorkloadId, entry: &JournalEntry) -> bool {
        self.workload.as_ref().is_none_or(|wanted| wanted == workload)
            && self.subject.as_ref().is_none_or(|subject| is_about(entry, subject))
            && self.since.is_none_or(|since| entry.at >= since)
            && self.text.as_ref().is_none_or(|text| has_text(entry, text))
    }
}

/// Whether `entry` is about `subject`, directly or indirectly. The SQLite store has the same rules in SQL.
fn is_about(entry: &JournalEntry, subject: &Subject) -> bool {
    if entry.subject == *subject {
        return true;
    }
    let id = &subject.id;
    match (&*subject.kind, &*entry.subject.kind) {
        // A pool includes its offerings (kinds of machine), which are named `POOL/OFFERING`, and the machines of both.
        ("pool", "pool") => entry.subject.id.starts_with(&format!("{id}/")),
        ("pool", "instance") => {
            ['"', '/'].iter().any(|end| entry.data.contains(&format!("\"pool\":\"{id}{end}")))
        }
        // A pod may be given without its namespace.
        ("pod", "pod") => entry.subject.id.split_once('/').is_some_and(|(_, name)| name == id),
        // A node matches every entry whose data names it.
        ("node", _) => entry.data.contains(&format!("\"node\":\"{id}\"")),
        _ => false,
    }
}
