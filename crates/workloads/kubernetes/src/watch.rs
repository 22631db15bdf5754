//! Starts the tasks that keep the cache up: one that follows each kind, and a heartbeat.

use crate::cache::Cache;
use crate::config::Config;
use crate::error::explain;
use crate::follow::{BY_RELEASE, Follow, pause_after};
use crate::map::{self, Facts, Named, Release};
use crate::object::{self, Kind, Object};

use kube::Client;
use kube::api::Api;
use ostler_kube_client::{reason, retry_after, status};
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// Between two questions whether the API server is there, and for how long the answer is waited for.
const HEARTBEAT: Duration = Duration::from_secs(3);
/// Between two looks for a kind that the cluster does not have.
const DISCOVER: Duration = Duration::from_secs(60);
/// What CapacityBuffers are like is read again after this, since it is not watched.
const SCALABLES: Duration = Duration::from_secs(30);
/// Before a kind that was not found is asked for again.
const AFTER_NOT_FOUND: Duration = Duration::from_secs(2);

/// Ends the tasks when it is dropped.
pub(crate) type Tasks = JoinSet<()>;

/// The kinds that are watched if the cluster has them, and that Ostler must then be allowed to read. PodGroups are watched too.
pub(crate) const KINDS: &[Kind] = &[
    object::PODS,
    object::NODES,
    object::NAMESPACES,
    object::CLAIMS,
    object::VOLUMES,
    object::CLASSES,
    object::CSI_NODES,
    object::ATTACHMENTS,
    object::DAEMONS,
    object::BUDGETS,
    object::BUFFERS[0],
    object::TEMPLATES,
    object::REQUESTS,
    object::DRIVERS,
    object::CAPACITIES,
    object::DEVICE_CLASSES,
    object::SLICES,
    object::DEVICE_CLAIMS,
    object::CLAIM_TEMPLATES,
];

/// Names of kinds that must have been listed before a look answers.
pub(crate) fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.iter().chain(&object::GROUPS[..1]).map(|kind| kind.name)
}

/// Starts all watches.
pub(crate) fn start(client: &Client, cache: &Arc<Cache>, config: &Config) -> Tasks {
    let mut tasks = Tasks::new();
    let shared = cache.clone();
    let pod = move |object, release| Ok(map::pod(object, release)?.map(|pod| shared.shared(pod)));
    let mut follow = Starter { client, cache, tasks: &mut tasks };
    follow.start(object::PODS, pod, |facts| &mut facts.pods);
    let broken = config.conditions.clone();
    let node = move |object, _| {
        let mut node = map::node(object)?;
        node.conditions.retain(|condition| broken.contains(condition));
        Ok(Some(node))
    };
    follow.start(object::NODES, node, |facts| &mut facts.nodes);
    let session = cache.clone();
    let namespace = move |object: Value, _| {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
        if text("/metadata/name") == Some("kube-system") {
            session.session_is(text("/metadata/uid").unwrap_or_default());
        }
        map::namespace(object).map(Some)
    };
    follow.start(object::NAMESPACES, namespace, |facts| &mut facts.namespaces);
    follow.start(object::CLAIMS, |object, _| map::volume_claim(object).map(Some), |facts| &mut facts.claims);
    follow.start(
        object::VOLUMES,
        |object, _| map::persistent_volume(object).map(Some),
        |facts| &mut facts.volumes,
    );
    follow.start(object::CLASSES, |object, _| map::class(object).map(Some), |facts| &mut facts.classes);
    follow.start(
        object::CSI_NODES,
        |object, _| map::csi_node(object).map(Some),
        |facts| &mut facts.csi_nodes,
    );
    follow.start(
        object::ATTACHMENTS,
        |object, _| map::attachment(object).map(Some),
        |facts| &mut facts.attachments,
    );
    follow.start(object::DAEMONS, map::daemon, |facts| &mut facts.daemons);
    follow.start(object::BUDGETS, |object, _| map::budget(object).map(Some), |facts| &mut facts.budgets);
    let template = |object, release| map::template(object, release).map(Some);
    follow.start(object::TEMPLATES, template, |facts| &mut facts.templates);
    follow.start(object::DRIVERS, |object, _| map::csi_driver(object), |facts| &mut facts.drivers);
    follow.start(object::CAPACITIES, |object, _| map::capacity(object), |facts| &mut facts.capacities);
    follow.optional(&object::BUFFERS, map::buffer, |facts| &mut facts.buffers);
    follow.optional(&[object::REQUESTS], map::request, |facts| &mut facts.requests);
    follow.optional(&object::GROUPS, map::pod_group, |facts| &mut facts.groups);
    follow.optional(&[object::DEVICE_CLASSES], map::device_class, |facts| &mut facts.devices.classes);
    follow.optional(&[object::SLICES], map::slice, |facts| &mut facts.devices.slices);
    follow.optional(&[object::DEVICE_CLAIMS], map::device_claim, |facts| &mut facts.devices.claims);
    follow.optional(&[object::CLAIM_TEMPLATES], map::claim_template, |facts| &mut facts.devices.templates);
    tasks.spawn(scalables(client.clone(), cache.clone()));
    tasks.spawn(heartbeat(client.clone(), cache.clone()));
    tasks.spawn(signal(cache.clone(), config.batch_idle, config.batch_max));
    tasks
}

struct Starter<'a> {
    client: &'a Client,
    cache: &'a Arc<Cache>,
    tasks: &'a mut Tasks,
}

