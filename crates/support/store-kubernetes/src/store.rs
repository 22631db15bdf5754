//! The contract of a store in front of the ConfigMaps.

use crate::config_maps::ConfigMaps;
use crate::format::{Head, Leader, OBJECT_MAX, Unreadable, body, digest, object, pack, unpack};
use k8s_openapi::api::core::v1::ConfigMap;
use ostler_kube_client::{Cause, Connection, KubeError};
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_store::{
    Commit, CommitError, Contents, ForeignLease, JournalQuery, JournalRecord, LeaderError, Records, Store,
    StoreError, Term,
};
use std::cell::RefCell;
use std::path::{Path, PathBuf};

/// Parts of one snapshot.
pub(crate) const PARTS: usize = 4;
/// Commits that the head holds before they become a snapshot. Each commit writes all of them once more.
const COMMITS_MAX: usize = 128 * 1024;
/// Entries of the journal that are kept at most. A disk has more room than etcd.
const JOURNAL_MAX: u32 = 5_000;
/// Others change an object of ours only by mistake, so the second try is usually the last one.
const TRIES: u32 = 5;

/// A store in ConfigMaps, see the [crate]. Its calls wait for the API server.
#[derive(Debug)]
pub struct KubernetesStore {
    objects: ConfigMaps,
    /// For people.
    place: PathBuf,
    name: String,
    journal_entries: u32,
    foreign_lease: ForeignLease,
    /// What the cluster held when we last read or wrote it; `None` after an error, which may have changed it.
    known: RefCell<Option<Known>>,
}

#[derive(Debug, Default)]
struct Known {
    head: Head,
    /// The head's `resourceVersion`; `None` if there is none yet.
    version: Option<String>,
    contents: Contents,
}

impl KubernetesStore {
    /// Reads the store of this name. It is created with the first [`acquire`](Store::acquire).
    ///
    /// # Errors
    /// The cluster does not answer or refuses, or the records are damaged or of a newer Ostler.
    pub fn open(
        connection: &Connection,
        namespace: &str,
        name: &str,
        journal_entries: u32,
    ) -> Result<Self, StoreError> {
        let place = place(namespace, name);
        let objects = ConfigMaps::open(connection, namespace).map_err(|error| failed(&place, error))?;
        let store = Self {
            objects,
            place,
            name: name.to_owned(),
            journal_entries: journal_entries.clamp(1, JOURNAL_MAX),
            foreign_lease: ForeignLease::default(),
            known: RefCell::default(),
        };
        store.refresh()?;
        Ok(store)
    }

