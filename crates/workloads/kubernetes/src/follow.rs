//! Lists one kind of object, and then watches it. A list replaces all that is known of the kind.
//!
//! kube's watcher does not say when a watch begins or ends, which is what tells whether a kind is current.

use crate::cache::Cache;
use crate::error::explain;
use crate::map::{Facts, Key, Named, Odd, Release};
use crate::object::{self, Kind, Object};
use kube::api::{Api, ListParams, WatchEvent, WatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{retry_after, status};
use ostler_model::{Backoff, Millis, NodeId};
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tokio_stream::{Stream, StreamExt};

/// Kinds that are read differently from release to release.
pub(crate) const BY_RELEASE: [&str; 3] = [object::PODS.name, object::DAEMONS.name, object::TEMPLATES.name];

/// Pods that have ended are of no interest, and there may be many.
const ALIVE: &str = "status.phase!=Succeeded,status.phase!=Failed";
const PAGE_SIZE: u32 = 500;
/// For one page, or the start of a watch. A busy API server queues a request for up to 15 s.
const DEADLINE: Duration = Duration::from_secs(30);
/// The API server is asked to end a watch after this many seconds. Only that tells a quiet watch from one
/// that is stuck in a proxy.
const WATCH_SECS: u32 = 60;
/// The same for pods, whose readiness decides whether another replica may be evicted.
const POD_WATCH_SECS: u32 = 10;
/// A watch that stays silent for this much longer is replaced by a new list.
const WATCH_MARGIN: Duration = Duration::from_secs(5);
/// A new watch first sends what was missed, or an error if that history is gone. It gets this long to do so.
const CATCH_UP: Duration = Duration::from_secs(1);

const AFTER_FAILURE: Backoff = Backoff { first: Millis(200), most: Millis::secs(5) };
/// Each retry adds to the load of a server that throttles.
const AFTER_THROTTLING: Backoff = Backoff { first: Millis::secs(1), most: Millis::secs(20) };

type Read<T> = Arc<dyn Fn(Value, Release) -> Result<Option<T>, String> + Send + Sync>;

/// How a kind is read, and where its facts are.
pub(crate) struct Follow<T> {
    pub(crate) kind: Kind,
    pub(crate) read: Read<T>,
    pub(crate) field: fn(&mut Facts) -> &mut Named<T>,
}

impl<T: PartialEq + Send + Sync + 'static> Follow<T> {
    /// Follows until the kind itself is gone (its CRD removed). Otherwise it never ends.
    pub(crate) async fn until_gone(&self, client: &Client, cache: &Cache, release: Release) {
        let api = Api::all_with(client.clone(), &self.kind.resource());
        Follower { follow: self, kind: self.kind, api, cache, release, version: None, failures: 0 }
            .run()
            .await;
    }
}

struct Follower<'a, T> {
    follow: &'a Follow<T>,
    kind: Kind,
    api: Api<Object>,
    cache: &'a Cache,
    release: Release,
    /// Where the next watch continues. Without it, the kind must be listed.
    version: Option<String>,
    /// Counted since the last watch that worked. A list alone does not reset it, because lists are expensive.
    failures: u32,
}

impl<T: PartialEq + Send + Sync + 'static> Follower<'_, T> {
    async fn run(mut self) {
        loop {
            self.cache.fell_behind(self.kind.name);
            let result = match self.version.clone() {
                Some(version) => self.watch(&version).await,
                None => self.list().await,
            };
            let Err(error) = result else { continue };

            self.back_off(&error).await;
            if status(&error) == Some(404) {
                return;
            }
            if is_history_gone(&error) {
                self.version = None;
            }
        }
    }

    async fn back_off(&mut self, error: &kube::Error) {
        if is_history_gone(error) && self.failures == 0 {
            // That is routine, and would be a misleading cause if the next list took long.
            self.cache.fell_behind(self.kind.name);
        } else {
            let explained = explain(&format!("list and watch {}", self.kind.plural), error);
            tracing::debug!(kind = self.kind.name, error = %explained, "a watch failed; trying again");
            self.cache.failed(self.kind.name, explained);
        }

        self.failures = self.failures.saturating_add(1);
        sleep(pause_after(error, self.failures)).await;
    }

    fn field_selector(&self) -> Option<String> {
        (self.kind == object::PODS).then(|| ALIVE.to_owned())
    }

    async fn list(&mut self) -> kube::Result<()> {
        if self.kind == object::PODS {
            self.cache.counts().forget_waiting();
        }

        let began = Instant::now();
        let mut listed = Named::default();
        let mut params = ListParams::default().limit(PAGE_SIZE);
        params.field_selector = self.field_selector();
        let version = loop {
            let page = match in_time(self.api.list(&params)).await {
                // A list of many pages would never finish if each refusal made it start again.
                Err(error) if status(&error) == Some(429) && params.continue_token.is_some() => {
                    self.back_off(&error).await;
                    continue;
                }
                page => page?,
            };
            for object in page.items {
                let (key, facts) = self.read(object);
                listed.set(key, facts);
            }

            self.cache.heard();
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                break page.metadata.resource_version;
            }
            self.cache.list_advanced(self.kind.name);
        };

