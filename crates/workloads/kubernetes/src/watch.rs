//! Starts the tasks that keep the cache up to date: a list-and-watch loop for each kind, a poller for the workloads
//! that CapacityBuffers refer to, a heartbeat to the API server, and a task that signals changes to the daemon.

use crate::cache::Cache;
use crate::config::Config;
use crate::error::request_error;
use crate::map::{self, Facts, ObjectStore, Release, ScalableFacts, ScalableRef};
use crate::object::{self, Kind, Object};
use crate::reflector::{RELEASE_DEPENDENT_KINDS, WatchedKind};
use kube::Client;
use kube::api::Api;
use ostler_kube_client::reflector::retry_delay;
use ostler_kube_client::{error_message, retry_after, status_code};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// The pause between two heartbeats, and also the timeout of each.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// How often API discovery is repeated for a kind that the cluster does not have.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(60);
/// How often the workloads that CapacityBuffers refer to are read. They are not watched.
const SCALABLE_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The delay before a kind is requested again after a 404.
const NOT_FOUND_DELAY: Duration = Duration::from_secs(2);

/// Background tasks, which are aborted when the set is dropped.
pub(crate) type Tasks = JoinSet<()>;

/// The kinds that Ostler watches, and must be allowed to read, if the cluster has them. PodGroups are watched too, but
/// that permission is optional.
pub(crate) const KINDS: &[Kind] = &[
    object::PODS,
    object::NODES,
    object::NAMESPACES,
    object::VOLUME_CLAIMS,
    object::VOLUMES,
    object::STORAGE_CLASSES,
    object::CSI_NODES,
    object::VOLUME_ATTACHMENTS,
    object::DAEMON_SETS,
    object::POD_DISRUPTION_BUDGETS,
    object::CAPACITY_BUFFERS[0],
    object::POD_TEMPLATES,
    object::PROVISIONING_REQUESTS,
    object::CSI_DRIVERS,
    object::CSI_STORAGE_CAPACITIES,
    object::DEVICE_CLASSES,
    object::RESOURCE_SLICES,
    object::RESOURCE_CLAIMS,
    object::RESOURCE_CLAIM_TEMPLATES,
];

/// The names of the kinds that must have synced before the cluster can be observed.
pub(crate) fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().chain(&object::POD_GROUPS[..1]).map(|kind| kind.name)
}

/// Starts all tasks that fill the cache.
pub(crate) fn start(client: &Client, cache: &Arc<Cache>, config: &Config) -> Tasks {
    let mut tasks = Tasks::new();
    let mut spawner = WatchSpawner { client, cache, tasks: &mut tasks };

    let pod_cache = cache.clone();
    let read_pod =
        move |object, release| Ok(map::parse_pod(object, release)?.map(|pod| pod_cache.intern(pod)));
    spawner.watch(object::PODS, read_pod, |facts| &mut facts.pods);

    // Keep only the conditions that mark a node as broken, so that changes of the others do not wake the controllers.
    let broken_conditions = config.broken_node_conditions.clone();
    let read_node = move |object, _| {
        let mut node = map::parse_node(object)?;
        node.conditions.retain(|condition| broken_conditions.contains(condition));
        Ok(Some(node))
    };
    spawner.watch(object::NODES, read_node, |facts| &mut facts.nodes);

    // The UID of `kube-system` identifies the cluster.
    let namespace_cache = cache.clone();
    let read_namespace = move |object: Value, _| {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
        if text("/metadata/name") == Some("kube-system") {
            namespace_cache.set_cluster_id(text("/metadata/uid").unwrap_or_default());
        }
        map::parse_namespace(object).map(Some)
    };
    spawner.watch(object::NAMESPACES, read_namespace, |facts| &mut facts.namespaces);

    spawner.watch(
        object::VOLUME_CLAIMS,
        |object, _| map::parse_volume_claim(object).map(Some),
        |facts| &mut facts.claims,
    );
    spawner.watch(
        object::VOLUMES,
        |object, _| map::parse_volume(object).map(Some),
        |facts| &mut facts.volumes,
    );
    spawner.watch(
        object::STORAGE_CLASSES,
        |object, _| map::parse_storage_class(object).map(Some),
        |facts| &mut facts.storage_classes,
    );
    spawner.watch(
        object::CSI_NODES,
        |object, _| map::parse_csi_node(object).map(Some),
        |facts| &mut facts.csi_nodes,
    );
    spawner.watch(
        object::VOLUME_ATTACHMENTS,
        |object, _| map::parse_attachment(object).map(Some),
        |facts| &mut facts.attachments,
    );
    spawner.watch(object::DAEMON_SETS, map::parse_daemon_set, |facts| &mut facts.daemon_sets);
    spawner.watch(
        object::POD_DISRUPTION_BUDGETS,
        |object, _| map::parse_budget(object).map(Some),
        |facts| &mut facts.budgets,
    );
    let read_template = |object, release| map::parse_pod_template(object, release).map(Some);
    spawner.watch(object::POD_TEMPLATES, read_template, |facts| &mut facts.templates);
    spawner.watch(object::CSI_DRIVERS, |object, _| map::parse_csi_driver(object), |facts| &mut facts.drivers);
    spawner.watch(
        object::CSI_STORAGE_CAPACITIES,
        |object, _| map::parse_capacity(object),
        |facts| &mut facts.capacities,
    );

    // These kinds need a CRD, a feature gate or a recent release.
    spawner.watch_optional(&object::CAPACITY_BUFFERS, map::parse_buffer, |facts| &mut facts.buffers);
    spawner.watch_optional(&[object::PROVISIONING_REQUESTS], map::parse_provisioning_request, |facts| {
        &mut facts.provisioning_requests
    });
    spawner.watch_optional(&object::POD_GROUPS, map::parse_pod_group, |facts| &mut facts.pod_groups);
    spawner.watch_optional(&[object::DEVICE_CLASSES], map::parse_device_class, |facts| {
        &mut facts.devices.classes
    });
    spawner.watch_optional(&[object::RESOURCE_SLICES], map::parse_resource_slice, |facts| {
        &mut facts.devices.slices
    });
    spawner.watch_optional(&[object::RESOURCE_CLAIMS], map::parse_resource_claim, |facts| {
        &mut facts.devices.claims
    });
    spawner.watch_optional(&[object::RESOURCE_CLAIM_TEMPLATES], map::parse_claim_template, |facts| {
        &mut facts.devices.templates
    });

    tasks.spawn(poll_scalables(client.clone(), cache.clone()));
    tasks.spawn(heartbeat(client.clone(), cache.clone()));
    tasks.spawn(batch_changes(cache.clone(), config.batch_idle, config.batch_max));
    tasks
}

