//! [`KubernetesStore`], the implementation of [`Store`] that keeps Ostler's state in ConfigMaps.
//!
//! Every write is a compare-and-swap on one ConfigMap, the *head*. It names the leader with its *term* (a fencing
//! token), and holds a log of the latest commits. Older state is in a *snapshot*, split over ConfigMaps called *parts*.
//! The [crate] documentation describes the layout.

use crate::config_maps::{ConfigMaps, Written};
use crate::format::{
    BODY_BYTES_MAX, DecodeError, Head, Leader, digest, new_config_map, pack, read_body, unpack,
};
use crate::log::Log;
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
/// A smaller commit log never triggers a snapshot, which takes several requests.
const COMMIT_LOG_BYTES_MIN: usize = 4 * 1024;
/// A larger commit log always triggers a snapshot.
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
    /// The decoded commits of the head.
    log: Log,
    /// The compressed size of the snapshot.
    snapshot_bytes: usize,
}

/// A new head, and what the cache keeps about it.
struct NextHead {
    head: Head,
    log: Log,
    /// The compressed size of the snapshot that the head refers to.
    snapshot_bytes: usize,
}

impl CachedState {
    /// The same head with another leader or lease.
    fn with_leader(&self, leader: Leader) -> NextHead {
        let head = Head { leader, ..self.head.clone() };
        NextHead { head, log: self.log.clone(), snapshot_bytes: self.snapshot_bytes }
    }

    /// The head with one more commit in its log. `None` if a snapshot is due instead.
    fn with_commit(&self, commit: &Commit) -> Option<NextHead> {
        let mut log = self.log.clone();
        log.push(commit);
        let body = log.to_body();

        // Each commit writes the whole log, which on average had half its present size. The fewest bytes are written
        // if a snapshot follows once those writes have cost as much as it does.
        let rewritten_bytes = log.len() * body.len() / 2;
        let is_snapshot_cheaper = body.len() > COMMIT_LOG_BYTES_MIN && rewritten_bytes > self.snapshot_bytes;
        if is_snapshot_cheaper || body.len() > COMMIT_LOG_BYTES_MAX {
            return None;
        }
        let head = Head { commits: body, ..self.head.clone() };
        Some(NextHead { head, log, snapshot_bytes: self.snapshot_bytes })
    }

    /// The current leader, if `term` is still the current term.
    fn leader_of(&self, term: Term) -> Result<Leader, LeaderError> {
        if !self.head.leader.holds_term(term) {
            return Err(LeaderError::TermLost { current: self.head.leader.term });
        }
        Ok(self.head.leader.clone())
    }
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
            let Some(packed) = self.read_snapshot(&head)? else { continue };
            let snapshots = unpack(&packed).map_err(|error| self.decode_error(error))?;
            let mut contents = snapshots.into_iter().next().unwrap_or_default();
            let log = Log::replay(&head.commits, &mut contents, self.journal_entries)
                .map_err(|error| self.decode_error(error))?;
            *cache = Some(CachedState { head, version, contents, log, snapshot_bytes: packed.len() });
            return Ok(());
        }
        Err(self.decode_error(DecodeError::Damaged("a part of the snapshot is missing".to_owned())))
    }

    /// Reads the compressed snapshot of `head`. Returns `None` if a part is missing or has a different digest.
    fn read_snapshot(&self, head: &Head) -> Result<Option<Vec<u8>>, StoreError> {
        let mut packed = Vec::new();
        for (index, expected_digest) in head.parts.iter().enumerate() {
            let Some(part) = self.get(&self.part_name(head.snapshots, index))? else { return Ok(None) };
            let part = read_body(part).map_err(|error| self.decode_error(error))?;
            if digest(&part) != *expected_digest {
                return Ok(None);
            }
            packed.extend(part);
        }
        Ok(Some(packed))
    }

    /// Replaces the head with the result of `next_head`, retrying on conflicts, and then applies `commit` to the cache.
    ///
    /// `next_head` returns an error if a precondition fails, and `None` if it ran into a conflict itself.
    fn update_head<E: From<StoreError>>(
        &mut self,
        commit: Option<&Commit>,
        mut next_head: impl FnMut(&mut Self, &CachedState) -> Result<Option<NextHead>, E>,
    ) -> Result<(), E> {
        for _ in 0..ATTEMPTS_MAX {
            let was_cached = self.cache.get_mut().is_some();
            if !was_cached {
                self.refresh()?;
            }

            // Empty the cache, so that any failure below forces a fresh read.
            let mut state = self.cache.get_mut().take().unwrap_or_default();
            let NextHead { head, log, snapshot_bytes } = match next_head(self, &state) {
                Ok(Some(next)) => next,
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
                log,
                snapshot_bytes,
            });
            return Ok(());
        }
        let message = format!("others keep changing ConfigMap {}", self.head_name());
        Err(self.kube_error(KubeError { cause: ErrorCause::Unreachable, message }).into())
    }

    /// Writes `contents` to the unused set of parts, and returns a head that refers to them, or `None` on a conflict.
    fn write_snapshot(
        &self,
        state: &CachedState,
        mut contents: Contents,
    ) -> Result<Option<NextHead>, StoreError> {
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
        let head = Head { leader: state.head.leader.clone(), snapshots, parts, commits: Vec::new() };
        Ok(Some(NextHead { head, log: Log::after(&contents), snapshot_bytes: packed.len() }))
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
        self.config_maps.resource_version(name).map_err(|error| self.kube_error(error))
    }

    fn get(&self, name: &str) -> Result<Option<ConfigMap>, StoreError> {
        self.config_maps.get(name).map_err(|error| self.kube_error(error))
    }

    /// Creates or replaces a ConfigMap. Returns `None` on a conflict.
    fn write(&self, object: ConfigMap) -> Result<Option<Written>, StoreError> {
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
        self.update_head(Some(commit), |store, state| {
            if !state.head.leader.holds_term(commit.term) {
                return Err(CommitError::TermLost { current: state.head.leader.term });
            }
            let found = state.contents.version(&commit.workload);
            if found != commit.expected_version {
                return Err(CommitError::Stale { found });
            }

            // Append the commit to the log in the head, or else include it in a new snapshot.
            if let Some(next) = state.with_commit(commit) {
                return Ok(Some(next));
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
            Ok(Some(state.with_leader(leader)))
        })?;
        Ok(term)
    }

    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        self.update_head(None, |_, state| {
            let leader = state.leader_of(term)?;
            Ok(Some(state.with_leader(Leader { until: now + leader.ttl, ..leader })))
        })
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        self.update_head(None, |store, state| {
            let leader = Leader { holder: None, ..state.leader_of(term)? };
            if !state.log.has_split_memory() {
                return Ok(Some(state.with_leader(leader)));
            }

            // A snapshot has each memory whole, so that an earlier release finds all of it after a rollback.
            let Some(mut next) = store.write_snapshot(state, state.contents.clone())? else {
                return Ok(None);
            };
            next.head.leader = leader;
            Ok(Some(next))
        })
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        self.read_contents(|contents| contents.journal(query))
    }
}
