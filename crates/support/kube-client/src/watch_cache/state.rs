//! The contents of a watch cache, and the rules for when a reader may use them. This file does no IO.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a reader waits for the watch to reconnect or to deliver a write, before it asks for a list. A new watch
/// needs a second to count as current.
const WATCH_PATIENCE: Duration = Duration::from_secs(2);
/// How long each read is a list after a watch was stuck or has missed a write. The next watch may have the same fault,
/// and would hide it for a while.
const DISTRUST_FOR: Duration = Duration::from_secs(60);

/// What the cache's background task is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// No watch can resume, so the next reader has to ask for a list.
    Idle,
    ListRequested,
    Listing,
    /// One watch follows another, since a list was completed at this time.
    Watching {
        since: Instant,
    },
}

/// How to tell that the cache shows a write of this process.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Expectation {
    /// The cache has reached this resource version. The versions of one kind are increasing integers.
    Version(u64),
    /// The cache has no object with this name.
    Absent(String),
    /// Only a later list is sure to show the write.
    Unknown,
}

/// A write of this process that the cache does not show yet.
#[derive(Debug)]
struct UnseenWrite {
    finished_at: Instant,
    expectation: Expectation,
}

#[derive(Debug)]
struct FailedList {
    failed_at: Instant,
    error: Arc<kube::Error>,
}

/// What a reader has to do next.
#[derive(Debug)]
pub(super) enum NextStep<T> {
    Answer(Result<Vec<Arc<T>>, Arc<kube::Error>>),
    /// Wait for the end of the list that is in progress.
    AwaitList,
    /// Wait for the watch to catch up, at most until this time.
    AwaitWatch {
        until: Instant,
    },
    /// Ask for a list. `is_watch_behind` is true if the watch seems to work, but has not delivered a write.
    List {
        is_watch_behind: bool,
    },
}

#[derive(Debug)]
pub(super) struct State<T> {
    pub(super) phase: Phase,
    /// The trimmed objects, by name.
    objects: BTreeMap<String, Arc<T>>,
    /// The resource version of the last list or event. `None` if it is not a number.
    version: Option<u64>,
    /// When the last complete list began.
    listed_at: Option<Instant>,
    failed_list: Option<FailedList>,
    /// When the objects were last known to be current. `None` while the watch is open and has caught up.
    pub(super) stale_since: Option<Instant>,
    /// Until this time, readers do not rely on the watch.
    distrusted_until: Option<Instant>,
    pub(super) is_watch_forbidden: bool,
    unseen_writes: Vec<UnseenWrite>,
}

impl<T> State<T> {
    pub(super) fn new() -> Self {
        Self {
            phase: Phase::Idle,
            objects: BTreeMap::new(),
            version: None,
            listed_at: None,
            failed_list: None,
            stale_since: Some(Instant::now()),
            distrusted_until: None,
            is_watch_forbidden: false,
            unseen_writes: Vec::new(),
        }
    }

    pub(super) fn objects(&self) -> Vec<Arc<T>> {
        self.objects.values().cloned().collect()
    }

    /// Decides what a read that began at `called_at` does now.
    pub(super) fn next_step(&self, called_at: Instant, now: Instant) -> NextStep<T> {
        // A list that began after the call is as good as one that the caller has sent itself.
        let answer = || NextStep::Answer(Ok(self.objects()));
        if self.listed_at.is_some_and(|listed_at| listed_at >= called_at) {
            return answer();
        }
        if let Some(failed) = &self.failed_list
            && failed.failed_at >= called_at
        {
            return NextStep::Answer(Err(failed.error.clone()));
        }

        let watching_since = match self.phase {
            Phase::Idle => return NextStep::List { is_watch_behind: false },
            Phase::ListRequested | Phase::Listing => return NextStep::AwaitList,
            Phase::Watching { since } => since,
        };

        // Ignore the writes that finished after the call. A steady stream of them would otherwise starve the reader.
        let mut unseen = self.unseen_writes.iter().filter(|write| write.finished_at <= called_at);
        let is_distrusted = self.distrusted_until.is_some_and(|until| now < until);
        if is_distrusted || unseen.clone().any(|write| write.expectation == Expectation::Unknown) {
            return NextStep::List { is_watch_behind: false };
        }

        let is_watch_current = self.stale_since.is_none();
        if is_watch_current && unseen.next().is_none() {
            return answer();
        }

        // A reader that has waited for a slow list also gives the watch after it time to catch up.
        let until = called_at.max(watching_since) + WATCH_PATIENCE;
        if now < until {
            return NextStep::AwaitWatch { until };
        }
        NextStep::List { is_watch_behind: is_watch_current }
    }

    /// Asks for a list, unless another reader has just done so.
    pub(super) fn request_list(&mut self, is_watch_behind: bool, now: Instant) {
        if is_watch_behind {
            self.distrust_watch(now);
        }
        if self.phase != Phase::Listing {
            self.phase = Phase::ListRequested;
        }
    }

    pub(super) fn distrust_watch(&mut self, now: Instant) {
        self.distrusted_until = Some(now + DISTRUST_FOR);
    }

    /// Records that no further watch follows. A list that was requested meanwhile stays requested.
    pub(super) fn end_watching(&mut self) {
        if self.phase != Phase::ListRequested {
            self.phase = Phase::Idle;
        }
    }

    pub(super) fn mark_current(&mut self) {
        self.stale_since = None;
        self.is_watch_forbidden = false;
    }

    pub(super) fn mark_stale(&mut self, now: Instant) {
        self.stale_since.get_or_insert(now);
    }

    /// Replaces all objects by those of a complete list.
    pub(super) fn record_list(
        &mut self,
        objects: BTreeMap<String, Arc<T>>,
        version: &str,
        started_at: Instant,
        now: Instant,
    ) {
        self.objects = objects;
        self.version = version.parse().ok();
        self.listed_at = Some(started_at);
        self.stale_since = Some(started_at);
        self.failed_list = None;
        self.phase = Phase::Watching { since: now };

        self.unseen_writes.retain(|write| write.finished_at >= started_at);
        self.forget_seen_writes();
    }

    pub(super) fn record_failed_list(&mut self, error: kube::Error, now: Instant) {
        self.failed_list = Some(FailedList { failed_at: now, error: Arc::new(error) });
        self.phase = Phase::Idle;
        // The next answer needs a new list, which shows all writes so far.
        self.unseen_writes.clear();
    }

    /// Stores the object of a watch event, or removes it if it is `None`.
    pub(super) fn record_event(&mut self, name: String, object: Option<Arc<T>>, version: &str) {
        match object {
            Some(object) => self.objects.insert(name, object),
            None => self.objects.remove(&name),
        };
        self.version = version.parse().ok();
        self.forget_seen_writes();
    }

    pub(super) fn record_write(&mut self, expectation: Expectation, now: Instant) {
        self.unseen_writes.push(UnseenWrite { finished_at: now, expectation });
        self.forget_seen_writes();
    }

    fn forget_seen_writes(&mut self) {
        // The objects are about to be replaced by a list that may be older than the write, so they prove nothing.
        if self.phase == Phase::Listing {
            return;
        }
        self.unseen_writes.retain(|write| match &write.expectation {
            Expectation::Version(version) => self.version < Some(*version),
            Expectation::Absent(name) => self.objects.contains_key(name),
            Expectation::Unknown => true,
        });
    }
}
