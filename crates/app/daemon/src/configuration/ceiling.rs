//! Computes the *ceiling* of a Ray cluster: the most that it can ever have of each resource, which Ostler reports to
//! Ray.
//!
//! Ray Train fails a run that asks for more than the ceiling, so the result may be too high but must never be too low.
//! If no safe bound is known, none is reported.
//!
//! An *offering* is one of the cluster's node types, with its declared resources and its minimum and maximum count.

use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Node, NodeId, Offering, OfferingId, Quantity, Resources};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A machine that is running or starting.
pub(crate) struct Machine<'a> {
    offering: &'a OfferingId,
    /// `None` while the machine is still starting.
    node: Option<&'a NodeId>,
}

impl<'a> Machine<'a> {
    /// The machine of an instance record, which is Ostler's stored state of that machine. `None` if the machine has
    /// failed, or is being removed.
    pub(crate) fn from_record(record: &'a Instance) -> Option<Self> {
        use StateName::{Allocated, Installing, Queued, Requested, Running};
        let is_active =
            matches!(record.state().name(), Queued | Requested | Allocated | Installing | Running);
        is_active.then(|| Self { offering: record.offering(), node: record.state().node() })
    }
}

/// The resources that the offerings declare at their maximum sizes, plus whatever the existing nodes have beyond their
/// declaration. `None` if a future node could have more than that.
pub(crate) fn resource_ceiling(
    offerings: &[Offering],
    max_workers: Option<u32>,
    machines: &[Machine<'_>],
    nodes: &[Node],
) -> Option<Resources> {
    let launchable: BTreeMap<&OfferingId, &Offering> = offerings
        .iter()
        .filter(|offering| offering.max > 0)
        .map(|offering| (&offering.id, offering))
        .collect();
    if launchable.is_empty() || launchable.values().any(|offering| is_unpredictable(offering, machines)) {
        return None;
    }

    // Start with the most that the configuration allows of each resource.
    let names: BTreeSet<_> = launchable.values().flat_map(|offering| offering.resources.0.keys()).collect();
    let mut ceiling: Resources = names
        .into_iter()
        .map(|name| (name.clone(), declared_maximum(name, offerings, max_workers)))
        .collect();

    // Add what the nodes have beyond their declaration. A node without an offering, such as the head, counts in full.
    let offering_by_node: BTreeMap<&NodeId, &Offering> = machines
        .iter()
        .filter_map(|machine| Some((machine.node?, *launchable.get(machine.offering)?)))
        .collect();
    let mut surplus_by_offering = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.status.is_up()) {
        let offering = offering_by_node.get(&node.id).copied();
        let surplus = undeclared_resources(node, offering);
        ceiling.add(&surplus);
        if let Some(offering) = offering {
            surplus_by_offering.insert(&offering.id, surplus);
        }
    }

    // A starting machine will have the same surplus as a node of its offering. Without such a node, the ceiling is
    // unknown.
    for machine in machines.iter().filter(|machine| machine.node.is_none()) {
        ceiling.add(surplus_by_offering.get(machine.offering)?);
    }
    Some(ceiling)
}

