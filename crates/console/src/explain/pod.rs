//! What there is to say about a pod: its node, or why it has none yet.

use super::facts::{Facts, held, state};
use super::{Because, Explanation};
use crate::view::{MachineView, WorkloadView};
use crate::words::{Why, ago};
use ostler_model::{NodeId, Timestamp};
use ostler_planner::{NodeStays, Reason, Vocabulary};
use ostler_wire::{PodStatusLine, WorkloadStatus};

const WORDS: Vocabulary = Vocabulary::Kubernetes;

pub(super) fn about_pod(
    pod: &PodStatusLine,
    status: &WorkloadStatus,
    workload: &WorkloadView,
    now: Timestamp,
) -> Explanation {
    let mut facts = Facts::default();
    facts.add("created", &ago(now, Some(pod.created_at)));
    let mut reasons = held(workload);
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
        facts: facts.0,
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
    let machine = workload.machines.iter().find(|machine| machine.node.as_deref() == Some(node.as_str()));
    let Some(machine) = machine else {
        facts.add("node", "not launched by Ostler");
        return format!("runs on node {node}");
    };
    let MachineView { instance, pool, state, since, .. } = machine;
    facts.add("node", &format!("{instance} of pool {pool}, {state} for {since}"));
    facts.add("node launched", machine.launched_for.map_or("", |cause| WORDS.launch_cause(cause)));
    let mut records = status.report.iter().flat_map(|report| &report.instances);
    let record = records.find(|record| record.node.as_ref() == Some(node));
    let why = machine.why.as_ref().map_or("", |why| &why.text);
    let keeps = match record.and_then(|record| record.reason.as_ref()) {
        Some(Reason::NodeKept { why: stays }) if is_kept_by(stays, &pod.name) => format!("yes: {why}"),
        Some(Reason::NodeKept { .. }) => format!("no, but the node stays: {why}"),
        _ => "no".to_owned(),
    };
    facts.add("keeps the node", &keeps);
    format!("runs on node {node}")
}

/// The planner names one pod that keeps a node, with or without its namespace.
fn is_kept_by(why: &NodeStays, pod: &str) -> bool {
    match why {
        NodeStays::NoPlace { pod: by }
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
    let Some(report) = &status.report else { return "pending, not planned yet".to_owned() };
    let mut ignored = report.pods.iter().flat_map(|pods| &pods.ignored);
    if let Some((_, why)) = ignored.find(|(name, _)| *name == pod.name) {
        reasons.push(Why::new(&Reason::PodIgnored { why: why.clone() }, WORDS, now).into());
        return "pending, and Ostler launches no node for it".to_owned();
    }
    if let Some(left) = report.unplaced.iter().find(|left| left.index == pod.spec as usize) {
        let why = Why::new(&Reason::Infeasible { why: left.why.clone() }, WORDS, now);
        reasons.push(Because::from(why).of_demand(Some(left)));
        return "pending, and Ostler cannot launch a node for it".to_owned();
    }
    let Some(pool) = &pod.new_node_in else {
        return "pending, and fits on an existing node: kube-scheduler should place it soon".to_owned();
    };
    let is_starting = |one: &&MachineView| one.pool == pool.as_str() && one.node.is_none();
    let starting = workload.machines.iter().filter(is_starting);
    facts.list(starting.map(|one| (one.instance.clone(), state(one))));
    format!("pending, a new node of pool {pool} is starting for it")
}
