//! A simulated Kubernetes cluster: controllers that recreate pods, a scheduler that places them as kube-scheduler
//! does, nodes that boot, and an API server that evicts pods.
//!
//! This file holds the cluster's state and its [`Cluster`] implementation. Each submodule models one component.
//!
//! An [`Offering`] is one kind of machine that Ostler can launch. A *surge* moves the pod of a single-replica
//! Deployment by a rolling update, so that the replacement starts first.

mod app;
mod app_audit;
pub(crate) mod apply;
mod deletion_costs;
mod drains;
mod evictions;
mod faults;
mod nodes;
mod observe;
mod partition;
mod recorded;
mod scheduler;
mod servable;
mod spending;
mod surge;
mod terminating;

pub use app::{App, PodState};
pub use spending::Spending;

use crate::cluster::{Cluster, LostWork, Progress, RequestStats, running_ids, utilization_permille};
use app_audit::AppAudit;
use drains::{Drainer, DrainingNode};
use nodes::ManagedNode;
use ostler_config::KubernetesConfig;
use ostler_config::scenario::{DeleteNodes, Event, MachineBehaviour, NotReady, OddNodes, Scoring, Silence};
use ostler_drain::{Settings, TerminationDelays};
use ostler_engine::WorkloadSetup;
use ostler_kube_sim::ClosedNodes;
use ostler_model::kube::{DisruptionBudget, KubeNode, KubePolicy, PODS, PodSpec};
use ostler_model::{
    CloudId, CloudInstance, Failure, FailureClass, Labels, Millis, NodeId, Offering, OfferingId, Price,
    RemovalCause, Resources, Timestamp, WorkloadState,
};
use ostler_planner::Report;
use ostler_scaling::kubernetes;
use ostler_workload::{DrainRequest, DrainResponse, WorkloadError};
use ostler_workload_kubernetes::map::{Key, manifests::Manifests};
use partition::Partition;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use terminating::TerminatingPod;

