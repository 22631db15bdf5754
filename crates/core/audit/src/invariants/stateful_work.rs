//! The invariant `work_survives`: unless a removal is forced, no node is drained that has Ray actors, placement group
//! bundles, or a pod that runs to completion.
//!
//! The planner decides this with `ostler_model::gate`. This check deliberately does not use that code.

use crate::replay::{ReplayedPlan, Transition};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{NodeId, RemovalCause};

/// Reports discretionary drains of nodes whose work would be lost. A drain is discretionary unless it is
/// [forced](is_forced).
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let mut discretionary: BTreeMap<&NodeId, RemovalCause> = BTreeMap::new();
    for Transition { step, event, from } in replay.transitions() {
        if let (Event::DrainRequested { cause, .. }, State::Running { node, .. }) = (event, from)
            && !is_forced(replay, replay.after.get(&step.instance), *cause)
        {
            discretionary.insert(node, *cause);
        }
    }
    if discretionary.is_empty() {
        return Vec::new();
    }

    let mut violations = Vec::new();
    for (node, cause) in &discretionary {
        if replay.nodes.get(node).is_some_and(|node| node.is_stateful) {
            violations.push(format!("{node} has actors or bundles, and would be drained as {cause}"));
        }
    }

    let Some((policy, cluster)) = replay.snapshot.kubernetes() else { return violations };
    for pod in &cluster.pods {
        if let Some(node) = &pod.node
            && let Some(cause) = discretionary.get(node)
            && would_lose_work(policy, cluster, pod)
        {
            violations.push(format!(
                "pod {} would lose its work, because {node} would be drained as {cause}",
                pod.name
            ));
        }
    }
    violations
}

/// Whether the removal cannot be deferred: it was explicitly requested, the node is broken, or the provider will
/// reclaim the machine.
fn is_forced(replay: &ReplayedPlan<'_>, record: Option<&Instance>, cause: RemovalCause) -> bool {
    match cause {
        RemovalCause::Requested | RemovalCause::Shutdown | RemovalCause::Broken => true,
        // A provider's notice that only requests the termination is not enforced, so it can wait.
        RemovalCause::Reclaimed => {
            record.and_then(|record| replay.notice(record)).is_some_and(|notice| !notice.is_request)
        }
        _ => false,
    }
}

/// Whether draining the pod's node would lose work: the actors or bundles of a Ray worker or, with the setting
/// `let_jobs_finish`, the progress of a pod that runs to completion.
fn would_lose_work(policy: &KubePolicy, cluster: &Cluster, pod: &Pod) -> bool {
    // DaemonSet, mirror and terminating pods are not moved. `safe` is the annotation `safe-to-evict`.
    if !pod.is_movable() || pod.eviction.safe_to_evict == Some(true) {
        return false;
    }
    // A Ray worker without actors or bundles finishes its tasks before it leaves.
    if let Some(worker) = pod.eviction.ray_worker {
        return worker.is_stateful;
    }

    // A pod is expendable if its priority is below `expendable_below`.
    let is_expendable = cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
    let is_batch =
        pod.owner.as_ref().is_some_and(|owner| owner.kind.ends_with("Job") || &*owner.kind == "RayCluster");
    // `runs_once` means that the pod's `restartPolicy` is not `Always`.
    policy.drain.let_jobs_finish && !is_expendable && (pod.eviction.runs_once || is_batch)
}
