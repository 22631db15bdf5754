//! Carries out the steps of the common [`Evictor`] on some nodes, and waits until the evicted pods have been replaced.
//!
//! The nodes are cordoned, and get none of the marks of the daemon's drains. A running daemon would take those for its own.

use super::old::{Old, cordon};
use super::pods::{self, are_siblings, controller_name, full_name, is_leaving, is_ostler, is_ready};
use super::{Handover, POLL, blocker, failed};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use kube::{Client, ResourceExt};
use ostler_drain::{Answer, Evictor, Marks, Permits, Settings, Step, Survey, survey};
use ostler_kube_client::{KubeError, evict, now, reason, status};
use ostler_model::{EndCause, Millis, NodeId, Timestamp};
use ostler_workload_kubernetes::map::Facts;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How a drain ended.
pub(super) enum Drain {
    Done,
    /// A pod stays, but all evicted pods run. Other nodes can be tried.
    Refused(String),
    Failed(String),
}

pub(super) async fn drain(client: &Client, options: &Handover, batch: &[Old]) -> Result<Drain, KubeError> {
    let timeout = Millis(u64::try_from(options.timeout.as_millis()).unwrap_or(u64::MAX));
    let settings = Settings { timeout, ..blocker::drain_settings() };

    // The scheduler may still bind a pod for which it chose the node before the cordon.
    cordon(client, batch, true).await?;
    tokio::time::sleep(Duration::from_millis(settings.settle.0)).await;

    let mut drainer = Drainer::new(client, options, settings, batch);
    loop {
        if let Some(outcome) = drainer.round().await? {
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
    /// What the daemon would write on each node.
    marks: BTreeMap<NodeId, Marks>,
    /// The namespaces of all pods that were seen on the nodes.
    namespaces: BTreeSet<String>,
    /// The pods whose eviction was accepted, or that were gone already.
    evicted: Vec<Pod>,
    /// The pods of each controller, as they were before the first of them was evicted.
    before: Vec<Pod>,
    /// The unique ids of the pods whose eviction the API server has refused.
    refused: BTreeSet<String>,
    /// Why a pod must stay. From then on, nothing is evicted.
    protection: Option<String>,
    /// The timeout runs from the last eviction, because pods may have to leave one after another.
    deadline: Timestamp,
}

/// What one round has read.
struct Observation {
    /// All pods in [`Drainer::namespaces`].
    pods: Vec<Pod>,
    /// The pods that keep the nodes: those that must move, and evicted ones that have not stopped yet.
    on_nodes: Vec<Pod>,
    drains: Vec<ostler_drain::Drain>,
}

impl<'a> Drainer<'a> {
    fn new(client: &'a Client, options: &'a Handover, settings: Settings, batch: &[Old]) -> Self {
        let deadline = now() + settings.timeout;
        // Without `began`, the evictor leaves DaemonSets and load balancers alone. Karpenter sees to both when it deletes
        // the NodeClaim. Nor does it wait for an idle Ray worker to leave by itself.
        let marks = Marks { motive: blocker::MOTIVE, until: deadline, ..Marks::default() };
        Self {
            client,
            options,
            settings,
            evictor: Evictor::default(),
            marks: batch
                .iter()
                .filter_map(Old::name)
                .map(|node| (NodeId::new(node), marks.clone()))
                .collect(),
            namespaces: BTreeSet::new(),
            evicted: Vec::new(),
            before: Vec::new(),
            refused: BTreeSet::new(),
            protection: None,
            deadline,
        }
    }

    /// Reads the pods and evicts those that are due. Returns the outcome once there is one.
    async fn round(&mut self) -> Result<Option<Drain>, KubeError> {
        let Some(seen) = self.observe().await? else { return Ok(None) };
        let now = now();

        let mut is_empty = false;
        let mut cancelled = None;
        if self.protection.is_none() {
            let mut facts = pods::as_cluster(&seen.pods);
            pods::add_budgets(self.client, &self.namespaces, &mut facts).await;
            let is_stopping = seen.on_nodes.iter().any(is_leaving);
            is_empty = !is_stopping
                && survey(&seen.drains, &facts, &self.settings, now).iter().all(Survey::is_empty);

            let evicted_before = self.evicted.len();
            cancelled = self.step(&seen, &facts, now).await?;
            if now < self.deadline {
                // The evictor has given up early, because new pods keep starting on a node.
                self.protection = cancelled.take();
            }
            if self.evicted.len() > evicted_before {
                // The evictor takes a part of the pods in each step, so the next one follows at once.
                self.deadline = now + self.settings.timeout;
                return Ok(None);
            }
        }

        // A node returns to service only when the evicted pods run again, or when the time is up.
        let is_over = now >= self.deadline;
        if is_empty || is_over || self.protection.is_some() {
            match missing(self.client, self.options, &self.evicted, (&self.before, &seen.pods)).await {
                None if is_empty => return Ok(Some(Drain::Done)),
                None => return Ok(Some(Drain::Refused(self.why_not_empty(&seen, cancelled)))),
                Some(why) if is_over => {
                    let reasons: Vec<String> = self.protection.take().into_iter().chain([why]).collect();
                    return Ok(Some(Drain::Failed(reasons.join(", and "))));
                }
                Some(_) => {}
            }
        }
        tokio::time::sleep(POLL).await;
        Ok(None)
    }

    /// The nodes are read last, so that the gate sees a pod as it is just before its eviction. Returns `None` if they have
    /// pods of a namespace that was not read.
    async fn observe(&mut self) -> Result<Option<Observation>, KubeError> {
        let pods = pods::in_namespaces(self.client, &self.namespaces).await?;
        let mut seen = Observation { pods, on_nodes: Vec::new(), drains: Vec::new() };

        for (node, marks) in &self.marks {
            let mut on_node = pods::all_on_node(self.client, node.as_str()).await?;
            on_node.retain(|pod| pods::must_move(pod) || self.has_evicted(pod));

            match blocker::evictable(self.client, self.options, &on_node).await {
                Ok(pods) => seen.drains.push(ostler_drain::Drain {
                    node: node.clone(),
                    marks: marks.clone(),
                    is_silent: false,
                    is_held: false,
                    pods,
                    unreadable: None,
                }),
                Err(why) => _ = self.protection.get_or_insert(why),
            }
            seen.on_nodes.extend(on_node);
        }

        // A pod may have been created between the two reads.
        for pod in &seen.on_nodes {
            if !seen.pods.iter().any(|listed| listed.metadata.uid == pod.metadata.uid) {
                seen.pods.push(pod.clone());
            }
        }

        let known = self.namespaces.len();
        self.namespaces.extend(seen.on_nodes.iter().filter_map(ResourceExt::namespace));
        Ok((self.namespaces.len() == known).then_some(seen))
    }

    /// Carries out one step of the evictor. Returns the reason if that gives up.
    async fn step(
        &mut self,
        seen: &Observation,
        facts: &Facts,
        now: Timestamp,
    ) -> Result<Option<String>, KubeError> {
        let permits: Permits = self.marks.keys().map(|node| (node.clone(), EndCause::Asked)).collect();
        for step in self.evictor.step(&self.settings, seen.drains.clone(), facts, &permits, true, now) {
            let answer = match &step {
                Step::Evict { pod, .. } => self.evict(&pod.pod.uid, seen).await?,
                Step::Mark { node, marks } => {
                    self.marks.insert(node.clone(), marks.clone());
                    Answer::Accepted
                }
                Step::Cancel { why, .. } => return Ok(Some(why.clone())),
                // Only an idle Ray worker gets here, and it is evicted instead.
                Step::AskToLeave { .. } => continue,
            };
            self.evictor.note(&step, answer, now);
        }
        Ok(None)
    }

    async fn evict(&mut self, uid: &str, seen: &Observation) -> Result<Answer, KubeError> {
        let Some(pod) = seen.on_nodes.iter().find(|pod| pod.uid().as_deref() == Some(uid)) else {
            return Ok(Answer::Gone);
        };
        let retry = |why: String| Answer::Refused { why, retry_after: Some(Millis::secs(POLL.as_secs())) };

        // The evictor keeps one of several replicas ready, but it would evict an Ostler that has become the only one.
        if is_ostler(pod) && !pods::has_stand_in(pod, &seen.pods) {
            return Ok(retry("it is the only Ostler that is ready".to_owned()));
        }

        let api: Api<Pod> = Api::namespaced(self.client.clone(), &pod.namespace().unwrap_or_default());
        let answer = match evict(&api, &pod.name_any(), uid).await {
            Ok(()) => Answer::Accepted,
            Err(error) => match status(&error) {
                Some(404 | 409) => Answer::Gone,
                // Its disruption budget allows nothing (429), or it has two budgets (500).
                Some(429 | 500) => {
                    self.refused.insert(uid.to_owned());
                    return Ok(retry(reason(&error)));
                }
                _ => return Err(failed("evict a pod")(error)),
            },
        };

        if !self.before.iter().any(|other| are_siblings(pod, other)) {
            self.before.extend(seen.pods.iter().filter(|other| are_siblings(pod, other)).cloned());
        }
        if !self.has_evicted(pod) {
            self.evicted.push(pod.clone());
        }
        Ok(answer)
    }

    fn has_evicted(&self, pod: &Pod) -> bool {
        self.evicted.iter().any(|evicted| evicted.metadata.uid == pod.metadata.uid)
    }

    fn why_not_empty(&self, seen: &Observation, cancelled: Option<String>) -> String {
        if let Some(why) = &self.protection {
            return why.clone();
        }
        let is_refused = |pod: &&Pod| pod.uid().is_some_and(|uid| self.refused.contains(&uid));
        let refused = seen.on_nodes.iter().find(is_refused);
        if refused.is_none()
            && let Some(why) = cancelled
        {
            return why;
        }
        if refused.is_none()
            && let Some(pod) = seen.on_nodes.iter().find(|pod| is_leaving(pod))
        {
            return format!(
                "pod {} did not leave in time; it is still stopping, so try a longer --timeout",
                full_name(pod)
            );
        }
        let pod = refused.or(seen.on_nodes.first()).map(full_name).unwrap_or_default();
        format!("pod {pod} did not leave in time; see its disruption budget")
    }
}

/// What is not back yet. A controller must have as many pods as before and as many ready ones, unless it has been scaled down.
async fn missing(
    client: &Client,
    options: &Handover,
    moving: &[Pod],
    (before, now): (&[Pod], &[Pod]),
) -> Option<String> {
    for example in pods::examples(moving) {
        let count = |pods: &[Pod], counts: fn(&Pod) -> bool| {
            pods.iter().filter(|pod| are_siblings(example, pod) && counts(pod)).count() as u64
        };
        let lacks =
            |counts: fn(&Pod) -> bool, most: u64| count(now, counts) < count(before, counts).min(most);
        let exists = |pod: &Pod| !is_leaving(pod);
        if !lacks(exists, u64::MAX) && !lacks(is_ready, u64::MAX) {
            continue;
        }
        let most = pods::replicas(client, example).await.map_or(u64::MAX, |replicas| replicas.wanted);
        let owner = controller_name(example);
        if lacks(exists, most) {
            return Some(format!(
                "{owner} has not created its evicted pods again. Its events may name a quota or an admission policy"
            ));
        }
        if lacks(is_ready, most) {
            let unready =
                now.iter().filter(|pod| are_siblings(example, pod) && exists(pod) && !is_ready(pod));
            let pod = full_name(unready.max_by_key(|pod| pod.creation_timestamp()).unwrap_or(example));
            let advice = if options.is_back {
                "its events and Karpenter's log".to_owned()
            } else {
                format!("its events and `ostler explain {pod}`")
            };
            return Some(format!("pod {pod} of {owner} is not ready in time; see {advice}"));
        }
    }
    None
}
