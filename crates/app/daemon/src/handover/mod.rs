//! The daemon's side of `ostler handover`, the command that moves a cluster from Karpenter or Cluster Autoscaler to
//! Ostler.
//!
//! Before the command drains some nodes, it asks whether their pods would get new nodes from Ostler. It writes that
//! request into an annotation of a node, and the daemon writes the response into another. To find the response, the
//! daemon plans for a copy of the cluster in which those pods are pending. That plan is never carried out.
//!
//! A [`Snapshot`] is the planner's complete input, and a [`Report`] describes the resulting plan. In shadow mode,
//! Ostler only reports what it would do, and may not write to the cluster.

mod cluster_autoscaler;
mod coverage;
mod preview;
mod shadow;

pub(crate) use cluster_autoscaler::ClusterAutoscalers;
pub(crate) use shadow::spawn_previewer;

use crate::status::status_store::StatusStore;
use crate::timeouts::with_timeout;
use ostler_catalogue::LiveSource;
use ostler_config::Configuration;
use ostler_lifecycle::StateName;
use ostler_migrate::common::handover::Response;
use ostler_model::kube::{
    Cluster, HandoverRequest, HandoverResponse, HandoverVerdict, NODE_POOL, OSTLER_POOL_LABEL,
};
use ostler_model::{InstanceId, Millis, ProviderId, SpecIx, Timestamp, WorkloadPolicy};
use ostler_planner::{Reason, Report, Snapshot, Vocabulary};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::task::JoinSet;

/// The timeout for writing a response to its node.
const WRITE_TIMEOUT: Millis = Millis::secs(30);
/// The most characters of a reason in a response. A reason can name every pool, and annotations have limited room.
const REASON_CHARS_MAX: usize = 600;
/// Messages use the terms of Kubernetes, such as "pod" and "node pool".
const VOCABULARY: Vocabulary = Vocabulary::Kubernetes;

/// Responds to the requests of `ostler handover`, one at a time. The others are still there in the next observation.
#[derive(Debug, Default)]
pub(crate) struct HandoverResponder {
    /// The task that is computing and writing a response, if there is one.
    tasks: JoinSet<()>,
    /// The launches that the current request is waiting for.
    awaited: AwaitedLaunches,
    /// The ids of the requests that were answered in shadow mode. Shadow mode cannot write to nodes, so these requests
    /// remain open in the cluster.
    answered_in_shadow_mode: BTreeSet<String>,
}

/// The launches that must finish before a request with `launches_first` gets its response. That flag asks Ostler to
/// launch the nodes that the pods need, and to respond once those are ready.
#[derive(Debug, Default)]
struct AwaitedLaunches {
    request_id: String,
    instances: BTreeSet<InstanceId>,
}

impl HandoverResponder {
    /// Starts to respond to the first open request in a snapshot, unless a response is in progress. `report` is that of
    /// the plan for the snapshot.
    pub(crate) fn respond(&mut self, status: &Arc<StatusStore>, snapshot: &Arc<Snapshot>, report: &Report) {
        // Remove the task of the previous response if it has finished.
        while self.tasks.try_join_next().is_some() {}
        if !self.tasks.is_empty() {
            return;
        }

        let Some((_, cluster)) = snapshot.kubernetes() else { return };
        self.answered_in_shadow_mode
            .retain(|id| cluster.handover_requests.values().any(|request| request.id == *id));
        let open = cluster
            .handover_requests
            .iter()
            .find(|(_, request)| !self.answered_in_shadow_mode.contains(&request.id));
        let Some((node, request)) = open else { return };
        let Some(client) = status.connections.workload(&snapshot.workload) else { return };
        let Some(config) = status.connections.config() else { return };

        // Shadow mode launches nothing, so it has no launches to wait for.
        let is_shadow = snapshot.policy.is_shadow();
        if is_shadow {
            self.answered_in_shadow_mode.insert(request.id.clone());
        } else if request.launches_first && self.must_wait_for_launches(request, report) {
            return;
        }

        // The response takes several runs of the planner, so compute it in the background.
        let node = node.clone();
        let request = request.clone();
        let snapshot = snapshot.clone();
        let prices = status.connections.live_prices();
        let status = status.clone();
        self.tasks.spawn(async move {
            let id = request.id.clone();
            let compute = move || json!(build_response(&snapshot, &config, &prices, &request));
            let Ok(response) = tokio::task::spawn_blocking(compute).await else { return };

            // In shadow mode, the command fetches the response from the HTTP API.
            if is_shadow {
                *status.handover_response.lock() = response;
                return;
            }
            let result = with_timeout(
                WRITE_TIMEOUT,
                client.workload.respond_to_handover(&node, &id, &response.to_string()),
            )
            .await;
            if let Err(failure) = result {
                tracing::warn!(%node, %failure, "cannot answer `ostler handover`");
            }
        });
    }

