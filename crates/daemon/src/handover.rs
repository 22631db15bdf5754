//! Answers `ostler handover`: would the pods of some nodes get a place if they were evicted?
//!
//! The answer comes from a plan for a copy of the cluster in which they are pending. That plan is never carried out.

mod preview;

use crate::connections::Connections;
use crate::sources::within;
use ostler_lifecycle::StateName;
use ostler_model::kube::{
    Cluster, HandoverAnswer, HandoverQuestion, HandoverVerdict, NODE_POOL, OWN_POOL, Pod,
};
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadPolicy};
use ostler_planner::Report;
use ostler_planner::{Reason, Snapshot, Vocabulary};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

const WRITE_WITHIN: Millis = Millis::secs(30);
/// A reason names every pool, and an annotation has little room.
const REASON_MAX: usize = 600;
const WORDS: Vocabulary = Vocabulary::Kubernetes;

/// Answers one question at a time. The others are still open in the next observation.
#[derive(Debug, Default)]
pub(crate) struct Handovers {
    answering: JoinSet<()>,
    /// The id of a question, and the launches that its answer waits for.
    awaited: (String, BTreeSet<InstanceId>),
}

impl Handovers {
    pub(crate) fn follow(&mut self, connections: &Connections, snapshot: &Arc<Snapshot>, report: &Report) {
        while self.answering.try_join_next().is_some() {}
        let open = snapshot.kubernetes().and_then(|(_, cluster)| cluster.questions.first_key_value());
        let Some((node, question)) = open.filter(|_| self.answering.is_empty()) else { return };
        let Some((connected, config)) = connections.workload(&snapshot.workload).zip(connections.config())
        else {
            return;
        };
        if question.launches_first && self.awaits_launches(question, report) {
            return;
        }

        let (node, question, snapshot) = (node.clone(), question.clone(), snapshot.clone());
        let prices = connections.live_prices();
        self.answering.spawn(async move {
            let judge = move || HandoverAnswer {
                verdict: verdict(&snapshot, &question),
                preview: question
                    .takeover
                    .as_ref()
                    .and_then(|takeover| preview::of(&snapshot, &config, &prices, takeover)),
                id: question.id,
            };
            let Ok(answer) = tokio::task::spawn_blocking(judge).await else { return };
            if let Err(failure) = within(WRITE_WITHIN, connected.workload.answer(&node, &answer)).await {
                tracing::warn!(%node, %failure, "cannot answer `ostler handover`");
            }
        });
    }

    /// A busy cluster always launches something. So only the launches of the first plan count, until one of them fails.
    fn awaits_launches(&mut self, question: &HandoverQuestion, report: &Report) -> bool {
        use StateName::{Allocated, Installing, Queued, Requested, Running};
        let in_states = |states: &[StateName]| -> BTreeSet<InstanceId> {
            report
                .instances
                .iter()
                .filter(|one| states.contains(&one.state))
                .map(|one| one.instance.clone())
                .collect()
        };
        let coming = in_states(&[Queued, Requested, Allocated, Installing]);

        let left = &self.awaited.1 - &in_states(&[Running]);
        let goes_on = self.awaited.0 == question.id && left.is_subset(&coming);
        self.awaited = (question.id.clone(), if goes_on { left } else { coming });
        !self.awaited.1.is_empty()
    }
}

fn verdict(snapshot: &Snapshot, question: &HandoverQuestion) -> HandoverVerdict {
    if snapshot.policy.shutdown.is_some() {
        return HandoverVerdict::Held("it is removing all of its machines".to_owned());
    }
    let is_listed = |provider| snapshot.listings.get(provider).is_some_and(|listing| listing.result.is_ok());
    if !snapshot.offerings.iter().any(|offering| is_listed(&offering.pool.provider)) {
        return HandoverVerdict::Held("none of its providers answers".to_owned());
    }
    if let Some(pool) = suspended_pool(snapshot, question) {
        return HandoverVerdict::Held(format!("Karpenter still runs the static NodePool {pool}"));
    }

    let mut copy = snapshot.clone();
    if let WorkloadPolicy::Kubernetes(policy) = &mut copy.policy.workload {
        policy.new_pod_delay = Millis(0);
    }
    let state = copy.state.as_mut().and_then(|observed| observed.result.as_mut().ok());
    let Some(cluster) = state.and_then(|state| state.cluster.as_mut()).map(Arc::make_mut) else {
        return HandoverVerdict::Held("it cannot observe the cluster".to_owned());
    };
    let evicted = evict(cluster, question, snapshot.now);
    let report = ostler_planner::plan(&copy).report;
    if let Some(hold) = &report.hold {
        return HandoverVerdict::Held(hold.text(WORDS, report.at));
    }
    let why_unplaced = |(name, pod): &(String, Pod)| {
        let ignored = report.pods.iter().flat_map(|pods| &pods.ignored).find(|(ignored, _)| ignored == name);
        let why = ignored.map(|(_, why)| why.clone()).or_else(|| {
            let left = report.unplaced.iter().find(|left| left.index == pod.spec as usize)?;
            Some(Reason::Infeasible { why: left.why.clone() }.text(WORDS, report.at))
        })?;
        Some(format!("pod {name} would get no node from Ostler: {why}").chars().take(REASON_MAX).collect())
    };
    evicted.iter().find_map(why_unplaced).map_or(HandoverVerdict::Placed, HandoverVerdict::Unplaced)
}

/// Ostler learns with its next listing that the NodePool of these nodes has been stopped.
fn suspended_pool<'s>(snapshot: &'s Snapshot, question: &HandoverQuestion) -> Option<&'s Arc<str>> {
    let (policy, cluster) = snapshot.kubernetes()?;
    let nodes = cluster.nodes.iter().filter(|node| question.nodes.contains(&node.id));
    nodes
        .filter_map(|node| node.labels.get(NODE_POOL))
        .find(|&pool| policy.pools.get(&**pool).is_some_and(|rules| rules.is_suspended))
}

/// Makes the pods of the question's nodes pending, and returns them with their full names.
fn evict(cluster: &mut Cluster, question: &HandoverQuestion, now: Timestamp) -> Vec<(String, Pod)> {
    // All of Karpenter's nodes are to go, so room on them does not count.
    for node in &mut cluster.nodes {
        let is_karpenters = node.labels.get(NODE_POOL).is_some_and(|pool| !pool.is_empty())
            && !node.labels.contains_key(OWN_POOL);
        node.unschedulable |= is_karpenters || question.nodes.contains(&node.id);
    }
    let mut evicted = Vec::new();
    for pod in cluster.pods.iter_mut().filter(|pod| pod.is_movable()) {
        if pod.node.take_if(|node| question.nodes.contains(node)).is_some() {
            pod.created_at = now;
            let namespace = cluster.specs.get(pod.spec as usize).map_or("", |spec| &spec.namespace);
            evicted.push((format!("{namespace}/{}", pod.name), pod.clone()));
        }
    }
    evicted
}
