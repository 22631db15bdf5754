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
use ostler_model::{EndCause, NodeId, Pool, Resources};
use ostler_packing::pods::problem::{Closed, Problem};

/// The broken nodes, without those that have broken together with too many others.
pub(super) struct Broken(BTreeSet<NodeId>);

/// One of Ostler's nodes.
struct Examined<'c> {
    node: &'c NodeId,
    /// Its pool as the configuration calls it: the same for all of its offerings.
    group: &'c str,
    fault: Option<Reason>,
}

/// Finds the broken nodes, remembers since when they are, and reports them.
pub(super) fn watch(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) -> Broken {
    let nodes = examine(draft, policy, cluster);
    let broken = || nodes.iter().filter(|one| one.fault.is_some());
    draft.memory.kube.broken_since.observe(broken().map(|one| one.node.clone()), draft.snapshot.now);
    let count = |group: Option<&str>| {
        let is_in = |one: &&Examined<'_>| group.is_none_or(|group| one.group == group);
        (broken().filter(is_in).count(), nodes.iter().filter(is_in).count())
    };
    // A bad driver breaks all nodes of a pool, which may be a small part of the cluster.
    let groups: BTreeSet<Option<&str>> = broken().map(|one| Some(one.group)).chain([None]).collect();
    let mut stopped = BTreeSet::new();
    for group in groups {
        let (broken, nodes) = count(group);
        if policy.repair.is_too_many(broken, nodes) && !stopped.contains(&None) {
            let subject = group.map_or(Subject::Workload, |group| Subject::Pool(group.into()));
            draft.warn(subject, Reason::TooManyBroken { broken: broken as u32, nodes: nodes as u32 });
            stopped.insert(group);
        }
    }
    let mut found = BTreeSet::new();
    for one in broken().filter(|one| !stopped.contains(&None) && !stopped.contains(&Some(one.group))) {
        one.fault.iter().for_each(|fault| draft.warn(Subject::Node(one.node.clone()), fault.clone()));
        found.insert(one.node.clone());
    }
    Broken(found)
}

fn examine<'c, 'd: 'c>(
    draft: &mut Draft<'d>,
    policy: &KubePolicy,
    cluster: &'c Cluster,
) -> Vec<Examined<'c>> {
    let (snapshot, before) = (draft.snapshot, core::mem::take(&mut draft.memory.kube.devices));
    let watches_devices =
        policy.repair.devices && snapshot.pools.iter().any(|pool| has_devices(&pool.resources));
    if !watches_devices && cluster.conditions.is_empty() {
        return Vec::new();
    }
    let by_id: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();
    let pools: BTreeMap<_, &Pool> = snapshot.pools.iter().map(|pool| (&pool.id, pool)).collect();
    let is_up = |i: &&Instance| {
        use StateName::{DrainRequested, Draining, Running, UndrainRequested};
        matches!(i.state().name(), Running | DrainRequested | Draining | UndrainRequested)
    };
    let mut examined = Vec::new();
    for instance in draft.instances.values().filter(is_up) {
        let node = instance.state().node().and_then(|id| by_id.get(id)).copied();
        let (Some(node), Some(&pool)) = (node, pools.get(instance.pool())) else { continue };
        let had = if watches_devices {
            most_devices(pool, node, before.get(&node.id))
        } else {
            Resources::default()
        };
        let fault = node.ready.then(|| fault(cluster, node, &had)).flatten();
        draft.memory.kube.devices.extend(has_devices(&had).then(|| (node.id.clone(), had)));
        examined.push(Examined { node: &node.id, group: pool.group(), fault });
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

/// The most that the node has offered of each device that its pool declares. A node that has always had fewer than that has lost
/// nothing, and a new one would be no better.
fn most_devices(pool: &Pool, node: &KubeNode, before: Option<&Resources>) -> Resources {
    let declared = pool.resources.iter().filter(|(name, _)| is_device(name));
    let most = declared.map(|(name, declared)| {
        let before = before.map(|before| before.get(name)).unwrap_or_default();
        (name.clone(), node.allocatable.get(name).max(before).min(declared))
    });
    most.collect()
}

fn fault(cluster: &Cluster, node: &KubeNode, had: &Resources) -> Option<Reason> {
    let lost = had.iter().find(|&(name, had)| node.allocatable.get(name) < had).map(|(name, had)| {
        let (has, had) = (node.allocatable.get(name).to_string(), had.to_string());
        Reason::DeviceLost { device: name.to_string(), has, had }
    });
    lost.or_else(|| Some(Reason::NodeCondition { condition: cluster.conditions.get(&node.id)?.to_string() }))
}

impl Broken {
    /// Marks those that have been broken for long enough.
    pub(super) fn renew(&self, draft: &Draft<'_>, problem: &mut Problem<'_>) {
        let (cluster, now, after) = (problem.cluster, problem.now, problem.policy.repair.after);
        for machine in problem.machines.iter_mut().filter(|_| !self.0.is_empty()) {
            let node = machine.node.map(|node| &cluster.nodes[node].id).filter(|node| self.0.contains(*node));
            let since = node.and_then(|node| draft.memory.kube.broken_since.elapsed(node, now));
            machine.broken = since.is_some_and(|since| since >= after);
            machine.outdated |= machine.broken;
        }
    }

    /// Closes them all, unless a rule keeps them.
    pub(super) fn close(&self, draft: &mut Draft<'_>, question: &Question<'_>) {
        let problem = &question.problem;
        if self.0.is_empty() || !(problem.policy.close && problem.policy.scale_down) {
            return;
        }
        for (machine, serial) in problem.machines.iter().zip(&question.serials) {
            let is_broken = machine.node.is_some_and(|node| self.0.contains(&problem.cluster.nodes[node].id));
            if let Some(serial) = serial.filter(|_| is_broken && machine.keep.is_none()) {
                draft.close(serial, Closed::Due { cause: EndCause::Broken });
            }
        }
    }
}