        self.continue_at(version)?;
        self.replace_all(listed);
        let release = BY_RELEASE.contains(&self.kind.name).then_some(self.release);
        self.cache.listed(self.kind.name, release, began);
        Ok(())
    }

    /// Returns `Ok` when the watch has had its time.
    async fn watch(&mut self, version: &str) -> kube::Result<()> {
        let seconds = if self.kind == object::PODS { POD_WATCH_SECS } else { WATCH_SECS };
        let silence_max = Duration::from_secs(seconds.into()) + WATCH_MARGIN;
        let mut params = WatchParams::default().timeout(seconds);
        params.field_selector = self.field_selector();
        let mut events = Box::pin(in_time(self.api.watch(&params, version)).await?);

        if self.failures == 0 && self.cache.age(self.kind.name) < CATCH_UP {
            self.cache.caught_up(self.kind.name);
        }
        if let Ok(ended) = timeout(CATCH_UP, self.apply_all(&mut events, silence_max)).await {
            return ended.and(Err(fault("the watch was closed at once")));
        }

        self.failures = 0;
        self.cache.caught_up(self.kind.name);
        self.apply_all(&mut events, silence_max).await
    }

    async fn apply_all(
        &mut self,
        events: &mut (impl Stream<Item = kube::Result<WatchEvent<Object>>> + Unpin),
        silence_max: Duration,
    ) -> kube::Result<()> {
        while let Ok(event) = timeout(silence_max, events.next()).await {
            let Some(event) = event else { return Ok(()) };
            match event {
                // Even a malformed object is an event, so this line hides no change.
                Err(kube::Error::SerdeError(error)) => tracing::debug!(%error, "skipping a line of a watch"),
                event => self.apply(event?)?,
            }
            self.cache.heard();
        }

        // The server would have ended the watch by now. A proxy that holds its events back may do so with the next one too.
        self.version = None;
        Ok(())
    }

    fn apply(&mut self, event: WatchEvent<Object>) -> kube::Result<()> {
        let (key, facts) = match event {
            WatchEvent::Error(status) => return Err(kube::Error::Api(status)),
            WatchEvent::Bookmark(mark) => return self.continue_at(Some(mark.metadata.resource_version)),
            WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                self.continue_at(object.resource_version())?;
                self.read(object)
            }
            WatchEvent::Deleted(object) => {
                self.continue_at(object.resource_version())?;
                if self.kind == object::PODS {
                    self.cache.counts().deleted(&object);
                }
                (object.key(), Ok(None))
            }
        };

        self.change(|known| known.set(key, facts));
        Ok(())
    }

    fn continue_at(&mut self, version: Option<String>) -> kube::Result<()> {
        self.version = version.filter(|version| !version.is_empty());
        if self.version.is_none() {
            return Err(fault("the answer has no resource version"));
        }
        Ok(())
    }

    fn read(&self, object: Object) -> (Key, Result<Option<T>, Odd>) {
        if self.kind == object::PODS {
            self.cache.counts().changed(&object, crate::now());
        }

        let key = object.key();
        let on = object.text("/spec/nodeName").filter(|name| !name.is_empty()).map(NodeId::from);
        (key, (self.follow.read)(object.value, self.release).map_err(|why| (why.into(), on)))
    }

    fn replace_all(&self, listed: Named<T>) {
        self.change(|known| {
            let has_changed = *known != listed;
            // What is the same stays the same in memory.
            if has_changed {
                *known = listed;
            }
            has_changed
        });
    }

    fn change(&self, change: impl FnOnce(&mut Named<T>) -> bool) {
        self.cache.change(|facts| change((self.follow.field)(facts)));
        if self.kind.plural == object::BUFFERS[0].plural {
            self.cache.for_scalables.notify_one();
        }
    }
}

/// Returns how long to wait after so many failed reads in a row, of which this is the last.
pub(crate) fn pause_after(error: &kube::Error, failures: u32) -> Duration {
    let backoff = if status(error) == Some(429) { AFTER_THROTTLING } else { AFTER_FAILURE };
    backoff.pause(failures).max(retry_after(error).unwrap_or_default())
}

/// Our version is too old for the server, or too new because its storage was restored from a backup.
fn is_history_gone(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let mut causes = status.details.iter().flat_map(|details| &details.causes);
    status.code == 410 || causes.any(|cause| cause.reason == "ResourceVersionTooLarge")
}

async fn in_time<T>(request: impl Future<Output = kube::Result<T>>) -> kube::Result<T> {
    let answer = timeout(DEADLINE, request).await;
    answer.map_err(|_| fault(&format!("no answer within {} s", DEADLINE.as_secs())))?
}

fn fault(text: &str) -> kube::Error {
    kube::Error::Service(text.into())
}
