//! The simulated state store: an in-memory store with injected faults, backups and restores.
//!
//! For each workload (a cluster that Ostler scales), the store holds one [`Instance`] record per machine, and the
//! planner's state between plans, [`Memory`].

use crate::codec;
use ostler_config::scenario::StoreFault;
use ostler_lifecycle::Instance;
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use ostler_planner::Memory;
use ostler_store::{Commit, CommitError, MemoryStore, Records, Store, StoreError};
use std::collections::BTreeMap;

/// The decoded contents of the store for one workload.
#[derive(Default)]
pub(crate) struct StoredWorkload {
    pub(crate) records: BTreeMap<InstanceId, Instance>,
    pub(crate) memory: Memory,
}

/// The encoded contents of the whole store.
type Backup = Vec<(WorkloadId, Records)>;

/// The result of a commit. With an injected fault, a commit can be written although Ostler gets an error.
pub(crate) struct CommitOutcome {
    pub(crate) is_written: bool,
    /// What Ostler receives: the new version, or an error.
    pub(crate) response: Result<u64, CommitError>,
}

/// The store of a simulation. A scenario can replace it with a backup or with an empty store.
#[derive(Debug)]
pub(crate) struct SimStore {
    store: MemoryStore,
    /// Keyed by the index of the timeline event that needs the backup.
    backups: BTreeMap<usize, Backup>,
    /// The last injected fault, and when it ends.
    fault: Option<(StoreFault, Timestamp)>,
}

impl Default for SimStore {
    fn default() -> Self {
        Self { store: MemoryStore::new(1), backups: BTreeMap::new(), fault: None }
    }
}

impl SimStore {
    /// Opens a handle to the same data for a new Ostler process.
    pub(crate) fn connect(&self) -> MemoryStore {
        self.store.new_handle()
    }

    pub(crate) fn inject_fault(&mut self, fault: StoreFault, until: Timestamp) {
        self.fault = Some((fault, until));
    }

    pub(crate) fn clear_fault(&mut self) {
        self.fault = None;
    }

    fn active_fault(&self, now: Timestamp) -> Option<StoreFault> {
        let (fault, until) = self.fault?;
        (now < until).then_some(fault)
    }

    pub(crate) fn load(&self, now: Timestamp, workload: &WorkloadId) -> Result<Records, StoreError> {
        match self.active_fault(now) {
            Some(StoreFault::Locked) => Err(busy_error()),
            _ => self.store.load(workload),
        }
    }

    pub(crate) fn commit(&mut self, now: Timestamp, commit: &Commit) -> CommitOutcome {
        let fault = self.active_fault(now);
        let result = match fault {
            Some(StoreFault::Full) => Err(StoreError::Full { path: "memory".into() }.into()),
            Some(StoreFault::Locked) => Err(busy_error().into()),
            _ => self.store.commit(commit),
        };

        // Any other fault lets the write succeed, but reports an error.
        let is_written = result.is_ok();
        let response = if is_written && fault.is_some() { Err(busy_error().into()) } else { result };
        CommitOutcome { is_written, response }
    }

    /// Saves the current contents for a later [`Self::restore`].
    pub(crate) fn back_up(&mut self, backup_id: usize) {
        self.backups.insert(backup_id, self.dump());
    }

    /// Replaces the store with a backup, and returns the new contents. Without such a backup, the new store is empty.
    pub(crate) fn restore(&mut self, backup_id: Option<usize>) -> BTreeMap<WorkloadId, StoredWorkload> {
        let backup = backup_id.and_then(|id| self.backups.remove(&id)).unwrap_or_default();
        self.store = store_from_backup(&backup);

        let mut contents = BTreeMap::new();
        for (workload, encoded) in backup {
            let (instances, memory) = codec::decode_records(&encoded, 0).unwrap_or_default();
            let records = instances.into_iter().map(|record| (record.id().clone(), record)).collect();
            contents.insert(workload, StoredWorkload { records, memory });
        }
        contents
    }

    /// Makes an independent copy. Its version numbers start over, which is safe because no process has read it yet.
    pub(crate) fn fork(&self) -> Self {
        Self { store: store_from_backup(&self.dump()), backups: self.backups.clone(), fault: self.fault }
    }

    fn dump(&self) -> Backup {
        let workloads = self.store.workloads().unwrap_or_default().into_iter();
        workloads.filter_map(|id| self.store.load(&id).ok().map(|records| (id, records))).collect()
    }
}

fn busy_error() -> StoreError {
    StoreError::Busy { path: "memory".into(), waited_s: 5 }
}

/// Builds a new store with the backup's contents. Only the leader may commit, so this briefly takes the leadership.
fn store_from_backup(backup: &Backup) -> MemoryStore {
    let mut store = MemoryStore::new(1);
    if let Ok(term) = store.acquire("copy", Timestamp(0), Millis(0)) {
        for (workload, records) in backup {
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
