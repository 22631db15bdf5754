//! The most that a Ray cluster can have of each resource. Ray Train fails a run that asks for more, so this may be too high
//! but never too low.

use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Node, NodeId, Offering, OfferingId, Quantity, Resources};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The pool of a machine, and its node unless it is still starting.
pub(crate) type Machine<'a> = (&'a OfferingId, Option<&'a NodeId>);

pub(crate) fn machine(record: &Instance) -> Option<Machine<'_>> {
    use StateName::{Allocated, Installing, Queued, Requested, Running};
    let stays = matches!(record.state().name(), Queued | Requested | Allocated | Installing | Running);
    stays.then(|| (record.offering(), record.state().node()))
}

/// What the pools declare at their maximums, and all that nodes have beyond that. `None` if a new node could bring more.
pub(crate) fn of(
    offerings: &[Offering],
    max_workers: Option<u32>,
    machines: &[Machine<'_>],
    nodes: &[Node],
) -> Option<Resources> {
    let open: BTreeMap<&OfferingId, &Offering> = offerings
        .iter()
        .filter(|offering| offering.max > 0)
        .map(|offering| (&offering.id, offering))
        .collect();
    if open.is_empty() || open.values().any(|offering| is_uncertain(offering, machines)) {
        return None;
    }

    let names: BTreeSet<_> = open.values().flat_map(|offering| offering.resources.0.keys()).collect();
    let mut ceiling: Resources =
        names.into_iter().map(|name| (name.clone(), declared(name, offerings, max_workers))).collect();

    let pool_of: BTreeMap<&NodeId, &Offering> =
        machines.iter().filter_map(|&(offering, node)| Some((node?, *open.get(offering)?))).collect();
    let mut surpluses = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.status.is_up()) {
        let offering = pool_of.get(&node.id).copied();
        let surplus = undeclared(node, offering);
        ceiling.add(&surplus);
        surpluses.extend(offering.map(|offering| (&offering.id, surplus)));
    }

    for (offering, _) in machines.iter().filter(|(_, node)| node.is_none()) {
        ceiling.add(surpluses.get(offering)?);
    }
    Some(ceiling)
}

fn is_uncertain(offering: &Offering, machines: &[Machine<'_>]) -> bool {
    let is_sized_by_ray = offering.resources.get("CPU").is_zero();
    // One machine can be a slice of many hosts.
    let may_be_a_slice = !offering.resources.get("TPU").is_zero();
    let count = machines.iter().filter(|(own, _)| **own == offering.id).count();

    is_sized_by_ray || may_be_a_slice || !(offering.min as usize..=offering.max as usize).contains(&count)
}

/// The machines with the most of it get the places under shared maximums.
fn declared(name: &str, offerings: &[Offering], max_workers: Option<u32>) -> Quantity {
    let mut offerings: Vec<&Offering> = offerings.iter().collect();
    offerings.sort_by_key(|offering| Reverse(offering.resources.get(name)));

    let mut in_cluster = max_workers.unwrap_or(u32::MAX);
    let mut in_groups = BTreeMap::new();
    let mut sum = Quantity::ZERO;
    for offering in offerings {
        let in_group =
            in_groups.entry(offering.pool.name.as_str()).or_insert(offering.pool.max.unwrap_or(u32::MAX));
        let count = offering.max.min(*in_group).min(in_cluster);
        *in_group -= count;
        in_cluster -= count;
        sum += offering.resources.get(name).times(count.into());
    }
    sum
}

fn undeclared(node: &Node, offering: Option<&Offering>) -> Resources {
    let declared = |name: &str| offering.map_or(Quantity::ZERO, |offering| offering.resources.get(name));
    let own =
        node.total.iter().filter(|(name, amount)| *amount > declared(name) && !is_of_a_placement_group(name));
    own.map(|(name, amount)| (name.clone(), amount - declared(name))).collect()
}

/// Such names end with the id of the group.
fn is_of_a_placement_group(name: &str) -> bool {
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
            ..Offering::only_one_of(Pool::new(name.into(), "ray".into(), "cloud".into()))
        }
    }

    fn node(id: &str, total: &[(&str, i64)]) -> Node {
        Node {
            id: id.into(),
            head: false,
            is_stateful: false,
            only_tasks: None,
            status: NodeStatus::Idle,
            idle: Default::default(),
            total: amounts(total),
            available: amounts(total),
            labels: Default::default(),
            cloud: None,
            pool: None,
            address: String::new(),
            instance_type: String::new(),
            activity: Vec::new(),
        }
    }

    #[test]
    fn each_resource_gets_its_best_fleet_and_foreign_nodes_add_theirs() {
        let pools = [pool("cpu", 2, &[("CPU", 16)]), pool("gpu", 9, &[("CPU", 4), ("GPU", 1)])];
        let head = node("head", &[("CPU", 2), ("license", 1)]);
        assert_eq!(
            of(&pools, Some(3), &[], &[head]),
            Some(amounts(&[("CPU", 38), ("GPU", 3), ("license", 1)]))
        );
    }

    #[test]
    fn a_starting_machine_is_like_the_nodes_of_its_pool_or_unknown() {
        let pools = [pool("cpu", 5, &[("CPU", 1)])];
        let nodes = [node("a", &[("CPU", 1), ("memory", 100)])];
        let machines = [(&pools[0].id, None), (&pools[0].id, Some(&nodes[0].id))];
        assert_eq!(of(&pools, None, &machines, &nodes), Some(amounts(&[("CPU", 5), ("memory", 200)])));
        assert_eq!(of(&pools, None, &machines[..1], &[]), None);
        assert_eq!(of(&[pool("unsized", 1, &[])], None, &[], &nodes), None);
    }
}