/// Spawns one list-and-watch task for each kind.
struct WatchSpawner<'a> {
    client: &'a Client,
    cache: &'a Arc<Cache>,
    tasks: &'a mut Tasks,
}

impl WatchSpawner<'_> {
    /// Watches a kind that not every cluster has. `versions` lists its API versions, the preferred one first.
    fn watch_optional<T: PartialEq + Send + Sync + 'static>(
        &mut self,
        versions: &'static [Kind],
        parse: fn(Value) -> Result<Option<T>, String>,
        store: fn(&mut Facts) -> &mut ObjectStore<T>,
    ) {
        let watched =
            WatchedKind { kind: versions[0], parse: Arc::new(move |object, _| parse(object)), store };
        self.tasks.spawn(watch_while_served(self.client.clone(), self.cache.clone(), versions, watched));
    }

    /// Watches a kind that every cluster has. `store` selects the field of the cache that holds the parsed objects.
    fn watch<T: PartialEq + Send + Sync + 'static>(
        &mut self,
        kind: Kind,
        parse: impl Fn(Value, Release) -> Result<Option<T>, String> + Send + Sync + 'static,
        store: fn(&mut Facts) -> &mut ObjectStore<T>,
    ) {
        let watched = WatchedKind { kind, parse: Arc::new(parse), store };
        let client = self.client.clone();
        let cache = self.cache.clone();
        let mut releases = cache.subscribe_to_release();
        self.tasks.spawn(async move {
            loop {
                let release = *releases.borrow_and_update();
                tokio::select! {
                    () = watched.list_and_watch(&client, &cache, release) => {
                        tokio::time::sleep(NOT_FOUND_DELAY).await;
                    }
                    // After an upgrade of the cluster, list again to parse the objects by the new release's rules.
                    _ = releases.changed(), if RELEASE_DEPENDENT_KINDS.contains(&watched.kind.name) => {}
                }
            }
        });
    }
}

