//! Operations on the simulated Kubernetes cluster that only the replay of a recording needs. A recording holds the
//! nodes and pods of a real cluster over time, and its replay shows how Ostler would have scaled that cluster.

use super::SimKube;
use ostler_model::kube::{DisruptionBudget, PodSpec};
use ostler_model::{CloudId, Labels, NodeId, Quantity, Resources, Timestamp};
use ostler_savings::Usage;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// A pod that has been scheduled on a machine's node.
pub(crate) struct RunningPod<'c> {
    pub(crate) machine: &'c CloudId,
    pub(crate) requests: Usage,
    /// When the pod became or will become available.
    pub(crate) available_at: Timestamp,
}

impl SimKube {
    /// Gives a machine's node the labels, resources and age of a recorded node, and returns its name. The node keeps
    /// the recorded hostname label, because local volumes select it by that label.
    pub(crate) fn restore_node(
        &mut self,
        machine: &CloudId,
        labels: &Labels,
        allocatable: &Resources,
        created_at: Timestamp,
    ) -> Option<NodeId> {
        self.mark_changed();
        let managed = self.managed_nodes.get_mut(machine)?;
        managed.labels.extend(labels.iter().map(|(key, value)| (key.clone(), value.clone())));
        managed.allocatable.overwrite(allocatable);
        managed.ready_at = Some(created_at);
        Some(managed.id.clone())
    }

    /// Creates a pod that is already running on `node`, and returns its name.
    pub(crate) fn start_pod(&mut self, now: Timestamp, app: &Arc<str>, node: &NodeId) -> Arc<str> {
        let name = self.create_pod(now, app);
        if let Some(pod) = self.pods.get_mut(&name) {
            pod.node = Some(node.clone());
            pod.available_at = Some(now);
        }
        name
    }

    /// Moves a pod to another app in place, as after a resize, and returns its new name. If the new requests do not fit
    /// on its node, the pod becomes pending and counts as evicted.
    pub(crate) fn update_pod(&mut self, now: Timestamp, pod: &str, app: &Arc<str>) -> Arc<str> {
        let name = self.create_pod(now, app);
        let Some(old) = self.pods.remove(pod) else { return name };
        let Some(node) = self.managed_nodes.values().find(|node| Some(&node.id) == old.node.as_ref()) else {
            return name;
        };

        let app_pods =
            self.pods.values().filter(|other| other.node == old.node).map(|other| self.spec_of(other));
        let daemon_pods = node.daemon_sets.iter().map(|&index| &self.daemon_sets[index]);
        let others: Vec<&PodSpec> = app_pods.chain(daemon_pods).collect();
        let fits = self.apps[app].spec.requests.iter().all(|(resource, amount)| {
            let requested: Quantity = others.iter().map(|other| other.requests.get(resource)).sum();
            // A request that does not grow always fits, even on an overcommitted node.
            let has_grown = amount > self.spec_of(&old).requests.get(resource);
            !has_grown || requested + amount <= node.allocatable.get(resource)
        });

        if fits && let Some(new) = self.pods.get_mut(&name) {
            new.node = old.node;
            new.created_at = old.created_at;
            new.available_at = old.available_at;
        } else {
            self.evictions += 1;
        }
        name
    }

    /// The scheduled pods on the nodes that Ostler manages.
    pub(crate) fn running_pods(&self) -> Vec<RunningPod<'_>> {
        let machines =
            BTreeMap::from_iter(self.managed_nodes.iter().map(|(machine, node)| (&node.id, machine)));
        // The pods of an app are adjacent, so reusing the previous pod's requests saves most lookups.
        let mut previous: Option<(&Arc<str>, Usage)> = None;

