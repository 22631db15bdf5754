//! Learns the real allocatable resources, labels and taints of each offering's nodes, which may differ from what the
//! offering declares. [`super::expected`] builds template nodes from the result.
//!
//! In each plan, the ready and healthy nodes are grouped by offering. An offering gets their median allocatable, and
//! the labels and taints that they all share. An offering without a ready node keeps what was learned before, until its
//! configuration changes or [`unusable_nodes::forget_stale_defects`] resets it.
//!
//! An *offering* is one kind of machine of a pool, and its *launch hash* is a hash of its launch settings. An instance
//! record is Ostler's stored state of one machine. A node has *settled* once it has been ready for `node_settle`, and
//! is neither cordoned, draining nor marked to be kept.

use super::overhead::Overhead;
use super::unusable_nodes;
use crate::draft::{Draft, Serial};
use crate::fleet::is_outdated;
use crate::memory::LearnedNode;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{
    CONVERTED_FROM, Cluster, HOSTNAME, KubeNode, KubePolicy, NODE_POOL, Taint, ZONE, ZoneLabels,
};
use ostler_model::{Labels, NodeId, Offering, OfferingId, PoolName, Quantity, Resources};

/// The ready, healthy nodes of one offering that were launched with its current configuration.
struct ReadyNodes<'a> {
    offering: &'a Offering,
    /// Oldest first.
    nodes: Vec<&'a KubeNode>,
    /// Those of `nodes` whose labels and taints a new node would have too.
    current: Vec<&'a KubeNode>,
    /// The instance record of the last node in `nodes`.
    newest_serial: Serial,
}

/// Updates what the memory knows about the nodes of each offering, and warns of nodes that differ from the declaration.
pub(super) fn learn_from_ready_nodes(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let overhead = Overhead::new(cluster);
    let zone_labels = ZoneLabels::from_cluster(cluster);

    let mut observed = Vec::new();
    for (id, ready) in ready_nodes_by_offering(draft, cluster) {
        let previous = draft
            .memory
            .kube
            .learned
            .get(id)
            .filter(|previous| matches_configuration(previous, ready.offering));
        let mut learned = summarize_nodes(&ready, previous, &overhead);
        learn_taints_and_missing_labels(draft, policy, &ready, previous, &zone_labels, &mut learned);
        observed.push((id.clone(), learned));
    }

    forget_reconfigured_offerings(draft);
    mark_vacant_offerings(draft);
    draft.memory.kube.learned.extend(observed);
    unusable_nodes::forget_stale_defects(draft);
    warn_of_differences(draft);
}

/// Groups the running nodes by offering, leaving out those that are unready, broken, outdated or
/// [superseded](is_superseded).
fn ready_nodes_by_offering<'a, 'd: 'a>(
    draft: &Draft<'d>,
    cluster: &'a Cluster,
) -> BTreeMap<&'a OfferingId, ReadyNodes<'a>> {
    let nodes_by_id: BTreeMap<&NodeId, &KubeNode> =
        cluster.nodes.iter().map(|node| (&node.id, node)).collect();

    let mut by_offering = BTreeMap::new();
    for instance in draft.instances.values().filter(|instance| instance.state().name() == StateName::Running)
    {
        let Some(&node) = instance.state().node().and_then(|id| nodes_by_id.get(id)) else { continue };
        if !node.ready || draft.memory.kube.nodes.get(&node.id).broken_since.is_some() {
            continue;
        }
        let Some(offering) = draft.offering(instance.offering()) else { continue };
        if is_outdated(instance, offering) || is_superseded(draft, instance) {
            continue;
        }

        let newest_serial = instance.serial();
        let ready = by_offering.entry(&offering.id).or_insert(ReadyNodes {
            offering,
            nodes: Vec::new(),
            current: Vec::new(),
            newest_serial,
        });
        ready.nodes.push(node);
        if has_current_settings(instance, offering, node) {
            ready.current.push(node);
        }
        ready.newest_serial = newest_serial;
    }
    by_offering
}