    /// Updates the launches that a request waits for, and returns whether any are left.
    ///
    /// A busy cluster is always launching something, so the request waits only for the launches that were in progress
    /// in its first plan. If one of those fails, it waits for all launches that are in progress then.
    fn must_wait_for_launches(&mut self, request: &HandoverRequest, report: &Report) -> bool {
        use StateName::{Allocated, Installing, Queued, Requested, Running};
        let starting = instances_in_states(report, &[Queued, Requested, Allocated, Installing]);
        let remaining = &self.awaited.instances - &instances_in_states(report, &[Running]);

        let is_same_request = self.awaited.request_id == request.id;
        let has_failed_launch = !remaining.is_subset(&starting);
        let instances = if is_same_request && !has_failed_launch { remaining } else { starting };
        self.awaited = AwaitedLaunches { request_id: request.id.clone(), instances };
        !self.awaited.instances.is_empty()
    }
}

/// The ids of the instance records (Ostler's state of each machine) in a report that are in one of these states.
fn instances_in_states(report: &Report, states: &[StateName]) -> BTreeSet<InstanceId> {
    report
        .instances
        .iter()
        .filter(|record| states.contains(&record.state))
        .map(|record| record.instance.clone())
        .collect()
}

/// Computes the response to a request: whether the pods of its nodes would be placed, and what Ostler can launch nodes
/// for. If the request is about a takeover of the old autoscaler's nodes, the response also has a preview of that.
fn build_response(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, LiveSource>,
    request: &HandoverRequest,
) -> Response {
    let mut simulated = as_live_ostler(snapshot);
    let mut coverage = coverage::covered_pools(&simulated, config);
    let verdict = simulate_drain(&simulated, request);
    let mut about_nodes = HandoverResponse { id: request.id.clone(), verdict, preview: None };

    if let Some(takeover) = &request.takeover {
        coverage::assume_takeover(&mut simulated, takeover);
        about_nodes.preview = preview::simulate_takeover(&simulated, config, prices, takeover);
        // A long preview is fetched in pages. Only the first page lists the stranded pods.
        if takeover.after.is_none() {
            coverage.stranded = coverage::stranded_pods(simulated, takeover);
        }
    }
    Response { about_nodes, coverage: Some(coverage) }
}

/// A copy of a snapshot for an Ostler that is not in shadow mode, and that reacts to new pods at once.
fn as_live_ostler(snapshot: &Snapshot) -> Snapshot {
    let mut simulated = snapshot.clone();
    if let WorkloadPolicy::Kubernetes(policy) = &mut simulated.policy.workload {
        policy.shadow = false;
        policy.new_pod_delay = Millis(0);
    }
    simulated
}

