//! Moves the pod of a single-replica Deployment without downtime, by starting its replacement first (a surge). A pod
//! opts in with the annotation `ostler.dev/surge`.
//!
//! 1. The controller polls the Deployment of each opted-in pod, and stores in the cache whether a surge is possible.
//!    The planner, which chooses the nodes to remove, and the evictor, which empties them, both read that.
//! 2. When the evictor requests that such a pod move, the controller sets [`MOVED_FROM`] in the pod template to the
//!    pod's UID. That starts a rolling update, and the drain taint keeps the new pod off the old node.
//! 3. If the drain ends before the new pod is available, the annotation gets its previous value back. The old pod then
//!    matches the template again, and Kubernetes deletes the new one.
//!
//! Because the annotation names the old pod, Ostler finds every surge that it has begun after a restart.

mod deployment;

use crate::cache::Cache;
use crate::map::{Facts, MOVED_FROM, PodFacts, SurgeFacts};
use crate::object::{self, Object};
use crate::publish::{EventMessage, EventObject, EventRecorder};
use crate::retries::Retries;
use deployment::{SurgeStatus, surge_status};
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_kube_client::{ErrorCause, Permission, error_message, require_permissions, status_code};
use ostler_model::kube::moves::Surge;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between two passes of the controller.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_secs(1);
/// How often a Deployment is read while its pod is not moving. Deployments are polled, not watched.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of Deployments that are read in one pass.
const READS_PER_PASS_MAX: usize = 20;
/// The time limit for reconciling one pod, so that a hanging request does not delay the other surges for long.
const RECONCILE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of pods that `ostler status` warns about.
const WARNINGS_MAX: usize = 10;
/// Completes the error message "grant it the permissions in …".
const PERMISSIONS_SOURCE: &str = "deploy/surge.yaml, or install the chart with `permissions.surge`";

/// Warnings for `ostler status` about pods that request a surge, but cannot have one and so block their node's removal.
pub(crate) type Warnings = Arc<Mutex<Vec<String>>>;

/// The pods that have opted in to surges, by pod UID.
type Candidates = BTreeMap<Arc<str>, Candidate>;

/// A scheduled pod that has opted in to surges and is not terminating.
struct Candidate {
    pod: Arc<PodFacts>,
    surge: Arc<SurgeFacts>,
    is_node_draining: bool,
    /// Why a second pod could not run on another node, such as a `ReadWriteOnce` volume.
    blocker: Option<String>,
}

/// The result of the last read of a candidate's Deployment.
struct LastCheck {
    status: SurgeStatus,
    checked_at: Instant,
    /// Whether the template was changed during the current drain. It is changed only once, so that Ostler does not
    /// fight a tool that reverts the change.
    was_attempted: bool,
}

/// The cached result of checking whether Ostler may patch the Deployments of a namespace.
struct PermissionCheck {
    /// The error message, if the permission is missing.
    denial: Option<String>,
    checked_at: Instant,
}

/// The sort key of the candidates whose Deployments are due to be read. The smallest is read first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReadOrder {
    /// False if a drain or a surge is waiting for the result.
    is_routine: bool,
    /// `None` if the Deployment has never been read.
    last_checked_at: Option<Instant>,
}

/// The background task that checks, starts and reverts surges.
pub(crate) struct SurgeController {
    client: Client,
    cache: Arc<Cache>,
    /// `None` in shadow (read-only) mode, in which no surge is started or reverted.
    events: Option<EventRecorder>,
    warnings: Warnings,
    /// The last result for each candidate, by pod UID.
    last_checks: BTreeMap<Arc<str>, LastCheck>,
    /// Whether Ostler may patch Deployments, by namespace.
    permission_checks: BTreeMap<Arc<str>, PermissionCheck>,
    /// The backoff after failed requests, by pod UID.
    retries: Retries<Arc<str>>,
}

