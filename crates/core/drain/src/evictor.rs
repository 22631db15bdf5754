//! Decides the next steps of all drains in a cluster.
//!
//! Each call of [`Evictor::step`] selects the drains that may proceed, cancels those that have failed, updates the
//! annotations of the others, and evicts the next pods. A drain fails if a pod appears that must not be evicted, if new
//! pods keep arriving, or if it makes no progress within its timeout.
//!
//! The pods of a node are evicted in [waves](ostler_model::kube::EvictionWave). Within a wave, the pods that are
//! hardest to reschedule are evicted first, because the scheduler places pods in the order of their arrival, and the
//! planner has assumed this order.
//!
//! An interrupted machine, which its provider will reclaim, may have time for only one grace period. So its pods are
//! all evicted together, except that pods that may not be evicted keep running until the end.
//!
//! A drain's *motive* says why the node is removed. `Saving` (to save money) and `Renewal` (an outdated or expired
//! node, or one above a maximum) are *discretionary*: Ostler chose them, so they must not cause downtime. `Mandatory`
//! is an operator's request or a broken node.
//!
//! A drain's *roster* is the list of pods that it evicts, and its *original* pods are those that were there when it
//! began. An *app* is the pods of one Deployment or other controller. A *surge* starts a pod's replacement before the
//! pod is deleted.

use crate::attempt::{ApiResponse, EVICTION_BACKOFF, WRITE_BACKOFF};
use crate::progress::Progress;
use crate::replicas::ReplicaCounts;
use crate::settings::Settings;
use crate::state::{ClusterView, Drain, DrainAnnotations, DrainPod};
use crate::status::{DrainStatus, drain_statuses};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::kube::PermittedDrains;
use ostler_model::kube::moves::Surge;
use ostler_model::{DrainMotive, Millis, NodeId, Timestamp};

/// The maximum number of nodes whose pods are evicted at the same time. Interrupted machines are exempt.
const CONCURRENT_NODES_MAX: usize = 20;
/// The maximum number of eviction requests in flight.
const CONCURRENT_EVICTIONS_MAX: usize = 32;
/// The maximum number of annotation writes in flight.
const CONCURRENT_WRITES_MAX: usize = 20;
/// Each step evicts about 1/16 of the evictable pods. The requests of one step reach the API server in any order, so
/// small batches are what preserves the eviction order.
const BATCH_DIVISOR: usize = 16;
/// An idle Ray worker that is still there this long after the drain began is evicted, because no autoscaler seems to be
/// acting on the request to move it.
const WORKER_MOVE_TIMEOUT: Millis = Millis::secs(30);
/// On an interrupted machine, a pod is evicted at the latest this long before its grace period would no longer fit.
const INTERRUPTION_MARGIN: Millis = Millis::secs(5);

/// A request for the caller to send to the API server. The caller passes the response to [`Evictor::record_response`],
/// except for [`Step::RequestMove`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Evict the pod through the Eviction API.
    Evict { node: NodeId, pod: Box<DrainPod> },
    /// Move the pod without evicting it: start the replacement of a single-replica Deployment's pod, or notify a Ray
    /// worker of the drain. This step is repeated for as long as it applies.
    RequestMove { node: NodeId, pod: Box<DrainPod> },
    /// Write the list of pods to evict (the roster) to the node, and exclude the node from load balancers if
    /// `excluded_at` is set.
    Annotate { node: NodeId, annotations: DrainAnnotations },
    /// Cancel the drain, and return the node to service.
    Cancel { node: NodeId, reason: String },
}

/// Runs the drains of one cluster. Its state only saves requests and time, so a new evictor can continue any drain.
#[derive(Debug, Clone, Default)]
pub struct Evictor {
    /// The settings that were passed to the current step.
    settings: Settings,
    /// The requests and the timeout of each drain.
    drains: BTreeMap<NodeId, Progress>,
    replicas: ReplicaCounts,
}

/// A pod that may be evicted now, with the status of its node.
#[derive(Clone, Copy)]
struct Candidate<'s, 'd> {
    status: &'s DrainStatus<'d>,
    pod: &'d DrainPod,
}