/// Decides whether all pods on the request's nodes would get a node if they were evicted now.
fn simulate_drain(snapshot: &Snapshot, request: &HandoverRequest) -> HandoverVerdict {
    // First rule out the situations in which Ostler would launch nothing at all, for which the verdict is
    // `LaunchesSuspended`.
    if snapshot.policy.shutdown.is_some() {
        return HandoverVerdict::LaunchesSuspended("it is removing all of its machines".to_owned());
    }
    let is_listed = |provider| snapshot.listings.get(provider).is_some_and(|listing| listing.result.is_ok());
    if !snapshot.offerings.iter().any(|offering| is_listed(&offering.pool.provider)) {
        return HandoverVerdict::LaunchesSuspended("none of its providers answers".to_owned());
    }
    if let Some(pool) = suspended_node_pool(snapshot, request) {
        return HandoverVerdict::LaunchesSuspended(format!("Karpenter still runs NodePool {pool}"));
    }

    let mut simulated = snapshot.clone();
    let Some(cluster) = cluster_mut(&mut simulated) else {
        return HandoverVerdict::LaunchesSuspended("it cannot observe the cluster".to_owned());
    };
    let evicted = evict_pods(cluster, request, snapshot.now);
    let report = ostler_planner::plan(&simulated).report;
    if let Some(hold) = &report.hold {
        return HandoverVerdict::LaunchesSuspended(hold.text(VOCABULARY, report.at));
    }

    for pod in &evicted {
        if let Some(why) = why_unplaced(&report, pod) {
            let message = format!("pod {} would get no node from Ostler: {why}", pod.name);
            return HandoverVerdict::Unplaced(message.chars().take(REASON_CHARS_MAX).collect());
        }
    }
    HandoverVerdict::Placed
}

/// Why a plan gives a pod no node: the planner ignores the pod, or cannot place pods of its spec. `None` if it gets
/// one.
fn why_unplaced(report: &Report, pod: &EvictedPod) -> Option<String> {
    if let Some(why) = why_ignored(report, &pod.name) {
        return Some(why);
    }
    let unplaced = report.unplaced.iter().find(|unplaced| unplaced.index == pod.spec.index())?;
    Some(Reason::Infeasible { why: unplaced.why.clone() }.text(VOCABULARY, report.at))
}

/// Why the planner ignores the pending pod `NAMESPACE/NAME`. `None` if it does not.
fn why_ignored(report: &Report, pod: &str) -> Option<String> {
    let (_, why) = report.pods.as_ref()?.ignored.iter().find(|(name, _)| name == pod)?;
    Some(why.clone())
}

/// The Kubernetes cluster of a snapshot, for changing it. A cluster that other snapshots share is copied first.
fn cluster_mut(snapshot: &mut Snapshot) -> Option<&mut Cluster> {
    let state = snapshot.state.as_mut()?.result.as_mut().ok()?;
    state.cluster.as_mut().map(Arc::make_mut)
}

/// A NodePool of the request's nodes for which Ostler still launches nothing, because Karpenter runs it. After the
/// command has stopped a NodePool, Ostler learns of that only with its next listing.
fn suspended_node_pool<'s>(snapshot: &'s Snapshot, request: &HandoverRequest) -> Option<&'s Arc<str>> {
    let (policy, cluster) = snapshot.kubernetes()?;
    let nodes = cluster.nodes.iter().filter(|node| request.nodes.contains(&node.id));
    nodes
        .filter_map(|node| node.labels.get(NODE_POOL))
        .find(|&pool| policy.pools.get(&**pool).is_some_and(|rules| rules.is_suspended))
}

/// A pod that was made pending in the copy of a cluster.
struct EvictedPod {
    /// `NAMESPACE/NAME`.
    name: String,
    /// The index of the pod's spec, which all pods with the same scheduling constraints share.
    spec: SpecIx,
}

/// Makes the pods on the request's nodes pending, as if they had just been evicted and recreated, and returns them.
fn evict_pods(cluster: &mut Cluster, request: &HandoverRequest, now: Timestamp) -> Vec<EvictedPod> {
    // Cordon those nodes, and all of Karpenter's too: they will all be removed, so room on them does not count.
    for node in &mut cluster.nodes {
        let is_karpenters = node.labels.get(NODE_POOL).is_some_and(|pool| !pool.is_empty())
            && !node.labels.contains_key(OSTLER_POOL_LABEL);
        node.unschedulable |= is_karpenters || request.nodes.contains(&node.id);
    }

    let mut evicted = Vec::new();
    for pod in cluster.pods.iter_mut().filter(|pod| pod.is_movable()) {
        if pod.node.as_ref().is_some_and(|node| request.nodes.contains(node)) {
            pod.node = None;
            pod.created_at = now;
            let namespace = cluster.specs.get(pod.spec.index()).map_or("", |spec| &spec.namespace);
            evicted.push(EvictedPod { name: format!("{namespace}/{}", pod.name), spec: pod.spec });
        }
    }
    evicted
}