impl SurgeController {
    pub(crate) fn new(
        client: Client,
        cache: Arc<Cache>,
        events: Option<EventRecorder>,
        warnings: Warnings,
    ) -> Self {
        Self {
            client,
            cache,
            events,
            warnings,
            last_checks: BTreeMap::new(),
            permission_checks: BTreeMap::new(),
            retries: Retries::default(),
        }
    }

    /// Runs the reconciliation loop until the future is dropped.
    pub(crate) async fn run(mut self) {
        loop {
            if let Some(candidates) = self.cache.read(find_candidates) {
                self.reconcile_all(&candidates).await;

                // Without candidates there is nothing to poll, so sleep until the cluster changes.
                if candidates.is_empty() {
                    self.cache.wake_surges.notified().await;
                }
            }
            tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        }
    }

    /// Runs one pass: reconciles the candidates that are due, the most urgent first, and publishes the results.
    async fn reconcile_all(&mut self, candidates: &Candidates) {
        self.last_checks.retain(|uid, _| candidates.contains_key(uid));
        self.retries.retain(|uid| candidates.contains_key(uid));
        self.permission_checks.retain(|_, check| check.checked_at.elapsed() < REFRESH_INTERVAL);

        let mut due = Vec::new();
        for candidate in candidates.values() {
            if let Some(order) = self.read_order(candidate)
                && self.retries.is_due(&candidate.pod.uid)
            {
                due.push((order, candidate));
            }
        }
        due.sort_by_key(|&(order, _)| order);

        for (_, candidate) in due.into_iter().take(READS_PER_PASS_MAX) {
            match tokio::time::timeout(RECONCILE_TIMEOUT, self.reconcile(candidate)).await {
                Ok(Ok(())) => self.retries.reset(&candidate.pod.uid),
                Ok(Err(error)) => self.record_failure(candidate, &error),
                Err(_) => {
                    tracing::debug!(deployment = candidate.surge.deployment, "the API server did not answer")
                }
            }
        }

        self.publish_statuses();
        self.publish_warnings(candidates);
    }

    /// How urgently a candidate's Deployment must be read. `None` if the last result is recent enough.
    fn read_order(&self, candidate: &Candidate) -> Option<ReadOrder> {
        let Some(check) = self.last_checks.get(&candidate.pod.uid) else {
            return Some(ReadOrder { is_routine: !candidate.is_node_draining, last_checked_at: None });
        };

        // A surge that is running or about to start is checked in every pass.
        let is_moving = match check.status {
            SurgeStatus::Begun { .. } => true,
            SurgeStatus::Possible => candidate.is_node_draining,
            SurgeStatus::Impossible(_) | SurgeStatus::NotSingleReplica => false,
        };
        if !is_moving && check.checked_at.elapsed() < REFRESH_INTERVAL {
            return None;
        }
        Some(ReadOrder { is_routine: !is_moving, last_checked_at: Some(check.checked_at) })
    }

    /// Reads a candidate's Deployment, starts or reverts its surge if needed (never in shadow mode), and stores the
    /// resulting status.
    async fn reconcile(&mut self, candidate: &Candidate) -> Result<(), kube::Error> {
        let pod = &candidate.pod;
        let deployment = self.deployments(candidate).get(&candidate.surge.deployment).await?;
        let was_attempted = candidate.is_node_draining
            && self.last_checks.get(&pod.uid).is_some_and(|check| check.was_attempted);

        let mut status = surge_status(&deployment.value, &pod.uid);
        if status == SurgeStatus::Possible
            && let Some(obstacle) = self.find_obstacle(candidate, was_attempted).await
        {
            status = SurgeStatus::Impossible(obstacle);
        }

        let is_move_requested =
            self.cache.move_requests().contains(&(pod.spec.namespace.clone(), pod.name.clone()));
        let status = match (status, &self.events) {
            // Start the surge.
            (SurgeStatus::Possible, Some(events)) if candidate.is_node_draining && is_move_requested => {
                self.set_moved_from(candidate, &deployment, Some(&pod.uid)).await?;
                let text = "starting its successor, because its node is drained".to_owned();
                events.record(&event_object(pod), &EventMessage::normal("Surge", text)).await;
                SurgeStatus::Begun { is_done: false }
            }
            // The drain was cancelled, so restore the template that the old pod was created from.
            (SurgeStatus::Begun { is_done: false }, Some(events)) if !candidate.is_node_draining => {
                self.set_moved_from(candidate, &deployment, candidate.surge.moved_from.as_deref()).await?;
                let text = "the drain ended before its successor was ready, so the pod stays".to_owned();
                events.record(&event_object(pod), &EventMessage::warning("SurgeUndone", text)).await;
                SurgeStatus::Impossible("its last surge has just been undone".to_owned())
            }
            (unchanged, _) => unchanged,
        };

        let is_surging = candidate.is_node_draining && matches!(status, SurgeStatus::Begun { .. });
        let check =
            LastCheck { status, checked_at: Instant::now(), was_attempted: was_attempted || is_surging };
        self.last_checks.insert(pod.uid.clone(), check);
        Ok(())
    }

