//! Carries out the steps that [`Evictor`] decides for the nodes that are being drained.

use crate::cache::Cache;
use crate::config::Config;
use crate::nodes::Nodes;
use crate::now;
use crate::publish::{Events, Line, On};
use kube::Client;
use kube::api::Api;
use ostler_drain::{Answer, DrainPod, Evictor, Permits, Step};
use ostler_kube_client::{evict, reason, retry_after, status};
use ostler_model::{EndCause, Millis, NodeId};
use ostler_workload::Eviction;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// During a drain, times and budgets change without an event.
const TICK: Duration = Duration::from_millis(500);
/// A step goes over all pods, so what happens together should be seen together.
const PAUSE_BETWEEN_STEPS: Duration = Duration::from_millis(100);

#[derive(Clone)]
struct Calls {
    client: Client,
    cache: Arc<Cache>,
    nodes: Nodes,
    events: Events,
}

/// Runs until it is dropped.
pub(crate) async fn run(client: Client, cache: Arc<Cache>, events: Events, config: Config) {
    let calls = Calls { nodes: Nodes::new(client.clone()), client, cache: cache.clone(), events };
    let mut evictor = Evictor::default();
    let mut under_way = JoinSet::new();
    loop {
        let mut permits = cache.permits();
        let steps = decide(&mut evictor, &cache, &config, &mut permits);
        let is_draining = steps.is_some();

        let mut asked = BTreeSet::new();
        for step in steps.into_iter().flatten() {
            match step {
                Step::AskToLeave { pod, .. } => _ = asked.insert((pod.spec.namespace.clone(), pod.pod.name)),
                Step::Evict { ref node, .. }
                | Step::Mark { ref node, .. }
                | Step::Cancel { ref node, .. } => {
                    let cause = permits.get(node).copied().unwrap_or(EndCause::Asked);
                    under_way.spawn(calls.clone().carry_out(step, cause));
                }
            }
        }
        cache.ask_to_leave(asked);

        tokio::select! {
            () = cache.for_evictor.notified() => {}
            Some(Ok((step, answer))) = under_way.join_next() => evictor.note(&step, answer, now()),
            () = tokio::time::sleep(TICK), if is_draining => {}
        }
        tokio::time::sleep(PAUSE_BETWEEN_STEPS).await;
        while let Some(Ok((step, answer))) = under_way.try_join_next() {
            evictor.note(&step, answer, now());
        }
    }
}

/// Returns `None` if no node is being drained.
fn decide(evictor: &mut Evictor, cache: &Cache, config: &Config, permits: &mut Permits) -> Option<Vec<Step>> {
    let is_current = cache.is_current_enough_to_evict();

    cache.read(|facts| {
        let drains = facts.drains(facts.pods.good.values());
        if !config.needs_permits {
            permits.extend(drains.iter().map(|drain| (drain.node.clone(), EndCause::Asked)));
        }

        let is_draining = !drains.is_empty();
        let steps = evictor.step(&config.drain, drains, facts, permits, is_current, now());
        is_draining.then_some(steps)
    })?
}

impl Calls {
    async fn carry_out(self, step: Step, cause: EndCause) -> (Step, Answer) {
        let result = match &step {
            Step::Evict { node, pod } => self.evict(node, pod, cause).await,
            Step::Mark { node, marks } => self.nodes.mark(node, marks).await.inspect_err(|error| {
                tracing::warn!(%node, %error, "cannot note the drain's progress on the node, trying again later");
            }),
            Step::Cancel { node, why } => self.cancel(node, why).await,
            Step::AskToLeave { .. } => Ok(()),
        };
        (step, result.map_or_else(|error| answer(&error), |()| Answer::Accepted))
    }

    async fn evict(&self, node: &NodeId, pod: &DrainPod, cause: EndCause) -> Result<(), kube::Error> {
        let pods = Api::namespaced(self.client.clone(), &pod.spec.namespace);
        let result = evict(&pods, &pod.pod.name, &pod.pod.uid).await;
        match result.as_ref().map_err(status) {
            Ok(()) => self.report(node, pod, cause),
            // There was no answer, or the pod was already gone.
            Err(None | Some(404 | 409)) => {}
            Err(Some(_)) => self.cache.counts().pods.evictions_refused += 1,
        }
        result
    }

    fn report(&self, node: &NodeId, DrainPod { pod, spec, .. }: &DrainPod, cause: EndCause) {
        let name = format!("{}/{}", spec.namespace, pod.name);
        let owner = pod.owner.as_ref().map(|owner| format!("{}/{}", owner.kind, owner.name));
        let text = format!(
            "Ostler evicted this pod to remove node {node} (reason: {cause}). `ostler explain pod/{name}` says more"
        );
        self.cache.counts().evicted(Eviction { at: now(), node: node.clone(), cause, pod: name, owner });

        // The drain does not wait for the event.
        let on = On::Pod { namespace: spec.namespace.clone(), name: pod.name.clone(), uid: pod.uid.clone() };
        let events = self.events.clone();
        tokio::spawn(async move { events.tell(&on, &Line::normal("Evicted", text)).await });
    }

    async fn cancel(&self, node: &NodeId, why: &str) -> Result<(), kube::Error> {
        tracing::warn!(%node, why, "drain failed, the node stays");
        self.nodes.clear(node).await?;

        let line = Line::warning("ScaleDownFailed", format!("the node is not removed: {why}"));
        self.events.tell(&On::Node(node.clone()), &line).await;
        Ok(())
    }
}

fn answer(error: &kube::Error) -> Answer {
    let why = words(error);
    match status(error) {
        Some(404 | 409) => Answer::Gone,
        None | Some(502 | 504) => Answer::Lost { why },
        Some(_) => Answer::Refused {
            why,
            retry_after: retry_after(error).map(|asked| Millis::secs(asked.as_secs())),
        },
    }
}

/// What the API server says, with the budget that it names.
fn words(error: &kube::Error) -> String {
    let kube::Error::Api(status) = error else { return reason(error) };
    let causes = status.details.iter().flat_map(|details| &details.causes);
    let causes: Vec<_> = causes.map(|cause| cause.message.as_str()).filter(|text| !text.is_empty()).collect();
    if causes.is_empty() { status.message.clone() } else { causes.join("; ") }
}
