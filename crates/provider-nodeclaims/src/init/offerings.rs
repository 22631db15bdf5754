//! The instance types that a NodePool allows, as offerings.

use super::Source;
use super::names::{AWS, Label, describes_type};
use super::requirement::{Requirement, allow, listed};
use super::types::InstanceType;
use ostler_kube_client::convert::{number, quantity};
use ostler_model::kube::{ARCH, INSTANCE_TYPE, OS, ZONE};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
const MIB: f64 = 1024.0 * 1024.0;
/// What is left for pods of the default disk on AWS. Azure's is larger, and the first node of an offering corrects it.
const DISK: &str = "17Gi";
/// Labels of AWS that every offering gets if it has them, because pods often select them.
const AWS_LABELS: [&str; 6] =
    ["family", "gpu-name", "gpu-manufacturer", "gpu-count", "accelerator-name", "accelerator-manufacturer"];

/// An instance type in one zone, with one capacity type.
pub(super) struct Offering {
    machine: InstanceType,
    labels: BTreeMap<String, String>,
    /// Everything but CPU and memory.
    resources: BTreeMap<String, String>,
    /// If not, Karpenter chooses a type of this size that meets the requirements.
    pub(super) is_pinned: bool,
}

/// What meets the requirements, cheapest first. Of types that look the same to pods, only the cheapest is kept.
pub(super) fn offerings(
    source: &mut Source<'_>,
    types: &[InstanceType],
    requirements: &[Requirement],
) -> Vec<Offering> {
    let (types, is_pinned) = allowed(source, types, requirements);
    let group = source.at("/spec/template/spec/nodeClassRef/group").as_str().unwrap_or_default();
    let mut keys: BTreeSet<String> = [ARCH.to_owned()].into();
    let enumerated: Vec<&str> = requirements
        .iter()
        .filter(|one| one.operator == "In" && describes_type(&one.key))
        .map(|one| &*one.key)
        .collect();
    if is_pinned {
        keys.extend(
            requirements
                .iter()
                .map(|one| one.key.clone())
                .filter(|key| describes_type(key) && key != INSTANCE_TYPE),
        );
        keys.extend(
            AWS_LABELS.iter().filter(|_| AWS.contains(&group)).map(|name| format!("{group}/instance-{name}")),
        );
    }
    let has_disk = AWS.contains(&group) || group == crate::claim::AZURE;
    let mut cheapest: BTreeMap<_, Offering> = BTreeMap::new();
    for machine in types.into_iter().flat_map(|one| placed(one, requirements)) {
        let offering = Offering::new(machine, &keys, has_disk, is_pinned);
        let machine = &offering.machine;
        let mut looks: Vec<Label> = enumerated.iter().chain([&ARCH]).map(|key| machine.label(key)).collect();
        // Each reservation is for one type.
        looks.extend((machine.capacity_type == "reserved").then(|| machine.label(INSTANCE_TYPE)));
        looks.extend(
            offering
                .labels
                .iter()
                .filter(|(key, _)| key.ends_with("-name"))
                .map(|(_, name)| Label::Is(name.clone())),
        );
        let size =
            (machine.cpu as u64, machine.memory as u64, offering.resources.clone(), machine.labels.clone());
        let key = (size, machine.zone.clone(), machine.capacity_type.clone(), looks);
        if cheapest.get(&key).is_none_or(|known| machine.price < known.machine.price) {
            cheapest.insert(key, offering);
        }
    }
    let mut found: Vec<Offering> = cheapest.into_values().collect();
    found.sort_by(|a, b| a.machine.price.total_cmp(&b.machine.price));
    review(source, &found, requirements);
    found
}

/// The types that certainly meet the requirements. If that is known of none, those that may meet them, and `false`.
fn allowed<'a>(
    source: &mut Source<'_>,
    types: &'a [InstanceType],
    requirements: &[Requirement],
) -> (Vec<&'a InstanceType>, bool) {
    let is_windows = !allow(requirements, OS, "linux");
    let runs = |one: &InstanceType| !is_windows || one.label(ARCH) == Label::Is("amd64".to_owned());
    let mut left: Vec<&InstanceType> =
        types.iter().filter(|one| !one.unavailable && usable_memory(one) > 0 && runs(one)).collect();
    let of_type: Vec<&Requirement> = requirements.iter().filter(|one| describes_type(&one.key)).collect();
    let verdict =
        |requirement: &Requirement, one: &InstanceType| requirement.is_met_by(&one.label(&requirement.key));
    for requirement in &of_type {
        left.retain(|one| verdict(requirement, one) != Some(false));
        if left.is_empty() {
            source.note(&format!("no instance type is left after {requirement}"));
            return (left, true);
        }
    }
    let doubt = |one: &InstanceType| of_type.iter().find(|requirement| verdict(requirement, one).is_none());
    let (certain, doubtful): (Vec<_>, Vec<_>) = left.into_iter().partition(|one| doubt(one).is_none());
    let Some(requirement) = doubtful.first().and_then(|one| doubt(one)) else { return (certain, true) };
    let advice = format!("add `{}=VALUE` to the lines of --instance-types", requirement.key);
    if !certain.is_empty() {
        source.note(&format!(
            "it is not known whether {} meet {requirement}, so they are left out. To use them, {advice}",
            names(doubtful)
        ));
        return (certain, true);
    }
    if listed(requirements, INSTANCE_TYPE).is_some() {
        source.note(&format!("it is not known which of its instance types meet {requirement}; Karpenter refuses those that do not"));
        return (doubtful, true);
    }
    source.note(&format!(
        "it is not known which instance types meet {requirement}, so Karpenter chooses one for each size. It may cost more than `price`, \
         and be larger than `limits` count. To let Ostler choose, {advice}"
    ));
    (doubtful, false)
}