impl Starter<'_> {
    fn optional<T: PartialEq + Send + Sync + 'static>(
        &mut self,
        versions: &'static [Kind],
        read: fn(Value) -> Result<Option<T>, String>,
        field: fn(&mut Facts) -> &mut Named<T>,
    ) {
        let follow = Follow { kind: versions[0], read: Arc::new(move |object, _| read(object)), field };
        self.tasks.spawn(optional(self.client.clone(), self.cache.clone(), versions, follow));
    }

    fn start<T: PartialEq + Send + Sync + 'static>(
        &mut self,
        kind: Kind,
        read: impl Fn(Value, Release) -> Result<Option<T>, String> + Send + Sync + 'static,
        field: fn(&mut Facts) -> &mut Named<T>,
    ) {
        let follow = Follow { kind, read: Arc::new(read), field };
        let (client, cache) = (self.client.clone(), self.cache.clone());
        let mut releases = cache.releases();
        self.tasks.spawn(async move {
            loop {
                let release = *releases.borrow_and_update();
                tokio::select! {
                    () = follow.until_gone(&client, &cache, release) => {
                        tokio::time::sleep(AFTER_NOT_FOUND).await;
                    }
                    // All of it is read again, by the rules of another release.
                    _ = releases.changed(), if BY_RELEASE.contains(&follow.kind.name) => {}
                }
            }
        });
    }
}

/// Follows a kind that not every cluster has, whenever the API server has one of these versions of it.
async fn optional<T: PartialEq + Send + Sync + 'static>(
    client: Client,
    cache: Arc<Cache>,
    versions: &[Kind],
    mut follow: Follow<T>,
) {
    let mut failures = 0_u32;
    loop {
        let found = known(&client, versions).await;
        failures = if found.is_ok() { 0 } else { failures.saturating_add(1) };

        let pause = match found {
            Ok(Some(kind)) => {
                follow.kind = kind;
                follow.until_gone(&client, &cache, cache.release()).await;
                AFTER_NOT_FOUND
            }
            // Only this shows that the objects are gone. After a 404, another version may still serve them.
            Ok(None) => {
                cache.change(|facts| std::mem::take((follow.field)(facts)) != Named::default());
                cache.complete(follow.kind.name, None);
                DISCOVER
            }
            Err(error) => {
                cache.failed(follow.kind.name, explain("list its API groups", &error));
                pause_after(&error, failures)
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// The first of these versions that the API server has.
pub(crate) async fn known(client: &Client, versions: &[Kind]) -> Result<Option<Kind>, kube::Error> {
    for &kind in versions {
        match client.list_api_group_resources(&kind.api_version()).await {
            Ok(list) if list.resources.iter().any(|resource| resource.name == kind.plural) => {
                return Ok(Some(kind));
            }
            Ok(_) => {}
            Err(error) if status(&error) == Some(404) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

/// Reads what CapacityBuffers are to be like.
async fn scalables(client: Client, cache: Arc<Cache>) {
    loop {
        let mut read = std::collections::BTreeMap::new();
        for to in cache.wanted_scalables() {
            let kind =
                object::SCALABLES.into_iter().find(|kind| kind.group == &*to.group && kind.name == &*to.kind);
            let Some(kind) = kind else { continue };
            let api: Api<Object> = Api::namespaced_with(client.clone(), &to.namespace, &kind.resource());
            let facts = match api.get_opt(&to.name).await {
                Ok(Some(object)) => map::scalable(object.value, cache.release()),
                Ok(None) => continue,
                Err(error) if matches!(status(&error), None | Some(429 | 500..)) => {
                    // Without the last answer, the buffer's nodes would seem unneeded.
                    if let Some(known) = cache.scalable(&to) {
                        read.insert(to, known);
                        continue;
                    }
                    Err(reason(&error))
                }
                Err(error) => Err(reason(&error)),
            };
            match facts {
                Ok(facts) => drop(read.insert(to, Arc::new(facts))),
                Err(why) => tracing::warn!(kind = %to.kind, namespace = %to.namespace, name = %to.name, why,
                    "what a CapacityBuffer is to be like cannot be read"),
            }
        }
        cache.change(|facts| {
            let changed = facts.scalables != read;
            facts.scalables = read;
            changed
        });
        let _ = tokio::time::timeout(SCALABLES, cache.for_scalables.notified()).await;
    }
}

/// Asks whether the API server is there, and which release it is: watches can be silent for long, and be dead.
async fn heartbeat(client: Client, cache: Arc<Cache>) {
    loop {
        let answer = tokio::time::timeout(HEARTBEAT, client.apiserver_version()).await;
        let asked_pause = if let Ok(Err(error)) = &answer { retry_after(error) } else { None };

        match answer {
            Ok(Ok(version)) => {
                cache.heard();
                cache.release_is(Release::of(&version.minor), BY_RELEASE);
            }
            // It is there, and will not tell.
            Ok(Err(kube::Error::Api(status))) if status.code < 500 => cache.release_is(cache.release(), []),
            Ok(Err(kube::Error::SerdeError(_))) => cache.release_is(cache.release(), []),
            Ok(Err(_)) | Err(_) => {}
        }
        tokio::time::sleep(HEARTBEAT.max(asked_pause.unwrap_or_default())).await;
    }
}

/// Signals the main loop once a burst of changes is over, and at the latest so long after it began.
async fn signal(cache: Arc<Cache>, idle: Duration, max: Duration) {
    loop {
        cache.changed.notified().await;
        let begun = tokio::time::Instant::now();
        loop {
            let wait = idle.min(max.saturating_sub(begun.elapsed()));
            if wait.is_zero() || tokio::time::timeout(wait, cache.changed.notified()).await.is_err() {
                break;
            }
        }
        cache.changes.send();
    }
}
