//! Converts the cached nodes and pods to the input of `ostler_drain`, which decides which pods to evict next.

use super::facts::Facts;
use super::join::build_pod;
use super::load;
use super::pod::PodFacts;
use ostler_drain::{App, ClusterView, Drain, DrainPod, Replica};
use ostler_model::kube::DisruptionBudget;
use ostler_model::kube::moves::Surge;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Facts {
    /// The draining nodes, each with those of `pods` that are bound to it.
    pub(crate) fn drains<'p>(&self, pods: impl Iterator<Item = &'p Arc<PodFacts>>) -> Vec<Drain> {
        let mut unreadable = load::unreadable_pods(self);
        let mut drains = BTreeMap::new();
        for facts in self.nodes.parsed.values() {
            let Some(annotations) = facts.drain.clone() else { continue };
            let drain = Drain {
                node: facts.node.id.clone(),
                annotations,
                is_unreachable: facts.is_unreachable,
                is_protected: facts.node.protection_reason.is_some(),
                pods: Vec::new(),
                unreadable_pod: unreadable.remove(&facts.node.id),
            };
            drains.insert(&facts.node.id, drain);
        }
        if drains.is_empty() {
            return Vec::new();
        }

        for pod in pods {
            if let Some(drain) = pod.node.as_ref().and_then(|node| drains.get_mut(node)) {
                // A surge moves a pod by starting its replacement first. After a restart of Ostler, one may already
                // have begun. Assuming that one is possible keeps the pod from being evicted until its Deployment has
                // been read.
                drain.pods.push(pod.to_drain_pod(self.surge_state(pod, Surge::Possible)));
            }
        }
        drains.into_values().collect()
    }
}

impl PodFacts {
    /// Converts the pod for the drain logic. `surge` is `None` unless the pod moves by starting its replacement first.
    pub fn to_drain_pod(&self, surge: Option<Surge>) -> DrainPod {
        // The time matters only for the scale-up delay of a pending pod, and a drained pod is bound.
        let mut pod = build_pod(self, self.created_at);
        pod.eviction.surge = surge;
        DrainPod {
            pod,
            spec: self.spec.clone(),
            app: app_name(self).map(|name| (self.spec.namespace.clone(), name.into())),
            is_ready: self.is_ready,
            deletion_timestamp: self.deletion_timestamp,
            wants_daemon_eviction: self.wants_daemon_eviction,
        }
    }
}

impl ClusterView for Facts {
    fn replicas(&self, apps: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>> {
        let mut members: BTreeMap<(&str, &str), Vec<Replica>> =
            apps.iter().map(|(namespace, name)| ((&**namespace, &**name), Vec::new())).collect();

        for pod in self.pods.parsed.values() {
            let is_terminating = pod.deletion_timestamp.is_some();
            if let Some(app) = app_name(pod).and_then(|name| members.get_mut(&(&*pod.spec.namespace, name)))
                && (!is_terminating || build_pod(pod, pod.created_at).has_late_successor())
            {
                app.push(Replica {
                    uid: pod.uid.clone(),
                    node: pod.node.clone(),
                    is_ready: pod.is_ready && !is_terminating,
                    created_at: pod.created_at,
                });
            }
        }
        members.into_iter().map(|((namespace, name), pods)| ((namespace.into(), name.into()), pods)).collect()
    }

    fn budgets(&self) -> Vec<DisruptionBudget> {
        self.budgets.iter().map(|(_, budget)| budget.clone()).collect()
    }
}

/// The same as [`Pod::app_name`](ostler_model::kube::Pod::app_name), without converting the pod.
fn app_name(pod: &PodFacts) -> Option<&str> {
    let owner = pod.owner.as_ref()?;
    Some(pod.eviction.deployment.as_ref().unwrap_or(&owner.uid))
}
