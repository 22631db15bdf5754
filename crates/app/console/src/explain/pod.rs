//! What there is to say about a pod: its node, or why it has none yet.

use super::facts::{Facts, held, state, state_for};
use super::{Because, Explanation};
use crate::language::tr;
use crate::view::{MachineView, WorkloadView};
use ostler_model::{NodeId, Timestamp};
use ostler_planner::{NodeStays, Reason, Vocabulary};
use ostler_wire::{PodStatusLine, WorkloadStatus};

const WORDS: Vocabulary = Vocabulary::Kubernetes;

pub(super) fn about_pod(
    pod: &PodStatusLine,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    now: Timestamp,
    mut facts: Facts,
) -> Explanation {
    facts.add(["created", "作成"], &facts.language.ago(now, Some(pod.created_at)));
    let mut reasons = held(workload, facts.language);
    let summary = match &pod.node {
        Some(node) => running(pod, node, status, workload, &mut facts),
        None => pending(pod, status, workload, &mut facts, &mut reasons, now),
    };
    Explanation {
        kind: "pod",
        term: "pod",
        name: pod.name.clone(),
        workload: Some(workload.name.clone()),
        summary,
        reasons,
        facts: facts.all,
        journal: Vec::new(),
        log: None,
        details: None,
    }
}

fn running(
    pod: &PodStatusLine,
    node: &NodeId,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    facts: &mut Facts,
) -> String {
    let language = facts.language;
    let summary = tr!(language, "runs on node {node}", "ノード {node} で動いている");
    let machine = workload.machines.iter().find(|machine| machine.node.as_deref() == Some(node.as_str()));
    let Some(machine) = machine else {
        facts.add(
            ["node", "ノード"],
            language.pick(["not launched by Ostler", "Ostler が起動したものではない"]),
        );
        return summary;
    };
    let (MachineView { instance, pool, .. }, state) = (machine, state_for(machine, language));
    facts.add(
        ["node", "ノード"],
        &tr!(language, "{instance} of pool {pool}, {state}", "プール {pool} の {instance}、{state}"),
    );
    let cause = machine.launched_for.map(|cause| language.launch_cause(cause, WORDS));
    facts.add(["node launched", "ノードを起動した理由"], &cause.unwrap_or_default());
    let mut records = status.report.iter().flat_map(|report| &report.instances);
    let record = records.find(|record| record.node.as_ref() == Some(node));
    let why = machine.why.as_ref().map_or("", |why| &why.text);
    let keeps = match record.and_then(|record| record.reason.as_ref()) {
        Some(Reason::NodeKept { why: stays }) if is_kept_by(stays, &pod.name) => {
            tr!(language, "yes: {why}", "はい: {why}")
        }
        Some(Reason::NodeKept { .. }) => {
            tr!(language, "no, but the node stays: {why}", "いいえ。ただしノードは残る: {why}")
        }
        _ => tr!(language, "no", "いいえ"),
    };
    facts.add(["keeps the node", "ノードを残す理由か"], &keeps);
    summary
}

/// The planner names one pod that keeps a node, with or without its namespace.
fn is_kept_by(why: &NodeStays, pod: &str) -> bool {
    match why {
        NodeStays::NoPlace { pod: by, .. }
        | NodeStays::Spread { pod: by }
        | NodeStays::Due { pod: by, .. }
        | NodeStays::Blocked { pod: by, .. } => {
            **by == *pod || pod.split_once('/').is_some_and(|(_, name)| **by == *name)
        }
        _ => false,
    }
}

fn pending(
    pod: &PodStatusLine,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    facts: &mut Facts,
    reasons: &mut Vec<Because>,
    now: Timestamp,
) -> String {
    let language = facts.language;
    let because = |reason| Because::new(language.why(&reason, WORDS, now), language);
    let Some(report) = &status.report else {
        return tr!(language, "pending, not planned yet", "Pending。まだ判定していない");
    };
    let mut ignored = report.pods.iter().flat_map(|pods| &pods.ignored);
    if let Some((_, why)) = ignored.find(|(name, _)| *name == pod.name) {
        reasons.push(because(Reason::PodIgnored { why: why.clone() }));
        return tr!(language, "pending, and Ostler launches no node for it", "Pending。ノードは起動しない");
    }
    if let Some(left) = report.unplaced.iter().find(|left| left.index == pod.spec.index()) {
        reasons.push(because(Reason::Infeasible { why: left.why.clone() }).of_demand(
            Some(left),
            WORDS,
            language,
        ));
        return tr!(
            language,
            "pending, and Ostler cannot launch a node for it",
            "Pending。置けるノードを起動できない"
        );
    }
    let Some(pool) = &pod.new_node_in else {
        return tr!(
            language,
            "pending, and fits on an existing node: kube-scheduler should place it soon",
            "Pending。既存のノードに空きがあり、まもなく配置される"
        );
    };
    let is_starting = |one: &&MachineView| one.pool == pool.as_str() && one.node.is_none();
    let starting = workload.machines.iter().filter(is_starting);
    facts.list(starting.map(|one| (one.instance.clone(), state(one, language))));
    tr!(
        language,
        "pending, a new node of pool {pool} is starting for it",
        "Pending。プール {pool} の新しいノードを起動中"
    )
}
