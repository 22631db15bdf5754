//! Sets the `pod-deletion-cost` of pods in the simulated cluster, as `workload-kubernetes` does in a real one. The
//! costs make a ReplicaSet that scales down delete its pods from the nodes that Ostler wants to empty.

use super::SimKube;
use ostler_model::Timestamp;
use ostler_model::kube::deletion_costs::Replica;
use ostler_planner::Report;
use std::collections::BTreeMap;

impl SimKube {
    /// Updates the costs as far as the rate limit allows, or resets them if the feature is off. `report` is from
    /// Ostler's latest plan, and ranks the nodes in the order in which they should become empty.
    pub(super) fn write_deletion_costs(&mut self, now: Timestamp, report: &Report) {
        if !self.policy.deletion_costs {
            for pod in self.pods.values_mut() {
                pod.deletion_cost = 0;
            }
            return;
        }
        if self.write_budget.wait(now).0 > 0 {
            return;
        }

        let managed = self.managed_nodes.values().map(|node| (&node.id, &node.labels));
        let unmanaged = self.unmanaged_nodes.iter().map(|node| (&node.id, &node.labels));
        let labels: BTreeMap<_, _> = managed.chain(unmanaged).collect();

        // During a rolling update, the old and the new pods of an app are in separate ReplicaSets.
        let mut replica_sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // Pod names end with an increasing number, so the reverse order puts the youngest pod first.
        for (name, pod) in self.pods.iter().rev() {
            if let Some(node) = &pod.node
                && let Some(node_labels) = labels.get(node)
                && !self.draining.contains_key(node)
                && self.apps.get(&pod.app).is_some_and(|app| app.owner_kind == Some("ReplicaSet"))
            {
                let replica = Replica {
                    pod: name.clone(),
                    spec: self.spec_of(pod),
                    node,
                    node_labels,
                    cost: Some(pod.deletion_cost),
                };
                replica_sets.entry((&pod.app, pod.old_spec.is_some())).or_default().push(replica);
            }
        }

        let mut budget = self.write_budget.clone();
        let writes = budget.take_writes(
            &Vec::from_iter(replica_sets.into_values()),
            &report.node_order(),
            self.policy.unneeded,
            now,
        );
        self.write_budget = budget;
        self.cost_writes += writes.len();
        for (name, cost) in writes {
            if let Some(pod) = self.pods.get_mut(&name) {
                pod.deletion_cost = cost;
            }
        }
    }
}