/// The objects of a Kubernetes cluster, the faults that a scenario has injected, and statistics for the score.
#[derive(Debug, Clone, Default)]
pub struct SimKube {
    /// Deployments, StatefulSets, Jobs and the like, by name.
    pub apps: BTreeMap<Arc<str>, App>,
    /// The pods of `apps` that are not terminating, by name.
    pub pods: BTreeMap<Arc<str>, PodState>,
    /// The pod template of each DaemonSet.
    pub daemon_sets: Vec<PodSpec>,
    /// Spare capacity that objects in the cluster request, each as a pod spec and a number of pods.
    pub headroom: Vec<(PodSpec, u32)>,
    /// Nodes that Ostler does not manage.
    pub unmanaged_nodes: Vec<KubeNode>,
    /// Nodes whose kubelet cannot reach the API server, and since when.
    pub unreachable_nodes: BTreeMap<NodeId, Timestamp>,
    /// For each app, a value of the node label `kind` that the scheduler avoids. This models a scheduling rule that
    /// Ostler cannot see.
    pub avoided_node_kinds: BTreeMap<Arc<str>, Arc<str>>,
    /// The scheduler places no pods before this time.
    pub scheduler_paused_until: Option<Timestamp>,
    /// An additional condition for each node, as `TYPE=STATUS`.
    pub conditions: BTreeMap<NodeId, Arc<str>>,
    /// The number of pods moved so far, by eviction or by a surge.
    pub evictions: usize,
    /// The moved pods by the cause of their node's removal.
    pub evictions_by_cause: BTreeMap<String, u64>,
    /// How often the deletion cost of a pod was written.
    pub cost_writes: usize,
    /// The nodes for which a replacement has been launched.
    nodes_with_replacement: BTreeSet<NodeId>,
    /// The `PreferNoSchedule` taints with which Ostler keeps new pods away from nodes, including nodes that have not
    /// joined yet. Ostler calls such a node *closed*.
    pub closed: ClosedNodes,
    /// How often the taints in `closed` changed for a node. Each change is a write to the API server.
    pub taint_changes: usize,
    /// For each app, the lowest number of available pods since all of its replicas were first available.
    pub lowest_available: BTreeMap<Arc<str>, usize>,
    /// The app and the pending time of each scheduled pod, in the order of scheduling.
    pub waits: Vec<(Arc<str>, Millis)>,
    /// The pending times of the pods that were deleted before they were scheduled.
    pub(crate) abandoned_waits: Vec<Millis>,
    /// PodDisruptionBudgets that may cover several apps. `allowed` is the value while all covered pods are available.
    pub(crate) shared_budgets: BTreeMap<String, DisruptionBudget>,
    /// The labels of each namespace.
    pub(crate) namespaces: BTreeMap<Arc<str>, Labels>,
    /// The labels of new nodes, for offerings whose nodes have more labels than the offering declares.
    pub(crate) known_labels: BTreeMap<OfferingId, Labels>,
    /// Whether to skip the availability, cost and utilization statistics, which are slow to compute.
    pub(crate) skips_statistics: bool,
    /// All manifests that `apply` events have applied.
    manifests: Manifests,
    pub(crate) device_classes: ostler_model::kube::DeviceClasses,
    /// The index in `daemon_sets` of each DaemonSet from `manifests`.
    daemon_set_indexes: BTreeMap<Key, usize>,
    /// The pods in their termination grace period, by name.
    terminating: BTreeMap<Arc<str>, TerminatingPod>,
    /// The pods whose replacement has been started by a rolling update.
    surging: BTreeSet<Arc<str>>,
    /// The rate limit for writes of deletion costs.
    write_budget: ostler_model::kube::deletion_costs::WriteBudget,
    /// The nodes that have Ostler's drain taint.
    pub(crate) draining: BTreeMap<NodeId, DrainingNode>,
    drain_settings: Settings,
    pub(crate) drainer: Drainer,
    /// Why drains were cancelled, oldest first.
    pub failed_drains: Vec<String>,
    /// The nodes that have the annotation `ostler.dev/do-not-disrupt`.
    pub do_not_disrupt_nodes: BTreeSet<NodeId>,
    managed_nodes: BTreeMap<CloudId, ManagedNode>,
    offerings: BTreeMap<OfferingId, (Offering, MachineBehaviour)>,
    /// The cheapest offering of each size, from which `floor` is computed. The others could not lower it.
    cheapest_per_size: Vec<Offering>,
    policy: KubePolicy,
    /// When each unreachable node reconnects.
    reconnects_at: BTreeMap<NodeId, Timestamp>,
    /// The unreachable nodes whose Node object was deleted, and when.
    deleted_nodes: BTreeMap<NodeId, Timestamp>,
    /// What Ostler can be expected to know about network partitions.
    partition: Partition,
    /// Until when Ostler cannot reach the API server.
    unreachable_until: Timestamp,
    /// How many of the next nodes never become ready.
    never_ready: u32,
    /// How many of the next drains are rejected.
    reject_drains: u32,
    /// Faults that give new nodes other resources or taints than their offering declares.
    odd_nodes: Vec<OddNodes>,
    /// Until when the API server denies Ostler's writes.
    writes_denied_until: Timestamp,
    /// Ostler's writes that the API server has denied, by node.
    pub(crate) denied_writes: BTreeMap<NodeId, faults::DeniedWrites>,
    lost_work: Vec<LostWork>,
    /// What apps have noticed of Ostler's drains. `None` unless the simulation checks that.
    pub(crate) app_audit: Option<AppAudit>,
    /// The machines that have ever had a pod of an app.
    used_machines: BTreeSet<CloudId>,
    /// The number of pods ever created, from which pod names are made.
    pods_created: usize,
    /// How the scheduler scores the nodes on which a pod fits.
    scoring: Scoring,
    /// The result of [`Self::pods_and_specs`], cached until something changes. Most steps change nothing.
    cached_view: Option<ostler_model::kube::Cluster>,
    /// Controllers and the scheduler have nothing to do before this time, unless something changes. Zero makes them run
    /// at the next step, and `u64::MAX` means that nothing is due.
    next_reconcile_at: Timestamp,
    /// A lower bound on the hourly price. See [`Self::floor`].
    floor: Price,
    /// The hourly price of the ready nodes by category, in millionths.
    spending: Spending<u64>,
    /// The requested capacity of the managed nodes, in thousandths of a machine.
    in_use: u64,
}

