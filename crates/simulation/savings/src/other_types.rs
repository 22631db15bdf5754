//! What EC2's types can hold, and which of them a cluster could use in place of those that run.

use crate::fleet::Fleet;
use crate::pools::label;
use crate::prepaid::is_reserved;
use ostler_catalogue::{
    AWS, CAPACITY_TYPE, Capacity, Catalogue, DISK, Label, MachineType, Operator, PricedType, Requirement,
    SPOT_LABELS, Shape, Source, Wish, describes_type, ec2_type,
};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, KubeNode, OS, PODS, ZONE};
use ostler_model::{Labels, Offering, OfferingId, Quantity};
use std::collections::{BTreeMap, BTreeSet};

/// What a pool is taken to hold if it does not say.
const ASSUMED_PODS: Quantity = Quantity::units(110);

/// How a node with these labels is paid for. The values may have any letter case.
pub fn capacity_of(labels: &Labels) -> Capacity {
    let label = |key: &str| labels.get(key).map_or("", |value| &**value);
    let is_spot = SPOT_LABELS.iter().any(|(key, value)| label(key).eq_ignore_ascii_case(value));
    if is_spot { Capacity::Spot } else { Capacity::read(label(CAPACITY_TYPE)).unwrap_or(Capacity::OnDemand) }
}

fn addresses(machine: &MachineType) -> Quantity {
    Quantity::units(machine.pod_limit().unwrap_or_default().into())
}

/// If the network interfaces of running nodes limit their pods, they will limit those of new nodes too.
pub(crate) fn limit_pods(offerings: &mut [Offering], nodes: &[KubeNode]) {
    let is_limited = |node: &KubeNode| {
        let pods = node.allocatable.get(PODS);
        ec2_type(label(node, INSTANCE_TYPE))
            .is_some_and(|machine| pods != ASSUMED_PODS && pods <= addresses(&machine))
    };
    if !nodes.iter().any(is_limited) {
        return;
    }
    for offering in offerings.iter_mut().filter(|offering| offering.resources.get(PODS) == ASSUMED_PODS) {
        if let Some(machine) = ec2_type(&offering.instance_type) {
            offering.resources.0.insert(PODS.into(), addresses(&machine).min(ASSUMED_PODS));
        }
    }
}

/// Further offerings for the pools that were found from labels. They differ from a running one only in their type.
pub(crate) fn similar(fleet: &Fleet, catalogue: &Catalogue) -> Vec<Offering> {
    let mut alike: BTreeMap<_, Vec<(&Offering, MachineType)>> = BTreeMap::new();
    for offering in fleet.offerings.iter().filter(|offering| !is_reserved(offering)) {
        let is_linux = offering.labels.get(OS).is_none_or(|os| &**os == "linux");
        let Some(machine) = ec2_type(&offering.instance_type).filter(|_| is_linux) else { continue };
        let place =
            (offering.labels.get(ZONE), capacity_of(&offering.labels), machine.label(ARCH), gpu(&machine));
        let taints = offering.node.as_ref().map(|node| &node.taints);
        alike.entry((offering.pool.name.as_str(), place, taints)).or_default().push((offering, machine));
    }
    let mut others = Vec::new();
    for running in alike.values() {
        let (like, machine) = &running[0];
        let offerings = catalogue.offerings(&wish(running), &BTreeSet::new()).unwrap_or_default();
        let is_new = |one: &&PricedType| {
            running.iter().all(|(offering, _)| offering.instance_type != one.machine.name)
        };
        // A price that only stands in for an unknown one promises nothing.
        for priced_type in offerings.iter().filter(is_new).filter(|one| one.priced.source < Source::OnDemand)
        {
            let id = format!(
                "{}/{}~{}",
                like.pool.name.as_str(),
                priced_type.machine.name,
                fleet.offerings.len() + others.len()
            );
            others.push(Offering {
                id: OfferingId::new(id),
                ..in_place_of((like, machine), priced_type, running)
            });
        }
    }
    others
}

fn key(name: &str) -> String {
    format!("{}/instance-{name}", AWS[0])
}