    /// Returns why a surge must not be started although the Deployment's strategy allows it. In order of precedence:
    /// Ostler's change of the template was reverted during this drain (`was_attempted`), a second pod could not run, or
    /// Ostler may not patch the Deployment.
    async fn find_obstacle(&mut self, candidate: &Candidate, was_attempted: bool) -> Option<String> {
        let denial = self.permission_denial(&candidate.pod.spec.namespace).await;
        if was_attempted {
            return Some(format!("something has removed the annotation {MOVED_FROM}"));
        }
        candidate.blocker.clone().or(denial)
    }

    /// Starts the backoff after a failed request other than a conflict. If the error is permanent, the surge becomes
    /// impossible, unless it has already begun.
    fn record_failure(&mut self, candidate: &Candidate, error: &kube::Error) {
        let uid = &candidate.pod.uid;

        // A conflict needs no backoff. It only means that the Deployment must be read again, which the next pass does.
        if status_code(error) == Some(409) {
            self.retries.reset(uid);
        } else {
            self.retries.record_failure(uid.clone());
        }

        // A transient error says nothing about the Deployment, and a surge that has begun is never abandoned.
        let is_transient = matches!(status_code(error), None | Some(409 | 429 | 500..));
        let has_begun =
            self.last_checks.get(uid).is_some_and(|check| matches!(check.status, SurgeStatus::Begun { .. }));
        if has_begun || is_transient {
            tracing::debug!(deployment = candidate.surge.deployment, %error, "trying again");
            return;
        }

        let status = SurgeStatus::Impossible(error_message(error));
        self.last_checks
            .insert(uid.clone(), LastCheck { status, checked_at: Instant::now(), was_attempted: false });
    }

    /// Returns an error message if RBAC forbids patching Deployments in this namespace. `None` if it is allowed, if the
    /// check fails, and in shadow mode.
    async fn permission_denial(&mut self, namespace: &Arc<str>) -> Option<String> {
        let is_shadow = self.events.is_none();
        if is_shadow {
            return None;
        }

        if !self.permission_checks.contains_key(namespace) {
            let required = vec![Permission::new("patch", "apps", "deployments", Some(namespace))];
            let denial = match require_permissions(&self.client, required, PERMISSIONS_SOURCE).await {
                Err(error) if error.cause == ErrorCause::Permission => Some(error.message),
                _ => None,
            };
            self.permission_checks
                .insert(namespace.clone(), PermissionCheck { denial, checked_at: Instant::now() });
        }
        self.permission_checks.get(namespace)?.denial.clone()
    }

    /// The Deployments API of the candidate's namespace.
    fn deployments(&self, candidate: &Candidate) -> Api<Object> {
        Api::namespaced_with(
            self.client.clone(),
            &candidate.pod.spec.namespace,
            &object::DEPLOYMENTS.resource(),
        )
    }

