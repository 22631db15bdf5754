//! Node repair: finds nodes that are Ready but broken, because they have lost a device or report a bad condition.
//!
//! A broken node is closed (tainted, so that new pods avoid it) at once, and is replaced after `repair.after`. If too
//! many nodes of a pool or of the cluster are broken together, the cause is probably not the machines. Those nodes are
//! then left alone, and only a warning is reported.

use super::input::PreparedInput;
use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{NodeId, Offering, PoolName, RemovalCause, Resources};
use ostler_scaling::kubernetes::types::CloseReason;

/// The broken nodes that should be repaired. Nodes that broke together with too many others are not included.
pub(super) struct BrokenNodes(BTreeSet<NodeId>);

/// The result of checking one managed node.
struct NodeHealth<'c> {
    node: &'c NodeId,
    pool: &'c PoolName,
    /// Why the node is broken. `None` if it is healthy, or not Ready.
    fault: Option<Reason>,
    /// The highest count of each device that the node has had. `None` if it has had none, or devices are not checked.
    peak_devices: Option<Resources>,
}

/// Finds the broken nodes, updates their timers, and reports them.
pub(super) fn find_broken_nodes(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
) -> BrokenNodes {
    let checked = check_nodes(draft, policy, cluster);
    store_health(draft, &checked);

    if warn_if_too_many_broken(draft, policy, &checked, None) {
        return BrokenNodes(BTreeSet::new());
    }

    // A bad driver breaks all nodes of a pool, which may be only a small part of the cluster. So test each pool too.
    let affected_pools: BTreeSet<&PoolName> =
        checked.iter().filter(|health| health.fault.is_some()).map(|health| health.pool).collect();
    let mut skipped_pools = BTreeSet::new();
    for pool in affected_pools {
        if warn_if_too_many_broken(draft, policy, &checked, Some(pool)) {
            skipped_pools.insert(pool);
        }
    }

    let mut broken = BTreeSet::new();
    for health in &checked {
        if let Some(fault) = &health.fault
            && !skipped_pools.contains(health.pool)
        {
            draft.warn(Subject::Node(health.node.clone()), fault.clone());
            broken.insert(health.node.clone());
        }
    }
    BrokenNodes(broken)
}

/// Stores since when each node has been broken, and its peak device counts.
fn store_health(draft: &mut Draft<'_>, checked: &[NodeHealth<'_>]) {
    let memory = &mut draft.memory.kube.nodes;

    let mut broken_since = Vec::new();
    for health in checked.iter().filter(|health| health.fault.is_some()) {
        let since = memory.get(health.node).broken_since.unwrap_or(draft.snapshot.now);
        broken_since.push((health.node.clone(), since));
    }
    memory.set_all(|node| &mut node.broken_since, broken_since);

    let peaks = checked.iter().filter_map(|health| Some((health.node.clone(), health.peak_devices.clone()?)));
    memory.set_all(|node| &mut node.peak_devices, peaks);
}

/// Returns whether too many nodes of `pool` are broken to repair them, and warns if so. `None` means the whole cluster.
fn warn_if_too_many_broken(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    checked: &[NodeHealth<'_>],
    pool: Option<&PoolName>,
) -> bool {
    let in_scope = checked.iter().filter(|health| pool.is_none_or(|pool| health.pool == pool));
    let nodes = in_scope.clone().count();
    let broken = in_scope.filter(|health| health.fault.is_some()).count();
    if !policy.repair.is_too_many(broken, nodes) {
        return false;
    }

    let subject = pool.map_or(Subject::Workload, |pool| Subject::Pool(pool.into()));
    draft.warn(subject, Reason::TooManyBroken { broken: broken as u32, nodes: nodes as u32 });
    true
}

/// Checks every running or draining node whose offering (its kind of machine) is still configured. Returns nothing if
/// there are no devices to check and no node reports a bad condition.
fn check_nodes<'c, 'd: 'c>(
    draft: &Draft<'d>,
    policy: &KubePolicy,
    cluster: &'c Cluster,
) -> Vec<NodeHealth<'c>> {
    use StateName::{DrainRequested, Draining, Running, UndrainRequested};

    let snapshot = draft.snapshot;
    let checks_devices =
        policy.repair.devices && snapshot.offerings.iter().any(|offering| has_devices(&offering.resources));
    if !checks_devices && cluster.conditions.is_empty() {
        return Vec::new();
    }

    let nodes: BTreeMap<&NodeId, &KubeNode> = cluster.nodes.iter().map(|node| (&node.id, node)).collect();
    let offerings: BTreeMap<_, &Offering> =
        snapshot.offerings.iter().map(|offering| (&offering.id, offering)).collect();

    let mut checked = Vec::new();
    for instance in draft.instances.values() {
        if !matches!(instance.state().name(), Running | DrainRequested | Draining | UndrainRequested) {
            continue;
        }
        let Some(&node) = instance.state().node().and_then(|id| nodes.get(id)) else { continue };
        let Some(&offering) = offerings.get(instance.offering()) else { continue };

        let peak = if checks_devices {
            peak_devices(cluster, offering, node, draft.memory.kube.nodes.get(&node.id).peak_devices.as_ref())
        } else {
            Resources::default()
        };
        checked.push(NodeHealth {
            node: &node.id,
            pool: &offering.pool.name,
            fault: if node.ready { find_fault(cluster, node, &peak) } else { None },
            peak_devices: if has_devices(&peak) { Some(peak) } else { None },
        });
    }
    checked
}