impl Cluster for SimKube {
    /// Applies the policy, and adds or updates the offerings. Removed offerings stay known for their remaining nodes.
    fn configure(&mut self, setup: &WorkloadSetup, behaviours: &BTreeMap<OfferingId, MachineBehaviour>) {
        self.policy = setup.policy.kubernetes().cloned().unwrap_or_default();
        self.drain_settings = Settings::from_policy(
            &setup.policy,
            self.drain_settings.settle,
            self.drain_settings.termination_delays,
        );
        for offering in &setup.offerings {
            let behaviour = behaviours.get(&offering.id).cloned().unwrap_or_default();
            self.offerings.insert(offering.id.clone(), (offering.clone(), behaviour));
        }

        let mut by_price: Vec<&Offering> = self.offerings.values().map(|(offering, _)| offering).collect();
        by_price.sort_by_key(|offering| offering.price);
        let mut sizes = BTreeSet::new();
        self.cheapest_per_size.clear();
        for offering in by_price {
            if sizes.insert(&offering.resources) {
                self.cheapest_per_size.push(offering.clone());
            }
        }
        self.mark_changed();
    }

    /// Matches the nodes to the running machines, and continues terminations and drains. Then runs the controllers and
    /// the scheduler, unless they have nothing to do.
    fn advance(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) {
        self.audit_drains(now);
        self.update_unreachable_nodes(now);
        if !running_ids(machines).eq(self.managed_nodes.keys()) {
            self.remove_lost_nodes(now, machines, terminated);
            self.add_new_nodes(now, machines);
            self.mark_changed();
        }
        // The daemon's evictor would have run since the last step, and so would have seen the pods that stop now.
        if self.has_pod_that_stops(now) {
            self.run_evictor(now);
        }
        self.remove_stopped_pods(now);
        self.run_evictor(now);
        if now < self.next_reconcile_at && self.unreachable_nodes.is_empty() {
            return;
        }

        // Any change below resets `next_reconcile_at`, so that the next step runs the controllers again.
        self.next_reconcile_at = Timestamp(u64::MAX);
        self.undo_surges();
        self.reconcile(now);
        self.schedule(now);
        self.audit_stateful_successors(now);
        if !self.skips_statistics {
            self.record_availability(now);
            self.update_cost_statistics(now);
        }
        self.next_reconcile_at = self.next_reconcile_at.min(self.next_change(now));
    }

