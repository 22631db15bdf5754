//! Keeps apps available during drains, even if they have no PodDisruptionBudget. An *app* is the pods of one Deployment
//! or other controller. A drain is *discretionary* if Ostler chose it, for example to save money or to replace an old
//! node.
//!
//! This module counts the ready replicas of each app that has a pod on a draining node. The counts enforce two rules:
//!
//! - A discretionary drain never evicts the last ready replica of an app that has several. It waits until another
//!   replica is ready.
//! - A node stays in load balancers while one of its apps is ready only on draining nodes. This applies to apps with
//!   several replicas, and to single-replica Deployments whose replacement starts first.

use crate::settings::Settings;
use crate::state::{App, ClusterView, Drain, DrainPod, Replica};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{DrainMotive, Millis, NodeId, Timestamp};

/// A replica that is still unscheduled at this age counts as unschedulable.
const UNSCHEDULABLE_AFTER: Millis = Millis::secs(10);

/// Returns the first of `pods` that a drain would have to wait for, because no other replica of its app is ready.
pub fn last_ready_replica<'p>(
    pods: &'p [DrainPod],
    cluster: &dyn ClusterView,
    settings: &Settings,
    motive: DrainMotive,
    now: Timestamp,
) -> Option<&'p DrainPod> {
    let mut replicas = ReplicaCounts::default();
    replicas.update(cluster, pods.iter(), &[], |_| false, now);
    pods.iter().find(|pod| settings.must_keep_ready_replica(pod, motive) && replicas.is_last_ready(pod))
}

/// The availability of each app that has a pod on a draining node.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReplicaCounts(BTreeMap<App, Availability>);

/// The state of the replicas of one app.
#[derive(Debug, Clone, Default)]
struct Availability {
    /// Whether the app was ever observed with more than one pod. This stays set, because an app has one pod fewer for a
    /// moment after each eviction.
    has_several: bool,
    /// The number of pods that are ready and are not being evicted.
    ready: usize,
    /// Whether one of the ready pods is on a node that is not being drained.
    is_served_elsewhere: bool,
    /// Whether the app has pods that are not ready, and all of those are unschedulable.
    others_unschedulable: bool,
}

impl ReplicaCounts {
    /// Recounts the replicas of the apps that `pods` belong to, and forgets all other apps.
    ///
    /// `is_evicted` takes a pod's UID, and returns whether its eviction may have been accepted although the cache does
    /// not show that yet.
    pub(crate) fn update<'p>(
        &mut self,
        cluster: &dyn ClusterView,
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

        let draining_nodes: BTreeSet<&NodeId> = drains.iter().map(|drain| &drain.node).collect();
        for (app, replicas) in cluster.replicas(&apps) {
            let (ready, not_ready): (Vec<_>, Vec<_>) =
                replicas.iter().partition(|replica| replica.is_ready && !is_evicted(&replica.uid));

            let availability = self.0.entry(app).or_default();
            availability.has_several |= replicas.len() > 1;
            availability.ready = ready.len();
            availability.is_served_elsewhere = ready
                .iter()
                .filter_map(|replica| replica.node.as_ref())
                .any(|node| !draining_nodes.contains(node));
            availability.others_unschedulable =
                !not_ready.is_empty() && not_ready.iter().all(|replica| is_unschedulable(replica, now));
        }
    }

    fn availability(&self, pod: &DrainPod) -> Option<&Availability> {
        self.0.get(pod.app.as_ref()?)
    }

    /// Whether the pod is the only ready replica of an app that has several.
    pub(crate) fn is_last_ready(&self, pod: &DrainPod) -> bool {
        pod.is_ready && self.availability(pod).is_some_and(|app| app.has_several && app.ready <= 1)
    }

    /// Whether all replicas of the pod's app that are not ready are unschedulable, so that waiting for them is
    /// pointless.
    pub(crate) fn are_others_unschedulable(&self, pod: &DrainPod) -> bool {
        self.availability(pod).is_some_and(|app| app.others_unschedulable)
    }

    /// Whether the pod's app would have downtime if the pod's node were removed from load balancers now.
    pub(crate) fn needs_traffic(&self, pod: &DrainPod) -> bool {
        let Some(app) = self.availability(pod) else { return false };
        // `surge` is set for the only pod of a Deployment whose replacement must start first.
        let expects_no_downtime = app.has_several || pod.pod.eviction.surge.is_some();
        pod.is_ready && expects_no_downtime && !app.is_served_elsewhere
    }

    /// Subtracts a pod that is about to be evicted from the ready replicas of its app.
    pub(crate) fn record_eviction(&mut self, pod: &DrainPod) {
        if pod.is_ready
            && let Some(app) = &pod.app
            && let Some(availability) = self.0.get_mut(app)
        {
            availability.ready = availability.ready.saturating_sub(1);
        }
    }
}

fn is_unschedulable(replica: &Replica, now: Timestamp) -> bool {
    replica.node.is_none() && now.since(replica.created_at) >= UNSCHEDULABLE_AFTER
}
