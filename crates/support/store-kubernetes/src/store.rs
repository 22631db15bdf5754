//! [`KubernetesStore`], the implementation of [`Store`] that keeps Ostler's state in ConfigMaps.
//!
//! Every write is a compare-and-swap on one ConfigMap, the *head*. It names the leader with its *term* (a fencing
//! token), and holds a log of the latest commits. Older state is in a *snapshot*, split over ConfigMaps called *parts*.
//! The [crate] documentation describes the layout.

use crate::config_maps::ConfigMaps;
use crate::format::{
    BODY_BYTES_MAX, DecodeError, Head, Leader, digest, new_config_map, pack, read_body, unpack,
};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{Connection, ErrorCause, KubeError};
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_store::{
    Commit, CommitError, Contents, ForeignLease, JournalQuery, JournalRecord, LeaderError, Records, Store,
    StoreError, Term,
};
use std::cell::RefCell;
use std::path::{Path, PathBuf};

/// The maximum number of ConfigMaps that one snapshot is split over.
pub(crate) const PARTS: usize = 4;
/// The size of the head's commit log that triggers a snapshot. Every commit rewrites the whole log.
const COMMIT_LOG_BYTES_MAX: usize = 128 * 1024;
/// The maximum number of entries to retain in the journal of decisions. It is lower than for SQLite, because etcd has
/// little room.
const JOURNAL_ENTRIES_MAX: u32 = 5_000;
/// How many times an operation is attempted if it conflicts with another writer. Two attempts are usually enough.
const ATTEMPTS_MAX: u32 = 5;

/// A store in ConfigMaps. Its methods block on requests to the API server.
#[derive(Debug)]
pub struct KubernetesStore {
    config_maps: ConfigMaps,
    /// `kubernetes:NAMESPACE/NAME`, for error messages.
    location: PathBuf,
    /// The prefix of the ConfigMaps' names.
    name: String,
    /// The number of journal entries to retain.
    journal_entries: u32,
    /// Tracks another leader's renewals, to decide by the local clock when its lease expires.
    foreign_lease: ForeignLease,
    /// The state as of the last read or write. `None` after a failed write, whose outcome may be unknown.
    cache: RefCell<Option<CachedState>>,
}

/// The decoded state of the store at one version of the head.
#[derive(Debug, Default)]
struct CachedState {
    head: Head,
    /// The head's `resourceVersion`. `None` if the head does not exist yet.
    version: Option<String>,
    /// The snapshot, with the head's commits applied.
    contents: Contents,
}

impl KubernetesStore {
    /// Opens and reads the store. If it does not exist, the first [`acquire`](Store::acquire) creates it.
    ///
    /// # Errors
    /// If a request to the API server fails, or the store is damaged or was written by a newer version of Ostler.
    pub fn open(
        connection: &Connection,
        namespace: &str,
        name: &str,
        journal_entries: u32,
    ) -> Result<Self, StoreError> {
        let location = location(namespace, name);
        let config_maps =
            ConfigMaps::open(connection, namespace).map_err(|error| kube_error(&location, error))?;
        let store = Self {
            config_maps,
            location,
            name: name.to_owned(),
            journal_entries: journal_entries.clamp(1, JOURNAL_ENTRIES_MAX),
            foreign_lease: ForeignLease::default(),
            cache: RefCell::default(),
        };
        store.refresh()?;
        Ok(store)
    }

