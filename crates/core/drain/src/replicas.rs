//! Keeps apps available during drains, even if they have no PodDisruptionBudget. An *app* is the pods of one Deployment
//! or other controller. A drain is *discretionary* if Ostler chose it, for example to save money or to replace an old
//! node.
//!
//! This module counts the ready replicas of each app that has a pod on a draining node. The counts enforce two rules:
//!
//! - A discretionary drain leaves each app its minimum of ready replicas, and waits until enough others are ready. The
//!   caller provides that minimum for apps without a PodDisruptionBudget. For any app with several replicas, it is at
//!   least one.
//! - A node stays in load balancers while one of its apps is ready only on draining nodes. This applies to apps with
//!   several replicas, and to single-replica Deployments whose replacement starts first.

use crate::settings::Settings;
use crate::state::{ClusterView, Drain, DrainPod, Replica};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::{App, ReadyMinimum, UNSCHEDULABLE_AFTER};
use ostler_model::{DrainMotive, NodeId, Timestamp};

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
    pods.iter().find(|pod| settings.must_keep_ready_replica(pod, motive) && replicas.is_needed(pod))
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
    /// The caller's minimum for `ready`, or 0 if it has none.
    min_ready: usize,
    /// When each of the pods that are not ready was created.
    unready_created_at: Vec<Timestamp>,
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
            availability.unready_created_at = replicas
                .iter()
                .filter(|replica| !replica.is_ready)
                .map(|replica| replica.created_at)
                .collect();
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

    /// Sets the minimum of ready replicas of each app that was counted.
    pub(crate) fn set_minimums(&mut self, min_ready: &BTreeMap<App, ReadyMinimum>) {
        for (app, availability) in &mut self.0 {
            let unready = availability.unready_created_at.iter().copied();
            availability.min_ready =
                min_ready.get(app).map_or(0, |minimum| minimum.given_unready(unready) as usize);
        }
    }

    /// Whether the pod's app would have fewer than its minimum of ready replicas without it.
    pub(crate) fn is_needed(&self, pod: &DrainPod) -> bool {
        let Some(app) = self.availability(pod) else { return false };
        let min_ready = app.min_ready.max(app.has_several.into());
        pod.is_ready && min_ready > 0 && app.ready <= min_ready
    }

    /// The number of ready replicas of the pod's app.
    pub(crate) fn ready_count(&self, pod: &DrainPod) -> usize {
        self.availability(pod).map_or(0, |app| app.ready)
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
            // The successor of this pod may yet find a node.
            availability.others_unschedulable = false;
        }
    }
}

fn is_unschedulable(replica: &Replica, now: Timestamp) -> bool {
    replica.node.is_none() && now.since(replica.created_at) >= UNSCHEDULABLE_AFTER
}
