//! Derives from a plan's report what Ostler shows inside a Kubernetes cluster: Events on pods and nodes, the taints
//! that its nodes should have, and the text of its status ConfigMap. For a workload of another kind, all results are
//! empty.
//!
//! The report has an *instance record* for each machine that Ostler manages, and a [`PoolReport`] for each *offering*,
//! which is one kind of machine of a pool. Pods with the same scheduling constraints share a *spec*.

use ostler_lifecycle::StateName;
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{Timestamp, WorkloadState};
use ostler_planner::{InstanceReport, KubeKeepReason, PoolReport, Reason, Report, Vocabulary};
use ostler_workload::{NodeNotice, NodeNoticeReason, PodNotice, PodNoticeReason, ScaleDownTaints};
use std::collections::BTreeMap;
use std::fmt::Write;

/// The most unschedulable pods with the same spec that get an Event. Further Events would only repeat the same reason.
const EVENTS_PER_SPEC_MAX: usize = 50;
/// Messages use the terms of Kubernetes, such as "pod" and "node pool".
const VOCABULARY: Vocabulary = Vocabulary::Kubernetes;
/// If a report has more offerings than this, the status lists only those in use, so that it fits into a ConfigMap.
const LISTED_OFFERINGS_MAX: usize = 100;

/// The Events for pending pods: `TriggeredScaleUp` if a node is launched for the pod, and `NotTriggerScaleUp` with the
/// reason if none can be.
pub(crate) fn pod_events(state: &WorkloadState, report: &Report) -> Vec<PodNotice> {
    let Some(cluster) = &state.cluster else { return Vec::new() };
    let Some(pod_report) = &report.pods else { return Vec::new() };
    let pending = cluster.pods.iter().filter(|pod| pod.is_pending());
    let pending_by_uid: BTreeMap<&str, &Pod> = pending.clone().map(|pod| (&*pod.uid, pod)).collect();

    let mut events = Vec::new();
    for (uid, pool) in &pod_report.triggering_scale_up {
        let Some(pod) = pending_by_uid.get(uid.as_str()) else { continue };
        let text = format!("adding a node to pool {pool}");
        events.extend(pod_event(cluster, pod, PodNoticeReason::TriggeredScaleUp, text));
    }

    // The report only counts the unplaced pods of each spec, so pick that many of the spec's pending pods.
    for unplaced in &report.unplaced {
        let text = Reason::Infeasible { why: unplaced.why.clone() }.text(VOCABULARY, report.at);
        let count = EVENTS_PER_SPEC_MAX.min(usize::try_from(unplaced.count).unwrap_or(EVENTS_PER_SPEC_MAX));
        let pods =
            pending.clone().filter(|pod| pod.spec.index() == unplaced.index && pod.ignore_reason.is_none());
        for pod in pods.take(count) {
            events.extend(pod_event(cluster, pod, PodNoticeReason::NotTriggerScaleUp, text.clone()));
        }
    }
    events
}

/// Creates an Event for a pod. `None` if the pod's spec, which has its namespace, is missing.
fn pod_event(cluster: &Cluster, pod: &Pod, reason: PodNoticeReason, text: String) -> Option<PodNotice> {
    let namespace = cluster.spec(pod.spec)?.namespace.clone();
    Some(PodNotice { namespace, name: pod.name.clone(), uid: pod.uid.clone(), reason, text })
}

/// The Events for nodes: `ScaleDown` if the node is being drained, and `ScaleDownFailed` if its drain has failed.
pub(crate) fn node_events(report: &Report) -> Vec<NodeNotice> {
    if !is_kubernetes(report) {
        return Vec::new();
    }
    report.instances.iter().filter_map(|record| node_event(record, report.at)).collect()
}

/// The Event for the node of one instance record, if it needs one.
fn node_event(record: &InstanceReport, now: Timestamp) -> Option<NodeNotice> {
    let node = record.node.clone()?;
    match (record.state, record.reason.as_ref()?) {
        (StateName::DrainRequested | StateName::Draining, reason) => {
            let text = format!("removing the node: {}", reason.text(VOCABULARY, now));
            Some(NodeNotice { node, reason: NodeNoticeReason::ScaleDown, text })
        }
        (StateName::Running, reason @ Reason::NodeKept { why: KubeKeepReason::DrainFailed }) => {
            Some(NodeNotice {
                node,
                reason: NodeNoticeReason::ScaleDownFailed,
                text: reason.text(VOCABULARY, now),
            })
        }
        _ => None,
    }
}

/// For each of Ostler's machines, the taints with which Ostler wants to keep new pods off its node, if any.
pub(crate) fn desired_taints(report: &Report) -> Vec<ScaleDownTaints> {
    if !is_kubernetes(report) {
        return Vec::new();
    }
    let mut machines = Vec::new();
    for record in &report.instances {
        // `cloud` is the provider's id of the machine, which a launch in progress does not have yet.
        if let Some(machine) = &record.cloud {
            machines.push(ScaleDownTaints {
                cloud: machine.clone(),
                node: record.node.clone(),
                taints: record.taints(),
            });
        }
    }
    machines
}

/// Only the report of a Kubernetes workload has a section on pods.
fn is_kubernetes(report: &Report) -> bool {
    report.pods.is_some()
}

/// The text of the status ConfigMap. It leaves out anything that changes with time alone, to avoid needless writes.
pub(crate) fn config_map_text(report: &Report) -> String {
    let Some(pods) = &report.pods else { return String::new() };
    let mut text = String::new();
    if let Some(hold) = &report.hold {
        let _ = writeln!(text, "paused: {}", hold.text(VOCABULARY, report.at));
    }
    for warning in &report.warnings {
        let _ = writeln!(text, "warning: {}", warning.reason.text(VOCABULARY, report.at));
    }
    let _ = writeln!(
        text,
        "pending pods: {}\npending pods with a node: {}\nnode pools:",
        pods.pending, pods.placed
    );

    let lists_all = report.pools.len() <= LISTED_OFFERINGS_MAX;
    for offering in &report.pools {
        let is_in_use = !offering.states.is_empty() || offering.last_refusal.is_some();
        if lists_all || is_in_use {
            write_offering(&mut text, offering);
        }
    }

    if !report.unplaced.is_empty() {
        text.push_str("pods without a node:\n");
    }
    for unplaced in &report.unplaced {
        let why = Reason::Infeasible { why: unplaced.why.clone() }.text(VOCABULARY, report.at);
        let _ = writeln!(text, "  {} ({}): {why}", unplaced.demand, unplaced.count);
    }
    text
}

/// Appends the line of one offering: its minimum and maximum, its machines by state, and its last failed launch.
fn write_offering(text: &mut String, offering: &PoolReport) {
    let states: Vec<String> = offering.states.iter().map(|(state, n)| format!("{n} {state}")).collect();
    let states = if states.is_empty() { "none".to_owned() } else { states.join(", ") };
    let _ = write!(text, "  {} ({} to {}): {states}", offering.pool, offering.min, offering.max);
    match &offering.last_refusal {
        Some(refusal) => {
            let _ = writeln!(text, "; last launch failed: {refusal}");
        }
        None => text.push('\n'),
    }
}
