//! Converts one AWS Auto Scaling group to a pool of `ostler.yaml`.
//!
//! The description of a new node starts from the group's instance types. It is then overridden by the EKS node group,
//! by Cluster Autoscaler's `node-template` tags, and finally by the group's running nodes.

use super::settings::{ValueParser, duration, percent, set};
use crate::common::convert::{number, taint_text};
use ostler_catalogue::{CapacityType, Catalogue, DISK, Kubelet, Label, MachineType, ResourceModel, ec2_type};
use ostler_kube_client::fields::text;
use ostler_kube_client::parse_taint;
use ostler_model::kube::quantity::parse_amount;
use ostler_model::kube::{ARCH, NEURON_CORE, OS, POD_ENI, ZONE};
use ostler_provider_aws::{Group, Hardware, NodeGroup};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The prefix of the tags that describe a group's nodes to Cluster Autoscaler.
const TAG_PREFIX: &str = "k8s.io/cluster-autoscaler/node-template/";
/// The option with the utilization threshold of nodes with GPUs.
const GPU_THRESHOLD: &str = "scaledowngpuutilizationthreshold";
/// The largest fraction of a machine's memory that a node can offer. The kernel reserves the rest.
const USABLE_MEMORY: f64 = 0.98;
/// Each tag below `autoscaling-options/`, with the path of its setting and its parser.
const OPTIONS: [(&str, &str, ValueParser); 4] = [
    ("scaledownutilizationthreshold", "scale_down.utilization_threshold", percent),
    (GPU_THRESHOLD, "scale_down.utilization_threshold", percent),
    ("scaledownunneededtime", "scale_down.unneeded", duration),
    ("maxnodeprovisiontime", "start_timeout", duration),
];

/// Everything that is known about the group that is being converted.
pub(super) struct Source<'a> {
    pub(super) group: &'a Group,
    /// The EKS managed node group. It has default values for a self-managed group.
    pub(super) managed: NodeGroup,
    pub(super) hardware: Hardware,
    /// The converter's whole input, which may contain the group's nodes.
    pub(super) objects: &'a [Value],
    pub(super) notes: &'a mut Vec<String>,
}

impl<'a> Source<'a> {
    /// Builds the pool's section. `startup_taints` and `gpu_threshold` are the values of Cluster Autoscaler's flags.
    pub(super) fn convert(mut self, startup_taints: &[String], gpu_threshold: Option<&str>) -> Value {
        let Group { name, min, max, .. } = self.group;
        let mut pool = json!({"provider": "aws", "min": min, "max": max, "template": {"auto_scaling_group": name, "allow_unprotected": true}});

        let type_names: BTreeSet<String> = self
            .managed
            .instance_types
            .iter()
            .flatten()
            .chain(&self.hardware.instance_types)
            .cloned()
            .collect();
        let types: Vec<MachineType> = type_names.iter().filter_map(|name| ec2_type(name)).collect();
        if type_names.len() == 1 {
            pool["instance_type"] = json!(type_names.first());
        }
        set(&mut pool, "price", json!(self.price(&types)));

        let resources = self.resources(&types);
        let has_gpus = resources.keys().any(|name| name.ends_with("/gpu"));
        pool["resources"] = resources.into();
        pool["labels"] = json!(self.labels(&types));

        let is_startup_taint =
            |text: &String| parse_taint(text).is_some_and(|taint| startup_taints.contains(&taint.key));
        let (startup, permanent): (Vec<_>, Vec<_>) = self.taints().into_iter().partition(is_startup_taint);
        for (setting, taints) in [("taints", permanent), ("startup_taints", startup)] {
            if !taints.is_empty() {
                pool[setting] = json!(taints);
            }
        }

        self.add_options(&mut pool, has_gpus, gpu_threshold);
        self.note_unsupported();
        pool
    }

    /// Adds a note about this group for the user.
    fn note(&mut self, what: &str) {
        self.notes.push(format!("Auto Scaling group {}: {what}", self.group.name));
    }

    /// The tags whose key starts with [`TAG_PREFIX`] and then `part`, keyed by the rest of their key.
    fn tags(&self, part: &str) -> BTreeMap<String, String> {
        let all = self.managed.tags.iter().flatten().chain(&self.group.tags);
        all.filter_map(|(key, value)| {
            Some((key.strip_prefix(TAG_PREFIX)?.strip_prefix(part)?.to_owned(), value.clone()))
        })
        .collect()
    }

