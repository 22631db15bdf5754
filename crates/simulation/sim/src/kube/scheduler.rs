//! The scheduling queue of the simulated Kubernetes cluster, with gang scheduling, preemption and injected faults.
//! Filtering and scoring nodes is left to [`Scheduler`].

use super::drains::DrainingNode;
use super::{PodState, SimKube};
use ostler_config::scenario::Scoring;
use ostler_kube_sim::{Profile, Scheduler};
use ostler_model::kube::{Cluster, KubeNode, Pod};
use ostler_model::{NodeId, Timestamp};
use ostler_scaling::kubernetes::scheduler::cluster::NodeIx;
use std::cmp::Reverse;
use std::sync::Arc;

impl SimKube {
    /// Runs one scheduling round: first DaemonSet pods, then the pending pods by priority and age.
    pub(super) fn schedule(&mut self, now: Timestamp) {
        self.bind_pods_with_node_name(now);
        let is_paused = self.scheduler_paused_until.is_some_and(|until| now < until);
        let has_all_daemon_pods =
            self.managed_nodes.values().all(|node| node.daemon_sets.len() == self.daemon_sets.len());
        if is_paused || (has_all_daemon_pods && self.pending_count() == 0) {
            return;
        }

        // kube-scheduler does not know about drains, and sees only their taints.
        let Some(mut cluster) = self.current_state(now).cluster.map(Arc::unwrap_or_clone) else { return };
        for node in &mut cluster.nodes {
            node.taints.extend(self.draining.get(&node.id).map(DrainingNode::taint));
            node.draining = false;
        }
        let profile =
            Profile { most_allocated: self.scoring == Scoring::MostAllocated, scores_all_nodes: true };
        // `closed` has the `PreferNoSchedule` taints that Ostler has set.
        let mut scheduler = Scheduler::new(&cluster, &self.policy, profile, &self.closed);
        self.place_daemon_pods(&cluster, &mut scheduler);

        let mut pending: Vec<&Pod> =
            cluster.pods.iter().filter(|pod| pod.node.is_none() && pod.ignore_reason.is_none()).collect();
        pending.sort_by_key(|pod| (Reverse(cluster.specs[pod.spec].priority), self.pods[&pod.name].number));
        for pod in pending {
            if cluster.specs[pod.spec].pod_group.is_some() && !self.is_gang_admitted(&mut scheduler, pod) {
                continue;
            }
            // An injected scheduling rule that Ostler cannot see: the app avoids nodes with this `kind` label.
            let avoided_kind =
                self.pods.get(&pod.name).and_then(|state| self.avoided_node_kinds.get(&state.app));
            let may_use = |node: &KubeNode| avoided_kind.is_none() || node.labels.get("kind") != avoided_kind;
            if let Some(node) = scheduler.place(pod, may_use) {
                self.bind(now, &pod.name, &cluster.nodes[node.0 as usize].id);
            } else if let Some(preemption) = scheduler.preemptions(pod).first() {
                for &victim in &preemption.victims {
                    self.force_delete_pod(&cluster.pods[victim].name);
                }
                // Start over with the freed capacity. The victims are not recreated yet, so they cannot take it back.
                return self.schedule(now);
            }
        }
    }

    /// Binds the pods that have a `nodeName`. They bypass the scheduler, and ignore taints.
    fn bind_pods_with_node_name(&mut self, now: Timestamp) {
        let mut bindings = Vec::new();
        for (app_name, app) in &self.apps {
            let Some(node) = &app.node_name else { continue };
            if self.has_managed_node(node) && !self.unreachable_nodes.contains_key(node) {
                let pending = self.pods_of(app_name).filter(|(_, pod)| pod.node.is_none());
                bindings.extend(pending.map(|(name, _)| (name.clone(), node.clone())));
            }
        }
        for (pod, node) in bindings {
            self.bind(now, &pod, &node);
        }
    }

    fn place_daemon_pods(&mut self, cluster: &Cluster, scheduler: &mut Scheduler<'_>) {
        // `cluster.nodes` starts with the managed nodes that are not deleted, in the same order.
        let listed =
            self.managed_nodes.values_mut().filter(|node| !self.deleted_nodes.contains_key(&node.id));
        for (node_index, node) in (0..).map(NodeIx).zip(listed) {
            for (index, daemon_set) in cluster.daemon_sets.iter().enumerate() {
                if !node.daemon_sets.contains(&index) && scheduler.place_daemon(daemon_set.spec, node_index) {
                    node.daemon_sets.push(index);
                    self.cached_view = None;
                }
            }
        }
    }

    /// Whether the pod's gang already has a scheduled pod, or all of its pods fit.
    fn is_gang_admitted(&self, scheduler: &mut Scheduler<'_>, pod: &Pod) -> bool {
        let gang = || self.pods.values().filter(|other| other.app == self.pods[&pod.name].app);
        gang().any(|other| other.node.is_some()) || scheduler.has_room_for_gang(pod.spec, gang().count())
    }

    /// Binds a pod to a node, and updates the statistics.
    fn bind(&mut self, now: Timestamp, pod: &str, node: &NodeId) {
        self.audit_binding(pod, node);
        let Some(app) = self.pods.get(pod).map(|pod| &pod.app) else { return };
        let is_crashing = |(_, other): (_, &PodState)| other.node.is_some() && other.available_at.is_none();
        let crashes = self.apps[app].has_crashing_replica && !self.pods_of(app).any(is_crashing);

        let Some(pod) = self.pods.get_mut(pod) else { return };
        pod.node = Some(node.clone());
        pod.available_at = if crashes { None } else { Some(now + self.apps[&pod.app].startup) };

        self.waits.push((pod.app.clone(), now.since(pod.created_at)));
        if let Some((machine, _)) = self.managed_nodes.iter().find(|(_, managed)| managed.id == *node) {
            self.used_machines.insert(machine.clone());
        }
        self.audit_pods_on(node);
        self.mark_changed();
    }
}
