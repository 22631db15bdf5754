//! What the player of recordings needs of the cluster, beyond the events of a scenario.

use super::VirtualKube;
use ostler_model::kube::{Budget, KubeNode, PodSpec};
use ostler_model::{CloudId, NodeId, Timestamp};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

impl VirtualKube {
    /// Makes the node of a machine like a recorded one, and returns its name. It keeps its recorded host name as a label,
    /// since local volumes select it by that.
    pub(crate) fn restore_node(
        &mut self,
        machine: &CloudId,
        recorded: &KubeNode,
        created_at: Timestamp,
    ) -> Option<NodeId> {
        self.touch();
        let member = self.members.get_mut(machine)?;
        member.labels.extend(recorded.labels.iter().map(|(key, value)| (key.clone(), value.clone())));
        member.allocatable.overwrite(&recorded.allocatable);
        member.held = recorded.held.clone();
        member.ready_at = Some(created_at);
        Some(member.node.clone())
    }

    /// Creates a pod that already runs, and returns its name.
    pub(crate) fn start_pod(&mut self, now: Timestamp, app: &Arc<str>, node: &NodeId) -> Arc<str> {
        let name = self.create(now, app);
        if let Some(pod) = self.pods.get_mut(&name) {
            pod.node = Some(node.clone());
            pod.available_at = Some(now);
        }
        name
    }

    /// The pods of an app that have a node, and since when they run.
    pub(crate) fn placed_pods(&self, app: &str) -> BTreeMap<Arc<str>, Timestamp> {
        let prefix = format!("{app}-");
        let later = self.pods.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        let own = later.take_while(|(name, _)| name.starts_with(&prefix));
        own.filter_map(|(name, pod)| Some((name.clone(), pod.available_at?))).collect()
    }

    /// The names of the pods without a node.
    pub(crate) fn waiting_pods(&self) -> Vec<Arc<str>> {
        self.pods.iter().filter(|(_, pod)| pod.node.is_none()).map(|(name, _)| name.clone()).collect()
    }

    /// The number of nodes that have no pods but those of DaemonSets.
    pub(crate) fn empty_nodes(&self) -> usize {
        let has_pods = |node: &NodeId| self.listed_pods().any(|(_, pod)| pod.node.as_ref() == Some(node));
        self.members.values().filter(|member| !has_pods(&member.node)).count()
    }

    /// Ends a pod that its controller does not make again.
    pub(crate) fn complete(&mut self, pod: &str) {
        if let Some(app) = self.pods.get(pod).and_then(|pod| self.apps.get_mut(&pod.app)) {
            app.replicas = app.replicas.saturating_sub(1);
        }
        self.delete(pod);
    }

    /// Removes an app that has no pods left, so that a long recording does not slow the cluster down. Returns whether it did.
    pub(crate) fn forget_if_ended(&mut self, app: &str) -> bool {
        let prefix = format!("{app}-");
        let from = (Bound::Included(prefix.as_str()), Bound::Unbounded);
        let next = [
            self.pods.range::<str, _>(from).next().map(|one| one.0),
            self.terminating.range::<str, _>(from).next().map(|one| one.0),
        ];
        if next.into_iter().flatten().any(|name| name.starts_with(&prefix)) {
            return false;
        }
        self.apps.remove(app);
        self.fewest.remove(app);
        true
    }

    /// The pods of the new DaemonSets take the place of the old ones at once.
    pub(crate) fn replace_daemons(&mut self, daemons: Vec<PodSpec>) {
        self.daemons = daemons;
        for member in self.members.values_mut() {
            member.daemons.clear();
        }
        self.touch();
    }

    /// The shared budgets, each with what it allows now.
    pub(super) fn shared_budgets_now(&self, now: Timestamp) -> Vec<Budget> {
        if self.shared_budgets.is_empty() {
            return Vec::new();
        }

        let unavailable = self.pods.values().filter(|pod| !pod.is_available(now));
        let unavailable: Vec<&PodSpec> = unavailable.map(|pod| self.spec_of(pod)).collect();
        let left = |budget: &Budget| {
            let missing = unavailable.iter().filter(|spec| budget.covers(spec)).count() as u32;
            Budget { allowed: budget.allowed.saturating_sub(missing), ..budget.clone() }
        };
        self.shared_budgets.values().map(left).collect()
    }
}
