//! Learns what the nodes of each offering are really like.

use super::doubts;
use super::overhead::Overhead;
use crate::draft::Draft;
use crate::fleet::is_outdated;
use crate::memory::Learned;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, HOSTNAME, KubeNode, KubePolicy, Taint, ZONE, ZoneLabels};
use ostler_model::{Labels, NodeId, Offering, OfferingId, Quantity, Resources};

/// Takes in what ready nodes of each offering are like, of those that were made as its nodes are made now. An offering without
/// one keeps what was learned before, until it is configured otherwise or [`doubts`] says so.
pub(super) fn from_ready_nodes(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let by_id: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();
    let mut ready: BTreeMap<&OfferingId, (&Offering, Vec<&KubeNode>)> = BTreeMap::new();
    let mut newest = BTreeMap::new();
    for instance in draft.instances.values().filter(|i| i.state().name() == StateName::Running) {
        let node = instance.state().node().and_then(|id| by_id.get(id)).copied();
        let is_sound =
            |node: &&KubeNode| node.ready && draft.memory.kube.nodes.get(&node.id).broken_since.is_none();
        let Some(node) = node.filter(is_sound) else { continue };
        let offering =
            draft.offering(instance.offering()).filter(|offering| !is_outdated(instance, offering));
        if let Some(offering) = offering.filter(|_| !is_superseded(draft, instance)) {
            ready.entry(&offering.id).or_insert((offering, Vec::new())).1.push(node);
            newest.insert(&offering.id, instance.serial());
        }
    }
    let (overhead, zones) = (Overhead::of(cluster), ZoneLabels::of(cluster));
    let look = |(id, (offering, nodes)): (&OfferingId, (&Offering, Vec<&KubeNode>))| {
        let mut learned = Learned { newest: newest[id], ..learned(offering, &nodes, &overhead) };

        // A storage driver reports its limit some time after the node is ready.
        let before = draft.memory.kube.learned.get(id).filter(|before| is_of(before, offering));
        let limits = before
            .map(|before| &before.attach_limits)
            .into_iter()
            .chain(nodes.iter().map(|node| &node.attach_limits));
        learned.attach_limits = limits.flatten().map(|(driver, limit)| (driver.clone(), *limit)).collect();
        // One odd node must not take a feature away from its offering.
        learned.features =
            nodes.iter().rev().take(2).flat_map(|node| node.features.iter().cloned()).collect();

        learn_nature(draft, policy, offering, &nodes, &zones, &mut learned);
        (id.clone(), learned)
    };
    let seen: BTreeMap<OfferingId, Learned> = ready.into_iter().map(look).collect();
    let configured = draft.snapshot.offerings.iter();
    let configured: BTreeMap<&OfferingId, &Offering> =
        configured.rev().map(|offering| (&offering.id, offering)).collect();
    let with_machines = draft
        .instances
        .values()
        .filter(|record| record.state().cloud().is_some() && !is_superseded(draft, record));
    let occupied: BTreeSet<&OfferingId> = with_machines.map(|record| record.offering()).collect();
    let (memory, offerings) = (&mut draft.memory.kube, &draft.memory.known_offerings);
    memory.learned.retain(|id, learned| {
        configured
            .get(id)
            .copied()
            .or_else(|| offerings.get(id))
            .is_some_and(|offering| is_of(learned, offering))
    });
    for (_, learned) in memory.learned.iter_mut().filter(|(id, _)| !occupied.contains(id)) {
        learned.vacant_since.get_or_insert(draft.snapshot.now);
    }
    memory.learned.extend(seen);
    doubts::forget_faults(draft);
    warn(draft);
}

/// An old sound node must not hide what the new nodes of its offering lack.
fn is_superseded(draft: &Draft<'_>, record: &Instance) -> bool {
    draft
        .offering(record.offering())
        .is_some_and(|offering| draft.memory.attempts.supersedes(offering, record.serial()))
}

/// Taints and labels change while a node starts, so only nodes that have been ready for a while tell of them.
fn learn_nature(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    offering: &Offering,
    nodes: &[&KubeNode],
    zones: &ZoneLabels,
    learned: &mut Learned,
) {
    let now = draft.snapshot.now;
    let tells = |node: &&&KubeNode| {
        now.since(node.ready_since) >= policy.node_settle
            && !node.unschedulable
            && !node.draining
            && node.held.is_none()
    };
    let nodes: Vec<&KubeNode> = nodes.iter().filter(tells).copied().collect();
    let Some(first) = nodes.first() else {
        learned.is_unsettled = true;
        if let Some(before) =
            draft.memory.kube.learned.get(&offering.id).filter(|before| is_of(before, offering))
        {
            (learned.taints, learned.lacks) = (before.taints.clone(), before.lacks.clone());
            learned.is_unsettled = before.is_unsettled;
        }
        return;
    };
    let declared = offering.node.as_deref().cloned().unwrap_or_default();
    let rules = policy.rules(&offering.id);
    let is_new = |taint: &&Taint| {
        !is_temporary(taint)
            && !rules.is_some_and(|rules| rules.rollout_taints.contains(&taint.key))
            && !declared.taints.contains(taint)
            && !declared.startup_taints.contains(taint)
    };
    let of_all = |taint: &&Taint| nodes.iter().all(|node| node.taints.contains(taint));
    learned.taints = first.taints.iter().filter(is_new).filter(of_all).cloned().collect();
    let lacks = |(key, value): &(&Arc<str>, &Arc<str>)| {
        nodes.iter().all(|node| node.labels.get(*key) != Some(*value))
    };
    let mut expected = zones.missing(&first.labels);
    expected.extend(offering.labels.clone());
    learned.lacks = expected.iter().filter(lacks).map(|(key, _)| key.clone()).collect();
}