/// Whether the declaration of an offering is no reliable bound on what its machines will add to the cluster.
fn is_unpredictable(offering: &Offering, machines: &[Machine<'_>]) -> bool {
    // Without declared CPUs, Ray detects the size of each node itself.
    let is_sized_by_ray = offering.resources.get("CPU").is_zero();
    // One TPU machine can be a slice of many hosts.
    let may_be_a_slice = !offering.resources.get("TPU").is_zero();
    // The offering has fewer machines than its minimum, or more than its maximum.
    let count = machines.iter().filter(|machine| *machine.offering == offering.id).count();
    let is_out_of_bounds = !(offering.min as usize..=offering.max as usize).contains(&count);

    is_sized_by_ray || may_be_a_slice || is_out_of_bounds
}

/// The most of one resource that the offerings can provide together, within the maximums of each offering, each pool
/// and the cluster. The offerings with the most of that resource fill the shared maximums first.
fn declared_maximum(resource: &str, offerings: &[Offering], max_workers: Option<u32>) -> Quantity {
    let mut offerings: Vec<&Offering> = offerings.iter().collect();
    offerings.sort_by_key(|offering| Reverse(offering.resources.get(resource)));

    let mut room_in_cluster = max_workers.unwrap_or(u32::MAX);
    let mut room_by_pool = BTreeMap::new();
    let mut total = Quantity::ZERO;
    for offering in offerings {
        let room_in_pool =
            room_by_pool.entry(offering.pool.name.as_str()).or_insert(offering.pool.max.unwrap_or(u32::MAX));
        let count = offering.max.min(*room_in_pool).min(room_in_cluster);
        *room_in_pool -= count;
        room_in_cluster -= count;
        total += offering.resources.get(resource).times(count.into());
    }
    total
}

/// The resources that a node has beyond those that its offering declares, apart from those of placement groups.
fn undeclared_resources(node: &Node, offering: Option<&Offering>) -> Resources {
    let declared = |name: &str| offering.map_or(Quantity::ZERO, |offering| offering.resources.get(name));
    node.total
        .iter()
        .filter(|(name, amount)| *amount > declared(name) && !is_placement_group_resource(name))
        .map(|(name, amount)| (name.clone(), amount - declared(name)))
        .collect()
}

/// Whether Ray has created this resource for a placement group. The name then ends with the group's id of 36
/// characters, as in `CPU_group_ID`.
fn is_placement_group_resource(name: &str) -> bool {
    name.contains("_group_") && name.rsplit('_').next().is_some_and(|id| id.len() == 36)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{NodeStatus, Pool};

    fn amounts(list: &[(&str, i64)]) -> Resources {
        list.iter().map(|&(name, amount)| (name, Quantity::units(amount))).collect()
    }

    fn pool(name: &str, max: u32, resources: &[(&str, i64)]) -> Offering {
        Offering {
            resources: amounts(resources),
            max,
            ..Offering::from_plain_pool(Pool::new(name.into(), "ray".into(), "cloud".into()))
        }
    }

    fn node(id: &str, total: &[(&str, i64)]) -> Node {
        Node {
            id: id.into(),
            head: false,
            is_stateful: false,
            bundles: Default::default(),
            only_tasks: None,
            closing: None,
            status: NodeStatus::Idle,
            idle: Default::default(),
            total: amounts(total),
            available: amounts(total),
            labels: Default::default(),
            cloud: None,
            offering: None,
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
        }
    }

    #[test]
    fn each_resource_is_maximized_separately_and_unmanaged_nodes_add_to_it() {
        let pools = [pool("cpu", 2, &[("CPU", 16)]), pool("gpu", 9, &[("CPU", 4), ("GPU", 1)])];
        let head = node("head", &[("CPU", 2), ("license", 1)]);
        assert_eq!(
            resource_ceiling(&pools, Some(3), &[], &[head]),
            Some(amounts(&[("CPU", 38), ("GPU", 3), ("license", 1)]))
        );
    }

    #[test]
    fn a_starting_machine_is_like_the_nodes_of_its_pool_or_unknown() {
        let pools = [pool("cpu", 5, &[("CPU", 1)])];
        let nodes = [node("a", &[("CPU", 1), ("memory", 100)])];
        let machines = [None, Some(&nodes[0].id)].map(|node| Machine { offering: &pools[0].id, node });
        assert_eq!(
            resource_ceiling(&pools, None, &machines, &nodes),
            Some(amounts(&[("CPU", 5), ("memory", 200)]))
        );
        assert_eq!(resource_ceiling(&pools, None, &machines[..1], &[]), None);
        assert_eq!(resource_ceiling(&[pool("unsized", 1, &[])], None, &[], &nodes), None);
    }
}
