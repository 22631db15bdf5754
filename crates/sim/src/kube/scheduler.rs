//! kube-scheduler: the queue, gangs and preemption. The filters are those of `packing`; [`scoring`](super::scoring) chooses.

use super::VirtualKube;
use super::scoring::Candidate;
use ostler_model::kube::{Cluster, KubeNode, Pod};
use ostler_model::{NodeId, Timestamp};
use ostler_packing::pods::ledger::{Ledger, NodeIx};
use std::cmp::Reverse;
use std::sync::Arc;

impl VirtualKube {
    /// One round: DaemonSet pods, then the others by priority and age.
    pub(super) fn schedule(&mut self, now: Timestamp) {
        let rests = self.scheduler_rests_until.is_some_and(|until| now < until);
        if rests || (self.waiting() == 0 && self.daemons.is_empty()) {
            return;
        }
        let Some(cluster) = self.look(now).cluster else { return };
        let mut ledger = Ledger::new(&cluster, &self.policy);
        self.place_daemons(&cluster, &mut ledger);
        let mut waiting: Vec<&Pod> =
            cluster.pods.iter().filter(|pod| pod.node.is_none() && pod.ignored.is_none()).collect();
        waiting.sort_by_key(|pod| {
            (Reverse(cluster.specs[pod.spec as usize].priority), self.pods[&pod.name].number)
        });
        for pod in waiting {
            if cluster.specs[pod.spec as usize].group.is_some() && !self.admits(&cluster, &mut ledger, pod) {
                continue;
            }
            let fits =
                |&(at, node): &(NodeIx, &KubeNode)| !self.is_refused(pod, node) && ledger.fits(pod.spec, at);
            let candidate = |(at, node)| Candidate {
                at,
                node,
                closed: self.closed.get(&node.id).copied().unwrap_or_default(),
            };
            let feasible: Vec<Candidate<'_>> = open(&cluster).filter(fits).map(candidate).collect();
            if let Some(best) = self.choose(&cluster, &ledger, pod, &feasible) {
                ledger.place(pod.spec, best.at);
                self.place(now, &pod.name, &best.node.id);
            } else if self.preempt(&cluster, &ledger, pod) {
                // The room is free from now on, and the waiting pod comes before those that had it.
                return self.schedule(now);
            }
        }
    }

    /// The members are the first nodes of the cluster, in their order.
    fn place_daemons(&mut self, cluster: &Cluster, ledger: &mut Ledger<'_>) {
        for (at, member) in (0..).map(NodeIx).zip(self.members.values_mut()) {
            for (n, daemon) in cluster.daemons.iter().enumerate() {
                let is_due = !member.daemons.contains(&n) && ledger.wants_daemon(daemon.spec, at);
                if is_due && ledger.fits(daemon.spec, at) {
                    ledger.place(daemon.spec, at);
                    member.daemons.push(n);
                    self.view = None;
                }
            }
        }
    }

    /// Has the pod's gang started, or is there room for all of it?
    fn admits(&self, cluster: &Cluster, ledger: &mut Ledger<'_>, pod: &Pod) -> bool {
        let members = || self.pods.values().filter(|one| one.app == self.pods[&pod.name].app);
        let (open, mark): (Vec<_>, _) = (open(cluster).map(|(node, _)| node).collect(), ledger.mark());
        let fits = members()
            .all(|_| open.iter().any(|&node| ledger.fits(pod.spec, node) && ledger.place(pod.spec, node)));
        ledger.back_to(mark);
        fits || members().any(|one| one.node.is_some())
    }

    fn place(&mut self, now: Timestamp, pod: &str, node: &NodeId) {
        let Some(pod) = self.pods.get_mut(pod) else { return };
        pod.node = Some(node.clone());
        pod.available_at = Some(now + self.apps[&pod.app].startup);
        self.waits.push((pod.app.clone(), now.since(pod.created_at)));
        let machine = self.members.iter().find(|(_, member)| member.node == *node).map(|(id, _)| id.clone());
        self.worked.extend(machine);
        self.touch();
    }

    /// Evicts pods of a lower priority where that makes room for one that waits, as few as will do. Their controllers make
    /// them anew. Returns whether any went.
    fn preempt(&mut self, cluster: &Cluster, ledger: &Ledger<'_>, pod: &Pod) -> bool {
        let (asked, priority) = (ledger.request(pod.spec), cluster.specs[pod.spec as usize].priority);
        if cluster.specs.iter().all(|spec| spec.priority >= priority) {
            return false;
        }
        let fits_otherwise = |node: &(usize, _)| ledger.static_fit(pod.spec, node.1);
        let victims = ledger.nodes().enumerate().filter(fits_otherwise).filter_map(|(n, node)| {
            let node_id = &cluster.nodes.get(n).filter(|node| node.ready && !node.draining)?.id;
            let mut free = ledger.free(node).to_vec();
            let is_lower = |other: &&Pod| cluster.specs[other.spec as usize].priority < priority;
            let here = cluster
                .pods
                .iter()
                .filter(|other| other.is_movable() && other.node.as_ref() == Some(node_id));
            let mut lower = here.filter(is_lower);
            let mut victims: Vec<Arc<str>> = Vec::new();
            while asked.iter().zip(&free).any(|(asked, free)| *asked > 0 && asked > free) {
                let victim = lower.next()?;
                free.iter_mut().zip(ledger.request(victim.spec)).for_each(|(free, more)| *free += more);
                victims.push(victim.name.clone());
            }
            Some(victims)
        });
        let fewest = victims.filter(|victims| !victims.is_empty()).min_by_key(Vec::len);
        fewest.iter().flatten().for_each(|name| self.delete(name));
        fewest.is_some()
    }

    fn is_refused(&self, pod: &Pod, node: &KubeNode) -> bool {
        let refused = self.pods.get(&pod.name).and_then(|state| self.refuses.get(&state.app));
        refused.is_some() && node.labels.get("kind") == refused
    }
}

fn open(cluster: &Cluster) -> impl Iterator<Item = (NodeIx, &KubeNode)> {
    (0..).map(NodeIx).zip(&cluster.nodes).filter(|(_, node)| node.ready && !node.draining)
}
