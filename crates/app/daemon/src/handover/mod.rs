//! Answers `ostler handover`: would the pods of some nodes get a place if they were evicted?
//!
//! The answer comes from a plan for a copy of the cluster in which they are pending. That plan is never carried out.

mod cluster_autoscaler;
mod coverage;
mod preview;

pub(crate) use cluster_autoscaler::ClusterAutoscalers;

use crate::run::sources::within;
use crate::status::status_store::StatusStore;
use ostler_catalogue::Live;
use ostler_config::Configuration;
use ostler_lifecycle::StateName;
use ostler_migrate::common::handover::Answer;
use ostler_model::kube::{
    Cluster, HandoverAnswer, HandoverQuestion, HandoverVerdict, NODE_POOL, OWN_POOL, Pod,
};
use ostler_model::{InstanceId, Millis, ProviderId, Timestamp, WorkloadPolicy};
use ostler_planner::Report;
use ostler_planner::{Reason, Snapshot, Vocabulary};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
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
    /// The ids of the questions that a shadow has answered. They stay open on their nodes.
    answered: BTreeSet<String>,
}

impl Handovers {
    pub(crate) fn follow(&mut self, status: &Arc<StatusStore>, snapshot: &Arc<Snapshot>, report: &Report) {
        while self.answering.try_join_next().is_some() {}
        let Some((_, cluster)) = snapshot.kubernetes().filter(|_| self.answering.is_empty()) else { return };
        self.answered.retain(|id| cluster.questions.values().any(|question| question.id == *id));

        let open = cluster.questions.iter().find(|(_, question)| !self.answered.contains(&question.id));
        let Some((node, question)) = open else { return };
        let connections = &status.connections;
        let Some((connected, config)) = connections.workload(&snapshot.workload).zip(connections.config())
        else {
            return;
        };

        let is_shadow = snapshot.policy.is_shadow();
        if is_shadow {
            self.answered.insert(question.id.clone());
        } else if question.launches_first && self.awaits_launches(question, report) {
            return;
        }

        let (node, question, snapshot) = (node.clone(), question.clone(), snapshot.clone());
        let (prices, status) = (connections.live_prices(), status.clone());
        self.answering.spawn(async move {
            let id = question.id.clone();
            let judge = move || json!(answer(&snapshot, &config, &prices, &question));
            let Ok(answer) = tokio::task::spawn_blocking(judge).await else { return };

            if is_shadow {
                *status.handover_answer.lock() = answer;
                return;
            }
            let written =
                within(WRITE_WITHIN, connected.workload.answer(&node, &id, &answer.to_string())).await;
            if let Err(failure) = written {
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

fn answer(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, Live>,
    question: &HandoverQuestion,
) -> Answer {
    let mut copy = snapshot.clone();
    if let WorkloadPolicy::Kubernetes(policy) = &mut copy.policy.workload {
        (policy.shadow, policy.new_pod_delay) = (false, Millis(0));
    }

    let mut coverage = coverage::of(&copy, config);
    let mut about_nodes =
        HandoverAnswer { id: question.id.clone(), verdict: verdict(&copy, question), preview: None };

    if let Some(takeover) = &question.takeover {
        coverage::assume_takeover(&mut copy, takeover);
        about_nodes.preview = preview::of(&copy, config, prices, takeover);
        if takeover.after.is_none() {
            coverage.stranded = coverage::stranded(copy, takeover);
        }
    }
    Answer { about_nodes, coverage: Some(coverage) }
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
        return HandoverVerdict::Held(format!("Karpenter still runs NodePool {pool}"));
    }

    let mut copy = snapshot.clone();
    let Some(cluster) = cluster_of(&mut copy) else {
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
            let left = report.unplaced.iter().find(|left| left.index == pod.spec.index())?;
            Some(Reason::Infeasible { why: left.why.clone() }.text(WORDS, report.at))
        })?;
        Some(format!("pod {name} would get no node from Ostler: {why}").chars().take(REASON_MAX).collect())
    };
    evicted.iter().find_map(why_unplaced).map_or(HandoverVerdict::Placed, HandoverVerdict::Unplaced)
}

fn cluster_of(copy: &mut Snapshot) -> Option<&mut Cluster> {
    let state = copy.state.as_mut()?.result.as_mut().ok()?;
    state.cluster.as_mut().map(Arc::make_mut)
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
            let namespace = cluster.specs.get(pod.spec.index()).map_or("", |spec| &spec.namespace);
            evicted.push((format!("{namespace}/{}", pod.name), pod.clone()));
        }
    }
    evicted
}