/// Whether a resource is an extended resource, such as `nvidia.com/gpu`. Kubernetes requires a domain in their names.
pub(super) fn is_device(name: &str) -> bool {
    name.contains('/')
}

fn has_devices(resources: &Resources) -> bool {
    resources.iter().any(|(name, amount)| is_device(name) && !amount.is_zero())
}

/// The highest count that the node has had of each declared device, up to the declared count.
///
/// Losses are measured from this peak and not from the declaration. A node that has always had fewer devices than
/// declared has lost nothing, and its replacement would be no better.
fn peak_devices(
    cluster: &Cluster,
    offering: &Offering,
    node: &KubeNode,
    previous_peak: Option<&Resources>,
) -> Resources {
    offering
        .resources
        .iter()
        .filter(|(name, _)| is_device(name))
        .map(|(name, declared)| {
            let previous = previous_peak.map(|peak| peak.get(name)).unwrap_or_default();
            let highest = cluster.installed(node, name).max(previous);
            (name.clone(), highest.min(declared))
        })
        .collect()
}

/// Why a Ready node is broken: a lost device, or else a bad node condition. `None` if the node is healthy.
fn find_fault(cluster: &Cluster, node: &KubeNode, peak_devices: &Resources) -> Option<Reason> {
    for (name, peak) in peak_devices.iter() {
        let current = cluster.installed(node, name);
        if current < peak {
            let device = name.to_string();
            return Some(Reason::DeviceLost { device, has: current.to_string(), had: peak.to_string() });
        }
    }

    let condition = cluster.conditions.get(&node.id)?;
    Some(Reason::NodeCondition { condition: condition.to_string() })
}

impl BrokenNodes {
    /// Whether the node has been broken for at least `repair.after`.
    pub(super) fn is_due_for_replacement(
        &self,
        draft: &Draft<'_>,
        policy: &KubePolicy,
        node: &NodeId,
    ) -> bool {
        if !self.0.contains(node) {
            return false;
        }
        let since = draft.memory.kube.nodes.get(node).broken_since;
        since.is_some_and(|since| draft.snapshot.now.since(since) >= policy.repair.after)
    }

    /// Closes the broken nodes to new pods, except for those that may not be removed, and moves them to the front of
    /// the order in which nodes should become empty. The plan's report carries the request, and `workloads/kubernetes`
    /// sets the taint. Does nothing if the setting `close` or scale-down is off.
    pub(super) fn close_all(&self, draft: &mut Draft<'_>, prepared: &PreparedInput<'_>) {
        let input = &prepared.input;
        if self.0.is_empty() || !input.policy.close || !input.policy.scale_down {
            return;
        }

        // Broken nodes should be the first to become empty. `false` sorts first, and the sort is stable.
        draft.report.emptying_order.sort_by_key(|node| !self.0.contains(node));

        for (machine, &serial) in input.machines.iter().zip(&prepared.serials) {
            let is_broken = machine.node.is_some_and(|node| self.0.contains(&input.cluster.nodes[node].id));
            if let Some(serial) = serial
                && is_broken
                && machine.keep_reason.is_none()
            {
                draft.explain_closed_node(
                    serial,
                    // A broken node is removed regardless of cost, and gets no cordon taint.
                    CloseReason::MustBeRemoved { cause: RemovalCause::Broken, signals_operators: false },
                );
            }
        }
    }
}
