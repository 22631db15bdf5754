//! Offerings as options for placement: as configured, corrected by what their nodes are really like.

use super::overhead::Overhead;
use super::{doubts, not_taken};
use crate::draft::Draft;
use crate::fleet::is_outdated;
use crate::memory::Learned;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::supply::pool_backoff::is_unexplained;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::kube::{Cluster, HOSTNAME, KubeNode, KubePolicy, PodSpec, Taint, ZoneLabels, node_labels};
use ostler_model::{
    Labels, Millis, NodeId, Offering, OfferingId, Pool, PoolName, Price, Quantity, Resources,
};
use ostler_packing::pods::ledger::Ledger;
use ostler_packing::pods::problem::OfferingOption;

/// Offerings of the configuration, in its order, then those that have left it and still have machines.
pub(super) fn options(draft: &Draft<'_>, cluster: &Cluster) -> Vec<OfferingOption> {
    let (offerings, zones) = (Offerings::of(draft), ZoneLabels::of(cluster));
    let configured =
        draft.snapshot.offerings.iter().map(|offering| option(draft, offering, &offerings, &zones));
    configured
        .chain(draft.former_offerings().iter().map(|former| gone_option(draft, &former.offering.id, &zones)))
        .collect()
}

/// The offerings of which a new node would take one of the pods on this node.
pub(crate) fn could_take_pods_of(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    node: &NodeId,
) -> BTreeSet<OfferingId> {
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node));
    let specs: Vec<PodSpec> = pods.filter_map(|pod| cluster.specs.get(pod.spec as usize)).cloned().collect();
    let (options, alone) = (options(draft, cluster), Cluster::default());
    let mut ledger = Ledger::with(&alone, policy, &specs);
    let nodes: Vec<_> =
        options.iter().map(|option| (ledger.add_node(&option.template), &option.id)).collect();
    let takes_one = |node| (0..specs.len() as u32).any(|spec| ledger.static_fit(spec, node));
    nodes.into_iter().filter(|&(node, _)| takes_one(node)).map(|(_, offering)| offering.clone()).collect()
}

/// Once this many offerings of a pool were refused recently, the others are used last instead of being tried one by
/// one.
const SOLD_OUT: usize = 3;

/// Recently refused offerings of pools with many of them.
struct Offerings {
    /// How many there are of each pool, and how many of them were refused recently.
    pools: BTreeMap<PoolName, (usize, usize)>,
}

impl Offerings {
    fn of(draft: &Draft<'_>) -> Self {
        let mut pools: BTreeMap<PoolName, (usize, usize)> = BTreeMap::new();
        let recovery = draft.snapshot.policy.availability_recovery;
        for offering in &draft.snapshot.offerings {
            let (all, refused) = pools.entry(offering.pool.name.clone()).or_default();
            *all += 1;
            // One refusal may cover half of the catalogue, and says nothing about the other half.
            let was_asked = !offering.is_from_catalogue()
                || draft.memory.offerings.get(&offering.id).is_some_and(|memory| memory.refusal.is_some());
            *refused += usize::from(
                was_asked && since_refused(draft, offering).is_some_and(|since| since < recovery),
            );
        }
        pools.retain(|_, (all, _)| *all > SOLD_OUT);
        Self { pools }
    }

    /// Should others be tried first? Yes if several of its pool were refused recently, or if it was refused itself and
    /// the others have not had their turn yet.
    fn is_doubtful(&self, draft: &Draft<'_>, offering: &Offering) -> bool {
        let Some(&(all, refused)) = self.pools.get(&offering.pool.name) else { return false };
        // The catalogue has too many offerings for each to have its turn.
        let turns = if offering.is_from_catalogue() { 1 } else { all.div_ceil(SOLD_OUT) as u64 };
        let aside = Millis(draft.snapshot.policy.availability_recovery.0.saturating_mul(turns));
        refused >= SOLD_OUT || since_refused(draft, offering).is_some_and(|since| since < aside)
    }
}

/// How long ago the provider refused the offering, if no machine of it has come since.
fn since_refused(draft: &Draft<'_>, offering: &Offering) -> Option<Millis> {
    // The back-off of the pool deals with the other refusals.
    let shortages = draft.health(offering).refusals().filter(|refusal| !is_unexplained(&refusal.failure));
    let last = shortages.map(|refusal| refusal.at).max()?;
    Some(draft.snapshot.now.since(last))
}

fn option(
    draft: &Draft<'_>,
    offering: &Offering,
    offerings: &Offerings,
    zones: &ZoneLabels,
) -> OfferingOption {
    OfferingOption {
        id: offering.id.clone(),
        template: template(draft, &offering.id, Some(offering), zones),
        price: cost(draft, offering),
        min: offering.min,
        max: offering.max,
        pool: offering.pool.clone(),
        unavailable: draft.unavailable(&offering.id).is_some() || !draft.is_seen(&offering.id),
        recently_failed: draft.health(offering).is_last_resort() || offerings.is_doubtful(draft, offering),
        gone: false,
    }
}

fn cost(draft: &Draft<'_>, offering: &Offering) -> Price {
    draft.snapshot.policy.kubernetes().map_or(offering.price, |policy| policy.cost.of_node(offering))
}

