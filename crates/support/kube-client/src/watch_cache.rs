//! Answers repeated lists of one cluster-scoped kind from a watch.
//!
//! Callers act on the absence of an object, so a read never returns a cache that is known to be behind. It uses the
//! cache only while the watch is open, has caught up, and has delivered every earlier write of this process. Otherwise
//! it waits for a new list. So without a working watch, for example without the permission, each read is a list.
//!
//! A watch that is stuck in a proxy looks like a quiet one until it fails to end on time. Changes by others can
//! therefore be missing for up to 15 seconds. [`state`] has the rules, and this file the requests.

mod state;

use crate::reflector::{Options, Reflector, Sink, client_error};
use crate::{Object, status_code};
use kube::api::{Api, ApiResource};
use kube::{Client, ResourceExt};
use serde_json::Value;
use state::{Expectation, NextStep, Phase, State};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinHandle;

const OPTIONS: Options = Options {
    field_selector: None,
    // Short watches reveal a stuck one soon.
    watch_secs: 10,
    // The API server itself gives up after 60 s, and the client's own timeout has the better message.
    request_timeout: Duration::from_secs(70),
};
/// The longest that a read waits. Only a list whose pages keep coming, or keep being throttled, takes so long.
const READ_TIMEOUT: Duration = Duration::from_secs(300);

/// The objects of one kind. The first read starts the watch, and dropping the cache ends it.
#[derive(Debug)]
pub struct WatchCache<T> {
    api: Api<Object>,
    state: watch::Sender<State<T>>,
    task: JoinHandle<()>,
}

impl<T: Send + Sync + 'static> WatchCache<T> {
    /// Creates an empty cache, without sending a request. `trim` reduces an object to what the readers need. Must be
    /// called inside a Tokio runtime.
    pub fn new(client: Client, kind: &ApiResource, trim: fn(Value) -> T) -> Self {
        let api = Api::all_with(client, kind);
        let state = watch::Sender::new(State::new());
        let reflector = Reflector::new(api.clone(), StateSink { state: state.clone(), trim }, OPTIONS);
        let task = tokio::spawn(list_and_watch(reflector, state.clone()));
        Self { api, state, task }
    }

    /// Returns all objects, sorted by name. A list that this call starts goes on if the call is cancelled, so that a
    /// caller with a short timeout succeeds at a later attempt.
    ///
    /// # Errors
    /// A list was needed, and has failed.
    pub async fn read(&self) -> Result<Vec<Arc<T>>, Arc<kube::Error>> {
        let called_at = Instant::now();
        let give_up_at = called_at + READ_TIMEOUT;
        let mut changes = self.state.subscribe();

        while Instant::now() < give_up_at {
            let step = changes.borrow_and_update().next_step(called_at, Instant::now());
            let wake_at = match step {
                NextStep::Answer(result) => return result,
                NextStep::AwaitList => give_up_at,
                NextStep::AwaitWatch { until } => until,
                NextStep::List { is_watch_behind } => {
                    self.state.send_modify(|state| state.request_list(is_watch_behind, Instant::now()));
                    continue;
                }
            };
            let _ = tokio::time::timeout_at(wake_at.into(), changes.changed()).await;
        }
        Err(Arc::new(client_error(&format!("the list is not complete after {} s", READ_TIMEOUT.as_secs()))))
    }

    /// Returns the cached objects however old they are. Use them only for messages, and never for a decision.
    pub fn last_known(&self) -> Vec<Arc<T>> {
        self.state.borrow().objects()
    }

    /// Whether the API server has answered the last watch with 403, so that each read is a list.
    pub fn is_watch_forbidden(&self) -> bool {
        self.state.borrow().is_watch_forbidden
    }

    /// Announces requests that may create, change or delete the object with this name.
    pub fn begin_write<'a>(&'a self, name: &'a str) -> PendingWrite<'a, T> {
        PendingWrite { cache: self, name, expectation: Expectation::Unknown }
    }
}

impl<T> Drop for WatchCache<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A write whose effect every read must show once this value is dropped. Without [`Self::finish`], as when the writer
/// is cancelled, the effect is unknown, and the next read is a list.
#[derive(Debug)]
#[must_use]
pub struct PendingWrite<'a, T> {
    cache: &'a WatchCache<T>,
    name: &'a str,
    expectation: Expectation,
}

