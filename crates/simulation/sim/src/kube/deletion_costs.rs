//! Writes deletion costs as `workload-kubernetes` does.

use super::VirtualKube;
use ostler_model::Timestamp;
use ostler_model::kube::deletion_costs::Replica;
use ostler_planner::Report;
use std::collections::BTreeMap;

impl VirtualKube {
    pub(super) fn write_deletion_costs(&mut self, now: Timestamp, report: &Report) {
        if !self.policy.deletion_costs {
            self.pods.values_mut().for_each(|pod| pod.deletion_cost = 0);
            return;
        }
        if self.write_budget.wait(now).0 > 0 {
            return;
        }

        let members = self.members.values().map(|member| (&member.node, &member.labels));
        let labels: BTreeMap<_, _> =
            members.chain(self.foreign.iter().map(|node| (&node.id, &node.labels))).collect();
        let mut replica_sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
        // Names end with a rising number, so this puts the youngest first.
        for (name, pod) in self.pods.iter().rev() {
            if let Some(node) = &pod.node
                && let Some(node_labels) = labels.get(node)
                && !self.draining.contains_key(node)
                && self.apps.get(&pod.app).is_some_and(|app| app.owner == Some("ReplicaSet"))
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
            self.pods.entry(name).and_modify(|pod| pod.deletion_cost = cost);
        }
    }
}