fn text(machine: &MachineType, key: &str) -> Option<String> {
    if let Label::Is(value) = machine.label(key) { Some(value) } else { None }
}

fn gpu(machine: &MachineType) -> Option<String> {
    text(machine, &key("gpu-name")).or_else(|| text(machine, &key("accelerator-name")))
}

/// Ordinary types that are not older than the running ones. Special ones were chosen for a reason, so only their size may change.
fn wish(running: &[(&Offering, MachineType)]) -> Wish {
    let values = |key: &str| -> BTreeSet<String> {
        running.iter().filter_map(|(_, machine)| text(machine, key)).collect()
    };
    let same = |key: &str| Requirement::new(key, Operator::In, values(key));
    let (labels, categories) = (&running[0].0.labels, values(&key("category")));
    let is_ordinary = categories.iter().all(|category| ["c", "m", "r", "t"].contains(&&**category));
    let mut requirements = vec![
        same(ARCH),
        Requirement::new(CAPACITY_TYPE, Operator::In, [capacity_of(labels).name()]),
        Requirement::new(&key("hypervisor"), Operator::NotIn, [""]),
    ];
    requirements.extend(labels.get(ZONE).map(|zone| Requirement::new(ZONE, Operator::In, [&**zone])));
    if is_ordinary && values(&key("local-nvme")).is_empty() {
        let oldest =
            values(&key("generation")).into_iter().min_by_key(|generation| generation.parse::<u32>().ok());
        let allowed = categories.into_iter().chain(["c", "m", "r"].map(str::to_owned));
        requirements.push(Requirement::new(&key("category"), Operator::In, allowed));
        requirements.push(Requirement::new(&key("generation"), Operator::Gte, oldest));
        // Flex types cannot use all of their cores all the time.
        let flex = values(&key("capability-flex")).into_iter().chain(["false".to_owned()]);
        requirements.push(Requirement::new(&key("capability-flex"), Operator::In, flex));
    } else {
        requirements.push(same(&key("family")));
    }
    let shape = Shape::usual_node();
    Wish { requirements, shape, ..Wish::default() }
}

/// A node of another type gets no more pods and no more disk than the running ones show to be possible.
fn in_place_of(
    (like, own): (&Offering, &MachineType),
    priced_type: &PricedType,
    running: &[(&Offering, MachineType)],
) -> Offering {
    let machine = &priced_type.machine;
    let pods = |(offering, own): &(&Offering, MachineType)| {
        let (has, could) = (offering.resources.get(PODS), addresses(own));
        let share = (addresses(machine).to_f64() * has.to_f64() / could.to_f64()) as i64;
        if has < could {
            has.min(Quantity::units(share))
        } else if has > could {
            has.min(addresses(machine))
        } else {
            addresses(machine)
        }
    };
    // The disk of a node that has local ones may be these, and smaller types have less of them.
    let disk = |(offering, own): &(&Offering, MachineType)| {
        let local = |machine: &MachineType| {
            text(machine, &key("local-nvme")).and_then(|size| size.parse::<f64>().ok())
        };
        let share = local(own).map_or(1.0, |own| (local(machine).unwrap_or_default() / own).min(1.0));
        Quantity::units((offering.resources.get(DISK).to_f64() * share) as i64)
    };
    let mut resources = priced_type.resources.clone();
    resources.0.extend(running.iter().map(pods).min().map(|pods| (PODS.into(), pods)));
    resources.0.extend(running.iter().map(disk).min().map(|disk| (DISK.into(), disk)));
    let mut labels = like.labels.clone();
    labels.retain(|key, value| {
        running.iter().all(|(offering, _)| offering.labels.get(key) == Some(&*value)) && **value != *own.name
    });
    labels.retain(|key, _| !describes_type(key));
    let of_type = like.labels.keys().filter(|key| describes_type(key));
    labels.extend(of_type.filter_map(|key| Some((key.clone(), text(machine, key)?.into()))));
    Offering {
        resources,
        labels,
        price: priced_type.priced.price,
        instance_type: machine.name.clone(),
        ..like.clone()
    }
}