    /// Sets [`MOVED_FROM`] in the pod template, or removes it if `moved_from` is `None`. Fails with a conflict if the
    /// Deployment has changed since it was read.
    async fn set_moved_from(
        &self,
        candidate: &Candidate,
        deployment: &Object,
        moved_from: Option<&str>,
    ) -> Result<(), kube::Error> {
        let patch = json!({
            "metadata": {"resourceVersion": deployment.value["metadata"]["resourceVersion"]},
            "spec": {"template": {"metadata": {"annotations": {MOVED_FROM: moved_from}}}},
        });
        let params = PatchParams { field_manager: Some("ostler".to_owned()), ..PatchParams::default() };
        self.deployments(candidate).patch(&candidate.surge.deployment, &params, &Patch::Merge(patch)).await?;
        Ok(())
    }

    /// Stores the status of each checked pod in the cache, for the planner and the evictor.
    fn publish_statuses(&self) {
        let mut surges = BTreeMap::new();
        for (uid, check) in &self.last_checks {
            let surge = match check.status {
                SurgeStatus::NotSingleReplica => None,
                SurgeStatus::Possible => Some(Surge::Possible),
                SurgeStatus::Impossible(_) => Some(Surge::Impossible),
                SurgeStatus::Begun { .. } => Some(Surge::Begun),
            };
            surges.insert(uid.clone(), surge);
        }
        let surges = Arc::new(surges);

        // An update wakes every controller and the planner, so skip it if nothing has changed.
        if self.cache.read(|facts| facts.surges != surges) == Some(true) {
            self.cache.update(|facts| {
                facts.surges = surges;
                true
            });
        }
    }

    /// Replaces the warnings that `ostler status` shows.
    fn publish_warnings(&self, candidates: &Candidates) {
        *self.warnings.lock() = self
            .last_checks
            .iter()
            .filter_map(|(uid, check)| blocked_node_warning(candidates.get(uid)?, &check.status))
            .take(WARNINGS_MAX)
            .collect();
    }
}

/// The warning for a pod that blocks its node's removal because it cannot surge. An unready pod needs no surge.
fn blocked_node_warning(candidate: &Candidate, status: &SurgeStatus) -> Option<String> {
    let SurgeStatus::Impossible(reason) = status else { return None };
    if !candidate.pod.is_ready {
        return None;
    }

    let namespace = &candidate.pod.spec.namespace;
    let name = &candidate.pod.name;
    let deployment = &candidate.surge.deployment;
    Some(format!(
        "pod {namespace}/{name} keeps its node, because Deployment {deployment} cannot start its successor \
         first: {reason}. To have it evicted instead, remove the annotation ostler.dev/surge"
    ))
}

/// Finds the pods whose Deployments must be checked.
fn find_candidates(facts: &Facts) -> Candidates {
    let mut candidates = Candidates::new();
    for pod in facts.pods.parsed.values() {
        if let Some(surge) = &pod.surge
            && pod.deletion_timestamp.is_none()
            && let Some(node_id) = &pod.node
            && let Some(node) = facts.nodes.get("", node_id.as_str())
        {
            let candidate = Candidate {
                pod: pod.clone(),
                surge: surge.clone(),
                is_node_draining: node.drain.is_some(),
                blocker: facts.second_pod_blocker(pod),
            };
            candidates.insert(pod.uid.clone(), candidate);
        }
    }

    // Skip a replacement pod until the old pod is terminating. Otherwise the rollout that has created the replacement
    // would be reported as an obstacle to moving it.
    let replacements: Vec<_> = candidates
        .values()
        .filter(|candidate| {
            candidate.surge.moved_from.as_deref().is_some_and(|uid| candidates.contains_key(uid))
        })
        .map(|candidate| candidate.pod.uid.clone())
        .collect();
    for uid in &replacements {
        candidates.remove(uid);
    }
    candidates
}

fn event_object(pod: &PodFacts) -> EventObject {
    EventObject::Pod { namespace: pod.spec.namespace.clone(), name: pod.name.clone(), uid: pod.uid.clone() }
}
