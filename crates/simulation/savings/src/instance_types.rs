//! Finds further EC2 instance types that a cluster could use in place of those that run, and estimates how many pods
//! and how much disk their nodes would have.
//!
//! An [`Offering`] is one kind of machine of a pool. Without a configuration, a savings estimate infers its pools and
//! offerings from the running nodes. The [`Catalogue`] lists instance types with their sizes and prices.

use crate::fleet::Fleet;
use crate::node_offerings::label;
use crate::prepaid::is_reserved;
use ostler_catalogue::{
    AWS_LABEL_DOMAINS, CAPACITY_TYPE, CapacityType, Catalogue, CatalogueQuery, DISK, Label, MachineType,
    Operator, PricedType, Requirement, ResourceModel, SPOT_LABELS, Source, ec2_type, is_instance_type_label,
};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, KubeNode, OS, PODS, ZONE};
use ostler_model::{Labels, Offering, OfferingId, Quantity};
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// The kubelet's default `maxPods`, which is assumed for a pool that declares no limit.
const DEFAULT_MAX_PODS: Quantity = Quantity::units(110);

/// An offering that has nodes, with the catalogue's data on its instance type.
struct RunningType<'a> {
    offering: &'a Offering,
    machine: MachineType,
}

/// The capacity type of a node with these labels: spot, on-demand or reserved. Values may have any letter case.
pub fn capacity_type(labels: &Labels) -> CapacityType {
    let label = |key: &str| labels.get(key).map_or("", |value| &**value);
    let is_spot = SPOT_LABELS.iter().any(|(key, value)| label(key).eq_ignore_ascii_case(value));
    if is_spot {
        CapacityType::Spot
    } else {
        CapacityType::parse(label(CAPACITY_TYPE)).unwrap_or(CapacityType::OnDemand)
    }
}

/// The number of pods for which the type's network interfaces (ENIs) have addresses.
fn eni_pod_limit(machine: &MachineType) -> Quantity {
    Quantity::units(machine.pod_limit().unwrap_or_default().into())
}

/// If the ENIs of a running node limit its pods, applies the same limit to the offerings that declare none.
pub(crate) fn apply_eni_pod_limits(offerings: &mut [Offering], nodes: &[KubeNode]) {
    let is_limited_by_enis = |node: &KubeNode| {
        let pods = node.allocatable.get(PODS);
        ec2_type(label(node, INSTANCE_TYPE))
            .is_some_and(|machine| pods != DEFAULT_MAX_PODS && pods <= eni_pod_limit(&machine))
    };
    if !nodes.iter().any(is_limited_by_enis) {
        return;
    }

    for offering in offerings {
        if offering.resources.get(PODS) == DEFAULT_MAX_PODS
            && let Some(machine) = ec2_type(&offering.instance_type)
        {
            offering.resources.0.insert(PODS.into(), eni_pod_limit(&machine).min(DEFAULT_MAX_PODS));
        }
    }
}

/// Further offerings for the inferred pools. Each differs from a running offering only in its instance type.
pub(crate) fn similar_offerings(fleet: &Fleet, catalogue: &Catalogue) -> Vec<Offering> {
    // Group the running offerings by everything that a substitute must keep.
    let mut groups: BTreeMap<_, Vec<RunningType<'_>>> = BTreeMap::new();
    for offering in &fleet.offerings {
        let is_linux = offering.labels.get(OS).is_none_or(|os| &**os == "linux");
        if !is_linux || is_reserved(offering) {
            continue;
        }
        let Some(machine) = ec2_type(&offering.instance_type) else { continue };

        let key = (
            offering.pool.name.as_str(),
            offering.labels.get(ZONE),
            capacity_type(&offering.labels),
            machine.label(ARCH),
            accelerator_name(&machine),
            offering.node.as_ref().map(|node| &node.taints),
        );
        groups.entry(key).or_default().push(RunningType { offering, machine });
    }

    let mut similar = Vec::new();
    for running in groups.values() {
        let candidates =
            catalogue.offerings(&substitute_query(running), &BTreeSet::new()).unwrap_or_default();
        for candidate in &candidates {
            let name = &candidate.machine.name;
            let is_running = running.iter().any(|running| running.offering.instance_type == *name);
            // A saving must not rest on a guessed price. The sources from `Source::OnDemand` on are fallbacks for an
            // unknown price.
            let has_own_price = candidate.priced.source < Source::OnDemand;
            if is_running || !has_own_price {
                continue;
            }

            let pool = running[0].offering.pool.name.as_str();
            let id = OfferingId::new(format!("{pool}/{name}~{}", fleet.offerings.len() + similar.len()));
            similar.push(Offering { id, ..substitute_offering(candidate, running) });
        }
    }
    similar
}

/// The key of the label that describes this property of an instance type, such as `family`.
fn instance_label(property: &str) -> String {
    format!("{}/instance-{property}", AWS_LABEL_DOMAINS[0])
}

fn label_value(machine: &MachineType, key: &str) -> Option<String> {
    if let Label::Is(value) = machine.label(key) { Some(value) } else { None }
}