        let mut running = Vec::new();
        for pod in self.pods.values() {
            let requests = match previous {
                Some((app, requests)) if *app == pod.app => requests,
                _ => Usage::from_resources(&self.spec_of(pod).requests),
            };
            previous = Some((&pod.app, requests));

            if let Some(node) = &pod.node
                && let Some(&machine) = machines.get(node)
                && let Some(available_at) = pod.available_at
            {
                running.push(RunningPod { machine, requests, available_at });
            }
        }
        running
    }

    /// For each pending pod that was created before `time`: its name, its controller as `KIND NAMESPACE/NAME`, and its
    /// spec.
    pub(crate) fn pods_pending_since(
        &self,
        time: Timestamp,
    ) -> impl Iterator<Item = (&str, String, &PodSpec)> {
        let waiting = self.pods.iter().filter(move |(_, pod)| pod.node.is_none() && pod.created_at < time);
        waiting.map(|(name, pod)| {
            let spec = self.spec_of(pod);
            let owner = match &self.apps[&pod.app].controller {
                Some(owner) => format!("{} {}/{}", owner.kind, spec.namespace, owner.name),
                None => format!("A pod in {}", spec.namespace),
            };
            (&**name, owner, spec)
        })
    }

    /// The scheduled pods of an app by name, each with the time at which it became or becomes available.
    pub(crate) fn placed_pods(&self, app: &str) -> BTreeMap<Arc<str>, Timestamp> {
        let prefix = format!("{app}-");
        let from_prefix = self.pods.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        let app_pods = from_prefix.take_while(|(name, _)| name.starts_with(&prefix));
        app_pods.filter_map(|(name, pod)| Some((name.clone(), pod.available_at?))).collect()
    }

    /// Whether no pod is pending, and nothing has changed since Ostler's last observation.
    pub(crate) fn is_unchanged_since_observation(&self) -> bool {
        self.cached_view.is_some() && self.pending_count() == 0
    }

    /// Completes a pod, and lowers its app's replica count so that the pod is not recreated.
    pub(crate) fn complete_pod(&mut self, pod: &str) {
        if let Some(app) = self.pods.get(pod).and_then(|pod| self.apps.get_mut(&pod.app)) {
            app.replicas = app.replicas.saturating_sub(1);
        }
        self.force_delete_pod(pod);
    }

    /// Removes an app if it has no pods left, so that a long recording does not slow down. Returns whether it did.
    pub(crate) fn remove_app_if_empty(&mut self, app: &str) -> bool {
        let prefix = format!("{app}-");
        let from_prefix = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let first_pod = self.pods.range::<str, _>(from_prefix).next();
        let first_terminating = self.terminating.range::<str, _>(from_prefix).next();
        if first_pod.is_some_and(|(name, _)| name.starts_with(&prefix))
            || first_terminating.is_some_and(|(name, _)| name.starts_with(&prefix))
        {
            return false;
        }
        self.apps.remove(app);
        self.lowest_available.remove(app);
        true
    }

    /// Replaces all DaemonSets. Their old pods disappear at once, and the scheduler places the new ones at its next
    /// step.
    pub(crate) fn replace_daemon_sets(&mut self, daemons: Vec<PodSpec>) {
        self.daemon_sets = daemons;
        for managed in self.managed_nodes.values_mut() {
            managed.daemon_sets.clear();
        }
        self.mark_changed();
    }

    /// The PodDisruptionBudgets that may cover several apps, each with its `allowed` reduced by the covered pods that
    /// are unavailable.
    pub(super) fn shared_budgets_now(&self, now: Timestamp) -> Vec<DisruptionBudget> {
        if self.shared_budgets.is_empty() {
            return Vec::new();
        }

        let unavailable = self.pods.values().filter(|pod| !pod.is_available(now));
        let unavailable: Vec<&PodSpec> = unavailable.map(|pod| self.spec_of(pod)).collect();
        let with_current_allowance = |budget: &DisruptionBudget| {
            let missing = unavailable.iter().filter(|spec| budget.covers(spec)).count() as u32;
            DisruptionBudget { allowed: budget.allowed.saturating_sub(missing), ..budget.clone() }
        };
        self.shared_budgets.values().map(with_current_allowance).collect()
    }
}
