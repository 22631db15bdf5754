//! Keeps a cache of one kind of object up to date by listing it and then watching it, like client-go's reflector.
//!
//! kube's own watcher is not used, because it does not report when a watch begins or ends. A cache needs that to know
//! whether it is *current*: its watch is open, and has delivered the events that it had missed.

use crate::{Object, retry_after, status_code};
use kube::ResourceExt;
use kube::api::{Api, ListParams, WatchEvent, WatchParams};
use ostler_model::{Backoff, Millis};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tokio_stream::{Stream, StreamExt};

const PAGE_SIZE: u32 = 500;
/// A watch without events for its timeout plus this margin is considered stuck, and is replaced by a new list.
const WATCH_MARGIN: Duration = Duration::from_secs(5);
/// The time that a new watch gets to deliver the missed events, or an error if its resource version has expired.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

const FAILURE_BACKOFF: Backoff = Backoff { initial: Millis(200), max: Millis::secs(5) };
/// The backoff after a 429. It is longer, because each retry adds to the load of the server.
const THROTTLING_BACKOFF: Backoff = Backoff { initial: Millis::secs(1), max: Millis::secs(20) };

/// The cache that a [`Reflector`] fills.
pub trait Sink: Send + Sync {
    /// The objects of a list that is not complete yet.
    type List: Default + Send;

    /// Called before the first page of a list is requested.
    fn begin_list(&self) -> Self::List {
        Self::List::default()
    }

    /// Adds the objects of one page to a list.
    fn add_page(&self, list: &mut Self::List, objects: Vec<Object>, is_last: bool);

    /// Replaces all cached objects by a complete list, which shows them as they were at `started_at` or later.
    fn replace_all(&self, list: Self::List, resource_version: &str, started_at: Instant);

    /// Stores an object that was added or modified.
    fn upsert(&self, object: Object);

    /// Removes an object that was deleted.
    fn remove(&self, object: Object);

    /// Records that a watch has delivered a line, which shows that the API server responds.
    fn record_response(&self) {}

    /// Records that a request has failed, and will be repeated.
    fn record_failure(&self, error: &kube::Error);

    /// Records that the watch is open, and has delivered all missed events.
    fn mark_current(&self);

    /// Records that no watch is open, so that the cached objects age from now on.
    fn mark_stale(&self);

    /// How long ago the cached objects were last known to be current.
    fn age(&self) -> Duration;
}

/// What a [`Reflector`] requests, and how long it waits.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    pub field_selector: Option<&'static str>,
    /// The server-side timeout of a watch. Only its end distinguishes a quiet watch from one that is stuck in a proxy.
    pub watch_secs: u32,
    /// The time limit for one page, or for the start of a watch.
    pub request_timeout: Duration,
}

/// The state of one list-and-watch loop.
#[derive(Debug)]
pub struct Reflector<S> {
    api: Api<Object>,
    sink: S,
    options: Options,
    /// Where the next watch resumes. `None` if the kind must be listed first.
    resource_version: Option<String>,
    /// The failures since the last working watch. A successful list does not reset this, because lists are expensive.
    failures: u32,
}

impl<S: Sink> Reflector<S> {
    pub fn new(api: Api<Object>, sink: S, options: Options) -> Self {
        Self { api, sink, options, resource_version: None, failures: 0 }
    }

    /// Lists the kind, and then runs one watch after another. Lists again if a watch cannot resume. Returns only after
    /// a 404, for example because the kind's CRD was removed.
    pub async fn run(mut self) {
        loop {
            let result = if self.can_resume() { self.watch().await } else { self.list().await };
            let Err(error) = result else { continue };

            sleep(self.record_failure(&error)).await;
            if status_code(&error) == Some(404) {
                return;
            }
        }
    }

    /// Whether another watch can continue where the last list or watch has ended. If not, a list is needed.
    pub(crate) fn can_resume(&self) -> bool {
        self.resource_version.is_some()
    }

    /// Reports an error to the cache, and returns the time to wait before the next attempt.
    pub(crate) fn record_failure(&mut self, error: &kube::Error) -> Duration {
        let is_expired = is_resource_version_invalid(error);
        if is_expired {
            self.resource_version = None;
        }

        if is_expired && self.failures == 0 {
            // An expired resource version is routine. It would be a misleading cause if the next list took long.
            self.sink.mark_stale();
        } else {
            self.sink.record_failure(error);
        }

        self.failures = self.failures.saturating_add(1);
        retry_delay(error, self.failures)
    }

