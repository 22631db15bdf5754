//! Moves the only pod of a Deployment by starting its successor first.
//!
//! Once the pod's node is tainted and being drained, an annotation in the pod template starts a rolling update. If the drain
//! ends first, the annotation gets its former value, so the old pod is the current one again and the controller deletes the
//! successor. The annotation names the old pod, so after a restart Ostler finds every surge that it has begun.

mod deployment;

use crate::cache::Cache;
use crate::map::{Facts, MOVED_FROM, PodFacts, SurgeFacts};
use crate::object::{self, Object};
use crate::publish::{Events, Line, On};
use crate::retries::Retries;
use deployment::{Finding, examine};
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_kube_client::{Cause, Permission, reason, require, status};
use ostler_model::kube::moves::Surge;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const TICK: Duration = Duration::from_secs(1);
/// Deployments are not watched. One is read again after this time, unless its pod is moving.
const REFRESH: Duration = Duration::from_secs(30);
/// Deployments that are read in one tick.
const READS_MAX: usize = 20;
/// A request that hangs must not hold up the other surges for long.
const DEADLINE: Duration = Duration::from_secs(10);
/// Pods that `ostler status` names.
const WARNINGS_MAX: usize = 10;
const GRANT: &str = "deploy/surge.yaml, or install the chart with `permissions.surge`";

/// Why pods that ask for a surge keep their node.
pub(crate) type Warnings = Arc<Mutex<Vec<String>>>;

/// A pod that asks for a surge.
struct Candidate {
    pod: Arc<PodFacts>,
    facts: Arc<SurgeFacts>,
    is_leaving: bool,
    /// Why no second pod can run beside it.
    blocker: Option<String>,
}

/// What is known of its Deployment.
struct Known {
    finding: Finding,
    read_at: Instant,
    /// The template has been changed in this drain. That is done once, or Ostler would fight a tool that changes it back.
    has_tried: bool,
}

pub(crate) struct Surges {
    client: Client,
    cache: Arc<Cache>,
    /// `None` in shadow mode, where nothing is written.
    events: Option<Events>,
    warnings: Warnings,
    /// By the unique id of the pod.
    known: BTreeMap<Arc<str>, Known>,
    /// Why Deployments may not be changed in a namespace, and when that was asked.
    denials: BTreeMap<Arc<str>, (Option<String>, Instant)>,
    /// By the unique id of the pod.
    retries: Retries<Arc<str>>,
}