impl<T> PendingWrite<'_, T> {
    /// Gets the object from the API server, to learn what the watch has to deliver. Call this after a failed write
    /// too, because that may still have had an effect.
    pub async fn finish(mut self) {
        self.expectation = match self.cache.api.get_opt(self.name).await {
            Ok(Some(object)) => match object.resource_version().and_then(|version| version.parse().ok()) {
                Some(version) => Expectation::Version(version),
                None => Expectation::Unknown,
            },
            Ok(None) => Expectation::Absent(self.name.to_owned()),
            Err(_) => Expectation::Unknown,
        };
    }
}

impl<T> Drop for PendingWrite<'_, T> {
    fn drop(&mut self) {
        let expectation = std::mem::replace(&mut self.expectation, Expectation::Unknown);
        self.cache.state.send_modify(|state| state.record_write(expectation, Instant::now()));
    }
}

/// Lists whenever a reader asks for it, and watches in between. Readers retry at their own pace, so a failed list is
/// not repeated here.
async fn list_and_watch<T: Send + Sync>(
    mut reflector: Reflector<StateSink<T>>,
    state: watch::Sender<State<T>>,
) {
    let mut changes = state.subscribe();
    let mut list_requested =
        async || drop(changes.wait_for(|state| state.phase == Phase::ListRequested).await);
    loop {
        list_requested().await;
        state.send_modify(|state| state.phase = Phase::Listing);
        if let Err(error) = reflector.list().await {
            state.send_modify(|state| state.record_failed_list(error, Instant::now()));
            continue;
        }

        tokio::select! {
            () = list_requested() => {}
            () = watch_until_list_is_needed(&mut reflector, &state) => state.send_modify(State::end_watching),
        }
    }
}

/// Runs one watch after another, until none can resume.
async fn watch_until_list_is_needed<T: Send + Sync>(
    reflector: &mut Reflector<StateSink<T>>,
    state: &watch::Sender<State<T>>,
) {
    loop {
        match reflector.watch().await {
            Ok(()) if reflector.can_resume() => {}
            // The watch has not ended on time.
            Ok(()) => return state.send_modify(|state| state.distrust_watch(Instant::now())),
            Err(error) => {
                let delay = reflector.record_failure(&error);
                if !reflector.can_resume() || matches!(status_code(&error), Some(403 | 404)) {
                    return;
                }
                tokio::time::sleep(delay).await;
            }
        }
    }
}

/// Applies what the reflector reports to the [`State`], which wakes the waiting readers.
struct StateSink<T> {
    state: watch::Sender<State<T>>,
    trim: fn(Value) -> T,
}

impl<T: Send + Sync> Sink for StateSink<T> {
    type List = BTreeMap<String, Arc<T>>;

    fn add_page(&self, list: &mut Self::List, objects: Vec<Object>, _is_last: bool) {
        for object in objects {
            list.insert(object.name_any(), Arc::new((self.trim)(object.value)));
        }
    }

    fn replace_all(&self, list: Self::List, resource_version: &str, started_at: Instant) {
        self.state.send_modify(|state| state.record_list(list, resource_version, started_at, Instant::now()));
    }

    fn upsert(&self, object: Object) {
        let name = object.name_any();
        let version = object.resource_version().unwrap_or_default();
        let trimmed = Arc::new((self.trim)(object.value));
        self.state.send_modify(|state| state.record_event(name, Some(trimmed), &version));
    }

    fn remove(&self, object: Object) {
        let version = object.resource_version().unwrap_or_default();
        self.state.send_modify(|state| state.record_event(object.name_any(), None, &version));
    }

    fn record_failure(&self, error: &kube::Error) {
        tracing::debug!(%error, "a list or a watch failed");
        self.state.send_modify(|state| {
            state.mark_stale(Instant::now());
            state.is_watch_forbidden = status_code(error) == Some(403);
        });
    }

    fn mark_current(&self) {
        self.state.send_modify(State::mark_current);
    }

    fn mark_stale(&self) {
        self.state.send_modify(|state| state.mark_stale(Instant::now()));
    }

    fn age(&self) -> Duration {
        self.state.borrow().stale_since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}