/// Whether a machine that is not outdated is known to have the offering's present labels and taints.
///
/// An adopted machine has no launch hash. That is harmless in a node group, whose settings Ostler does not write. But a
/// node that was adopted from a NodePool may be older than the NodePool's last edit.
fn has_current_settings(instance: &Instance, offering: &Offering, node: &KubeNode) -> bool {
    let is_from_node_pool =
        offering.labels.contains_key(CONVERTED_FROM) || node.labels.contains_key(NODE_POOL);
    !instance.launch_hash().is_empty() || !is_from_node_pool
}

/// Whether newer nodes of the offering have turned out to be unusable. An old healthy node must not hide their defect.
fn is_superseded(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft
        .offering(instance.offering())
        .is_some_and(|offering| draft.memory.attempts.supersedes(offering, instance.serial()))
}

/// Whether `learned` was observed under the offering's current configuration.
fn matches_configuration(learned: &LearnedNode, offering: &Offering) -> bool {
    learned.launch_hash == offering.launch_hash && learned.declared == offering.resources
}

/// Learns everything about the nodes except their undeclared taints and missing labels.
fn summarize_nodes(
    ready: &ReadyNodes<'_>,
    previous: Option<&LearnedNode>,
    overhead: &Overhead,
) -> LearnedNode {
    let ReadyNodes { offering, nodes, current, newest_serial } = ready;

    // A CSI driver reports its limit some time after the node is ready, so start from the limits that are known.
    let mut attach_limits = previous.map(|previous| previous.attach_limits.clone()).unwrap_or_default();
    for (driver, limit) in nodes.iter().flat_map(|node| &node.attach_limits) {
        attach_limits.insert(driver.clone(), *limit);
    }

    // Take the features of the two newest nodes, so that one faulty node cannot remove a feature from the offering.
    let features = nodes.iter().rev().take(2).flat_map(|node| node.features.iter().cloned()).collect();

    // No edit of a pool changes where its nodes are, so any node shows the labels of the zone and the region.
    let mut labels = common_labels(nodes);
    labels.retain(|key, _| key.starts_with("topology.") || key.starts_with("failure-domain."));
    labels.extend(common_labels(current));

    LearnedNode {
        allocatable: typical_allocatable(offering, nodes, overhead),
        labels,
        launch_hash: offering.launch_hash.clone(),
        declared: offering.resources.clone(),
        attach_limits,
        features,
        newest_serial: *newest_serial,
        ..LearnedNode::default()
    }
}

/// The median of each allocatable resource, after subtracting each node's [`Overhead`].
fn typical_allocatable(offering: &Offering, nodes: &[&KubeNode], overhead: &Overhead) -> Resources {
    // Most nodes of an offering are equal, so count them by allocatable and overhead.
    let mut node_counts: BTreeMap<(&Resources, Resources), usize> = BTreeMap::new();
    for node in nodes {
        *node_counts.entry((&node.allocatable, overhead.on_node(&node.id))).or_default() += 1;
    }
    let names: BTreeSet<&Arc<str>> =
        node_counts.keys().flat_map(|(allocatable, _)| allocatable.0.keys()).collect();

    let mut typical = Resources::default();
    for name in names {
        // If the newest node has the declared amount, the cause of a shortfall is fixed. Ignore older nodes with less.
        // For example, nodes with 7, 7 and (the newest) 8 of 8 declared GPUs give 8, although their median is 7.
        let declared = offering.resources.get(name);
        let is_fixed = nodes.last().is_some_and(|newest| newest.allocatable.get(name) >= declared);
        let usable_amounts = node_counts
            .iter()
            .filter(|((allocatable, _), _)| !is_fixed || allocatable.get(name) >= declared)
            .flat_map(|((allocatable, overhead), &count)| {
                core::iter::repeat_n(allocatable.get(name).saturating_sub(overhead.get(name)), count)
            });

        let amount = median_amount(usable_amounts, declared);
        if !amount.is_zero() {
            typical.0.insert(name.clone(), amount);
        }
    }
    typical
}

/// The median, so that one broken node does not distort the result. Of two middle amounts, the larger one counts. For a
/// declared resource, amounts of zero are ignored, since the resource may still appear. Returns zero if none is left.
fn median_amount(amounts: impl Iterator<Item = Quantity>, declared: Quantity) -> Quantity {
    let mut amounts: Vec<Quantity> =
        amounts.filter(|amount| !amount.is_zero() || declared.is_zero()).collect();
    amounts.sort_unstable();
    amounts.get(amounts.len() / 2).copied().unwrap_or_default()
}

