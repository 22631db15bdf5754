//! Answers `ostler handover`: would the pods of some nodes get a place if they were evicted?
//!
//! The answer comes from a plan for a copy of the cluster in which they are pending. That plan is never carried out.

use crate::connections::Connections;
use crate::sources::within;
use ostler_model::kube::{Cluster, HandoverAnswer, HandoverQuestion, HandoverVerdict, NODE_POOL, Pod};
use ostler_model::{Millis, Timestamp, WorkloadPolicy};
use ostler_planner::{Reason, Snapshot, Vocabulary};
use std::sync::Arc;
use tokio::task::JoinSet;

const WRITE_WITHIN: Millis = Millis::secs(30);
/// A reason names every pool, and an annotation has little room.
const REASON_MAX: usize = 600;
const WORDS: Vocabulary = Vocabulary::Kubernetes;

/// Answers one question at a time. The others are still open in the next observation.
#[derive(Debug, Default)]
pub(crate) struct Handovers(JoinSet<()>);

impl Handovers {
    pub(crate) fn follow(&mut self, connections: &Connections, snapshot: &Arc<Snapshot>) {
        while self.0.try_join_next().is_some() {}
        let open = snapshot.kubernetes().and_then(|(_, cluster)| cluster.questions.first_key_value());
        let Some((node, question)) = open.filter(|_| self.0.is_empty()) else { return };
        let Some(connected) = connections.workload(&snapshot.workload) else { return };
        let (node, question, snapshot) = (node.clone(), question.clone(), snapshot.clone());
        self.0.spawn(async move {
            let judge =
                move || HandoverAnswer { id: question.id.clone(), verdict: verdict(&snapshot, &question) };
            let Ok(answer) = tokio::task::spawn_blocking(judge).await else { return };
            if let Err(failure) = within(WRITE_WITHIN, connected.workload.answer(&node, &answer)).await {
                tracing::warn!(%node, %failure, "cannot answer `ostler handover`");
            }
        });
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

/// Makes the pods of the question's nodes pending, and returns them with their full names.
fn evict(cluster: &mut Cluster, question: &HandoverQuestion, now: Timestamp) -> Vec<(String, Pod)> {
    // All of Karpenter's nodes are to go, so room on them does not count.
    for node in &mut cluster.nodes {
        let is_karpenters = node.labels.get(NODE_POOL).is_some_and(|pool| !pool.is_empty());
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
