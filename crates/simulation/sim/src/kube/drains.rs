//! Shows the cluster to the product's own drain, and carries out the steps that it decides.

use super::evictions::Books;
use super::{PodState, VirtualKube};
use ostler_drain::{Answer, App, Drain, DrainPod, Evictor, Marks, Permits, Replica, Step, survey};
use ostler_model::kube::{Budget, DRAIN_TAINT, Taint, TaintEffect};
use ostler_model::{EndCause, NodeId, NodeStatus, SpecIx, Timestamp, WorkloadState};
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The part of Ostler's process that drains nodes. It is lost in a crash.
#[derive(Debug, Clone, Default)]
pub(crate) struct Drainer {
    pub(crate) permits: Permits,
    pub(crate) suspended_until: Timestamp,
    evictor: Evictor,
    empty_since: BTreeMap<NodeId, Timestamp>,
}

/// A node with the taint of a drain.
#[derive(Debug, Clone)]
pub(crate) struct Tainted {
    /// The node shows them from the time at which they say that the drain began.
    marks: Marks,
    pub(super) cause: DrainCause,
    /// Why Ostler removes it, whatever it has made of that.
    pub(crate) reason: EndCause,
    pub(crate) books: Books,
}

impl Tainted {
    pub(super) fn marks(&self, now: Timestamp) -> Option<&Marks> {
        (self.marks.began? <= now).then_some(&self.marks)
    }

    pub(super) fn taint(&self) -> Taint {
        Taint {
            key: DRAIN_TAINT.into(),
            value: self.cause.taint_value().into(),
            effect: TaintEffect::NoSchedule,
        }
    }
}

impl VirtualKube {
    /// Taints a node for a drain with which nobody goes on.
    pub fn mark(&mut self, node: NodeId) {
        let (cause, reason) = (DrainCause::Preemption, EndCause::Asked);
        self.draining
            .insert(node, Tainted { marks: Marks::default(), cause, reason, books: Books::default() });
    }