fn accelerator_name(machine: &MachineType) -> Option<String> {
    label_value(machine, &instance_label("gpu-name"))
        .or_else(|| label_value(machine, &instance_label("accelerator-name")))
}

/// The catalogue query for the instance types that may replace the `running` ones.
fn substitute_query(running: &[RunningType<'_>]) -> CatalogueQuery {
    let running_values = |key: &str| -> BTreeSet<String> {
        running.iter().filter_map(|running| label_value(&running.machine, key)).collect()
    };
    let as_running = |key: &str| Requirement::new(key, Operator::In, running_values(key));

    // A substitute has the same architecture, capacity type and zone, and is not bare metal.
    let labels = &running[0].offering.labels;
    let mut requirements = vec![
        as_running(ARCH),
        Requirement::new(CAPACITY_TYPE, Operator::In, [capacity_type(labels).name()]),
        Requirement::new(&instance_label("hypervisor"), Operator::NotIn, [""]),
    ];
    if let Some(zone) = labels.get(ZONE) {
        requirements.push(Requirement::new(ZONE, Operator::In, [&**zone]));
    }

    let categories = running_values(&instance_label("category"));
    let is_ordinary = categories.iter().all(|category| ["c", "m", "r", "t"].contains(&&**category))
        && running_values(&instance_label("local-nvme")).is_empty();
    if is_ordinary {
        // Any ordinary type will do, unless it is of an older generation than the running ones.
        let generations = running_values(&instance_label("generation"));
        let oldest = generations.into_iter().min_by_key(|generation| generation.parse::<u32>().ok());
        let allowed = categories.into_iter().chain(["c", "m", "r"].map(str::to_owned));
        requirements.push(Requirement::new(&instance_label("category"), Operator::In, allowed));
        requirements.push(Requirement::new(&instance_label("generation"), Operator::Gte, oldest));

        // Flex types cannot use all of their cores all the time, so they are allowed only where one runs.
        let flex = running_values(&instance_label("capability-flex")).into_iter().chain(["false".to_owned()]);
        requirements.push(Requirement::new(&instance_label("capability-flex"), Operator::In, flex));
    } else {
        // A special type was chosen for a reason, so only its size may change.
        requirements.push(as_running(&instance_label("family")));
    }
    CatalogueQuery { requirements, shape: ResourceModel::default_node(), ..CatalogueQuery::default() }
}

/// An offering like the first of `running`, but of the type `substitute`. It gets no more pods and no more disk than
/// the running nodes show to be possible.
fn substitute_offering(substitute: &PricedType, running: &[RunningType<'_>]) -> Offering {
    let machine = &substitute.machine;
    let mut resources = substitute.resources.clone();
    if let Some(pods) = running.iter().map(|running| running.max_pods_on(machine)).min() {
        resources.0.insert(PODS.into(), pods);
    }
    if let Some(disk) = running.iter().map(|running| running.disk_on(machine)).min() {
        resources.0.insert(DISK.into(), disk);
    }

    // Keep the labels that all running offerings share. Those that describe the instance type get new values.
    let model = &running[0];
    let mut labels = model.offering.labels.clone();
    labels.retain(|key, value| {
        let is_shared = running.iter().all(|running| running.offering.labels.get(key) == Some(&*value));
        is_shared && **value != *model.machine.name && !is_instance_type_label(key)
    });
    let type_keys = model.offering.labels.keys().filter(|key| is_instance_type_label(key));
    labels.extend(type_keys.filter_map(|key| Some((key.clone(), label_value(machine, key)?.into()))));

    Offering {
        resources,
        labels,
        price: substitute.priced.price,
        instance_type: machine.name.clone(),
        ..model.offering.clone()
    }
}

impl RunningType<'_> {
    /// The pod limit that a node of the type `other` would get, if it were set up like the running nodes.
    fn max_pods_on(&self, other: &MachineType) -> Quantity {
        let max_pods = self.offering.resources.get(PODS);
        let own_eni_limit = eni_pod_limit(&self.machine);
        let other_eni_limit = eni_pod_limit(other);

        match max_pods.cmp(&own_eni_limit) {
            // The running nodes allow fewer pods than their ENIs do. Their limit may be a fixed number or a share of
            // the addresses, so assume the smaller result.
            Ordering::Less => {
                let same_share = other_eni_limit.to_f64() * max_pods.to_f64() / own_eni_limit.to_f64();
                max_pods.min(Quantity::units(same_share as i64))
            }
            Ordering::Equal => other_eni_limit,
            Ordering::Greater => max_pods.min(other_eni_limit),
        }
    }

    /// The ephemeral storage that a node of the type `other` would get. If the running type has local NVMe disks, they
    /// may be that storage, and a smaller type has less of them.
    fn disk_on(&self, other: &MachineType) -> Quantity {
        let nvme_size = |machine: &MachineType| {
            label_value(machine, &instance_label("local-nvme")).and_then(|size| size.parse::<f64>().ok())
        };
        let share = match nvme_size(&self.machine) {
            Some(own_size) => (nvme_size(other).unwrap_or_default() / own_size).min(1.0),
            None => 1.0,
        };
        Quantity::units((self.offering.resources.get(DISK).to_f64() * share) as i64)
    }
}
