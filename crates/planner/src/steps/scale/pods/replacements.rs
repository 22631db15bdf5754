//! Replacements in progress. One ends when its old nodes are gone, when it is void, or when it stops making progress.

use super::problem::Question;
use crate::draft::Draft;
use crate::memory::Replacing;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::Instance;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{InstanceId, NodeId};
use ostler_packing::fleet::Stage;
use ostler_packing::pods::problem::{Decision, Keep};

/// Ends replacements whose old nodes are gone, whose new machines all failed, or in which nothing has happened for too long.
pub(super) fn follow(draft: &mut Draft<'_>, cluster: &Cluster, policy: &KubePolicy) {
    if draft.memory.kube.replacing.is_empty() {
        return;
    }
    let mut replacing = core::mem::take(&mut draft.memory.kube.replacing);
    let (now, patience) =
        (draft.snapshot.now, draft.snapshot.policy.drain_grace.0.saturating_add(policy.unneeded.0));
    let alive = draft.instances.values().filter(|i| !i.state().name().is_final());
    let records: BTreeMap<&InstanceId, &Instance> = alive.clone().map(|i| (i.id(), i)).collect();
    let listed: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
    let stages = alive.filter_map(|i| Some((i.state().node()?, draft.notices.stage(i))));
    let stages: BTreeMap<&NodeId, Stage> =
        stages.filter(|(node, stage)| listed.contains(node) && *stage != Stage::Ending).collect();
    for one in &mut replacing {
        let before = one.old.len();
        one.old.retain(|node| stages.contains_key(node));
        one.new.retain(|id| records.contains_key(id));
        if one.old.len() < before {
            one.since = now;
        }
    }
    replacing.retain(|one| !one.old.is_empty() && !one.new.is_empty());
    let makes_progress = |one: &Replacing| {
        let new = || one.new.iter().map(|id| records[id]);
        let last_step = new().map(Instance::since).fold(one.since, Ord::max);
        new().any(|record| draft.notices.stage(record).is_coming())
            || one.old.iter().any(|node| stages[node].is_leaving())
            || now.since(last_step).0 < patience
    };
    let (going_on, stalled): (alloc::vec::Vec<_>, alloc::vec::Vec<_>) =
        replacing.into_iter().partition(makes_progress);
    let kube = &mut draft.memory.kube;
    stalled.iter().flat_map(|one| &one.old).for_each(|node| kube.forget_waste(node));
    kube.replacing = going_on;
}

/// Ends replacements whose old nodes make up a minimum, or whose pods have no place any more. Returns whether there were any.
pub(super) fn end_void(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) -> bool {
    let problem = &question.problem;
    let leaving = decision.kept.iter().filter(|(_, keep)| *keep == Keep::Leaving).map(|(n, _)| n);
    let going = decision.unneeded.iter().chain(leaving).filter_map(|&n| problem.machines[n].node);
    let going: BTreeSet<NodeId> = going.map(|node| problem.cluster.nodes[node].id.clone()).collect();

    let machines = problem.machines.iter().zip(&question.serials);
    let starting = machines.filter(|(new, _)| new.replaces && new.stage.is_coming());
    let starting: BTreeSet<InstanceId> =
        starting.filter_map(|(_, serial)| Some(draft.instances[&(*serial)?].id().clone())).collect();

    let replacing = &mut draft.memory.kube.replacing;
    let before = replacing.len();
    replacing.retain(|one| !one.new.is_disjoint(&starting) || !one.old.is_disjoint(&going));
    replacing.len() < before
}
