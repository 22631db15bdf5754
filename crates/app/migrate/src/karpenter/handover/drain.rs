//! Drains a batch of nodes for `ostler handover`, which moves pods from Karpenter's nodes to Ostler's, or back. It runs
//! the same [`Evictor`] (the state machine that decides which pod to evict next) as the daemon, and waits until the
//! evicted pods have been replaced.
//!
//! The nodes are only cordoned. They do not get the daemon's drain annotations, because a running daemon would mistake
//! them for its own drains.

use super::old_node::{OldNode, cordon};
use super::pods::{self, are_siblings, controller_name, full_name, is_ostler, is_ready, is_terminating};
use super::{Handover, POLL_INTERVAL, blocker, failed};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use kube::{Client, ResourceExt};
use ostler_drain::{
    ApiResponse, DrainAnnotations, DrainStatus, Evictor, PermittedDrains, Settings, Step, drain_statuses,
};
use ostler_kube_client::{KubeError, error_message, evict, now, status_code};
use ostler_model::kube::{MovingApps, NodeRoles, apps_without_pdb};
use ostler_model::{Millis, NodeId, RemovalCause, Timestamp};
use ostler_workload_kubernetes::map::{Facts, workload_state};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How the drain of a batch ended.
pub(super) enum DrainOutcome {
    /// The nodes are empty, and all evicted pods have been replaced.
    Done,
    /// A pod could not be evicted, but all evicted pods have been replaced. The handover can continue with other nodes.
    Refused(String),
    /// The handover must stop, for example because an evicted pod was not replaced in time.
    Failed(String),
}

/// Cordons and drains the nodes. The caller must uncordon them unless the outcome is [`DrainOutcome::Done`].
pub(super) async fn drain(
    client: &Client,
    options: &Handover,
    batch: &[OldNode],
) -> Result<DrainOutcome, KubeError> {
    let timeout = Millis(u64::try_from(options.timeout.as_millis()).unwrap_or(u64::MAX));
    let settings = Settings { timeout, ..blocker::drain_settings() };

    // The scheduler may still bind a pod for which it chose the node before the cordon.
    cordon(client, batch).await?;
    tokio::time::sleep(Duration::from_millis(settings.settle.0)).await;

    let mut drainer = Drainer::new(client, options, settings, batch);
    loop {
        if let Some(outcome) = drainer.run_round().await? {
            return Ok(outcome);
        }
    }
}

/// The state of the drain of one batch of nodes.
struct Drainer<'a> {
    client: &'a Client,
    options: &'a Handover,
    settings: Settings,
    evictor: Evictor,
    moving_apps: MovingApps,
    /// The drain annotations of each node. The daemon would write them to the node, but here they stay in memory.
    annotations: BTreeMap<NodeId, DrainAnnotations>,
    /// The namespaces of all pods that were observed on the nodes.
    namespaces: BTreeSet<String>,
    /// The pods whose eviction was accepted, or that were already deleted.
    evicted: Vec<Pod>,
    /// All pods of each affected controller, as they were before the first of them was evicted.
    baseline: Vec<Pod>,
    /// The UIDs of the pods whose eviction the API server has refused.
    refused: BTreeSet<String>,
    /// Why a pod must stay. Once this is set, nothing more is evicted.
    blocked_by: Option<String>,
    /// The timeout restarts with each eviction, because pods may have to move one after another.
    deadline: Timestamp,
}

/// The pods that one round of the drain has read.
struct Observation {
    /// All pods in [`Drainer::namespaces`].
    pods: Vec<Pod>,
    /// The pods that keep the nodes from being empty: those that must move, and evicted ones that are still
    /// terminating.
    on_nodes: Vec<Pod>,
    /// The evictor's input for each node whose pods may all be evicted.
    drains: Vec<ostler_drain::Drain>,
}