/// Taints for a temporary condition.
fn is_temporary(taint: &Taint) -> bool {
    let prefixes = ["node.cloudprovider.kubernetes.io/", "DeletionCandidateOf"];
    taint.is_of_a_condition() || prefixes.iter().any(|prefix| taint.key.starts_with(prefix))
}

fn warn(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    for offering in &snapshot.offerings {
        let Some(learned) = draft.memory.kube.learned.get(&offering.id) else { continue };
        let taints: Vec<String> = learned.taints.iter().map(ToString::to_string).collect();
        let declared = learned.lacks.iter().filter(|key| offering.labels.contains_key(*key));
        let labels: Vec<String> = declared.map(ToString::to_string).collect();
        if !(taints.is_empty() && labels.is_empty()) {
            draft.warn(Subject::Pool((&offering.id).into()), Reason::NodesDiffer { taints, labels });
        }
    }
}

/// Is this a new node that may yet become what its offering declares? Until then it is taken for that, so that no other is
/// launched for the same pods.
pub(super) fn may_settle(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    node: &KubeNode,
    template: &KubeNode,
) -> bool {
    if !node.ready || draft.snapshot.now.since(node.ready_since) >= policy.node_settle {
        return false;
    }
    // A node never changes its zone.
    if node.labels.get(ZONE).zip(template.labels.get(ZONE)).is_some_and(|(own, expected)| own != expected) {
        return false;
    }
    // The provider's labels are there from the start, or never.
    let declared = draft.offering(&template.id.as_str().into()).and_then(|offering| offering.node.as_deref());
    let may_come =
        |key: &str| key != HOSTNAME && declared.is_none_or(|node| !node.provider_labels.contains_key(key));
    let lacks = |(key, value): (&Arc<str>, &Arc<str>)| may_come(key) && node.labels.get(key) != Some(value);
    let differs =
        node.taints.iter().any(|taint| !template.taints.contains(taint)) || template.labels.iter().any(lacks);
    differs && !cluster.pods.iter().any(|pod| pod.node.as_ref() == Some(&node.id) && !pod.is_of_node())
}

fn is_of(learned: &Learned, offering: &Offering) -> bool {
    learned.launch_hash == offering.launch_hash && learned.declared == offering.resources
}

fn learned(offering: &Offering, nodes: &[&KubeNode], overhead: &Overhead) -> Learned {
    let mut sizes: BTreeMap<(&Resources, Resources), usize> = BTreeMap::new();
    nodes.iter().for_each(|node| *sizes.entry((&node.allocatable, overhead.on(&node.id))).or_default() += 1);
    let names: BTreeSet<&Arc<str>> = sizes.keys().flat_map(|(allocatable, _)| allocatable.0.keys()).collect();
    let usual = |name: &Arc<str>| {
        // If the newest node has all that is declared, older ones with less say nothing about the next one.
        let declared = offering.resources.get(name);
        let is_whole = |allocatable: &Resources| allocatable.get(name) >= declared;
        let is_mended = nodes.last().is_some_and(|newest| is_whole(&newest.allocatable));
        let telling = sizes.iter().filter(|((allocatable, _), _)| !is_mended || is_whole(allocatable));
        let usable = telling.flat_map(|((allocatable, overhead), &count)| {
            core::iter::repeat_n(allocatable.get(name).saturating_sub(overhead.get(name)), count)
        });
        let amount = usual(usable, declared);
        (!amount.is_zero()).then(|| (name.clone(), amount))
    };
    let allocatable: Resources = names.into_iter().filter_map(usual).collect();
    let mut labels: Labels = nodes.first().map(|node| node.labels.clone()).unwrap_or_default();
    labels.remove(HOSTNAME);
    for node in nodes {
        labels.retain(|key, value| node.labels.get(key) == Some(value));
    }
    let (launch_hash, declared) = (offering.launch_hash.clone(), offering.resources.clone());
    Learned { allocatable, labels, launch_hash, declared, ..Learned::default() }
}

/// The median, so that one broken node does not count for the others. A declared resource that is missing everywhere
/// may still appear, so it is ignored.
fn usual(amounts: impl Iterator<Item = Quantity>, declared: Quantity) -> Quantity {
    let mut amounts: Vec<Quantity> =
        amounts.filter(|amount| !amount.is_zero() || declared.is_zero()).collect();
    amounts.sort_unstable();
    amounts.get(amounts.len() / 2).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_odd_node_does_not_speak_for_the_others() {
        let usual = |amounts: &[i64], declared: i64| {
            let amounts = amounts.iter().map(|&amount| Quantity::units(amount));
            super::usual(amounts, Quantity::units(declared))
        };
        assert_eq!(usual(&[4, 1, 4], 4), Quantity::units(4), "one is sick");
        assert_eq!(usual(&[4, 3, 3], 4), Quantity::units(3), "most have less than is declared");
        assert_eq!(usual(&[3, 4], 0), Quantity::units(4));
        assert_eq!(usual(&[0], 1), Quantity::ZERO, "it shows nothing of what is declared: nothing is learnt");
        assert_eq!(usual(&[0, 1], 1), Quantity::ONE);
        assert_eq!(usual(&[0, 0, 1], 0), Quantity::ZERO, "most do not have it");
    }
}
