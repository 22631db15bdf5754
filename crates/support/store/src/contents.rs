//! What a store holds, in memory.

use crate::contract::{Commit, JournalEntry, JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, Records};
use ostler_model::{InstanceId, WorkloadId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The records and the journal. Stores without an engine of their own keep this and write it somewhere.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Contents {
    workloads: BTreeMap<WorkloadId, Stored>,
    /// Oldest first.
    journal: VecDeque<JournalRecord>,
    /// Journal entries that were ever written.
    written: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
struct Stored {
    version: u64,
    instances: BTreeMap<InstanceId, String>,
    memory: Option<String>,
}

impl Contents {
    /// The records of one workload.
    pub fn load(&self, workload: &WorkloadId) -> Records {
        self.workloads.get(workload).map_or_else(Records::default, |stored| Records {
            version: stored.version,
            instances: stored.instances.iter().map(|(id, record)| (id.clone(), record.clone())).collect(),
            memory: stored.memory.clone(),
        })
    }

    /// Every workload that was ever committed.
    pub fn workloads(&self) -> Vec<WorkloadId> {
        self.workloads.keys().cloned().collect()
    }

    /// The version of a workload's records; 0 before the first commit.
    pub fn version(&self, workload: &WorkloadId) -> u64 {
        self.workloads.get(workload).map_or(0, |stored| stored.version)
    }

    /// Carries out a commit, whatever its guards say, and keeps the newest `journal_entries` entries of the journal.
    pub fn apply(&mut self, commit: &Commit, journal_entries: u32) {
        self.workloads.entry(commit.workload.clone()).or_default().apply(commit);
        for entry in &commit.journal {
            self.written += 1;
            let (message, data) = entry.bounded();
            let (message, data) = (message.to_owned(), data.into_owned());
            let entry = JournalEntry { message, data, ..entry.clone() };
            self.journal.push_back(JournalRecord {
                seq: self.written,
                workload: commit.workload.clone(),
                entry,
            });
        }
        self.shorten_journal(journal_entries as usize);
    }

    /// Forgets all but the newest entries of the journal. `false`: there was nothing to forget.
    pub fn shorten_journal(&mut self, entries: usize) -> bool {
        let surplus = self.journal.len().saturating_sub(entries);
        self.journal.drain(..surplus);
        surplus > 0
    }

    /// Number of entries in the journal.
    pub fn journal_len(&self) -> usize {
        self.journal.len()
    }

    /// Entries of the journal that match, in the order asked for.
    pub fn journal(&self, query: &JournalQuery) -> Vec<JournalRecord> {
        let limit = query.limit.min(MAX_QUERY_LIMIT) as usize;
        let matching = self.journal.iter().filter(|record| matches(query, record));
        match query.order {
            Order::OldestFirst => matching.take(limit).cloned().collect(),
            Order::NewestFirst => matching.rev().take(limit).cloned().collect(),
        }
    }
}

impl Stored {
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

fn has_text(entry: &JournalEntry, text: &str) -> bool {
    let places = [&entry.message, &entry.code, &entry.subject.id];
    places.iter().any(|place| place.to_ascii_lowercase().contains(&text.to_ascii_lowercase()))
}

fn matches(query: &JournalQuery, record: &JournalRecord) -> bool {
    record.seq > query.after_seq
        && query.before_seq.is_none_or(|before| record.seq < before)
        && query.selects(&record.workload, &record.entry)
}

impl JournalQuery {
    /// Whether an entry is asked for, whatever its number.
    pub fn selects(&self, workload: &WorkloadId, entry: &JournalEntry) -> bool {
        self.workload.as_ref().is_none_or(|wanted| wanted == workload)
            && self.subject.as_ref().is_none_or(|subject| is_about(entry, subject))
            && self.since.is_none_or(|since| entry.at >= since)
            && self.text.as_ref().is_none_or(|text| has_text(entry, text))
    }
}

/// What happens to the offerings and the machines of a pool concerns the pool too, and so does every entry that names a
/// node concern that node. A pod is also found without its namespace.
fn is_about(entry: &crate::JournalEntry, subject: &crate::Subject) -> bool {
    let id = &subject.id;
    match (&*subject.kind, &*entry.subject.kind) {
        _ if entry.subject == *subject => true,
        ("pool", "pool") => entry.subject.id.starts_with(&format!("{id}/")),
        ("pool", "instance") => {
            ['"', '/'].iter().any(|end| entry.data.contains(&format!("\"pool\":\"{id}{end}")))
        }
        ("pod", "pod") => entry.subject.id.split_once('/').is_some_and(|(_, name)| name == id),
        ("node", _) => entry.data.contains(&format!("\"node\":\"{id}\"")),
        _ => false,
    }
}
