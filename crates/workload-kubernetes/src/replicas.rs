//! What the other replicas of its app allow to be done to a pod and its node.
//!
//! A drain by choice never evicts the last ready replica of an app that has several. It waits for another one. And a node
//! stays in load balancers for as long as such an app, or one whose successor starts first, is ready on no node that stays.

use crate::map::{Facts, PodFacts};
use ostler_model::{Millis, NodeId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A Deployment, or one of Argo's Rollouts, names its ReplicaSets after itself and the hash in this label of their pods.
const TEMPLATE_HASHES: [&str; 2] = ["pod-template-hash", "rollouts-pod-template-hash"];
/// A replica that has found no node in this time has no room.
const PLACED_WITHIN: Millis = Millis::secs(10);

/// The pods of the apps that have one on a node that is being emptied.
pub(crate) type Apps = BTreeMap<App, Vec<Arc<PodFacts>>>;

/// The namespace and the name of a Deployment, or the namespace and the unique id of another controller.
pub(crate) type App = (Arc<str>, Arc<str>);

/// During a rollout, the pods of all ReplicaSets of a Deployment serve the same clients.
fn name_of_app(pod: &PodFacts) -> Option<&str> {
    let owner = pod.owner.as_ref()?;
    if &*owner.kind != "ReplicaSet" {
        return Some(&owner.uid);
    }

    let mut hashes = TEMPLATE_HASHES.iter().filter_map(|label| pod.spec.labels.get(*label));
    let deployment = hashes.find_map(|hash| owner.name.strip_suffix(&**hash)?.strip_suffix('-'));
    Some(deployment.unwrap_or(&owner.uid))
}

fn app_of(pod: &PodFacts) -> Option<App> {
    Some((pod.spec.namespace.clone(), name_of_app(pod)?.into()))
}

/// All pods of the apps of these pods.
pub(crate) fn apps<'p>(facts: &Facts, pods: impl Iterator<Item = &'p Arc<PodFacts>>) -> Apps {
    let mut members: BTreeMap<(&str, &str), Vec<Arc<PodFacts>>> = BTreeMap::new();
    for pod in pods {
        members.extend(name_of_app(pod).map(|name| ((&*pod.spec.namespace, name), Vec::new())));
    }
    if members.is_empty() {
        return Apps::new();
    }

    for pod in facts.pods.good.values() {
        if let Some(app) = name_of_app(pod).and_then(|name| members.get_mut(&(&*pod.spec.namespace, name))) {
            app.push(pod.clone());
        }
    }
    members.into_iter().map(|((namespace, name), pods)| ((namespace.into(), name.into()), pods)).collect()
}

/// What is known of the replicas of those apps.
#[derive(Debug, Default)]
pub(crate) struct Replicas(BTreeMap<App, Count>);

#[derive(Debug, Default)]
struct Count {
    /// It was seen to have several. For a moment after an eviction, an app has one pod fewer.
    has_several: bool,
    /// Pods that are ready, and are not being evicted.
    ready: usize,
    /// One of them is on a node that is not being drained.
    is_served_elsewhere: bool,
    /// It has pods that are not ready, and the scheduler has found a node for none of them.
    lacks_room: bool,
}

impl Replicas {
    /// `is_evicted` says whether the eviction of a pod may have been accepted, although the pod does not show it yet.
    pub(crate) fn observe(
        &mut self,
        apps: &Apps,
        draining: &BTreeSet<NodeId>,
        is_evicted: impl Fn(&PodFacts) -> bool,
        now: Timestamp,
    ) {
        self.0.retain(|app, _| apps.contains_key(app));

        for (app, pods) in apps {
            let staying = pods.iter().filter(|pod| pod.gone_by.is_none());
            let (ready, others): (Vec<_>, Vec<_>) = staying.partition(|pod| pod.is_ready && !is_evicted(pod));

            let count = self.0.entry(app.clone()).or_default();
            count.has_several |= ready.len() + others.len() > 1;
            count.ready = ready.len();
            count.is_served_elsewhere =
                ready.iter().filter_map(|pod| pod.node.as_ref()).any(|node| !draining.contains(node));
            count.lacks_room = !others.is_empty()
                && others.iter().all(|pod| pod.node.is_none() && now.since(pod.created_at) >= PLACED_WITHIN);
        }
    }

    fn count(&self, pod: &PodFacts) -> Option<&Count> {
        self.0.get(&app_of(pod)?)
    }

    /// Would the app be left without a ready replica?
    pub(crate) fn is_last(&self, pod: &PodFacts) -> bool {
        pod.is_ready && self.count(pod).is_some_and(|count| count.has_several && count.ready <= 1)
    }

    /// Can no other replica be started while this one runs?
    pub(crate) fn others_lack_room(&self, pod: &PodFacts) -> bool {
        self.count(pod).is_some_and(|count| count.lacks_room)
    }

    /// Would the app have a gap if load balancers left the pod's node out now?
    pub(crate) fn needs_traffic(&self, pod: &PodFacts) -> bool {
        let Some(count) = self.count(pod) else { return false };
        let expects_no_gap = count.has_several || pod.eviction.surge.is_some();
        pod.is_ready && pod.gone_by.is_none() && expects_no_gap && !count.is_served_elsewhere
    }

    /// The pod is being evicted.
    pub(crate) fn lose(&mut self, pod: &PodFacts) {
        if let Some(count) = app_of(pod).filter(|_| pod.is_ready).and_then(|app| self.0.get_mut(&app)) {
            count.ready = count.ready.saturating_sub(1);
        }
    }
}