    /// Returns the cluster as Ostler sees it. Also records what Ostler has thereby learned about partitions and drained
    /// nodes, for the invariant checks.
    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        if now < self.unreachable_until {
            return Err(Failure::new(FailureClass::Transient, "the API server does not answer"));
        }
        if self.cached_view.is_none() {
            self.cached_view = Some(self.pods_and_specs());
        }
        self.record_observation(now);
        let mut state = self.current_state(now);
        self.mark_drained_nodes(now, &mut state);
        Ok(state)
    }

    fn drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        cause: RemovalCause,
    ) -> Result<DrainResponse, WorkloadError> {
        self.check_reachable(now)?;
        // A node that does not exist has nothing to drain.
        if !self.has_managed_node(node) || self.deleted_nodes.contains_key(node) {
            return Ok(DrainResponse::Accepted);
        }
        self.admit_write(now, node)?;
        Ok(self.begin_drain(now, node, request, cause))
    }

    fn undrain(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        self.check_reachable(now)?;
        if self.draining.contains_key(node) {
            self.admit_write(now, node)?;
        }
        self.end_drain(node);
        Ok(())
    }

    /// Applies a change of demand or injects a fault. Returns when the fault ends, or `now` if it has no duration.
    fn apply_event(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        self.mark_changed();
        match event {
            Event::Pods(pods) => self.apply_pods_event(pods),
            Event::Apply(apply) => self.apply(&apply.manifests),
            Event::DaemonSet(set) => self.daemon_sets.push(app::daemon_set_spec(set)),
            // The API server does not respond to Ostler.
            Event::Silence(Silence { lasts, .. }) => {
                self.unreachable_until = self.unreachable_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::NotReady(NotReady { percent, lasts, .. }) => {
                self.disconnect_nodes(now, *percent, *lasts);
                return now + *lasts;
            }
            Event::DeleteNodes(DeleteNodes { percent, lasts, .. }) => {
                self.delete_nodes(now, *percent, *lasts);
                return now + *lasts;
            }
            Event::OddNodes(fault) => self.inject_node_fault(fault),
            Event::DenyWrites(fault) => {
                self.writes_denied_until = self.writes_denied_until.max(now + fault.lasts);
                return now + fault.lasts;
            }
            Event::NeverJoin(fault) => self.never_ready += fault.count,
            Event::RejectDrains(fault) => self.reject_drains += fault.count,
            _ => {}
        }
        now
    }

    fn clear_faults(&mut self, now: Timestamp) {
        self.unreachable_until = now;
        self.writes_denied_until = now;
        self.odd_nodes.clear();
        self.never_ready = 0;
        self.reject_drains = 0;
        self.unreachable_nodes.clear();
        self.deleted_nodes.clear();
        self.reconnects_at.clear();
        self.mark_changed();
    }

    /// Deletes all apps and their pods at once. Pods that are already terminating remain.
    fn clear_demand(&mut self) {
        self.apps.clear();
        self.pods.clear();
        self.mark_changed();
    }

    fn lost_work(&self) -> &[LostWork] {
        &self.lost_work
    }

    fn has_worked(&self, machine: &CloudId) -> bool {
        self.used_machines.contains(machine)
    }

    fn servable_requests(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        self.servable_pods(now, has_room)
    }

    /// Whether the demand has been withdrawn, and a pod is still within its grace period. No other pod finishes by
    /// itself.
    fn is_busy(&self) -> bool {
        self.apps.is_empty() && self.terminating.values().any(|pod| !pod.is_overdue)
    }

    /// One entry for each pod that was ever scheduled, and one for each pending pod. No pod counts as done.
    fn request_stats(&self, now: Timestamp) -> Vec<RequestStats> {
        let placed =
            self.waits.iter().map(|&(_, waited)| RequestStats { waited, progress: Progress::Running });
        let waiting = self.pods.values().filter(|pod| pod.node.is_none());
        let waiting = waiting
            .map(|pod| RequestStats { waited: now.since(pod.created_at), progress: Progress::Waiting });
        placed.chain(waiting).collect()
    }

    /// The requested capacity of the managed nodes, in thousandths of a machine.
    fn in_use(&self) -> u64 {
        self.in_use
    }

    /// The number of managed nodes of each offering that have become ready.
    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for managed in self.managed_nodes.values().filter(|managed| managed.is_ready(now)) {
            *workers.entry(managed.offering.id.clone()).or_insert(0) += 1;
        }
        workers
    }
}

impl SimKube {
    pub(crate) fn new(scoring: Scoring, config: &KubernetesConfig) -> Self {
        let delays =
            TerminationDelays { load_balancers: config.drain.load_balancers, detach: config.drain.detach };
        let drain_settings =
            Settings { settle: config.drain.settle, termination_delays: delays, ..Settings::default() };
        Self { scoring, drain_settings, ..Self::default() }
    }

    /// Fails while Ostler cannot reach the API server.
    fn check_reachable(&self, now: Timestamp) -> Result<(), WorkloadError> {
        if now < self.unreachable_until {
            return Err(WorkloadError::new(
                FailureClass::Transient,
                "sim.away",
                "the API server does not answer",
            ));
        }
        Ok(())
    }

    /// Drops the cached view, and makes the controllers and the scheduler run at the next step. Call this after
    /// changing a public field.
    pub fn mark_changed(&mut self) {
        self.cached_view = None;
        self.next_reconcile_at = Timestamp(0);
    }

    /// The next time at which a node becomes ready or loses its startup taints, a pod becomes available or stops, or
    /// the scheduler resumes. `u64::MAX` if there is none.
    fn next_change(&self, now: Timestamp) -> Timestamp {
        let node_times = self
            .managed_nodes
            .values()
            .filter_map(|node| node.ready_at.map(|at| [at, at + node.behaviour.startup]))
            .flatten();
        let pod_starts = self.pods.values().filter_map(|pod| pod.available_at);
        let pod_stops = self.terminating.values().map(|pod| pod.until);

        let times = node_times.chain(pod_starts).chain(pod_stops).chain(self.scheduler_paused_until);
        times.filter(|at| *at > now).min().unwrap_or(Timestamp(u64::MAX))
    }