    /// Lists all objects page by page, replaces the cached ones, and stores the resource version for the first watch.
    pub(crate) async fn list(&mut self) -> kube::Result<()> {
        self.sink.mark_stale();
        let started_at = Instant::now();
        let mut listed = self.sink.begin_list();
        let mut params = ListParams::default().limit(PAGE_SIZE);
        params.field_selector = self.options.field_selector.map(str::to_owned);

        let version = loop {
            let page = match with_timeout(self.options.request_timeout, self.api.list(&params)).await {
                // Retry only this page. A long list would never finish if each 429 restarted it.
                Err(error) if status_code(&error) == Some(429) && params.continue_token.is_some() => {
                    sleep(self.record_failure(&error)).await;
                    continue;
                }
                page => page?,
            };

            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            let is_last = params.continue_token.is_none();
            self.sink.add_page(&mut listed, page.items, is_last);
            if is_last {
                break page.metadata.resource_version;
            }
        };

        self.resume_from(version)?;
        self.sink.replace_all(listed, self.resource_version.as_deref().unwrap_or_default(), started_at);
        Ok(())
    }

    /// Runs one watch from where the last list or watch has ended, and marks the cache as current once the watch has
    /// caught up. Returns `Ok` when it ends normally or is stuck, but an error if it ends within [`CATCH_UP_TIME`].
    pub(crate) async fn watch(&mut self) -> kube::Result<()> {
        self.sink.mark_stale();
        let Options { field_selector, watch_secs, request_timeout } = self.options;
        let idle_timeout = Duration::from_secs(watch_secs.into()) + WATCH_MARGIN;
        let mut params = WatchParams::default().timeout(watch_secs);
        params.field_selector = field_selector.map(str::to_owned);
        let version = self.resource_version.clone().unwrap_or_default();
        let mut events = Box::pin(with_timeout(request_timeout, self.api.watch(&params, &version)).await?);

        // A watch that directly follows a healthy one has missed almost nothing, so it is current at once.
        if self.failures == 0 && self.sink.age() < CATCH_UP_TIME {
            self.sink.mark_current();
        }

        // Any other watch is current once it has stayed open long enough to deliver the missed events.
        if let Ok(ended) = timeout(CATCH_UP_TIME, self.apply_all(&mut events, idle_timeout)).await {
            // A watch that ends this early counts as failed, so that the next one starts only after a backoff.
            return ended.and(Err(client_error("the watch was closed at once")));
        }

        self.failures = 0;
        self.sink.mark_current();
        self.apply_all(&mut events, idle_timeout).await
    }

    /// Applies events to the cache until the stream ends or no event arrives for `idle_timeout`. The timeout also
    /// clears the resource version, so that the kind is listed again.
    async fn apply_all(
        &mut self,
        events: &mut (impl Stream<Item = kube::Result<WatchEvent<Object>>> + Unpin),
        idle_timeout: Duration,
    ) -> kube::Result<()> {
        while let Ok(event) = timeout(idle_timeout, events.next()).await {
            let Some(event) = event else { return Ok(()) };
            match event {
                // A malformed object still decodes as an event, so skipping this line cannot lose a change.
                Err(kube::Error::SerdeError(error)) => tracing::debug!(%error, "skipping a line of a watch"),
                event => self.apply(event?)?,
            }
            self.sink.record_response();
        }

        // The server would have ended the watch by now, so a proxy is buffering it. List again, because the proxy may
        // also buffer the next watch.
        self.resource_version = None;
        Ok(())
    }

    /// Applies one event to the cache, and advances the resource version.
    fn apply(&mut self, event: WatchEvent<Object>) -> kube::Result<()> {
        match event {
            WatchEvent::Error(status) => return Err(kube::Error::Api(status)),
            WatchEvent::Bookmark(bookmark) => self.resume_from(Some(bookmark.metadata.resource_version))?,
            WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                self.resume_from(object.resource_version())?;
                self.sink.upsert(object);
            }
            WatchEvent::Deleted(object) => {
                self.resume_from(object.resource_version())?;
                self.sink.remove(object);
            }
        }
        Ok(())
    }

    /// Stores the resource version for the next watch. Fails if it is missing, which forces a new list.
    fn resume_from(&mut self, version: Option<String>) -> kube::Result<()> {
        self.resource_version = version.filter(|version| !version.is_empty());
        if self.resource_version.is_none() {
            return Err(client_error("the answer has no resource version"));
        }
        Ok(())
    }
}

/// The time to wait after `failures` consecutive failed reads, the last of which has returned `error`.
pub fn retry_delay(error: &kube::Error, failures: u32) -> Duration {
    let backoff = if status_code(error) == Some(429) { THROTTLING_BACKOFF } else { FAILURE_BACKOFF };
    backoff.duration_after(failures).max(retry_after(error).unwrap_or_default())
}

/// Whether a watch cannot resume: its resource version is too old, or too new because etcd was restored from a backup.
fn is_resource_version_invalid(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let mut causes = status.details.iter().flat_map(|details| &details.causes);
    status.code == 410 || causes.any(|cause| cause.reason == "ResourceVersionTooLarge")
}

async fn with_timeout<T>(limit: Duration, request: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
    let response = timeout(limit, request).await;
    response.map_err(|_| client_error(&format!("no answer within {} s", limit.as_secs())))?
}

pub(crate) fn client_error(text: &str) -> kube::Error {
    kube::Error::Service(text.into())
}