impl Evictor {
    /// Returns the requests to send now.
    ///
    /// `drains` must include every node that has drain annotations. If the caller's cache is stale (`is_cache_fresh` is
    /// false), only interrupted machines are drained.
    pub fn step(
        &mut self,
        settings: &Settings,
        mut drains: Vec<Drain>,
        cluster: &dyn ClusterView,
        permitted: &PermittedDrains,
        is_cache_fresh: bool,
        now: Timestamp,
    ) -> Vec<Step> {
        self.settings = *settings;
        let observed_annotations = self.sync_progress(&mut drains);

        // Select the drains that may proceed: interruptions first, and then by deadline.
        let mut statuses = drain_statuses(&drains, cluster, settings, now);
        statuses.retain(|status| {
            is_permitted(status.drain, permitted) && (is_cache_fresh || status.is_interrupted())
        });
        statuses.sort_by_key(|status| {
            (!status.is_interrupted(), status.drain.annotations.deadline, &status.drain.node)
        });
        let statuses = self.limit_concurrent_drains(statuses, now);
        self.count_replicas(&statuses, &drains, cluster, now);
        self.replicas.set_minimums(&permitted.min_ready);

        let mut steps = Vec::new();
        let statuses = self.cancel_failed_drains(statuses, &mut steps, now);
        for status in &statuses {
            self.update_annotations(status, &observed_annotations[&status.drain.node], &mut steps, now);
            request_moves(status.drain, &mut steps);
        }
        self.evict_next_batch(&statuses, &mut steps, now);
        steps
    }

    /// Records the API server's response to a step. Does nothing for a [`Step::RequestMove`], or if the drain has ended
    /// in the meantime.
    pub fn record_response(&mut self, step: &Step, response: ApiResponse, now: Timestamp) {
        let (Step::Evict { node, .. }
        | Step::RequestMove { node, .. }
        | Step::Annotate { node, .. }
        | Step::Cancel { node, .. }) = step;
        let Some(progress) = self.drains.get_mut(node) else { return };

        match step {
            Step::Evict { pod, .. } => {
                // Evicting one of the node's original pods is progress, which gives a discretionary drain more time.
                let annotations = &progress.desired;
                if response == ApiResponse::Accepted
                    && annotations.motive.is_discretionary()
                    && annotations.roster.is_original(pod)
                {
                    progress.timeout_reset_at = Some(now);
                }
                let attempt = progress.evictions.entry(pod.pod.uid.clone()).or_default();
                attempt.record_response(response, EVICTION_BACKOFF, now);
            }
            Step::Annotate { .. } => progress.annotation_write.record_response(response, WRITE_BACKOFF, now),
            Step::Cancel { .. } => progress.cancellation.record_response(response, WRITE_BACKOFF, now),
            Step::RequestMove { .. } => {}
        }
    }

    /// Updates the remembered state of each drain, and replaces the drain's roster with the newer one from memory.
    /// Returns the annotations as they were observed on the nodes.
    fn sync_progress(&mut self, drains: &mut [Drain]) -> BTreeMap<NodeId, DrainAnnotations> {
        let observed: BTreeMap<_, _> =
            drains.iter().map(|drain| (drain.node.clone(), drain.annotations.clone())).collect();

        // Forget the drains that have ended. A different start time means a new drain of the same node.
        self.drains.retain(|node, progress| {
            observed
                .get(node)
                .is_some_and(|annotations| annotations.started_at == progress.desired.started_at)
        });

        for drain in drains {
            let progress =
                self.drains.entry(drain.node.clone()).or_insert_with(|| Progress::new(&drain.annotations));
            progress.sync(&drain.annotations, &drain.pods);
            drain.annotations.roster.clone_from(&progress.desired.roster);
        }
        observed
    }

    fn progress_mut(&mut self, status: &DrainStatus<'_>) -> &mut Progress {
        self.drains.entry(status.drain.node.clone()).or_default()
    }