    /// Who leads by this store, and until when by that one's clock.
    pub(crate) fn leader(&self) -> Result<Option<(String, Timestamp)>, StoreError> {
        self.refresh()?;
        let known = self.known.borrow();
        let leader = known.as_ref().map(|known| &known.head.leader);
        Ok(leader.and_then(|leader| Some((leader.holder.clone()?, leader.until))))
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn place(&self) -> &Path {
        &self.place
    }

    pub(crate) fn objects(&self) -> &ConfigMaps {
        &self.objects
    }

    /// The name of the ConfigMap that decides.
    fn head(&self) -> String {
        format!("{}-records", self.name)
    }

    /// Brings `known` up to date.
    fn refresh(&self) -> Result<(), StoreError> {
        let mut known = self.known.borrow_mut();
        for _ in 0..TRIES {
            let object = self.get(&self.head())?;
            let version = object.as_ref().and_then(|object| object.metadata.resource_version.clone());
            if known.as_ref().is_some_and(|known| known.version == version) {
                return Ok(());
            }
            let head = object.map(Head::of).transpose().map_err(|error| self.unreadable(error))?;
            let head = head.unwrap_or_default();
            // If it is not what the head says, the leader has written two more snapshots meanwhile.
            if let Some(mut contents) = self.snapshot(&head)? {
                for commit in unpack::<Commit>(&head.commits).map_err(|error| self.unreadable(error))? {
                    contents.apply(&commit, self.journal_entries);
                }
                *known = Some(Known { head, version, contents });
                return Ok(());
            }
        }
        Err(self.unreadable(Unreadable::Damaged("a part of the snapshot is missing".to_owned())))
    }

    fn snapshot(&self, head: &Head) -> Result<Option<Contents>, StoreError> {
        let mut packed = Vec::new();
        for (n, expected) in head.parts.iter().enumerate() {
            let Some(part) = self.get(&self.part(head.snapshots, n))? else { return Ok(None) };
            let part = body(part).map_err(|error| self.unreadable(error))?;
            if digest(&part) != *expected {
                return Ok(None);
            }
            packed.extend(part);
        }
        let contents = unpack(&packed).map_err(|error| self.unreadable(error))?;
        Ok(Some(contents.into_iter().next().unwrap_or_default()))
    }

    /// The name of a part. Two snapshots in a row use different ones.
    fn part(&self, snapshot: u64, n: usize) -> String {
        let first = if snapshot.is_multiple_of(2) { 0 } else { PARTS };
        format!("{}-{}", self.head(), first + n)
    }

    /// Replaces the head by what `next` makes of it, and applies `commit` to what is known. A refusal counts only if the
    /// cluster was read for it. `None`: somebody else was quicker, and all is tried again.
    fn replace<E: From<StoreError>>(
        &mut self,
        commit: Option<&Commit>,
        mut next: impl FnMut(&mut Self, &Known) -> Result<Option<Head>, E>,
    ) -> Result<(), E> {
        for _ in 0..TRIES {
            let was_known = self.known.get_mut().is_some();
            if !was_known {
                self.refresh()?;
            }
            // Whatever fails from here on, it is read again.
            let mut known = self.known.get_mut().take().unwrap_or_default();
            let head = match next(self, &known) {
                Ok(Some(head)) => head,
                Err(refusal) if !was_known => return Err(refusal),
                _ => continue,
            };
            let object = head.to_object(&self.head(), known.version.take());
            if let Some(written) = self.write(object)? {
                if let Some(commit) = commit {
                    known.contents.apply(commit, self.journal_entries);
                }
                let contents = known.contents;
                *self.known.get_mut() =
                    Some(Known { head, version: written.metadata.resource_version, contents });
                return Ok(());
            }
        }
        let message = format!("others keep changing ConfigMap {}", self.head());
        Err(self.failed(KubeError { cause: Cause::Unreachable, message }).into())
    }

    /// Writes everything to the parts that are not in use. The answer is a head that names them.
    fn write_snapshot(&self, known: &Known, mut contents: Contents) -> Result<Option<Head>, StoreError> {
        let packed = self.fitting(&mut contents)?;
        let snapshots = known.head.snapshots + 1;
        let parts: Vec<&[u8]> = packed.chunks(OBJECT_MAX).collect();
        let names: Vec<String> = (0..parts.len()).map(|n| self.part(snapshots, n)).collect();
        let version = |name: &String| -> Result<Option<String>, StoreError> {
            Ok(self.get(name)?.and_then(|part| part.metadata.resource_version))
        };
        // In this order: if another one leads after the second look, what it writes makes ours fail.
        let versions = names.iter().map(version).collect::<Result<Vec<_>, _>>()?;
        if version(&self.head())? != known.version {
            return Ok(None);
        }
        for ((name, version), part) in names.iter().zip(versions).zip(&parts) {
            if self.write(object(name, version, part.to_vec()))?.is_none() {
                return Ok(None);
            }
        }
        let parts = parts.into_iter().map(digest).collect();
        Ok(Some(Head { leader: known.head.leader.clone(), snapshots, parts, commits: Vec::new() }))
    }

    /// Everything, packed. The journal gives way to the records.
    fn fitting(&self, contents: &mut Contents) -> Result<Vec<u8>, StoreError> {
        loop {
            let packed = pack(contents);
            if packed.len() <= PARTS * OBJECT_MAX {
                return Ok(packed);
            }
            if !contents.shorten_journal(contents.journal_len() / 2) {
                let message =
                    format!("the records have {} bytes, which is too much for ConfigMaps", packed.len());
                return Err(self.failed(KubeError { cause: Cause::Rejected, message }));
            }
        }
    }

    fn get(&self, name: &str) -> Result<Option<ConfigMap>, StoreError> {
        self.objects.get(name).map_err(|error| self.failed(error))
    }

    fn write(&self, object: ConfigMap) -> Result<Option<ConfigMap>, StoreError> {
        self.objects.write(object).map_err(|error| self.failed(error))
    }

    fn failed(&self, error: KubeError) -> StoreError {
        failed(&self.place, error)
    }

    fn unreadable(&self, error: Unreadable) -> StoreError {
        unreadable(self.place.clone(), error)
    }

    fn seen<T>(&self, look: impl FnOnce(&Contents) -> T) -> Result<T, StoreError> {
        self.refresh()?;
        let (known, nothing) = (self.known.borrow(), Contents::default());
        Ok(look(known.as_ref().map_or(&nothing, |known| &known.contents)))
    }
}

/// As `--store` names it.
pub(crate) fn place(namespace: &str, name: &str) -> PathBuf {
    format!("kubernetes:{namespace}/{name}").into()
}

pub(crate) fn failed(place: &Path, error: KubeError) -> StoreError {
    StoreError::Cluster {
        path: place.to_owned(),
        reason: error.message,
        may_pass: matches!(error.cause, Cause::Throttled | Cause::Unreachable),
    }
}

pub(crate) fn unreadable(path: PathBuf, error: Unreadable) -> StoreError {
    match error {
        Unreadable::Newer { version, .. } => StoreError::NewerVersion { path, version },
        Unreadable::Damaged(detail) => StoreError::Corrupt { path, detail },
    }
}

impl Store for KubernetesStore {
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError> {
        self.seen(|contents| contents.load(workload))
    }

    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError> {
        self.seen(Contents::workloads)
    }

    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError> {
        let packed = pack(commit);
        self.replace(Some(commit), |this, known| {
            if !known.head.leader.is(commit.term) {
                return Err(CommitError::TermLost { current: known.head.leader.term });
            }
            let found = known.contents.version(&commit.workload);
            if found != commit.expected_version {
                return Err(CommitError::Stale { found });
            }
            let mut head = known.head.clone();
            if head.commits.len() + packed.len() <= COMMITS_MAX {
                head.commits.extend(&packed);
                return Ok(Some(head));
            }
            let mut contents = known.contents.clone();
            contents.apply(commit, this.journal_entries);
            Ok(this.write_snapshot(known, contents)?)
        })?;
        Ok(commit.expected_version + 1)
    }

    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError> {
        let mut term = Term(0);
        self.known.get_mut().take();
        self.replace(None, |this, known| {
            let leader = &known.head.leader;
            if let Some(other) = leader.holder.as_ref().filter(|other| *other != holder) {
                let until = this.foreign_lease.ends(leader.until, leader.ttl, now);
                if until > now {
                    return Err(LeaderError::HeldBy { holder: other.clone(), until, elsewhere: true });
                }
            }
            term = Term(leader.term.0 + 1);
            let leader = Leader { term, holder: Some(holder.to_owned()), until: now + ttl, ttl };
            Ok(Some(Head { leader, ..known.head.clone() }))
        })?;
        Ok(term)
    }

    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        self.lead(term, |leader| leader.until = now + leader.ttl)
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        self.lead(term, |leader| leader.holder = None)
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        self.seen(|contents| contents.journal(query))
    }
}

impl KubernetesStore {
    fn lead(&mut self, term: Term, change: impl Fn(&mut Leader)) -> Result<(), LeaderError> {
        self.replace(None, |_, known| {
            let mut head = known.head.clone();
            if !head.leader.is(term) {
                return Err(LeaderError::TermLost { current: head.leader.term });
            }
            change(&mut head.leader);
            Ok(Some(head))
        })
    }
}
