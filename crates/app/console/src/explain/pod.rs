//! Builds the output of `ostler explain` for a Kubernetes pod: whether it blocks the removal of its node, or why it is
//! still pending.

use super::facts::{FactList, hold_reasons, state_with_age, state_with_reason};
use super::{ExplainedReason, Explanation};
use crate::language::tr;
use crate::view::{MachineView, WorkloadView};
use ostler_model::{NodeId, Timestamp};
use ostler_planner::{KubeKeepReason, Reason, Vocabulary};
use ostler_wire::{PodStatusLine, WorkloadStatus};

/// Messages use the terms of Kubernetes, such as "pod" and "node pool".
const VOCABULARY: Vocabulary = Vocabulary::Kubernetes;

/// Explains a pod, whether it is bound to a node or pending. Its facts are added to `facts`.
pub(super) fn explain_pod(
    pod: &PodStatusLine,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    now: Timestamp,
    mut facts: FactList,
) -> Explanation {
    facts.add(["created", "作成"], &facts.language.ago(now, Some(pod.created_at)));
    // If the whole workload is not being scaled, that reason comes first.
    let mut reasons = hold_reasons(workload, facts.language);
    let summary = match &pod.node {
        Some(node) => describe_bound_pod(pod, node, status, workload, &mut facts),
        None => describe_pending_pod(pod, status, workload, &mut facts, &mut reasons, now),
    };
    Explanation {
        kind: "pod",
        term: "pod",
        name: pod.name.clone(),
        workload: Some(workload.name.clone()),
        summary,
        reasons,
        facts: facts.items,
        journal: Vec::new(),
        pods: Vec::new(),
        log: None,
        details: None,
    }
}

/// Adds the facts about the node of a bound pod, and returns the summary.
fn describe_bound_pod(
    pod: &PodStatusLine,
    node: &NodeId,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    facts: &mut FactList,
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

    let MachineView { instance, pool, .. } = machine;
    let state = state_with_age(machine, language);
    facts.add(
        ["node", "ノード"],
        &tr!(language, "{instance} of pool {pool}, {state}", "プール {pool} の {instance}、{state}"),
    );
    let cause = machine.launched_for.map(|cause| language.launch_cause(cause, VOCABULARY));
    facts.add(["node launched", "ノードを起動した理由"], &cause.unwrap_or_default());

    // Say whether this pod is the reason why scale-down keeps the node. `instances` has the plan's result for each
    // machine that Ostler manages.
    let mut records = status.report.iter().flat_map(|report| &report.instances);
    let record = records.find(|record| record.node.as_ref() == Some(node));
    let why = machine.why.as_ref().map_or("", |why| &why.text);
    let keeps_node = match record.and_then(|record| record.reason.as_ref()) {
        Some(Reason::NodeKept { why: keep_reason }) if is_kept_by(keep_reason, &pod.name) => {
            tr!(language, "yes: {why}", "はい: {why}")
        }
        Some(Reason::NodeKept { why: KubeKeepReason::AwaitsUnneededTime }) => {
            tr!(language, "no; the node is unneeded", "いいえ。ノードは不要")
        }
        Some(Reason::NodeKept { .. }) => {
            tr!(language, "no, but the node stays: {why}", "いいえ。ただしノードは残る: {why}")
        }
        _ => tr!(language, "no", "いいえ"),
    };
    facts.add(["keeps the node", "ノードを残す理由か"], &keeps_node);
    summary
}

/// Whether `pod` is the one that `why` names as blocking the removal. The planner may omit the pod's namespace.
fn is_kept_by(why: &KubeKeepReason, pod: &str) -> bool {
    match why {
        KubeKeepReason::PodFitsNowhere { pod: by, .. }
        | KubeKeepReason::WouldCollapseSpread { pod: by }
        // The node has to be removed, for example because it has expired, but the pod fits nowhere else.
        | KubeKeepReason::ForcedRemovalLacksRoom { pod: by, .. }
        | KubeKeepReason::UnevictablePod { pod: by, .. } => {
            **by == *pod || pod.split_once('/').is_some_and(|(_, name)| **by == *name)
        }
        _ => false,
    }
}

/// Adds the reasons why a pod is pending, or the nodes that are starting for it, and returns the summary.
fn describe_pending_pod(
    pod: &PodStatusLine,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    facts: &mut FactList,
    reasons: &mut Vec<ExplainedReason>,
    now: Timestamp,
) -> String {
    let language = facts.language;
    let explain_reason =
        |reason| ExplainedReason::new(language.reason_with_code(&reason, VOCABULARY, now), language);
    let Some(report) = &status.report else {
        return tr!(language, "pending, not planned yet", "Pending。まだ判定していない");
    };

    let mut ignored = report.pods.iter().flat_map(|pods| &pods.ignored);
    if let Some((_, why)) = ignored.find(|(name, _)| *name == pod.name) {
        reasons.push(explain_reason(Reason::PodIgnored { why: why.clone() }));
        return tr!(language, "pending, and Ostler launches no node for it", "Pending。ノードは起動しない");
    }
    // Pods with the same scheduling constraints share a spec, and the report lists unplaced pods by its index.
    if let Some(demand) = report.unplaced.iter().find(|demand| demand.index == pod.spec.index()) {
        reasons.push(explain_reason(Reason::Infeasible { why: demand.why.clone() }).with_demand_advice(
            Some(demand),
            VOCABULARY,
            language,
        ));
        return tr!(
            language,
            "pending, and Ostler cannot launch a node for it",
            "Pending。置けるノードを起動できない"
        );
    }

    // The plan has placed the pod, either on an existing node or on a new one.
    let Some(pool) = &pod.new_node_in else {
        return tr!(
            language,
            "pending, and fits on an existing node: kube-scheduler should place it soon",
            "Pending。既存のノードに空きがあり、まもなく配置される"
        );
    };
    let starting =
        workload.machines.iter().filter(|machine| machine.pool == pool.as_str() && machine.node.is_none());
    facts.add_list(starting.map(|machine| (machine.instance.clone(), state_with_reason(machine, language))));
    tr!(
        language,
        "pending, a new node of pool {pool} is starting for it",
        "Pending。プール {pool} の新しいノードを起動中"
    )
}