impl<'a> Drainer<'a> {
    fn new(client: &'a Client, options: &'a Handover, settings: Settings, batch: &[OldNode]) -> Self {
        let deadline = now() + settings.timeout;
        // `motive` selects the eviction rules. `started_at` stays unset, so the evictor ignores DaemonSet pods and load
        // balancers, which Karpenter handles when it deletes the NodeClaim. The evictor then also does not wait for an
        // idle Ray worker to exit by itself.
        let annotations =
            DrainAnnotations { motive: blocker::MOTIVE, deadline, ..DrainAnnotations::default() };
        Self {
            client,
            options,
            settings,
            evictor: Evictor::default(),
            moving_apps: MovingApps::default(),
            annotations: batch
                .iter()
                .filter_map(OldNode::name)
                .map(|node| (NodeId::new(node), annotations.clone()))
                .collect(),
            namespaces: BTreeSet::new(),
            evicted: Vec::new(),
            baseline: Vec::new(),
            refused: BTreeSet::new(),
            blocked_by: None,
            deadline,
        }
    }

    /// Reads the pods, and evicts those that the evictor selects next. Returns `None` while the drain continues.
    async fn run_round(&mut self) -> Result<Option<DrainOutcome>, KubeError> {
        let Some(observation) = self.observe().await? else { return Ok(None) };
        let now = now();

        let mut is_empty = false;
        let mut cancelled = None;
        if self.blocked_by.is_none() {
            // `facts` is the evictor's view of the cluster: the pods and their PodDisruptionBudgets.
            let mut facts = pods::to_cluster_facts(&observation.pods);
            pods::add_budgets(self.client, &self.namespaces, &mut facts).await;
            let has_terminating_pods = observation.on_nodes.iter().any(is_terminating);
            is_empty = !has_terminating_pods
                && drain_statuses(&observation.drains, &facts, &self.settings, now)
                    .iter()
                    .all(DrainStatus::is_empty);

            let evicted_before = self.evicted.len();
            cancelled = self.step(&observation, &facts, now).await?;
            if now < self.deadline {
                // The evictor may cancel early, because new pods keep starting on a node. Evict nothing more then.
                self.blocked_by = cancelled.take();
            }
            if self.evicted.len() > evicted_before {
                // The evictor evicts only some of the pods in each step, so run the next step without a pause.
                self.deadline = now + self.settings.timeout;
                return Ok(None);
            }
        }

        // Before a node is deleted or uncordoned, wait until the evicted pods have been replaced or the time is up.
        let is_timed_out = now >= self.deadline;
        if is_empty || is_timed_out || self.blocked_by.is_some() {
            match self.missing_replacement(&observation.pods).await {
                None if is_empty => return Ok(Some(DrainOutcome::Done)),
                None => return Ok(Some(DrainOutcome::Refused(self.why_not_empty(&observation, cancelled)))),
                Some(why) if is_timed_out => {
                    let reasons: Vec<String> = self.blocked_by.take().into_iter().chain([why]).collect();
                    return Ok(Some(DrainOutcome::Failed(reasons.join(", and "))));
                }
                Some(_) => {}
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        Ok(None)
    }

    /// Reads the pods of the known namespaces, and then those of the nodes, so that the eviction rules see each pod as
    /// it is just before its eviction. Returns `None` if a node has pods of a new namespace, which the next call reads.
    async fn observe(&mut self) -> Result<Option<Observation>, KubeError> {
        let pods = pods::in_namespaces(self.client, &self.namespaces).await?;
        let mut observation = Observation { pods, on_nodes: Vec::new(), drains: Vec::new() };

        for (node, annotations) in &self.annotations {
            let mut on_node = pods::all_on_node(self.client, node.as_str()).await?;
            on_node.retain(|pod| pods::must_move(pod) || self.has_evicted(pod));

            match blocker::evictable(self.client, self.options, &on_node).await {
                Ok(pods) => observation.drains.push(ostler_drain::Drain {
                    node: node.clone(),
                    annotations: annotations.clone(),
                    is_unreachable: false,
                    is_protected: false,
                    pods,
                    unreadable_pod: None,
                }),
                Err(why) => {
                    self.blocked_by.get_or_insert(why);
                }
            }
            observation.on_nodes.extend(on_node);
        }

        // A pod may have been created between the two reads.
        for pod in &observation.on_nodes {
            if !observation.pods.iter().any(|listed| listed.metadata.uid == pod.metadata.uid) {
                observation.pods.push(pod.clone());
            }
        }

        let known_namespaces = self.namespaces.len();
        self.namespaces.extend(observation.on_nodes.iter().filter_map(ResourceExt::namespace));
        if self.namespaces.len() > known_namespaces {
            return Ok(None);
        }
        Ok(Some(observation))
    }

    /// Executes one step of the evictor. Returns the reason if the evictor cancels the drain.
    async fn step(
        &mut self,
        observation: &Observation,
        facts: &Facts,
        now: Timestamp,
    ) -> Result<Option<String>, KubeError> {
        // The evictor acts only on permitted drains. Permit all nodes of the batch, as removals that the user
        // requested.
        let nodes = self.annotations.keys().map(|node| (node.clone(), RemovalCause::Requested)).collect();
        self.update_moving_apps(facts, now);
        let permitted = PermittedDrains { nodes, min_ready: self.moving_apps.min_ready_by_app() };

        // The pods have just been read from the API server.
        let is_cache_fresh = true;
        let drains = observation.drains.clone();
        for step in self.evictor.step(&self.settings, drains, facts, &permitted, is_cache_fresh, now) {
            let response = match &step {
                Step::Evict { pod, .. } => self.evict(&pod.pod.uid, observation).await?,
                Step::Annotate { node, annotations } => {
                    self.annotations.insert(node.clone(), annotations.clone());
                    ApiResponse::Accepted
                }
                Step::Cancel { reason, .. } => return Ok(Some(reason.clone())),
                // This step is only for an idle Ray worker, which a handover evicts instead.
                Step::RequestMove { .. } => continue,
            };
            self.evictor.record_response(&step, response, now);
        }
        Ok(None)
    }

    /// Updates how many replicas of each app without a PodDisruptionBudget must stay ready, as the planner does for
    /// Ostler's own drains.
    fn update_moving_apps(&mut self, facts: &Facts, now: Timestamp) {
        let Some(cluster) = workload_state(facts, &BTreeMap::new(), now).cluster else { return };
        let apps = apps_without_pdb(&cluster, self.settings.expendable_below, now);
        let nodes = NodeRoles { draining: self.annotations.keys().collect(), ..NodeRoles::default() };
        self.moving_apps.update(&apps, &nodes, now);
    }

    /// Calls the Eviction API for one pod, and returns the response for the evictor.
    async fn evict(&mut self, uid: &str, observation: &Observation) -> Result<ApiResponse, KubeError> {
        let Some(pod) = observation.on_nodes.iter().find(|pod| pod.uid().as_deref() == Some(uid)) else {
            return Ok(ApiResponse::Gone);
        };
        let retry = |message: String| ApiResponse::Refused {
            message,
            retry_after: Some(Millis::secs(POLL_INTERVAL.as_secs())),
        };

        // The evictor keeps one of several replicas ready, but would evict an Ostler that has become the only replica.
        if is_ostler(pod) && !pods::has_ready_sibling(pod, &observation.pods) {
            return Ok(retry("it is the only Ostler that is ready".to_owned()));
        }

        let api: Api<Pod> = Api::namespaced(self.client.clone(), &pod.namespace().unwrap_or_default());
        let response = match evict(&api, &pod.name_any(), uid).await {
            Ok(()) => ApiResponse::Accepted,
            Err(error) => match status_code(&error) {
                Some(404 | 409) => ApiResponse::Gone,
                // The pod's PodDisruptionBudget allows no disruption (429), or the pod has two budgets (500).
                Some(429 | 500) => {
                    self.refused.insert(uid.to_owned());
                    return Ok(retry(error_message(&error)));
                }
                _ => return Err(failed("evict a pod")(error)),
            },
        };

        // At the first eviction of a controller's pod, remember all of its pods as the state to return to.
        if !self.baseline.iter().any(|other| are_siblings(pod, other)) {
            self.baseline.extend(observation.pods.iter().filter(|other| are_siblings(pod, other)).cloned());
        }
        if !self.has_evicted(pod) {
            self.evicted.push(pod.clone());
        }
        Ok(response)
    }

    fn has_evicted(&self, pod: &Pod) -> bool {
        self.evicted.iter().any(|evicted| evicted.metadata.uid == pod.metadata.uid)
    }

    /// Explains why the nodes still have pods. `cancelled` is the evictor's reason for cancelling the drain, if it has.
    fn why_not_empty(&self, observation: &Observation, cancelled: Option<String>) -> String {
        if let Some(why) = &self.blocked_by {
            return why.clone();
        }
        let is_refused = |pod: &&Pod| pod.uid().is_some_and(|uid| self.refused.contains(&uid));
        let refused = observation.on_nodes.iter().find(is_refused);
        if refused.is_none()
            && let Some(why) = cancelled
        {
            return why;
        }
        if refused.is_none()
            && let Some(pod) = observation.on_nodes.iter().find(|pod| is_terminating(pod))
        {
            return format!(
                "pod {} did not leave in time; it is still stopping, so try a longer --timeout",
                full_name(pod)
            );
        }
        let pod = refused.or(observation.on_nodes.first()).map(full_name).unwrap_or_default();
        format!("pod {pod} did not leave in time; see its disruption budget")
    }

    /// Describes the first controller that has not replaced its evicted pods. `None` if all of them have.
    ///
    /// A controller must have as many pods and as many ready pods as before the drain, unless it has been scaled down.
    async fn missing_replacement(&self, current: &[Pod]) -> Option<String> {
        for evicted in pods::one_per_controller(&self.evicted) {
            let before = PodCounts::new(evicted, &self.baseline);
            let after = PodCounts::new(evicted, current);
            if after.existing >= before.existing && after.ready >= before.ready {
                continue;
            }

            let desired =
                pods::replicas(self.client, evicted).await.map_or(u64::MAX, |replicas| replicas.desired);
            let owner = controller_name(evicted);
            if after.existing < before.existing.min(desired) {
                return Some(format!(
                    "{owner} has not created its evicted pods again. Its events may name a quota or an admission policy"
                ));
            }
            if after.ready < before.ready.min(desired) {
                // The newest unready pod is most likely the replacement.
                let unready = current
                    .iter()
                    .filter(|pod| are_siblings(evicted, pod) && !is_terminating(pod) && !is_ready(pod));
                let pod = full_name(unready.max_by_key(|pod| pod.creation_timestamp()).unwrap_or(evicted));
                let advice = if self.options.is_to_karpenter {
                    "its events and Karpenter's log".to_owned()
                } else {
                    format!("its events and `ostler explain {pod}`")
                };
                return Some(format!("pod {pod} of {owner} is not ready in time; see {advice}"));
            }
        }
        None
    }
}

/// The numbers of pods of one controller.
struct PodCounts {
    /// The pods that are not terminating.
    existing: u64,
    ready: u64,
}

impl PodCounts {
    /// Counts those of `pods` that have the same controller as `example`.
    fn new(example: &Pod, pods: &[Pod]) -> Self {
        let siblings = pods.iter().filter(|pod| are_siblings(example, pod));
        Self {
            existing: siblings.clone().filter(|pod| !is_terminating(pod)).count() as u64,
            ready: siblings.filter(|pod| is_ready(pod)).count() as u64,
        }
    }
}