/// The labels that have the same value on all of the nodes, except for the host name.
fn common_labels(nodes: &[&KubeNode]) -> Labels {
    let mut labels: Labels = nodes.first().map(|node| node.labels.clone()).unwrap_or_default();
    labels.remove(HOSTNAME);
    for node in nodes {
        labels.retain(|key, value| node.labels.get(key) == Some(value));
    }
    labels
}

/// Stores in `learned` the undeclared taints that all settled nodes have, and the expected labels that none of them
/// has. Without a settled node, copies both from `previous`, or marks them as unknown if nothing was learned before.
fn learn_taints_and_missing_labels(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    ready: &ReadyNodes<'_>,
    previous: Option<&LearnedNode>,
    zone_labels: &ZoneLabels,
    learned: &mut LearnedNode,
) {
    let offering = ready.offering;

    // Taints and labels change while a node starts or is being removed, so use only nodes in normal service.
    let is_settled = |node: &KubeNode| {
        draft.snapshot.now.since(node.ready_since) >= policy.node_settle
            && !node.unschedulable
            && !node.draining
            && node.protection_reason.is_none()
    };
    let settled: Vec<&KubeNode> = ready.current.iter().copied().filter(|node| is_settled(node)).collect();
    let Some(first) = settled.first() else {
        learned.is_unsettled = true;
        if let Some(previous) = previous {
            learned.taints = previous.taints.clone();
            learned.missing_labels = previous.missing_labels.clone();
            learned.is_unsettled = previous.is_unsettled;
        }
        return;
    };

    let declared = offering.node.as_deref().cloned().unwrap_or_default();
    let rules = policy.rules(&offering.id);
    for taint in &first.taints {
        let is_expected = is_temporary(taint)
            || rules.is_some_and(|rules| rules.rollout_taints.contains(&taint.key))
            || declared.taints.contains(taint)
            || declared.startup_taints.contains(taint);
        if !is_expected && settled.iter().all(|node| node.taints.contains(taint)) {
            learned.taints.push(taint.clone());
        }
    }

    // Besides the declared labels, a node is expected to get the zone labels of the cluster's CSI drivers.
    let mut expected_labels = zone_labels.missing(&first.labels);
    expected_labels.extend(offering.labels.clone());
    for (key, value) in &expected_labels {
        if settled.iter().all(|node| node.labels.get(key) != Some(value)) {
            learned.missing_labels.insert(key.clone());
        }
    }
}

/// Whether a taint marks a temporary condition, such as disk pressure, and is not a property of the offering.
fn is_temporary(taint: &Taint) -> bool {
    let prefixes = ["node.cloudprovider.kubernetes.io/", "DeletionCandidateOf"];
    taint.is_node_condition() || prefixes.iter().any(|prefix| taint.key.starts_with(prefix))
}

/// Forgets what was learned about offerings that are now configured differently, or are no longer known at all.
fn forget_reconfigured_offerings(draft: &mut Draft<'_>) {
    // The list is reversed so that the first of two offerings with the same id wins.
    let configured: BTreeMap<&OfferingId, &Offering> =
        draft.snapshot.offerings.iter().rev().map(|offering| (&offering.id, offering)).collect();
    let remembered = &draft.memory.known_offerings;

    draft.memory.kube.learned.retain(|id, learned| {
        let offering = configured.get(id).copied().or_else(|| remembered.get(id));
        offering.is_some_and(|offering| matches_configuration(learned, offering))
    });
}

/// Starts the `vacant_since` timer of each offering that has no machine to learn from.
fn mark_vacant_offerings(draft: &mut Draft<'_>) {
    let occupied: BTreeSet<&OfferingId> = draft
        .instances
        .values()
        // `cloud` is the provider's id of the machine, and is set only while the machine exists.
        .filter(|instance| instance.state().cloud_id().is_some() && !is_superseded(draft, instance))
        .map(Instance::offering)
        .collect();

    for (id, learned) in &mut draft.memory.kube.learned {
        if !occupied.contains(id) {
            learned.vacant_since.get_or_insert(draft.snapshot.now);
        }
    }
}

