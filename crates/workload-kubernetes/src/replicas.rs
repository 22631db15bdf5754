//! A drain that only saves money never evicts the last ready replica of an app that has several. It waits for another one.

use crate::map::PodFacts;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The pods of the apps that have one on a node that is being emptied, by the unique id of their controller.
pub(crate) type Apps = BTreeMap<Arc<str>, Vec<Arc<PodFacts>>>;

/// What is known of the replicas of those apps.
#[derive(Debug, Default)]
pub(crate) struct Replicas {
    /// The apps that were seen to have several. For a moment after an eviction, an app has one pod fewer.
    several: BTreeSet<Arc<str>>,
    /// How many pods of each app are ready, and are not being evicted.
    ready: BTreeMap<Arc<str>, usize>,
}

impl Replicas {
    /// `is_evicted` says whether the eviction of a pod may have been accepted, although the pod does not show it yet.
    pub(crate) fn observe(&mut self, apps: &Apps, is_evicted: impl Fn(&PodFacts) -> bool) {
        self.several.retain(|app| apps.contains_key(app));
        self.ready.clear();
        for (app, pods) in apps {
            let staying = pods.iter().filter(|pod| pod.gone_by.is_none());
            if staying.clone().count() > 1 {
                self.several.insert(app.clone());
            }
            self.ready.insert(app.clone(), staying.filter(|pod| pod.is_ready && !is_evicted(pod)).count());
        }
    }

    /// Would the app be left without a ready replica?
    pub(crate) fn is_last(&self, pod: &PodFacts) -> bool {
        let app = pod.owner.as_ref().map(|owner| &owner.uid).filter(|app| self.several.contains(*app));
        pod.is_ready && app.is_some_and(|app| self.ready.get(app).is_none_or(|&ready| ready <= 1))
    }

    /// The pod is being evicted.
    pub(crate) fn lose(&mut self, pod: &PodFacts) {
        let ready =
            pod.owner.as_ref().filter(|_| pod.is_ready).and_then(|owner| self.ready.get_mut(&owner.uid));
        ready.into_iter().for_each(|ready| *ready = ready.saturating_sub(1));
    }
}