/// Watches a kind whenever the API server serves one of its `versions`. While none is served, the kind counts as
/// synced and empty, and API discovery is repeated every [`DISCOVERY_INTERVAL`].
async fn watch_while_served<T: PartialEq + Send + Sync + 'static>(
    client: Client,
    cache: Arc<Cache>,
    versions: &[Kind],
    mut watched: WatchedKind<T>,
) {
    let mut failures = 0_u32;
    loop {
        let found = served_version(&client, versions).await;
        failures = if found.is_ok() { 0 } else { failures.saturating_add(1) };

        let pause = match found {
            Ok(Some(kind)) => {
                watched.kind = kind;
                watched.list_and_watch(&client, &cache, cache.release()).await;
                NOT_FOUND_DELAY
            }
            // Clear the objects only here. After a 404 alone, another API version may still serve them.
            Ok(None) => {
                cache.update(|facts| {
                    let removed = std::mem::take((watched.store)(facts));
                    removed != ObjectStore::default()
                });
                cache.mark_synced(watched.kind.name, None);
                DISCOVERY_INTERVAL
            }
            Err(error) => {
                cache.record_failure(watched.kind.name, request_error("list its API groups", &error));
                retry_delay(&error, failures)
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// The first of these versions of a kind that the API server serves.
pub(crate) async fn served_version(client: &Client, versions: &[Kind]) -> Result<Option<Kind>, kube::Error> {
    for &kind in versions {
        match client.list_api_group_resources(&kind.api_version()).await {
            Ok(list) if list.resources.iter().any(|resource| resource.name == kind.plural) => {
                return Ok(Some(kind));
            }
            Ok(_) => {}
            Err(error) if status_code(&error) == Some(404) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Keeps the workloads that CapacityBuffers name in their `scalableRef` up to date in the cache.
async fn poll_scalables(client: Client, cache: Arc<Cache>) {
    loop {
        let mut scalables = std::collections::BTreeMap::new();
        for reference in cache.scalable_refs() {
            match fetch_scalable(&client, &cache, &reference).await {
                Ok(Some(scalable)) => {
                    scalables.insert(reference, scalable);
                }
                Ok(None) => {}
                Err(error) => tracing::warn!(
                    kind = %reference.kind, namespace = %reference.namespace, name = %reference.name, why = error,
                    "what a CapacityBuffer is to be like cannot be read"
                ),
            }
        }

        cache.update(|facts| {
            let changed = facts.scalables != scalables;
            facts.scalables = scalables;
            changed
        });
        let _ = tokio::time::timeout(SCALABLE_POLL_INTERVAL, cache.wake_scalables.notified()).await;
    }
}

/// Reads the workload that a `scalableRef` names. Returns `None` if it does not exist or its kind is not supported.
async fn fetch_scalable(
    client: &Client,
    cache: &Cache,
    reference: &ScalableRef,
) -> Result<Option<Arc<ScalableFacts>>, String> {
    let kind = object::SCALABLES
        .into_iter()
        .find(|kind| kind.group == &*reference.group && kind.name == &*reference.kind);
    let Some(kind) = kind else { return Ok(None) };

    let api: Api<Object> = Api::namespaced_with(client.clone(), &reference.namespace, &kind.resource());
    match api.get_opt(&reference.name).await {
        Ok(Some(object)) => Ok(Some(Arc::new(map::parse_scalable(object.value, cache.release())?))),
        Ok(None) => Ok(None),
        // Keep the cached value after a transient error. Without it, the buffer's nodes would seem unneeded.
        Err(error) if matches!(status_code(&error), None | Some(429 | 500..)) => {
            cache.scalable(reference).map(Some).ok_or_else(|| error_message(&error))
        }
        Err(error) => Err(error_message(&error)),
    }
}

/// Polls the API server's version. That detects upgrades, and also outages, which a quiet watch would not reveal.
async fn heartbeat(client: Client, cache: Arc<Cache>) {
    loop {
        let response = tokio::time::timeout(HEARTBEAT_INTERVAL, client.apiserver_version()).await;
        let requested_delay = if let Ok(Err(error)) = &response { retry_after(error) } else { None };

        match response {
            Ok(Ok(version)) => {
                cache.record_response();
                cache.set_release(Release::parse(&version.minor), RELEASE_DEPENDENT_KINDS);
            }
            // The server responds but does not reveal its version. Confirm the release that is already assumed, because
            // the cache does not count as synced until one has been set.
            Ok(Err(kube::Error::Api(status))) if status.code < 500 => cache.set_release(cache.release(), []),
            Ok(Err(kube::Error::SerdeError(_))) => cache.set_release(cache.release(), []),
            Ok(Err(_)) | Err(_) => {}
        }
        tokio::time::sleep(HEARTBEAT_INTERVAL.max(requested_delay.unwrap_or_default())).await;
    }
}

/// Signals the daemon's main loop once the cache has been unchanged for `idle`, but at most `max` after a change.
async fn batch_changes(cache: Arc<Cache>, idle: Duration, max: Duration) {
    loop {
        cache.wake_batcher.notified().await;
        let first_change = tokio::time::Instant::now();
        loop {
            let wait = idle.min(max.saturating_sub(first_change.elapsed()));
            if wait.is_zero() || tokio::time::timeout(wait, cache.wake_batcher.notified()).await.is_err() {
                break;
            }
        }
        cache.changes.send();
    }
}
