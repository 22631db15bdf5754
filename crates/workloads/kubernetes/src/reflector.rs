//! Keeps one kind of object up to date in the cache by listing it and then watching it, like client-go's reflector.
//!
//! kube's own watcher is not used, because it does not report when a watch begins or ends. The cache needs that to know
//! whether a kind is current.

use crate::cache::Cache;
use crate::error::request_error;
use crate::map::{Facts, InvalidObject, Key, ObjectStore, Release};
use crate::object::{self, Kind, Object};
use kube::api::{Api, ListParams, WatchEvent, WatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{retry_after, status_code};
use ostler_model::{Backoff, Millis, NodeId};
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tokio_stream::{Stream, StreamExt};

/// The kinds whose parsing depends on the Kubernetes release.
pub(crate) const RELEASE_DEPENDENT_KINDS: [&str; 3] =
    [object::PODS.name, object::DAEMON_SETS.name, object::POD_TEMPLATES.name];

/// The field selector for pods. Finished pods need no resources, and there may be many of them.
const UNFINISHED_PODS: &str = "status.phase!=Succeeded,status.phase!=Failed";
const PAGE_SIZE: u32 = 500;
/// The time limit for one page, or for the start of a watch. A busy API server queues a request for up to 15 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The server-side timeout of a watch. Only its end distinguishes a quiet watch from one that is stuck in a proxy.
const WATCH_SECS: u32 = 60;
/// The server-side timeout for pods. It is shorter, because readiness decides whether another replica may be evicted.
const POD_WATCH_SECS: u32 = 10;
/// A watch without events for its timeout plus this margin is considered stuck, and is replaced by a new list.
const WATCH_MARGIN: Duration = Duration::from_secs(5);
/// The time that a new watch gets to deliver the missed events, or an error if its resource version has expired.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);

const FAILURE_BACKOFF: Backoff = Backoff { initial: Millis(200), max: Millis::secs(5) };
/// The backoff after a 429. It is longer, because each retry adds to the load of the server.
const THROTTLING_BACKOFF: Backoff = Backoff { initial: Millis::secs(1), max: Millis::secs(20) };

/// Parses an object. `Ok(None)` means that the object is irrelevant and is not cached.
type Parser<T> = Arc<dyn Fn(Value, Release) -> Result<Option<T>, String> + Send + Sync>;

/// A kind to watch, with how its objects are parsed and where they are stored.
pub(crate) struct WatchedKind<T> {
    pub(crate) kind: Kind,
    pub(crate) parse: Parser<T>,
    /// Selects the field of [`Facts`] that holds this kind.
    pub(crate) store: fn(&mut Facts) -> &mut ObjectStore<T>,
}

impl<T: PartialEq + Send + Sync + 'static> WatchedKind<T> {
    /// Lists and watches the kind. Returns only after a 404, for example because its CRD was removed.
    pub(crate) async fn list_and_watch(&self, client: &Client, cache: &Cache, release: Release) {
        let api = Api::all_with(client.clone(), &self.kind.resource());
        Reflector {
            watched: self,
            kind: self.kind,
            api,
            cache,
            release,
            resource_version: None,
            failures: 0,
        }
        .run()
        .await;
    }
}

/// The state of one list-and-watch loop.
struct Reflector<'a, T> {
    watched: &'a WatchedKind<T>,
    kind: Kind,
    api: Api<Object>,
    cache: &'a Cache,
    /// The Kubernetes release by whose scheduling rules the objects are parsed.
    release: Release,
    /// Where the next watch resumes. `None` if the kind must be listed first.
    resource_version: Option<String>,
    /// The failures since the last working watch. A successful list does not reset this, because lists are expensive.
    failures: u32,
}

impl<T: PartialEq + Send + Sync + 'static> Reflector<'_, T> {
    /// Lists the kind, and then runs one watch after another. Lists again if a watch cannot resume. Returns on a 404.
    async fn run(mut self) {
        loop {
            self.cache.mark_stale(self.kind.name);
            let result = match self.resource_version.clone() {
                Some(version) => self.watch(&version).await,
                None => self.list().await,
            };
            let Err(error) = result else { continue };

            self.back_off(&error).await;
            if status_code(&error) == Some(404) {
                return;
            }
            if is_resource_version_invalid(&error) {
                self.resource_version = None;
            }
        }
    }

    /// Records an error in the cache, and sleeps until the next attempt.
    async fn back_off(&mut self, error: &kube::Error) {
        if is_resource_version_invalid(error) && self.failures == 0 {
            // An expired resource version is routine. It would be a misleading cause if the next list took long.
            self.cache.mark_stale(self.kind.name);
        } else {
            let explained = request_error(&format!("list and watch {}", self.kind.plural), error);
            tracing::debug!(kind = self.kind.name, error = %explained, "a watch failed; trying again");
            self.cache.record_failure(self.kind.name, explained);
        }

        self.failures = self.failures.saturating_add(1);
        sleep(retry_delay(error, self.failures)).await;
    }

    fn field_selector(&self) -> Option<String> {
        (self.kind == object::PODS).then(|| UNFINISHED_PODS.to_owned())
    }