    /// Returns the drains that proceed in this step. Drains beyond [`CONCURRENT_NODES_MAX`] stay queued.
    fn limit_concurrent_drains<'d>(
        &mut self,
        statuses: Vec<DrainStatus<'d>>,
        now: Timestamp,
    ) -> Vec<DrainStatus<'d>> {
        let mut active = Vec::with_capacity(statuses.len());
        let mut evicting_nodes = 0;
        for status in statuses {
            let is_only_waiting = only_waits_for_terminations(&status);
            let needs_slot = !is_only_waiting && !status.is_interrupted() && !status.remaining.is_empty();
            if needs_slot {
                evicting_nodes += 1;
            }
            let is_queued = needs_slot && evicting_nodes > CONCURRENT_NODES_MAX;

            // The timeout is meant for pods that cannot be evicted, so it restarts while the drain waits for a slot or
            // for terminating pods.
            if is_only_waiting || is_queued {
                self.progress_mut(&status).timeout_reset_at = Some(now);
            }
            if !is_queued {
                active.push(status);
            }
        }
        active
    }

    /// Recounts the ready replicas of the apps on the draining nodes. A pod whose eviction may have been accepted does
    /// not count as ready.
    fn count_replicas(
        &mut self,
        statuses: &[DrainStatus<'_>],
        drains: &[Drain],
        cluster: &dyn ClusterView,
        now: Timestamp,
    ) {
        let attempts = self.drains.values().flat_map(|progress| &progress.evictions);
        let evicted_uids: BTreeSet<&str> =
            attempts.filter(|(_, attempt)| attempt.may_be_accepted(now)).map(|(uid, _)| &**uid).collect();

        let pods =
            statuses.iter().filter(|status| !status.is_interrupted()).flat_map(DrainStatus::running_pods);
        self.replicas.update(cluster, pods, drains, |uid| evicted_uids.contains(uid), now);
    }

    /// Adds a [`Step::Cancel`] for each drain that has failed, and returns the drains that continue. A drain whose
    /// earlier cancellation is in flight or backing off neither continues nor gets another step.
    fn cancel_failed_drains<'d>(
        &mut self,
        statuses: Vec<DrainStatus<'d>>,
        steps: &mut Vec<Step>,
        now: Timestamp,
    ) -> Vec<DrainStatus<'d>> {
        let mut continuing = Vec::with_capacity(statuses.len());
        for status in statuses {
            // Nothing is evicted while an earlier cancellation is in flight or backing off.
            if !self.progress_mut(&status).cancellation.can_send(now) {
                continue;
            }
            match self.failure_reason(&status, now) {
                Some(reason) => {
                    self.progress_mut(&status).cancellation.is_in_flight = true;
                    steps.push(Step::Cancel { node: status.drain.node.clone(), reason });
                }
                None => continuing.push(status),
            }
        }
        continuing
    }

    /// Returns why the drain has failed, or `None` if it can continue.
    fn failure_reason(&self, status: &DrainStatus<'_>, now: Timestamp) -> Option<String> {
        // Cancelling would not save the pods of an interrupted machine, so its drain can fail only by timing out. Other
        // drains fail at once if a pod must not be evicted.
        if !status.is_interrupted() {
            if status.blocking_reason.is_some() {
                return status.blocking_reason.clone();
            }
            // New pods are added to the roster only a few times, so a remaining pod is unlisted only if pods keep
            // arriving.
            if let Some(pod) =
                status.remaining.iter().find(|pod| !status.drain.annotations.roster.contains(pod))
            {
                return Some(format!("new pods keep starting on it, such as {pod}"));
            }
        }

        let progress = self.drains.get(&status.drain.node)?;
        if !progress.has_timed_out(self.settings.timeout, now) {
            return None;
        }

        // Report the most specific reason for the timeout. A node that only has terminating pods left does not fail.
        if let Some(reason) = status.remaining.iter().find_map(|pod| self.timeout_reason(status, pod)) {
            return Some(reason);
        }
        if let Some(pod) = status.remaining.first() {
            return Some(format!("{pod} could not be evicted in time"));
        }
        if status.is_interrupted() { None } else { status.replacement_needed_reason.clone() }
    }

    /// Returns why the pod is still on its node after the timeout, if that is known.
    fn timeout_reason(&self, status: &DrainStatus<'_>, pod: &DrainPod) -> Option<String> {
        if self.must_wait_for_replica(status, pod) {
            return Some(match self.replicas.ready_count(pod) {
                0 | 1 => format!("{pod} is the last ready replica, and no other became ready in time"),
                ready => format!(
                    "{pod} is one of {ready} replicas that must stay ready, and no other became ready in time. A \
                     PodDisruptionBudget overrides this default"
                ),
            });
        }
        if pod.pod.eviction.surge.is_some() {
            return Some(format!("the successor of {pod} did not become ready in time"));
        }
        if pod.pod.eviction.ray_worker.is_some_and(|worker| worker.is_busy) {
            return Some(format!("{pod} is a Ray worker that is still at work"));
        }
        let error = self.drains.get(&status.drain.node)?.evictions.get(&pod.pod.uid)?.last_error()?;
        Some(format!("{pod} could not be evicted in time: {error}"))
    }

    /// Adds a [`Step::Annotate`] if the annotations that are `observed` on the node are out of date.
    fn update_annotations(
        &mut self,
        status: &DrainStatus<'_>,
        observed: &DrainAnnotations,
        steps: &mut Vec<Step>,
        now: Timestamp,
    ) {
        let needs_traffic =
            !status.is_interrupted() && status.running_pods().any(|pod| self.replicas.needs_traffic(pod));
        let writes_in_flight =
            self.drains.values().filter(|progress| progress.annotation_write.is_in_flight).count();

        // Exclude the node from load balancers as soon as no app depends on it for traffic.
        let progress = self.progress_mut(status);
        if !needs_traffic && observed.started_at.is_some() {
            progress.desired.excluded_at.get_or_insert(now);
        }

        if writes_in_flight < CONCURRENT_WRITES_MAX
            && let Some(annotations) = progress.start_annotation_write(observed, now)
        {
            steps.push(Step::Annotate { node: status.drain.node.clone(), annotations });
        }
    }

    /// Adds a [`Step::Evict`] for each pod of the next batch, as far as the limit on requests in flight allows.
    fn evict_next_batch(&mut self, statuses: &[DrainStatus<'_>], steps: &mut Vec<Step>, now: Timestamp) {
        let batch = self.next_batch(statuses, now);

        let attempts = self.drains.values().flat_map(|progress| progress.evictions.values());
        let mut in_flight = attempts.filter(|attempt| attempt.is_in_flight).count();
        for Candidate { status, pod } in batch {
            // Check the replicas again, because earlier evictions of this batch may have used up the app's limit.
            if in_flight >= CONCURRENT_EVICTIONS_MAX || self.must_wait_for_replica(status, pod) {
                continue;
            }
            // `count_replicas` has already subtracted the pods whose eviction may have been accepted.
            if !self.progress_mut(status).may_have_evicted(&pod.pod.uid, now) {
                self.replicas.record_eviction(pod);
            }

            let attempt = self.progress_mut(status).evictions.entry(pod.pod.uid.clone()).or_default();
            if !attempt.is_in_flight {
                attempt.is_in_flight = true;
                in_flight += 1;
                steps.push(Step::Evict { node: status.drain.node.clone(), pod: Box::new(pod.clone()) });
            }
        }
    }

    /// Selects the pods to evict in this step: all evictable pods of interrupted machines, followed by the first few of
    /// the other nodes in eviction order.
    fn next_batch<'s, 'd>(&self, statuses: &'s [DrainStatus<'d>], now: Timestamp) -> Vec<Candidate<'s, 'd>> {
        let mut batch = Vec::new();
        let mut regular = Vec::new();
        for status in statuses {
            let list = if status.is_interrupted() { &mut batch } else { &mut regular };
            for pod in self.evictable_pods(status, now) {
                list.push(Candidate { status, pod });
            }
        }

        // Out of 40 pods, take the first three (up to index 40 / 16 = 2), and any others that tie with the third.
        regular.sort_by_cached_key(|candidate| candidate.pod.spec.eviction_order());
        if let Some(last) = regular.get(regular.len() / BATCH_DIVISOR) {
            let cutoff = last.pod.spec.eviction_order();
            batch.extend(
                regular.into_iter().take_while(|candidate| candidate.pod.spec.eviction_order() <= cutoff),
            );
        }
        batch
    }

    /// The pods of a node that may be evicted now. Pods whose eviction is in flight are included, so that pods later in
    /// the eviction order wait for them.
    fn evictable_pods<'d>(&self, status: &DrainStatus<'d>, now: Timestamp) -> Vec<&'d DrainPod> {
        let annotations = &status.drain.annotations;

        // A wave lasts until its last pod has terminated. An interrupted machine has no time for waves.
        let current_wave =
            status.remaining.iter().chain(&status.terminating).map(|pod| pod.spec.wave()).min();
        let mut pods = status.remaining.clone();
        pods.retain(|pod| {
            annotations.roster.contains(pod)
                && (status.is_interrupted() || Some(pod.spec.wave()) == current_wave)
        });

        // DaemonSet pods follow once all other pods are gone, the lowest priority first. On an interrupted machine,
        // they are evicted together, and earlier if their grace period would otherwise not fit.
        let lowest_priority = status.daemon_pods.iter().map(|pod| pod.spec.priority).min();
        for &pod in &status.daemon_pods {
            let is_next = if status.is_interrupted() {
                current_wave.is_none() || must_evict_now(annotations, pod, now)
            } else {
                status.is_empty() && Some(pod.spec.priority) == lowest_priority
            };
            if is_next && pod.deletion_timestamp.is_none() {
                pods.push(pod);
            }
        }

        let attempts = &self.drains[&status.drain.node].evictions;
        pods.retain(|pod| {
            let is_backing_off =
                attempts.get(&pod.pod.uid).is_some_and(|attempt| attempt.is_backing_off(now));
            !is_backing_off
                && !self.moves_without_eviction(annotations, pod, now)
                && !self.must_wait_for_replica(status, pod)
        });
        pods
    }

    /// Whether the pod must stay until another replica of its app is ready.
    fn must_wait_for_replica(&self, status: &DrainStatus<'_>, pod: &DrainPod) -> bool {
        let annotations = &status.drain.annotations;
        // With the pool's setting `drain_first`, the replacement node is launched only after this drain, so waiting for
        // it would deadlock.
        let would_deadlock = annotations.drain_first && self.replicas.are_others_unschedulable(pod);
        self.settings.must_keep_ready_replica(pod, annotations.motive)
            && self.replicas.is_needed(pod)
            && !would_deadlock
    }

    /// Whether the pod is still expected to leave through [`Step::RequestMove`], and must therefore not be evicted yet.
    fn moves_without_eviction(&self, annotations: &DrainAnnotations, pod: &DrainPod, now: Timestamp) -> bool {
        if pod.pod.eviction.ray_worker.is_some() {
            // Wait for a Ray worker that has work. An idle one gets some time to leave, but at most half of the drain's
            // timeout. The rules for `Saving` block the eviction of a busy worker, so they serve as the test for work.
            let move_timeout = WORKER_MOVE_TIMEOUT.min(Millis(self.settings.timeout.0 / 2));
            let has_work = self.settings.eviction_blocker(pod, DrainMotive::Saving, now).is_some();
            return has_work
                || annotations.started_at.is_some_and(|started_at| now.since(started_at) < move_timeout);
        }

        // Wait for a surge, unless the machine is about to be reclaimed.
        matches!(pod.pod.eviction.surge, Some(Surge::Possible | Surge::Begun))
            && !must_evict_now(annotations, pod, now)
    }
}

