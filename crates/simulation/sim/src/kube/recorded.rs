//! What the player of recordings needs of the cluster, beyond the events of a scenario.

use super::VirtualKube;
use ostler_model::kube::{Budget, PodSpec};
use ostler_model::{CloudId, Labels, NodeId, Quantity, Resources, Timestamp};
use ostler_savings::Usage;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

impl VirtualKube {
    /// Makes the node of a machine like a recorded one, and returns its name. It keeps its recorded host name as a label,
    /// since local volumes select it by that.
    pub(crate) fn restore_node(
        &mut self,
        machine: &CloudId,
        labels: &Labels,
        allocatable: &Resources,
        created_at: Timestamp,
    ) -> Option<NodeId> {
        self.touch();
        let member = self.members.get_mut(machine)?;
        member.labels.extend(labels.iter().map(|(key, value)| (key.clone(), value.clone())));
        member.allocatable.overwrite(allocatable);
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

    /// Makes a running pod one of another app, and returns its new name. It is evicted if it outgrows its node.
    pub(crate) fn update_pod(&mut self, now: Timestamp, pod: &str, app: &Arc<str>) -> Arc<str> {
        let name = self.create(now, app);
        let Some(old) = self.pods.remove(pod) else { return name };
        let Some(member) = self.members.values().find(|member| Some(&member.node) == old.node.as_ref())
        else {
            return name;
        };

        let neighbours =
            self.pods.values().filter(|other| other.node == old.node).map(|other| self.spec_of(other));
        let others = Vec::from_iter(neighbours.chain(member.daemons.iter().map(|&n| &self.daemons[n])));
        let fits = self.apps[app].spec.requests.iter().all(|(resource, amount)| {
            let taken: Quantity = others.iter().map(|other| other.requests.get(resource)).sum();
            amount <= self.spec_of(&old).requests.get(resource)
                || taken + amount <= member.allocatable.get(resource)
        });

        match self.pods.get_mut(&name).filter(|_| fits) {
            Some(new) => {
                (new.node, new.created_at, new.available_at) = (old.node, old.created_at, old.available_at)
            }
            None => self.evictions += 1,
        }
        name
    }

    /// The pods that run, each with its machine, its requests and the time of its start.
    pub(crate) fn running_pods(&self) -> impl Iterator<Item = (&CloudId, Usage, Timestamp)> {
        let machines =
            BTreeMap::from_iter(self.members.iter().map(|(machine, member)| (&member.node, machine)));
        // The pods of an app follow each other, which saves most lookups.
        let mut last: Option<(&Arc<str>, Usage)> = None;

        self.pods.values().filter_map(move |pod| {
            let known = last.filter(|(app, _)| **app == pod.app);
            let (_, usage) =
                *last.insert(known.unwrap_or_else(|| (&pod.app, Usage::of(&self.spec_of(pod).requests))));
            Some((*machines.get(pod.node.as_ref()?)?, usage, pod.available_at?))
        })
    }

    /// The pods that have waited since before this time, each with its controller as `KIND NAMESPACE/NAME`, and its spec.
    pub(crate) fn waiting_since(&self, time: Timestamp) -> impl Iterator<Item = (&str, String, &PodSpec)> {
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

    /// The pods of an app that have a node, and since when they run.
    pub(crate) fn placed_pods(&self, app: &str) -> BTreeMap<Arc<str>, Timestamp> {
        let prefix = format!("{app}-");
        let later = self.pods.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        let own = later.take_while(|(name, _)| name.starts_with(&prefix));
        own.filter_map(|(name, pod)| Some((name.clone(), pod.available_at?))).collect()
    }

    /// Whether no pod waits, and nothing has changed since Ostler last looked.
    pub(crate) fn is_as_last_seen(&self) -> bool {
        self.view.is_some() && self.waiting() == 0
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
