//! The scheduler's queue, with its gangs and its faults. [`Scheduler`] chooses the nodes.

use super::VirtualKube;
use super::drains::Tainted;
use ostler_config::scenario::Scoring;
use ostler_kube_sim::{Profile, Scheduler};
use ostler_model::kube::{Cluster, KubeNode, Pod};
use ostler_model::{NodeId, Timestamp};
use ostler_scaling::kubernetes::scheduler::ledger::NodeIx;
use std::cmp::Reverse;
use std::sync::Arc;

impl VirtualKube {
    /// One round: DaemonSet pods, then the others by priority and age.
    pub(super) fn schedule(&mut self, now: Timestamp) {
        self.bind_by_name(now);
        let rests = self.scheduler_rests_until.is_some_and(|until| now < until);
        let has_all_daemons = self.members.values().all(|member| member.daemons.len() == self.daemons.len());
        if rests || (has_all_daemons && self.waiting() == 0) {
            return;
        }
        let Some(mut cluster) = self.look(now).cluster.map(Arc::unwrap_or_clone) else { return };
        // The scheduler knows nothing of drains, and sees only their taints.
        for node in &mut cluster.nodes {
            node.taints.extend(self.draining.get(&node.id).map(Tainted::taint));
            node.draining = false;
        }
        let profile =
            Profile { most_allocated: self.scoring == Scoring::MostAllocated, scores_all_nodes: true };
        let mut scheduler = Scheduler::new(&cluster, &self.policy, profile, &self.closed);
        self.place_daemons(&cluster, &mut scheduler);
        let mut waiting: Vec<&Pod> =
            cluster.pods.iter().filter(|pod| pod.node.is_none() && pod.ignored.is_none()).collect();
        waiting.sort_by_key(|pod| (Reverse(cluster.specs[pod.spec].priority), self.pods[&pod.name].number));
        for pod in waiting {
            if cluster.specs[pod.spec].group.is_some() && !self.admits(&mut scheduler, pod) {
                continue;
            }
            let refused = self.pods.get(&pod.name).and_then(|state| self.refuses.get(&state.app));
            let may_use = |node: &KubeNode| refused.is_none() || node.labels.get("kind") != refused;
            if let Some(node) = scheduler.place(pod, may_use) {
                self.place(now, &pod.name, &cluster.nodes[node.0 as usize].id);
            } else if let Some(preemption) = scheduler.preemptions(pod).first() {
                preemption.victims.iter().for_each(|&victim| self.delete(&cluster.pods[victim].name));
                // The room is free from now on, and the waiting pod comes before those that had it.
                return self.schedule(now);
            }
        }
    }

    /// A pod with a `nodeName` needs no scheduler, and minds no taint.
    fn bind_by_name(&mut self, now: Timestamp) {
        let mut bound = Vec::new();
        for (app, node) in self.apps.iter().filter_map(|(name, app)| Some((name, app.node_name.as_ref()?))) {
            if self.members.values().any(|member| member.node == *node) && !self.lost.contains_key(node) {
                let pending = self.pods_of(app).filter(|(_, pod)| pod.node.is_none());
                bound.extend(pending.map(|(name, _)| (name.clone(), node.clone())));
            }
        }
        for (pod, node) in bound {
            self.place(now, &pod, &node);
        }
    }

    /// The members that are listed are the first nodes of the cluster, in their order.
    fn place_daemons(&mut self, cluster: &Cluster, scheduler: &mut Scheduler<'_>) {
        let listed = self.members.values_mut().filter(|member| !self.deleted.contains_key(&member.node));
        for (at, member) in (0..).map(NodeIx).zip(listed) {
            for (n, daemon) in cluster.daemons.iter().enumerate() {
                if !member.daemons.contains(&n) && scheduler.place_daemon(daemon.spec, at) {
                    member.daemons.push(n);
                    self.view = None;
                }
            }
        }
    }

    /// Has the pod's gang started, or is there room for all of it?
    fn admits(&self, scheduler: &mut Scheduler<'_>, pod: &Pod) -> bool {
        let members = || self.pods.values().filter(|one| one.app == self.pods[&pod.name].app);
        members().any(|one| one.node.is_some()) || scheduler.has_room_for_gang(pod.spec, members().count())
    }

    fn place(&mut self, now: Timestamp, pod: &str, node: &NodeId) {
        let Some(pod) = self.pods.get_mut(pod) else { return };
        pod.node = Some(node.clone());
        pod.available_at = Some(now + self.apps[&pod.app].startup);
        self.waits.push((pod.app.clone(), now.since(pod.created_at)));
        let machine = self.members.iter().find(|(_, member)| member.node == *node).map(|(id, _)| id.clone());
        self.worked.extend(machine);
        self.note_pods_of(node);
        self.touch();
    }
}