    /// Does what the daemon does with the report of a published plan: taints the nodes that should get no new pods,
    /// removes those taints from all others, and writes deletion costs. Writes nothing while the API server is
    /// unreachable or denies writes.
    pub(crate) fn apply_report(&mut self, now: Timestamp, report: &Report) {
        self.record_replacements(report);

        // Update the nodes that Ostler knows of, which decide whether it must assume a network partition. A deleted
        // node stays among them for as long as it is missing, even if Ostler no longer reports it.
        self.partition.recorded.retain(|node| self.deleted_nodes.contains_key(node));
        self.partition.recorded.extend(report.instances.iter().filter_map(|record| record.node.clone()));

        if self.check_reachable(now).is_err() || now < self.writes_denied_until {
            return;
        }

        let mut taints = BTreeMap::new();
        for record in report.instances.iter().filter(|record| record.closed.is_some()) {
            if let Some(machine) = &record.cloud {
                taints.insert(nodes::node_name(machine), record.taints());
            }
        }
        for node in self.draining.keys() {
            taints.insert(node.clone(), self.drain_settings.soft_taints());
        }
        let nodes = self.managed_nodes.values().map(|node| &node.id);
        self.taint_changes += nodes.filter(|id| taints.get(*id) != self.closed.get(*id)).count();
        self.closed = taints;

        self.write_deletion_costs(now, report);
    }

    /// For each app with a hard topology spread constraint, whether its skew exceeds `maxSkew`. The scheduler never
    /// causes that, but deleting pods can.
    pub fn skewed_apps(&self) -> Vec<bool> {
        self.apps.iter().filter_map(|(name, app)| self.exceeds_max_skew(name, app)).collect()
    }

    /// Returns `None` if the app has no topology spread constraint, or if there are no managed nodes.
    fn exceeds_max_skew(&self, name: &Arc<str>, app: &App) -> Option<bool> {
        let constraint = app.spec.spread.first()?;
        let hosts: Vec<&NodeId> =
            self.pods.values().filter(|pod| pod.app == *name).filter_map(|pod| pod.node.as_ref()).collect();

        let mut pods_per_domain = BTreeMap::new();
        for node in self.managed_nodes.values() {
            let pod_count = hosts.iter().filter(|&&host| *host == node.id).count();
            *pods_per_domain.entry(node.labels.get(&constraint.topology)).or_insert(0) += pod_count;
        }
        let skew = pods_per_domain.values().max()? - pods_per_domain.values().min()?;
        Some(skew > constraint.max_skew as usize)
    }

    /// A lower bound on the hourly price: the cheapest fractions of machines that have the resources of the running
    /// pods.
    pub(crate) const fn floor(&self) -> Price {
        self.floor
    }

    /// Splits `total_price`, the hourly price of all machines, into categories, in millionths. Whatever the ready nodes
    /// do not account for counts as booting.
    pub(crate) fn spending(&self, total_price: Price) -> Spending<u64> {
        let ready: u64 = self.spending.parts().iter().map(|(_, part)| part).sum();
        Spending { booting: total_price.0.saturating_sub(ready), ..self.spending }
    }

    /// Recomputes `floor`, `spending` and `in_use` from the requests of the scheduled pods.
    fn update_cost_statistics(&mut self, now: Timestamp) {
        let mut requested: BTreeMap<&NodeId, Resources> = BTreeMap::new();
        for pod in self.pods.values() {
            if let Some(node) = &pod.node {
                requested.entry(node).or_default().add(&self.spec_of(pod).requests);
            }
        }

        let mut in_use = 0;
        let mut total_requests = Resources::default();
        for node in self.managed_nodes.values() {
            let Some(requests) = requested.get(&node.id) else { continue };
            in_use += utilization_permille(requests, &node.offering.resources, PODS);
            total_requests.add(requests);
        }

        self.floor = kubernetes::price_floor(self.cheapest_per_size.iter(), &total_requests);
        self.spending = self.split_node_prices(now, &requested);
        self.in_use = in_use;
    }
}