/// The type in each zone and with the capacity type that the requirements allow.
fn placed(one: &InstanceType, requirements: &[Requirement]) -> Vec<InstanceType> {
    let kinds =
        if one.capacity_type.is_empty() { vec!["on-demand", "spot"] } else { vec![&*one.capacity_type] };
    let Some(kind) = kinds.into_iter().find(|kind| allow(requirements, CAPACITY_TYPE, kind)) else {
        return Vec::new();
    };
    let zones = match &*one.zone {
        "" => listed(requirements, ZONE).unwrap_or(vec![""]),
        zone => Vec::from_iter(allow(requirements, ZONE, zone).then_some(zone)),
    };
    let place =
        |zone: &str| InstanceType { zone: zone.to_owned(), capacity_type: kind.to_owned(), ..one.clone() };
    zones.into_iter().map(place).collect()
}

/// Notes what the NodePool allows and the offerings lack.
fn review(source: &mut Source<'_>, found: &[Offering], requirements: &[Requirement]) {
    if found.is_empty() {
        return;
    }
    for key in [CAPACITY_TYPE, ZONE, ARCH, INSTANCE_TYPE] {
        let has =
            |value: &&str| found.iter().any(|one| one.labels.get(key).unwrap_or(&one.machine.name) == value);
        let lacking: Vec<&str> =
            listed(requirements, key).into_iter().flatten().filter(|value| !has(value)).collect();
        if !lacking.is_empty() {
            source.note(&format!(
                "--instance-types has no available offering with {key} {}",
                lacking.join(", ")
            ));
        }
    }
    let machines = || found.iter().map(|one| &one.machine);
    if machines().all(|one| one.zone.is_empty()) {
        source.note("--instance-types has no zones, so pods that need a zone, as for a volume, get no node");
    }
    if machines().any(|one| one.capacity_type == "reserved") {
        source.note(
            "the size of its capacity reservations is not known. Set it as `max` of the reserved offerings",
        );
    }
    if machines().any(InstanceType::has_unknown_devices) {
        let types = names(machines().filter(|one| one.has_unknown_devices()).collect());
        source.note(&format!(
            "the accelerators of {types} are not known. Add them to the lines of --instance-types, such as `nvidia.com/gpu=1`"
        ));
    }
}

/// `a, b, c and 7 more`
fn names(types: Vec<&InstanceType>) -> String {
    const NAMED: usize = 3;
    let names: BTreeSet<&str> = types.into_iter().map(|one| &*one.name).collect();
    let more = names.len().saturating_sub(NAMED);
    let first = names.into_iter().take(NAMED).collect::<Vec<_>>().join(", ");
    if more == 0 { first } else { format!("{first} and {more} more") }
}

/// In MiB. Kubernetes keeps a part of each machine for itself, and this leaves it at least as much as the clouds do.
fn usable_memory(machine: &InstanceType) -> u64 {
    (machine.memory * 0.9 / MIB - 600.0).max(0.0) as u64
}

impl Offering {
    fn new(machine: InstanceType, keys: &BTreeSet<String>, has_disk: bool, is_pinned: bool) -> Self {
        let mut labels = if is_pinned { machine.labels.clone() } else { BTreeMap::new() };
        for key in keys {
            if let Label::Is(value) = machine.label(key) {
                labels.insert(key.clone(), value);
            }
        }
        labels.extend(
            [(CAPACITY_TYPE, &machine.capacity_type), (ZONE, &machine.zone)]
                .map(|(key, value)| (key.to_owned(), value.clone())),
        );
        labels.retain(|_, value| !value.is_empty());
        let mut resources = BTreeMap::new();
        resources.extend(has_disk.then(|| ("ephemeral-storage".to_owned(), DISK.to_owned())));
        resources.extend(
            machine.devices().map(|devices| (devices.resource.to_owned(), devices.count.to_string())),
        );
        resources.extend(machine.resources.clone());
        Self { machine, labels, resources, is_pinned }
    }

    pub(super) fn name(&self) -> String {
        let InstanceType { name, zone, capacity_type, .. } = &self.machine;
        let like = if self.is_pinned { "" } else { "like" };
        [like, name, capacity_type, zone]
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect::<Vec<_>>()
            .join("-")
    }

    /// What one machine takes of a limit of the NodePool.
    pub(super) fn capacity(&self, resource: &str) -> f64 {
        match resource {
            "cpu" => self.machine.cpu,
            "memory" => self.machine.memory,
            _ => self
                .resources
                .get(resource)
                .and_then(|text| quantity(resource, text).ok())
                .unwrap_or_default(),
        }
    }

    /// `is_limited`: the pool has limits, which count whole machines.
    pub(super) fn settings(&self, is_limited: bool) -> Value {
        let machine = &self.machine;
        let cpu = (machine.cpu * 96.0).floor() / 100.0;
        // Smaller numbers would be written with an exponent.
        let price = if machine.price < 1e-4 { 0.0 } else { (machine.price * 1e6).round() / 1e6 };
        let mut settings = json!({
            "resources": { "cpu": cpu, "memory": format!("{}Mi", usable_memory(machine)) },
            "price": price,
            "labels": self.labels,
        });
        for (resource, amount) in &self.resources {
            settings["resources"][resource] = number(amount);
        }
        if self.is_pinned {
            settings["instance_type"] = machine.name.as_str().into();
        }
        if is_limited {
            let memory = format!("{}Mi", (machine.memory / MIB).ceil());
            settings["capacity"] = json!({ "cpu": number(&machine.cpu.to_string()), "memory": memory });
        }
        settings
    }
}
