//! The Eviction API of the simulated Kubernetes cluster, and an audit of each drain that records harmful evictions as
//! lost work. The audit uses only the cluster's own state, so it is independent of the logic in `ostler_drain`.
//!
//! *Lost work* is a pod that failed because its node was removed. If Ostler is to blame, the simulator reports an
//! invariant violation.

use super::{PodState, SimKube};
use crate::cluster::LostWork;
use ostler_drain::ApiResponse;
use ostler_model::kube::DisruptionBudget;
use ostler_model::{Millis, NodeId, RemovalCause, Timestamp};
use ostler_planner::{Reason, Report};
use ostler_scaling::kubernetes::types::KeepReason;
use ostler_workload::DrainCause;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A pod that has been pending for this long is assumed to fit on no node.
const UNSCHEDULABLE_AFTER: Millis = Millis::secs(10);

/// What has happened to the pods of one node during its drain.
#[derive(Debug, Clone, Default)]
pub(crate) struct DrainAudit {
    /// For each app, the most pods that were on the node at once, without terminating ones. A replacement that is
    /// scheduled on the same node therefore does not raise the number.
    pub(crate) peak_pods: BTreeMap<Arc<str>, usize>,
    /// The names of the evicted pods, by app. This includes pods that are moved by a surge, which starts the
    /// replacement first. It is a set, so that a surge that ends in an eviction counts once.
    pub(crate) evicted: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// The app of each pod that has been on the node during the drain, by pod name.
    seen_pods: BTreeMap<Arc<str>, Arc<str>>,
    /// Whether Ostler has observed the node with the status `Drained`.
    pub(super) was_seen_drained: bool,
}

impl SimKube {
    /// Handles an eviction request for a pod on a draining node. Refuses it if a PodDisruptionBudget forbids it.
    /// Otherwise terminates the pod, creates its replacement, and records lost work if the eviction does harm.
    pub(super) fn evict(&mut self, now: Timestamp, name: &Arc<str>, node: &NodeId) -> ApiResponse {
        let Some(pod) = self.pods.get(name).cloned() else { return ApiResponse::Gone };
        let available_after = self.available_count(&pod.app, now) - usize::from(pod.is_available(now));
        if let Some(budget) = self.exceeded_budget(now, &pod, available_after) {
            return ApiResponse::Refused {
                message: format!("the disruption budget {budget} needs it"),
                retry_after: None,
            };
        }

        // Unless a deadline forces it, Ostler must neither cause an avoidable outage nor interrupt a Job.
        let drain = &self.draining[node];
        let causes_outage = available_after == 0 && self.should_wait_for_replica(now, &pod, drain.cause);
        if !has_deadline(drain.removal_cause) && (causes_outage || self.must_run_to_completion(&pod)) {
            let ostler_cause = Some(drain.removal_cause);
            self.lost_work.push(LostWork { at: now, node: node.clone(), count: 1, ostler_cause });
        }

        self.audit_eviction(now, &pod, node);
        self.terminate_pod(now, name);
        self.count_eviction(node, &pod.app, name);
        if let Some(fewest) = self.lowest_available.get_mut(&pod.app) {
            *fewest = available_after.min(*fewest);
        }

        // A real controller creates the replacement before the next eviction arrives, unless it waits for the pod to
        // stop.
        if pod.old_spec.is_none() && self.apps.get(&pod.app).is_some_and(|app| !app.is_stateful_set()) {
            self.create_pod(now, &pod.app);
        }
        ApiResponse::Accepted
    }

    /// The name of a PodDisruptionBudget that forbids removing the pod, which would leave its app with
    /// `available_after` available pods.
    fn exceeded_budget(&self, now: Timestamp, pod: &PodState, available_after: usize) -> Option<Arc<str>> {
        if self.apps.get(&pod.app)?.min_available.is_some_and(|min| available_after < min) {
            return Some(pod.app.clone());
        }
        let is_used_up = |budget: &DisruptionBudget| {
            pod.is_available(now) && budget.allowed == 0 && budget.covers(self.spec_of(pod))
        };
        self.shared_budgets_now(now).into_iter().find(is_used_up).map(|budget| budget.name)
    }

    /// Adds the current pods of a draining node to its audit. Called when the drain begins and when a pod is bound.
    pub(super) fn audit_pods_on(&mut self, node: &NodeId) {
        if !self.draining.contains_key(node) {
            return;
        }

        let mut seen_pods = Vec::new();
        let mut pods_per_app: BTreeMap<Arc<str>, usize> = BTreeMap::new();
        for (name, pod) in self.listed_pods().filter(|(_, pod)| pod.node.as_ref() == Some(node)) {
            seen_pods.push((name.clone(), pod.app.clone()));
            *pods_per_app.entry(pod.app.clone()).or_default() += usize::from(self.pods.contains_key(name));
        }

        let Some(drain) = self.draining.get_mut(node) else { return };
        drain.audit.seen_pods.extend(seen_pods);
        for (app, count) in pods_per_app {
            let peak = drain.audit.peak_pods.entry(app).or_default();
            *peak = count.max(*peak);
        }
    }