    /// The Node objects of the group's instances.
    fn nodes(&self) -> Vec<&'a Value> {
        let is_member = |node: &&Value| {
            text(&node["spec"]["providerID"])
                .rsplit('/')
                .next()
                .is_some_and(|id| self.group.scale_in_protection.contains_key(id))
        };
        self.objects.iter().filter(is_member).collect()
    }

    /// The on-demand price of the most expensive type, in dollars per hour. `None` if no type is known.
    fn price(&mut self, types: &[MachineType]) -> Option<f64> {
        let catalogue = Catalogue { is_ec2: true, ..Catalogue::default() };
        let highest_price =
            types.iter().map(|machine| catalogue.price(machine, CapacityType::OnDemand, "").price).max()?;

        if self.hardware.is_spot || self.managed.capacity_type.as_deref() == Some("SPOT") {
            self.note("it launches spot instances, but its `price` is that of on-demand ones");
        }
        // A `Price` is in millionths of a dollar.
        Some(highest_price.0 as f64 / 1e6)
    }

    /// The allocatable resources of a new node. The group may launch any of its types, so each is the smallest amount.
    fn resources(&mut self, types: &[MachineType]) -> Map<String, Value> {
        let disk = self.managed.disk_size.max(self.hardware.largest_volume_gib);
        let mut amounts = smallest(types.iter().map(|machine| upper_estimate(machine, disk)));

        for (name, value) in self.tags("resources/") {
            match parse_amount(&name, &value) {
                Ok(amount) => {
                    amounts.insert(name, amount);
                }
                Err(why) => {
                    self.note(&format!("the tag {TAG_PREFIX}resources/{name} is left out, because it {why}"))
                }
            }
        }

        // Running nodes show the real amounts, which replace the estimates.
        let observed = smallest(self.nodes().into_iter().map(allocatable));
        if !observed.is_empty() {
            // Drop the extended resources that a node lacks. Ostler would treat that node as one that failed to start.
            for name in amounts.keys() {
                if !observed.contains_key(name) && name.contains('/') {
                    self.note(&format!("{name} is left out, because not all of its nodes offer it"));
                }
            }
            amounts = observed;
        } else if !types.is_empty() {
            self.note("it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node");
        }

        if !amounts.contains_key("cpu") {
            self.note(
                "its instance types are not known. Add `cpu` and `memory` to the `resources` of its pool",
            );
        }
        amounts.into_iter().map(|(name, amount)| (name.clone(), format_amount(&name, amount))).collect()
    }

    /// The labels that every new node of the group has. Later sources override earlier ones.
    fn labels(&mut self, types: &[MachineType]) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::new();
        let architectures: BTreeSet<Label> = types.iter().map(|machine| machine.label(ARCH)).collect();
        if let [Label::Is(architecture)] = &Vec::from_iter(architectures)[..] {
            labels.insert(ARCH.to_owned(), architecture.clone());
        }
        if self.managed.ami_type.as_ref().is_some_and(|image| image.starts_with("WINDOWS")) {
            labels.insert(OS.to_owned(), "windows".to_owned());
        }
        if self.group.zones.len() == 1
            && let Some(zone) = self.group.zones.first()
        {
            labels.insert(ZONE.to_owned(), zone.clone());
        }
        if self.group.is_managed {
            labels.insert("eks.amazonaws.com/nodegroup".to_owned(), self.managed.nodegroup_name.clone());
        }
        if let Some(capacity_type) = &self.managed.capacity_type {
            labels.insert("eks.amazonaws.com/capacityType".to_owned(), capacity_type.clone());
        }
        labels.extend(self.managed.labels.clone().unwrap_or_default());
        labels.extend(self.tags("label/"));

        // Add the user's labels that have the same value on all running nodes.
        let nodes = self.nodes();
        let first_labels = nodes.first().and_then(|node| node["metadata"]["labels"].as_object());
        for (key, value) in first_labels.into_iter().flatten() {
            if is_user_label(key) && nodes.iter().all(|node| node["metadata"]["labels"][key] == *value) {
                labels.insert(key.clone(), text(value));
            }
        }

        if !labels.contains_key(ZONE) {
            self.note("AWS chooses among its zones, so a pod that needs one zone may take several launches. Use a group for each zone");
        }
        labels
    }

    /// The taints from the EKS node group and from the tags, as `KEY=VALUE:Effect`.
    fn taints(&mut self) -> BTreeSet<String> {
        let mut taints: BTreeSet<String> = self.managed.taints.iter().flatten().map(eks_taint_text).collect();

        for (key, value) in self.tags("taint/") {
            match parse_taint(&format!("{key}={value}")) {
                Some(taint) => {
                    taints.insert(taint_text(&json!(taint)));
                }
                None => self.note(&format!(
                    "the tag {TAG_PREFIX}taint/{key} is left out, because `{value}` is not VALUE:Effect"
                )),
            }
        }
        taints
    }

    /// Converts the `autoscaling-options/` tags. A group with GPUs uses the GPU threshold from its tag or from the
    /// flag.
    fn add_options(&mut self, pool: &mut Value, has_gpus: bool, gpu_threshold: Option<&str>) {
        let mut options = self.tags("autoscaling-options/");
        if !has_gpus {
            options.remove(GPU_THRESHOLD);
        } else if let Some(threshold) = gpu_threshold {
            options.entry(GPU_THRESHOLD.to_owned()).or_insert_with(|| threshold.to_owned());
        }

        for (option, setting, parse) in OPTIONS {
            match options.remove(option).as_deref().map(parse) {
                Some(Ok(value)) => set(pool, setting, value),
                Some(Err(why)) => self.note(&format!("its option {option} is left out, because it {why}")),
                None => {}
            }
        }
        for option in options.keys() {
            self.note(&format!("the tag {TAG_PREFIX}autoscaling-options/{option} is left out, because a pool has no such setting"));
        }
    }

    /// Adds notes about instance weights and unknown `node-template` tags.
    fn note_unsupported(&mut self) {
        if self.group.has_weights {
            self.note("it has instance weights, so Ostler launches nothing in it. Remove them");
        }

        let is_known = |key: &str| {
            ["label/", "taint/", "resources/", "autoscaling-options/"]
                .iter()
                .any(|part| key.starts_with(part))
        };
        for key in self.tags("").keys().filter(|key| !is_known(key)) {
            self.note(&format!("the tag {TAG_PREFIX}{key} is left out, because Ostler does not know it"));
        }
    }
}

