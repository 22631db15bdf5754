//! The store, and what goes wrong with it.

use crate::codec;
use ostler_config::scenario::StoreFault;
use ostler_lifecycle::Instance;
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use ostler_planner::Memory;
use ostler_store::{Commit, CommitError, MemoryStore, Records, Store, StoreError};
use std::collections::BTreeMap;

/// What a store holds of one workload.
type Content = (BTreeMap<InstanceId, Instance>, Memory);
/// What a store holds.
pub(crate) type Copy = Vec<(WorkloadId, Records)>;

/// One store after the other: Ostler may lose one and go on with another.
#[derive(Debug)]
pub(crate) struct Stores {
    store: MemoryStore,
    /// Copies that somebody made for later.
    copies: BTreeMap<usize, Copy>,
    trouble: Option<(StoreFault, Timestamp)>,
}

impl Default for Stores {
    fn default() -> Self {
        Self { store: MemoryStore::new(1), copies: BTreeMap::new(), trouble: None }
    }
}

impl Stores {
    /// Another process on the same store.
    pub(crate) fn another(&self) -> MemoryStore {
        self.store.another()
    }

    pub(crate) fn order(&mut self, fault: StoreFault, until: Timestamp) {
        self.trouble = Some((fault, until));
    }

    pub(crate) fn heal(&mut self) {
        self.trouble = None;
    }

    fn trouble(&self, now: Timestamp) -> Option<StoreFault> {
        self.trouble.filter(|(_, until)| now < *until).map(|(fault, _)| fault)
    }

    pub(crate) fn load(&self, now: Timestamp, workload: &WorkloadId) -> Result<Records, StoreError> {
        match self.trouble(now) {
            Some(StoreFault::Locked) => Err(locked()),
            _ => self.store.load(workload),
        }
    }

    /// Is anything written?
    pub(crate) fn commit(&mut self, now: Timestamp, commit: &Commit) -> (bool, Result<u64, CommitError>) {
        match self.trouble(now) {
            Some(StoreFault::Full) => (false, Err(StoreError::Full { path: "memory".into() }.into())),
            Some(StoreFault::Locked) => (false, Err(locked().into())),
            trouble => match self.store.commit(commit) {
                Ok(_) if trouble.is_some() => (true, Err(locked().into())),
                Ok(version) => (true, Ok(version)),
                Err(error) => (false, Err(error)),
            },
        }
    }

    /// Keeps a copy of the present content for later.
    pub(crate) fn back_up(&mut self, name: usize) {
        self.copies.insert(name, self.copy());
    }

    /// Another store takes its place, with what was copied under this name, or nothing.
    pub(crate) fn replace(&mut self, name: Option<usize>) -> BTreeMap<WorkloadId, Content> {
        let copy = name.and_then(|name| self.copies.remove(&name)).unwrap_or_default();
        self.store = filled(&copy);
        let records = |(workload, records): &(WorkloadId, Records)| {
            let (instances, memory) = codec::records(records, 0).unwrap_or_default();
            (workload.clone(), (instances.into_iter().map(|i| (i.id().clone(), i)).collect(), memory))
        };
        copy.iter().map(records).collect()
    }

    /// The same a second time. It counts its versions anew; nobody has read them yet.
    pub(crate) fn fork(&self) -> Self {
        Self { store: filled(&self.copy()), copies: self.copies.clone(), trouble: self.trouble }
    }

    fn copy(&self) -> Copy {
        let workloads = self.store.workloads().unwrap_or_default().into_iter();
        workloads.filter_map(|id| self.store.load(&id).ok().map(|records| (id, records))).collect()
    }
}

fn locked() -> StoreError {
    StoreError::Busy { path: "memory".into(), waited_s: 5 }
}

fn filled(copy: &Copy) -> MemoryStore {
    let mut store = MemoryStore::new(1);
    if let Ok(term) = store.acquire("copy", Timestamp(0), Millis(0)) {
        for (workload, records) in copy {
            let commit = Commit {
                workload: workload.clone(),
                expected_version: 0,
                term,
                upserts: records.instances.clone(),
                deletes: Vec::new(),
                memory: records.memory.clone(),
                journal: Vec::new(),
            };
            store.commit(&commit).expect("a store in memory that nobody else has takes everything");
        }
        store.release(term).expect("the term is ours");
    }
    store
}
