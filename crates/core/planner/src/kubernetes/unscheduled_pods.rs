//! Handles pods that kube-scheduler leaves pending although they fit in Ostler's simulation, for example because of a
//! scheduler plugin that Ostler does not model. Without this, one such pod could fill an offering with empty nodes.
//!
//! If a pod has fitted a ready node for the setting `pending_hold` and is still pending, its spec is excluded from that
//! node's offering (its kind of machine), or from the node itself if Ostler does not manage it. The scaling policy
//! needs no rule for this: in its copy of the cluster, every node gets an internal label, and the spec gets a node
//! affinity that avoids the excluded values.

use super::co_scheduling::{SchedulingGroup, scheduling_group};
use super::input::PreparedInput;
use crate::draft::Draft;
use crate::memory::UnscheduledPods;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    Cluster, Field, KubeNode, KubePolicy, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm,
    PodSpec,
};
use ostler_model::{NodeId, Offering, OfferingId, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::types::{Decision, PlannedNode, ScalingInput};

/// Once a spec is excluded from this many offerings of a pool, it is excluded from the whole pool.
const EXCLUDED_OFFERINGS_PER_POOL: usize = 3;
/// The internal node label that excluded specs avoid. It exists only in the simulation. See [`exclusion_key`].
const EXCLUSION_LABEL: &str = "ostler.dev/takes-pods-of";

/// The cluster for the scaling policy, with the exclusions expressed as labels and node affinities.
pub(super) fn with_exclusions<'c>(draft: &Draft<'_>, cluster: &'c Cluster) -> Cow<'c, Cluster> {
    let exclusions = &draft.memory.kube.unscheduled_pods;
    if exclusions.is_empty() {
        return Cow::Borrowed(cluster);
    }

    let mut cluster = cluster.clone();
    let offering_by_node = offering_by_node(draft);
    for node in &mut cluster.nodes {
        node.labels.insert(EXCLUSION_LABEL.into(), exclusion_key(&offering_by_node, &node.id));
    }

    for spec in &mut cluster.specs {
        let entries: Vec<&UnscheduledPods> = exclusions.iter().filter(|entry| entry.spec == *spec).collect();
        if entries.is_empty() {
            continue;
        }

        // A pool may have hundreds of offerings, so do not try them all one by one.
        let mut excluded: Vec<Arc<str>> = entries.iter().map(|entry| entry.exclusion_key.clone()).collect();
        for (pool, members) in draft.pools.iter() {
            let excluded_in_pool = entries
                .iter()
                .filter_map(|entry| entry.offering.as_ref())
                .filter(|offering| offering.pool.name == pool.name);
            if excluded_in_pool.count() >= EXCLUDED_OFFERINGS_PER_POOL {
                excluded
                    .extend(members.iter().map(|&index| draft.snapshot.offerings[index].id.as_str().into()));
            }
        }
        add_exclusion_affinity(spec, excluded);
    }
    Cow::Owned(cluster)
}

/// Adds the internal label to a template node, so that exclusions also apply to new nodes of its offering.
pub(super) fn label_template_node(draft: &Draft<'_>, template: &mut KubeNode) {
    if !draft.memory.kube.unscheduled_pods.is_empty() {
        template.labels.insert(EXCLUSION_LABEL.into(), template.id.as_str().into());
    }
}

/// Whether a label in a reason of the scaling policy is the internal one, and so stands for an exclusion.
pub(super) fn is_exclusion_label(label: &str) -> bool {
    label.starts_with(EXCLUSION_LABEL)
}

/// Requires that the internal label of the pod's node has none of the `excluded` values.
fn add_exclusion_affinity(spec: &mut PodSpec, excluded: Vec<Arc<str>>) {
    let requirement = NodeRequirement {
        field: Field::Label(EXCLUSION_LABEL.into()),
        operator: NodeOperator::NotIn,
        values: excluded,
    };
    let Some(selector) = &mut spec.node_affinity else {
        spec.node_affinity =
            Some(NodeSelector([NodeSelectorTerm { requirements: [requirement].into() }].into()));
        return;
    };

    // The terms are alternatives, so each needs the requirement. An empty term matches no node, and must stay empty.
    for term in selector.0.iter_mut().filter(|term| !term.requirements.is_empty()) {
        term.requirements.push(requirement.clone());
    }
}

/// The offering of each managed node.
fn offering_by_node(draft: &Draft<'_>) -> BTreeMap<NodeId, OfferingId> {
    draft
        .instances
        .values()
        .filter_map(|instance| Some((instance.state().node()?.clone(), instance.offering().clone())))
        .collect()
}

/// The value of a node's internal label: the id of its offering, or its own name if it is unmanaged.
fn exclusion_key(offering_by_node: &BTreeMap<NodeId, OfferingId>, node: &NodeId) -> Arc<str> {
    match offering_by_node.get(node) {
        Some(offering) => offering.as_str().into(),
        None => node.as_str().into(),
    }
}

/// Drops an exclusion if its offering was reconfigured, if kube-scheduler has since bound more of its pods to the
/// excluded nodes, or after the time in the setting `not_taken_retry`.
pub(super) fn expire_entries(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    if draft.memory.kube.unscheduled_pods.is_empty() {
        return;
    }

    let now = draft.snapshot.now;
    let offering_by_node = offering_by_node(draft);
    let mut exclusions = core::mem::take(&mut draft.memory.kube.unscheduled_pods);
    exclusions.retain(|entry| {
        let is_unchanged = entry.offering.as_ref().is_none_or(|stored| {
            draft.offering(&stored.id).is_some_and(|current| produces_same_nodes(current, stored))
        });
        let has_new_pods =
            count_bound_pods(cluster, &offering_by_node, &entry.spec, &entry.exclusion_key) > entry.running;
        is_unchanged && !has_new_pods && now.since(entry.at) < policy.not_taken_retry
    });
    draft.memory.kube.unscheduled_pods = exclusions;
}

/// Whether two versions of an offering agree in everything that could matter to kube-scheduler.
fn produces_same_nodes(current: &Offering, stored: &Offering) -> bool {
    current.resources == stored.resources
        && current.labels == stored.labels
        && current.launch_hash == stored.launch_hash
        && current.node.as_ref().map(|node| &node.taints) == stored.node.as_ref().map(|node| &node.taints)
}

/// How many pods of the spec are bound to nodes with this [`exclusion_key`].
fn count_bound_pods(
    cluster: &Cluster,
    offering_by_node: &BTreeMap<NodeId, OfferingId>,
    spec: &PodSpec,
    key: &str,
) -> u32 {
    let bound = cluster.pods.iter().filter(|pod| {
        cluster.spec(pod.spec) == Some(spec)
            && pod.node.as_ref().is_some_and(|node| &*exclusion_key(offering_by_node, node) == key)
    });
    u32::try_from(bound.count()).unwrap_or(u32::MAX)
}

/// Adds an exclusion for each pod that has fitted a ready node for `pending_hold` without being scheduled. Returns
/// whether any was added. `cluster` is the observed cluster, without the exclusions.
pub(super) fn detect(
    draft: &mut Draft<'_>,
    cluster: &Cluster,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
) -> bool {
    let input = &prepared.input;
    let now = draft.snapshot.now;
    let group_ready_since = groups_ready_since(cluster, input, decision);

    // Most plans find no such pod, so the map of offerings is built only when needed.
    let mut cached_offerings = None;
    let mut new_entries = Vec::new();
    for &(pod, planned_node) in &decision.placed {
        let (Some(pod), PlannedNode::Machine(machine)) = (cluster.pods.get(pod), planned_node) else {
            continue;
        };
        let machine = &input.machines[machine];
        let Some(node) = machine.node.and_then(|node| cluster.nodes.get(node)) else { continue };

        // The wait begins once the pod exists, its node is ready, and the rest of its group has ready nodes too. A pod
        // with a nominated node is waiting for a preemption.
        let group_since =
            scheduling_group(cluster, pod.spec).and_then(|group| group_ready_since.get(&group)).copied();
        let schedulable_since = node.ready_since.max(pod.created_at).max(group_since.unwrap_or_default());
        let is_overdue = machine.stage == Stage::Running
            && node.ready
            && pod.nominated.is_none()
            && now.since(schedulable_since) >= input.policy.pending_hold;
        if !is_overdue {
            continue;
        }

        let Some(spec) = cluster.spec(pod.spec) else { continue };
        let offerings = cached_offerings.get_or_insert_with(|| offering_by_node(draft));
        let key = exclusion_key(offerings, &node.id);
        let known = &draft.memory.kube.unscheduled_pods;
        if known.iter().any(|entry| entry.spec == *spec && entry.exclusion_key == key) {
            continue;
        }
        new_entries.push(UnscheduledPods {
            spec: spec.clone(),
            running: count_bound_pods(cluster, offerings, spec, &key),
            exclusion_key: key,
            node: node.id.clone(),
            at: now,
            offering: offerings.get(&node.id).and_then(|offering| draft.offering(offering)).cloned(),
        });
    }

    // Sort first, so that the result does not depend on the order of the pods.
    new_entries
        .sort_by(|a, b| (&a.spec, &a.exclusion_key, &a.node).cmp(&(&b.spec, &b.exclusion_key, &b.node)));
    new_entries.dedup_by(|a, b| a.spec == b.spec && a.exclusion_key == b.exclusion_key);
    let has_new_entries = !new_entries.is_empty();
    draft.memory.kube.unscheduled_pods.extend(new_entries);
    has_new_entries
}

/// For each group of pods that are scheduled together (see `co_scheduling`) and has pending pods: since when all of its
/// pods have existed and had a ready node. Before that, kube-scheduler may be right to place none of them.
fn groups_ready_since<'c>(
    cluster: &'c Cluster,
    input: &ScalingInput<'_>,
    decision: &Decision,
) -> BTreeMap<SchedulingGroup<'c>, Timestamp> {
    let mut ready_since: BTreeMap<SchedulingGroup<'c>, Timestamp> = BTreeMap::new();
    for &(pod, planned_node) in &decision.placed {
        let pod = &cluster.pods[pod];
        let Some(group) = scheduling_group(cluster, pod.spec) else { continue };
        let node = match planned_node {
            PlannedNode::Machine(machine) if input.machines[machine].stage == Stage::Running => {
                input.machines[machine].node.and_then(|index| cluster.nodes.get(index))
            }
            _ => None,
        };

        // While one of the group's nodes is not up, the group's wait has not begun.
        let node_ready_since = node.map_or(input.now, |node| node.ready_since);
        let since = ready_since.entry(group).or_default();
        *since = node_ready_since.max(pod.created_at).max(*since);
    }
    if ready_since.is_empty() {
        return ready_since;
    }

    // The nodes of bound pods count too: kube-scheduler may just have placed the pods that the others were waiting for.
    let node_ready_since: BTreeMap<&NodeId, Timestamp> =
        cluster.nodes.iter().map(|node| (&node.id, node.ready_since)).collect();
    for pod in &cluster.pods {
        if let Some(since) = scheduling_group(cluster, pod.spec).and_then(|group| ready_since.get_mut(&group))
            && let Some(&node_since) = pod.node.as_ref().and_then(|node| node_ready_since.get(node))
        {
            *since = node_since.max(*since);
        }
    }
    ready_since
}

/// Warns of each exclusion for as long as a pod of its spec is pending.
pub(super) fn warn_while_pending(draft: &mut Draft<'_>, cluster: &Cluster) {
    for entry in draft.memory.kube.unscheduled_pods.clone() {
        let pending =
            cluster.pods.iter().filter(|pod| pod.is_pending() && cluster.spec(pod.spec) == Some(&entry.spec));
        let Some(example) = pending.min_by(|a, b| a.name.cmp(&b.name)) else { continue };

        let name = alloc::format!("{}/{}", entry.spec.namespace, example.name);
        let reason = Reason::NotTaken { by: entry.exclusion_key.to_string(), node: entry.node.clone() };
        draft.warn(Subject::Demand(name), reason);
    }
}
