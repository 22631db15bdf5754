//! Pods that the scheduler does not place although they should fit, for example because of a plug-in of its own. Ostler
//! stops counting on the nodes that did not take them, and launches no more nodes of that offering for them. Otherwise one
//! pod could fill the offering with nodes.

use super::problem::Question;
use super::together::{Tie, tie};
use crate::draft::Draft;
use crate::memory::NotTaken;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    Cluster, Field, KubeNode, KubePolicy, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, Pod,
    PodSpec,
};
use ostler_model::{NodeId, Offering, OfferingId, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::{Decision, Place};

/// A pool is ruled out for the pods once this many of its offerings have failed to take them.
const OFFERINGS_TRIED: usize = 3;
/// A label that exists only in placement. Pods avoid the nodes that did not take them by it.
const SOURCE_LABEL: &str = "ostler.dev/takes-pods-of";

/// The cluster as placement should see it.
pub(super) fn avoided<'c>(draft: &Draft<'_>, cluster: &'c Cluster) -> Cow<'c, Cluster> {
    let known = &draft.memory.kube.not_taken;
    if known.is_empty() {
        return Cow::Borrowed(cluster);
    }
    let mut cluster = cluster.clone();
    let offerings = offerings(draft);
    for node in &mut cluster.nodes {
        node.labels.insert(SOURCE_LABEL.into(), place(&offerings, &node.id));
    }
    for spec in &mut cluster.specs {
        let entries: Vec<&NotTaken> = known.iter().filter(|one| one.spec == *spec).collect();
        if entries.is_empty() {
            continue;
        }

        let mut by: Vec<Arc<str>> = entries.iter().map(|one| one.by.clone()).collect();
        for (pool, members) in draft.pools.iter() {
            let tried = entries
                .iter()
                .filter_map(|one| one.offering.as_ref())
                .filter(|one| one.pool.name == pool.name);
            if tried.count() >= OFFERINGS_TRIED {
                by.extend(members.iter().map(|&n| draft.snapshot.offerings[n].id.as_str().into()));
            }
        }
        avoid(spec, by);
    }
    Cow::Owned(cluster)
}

/// A new node of the offering is no better.
pub(super) fn mark(draft: &Draft<'_>, template: &mut KubeNode) {
    if !draft.memory.kube.not_taken.is_empty() {
        template.labels.insert(SOURCE_LABEL.into(), template.id.as_str().into());
    }
}

fn avoid(spec: &mut PodSpec, by: Vec<Arc<str>>) {
    let avoids = NodeRequirement {
        field: Field::Label(SOURCE_LABEL.into()),
        operator: NodeOperator::NotIn,
        values: by,
    };
    match &mut spec.node_affinity {
        // A term without requirements holds nowhere, and must not begin to.
        Some(selector) => {
            let terms = selector.0.iter_mut().filter(|term| !term.requirements.is_empty());
            terms.for_each(|term| term.requirements.push(avoids.clone()));
        }
        None => {
            spec.node_affinity =
                Some(NodeSelector([NodeSelectorTerm { requirements: [avoids].into() }].into()))
        }
    }
}

/// The offering of each node of ours.
fn offerings(draft: &Draft<'_>) -> BTreeMap<NodeId, OfferingId> {
    let of = |i: &ostler_lifecycle::Instance| Some((i.state().node()?.clone(), i.offering().clone()));
    draft.instances.values().filter_map(of).collect()
}

fn place(offerings: &BTreeMap<NodeId, OfferingId>, node: &NodeId) -> Arc<str> {
    offerings.get(node).map_or_else(|| node.as_str().into(), |offering| offering.as_str().into())
}

/// Forgets entries if the offering has changed, if more such pods run there now, or after `not_taken_retry`.
pub(super) fn forget(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    if draft.memory.kube.not_taken.is_empty() {
        return;
    }
    let (now, offerings) = (draft.snapshot.now, offerings(draft));
    let mut known = core::mem::take(&mut draft.memory.kube.not_taken);
    known.retain(|one| {
        let as_before = one
            .offering
            .as_ref()
            .is_none_or(|offering| draft.offering(&offering.id).is_some_and(|now| is_like(now, offering)));
        let taken = running(cluster, &offerings, &one.spec, &one.by) > one.running;
        as_before && !taken && now.since(one.at) < policy.not_taken_retry
    });
    draft.memory.kube.not_taken = known;
}

fn is_like(offering: &Offering, before: &Offering) -> bool {
    offering.resources == before.resources
        && offering.labels == before.labels
        && offering.launch_hash == before.launch_hash
        && offering.node.as_ref().map(|node| &node.taints) == before.node.as_ref().map(|node| &node.taints)
}

fn running(cluster: &Cluster, offerings: &BTreeMap<NodeId, OfferingId>, spec: &PodSpec, by: &str) -> u32 {
    let is_it = |pod: &&Pod| {
        cluster.spec(pod.spec) == Some(spec)
            && pod.node.as_ref().is_some_and(|node| &*place(offerings, node) == by)
    };
    u32::try_from(cluster.pods.iter().filter(is_it).count()).unwrap_or(u32::MAX)
}

/// Remembers pods that fit on a ready node and have not been placed there for a long time. Returns whether there are
/// new ones.
pub(super) fn notice(
    draft: &mut Draft<'_>,
    cluster: &Cluster,
    question: &Question<'_>,
    decision: &Decision,
) -> bool {
    let (problem, now) = (&question.problem, draft.snapshot.now);
    let (mut offerings, mut found) = (None, Vec::new());
    let complete_since = complete_since(cluster, question, decision);
    for &(pod, at) in &decision.placed {
        let (Some(pod), Place::Machine(machine)) = (cluster.pods.get(pod), at) else { continue };
        let machine = &problem.machines[machine];
        let Some(node) = machine.node.and_then(|node| cluster.nodes.get(node)) else { continue };
        let with_group = tie(cluster, pod.spec).and_then(|tie| complete_since.get(&tie)).copied();
        let possible_since = node.ready_since.max(pod.created_at).max(with_group.unwrap_or_default());
        let waits = machine.stage == Stage::Up
            && node.ready
            && pod.nominated.is_none()
            && now.since(possible_since) >= problem.policy.pending_hold;
        let Some(spec) = cluster.spec(pod.spec).filter(|_| waits) else { continue };
        let offerings = offerings.get_or_insert_with(|| self::offerings(draft));
        let by = place(offerings, &node.id);
        if draft.memory.kube.not_taken.iter().any(|one| one.spec == *spec && one.by == by) {
            continue;
        }
        let running = running(cluster, offerings, spec, &by);
        let offering = offerings.get(&node.id).and_then(|offering| draft.offering(offering)).cloned();
        found.push(NotTaken { spec: spec.clone(), by, node: node.id.clone(), at: now, offering, running });
    }
    // The order of pods means nothing.
    found.sort_by(|a, b| (&a.spec, &a.by, &a.node).cmp(&(&b.spec, &b.by, &b.node)));
    found.dedup_by(|a, b| a.spec == b.spec && a.by == b.by);
    let any = !found.is_empty();
    draft.memory.kube.not_taken.extend(found);
    any
}

/// Since when all pods that are tied to each other have had a ready node. The scheduler may place none of them before that.
fn complete_since<'c>(
    cluster: &'c Cluster,
    question: &Question<'_>,
    decision: &Decision,
) -> BTreeMap<Tie<'c>, Timestamp> {
    let mut all = BTreeMap::new();
    for (pod, at) in decision.placed.iter().map(|&(pod, at)| (&cluster.pods[pod], at)) {
        let Some(tie) = tie(cluster, pod.spec) else { continue };
        let machine = if let Place::Machine(n) = at { Some(&question.problem.machines[n]) } else { None };
        let node = machine.filter(|one| one.stage == Stage::Up).and_then(|one| cluster.nodes.get(one.node?));
        let since: &mut Timestamp = all.entry(tie).or_default();
        *since = node.map_or(question.problem.now, |node| node.ready_since).max(pod.created_at).max(*since);
    }
    if !all.is_empty() {
        // The scheduler may just have placed the pods that the others were waiting for.
        let ready_since: BTreeMap<&NodeId, Timestamp> =
            cluster.nodes.iter().map(|node| (&node.id, node.ready_since)).collect();
        for pod in &cluster.pods {
            let since = tie(cluster, pod.spec).and_then(|tie| all.get_mut(&tie));
            if let (Some(since), Some(&ready)) =
                (since, pod.node.as_ref().and_then(|node| ready_since.get(node)))
            {
                *since = ready.max(*since);
            }
        }
    }
    all
}

/// Warns as long as such pods are pending.
pub(super) fn warn(draft: &mut Draft<'_>, cluster: &Cluster) {
    for one in draft.memory.kube.not_taken.clone() {
        let is_it = |pod: &&Pod| pod.waits() && cluster.spec(pod.spec) == Some(&one.spec);
        let Some(pod) = cluster.pods.iter().filter(is_it).min_by(|a, b| a.name.cmp(&b.name)) else {
            continue;
        };
        let name = alloc::format!("{}/{}", one.spec.namespace, pod.name);
        let reason = Reason::NotTaken { by: one.by.to_string(), node: one.node.clone() };
        draft.warn(Subject::Demand(name), reason);
    }
}

/// Placement says that a label is missing; this is what it means.
pub(super) fn is_not_taken(label: &str) -> bool {
    label.starts_with(SOURCE_LABEL)
}