/// An offering that is no longer configured: its nodes go, and none are launched.
fn gone_option(draft: &Draft<'_>, id: &OfferingId, zones: &ZoneLabels) -> OfferingOption {
    let known = draft.memory.known_offerings.get(id);
    OfferingOption {
        id: id.clone(),
        template: template(draft, id, known, zones),
        price: known.map_or(Price::ZERO, |offering| cost(draft, offering)),
        min: 0,
        max: 0,
        pool: Arc::new(
            known.map_or_else(|| Pool::named(id.presumed_pool()), |known| known.pool.without_bounds()),
        ),
        unavailable: true,
        recently_failed: false,
        gone: true,
    }
}

/// A node of the offering once it takes pods: as its nodes turned out to be, else as it is declared. What is declared
/// and never seen counts too: a device that a node shows later than the rest is waited for, not forgotten.
fn template(draft: &Draft<'_>, id: &OfferingId, offering: Option<&Offering>, zones: &ZoneLabels) -> KubeNode {
    template_from(draft, id, offering, draft.memory.kube.learned.get(id), zones)
}

/// The same if this had been learned.
pub(super) fn template_from(
    draft: &Draft<'_>,
    id: &OfferingId,
    offering: Option<&Offering>,
    learned: Option<&Learned>,
    zones: &ZoneLabels,
) -> KubeNode {
    let mut allocatable = offering.map(|offering| offering.resources.clone()).unwrap_or_default();
    let mut labels = offering.map(|offering| offering.labels.clone()).unwrap_or_default();
    let node = offering.and_then(|offering| offering.node.as_deref());
    let mut taints = node.map(|node| node.taints.clone()).unwrap_or_default();
    if let Some(learned) = learned {
        allocatable.overwrite(&learned.allocatable);
        for key in &learned.lacks {
            labels.remove(key);
        }
        taints.extend(
            learned.taints.iter().filter(|taint| !taints.contains(taint)).cloned().collect::<Vec<_>>(),
        );
        // Older nodes may lack a label that the provider gives to new ones.
        for (key, value) in learned.labels.iter().chain(node.iter().flat_map(|node| &node.provider_labels)) {
            labels.entry(key.clone()).or_insert_with(|| value.clone());
        }
    } else if let Some(offering) = offering {
        labels = node_labels(offering);
    }
    // A storage driver labels a node only some time after it is ready, so its label counts until settled nodes lack it.
    let mut assumed = zones.missing(&labels);
    assumed.retain(|key, _| learned.is_none_or(|learned| !learned.lacks.contains(key)));
    labels.extend(assumed);
    let mut template = KubeNode {
        id: NodeId::new(id.as_str()),
        labels,
        taints,
        unschedulable: false,
        allocatable,
        attach_limits: node.map(|node| node.attach_limits.clone()).unwrap_or_default(),
        features: BTreeSet::new(),
        ready: true,
        ready_since: draft.snapshot.now,
        created_at: draft.snapshot.now,
        draining: false,
        held: None,
    };
    not_taken::mark(draft, &mut template);
    template
}

/// Takes in what ready nodes of each offering are like, of those that were made as its nodes are made now. An offering without
/// one keeps what was learned before, until it is configured otherwise or [`doubts`] says so.
pub(super) fn learn(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let by_id: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();
    let mut ready: BTreeMap<&OfferingId, (&Offering, Vec<&KubeNode>)> = BTreeMap::new();
    for instance in draft.instances.values().filter(|i| i.state().name() == StateName::Running) {
        let node = instance.state().node().and_then(|id| by_id.get(id)).copied();
        let is_sound =
            |node: &&KubeNode| node.ready && draft.memory.kube.nodes.get(&node.id).broken_since.is_none();
        let Some(node) = node.filter(is_sound) else { continue };
        let offering =
            draft.offering(instance.offering()).filter(|offering| !is_outdated(instance, offering));
        if let Some(offering) = offering {
            ready.entry(&offering.id).or_insert((offering, Vec::new())).1.push(node);
        }
    }
    let (overhead, zones) = (Overhead::of(cluster), ZoneLabels::of(cluster));
    let look = |(id, (offering, nodes)): (&OfferingId, (&Offering, Vec<&KubeNode>))| {
        let mut learned = learned(offering, &nodes, &overhead);
        learn_nature(draft, policy, offering, &nodes, &zones, &mut learned);
        (id.clone(), learned)
    };
    let seen: BTreeMap<OfferingId, Learned> = ready.into_iter().map(look).collect();
    let configured = draft.snapshot.offerings.iter();
    let configured: BTreeMap<&OfferingId, &Offering> =
        configured.rev().map(|offering| (&offering.id, offering)).collect();
    let (memory, offerings) = (&mut draft.memory.kube, &draft.memory.known_offerings);
    memory.learned.retain(|id, learned| {
        configured
            .get(id)
            .copied()
            .or_else(|| offerings.get(id))
            .is_some_and(|offering| is_of(learned, offering))
    });
    let with_machines = draft.instances.values().filter(|record| record.state().cloud().is_some());
    let occupied: BTreeSet<&OfferingId> = with_machines.map(|record| record.offering()).collect();
    for (_, learned) in memory.learned.iter_mut().filter(|(id, _)| !occupied.contains(id)) {
        learned.vacant_since.get_or_insert(draft.snapshot.now);
    }
    memory.learned.extend(seen);
    doubts::forget_faults(draft);
    warn(draft);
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
        if let Some(before) =
            draft.memory.kube.learned.get(&offering.id).filter(|before| is_of(before, offering))
        {
            (learned.taints, learned.lacks) = (before.taints.clone(), before.lacks.clone());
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
    let prefixes = ["node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "DeletionCandidateOf"];
    prefixes.iter().any(|prefix| taint.key.starts_with(prefix))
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