    /// Lists all objects page by page, replaces the cached ones, and stores the resource version for the first watch.
    async fn list(&mut self) -> kube::Result<()> {
        if self.kind == object::PODS {
            self.cache.pod_statistics().forget_waiting();
        }

        let started_at = Instant::now();
        let mut listed = ObjectStore::default();
        let mut params = ListParams::default().limit(PAGE_SIZE);
        params.field_selector = self.field_selector();
        let version = loop {
            let page = match with_timeout(self.api.list(&params)).await {
                // Retry only this page. A long list would never finish if each 429 restarted it.
                Err(error) if status_code(&error) == Some(429) && params.continue_token.is_some() => {
                    self.back_off(&error).await;
                    continue;
                }
                page => page?,
            };
            for object in page.items {
                let (key, facts) = self.parse(object);
                listed.set(key, facts);
            }

            self.cache.record_response();
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                break page.metadata.resource_version;
            }
            self.cache.record_list_progress(self.kind.name);
        };

        self.resume_from(version)?;
        self.replace_all(listed);
        let release =
            if RELEASE_DEPENDENT_KINDS.contains(&self.kind.name) { Some(self.release) } else { None };
        self.cache.record_list(self.kind.name, release, started_at);
        Ok(())
    }

    /// Runs one watch from this resource version, and marks the kind as current once the watch has caught up. Returns
    /// `Ok` when it ends normally or is stuck, but an error if it ends within [`CATCH_UP_TIME`].
    async fn watch(&mut self, version: &str) -> kube::Result<()> {
        let seconds = if self.kind == object::PODS { POD_WATCH_SECS } else { WATCH_SECS };
        let idle_timeout = Duration::from_secs(seconds.into()) + WATCH_MARGIN;
        let mut params = WatchParams::default().timeout(seconds);
        params.field_selector = self.field_selector();
        let mut events = Box::pin(with_timeout(self.api.watch(&params, version)).await?);

        // A watch that directly follows a healthy one has missed almost nothing, so it is current at once.
        if self.failures == 0 && self.cache.age(self.kind.name) < CATCH_UP_TIME {
            self.cache.mark_current(self.kind.name);
        }

        // Any other watch is current once it has stayed open long enough to deliver the missed events.
        if let Ok(ended) = timeout(CATCH_UP_TIME, self.apply_all(&mut events, idle_timeout)).await {
            // A watch that ends this early counts as failed, so that the next one starts only after a backoff.
            return ended.and(Err(client_error("the watch was closed at once")));
        }

        self.failures = 0;
        self.cache.mark_current(self.kind.name);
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
            self.cache.record_response();
        }

        // The server would have ended the watch by now, so a proxy is buffering it. List again, because the proxy may
        // also buffer the next watch.
        self.resource_version = None;
        Ok(())
    }

    /// Applies one event to the cache, and advances the resource version.
    fn apply(&mut self, event: WatchEvent<Object>) -> kube::Result<()> {
        let (key, facts) = match event {
            WatchEvent::Error(status) => return Err(kube::Error::Api(status)),
            WatchEvent::Bookmark(bookmark) => {
                return self.resume_from(Some(bookmark.metadata.resource_version));
            }
            WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                self.resume_from(object.resource_version())?;
                self.parse(object)
            }
            WatchEvent::Deleted(object) => {
                self.resume_from(object.resource_version())?;
                if self.kind == object::PODS {
                    self.cache.pod_statistics().on_pod_deleted(&object);
                }
                // Storing `Ok(None)` removes the object.
                (object.key(), Ok(None))
            }
        };

        self.update_store(|store| store.set(key, facts));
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

    /// Parses an object, and updates the pod statistics. An error includes the node that the object is bound to.
    fn parse(&self, object: Object) -> (Key, Result<Option<T>, InvalidObject>) {
        if self.kind == object::PODS {
            self.cache.pod_statistics().on_pod_changed(&object, crate::now());
        }

        let key = object.key();
        let node = object.text("/spec/nodeName").filter(|name| !name.is_empty()).map(NodeId::from);
        (key, (self.watched.parse)(object.value, self.release).map_err(|error| (error.into(), node)))
    }

    fn replace_all(&self, listed: ObjectStore<T>) {
        self.update_store(|store| {
            // Keep the old allocations if nothing has changed, because observations compare objects by address.
            let has_changed = *store != listed;
            if has_changed {
                *store = listed;
            }
            has_changed
        });
    }

    /// Modifies the cached objects of this kind. `modify` returns whether it has changed anything.
    fn update_store(&self, modify: impl FnOnce(&mut ObjectStore<T>) -> bool) {
        self.cache.update(|facts| modify((self.watched.store)(facts)));
        if self.kind.plural == object::CAPACITY_BUFFERS[0].plural {
            self.cache.wake_scalables.notify_one();
        }
    }
}

/// The time to wait after `failures` consecutive failed reads, the last of which has returned `error`.
pub(crate) fn retry_delay(error: &kube::Error, failures: u32) -> Duration {
    let backoff = if status_code(error) == Some(429) { THROTTLING_BACKOFF } else { FAILURE_BACKOFF };
    backoff.duration_after(failures).max(retry_after(error).unwrap_or_default())
}

/// Whether a watch cannot resume: its resource version is too old, or too new because etcd was restored from a backup.
fn is_resource_version_invalid(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let mut causes = status.details.iter().flat_map(|details| &details.causes);
    status.code == 410 || causes.any(|cause| cause.reason == "ResourceVersionTooLarge")
}

async fn with_timeout<T>(request: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
    let response = timeout(REQUEST_TIMEOUT, request).await;
    response.map_err(|_| client_error(&format!("no answer within {} s", REQUEST_TIMEOUT.as_secs())))?
}

fn client_error(text: &str) -> kube::Error {
    kube::Error::Service(text.into())
}