    /// Records lost work if a node that Ostler observes as drained, and will therefore terminate, still has pods that
    /// matter. Only pods that are stuck past their grace period may remain, and replacements that their app can do
    /// without.
    pub(super) fn audit_drained_node(&mut self, now: Timestamp, node: &NodeId) {
        let is_on_node = |pod: &PodState| pod.node.as_ref() == Some(node);
        let running =
            self.pods.values().filter(|pod| is_on_node(pod) && !self.is_spare_replacement(now, pod, node));
        let stopping = self
            .terminating
            .values()
            .filter(|terminating| is_on_node(&terminating.pod) && now < terminating.until);
        let lost_pods = (running.count() + stopping.count()) as u64;

        let Some(drain) = self.draining.get_mut(node) else { return };
        drain.audit.was_seen_drained = true;
        if lost_pods > 0 {
            let ostler_cause = Some(drain.removal_cause);
            self.lost_work.push(LostWork { at: now, node: node.clone(), count: lost_pods, ostler_cause });
        }
    }

    /// Whether a pod on a draining node only replaces one that has left the node, and its app can do without it. That
    /// happens if the pods tolerate the drain taint, so that their replacements land on the same node.
    fn is_spare_replacement(&self, now: Timestamp, pod: &PodState, node: &NodeId) -> bool {
        let drain = &self.draining[node];
        let mut on_node = 0;
        let mut available_elsewhere = 0;
        for replica in self.pods.values().filter(|other| other.app == pod.app) {
            if replica.node.as_ref() == Some(node) {
                on_node += 1;
            } else if replica.is_available(now) {
                available_elsewhere += 1;
            }
        }
        let seen = drain.audit.seen_pods.values().filter(|app| **app == pod.app).count();

        // For example, if 3 pods of the app have been on the node and 1 is there now, 2 have departed, so the remaining
        // pod can be a replacement.
        let departed = seen.saturating_sub(on_node);
        let has_only_replacements = on_node <= departed;

        let causes_outage = available_elsewhere == 0
            && self.should_wait_for_replica(now, pod, drain.cause)
            && !has_deadline(drain.removal_cause);
        has_only_replacements
            && !causes_outage
            && self.exceeded_budget(now, pod, available_elsewhere).is_none()
    }

    /// Tracks for which nodes Ostler launches a replacement node, for the eviction statistics. A drain request does not
    /// say that, so it is read from the report of each plan.
    pub(super) fn record_replacements(&mut self, report: &Report) {
        for record in &report.instances {
            let (Some(node), Some(Reason::NodeKept { why })) = (&record.node, &record.reason) else {
                continue;
            };
            if *why == KeepReason::AwaitsReplacement {
                self.nodes_with_replacement.insert(node.clone());
            } else if *why != KeepReason::BeingRemoved && record.removal_wait.is_none() {
                // The node is neither being removed nor unneeded, so its replacement is off.
                self.nodes_with_replacement.remove(node);
            }
        }
    }

    /// Adds an eviction or a surge to the drain's audit and to the statistics.
    pub(super) fn count_eviction(&mut self, node: &NodeId, app: &Arc<str>, pod: &Arc<str>) {
        let Some(drain) = self.draining.get_mut(node) else { return };
        drain.audit.evicted.entry(app.clone()).or_default().insert(pod.clone());

        let cause = match drain.removal_cause {
            RemovalCause::Underused | RemovalCause::Consolidated
                if self.nodes_with_replacement.contains(node) =>
            {
                "replacement".to_owned()
            }
            RemovalCause::Underused | RemovalCause::Consolidated => "removal".to_owned(),
            cause => cause.to_string(),
        };
        self.evictions += 1;
        *self.evictions_by_cause.entry(cause).or_default() += 1;
    }

    /// Whether a drain should wait for another replica before it evicts this pod. That requires an available pod whose
    /// priority is not expendable, and an app with other replicas of which one could become available first.
    fn should_wait_for_replica(&self, now: Timestamp, pod: &PodState, cause: DrainCause) -> bool {
        let Some(app) = self.apps.get(&pod.app) else { return false };
        if !pod.is_available(now) || self.policy.is_expendable(&app.spec) {
            return false;
        }

        let mut others =
            self.pods.values().filter(|other| other.app == pod.app && other.number != pod.number).peekable();
        let has_other_replicas = app.replicas > 1 || others.peek().is_some();
        if !has_other_replicas {
            return false;
        }

        // With `drain_first`, the node is removed before its replacement is launched. If all other replicas are
        // unschedulable, none of them can start before this pod is evicted.
        let is_unschedulable =
            |other: &PodState| other.node.is_none() && now.since(other.created_at) >= UNSCHEDULABLE_AFTER;
        let is_drained_first = cause == DrainCause::Renewal { drain_first: true };
        let would_wait_forever = is_drained_first && others.all(is_unschedulable);
        !would_wait_forever
    }

    /// Whether the pod belongs to a Job or a Workflow that the policy lets finish.
    fn must_run_to_completion(&self, pod: &PodState) -> bool {
        let Some(app) = self.apps.get(&pod.app) else { return false };
        let may_be_interrupted =
            app.eviction.safe_to_evict == Some(true) || self.policy.is_expendable(&app.spec);
        matches!(app.owner_kind, Some("Job" | "Workflow"))
            && self.policy.drain.let_jobs_finish
            && !may_be_interrupted
    }
}

/// Whether a removal with this cause proceeds at a deadline, even if pods are still running.
pub(super) const fn has_deadline(cause: RemovalCause) -> bool {
    matches!(
        cause,
        RemovalCause::Reclaimed | RemovalCause::Requested | RemovalCause::Broken | RemovalCause::Shutdown
    )
}
