//! Drains nodes of the simulated Kubernetes cluster with Ostler's real drain logic. This file presents the cluster to
//! `ostler_drain`, and carries out the steps that its [`Evictor`] returns.
//!
//! A *surge* moves the pod of a single-replica Deployment by a rolling update, so that its replacement starts first.

use super::evictions::DrainAudit;
use super::{PodState, SimKube};
use ostler_drain::{
    ApiResponse, App, Drain, DrainAnnotations, DrainPod, Evictor, PermittedDrains, Replica, Step,
    drain_statuses,
};
use ostler_model::kube::{DRAIN_TAINT, DisruptionBudget, Taint, TaintEffect};
use ostler_model::{NodeId, NodeStatus, RemovalCause, SpecIx, Timestamp, WorkloadState};
use ostler_workload::{DrainCause, DrainRequest, DrainResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The in-memory drain state of the Ostler process. A crash resets it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Drainer {
    /// The drains that Ostler's engine, which decides on all removals, currently allows to continue.
    pub(crate) permits: PermittedDrains,
    /// Until when the Ostler process is frozen, as by `SIGSTOP`.
    pub(crate) suspended_until: Timestamp,
    evictor: Evictor,
    /// When each draining node was first observed to be empty.
    empty_since: BTreeMap<NodeId, Timestamp>,
}

/// A node that has Ostler's drain taint.
#[derive(Debug, Clone)]
pub(crate) struct DrainingNode {
    annotations: DrainAnnotations,
    /// The category of the drain, as the drain request gives it. It determines the value of the taint, and through its
    /// `motive()` which pods may be disrupted.
    pub(super) cause: DrainCause,
    /// The planner's more detailed cause, from which `cause` was derived. Only statistics and checks use it.
    pub(crate) removal_cause: RemovalCause,
    /// What has happened to the node's pods, for the simulator's invariant checks.
    pub(crate) audit: DrainAudit,
}

impl DrainingNode {
    /// The drain annotations, or `None` until their `started_at`, which is one settle delay after the node was tainted.
    pub(super) fn active_annotations(&self, now: Timestamp) -> Option<&DrainAnnotations> {
        (self.annotations.started_at? <= now).then_some(&self.annotations)
    }

    pub(super) fn taint(&self) -> Taint {
        Taint {
            key: DRAIN_TAINT.into(),
            value: self.cause.taint_value().into(),
            effect: TaintEffect::NoSchedule,
        }
    }
}

impl SimKube {
    /// Sets the drain taint without the annotations, like a drain that was abandoned right after its first write.
    pub fn add_drain_taint(&mut self, node: NodeId) {
        // Without a start time the drain never becomes active, so the two causes are placeholders.
        let drain = DrainingNode {
            annotations: DrainAnnotations::default(),
            cause: DrainCause::Preemption,
            removal_cause: RemovalCause::Requested,
            audit: DrainAudit::default(),
        };
        self.draining.insert(node, drain);
    }

    /// Taints a node for a drain, unless one of its pods or an injected fault rejects the drain. A repeated request
    /// only updates the deadline.
    pub(super) fn begin_drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        removal_cause: RemovalCause,
    ) -> DrainResponse {
        if let Some(drain) =
            self.draining.get_mut(node).filter(|drain| drain.annotations.started_at.is_some())
        {
            drain.annotations.deadline = request.deadline.unwrap_or(drain.annotations.deadline);
            return DrainResponse::Accepted;
        }

        // The daemon checks the pods only after the `settle` delay, because until then kube-scheduler may not have seen
        // the taint, and may still bind pods to the node. The simulated scheduler sees it at once, so the pods are
        // checked right away.
        let cause = request.cause;
        let pods = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(node));
        for pod in pods.map(|(name, pod)| self.drain_pod(now, name, pod)) {
            if let Some(why) =
                self.drain_settings.reason_not_to_drain(&pod, cause.motive(), cause.must_be_empty(), now)
            {
                return DrainResponse::Rejected(why);
            }
        }
        // An injected fault, which imitates a pod that arrives just before the taint.
        if self.reject_drains > 0 {
            self.reject_drains -= 1;
            return DrainResponse::Rejected("a pod was placed on it".to_owned());
        }

        let starts_at = now + self.drain_settings.settle_for(cause.motive());
        let annotations = request.annotations(self.drain_settings.timeout, starts_at);
        let drain = DrainingNode { annotations, cause, removal_cause, audit: DrainAudit::default() };
        self.draining.insert(node.clone(), drain);
        // Also add `PreferNoSchedule` taints, which keep away most pods that tolerate the drain taint. `closed` holds
        // the soft taints of each node.
        self.closed.insert(node.clone(), self.drain_settings.soft_taints());
        self.audit_pods_on(node);
        DrainResponse::Accepted
    }

    /// Removes the taints and annotations of a drain from the node.
    pub(super) fn end_drain(&mut self, node: &NodeId) {
        if self.draining.remove(node).is_some() {
            self.closed.remove(node);
        }
        self.mark_changed();
    }

    /// Runs the evictor until it evicts no more pods. The daemon runs it ten times per second, so steps that follow
    /// each other directly all fit into one step of the simulation. Does nothing while no drain is permitted, Ostler is
    /// frozen, or the API server is unreachable.
    pub(super) fn run_evictor(&mut self, now: Timestamp) {
        if self.drainer.permits.nodes.is_empty()
            || now < self.drainer.suspended_until
            || self.check_reachable(now).is_err()
        {
            return;
        }

        let mut evictor = std::mem::take(&mut self.drainer.evictor);
        loop {
            let view = DrainView { cluster: self, now };
            let is_cache_fresh = true;
            let steps = evictor.step(
                &self.drain_settings,
                self.active_drains(now),
                &view,
                &self.drainer.permits,
                is_cache_fresh,
                now,
            );
            for step in &steps {
                let response = self.apply_drain_step(now, step);
                evictor.record_response(step, response, now);
            }
            if !steps.iter().any(|step| matches!(step, Step::Evict { .. })) {
                break;
            }
        }
        self.drainer.evictor = evictor;
    }

    /// Applies a step of the evictor, and returns the API server's response.
    fn apply_drain_step(&mut self, now: Timestamp, step: &Step) -> ApiResponse {
        if now < self.writes_denied_until {
            return ApiResponse::Refused {
                message: "an admission rule denies this".to_owned(),
                retry_after: None,
            };
        }

        match step {
            Step::Evict { node, pod } => return self.evict(now, &pod.pod.name, node),
            Step::RequestMove { node, pod } => self.begin_surge(&pod.pod.name, node),
            Step::Annotate { node, annotations } => {
                if let Some(drain) = self.draining.get_mut(node) {
                    drain.annotations = annotations.clone();
                }
            }
            Step::Cancel { node, reason } => {
                self.failed_drains.push(reason.clone());
                self.end_drain(node);
            }
        }
        ApiResponse::Accepted
    }

    /// Sets the status `Drained` on each node whose machine may now be terminated. Volumes detach at once in the
    /// simulation, so they never delay that.
    pub(super) fn mark_drained_nodes(&mut self, now: Timestamp, state: &mut WorkloadState) {
        let drains = self.active_drains(now);
        let mut emptied =
            drain_statuses(&drains, &DrainView { cluster: self, now }, &self.drain_settings, now);
        emptied.retain(|status| status.is_empty());
        self.drainer.empty_since.retain(|id, _| emptied.iter().any(|status| status.drain.node == *id));

        for status in emptied {
            let id = &status.drain.node;
            let empty_since = *self.drainer.empty_since.entry(id.clone()).or_insert(now);
            let has_volumes = false;
            if self.drain_settings.termination_delays.terminate_at(&status, has_volumes, empty_since) <= now
                && let Some(node) = Arc::make_mut(&mut state.nodes).iter_mut().find(|node| node.id == *id)
            {
                node.status = NodeStatus::Drained;
                self.audit_drained_node(now, id);
            }
        }
    }

    /// The drains that have started, each with the pods on its node.
    fn active_drains(&self, now: Timestamp) -> Vec<Drain> {
        let mut drains = BTreeMap::new();
        for (node, draining) in &self.draining {
            let Some(annotations) = draining.active_annotations(now).cloned() else { continue };
            let drain = Drain {
                node: node.clone(),
                annotations,
                is_unreachable: self.unreachable_nodes.contains_key(node),
                is_protected: self.do_not_disrupt_nodes.contains(node),
                pods: Vec::new(),
                unreadable_pod: None,
            };
            drains.insert(node, drain);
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

    /// Converts a pod into the form that `ostler_drain` takes.
    fn drain_pod(&self, now: Timestamp, name: &Arc<str>, state: &PodState) -> DrainPod {
        let spec = Arc::new(self.spec_of(state).clone());
        let mut pod = self.observe_pod(name, state, SpecIx::default());
        // A surge preserves availability, so a pod that is not available needs none.
        if !state.is_available(now) {
            pod.eviction.surge = None;
        }
        DrainPod {
            pod,
            app: Some((spec.namespace.clone(), state.app.clone())),
            spec,
            is_ready: state.is_available(now),
            deletion_timestamp: self.terminating.get(name).map(|terminating| terminating.until),
            wants_daemon_eviction: false,
        }
    }
}

/// The cluster at one point in time, as `ostler_drain` queries it.
struct DrainView<'c> {
    cluster: &'c SimKube,
    now: Timestamp,
}

impl ostler_drain::ClusterView for DrainView<'_> {
    fn replicas(&self, apps: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>> {
        let Self { cluster, now } = *self;
        let replica = |(name, pod): (&Arc<str>, &PodState)| Replica {
            uid: name.clone(),
            node: pod.node.clone(),
            is_ready: pod.is_available(now) && !cluster.terminating.contains_key(name),
            created_at: pod.created_at,
        };
        let mut replicas = BTreeMap::new();
        for &app in apps {
            // Simulated apps have unique names across namespaces.
            let (_namespace, name) = app;
            let mut pods: Vec<_> = cluster.pods_of(name).collect();
            if cluster.apps.get(name).is_some_and(|app| app.is_stateful_set()) {
                let terminating =
                    cluster.terminating.iter().map(|(name, terminating)| (name, &terminating.pod));
                pods.extend(terminating.filter(|(_, pod)| pod.app == *name));
            }
            replicas.insert(app.clone(), pods.into_iter().map(replica).collect());
        }
        replicas
    }

    /// All PodDisruptionBudgets, each with the disruptions that it currently allows.
    fn budgets(&self) -> Vec<DisruptionBudget> {
        self.cluster.budgets(self.now)
    }
}
