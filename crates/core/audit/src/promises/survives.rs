//! `work_survives`

use crate::world::World;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::kube::{Cluster, KubePolicy, Pod};
use ostler_model::{EndCause, NodeId};

/// Drains without a deadline of nodes whose work would be lost. This does not ask the gate, which the planner has asked.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let mut by_choice: BTreeMap<&NodeId, EndCause> = BTreeMap::new();
    for (step, event, from) in world.moves() {
        if let (Event::DrainRequested { cause, .. }, State::Running { node, .. }) = (event, from)
            && !has_deadline(world, world.after.get(&step.instance), *cause)
        {
            by_choice.insert(node, *cause);
        }
    }
    if by_choice.is_empty() {
        return Vec::new();
    }

    let mut found = Vec::new();
    for (node, cause) in &by_choice {
        if world.nodes.get(node).is_some_and(|node| node.is_stateful) {
            found.push(format!("{node} has actors or bundles, and would be drained as {cause}"));
        }
    }

    let Some((policy, cluster)) = world.snapshot.kubernetes() else { return found };
    for pod in &cluster.pods {
        let Some((node, cause)) = pod.node.as_ref().and_then(|node| by_choice.get_key_value(node)) else {
            continue;
        };
        if would_lose_work(policy, cluster, pod) {
            found.push(format!(
                "pod {} would lose its work, because {node} would be drained as {cause}",
                pod.name
            ));
        }
    }
    found
}

fn has_deadline(world: &World<'_>, record: Option<&Instance>, cause: EndCause) -> bool {
    match cause {
        EndCause::Asked | EndCause::Shutdown | EndCause::Broken => true,
        EndCause::Reclaimed => {
            record.and_then(|record| world.notice(record)).is_some_and(|notice| !notice.is_request)
        }
        _ => false,
    }
}

fn would_lose_work(policy: &KubePolicy, cluster: &Cluster, pod: &Pod) -> bool {
    if !pod.is_movable() || pod.eviction.safe == Some(true) {
        return false;
    }
    // Other workers are asked to leave, and finish their tasks first.
    if let Some(worker) = pod.eviction.worker {
        return worker.is_stateful;
    }

    let is_expendable = cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
    let is_batch =
        pod.owner.as_ref().is_some_and(|owner| owner.kind.ends_with("Job") || &*owner.kind == "RayCluster");
    policy.drain.let_jobs_finish && !is_expendable && (pod.eviction.runs_once || is_batch)
}