/// How the nodes of one pool differ from its configuration.
#[derive(Default)]
struct PoolDifferences<'o> {
    /// The offerings whose nodes differ.
    offerings: Vec<&'o OfferingId>,
    undeclared_taints: BTreeSet<String>,
    missing_labels: BTreeSet<String>,
}

/// Warns once of each pool whose nodes have undeclared taints, or are missing declared labels.
fn warn_of_differences(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let mut by_pool: BTreeMap<&PoolName, PoolDifferences<'_>> = BTreeMap::new();
    for offering in &snapshot.offerings {
        let Some(learned) = draft.memory.kube.learned.get(&offering.id) else { continue };
        let missing_declared = learned.missing_labels.iter().filter(|key| offering.labels.contains_key(key));
        let labels: Vec<String> = missing_declared.map(ToString::to_string).collect();
        if learned.taints.is_empty() && labels.is_empty() {
            continue;
        }
        let differences = by_pool.entry(&offering.pool.name).or_default();
        differences.offerings.push(&offering.id);
        differences.undeclared_taints.extend(learned.taints.iter().map(ToString::to_string));
        differences.missing_labels.extend(labels);
    }

    for (pool, differences) in by_pool {
        // If only one offering differs, the cause may be its instance type or zone, so name the offering.
        let subject = match differences.offerings[..] {
            [only] => only.into(),
            _ => pool.into(),
        };
        let taints = Vec::from_iter(differences.undeclared_taints);
        let labels = Vec::from_iter(differences.missing_labels);
        draft.warn(Subject::Pool(subject), Reason::NodesDiffer { taints, labels });
    }
}

/// Whether a new, empty node differs from its template (the simulated node that Ostler expected), but may still get the
/// missing labels or lose the extra taints. The planner treats such a *settling* node like its template, so that no
/// second node is launched for the same pods.
pub(super) fn is_settling(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    instance: &Instance,
    node: &KubeNode,
    template: &KubeNode,
) -> bool {
    if !node.ready || draft.snapshot.now.since(node.ready_since) >= policy.node_settle {
        return false;
    }

    // A node never changes its zone.
    if let (Some(zone), Some(expected_zone)) = (node.labels.get(ZONE), template.labels.get(ZONE))
        && zone != expected_zone
    {
        return false;
    }

    // A label that the provider sets is either there from the start, or never. Nor does a node get the labels that
    // were configured after its launch. Which ones those are is not recorded, so after an edit no configured label is
    // awaited. Those that a driver adds may still appear.
    let offering = draft.offering(instance.offering());
    let edited_offering = offering.filter(|offering| is_outdated(instance, offering));
    let declared = offering.and_then(|offering| offering.node.as_deref());
    let may_appear_later = |key: &str| {
        let is_from_provider = declared.is_some_and(|declared| declared.provider_labels.contains_key(key));
        let may_be_from_edit = edited_offering.is_some_and(|offering| offering.labels.contains_key(key));
        !is_from_provider && !may_be_from_edit && key != HOSTNAME
    };
    let has_extra_taint = node.taints.iter().any(|taint| !template.taints.contains(taint));
    let differs = has_extra_taint
        || template
            .labels
            .iter()
            .any(|(key, value)| may_appear_later(key) && node.labels.get(key) != Some(value));

    // Once the node runs other pods than DaemonSet and static pods, it counts as it is.
    differs
        && !cluster.pods.iter().any(|pod| pod.node.as_ref() == Some(&node.id) && !pod.is_daemon_or_mirror())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_ignores_an_outlier() {
        let median = |amounts: &[i64], declared: i64| {
            let amounts = amounts.iter().map(|&amount| Quantity::units(amount));
            median_amount(amounts, Quantity::units(declared))
        };
        assert_eq!(median(&[4, 1, 4], 4), Quantity::units(4), "one node is faulty");
        assert_eq!(median(&[4, 3, 3], 4), Quantity::units(3), "most have less than is declared");
        assert_eq!(median(&[3, 4], 0), Quantity::units(4));
        assert_eq!(
            median(&[0], 1),
            Quantity::ZERO,
            "the declared resource is missing, so nothing is learned"
        );
        assert_eq!(median(&[0, 1], 1), Quantity::ONE);
        assert_eq!(median(&[0, 0, 1], 0), Quantity::ZERO, "most do not have it");
    }
}