    /// This scheduler sees a taint at once, so the pods are checked before the time to settle and not after it.
    pub(super) fn begin_drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        reason: EndCause,
    ) -> DrainAnswer {
        if let Some(drain) = self.draining.get_mut(node).filter(|drain| drain.marks.began.is_some()) {
            drain.marks.until = request.deadline.unwrap_or(drain.marks.until);
            return DrainAnswer::Accepted;
        }

        let cause = request.cause;
        let pods = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(node));
        for pod in pods.map(|(name, pod)| self.drain_pod(now, name, pod)) {
            if let Some(why) = self.drain.objection(&pod, cause.motive(), cause.must_be_empty(), now) {
                return DrainAnswer::Rejected(why);
            }
        }
        if self.reject_drains > 0 {
            self.reject_drains -= 1;
            return DrainAnswer::Rejected("a pod was placed on it".to_owned());
        }

        let marks = request.marks(self.drain.timeout, now + self.drain.settle_for(cause.motive()));
        self.draining.insert(node.clone(), Tainted { marks, cause, reason, books: Books::default() });
        self.closed.insert(node.clone(), self.drain.soft_taints());
        self.note_pods_of(node);
        DrainAnswer::Accepted
    }

    pub(super) fn end_drain(&mut self, node: &NodeId) {
        if self.draining.remove(node).is_some() {
            self.closed.remove(node);
        }
        self.touch();
    }

    /// The daemon takes ten steps in a second, so all that can follow each other are taken at once.
    pub(super) fn run_evictor(&mut self, now: Timestamp) {
        if self.ostler.permits.is_empty() || now < self.ostler.suspended_until || self.answers(now).is_err() {
            return;
        }

        let mut evictor = std::mem::take(&mut self.ostler.evictor);
        loop {
            let steps =
                evictor.step(&self.drain, self.drains(now), &At(self, now), &self.ostler.permits, true, now);
            for step in &steps {
                let answer = self.carry_out(now, step);
                evictor.note(step, answer, now);
            }
            if !steps.iter().any(|step| matches!(step, Step::Evict { .. })) {
                break;
            }
        }
        self.ostler.evictor = evictor;
    }

    fn carry_out(&mut self, now: Timestamp, step: &Step) -> Answer {
        if now < self.denies_until {
            return Answer::Refused { why: "an admission rule denies this".to_owned(), retry_after: None };
        }

        match step {
            Step::Evict { node, pod } => return self.evict(now, &pod.pod.name, node),
            Step::AskToLeave { node, pod } => self.surge(&pod.pod.name, node),
            Step::Mark { node, marks } => {
                _ = self.draining.entry(node.clone()).and_modify(|drain| drain.marks = marks.clone())
            }
            Step::Cancel { node, why } => {
                self.failed_drains.push(why.clone());
                self.end_drain(node);
            }
        }
        Answer::Accepted
    }

    /// Gives the nodes whose machines may be terminated the status for that. Volumes are detached at once here.
    pub(super) fn show_drained(&mut self, now: Timestamp, state: &mut WorkloadState) {
        let drains = self.drains(now);
        let mut emptied = survey(&drains, &At(self, now), &self.drain, now);
        emptied.retain(|node| node.is_empty());
        self.ostler.empty_since.retain(|id, _| emptied.iter().any(|node| node.drain.node == *id));

        for node in emptied {
            let id = &node.drain.node;
            let since = *self.ostler.empty_since.entry(id.clone()).or_insert(now);
            if self.drain.farewell.ends_at(&node, false, since) <= now
                && let Some(shown) = Arc::make_mut(&mut state.nodes).iter_mut().find(|shown| shown.id == *id)
            {
                shown.status = NodeStatus::Drained;
                self.judge_drained(now, id);
            }
        }
    }

    fn drains(&self, now: Timestamp) -> Vec<Drain> {
        let mut drains = BTreeMap::new();
        for (node, tainted) in &self.draining {
            let Some(marks) = tainted.marks(now).cloned() else { continue };
            let (is_silent, is_held) = (self.lost.contains_key(node), self.annotated.contains(node));
            drains.insert(
                node,
                Drain { node: node.clone(), marks, is_silent, is_held, pods: Vec::new(), unreadable: None },
            );
        }
        if drains.is_empty() {
            return Vec::new();
        }

        for (name, pod) in self.listed_pods() {
            if let Some(drain) = pod.node.as_ref().and_then(|node| drains.get_mut(node)) {
                drain.pods.push(self.drain_pod(now, name, pod));
            }
        }
        drains.into_values().collect()
    }

    fn drain_pod(&self, now: Timestamp, name: &Arc<str>, state: &PodState) -> DrainPod {
        let spec = Arc::new(self.spec_of(state).clone());
        let mut pod = self.pod(name, state, SpecIx::default());
        pod.eviction.surge.take_if(|_| !state.is_available(now));
        DrainPod {
            pod,
            app: Some((spec.namespace.clone(), state.app.clone())),
            spec,
            is_ready: state.is_available(now),
            gone_by: self.terminating.get(name).map(|one| one.until),
            evict_daemon: false,
        }
    }
}

/// The cluster at one moment.
struct At<'c>(&'c VirtualKube, Timestamp);

impl ostler_drain::Cluster for At<'_> {
    fn replicas(&self, apps: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>> {
        let Self(cluster, now) = *self;
        let replica = |(name, pod): (&Arc<str>, &PodState)| Replica {
            uid: name.clone(),
            node: pod.node.clone(),
            is_ready: pod.is_available(now),
            created_at: pod.created_at,
        };
        apps.iter().map(|&app| (app.clone(), cluster.pods_of(&app.1).map(replica).collect())).collect()
    }

    fn budgets(&self) -> Vec<Budget> {
        self.0.budgets(self.1)
    }
}