    /// Reads the current leader and its lease.
    pub(crate) fn leader(&self) -> Result<Leader, StoreError> {
        self.refresh()?;
        let cache = self.cache.borrow();
        Ok(cache.as_ref().map(|state| state.head.leader.clone()).unwrap_or_default())
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn location(&self) -> &Path {
        &self.location
    }

    pub(crate) fn config_maps(&self) -> &ConfigMaps {
        &self.config_maps
    }

    fn head_name(&self) -> String {
        format!("{}-records", self.name)
    }

    /// The name of part `index` of a snapshot. Even and odd snapshots use different ConfigMaps.
    fn part_name(&self, snapshot: u64, index: usize) -> String {
        let first = if snapshot.is_multiple_of(2) { 0 } else { PARTS };
        format!("{}-{}", self.head_name(), first + index)
    }

    /// Reads the head, and rebuilds the cache if the head has changed.
    fn refresh(&self) -> Result<(), StoreError> {
        let mut cache = self.cache.borrow_mut();
        for _ in 0..ATTEMPTS_MAX {
            let object = self.get(&self.head_name())?;
            let version = object.as_ref().and_then(|object| object.metadata.resource_version.clone());
            if cache.as_ref().is_some_and(|state| state.version == version) {
                return Ok(());
            }
            let head = match object {
                Some(object) => Head::from_config_map(object).map_err(|error| self.decode_error(error))?,
                None => Head::default(),
            };

            // Snapshots alternate between two sets of parts. If the parts do not match the head, the leader has written
            // two more snapshots since the head was read, so start again.
            let Some(mut contents) = self.read_snapshot(&head)? else { continue };
            for commit in unpack::<Commit>(&head.commits).map_err(|error| self.decode_error(error))? {
                contents.apply(&commit, self.journal_entries);
            }
            *cache = Some(CachedState { head, version, contents });
            return Ok(());
        }
        Err(self.decode_error(DecodeError::Damaged("a part of the snapshot is missing".to_owned())))
    }

    /// Reads the snapshot that `head` refers to. Returns `None` if a part is missing or has a different digest.
    fn read_snapshot(&self, head: &Head) -> Result<Option<Contents>, StoreError> {
        let mut packed = Vec::new();
        for (index, expected_digest) in head.parts.iter().enumerate() {
            let Some(part) = self.get(&self.part_name(head.snapshots, index))? else { return Ok(None) };
            let part = read_body(part).map_err(|error| self.decode_error(error))?;
            if digest(&part) != *expected_digest {
                return Ok(None);
            }
            packed.extend(part);
        }
        let contents = unpack(&packed).map_err(|error| self.decode_error(error))?;
        Ok(Some(contents.into_iter().next().unwrap_or_default()))
    }

    /// Replaces the head with the result of `next_head`, retrying on conflicts, and then applies `commit` to the cache.
    ///
    /// `next_head` returns an error if a precondition fails, and `None` if it ran into a conflict itself.
    fn update_head<E: From<StoreError>>(
        &mut self,
        commit: Option<&Commit>,
        mut next_head: impl FnMut(&mut Self, &CachedState) -> Result<Option<Head>, E>,
    ) -> Result<(), E> {
        for _ in 0..ATTEMPTS_MAX {
            let was_cached = self.cache.get_mut().is_some();
            if !was_cached {
                self.refresh()?;
            }

            // Empty the cache, so that any failure below forces a fresh read.
            let mut state = self.cache.get_mut().take().unwrap_or_default();
            let head = match next_head(self, &state) {
                Ok(Some(head)) => head,
                Err(error) if !was_cached => return Err(error),
                // An error that is based on the cache may be out of date, so check again with fresh data.
                Ok(None) | Err(_) => continue,
            };

            let object = head.to_config_map(&self.head_name(), state.version.take());
            let Some(written) = self.write(object)? else { continue };
            if let Some(commit) = commit {
                state.contents.apply(commit, self.journal_entries);
            }
            *self.cache.get_mut() = Some(CachedState {
                head,
                version: written.metadata.resource_version,
                contents: state.contents,
            });
            return Ok(());
        }
        let message = format!("others keep changing ConfigMap {}", self.head_name());
        Err(self.kube_error(KubeError { cause: ErrorCause::Unreachable, message }).into())
    }

    /// Applies `change` to the leader's lease, if `term` is still the current term.
    fn update_lease(&mut self, term: Term, change: impl Fn(&mut Leader)) -> Result<(), LeaderError> {
        self.update_head(None, |_, state| {
            let mut head = state.head.clone();
            if !head.leader.holds_term(term) {
                return Err(LeaderError::TermLost { current: head.leader.term });
            }
            change(&mut head.leader);
            Ok(Some(head))
        })
    }

    /// Writes `contents` to the unused set of parts, and returns a head that refers to them, or `None` on a conflict.
    fn write_snapshot(
        &self,
        state: &CachedState,
        mut contents: Contents,
    ) -> Result<Option<Head>, StoreError> {
        let packed = self.pack_to_fit(&mut contents)?;
        let snapshots = state.head.snapshots + 1;
        let parts: Vec<&[u8]> = packed.chunks(BODY_BYTES_MAX).collect();
        let names: Vec<String> = (0..parts.len()).map(|index| self.part_name(snapshots, index)).collect();

        // Read the versions of the parts before checking the head. If a new leader takes over after the check and
        // writes these parts, the writes below conflict instead of overwriting its snapshot.
        let versions = names.iter().map(|name| self.resource_version(name)).collect::<Result<Vec<_>, _>>()?;
        if self.resource_version(&self.head_name())? != state.version {
            return Ok(None);
        }

        for ((name, version), part) in names.iter().zip(versions).zip(&parts) {
            if self.write(new_config_map(name, version, part.to_vec()))?.is_none() {
                return Ok(None);
            }
        }
        let parts = parts.into_iter().map(digest).collect();
        Ok(Some(Head { leader: state.head.leader.clone(), snapshots, parts, commits: Vec::new() }))
    }

    /// Compresses `contents` into a snapshot. Drops the older half of the journal repeatedly until the snapshot fits.
    fn pack_to_fit(&self, contents: &mut Contents) -> Result<Vec<u8>, StoreError> {
        loop {
            let packed = pack(contents);
            if packed.len() <= PARTS * BODY_BYTES_MAX {
                return Ok(packed);
            }
            if !contents.truncate_journal(contents.journal_len() / 2) {
                let message =
                    format!("the records have {} bytes, which is too much for ConfigMaps", packed.len());
                return Err(self.kube_error(KubeError { cause: ErrorCause::Rejected, message }));
            }
        }
    }

    /// Reads the `resourceVersion` of a ConfigMap. Returns `None` if the ConfigMap does not exist.
    fn resource_version(&self, name: &str) -> Result<Option<String>, StoreError> {
        Ok(self.get(name)?.and_then(|object| object.metadata.resource_version))
    }

    fn get(&self, name: &str) -> Result<Option<ConfigMap>, StoreError> {
        self.config_maps.get(name).map_err(|error| self.kube_error(error))
    }

    /// Creates or replaces a ConfigMap. Returns `None` on a conflict.
    fn write(&self, object: ConfigMap) -> Result<Option<ConfigMap>, StoreError> {
        self.config_maps.write(object).map_err(|error| self.kube_error(error))
    }

    fn kube_error(&self, error: KubeError) -> StoreError {
        kube_error(&self.location, error)
    }

    fn decode_error(&self, error: DecodeError) -> StoreError {
        decode_error(self.location.clone(), error)
    }

    /// Refreshes the cache, and calls `read` with the store's current contents.
    fn read_contents<T>(&self, read: impl FnOnce(&Contents) -> T) -> Result<T, StoreError> {
        self.refresh()?;
        match self.cache.borrow().as_ref() {
            Some(state) => Ok(read(&state.contents)),
            None => Ok(read(&Contents::default())),
        }
    }
}

/// The location of a store, in the syntax of `--store`.
pub(crate) fn location(namespace: &str, name: &str) -> PathBuf {
    format!("kubernetes:{namespace}/{name}").into()
}

pub(crate) fn kube_error(location: &Path, error: KubeError) -> StoreError {
    StoreError::Cluster {
        path: location.to_owned(),
        reason: error.message,
        is_transient: matches!(error.cause, ErrorCause::Throttled | ErrorCause::Unreachable),
    }
}

pub(crate) fn decode_error(path: PathBuf, error: DecodeError) -> StoreError {
    match error {
        DecodeError::Newer { version, .. } => StoreError::NewerVersion { path, version },
        DecodeError::Damaged(detail) => StoreError::Corrupt { path, detail },
    }
}

impl Store for KubernetesStore {
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError> {
        self.read_contents(|contents| contents.load(workload))
    }

    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError> {
        self.read_contents(Contents::workloads)
    }

    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError> {
        let packed = pack(commit);
        self.update_head(Some(commit), |store, state| {
            if !state.head.leader.holds_term(commit.term) {
                return Err(CommitError::TermLost { current: state.head.leader.term });
            }
            let found = state.contents.version(&commit.workload);
            if found != commit.expected_version {
                return Err(CommitError::Stale { found });
            }

            // Append the commit to the log in the head if it fits. Otherwise, include it in a new snapshot.
            let mut head = state.head.clone();
            if head.commits.len() + packed.len() <= COMMIT_LOG_BYTES_MAX {
                head.commits.extend(&packed);
                return Ok(Some(head));
            }
            let mut contents = state.contents.clone();
            contents.apply(commit, store.journal_entries);
            Ok(store.write_snapshot(state, contents)?)
        })?;
        Ok(commit.expected_version + 1)
    }

    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError> {
        let mut term = Term(0);
        // Discard the cache, so that the current lease is read from the API server.
        self.cache.get_mut().take();
        self.update_head(None, |store, state| {
            let leader = &state.head.leader;
            if let Some(other) = &leader.holder
                && other != holder
            {
                let until = store.foreign_lease.observe_expiry(leader.until, leader.ttl, now);
                if until > now {
                    return Err(LeaderError::HeldBy { holder: other.clone(), until, is_remote: true });
                }
            }
            term = Term(leader.term.0 + 1);
            let leader = Leader { term, holder: Some(holder.to_owned()), until: now + ttl, ttl };
            Ok(Some(Head { leader, ..state.head.clone() }))
        })?;
        Ok(term)
    }

    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        self.update_lease(term, |leader| leader.until = now + leader.ttl)
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        self.update_lease(term, |leader| leader.holder = None)
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        self.read_contents(|contents| contents.journal(query))
    }
}