impl Surges {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, events: Option<Events>, warnings: Warnings) -> Self {
        Self {
            client,
            cache,
            events,
            warnings,
            known: BTreeMap::new(),
            denials: BTreeMap::new(),
            retries: Retries::default(),
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(mut self) {
        loop {
            let candidates = self.cache.read(candidates);
            if let Some(candidates) = &candidates {
                self.tick(candidates).await;
            }
            if candidates.is_some_and(|candidates| candidates.is_empty()) {
                self.cache.for_surges.notified().await;
            }
            tokio::time::sleep(TICK).await;
        }
    }

    async fn tick(&mut self, candidates: &BTreeMap<Arc<str>, Candidate>) {
        self.known.retain(|uid, _| candidates.contains_key(uid));
        self.retries.retain(|uid| candidates.contains_key(uid));
        self.denials.retain(|_, (_, at)| at.elapsed() < REFRESH);
        let turn = |one: &Candidate| match self.known.get(&one.pod.uid) {
            None => Some((!one.is_leaving, None)),
            Some(Known { finding: Finding::Begun { .. }, read_at, .. }) => Some((false, Some(*read_at))),
            Some(Known { finding: Finding::Possible, read_at, .. }) if one.is_leaving => {
                Some((false, Some(*read_at)))
            }
            Some(known) => (known.read_at.elapsed() >= REFRESH).then_some((true, Some(known.read_at))),
        };
        let mut due: Vec<_> = candidates.values().filter_map(|one| Some((turn(one)?, one))).collect();
        due.retain(|(_, one)| self.retries.is_due(&one.pod.uid));
        due.sort_by_key(|&(turn, _)| turn);
        for (_, one) in due.into_iter().take(READS_MAX) {
            match tokio::time::timeout(DEADLINE, self.reconcile(one)).await {
                Ok(Ok(())) => self.retries.note(one.pod.uid.clone(), true),
                Ok(Err(error)) => self.failed(one, &error),
                Err(_) => tracing::debug!(deployment = one.facts.deployment, "the API server did not answer"),
            }
        }
        self.publish(candidates);
    }

    async fn reconcile(&mut self, one: &Candidate) -> Result<(), kube::Error> {
        let deployment = self.deployments(one).get(&one.facts.deployment).await?;
        let has_tried = one.is_leaving && self.known.get(&one.pod.uid).is_some_and(|known| known.has_tried);
        let mut finding = examine(&deployment.value, &one.pod.uid);
        if finding == Finding::Possible {
            let reverted = has_tried.then(|| format!("something has removed the annotation {MOVED_FROM}"));
            let obstacle = reverted.or(one.blocker.clone()).or(self.denial(&one.pod.spec.namespace).await);
            finding = obstacle.map_or(finding, Finding::Impossible);
        }
        let is_asked =
            self.cache.asked_to_leave().contains(&(one.pod.spec.namespace.clone(), one.pod.name.clone()));
        let finding = match (finding, self.events.clone()) {
            (Finding::Possible, Some(events)) if one.is_leaving && is_asked => {
                self.set_template(one, &deployment, Some(&one.pod.uid)).await?;
                let text = "starting its successor, because its node is drained".to_owned();
                events.tell(&on(&one.pod), &Line::normal("Surge", text)).await;
                Finding::Begun { is_done: false }
            }
            (Finding::Begun { is_done: false }, Some(events)) if !one.is_leaving => {
                self.set_template(one, &deployment, one.facts.moved_from.as_deref()).await?;
                let text = "the drain ended before its successor was ready, so the pod stays".to_owned();
                events.tell(&on(&one.pod), &Line::warning("SurgeUndone", text)).await;
                Finding::Impossible("its last surge has just been undone".to_owned())
            }
            (finding, _) => finding,
        };
        let has_tried = has_tried || one.is_leaving && matches!(finding, Finding::Begun { .. });
        self.known.insert(one.pod.uid.clone(), Known { finding, read_at: Instant::now(), has_tried });
        Ok(())
    }

    /// Nothing is concluded from a conflict or an outage, and a surge that has begun is not given up.
    fn failed(&mut self, one: &Candidate, error: &kube::Error) {
        // A conflict only means that the Deployment must be read again, which the next tick does.
        self.retries.note(one.pod.uid.clone(), status(error) == Some(409));
        let has_begun =
            self.known.get(&one.pod.uid).is_some_and(|known| matches!(known.finding, Finding::Begun { .. }));
        if has_begun || matches!(status(error), None | Some(409 | 429 | 500..)) {
            return tracing::debug!(deployment = one.facts.deployment, %error, "trying again");
        }
        let known =
            Known { finding: Finding::Impossible(reason(error)), read_at: Instant::now(), has_tried: false };
        self.known.insert(one.pod.uid.clone(), known);
    }

    async fn denial(&mut self, namespace: &Arc<str>) -> Option<String> {
        self.events.as_ref()?;
        if !self.denials.contains_key(namespace) {
            let wanted = vec![Permission::new("patch", "apps", "deployments", Some(namespace))];
            let denied = require(&self.client, wanted, GRANT)
                .await
                .err()
                .filter(|error| error.cause == Cause::Permission);
            self.denials.insert(namespace.clone(), (denied.map(|error| error.message), Instant::now()));
        }
        self.denials.get(namespace)?.0.clone()
    }

    fn deployments(&self, one: &Candidate) -> Api<Object> {
        Api::namespaced_with(self.client.clone(), &one.pod.spec.namespace, &object::DEPLOYMENTS.resource())
    }

    /// Holds only for the Deployment as it was read.
    async fn set_template(
        &self,
        one: &Candidate,
        deployment: &Object,
        moved_from: Option<&str>,
    ) -> Result<(), kube::Error> {
        let patch = json!({
            "metadata": {"resourceVersion": deployment.value["metadata"]["resourceVersion"]},
            "spec": {"template": {"metadata": {"annotations": {MOVED_FROM: moved_from}}}},
        });
        let params = PatchParams { field_manager: Some("ostler".to_owned()), ..PatchParams::default() };
        self.deployments(one).patch(&one.facts.deployment, &params, &Patch::Merge(patch)).await.map(drop)
    }

    /// Makes the findings known to plans, to drains and to people.
    fn publish(&self, candidates: &BTreeMap<Arc<str>, Candidate>) {
        let surge = |known: &Known| match known.finding {
            Finding::NotAlone => None,
            Finding::Possible => Some(Surge::Possible),
            Finding::Impossible(_) => Some(Surge::Impossible),
            Finding::Begun { .. } => Some(Surge::Begun),
        };
        let surges = Arc::new(self.known.iter().map(|(uid, known)| (uid.clone(), surge(known))).collect());
        if self.cache.read(|facts| facts.surges != surges) == Some(true) {
            self.cache.change(|facts| {
                facts.surges = surges;
                true
            });
        }
        let warning = |(uid, known): (&Arc<str>, &Known)| {
            let (Finding::Impossible(why), Candidate { pod, facts, .. }) =
                (&known.finding, candidates.get(uid)?)
            else {
                return None;
            };
            let (namespace, name, deployment) = (&pod.spec.namespace, &pod.name, &facts.deployment);
            pod.is_ready.then(|| {
                format!(
                    "pod {namespace}/{name} keeps its node, because Deployment {deployment} cannot start its successor \
                     first: {why}. To have it evicted instead, remove the annotation ostler.dev/surge"
                )
            })
        };
        *self.warnings.lock() = self.known.iter().filter_map(warning).take(WARNINGS_MAX).collect();
    }
}

/// A successor counts only once the old pod is leaving, or its own rollout would be reported as an obstacle.
fn candidates(facts: &Facts) -> BTreeMap<Arc<str>, Candidate> {
    let candidate = |pod: &Arc<PodFacts>| {
        let surge = pod.surge.clone().filter(|_| pod.gone_by.is_none())?;
        let node = facts.nodes.get("", pod.node.as_ref()?.as_str())?;
        let (is_leaving, blocker) = (node.drain.is_some(), facts.blocks_a_second(pod));
        Some((pod.uid.clone(), Candidate { pod: pod.clone(), facts: surge, is_leaving, blocker }))
    };
    let mut all: BTreeMap<_, _> = facts.pods.good.values().filter_map(candidate).collect();
    let follows = |one: &Candidate| one.facts.moved_from.as_deref().is_some_and(|old| all.contains_key(old));
    let successors: Vec<_> = all.values().filter(|one| follows(one)).map(|one| one.pod.uid.clone()).collect();
    successors.iter().for_each(|uid| drop(all.remove(uid)));
    all
}

fn on(pod: &PodFacts) -> On {
    On::Pod { namespace: pod.spec.namespace.clone(), name: pod.name.clone(), uid: pod.uid.clone() }
}
