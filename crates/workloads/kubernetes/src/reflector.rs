//! Connects a [`Reflector`], which lists and watches one kind of object, to the cache of the cluster.

use crate::cache::Cache;
use crate::error::request_error;
use crate::map::{Facts, InvalidObject, Key, ObjectStore, Release};
use crate::object::{self, Kind, Object};
use kube::Client;
use kube::api::Api;
use ostler_kube_client::reflector::{Options, Reflector, Sink};
use ostler_model::NodeId;
use serde_json::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The kinds whose parsing depends on the Kubernetes release.
pub(crate) const RELEASE_DEPENDENT_KINDS: [&str; 3] =
    [object::PODS.name, object::DAEMON_SETS.name, object::POD_TEMPLATES.name];

/// The field selector for pods. Finished pods need no resources, and there may be many of them.
const UNFINISHED_PODS: &str = "status.phase!=Succeeded,status.phase!=Failed";
/// The time limit for one page, or for the start of a watch. A busy API server queues a request for up to 15 s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The server-side timeout of a watch. Only its end distinguishes a quiet watch from one that is stuck in a proxy.
const WATCH_SECS: u32 = 60;
/// The server-side timeout for pods. It is shorter, because readiness decides whether another replica may be evicted.
const POD_WATCH_SECS: u32 = 10;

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
        let is_pods = self.kind == object::PODS;
        let options = Options {
            field_selector: if is_pods { Some(UNFINISHED_PODS) } else { None },
            watch_secs: if is_pods { POD_WATCH_SECS } else { WATCH_SECS },
            request_timeout: REQUEST_TIMEOUT,
        };
        Reflector::new(api, KindSink { watched: self, kind: self.kind, cache, release }, options).run().await;
    }
}

/// Parses the objects of one kind, and stores them in the cache.
struct KindSink<'a, T> {
    watched: &'a WatchedKind<T>,
    kind: Kind,
    cache: &'a Cache,
    /// The Kubernetes release by whose scheduling rules the objects are parsed.
    release: Release,
}

impl<T: PartialEq + Send + Sync + 'static> Sink for KindSink<'_, T> {
    type List = ObjectStore<T>;

    fn begin_list(&self) -> ObjectStore<T> {
        if self.kind == object::PODS {
            self.cache.pod_statistics().forget_waiting();
        }
        ObjectStore::default()
    }

    fn add_page(&self, list: &mut ObjectStore<T>, objects: Vec<Object>, is_last: bool) {
        for object in objects {
            let (key, facts) = self.parse(object);
            list.set(key, facts);
        }

        self.cache.record_response();
        if !is_last {
            self.cache.record_list_progress(self.kind.name);
        }
    }

    fn replace_all(&self, list: ObjectStore<T>, _resource_version: &str, started_at: Instant) {
        self.update_store(|store| {
            // Keep the old allocations if nothing has changed, because observations compare objects by address.
            let has_changed = *store != list;
            if has_changed {
                *store = list;
            }
            has_changed
        });

        let release =
            if RELEASE_DEPENDENT_KINDS.contains(&self.kind.name) { Some(self.release) } else { None };
        self.cache.record_list(self.kind.name, release, started_at);
    }

    fn upsert(&self, object: Object) {
        let (key, facts) = self.parse(object);
        self.update_store(|store| store.set(key, facts));
    }

    fn remove(&self, object: Object) {
        if self.kind == object::PODS {
            self.cache.pod_statistics().on_pod_deleted(&object);
        }
        // Storing `Ok(None)` removes the object.
        self.update_store(|store| store.set(object.key(), Ok(None)));
    }

    fn record_response(&self) {
        self.cache.record_response();
    }

    fn record_failure(&self, error: &kube::Error) {
        let explained = request_error(&format!("list and watch {}", self.kind.plural), error);
        tracing::debug!(kind = self.kind.name, error = %explained, "a watch failed; trying again");
        self.cache.record_failure(self.kind.name, explained);
    }

    fn mark_current(&self) {
        self.cache.mark_current(self.kind.name);
    }

    fn mark_stale(&self) {
        self.cache.mark_stale(self.kind.name);
    }

    fn age(&self) -> Duration {
        self.cache.age(self.kind.name)
    }
}

impl<T: PartialEq + Send + Sync + 'static> KindSink<'_, T> {
    /// Parses an object, and updates the pod statistics. An error includes the node that the object is bound to.
    fn parse(&self, object: Object) -> (Key, Result<Option<T>, InvalidObject>) {
        if self.kind == object::PODS {
            self.cache.pod_statistics().on_pod_changed(&object, crate::now());
        }

        let key = object.key();
        let node = object.text("/spec/nodeName").filter(|name| !name.is_empty()).map(NodeId::from);
        (key, (self.watched.parse)(object.value, self.release).map_err(|error| (error.into(), node)))
    }

    /// Modifies the cached objects of this kind. `modify` returns whether it has changed anything.
    fn update_store(&self, modify: impl FnOnce(&mut ObjectStore<T>) -> bool) {
        self.cache.update(|facts| modify((self.watched.store)(facts)));
        if self.kind.plural == object::CAPACITY_BUFFERS[0].plural {
            self.cache.wake_scalables.notify_one();
        }
    }
}
