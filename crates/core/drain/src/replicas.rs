//! What the other replicas of its app allow to be done to a pod and its node.
//!
//! A drain by choice never evicts the last ready replica of an app that has several. It waits for another one. And a node
//! stays in load balancers for as long as such an app, or one whose successor starts first, is ready on no node that stays.

use crate::facts::{App, Cluster, Drain, DrainPod};
use crate::settings::Settings;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{Millis, Motive, NodeId, Timestamp};

/// A replica that has found no node in this time has no room.
const PLACED_WITHIN: Millis = Millis::secs(10);

/// The first of these pods that a drain would have to wait for, because no other replica of its app is ready.
pub fn last_ready_replica<'p>(
    pods: &'p [DrainPod],
    cluster: &dyn Cluster,
    settings: &Settings,
    motive: Motive,
    now: Timestamp,
) -> Option<&'p DrainPod> {
    let mut replicas = Replicas::default();
    replicas.observe(cluster, pods.iter(), &[], |_| false, now);
    pods.iter().find(|pod| settings.spares_the_app(pod, motive) && replicas.is_last(pod))
}

/// What is known of the apps that have a pod on a draining node.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replicas(BTreeMap<App, Count>);

#[derive(Debug, Clone, Default)]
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
    pub(crate) fn observe<'p>(
        &mut self,
        cluster: &dyn Cluster,
        pods: impl Iterator<Item = &'p DrainPod>,
        drains: &[Drain],
        is_evicted: impl Fn(&str) -> bool,
        now: Timestamp,
    ) {
        let apps: BTreeSet<&App> = pods.filter_map(|pod| pod.app.as_ref()).collect();
        self.0.retain(|app, _| apps.contains(app));
        if apps.is_empty() {
            return;
        }

        let draining: BTreeSet<&NodeId> = drains.iter().map(|drain| &drain.node).collect();
        for (app, pods) in cluster.replicas(&apps) {
            let (ready, others): (Vec<_>, Vec<_>) =
                pods.iter().partition(|pod| pod.is_ready && !is_evicted(&pod.uid));

            let count = self.0.entry(app).or_default();
            count.has_several |= ready.len() + others.len() > 1;
            count.ready = ready.len();
            count.is_served_elsewhere =
                ready.iter().filter_map(|pod| pod.node.as_ref()).any(|node| !draining.contains(node));
            count.lacks_room = !others.is_empty()
                && others.iter().all(|pod| pod.node.is_none() && now.since(pod.created_at) >= PLACED_WITHIN);
        }
    }

    fn count(&self, pod: &DrainPod) -> Option<&Count> {
        self.0.get(pod.app.as_ref()?)
    }

    /// Would the app be left without a ready replica?
    pub(crate) fn is_last(&self, pod: &DrainPod) -> bool {
        pod.is_ready && self.count(pod).is_some_and(|count| count.has_several && count.ready <= 1)
    }

    /// Can no other replica be started while this one runs?
    pub(crate) fn others_lack_room(&self, pod: &DrainPod) -> bool {
        self.count(pod).is_some_and(|count| count.lacks_room)
    }

    /// Would the app have a gap if load balancers left the pod's node out now?
    pub(crate) fn needs_traffic(&self, pod: &DrainPod) -> bool {
        let Some(count) = self.count(pod) else { return false };
        let expects_no_gap = count.has_several || pod.pod.eviction.surge.is_some();
        pod.is_ready && expects_no_gap && !count.is_served_elsewhere
    }

    /// The pod is being evicted.
    pub(crate) fn lose(&mut self, pod: &DrainPod) {
        if let Some(count) = pod.app.as_ref().filter(|_| pod.is_ready).and_then(|app| self.0.get_mut(app)) {
            count.ready = count.ready.saturating_sub(1);
        }
    }
}