/// Formats a taint of an EKS node group, whose API spells the effects differently from Kubernetes.
fn eks_taint_text(taint: &Value) -> String {
    taint_text(taint)
        .replace(":PREFER_NO_SCHEDULE", ":PreferNoSchedule")
        .replace(":NO_SCHEDULE", ":NoSchedule")
        .replace(":NO_EXECUTE", ":NoExecute")
}

/// The allocatable resources in a node's status. Invalid quantities are skipped.
fn allocatable(node: &Value) -> BTreeMap<String, f64> {
    let amounts = node["status"]["allocatable"].as_object().into_iter().flatten();
    amounts
        .filter_map(|(name, amount)| Some((name.clone(), parse_amount(name, &text(amount)).ok()?)))
        .collect()
}

/// The most that a node of this type may offer. The first node corrects an estimate that is too high, but one that is
/// too low would prevent its launch.
fn upper_estimate(machine: &MachineType, disk_gibibytes: Option<u32>) -> BTreeMap<String, f64> {
    let offered = machine.usable_resources(&ResourceModel::default_node());
    // Whether a node offers pod ENIs and Neuron cores depends on its add-ons, so those are not assumed.
    let certain = offered.iter().filter(|(name, _)| ![POD_ENI, NEURON_CORE].contains(&&***name));
    let mut amounts: BTreeMap<_, _> =
        certain.map(|(name, amount)| (name.to_string(), amount.to_f64())).collect();

    amounts.insert("memory".to_owned(), machine.memory as f64 * USABLE_MEMORY);

    // A small volume may be attached in addition to the image's root volume, so it does not lower the estimate.
    let disk = Kubelet::default().usable_disk(u64::from(disk_gibibytes.unwrap_or(0)) << 30);
    amounts.insert(DISK.to_owned(), offered.get(DISK).to_f64().max(disk as f64));
    amounts
}

/// The resources that are in every map, each with its smallest amount. Amounts of zero are dropped.
fn smallest(all: impl Iterator<Item = BTreeMap<String, f64>>) -> BTreeMap<String, f64> {
    let common = all.reduce(|common, other| {
        common
            .into_iter()
            .filter_map(|(name, amount)| Some((name.clone(), amount.min(*other.get(&name)?))))
            .collect()
    });
    common.unwrap_or_default().into_iter().filter(|(_, amount)| *amount > 0.0).collect()
}

/// Formats an amount for `ostler.yaml`: CPU in millicores, and memory and disk in mebibytes.
fn format_amount(resource: &str, amount: f64) -> Value {
    match resource {
        "cpu" => format!("{:.0}m", amount * 1000.0).into(),
        "memory" | "ephemeral-storage" => format!("{}Mi", amount as u64 >> 20).into(),
        _ => number(&amount.to_string()),
    }
}

/// Whether the user has set this label. The labels of Kubernetes, AWS and drivers differ between nodes, or change with
/// the image.
fn is_user_label(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    let system_domains = [
        "kubernetes.io",
        "k8s.io",
        "k8s.aws",
        "aws.com",
        "amazonaws.com",
        "eksctl.io",
        "nvidia.com",
        "ostler.dev",
    ];
    domain == "node-role.kubernetes.io" || !system_domains.iter().any(|end| domain.ends_with(end))
}
