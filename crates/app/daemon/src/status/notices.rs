//! Events on pods and nodes of a Kubernetes cluster, and the status in its ConfigMap.

use ostler_lifecycle::StateName;
use ostler_model::WorkloadState;
use ostler_model::kube::{Cluster, Pod};
use ostler_planner::{NodeStays as Keep, PoolReport, Reason, Report, Vocabulary};
use ostler_workload::{Closing, NodeNews, NodeNotice, PodNews, PodNotice};
use std::collections::BTreeMap;
use std::fmt::Write;

/// Pods of one spec that get an event; the others would all say the same.
const LIKE: usize = 50;
const WORDS: Vocabulary = Vocabulary::Kubernetes;
/// With more pools or offerings, only those in use are listed, so that the text fits into a ConfigMap.
const POOLS_MAX: usize = 100;

/// Which pods get a node, and why others do not.
pub(crate) fn pods(state: &WorkloadState, report: &Report) -> Vec<PodNotice> {
    let (Some(cluster), Some(pods)) = (&state.cluster, &report.pods) else { return Vec::new() };
    let waiting = cluster.pods.iter().filter(|pod| pod.waits());
    let by_uid: BTreeMap<&str, &Pod> = waiting.clone().map(|pod| (&*pod.uid, pod)).collect();
    let mut notices = Vec::new();
    for (uid, pool) in &pods.bring_nodes {
        let Some(pod) = by_uid.get(uid.as_str()) else { continue };
        let text = format!("adding a node to pool {pool}");
        notices.extend(notice(cluster, pod, PodNews::TriggeredScaleUp, text));
    }
    for left in &report.unplaced {
        let text = Reason::Infeasible { why: left.why.clone() }.text(WORDS, report.at);
        let like = waiting.clone().filter(|pod| pod.spec.index() == left.index && pod.ignored.is_none());
        let told = like.take(LIKE.min(usize::try_from(left.count).unwrap_or(LIKE)));
        notices.extend(told.filter_map(|pod| notice(cluster, pod, PodNews::NotTriggerScaleUp, text.clone())));
    }
    notices
}

fn notice(cluster: &Cluster, pod: &Pod, news: PodNews, text: String) -> Option<PodNotice> {
    let namespace = cluster.spec(pod.spec)?.namespace.clone();
    Some(PodNotice { namespace, name: pod.name.clone(), uid: pod.uid.clone(), news, text })
}

/// Which nodes are being removed, and which drains failed.
pub(crate) fn nodes(report: &Report) -> Vec<NodeNotice> {
    if report.pods.is_none() {
        return Vec::new();
    }
    let notice = |one: &ostler_planner::InstanceReport| {
        let node = one.node.clone()?;
        let (news, text) = match (one.state, &one.reason) {
            (StateName::DrainRequested | StateName::Draining, Some(reason)) => {
                (NodeNews::ScaleDown, format!("removing the node: {}", reason.text(WORDS, report.at)))
            }
            (StateName::Running, Some(reason @ Reason::NodeKept { why: Keep::DrainFailed })) => {
                (NodeNews::ScaleDownFailed, reason.text(WORDS, report.at))
            }
            _ => return None,
        };
        Some(NodeNotice { node, news, text })
    };
    report.instances.iter().filter_map(notice).collect()
}

/// Which nodes are open, and which are closed.
pub(crate) fn closing(report: &Report) -> Vec<Closing> {
    let ours = report.instances.iter().filter(|_| report.pods.is_some());
    ours.filter_map(|one| {
        Some(Closing { cloud: one.cloud.clone()?, node: one.node.clone(), taints: one.taints() })
    })
    .collect()
}

/// The status as text, without anything that changes with time alone.
pub(crate) fn status(report: &Report) -> String {
    let Some(pods) = &report.pods else { return String::new() };
    let mut text = String::new();
    if let Some(hold) = &report.hold {
        let _ = writeln!(text, "paused: {}", hold.text(WORDS, report.at));
    }
    for warning in &report.warnings {
        let _ = writeln!(text, "warning: {}", warning.reason.text(WORDS, report.at));
    }
    let _ = writeln!(
        text,
        "pending pods: {}\npending pods with a node: {}\nnode pools:",
        pods.waiting, pods.placed
    );
    let is_listed = |pool: &&PoolReport| {
        report.pools.len() <= POOLS_MAX || !pool.states.is_empty() || pool.last_refusal.is_some()
    };
    for pool in report.pools.iter().filter(is_listed) {
        let states: Vec<String> = pool.states.iter().map(|(state, n)| format!("{n} {state}")).collect();
        let states = if states.is_empty() { "none".to_owned() } else { states.join(", ") };
        let _ = write!(text, "  {} ({} to {}): {states}", pool.pool, pool.min, pool.max);
        match &pool.last_refusal {
            Some(refusal) => {
                let _ = writeln!(text, "; last launch failed: {refusal}");
            }
            None => text.push('\n'),
        }
    }
    if !report.unplaced.is_empty() {
        text.push_str("pods without a node:\n");
    }
    for left in &report.unplaced {
        let why = Reason::Infeasible { why: left.why.clone() }.text(WORDS, report.at);
        let _ = writeln!(text, "  {} ({}): {why}", left.demand, left.count);
    }
    text
}
