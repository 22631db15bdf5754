//! Nodes that are Ready but broken. They are closed at once, and after a while they are renewed like outdated ones.

use super::problem::Question;
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{EndCause, NodeId, Offering, PoolName, Resources};
use ostler_scaling::kubernetes::problem::Closed;

/// The broken nodes, without those that have broken together with too many others.
pub(super) struct Broken(BTreeSet<NodeId>);

/// One of Ostler's nodes.
struct Examined<'c> {
    node: &'c NodeId,
    pool: &'c PoolName,
    fault: Option<Reason>,
    most_devices: Option<Resources>,
}

/// Finds the broken nodes, remembers since when they are, and reports them.
pub(super) fn watch(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) -> Broken {
    let nodes = examine(draft, policy, cluster);
    let broken = || nodes.iter().filter(|one| one.fault.is_some());
    let memory = &mut draft.memory.kube.nodes;
    let since = |id: &NodeId| memory.get(id).broken_since.unwrap_or(draft.snapshot.now);
    let timers: Vec<_> = broken().map(|one| (one.node.clone(), since(one.node))).collect();
    memory.set_all(|node| &mut node.broken_since, timers);
    memory.set_all(
        |node| &mut node.most_devices,
        nodes.iter().filter_map(|one| Some((one.node.clone(), one.most_devices.clone()?))),
    );

    let count = |pool: Option<&PoolName>| {
        let is_in = |one: &&Examined<'_>| pool.is_none_or(|pool| one.pool == pool);
        (broken().filter(is_in).count(), nodes.iter().filter(is_in).count())
    };
    // A bad driver breaks all nodes of a pool, which may be a small part of the cluster.
    let pools: BTreeSet<Option<&PoolName>> = broken().map(|one| Some(one.pool)).chain([None]).collect();
    let mut stopped = BTreeSet::new();
    for pool in pools {
        let (broken, nodes) = count(pool);
        if policy.repair.is_too_many(broken, nodes) && !stopped.contains(&None) {
            let subject = pool.map_or(Subject::Workload, |pool| Subject::Pool(pool.into()));
            draft.warn(subject, Reason::TooManyBroken { broken: broken as u32, nodes: nodes as u32 });
            stopped.insert(pool);
        }
    }
    let mut found = BTreeSet::new();
    for one in broken().filter(|one| !stopped.contains(&None) && !stopped.contains(&Some(one.pool))) {
        one.fault.iter().for_each(|fault| draft.warn(Subject::Node(one.node.clone()), fault.clone()));
        found.insert(one.node.clone());
    }
    Broken(found)
}

fn examine<'c, 'd: 'c>(draft: &Draft<'d>, policy: &KubePolicy, cluster: &'c Cluster) -> Vec<Examined<'c>> {
    let snapshot = draft.snapshot;
    let watches_devices =
        policy.repair.devices && snapshot.offerings.iter().any(|offering| has_devices(&offering.resources));
    if !watches_devices && cluster.conditions.is_empty() {
        return Vec::new();
    }
    let by_id: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();
    let offerings: BTreeMap<_, &Offering> =
        snapshot.offerings.iter().map(|offering| (&offering.id, offering)).collect();
    let is_up = |i: &&Instance| {
        use StateName::{DrainRequested, Draining, Running, UndrainRequested};
        matches!(i.state().name(), Running | DrainRequested | Draining | UndrainRequested)
    };
    let mut examined = Vec::new();
    for instance in draft.instances.values().filter(is_up) {
        let node = instance.state().node().and_then(|id| by_id.get(id)).copied();
        let (Some(node), Some(&offering)) = (node, offerings.get(instance.offering())) else { continue };
        let had = if watches_devices {
            most_devices(cluster, offering, node, draft.memory.kube.nodes.get(&node.id).most_devices.as_ref())
        } else {
            Resources::default()
        };
        let fault = node.ready.then(|| fault(cluster, node, &had)).flatten();
        let most_devices = Some(had).filter(has_devices);
        examined.push(Examined { node: &node.id, pool: &offering.pool.name, fault, most_devices });
    }
    examined
}

/// Kubernetes requires a domain in the name of every extended resource.
pub(super) fn is_device(name: &str) -> bool {
    name.contains('/')
}

fn has_devices(resources: &Resources) -> bool {
    resources.iter().any(|(name, amount)| is_device(name) && !amount.is_zero())
}

/// The most that the node has offered of each device that its offering declares. A node that has always had fewer than that has lost
/// nothing, and a new one would be no better.
fn most_devices(
    cluster: &Cluster,
    offering: &Offering,
    node: &KubeNode,
    before: Option<&Resources>,
) -> Resources {
    let declared = offering.resources.iter().filter(|(name, _)| is_device(name));
    let most = declared.map(|(name, declared)| {
        let before = before.map(|before| before.get(name)).unwrap_or_default();
        (name.clone(), cluster.installed(node, name).max(before).min(declared))
    });
    most.collect()
}

fn fault(cluster: &Cluster, node: &KubeNode, had: &Resources) -> Option<Reason> {
    let lost = had.iter().find(|&(name, had)| cluster.installed(node, name) < had).map(|(name, had)| {
        let (has, had) = (cluster.installed(node, name).to_string(), had.to_string());
        Reason::DeviceLost { device: name.to_string(), has, had }
    });
    lost.or_else(|| Some(Reason::NodeCondition { condition: cluster.conditions.get(&node.id)?.to_string() }))
}

impl Broken {
    /// Whether the node has been broken for so long that it must be replaced.
    pub(super) fn is_due(&self, draft: &Draft<'_>, policy: &KubePolicy, node: &NodeId) -> bool {
        if !self.0.contains(node) {
            return false;
        }
        let since = draft.memory.kube.nodes.get(node).broken_since;
        since.is_some_and(|since| draft.snapshot.now.since(since) >= policy.repair.after)
    }

    /// Closes them all, unless a rule keeps them.
    pub(super) fn close(&self, draft: &mut Draft<'_>, question: &Question<'_>) {
        let problem = &question.problem;
        if self.0.is_empty() || !(problem.policy.close && problem.policy.scale_down) {
            return;
        }
        draft.report.emptying.sort_by_key(|node| !self.0.contains(node));
        for (machine, serial) in problem.machines.iter().zip(&question.serials) {
            let is_broken = machine.node.is_some_and(|node| self.0.contains(&problem.cluster.nodes[node].id));
            if let Some(serial) = serial.filter(|_| is_broken && machine.keep.is_none()) {
                draft.close(serial, Closed::Due { cause: EndCause::Broken, signals_operators: false });
            }
        }
    }
}