/// Whether the engine permits the drain, and the node is not protected from removal, for example by an annotation.
/// Protection stops only voluntary drains, which are those that an operator may stop.
///
/// The protection is checked here too, because the engine learns of it only with its next observation, which may be
/// delayed by a burst of changes.
fn is_permitted(drain: &Drain, permitted: &PermittedDrains) -> bool {
    let Some(cause) = permitted.nodes.get(&drain.node) else { return false };
    let is_vetoed = drain.is_protected && cause.is_voluntary();
    !is_vetoed
}

/// Whether the drain can do nothing until some of the node's original pods have finished terminating.
fn only_waits_for_terminations(status: &DrainStatus<'_>) -> bool {
    !status.is_interrupted()
        && status.terminating.iter().any(|pod| status.drain.annotations.roster.is_original(pod))
        && status.remaining.iter().all(|pod| status.waits_for_terminating_pod(pod))
}

/// Whether the machine will be reclaimed so soon that the pod must be evicted now to get its full grace period.
fn must_evict_now(annotations: &DrainAnnotations, pod: &DrainPod, now: Timestamp) -> bool {
    annotations
        .interruption_at()
        .is_some_and(|interruption_at| interruption_at <= now + pod.pod.eviction.grace + INTERRUPTION_MARGIN)
}

/// Adds a [`Step::RequestMove`] for each pod that can move without an eviction. A discretionary drain skips the Ray
/// workers whose work would be harmed: `Saving` all busy ones, and `Renewal` those with actors or placement groups
/// (`is_stateful`). A worker that has already been asked to leave (`is_draining`) is normally not asked again.
fn request_moves(drain: &Drain, steps: &mut Vec<Step>) {
    for pod in drain.pods.iter().filter(|pod| pod.deletion_timestamp.is_none()) {
        let should_request = match (pod.pod.eviction.ray_worker, drain.annotations.motive) {
            (None, _) => pod.pod.eviction.surge == Some(Surge::Possible),
            (Some(worker), DrainMotive::Saving) => !worker.is_draining && !worker.is_busy,
            (Some(worker), DrainMotive::Renewal) => !worker.is_draining && !worker.is_stateful,
            (Some(worker), DrainMotive::Mandatory) => !worker.is_draining,
            // Repeat the request for an interruption, because an earlier one had no deadline and may have been
            // deferred.
            (Some(_), DrainMotive::Interruption) => true,
        };
        if should_request {
            steps.push(Step::RequestMove { node: drain.node.clone(), pod: Box::new(pod.clone()) });
        }
    }
}
