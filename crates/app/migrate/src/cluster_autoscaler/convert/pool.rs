//! One Auto Scaling group as a pool. Its instance types are corrected by EKS, then by its tags, and then by its nodes.

use super::settings::{Reader, percent, set, time};
use crate::common::convert::{number, taint_text};
use ostler_catalogue::{Capacity, Catalogue, DISK, Kubelet, Label, MachineType, Shape, ec2_type};
use ostler_kube_client::fields::text;
use ostler_kube_client::taint;
use ostler_model::kube::quantity::quantity;
use ostler_model::kube::{ARCH, NEURON_CORE, OS, POD_ENI, ZONE};
use ostler_provider_aws::{Group, Hardware, NodeGroup};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

const TEMPLATE: &str = "k8s.io/cluster-autoscaler/node-template/";
const GPU_THRESHOLD: &str = "scaledowngpuutilizationthreshold";
/// The kernel keeps at least the rest of a machine's memory for itself.
const USABLE_MEMORY: f64 = 0.98;
/// The tags below `autoscaling-options/`, and their settings.
const OPTIONS: [(&str, &str, Reader); 4] = [
    ("scaledownutilizationthreshold", "scale_down.utilization_threshold", percent),
    (GPU_THRESHOLD, "scale_down.utilization_threshold", percent),
    ("scaledownunneededtime", "scale_down.unneeded", time),
    ("maxnodeprovisiontime", "start_timeout", time),
];

pub(super) struct Source<'a> {
    pub(super) group: &'a Group,
    /// It is empty for a self-managed group.
    pub(super) managed: NodeGroup,
    pub(super) hardware: Hardware,
    /// The group's nodes may be among them.
    pub(super) objects: &'a [Value],
    pub(super) notes: &'a mut Vec<String>,
}

impl<'a> Source<'a> {
    pub(super) fn convert(mut self, startup_taints: &[String], gpu_threshold: Option<&str>) -> Value {
        let Group { name, min, max, .. } = self.group;
        let mut pool = json!({"provider": "aws", "min": min, "max": max, "template": {"auto_scaling_group": name, "allow_unprotected": true}});

        let names =
            self.managed.instance_types.iter().flatten().chain(&self.hardware.instance_types).cloned();
        let names: BTreeSet<String> = names.collect();
        let types: Vec<MachineType> = names.iter().filter_map(|name| ec2_type(name)).collect();
        set(&mut pool, "instance_type", json!(names.first().filter(|_| names.len() == 1)));
        set(&mut pool, "price", json!(self.price(&types)));

        let resources = self.resources(&types);
        let has_gpus = resources.keys().any(|name| name.ends_with("/gpu"));
        pool["resources"] = resources.into();
        pool["labels"] = json!(self.labels(&types));

        let is_of_start =
            |text: &String| taint(text).is_some_and(|taint| startup_taints.contains(&taint.key));
        let (startup, permanent): (Vec<_>, Vec<_>) = self.taints().into_iter().partition(is_of_start);
        for (setting, taints) in [("taints", permanent), ("startup_taints", startup)] {
            set(&mut pool, setting, json!(Some(taints).filter(|taints| !taints.is_empty())));
        }

        self.add_options(&mut pool, has_gpus, gpu_threshold);
        self.note_the_rest();
        pool
    }

    fn note(&mut self, what: &str) {
        self.notes.push(format!("Auto Scaling group {}: {what}", self.group.name));
    }

    /// The tags below this part of the template, by the rest of their key.
    fn tags(&self, part: &str) -> BTreeMap<String, String> {
        let all = self.managed.tags.iter().flatten().chain(&self.group.tags);
        all.filter_map(|(key, value)| {
            Some((key.strip_prefix(TEMPLATE)?.strip_prefix(part)?.to_owned(), value.clone()))
        })
        .collect()
    }

    fn nodes(&self) -> Vec<&'a Value> {
        let is_member = |node: &&Value| {
            text(&node["spec"]["providerID"])
                .rsplit('/')
                .next()
                .is_some_and(|id| self.group.instances.contains_key(id))
        };
        self.objects.iter().filter(is_member).collect()
    }

    fn price(&mut self, types: &[MachineType]) -> Option<f64> {
        let catalogue = Catalogue { is_ec2: true, ..Catalogue::default() };
        let dearest =
            types.iter().map(|machine| catalogue.price(machine, Capacity::OnDemand, "").price).max()?;

        if self.hardware.is_spot || self.managed.capacity_type.as_deref() == Some("SPOT") {
            self.note("it launches spot instances, but its `price` is that of on-demand ones");
        }
        Some(dearest.0 as f64 / 1e6)
    }

    /// The group may launch any of its types, so the smallest amount of each resource counts.
    fn resources(&mut self, types: &[MachineType]) -> Map<String, Value> {
        let disk = self.managed.disk_size.max(self.hardware.largest_volume);
        let mut amounts = smallest(types.iter().map(|machine| upper_estimate(machine, disk)));

        for (name, value) in self.tags("resources/") {
            match quantity(&name, &value) {
                Ok(amount) => drop(amounts.insert(name, amount)),
                Err(why) => {
                    self.note(&format!("the tag {TEMPLATE}resources/{name} is left out, because it {why}"))
                }
            }
        }

        let of_node = |node: &Value| {
            let allocatable = node["status"]["allocatable"].as_object().into_iter().flatten();
            allocatable
                .filter_map(|(name, amount)| Some((name.clone(), quantity(name, &text(amount)).ok()?)))
                .collect()
        };
        let real = smallest(self.nodes().into_iter().map(of_node));
        if !real.is_empty() {
            // Ostler would take a node that lacks a declared resource for one that fails to start.
            let lacking: Vec<String> =
                amounts.into_keys().filter(|name| !real.contains_key(name) && name.contains('/')).collect();
            lacking.iter().for_each(|name| {
                self.note(&format!("{name} is left out, because not all of its nodes offer it"))
            });
            amounts = real;
        } else if !types.is_empty() {
            self.note("it has no node, so its `resources` are estimates. Ostler learns the real ones from its first node");
        }

        if !amounts.contains_key("cpu") {
            self.note(
                "its instance types are not known. Add `cpu` and `memory` to the `resources` of its pool",
            );
        }
        amounts.into_iter().map(|(name, amount)| (name.clone(), written(&name, amount))).collect()
    }

    fn labels(&mut self, types: &[MachineType]) -> BTreeMap<String, String> {
        let architectures: BTreeSet<Label> = types.iter().map(|machine| machine.label(ARCH)).collect();
        let architecture = if let [Label::Is(only)] = &Vec::from_iter(architectures)[..] {
            Some(only.clone())
        } else {
            None
        };
        let is_windows = self.managed.ami_type.as_ref().is_some_and(|image| image.starts_with("WINDOWS"));
        let known = [
            (ARCH, architecture),
            (OS, is_windows.then(|| "windows".to_owned())),
            (ZONE, self.group.zones.first().filter(|_| self.group.zones.len() == 1).cloned()),
            (
                "eks.amazonaws.com/nodegroup",
                self.group.is_managed.then(|| self.managed.nodegroup_name.clone()),
            ),
            ("eks.amazonaws.com/capacityType", self.managed.capacity_type.clone()),
        ];

        let mut labels: BTreeMap<String, String> =
            known.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))).collect();
        labels.extend(self.managed.labels.clone().unwrap_or_default());
        labels.extend(self.tags("label/"));

        let nodes = self.nodes();
        let is_common =
            |key: &str, value: &Value| nodes.iter().all(|node| node["metadata"]["labels"][key] == *value);
        let of_first =
            nodes.first().and_then(|node| node["metadata"]["labels"].as_object()).into_iter().flatten();
        labels.extend(
            of_first
                .filter(|(key, value)| is_users(key) && is_common(key, value))
                .map(|(key, value)| (key.clone(), text(value))),
        );

        if !labels.contains_key(ZONE) {
            self.note("AWS chooses among its zones, so a pod that needs one zone may take several launches. Use a group for each zone");
        }
        labels
    }

    fn taints(&mut self) -> BTreeSet<String> {
        let in_kubernetes = |one: &Value| {
            let effects = [
                (":PREFER_NO_SCHEDULE", ":PreferNoSchedule"),
                (":NO_SCHEDULE", ":NoSchedule"),
                (":NO_EXECUTE", ":NoExecute"),
            ];
            effects.into_iter().fold(taint_text(one), |text, (theirs, ours)| text.replace(theirs, ours))
        };
        let mut taints: BTreeSet<String> = self.managed.taints.iter().flatten().map(in_kubernetes).collect();

        for (key, value) in self.tags("taint/") {
            match taint(&format!("{key}={value}")) {
                Some(taint) => drop(taints.insert(taint_text(&json!(taint)))),
                None => self.note(&format!(
                    "the tag {TEMPLATE}taint/{key} is left out, because `{value}` is not VALUE:Effect"
                )),
            }
        }
        taints
    }

    fn add_options(&mut self, pool: &mut Value, has_gpus: bool, gpu_threshold: Option<&str>) {
        let mut options = self.tags("autoscaling-options/");
        if !has_gpus {
            options.remove(GPU_THRESHOLD);
        } else if let Some(threshold) = gpu_threshold {
            options.entry(GPU_THRESHOLD.to_owned()).or_insert_with(|| threshold.to_owned());
        }

        for (option, setting, read) in OPTIONS {
            match options.remove(option).as_deref().map(read) {
                Some(Ok(value)) => set(pool, setting, value),
                Some(Err(why)) => self.note(&format!("its option {option} is left out, because it {why}")),
                None => {}
            }
        }
        for option in options.keys() {
            self.note(&format!("the tag {TEMPLATE}autoscaling-options/{option} is left out, because a pool has no such setting"));
        }
    }

    fn note_the_rest(&mut self) {
        if self.group.has_weights {
            self.note("it has instance weights, so Ostler launches nothing in it. Remove them");
        }

        let is_known = |key: &str| {
            ["label/", "taint/", "resources/", "autoscaling-options/"]
                .iter()
                .any(|part| key.starts_with(part))
        };
        for key in self.tags("").keys().filter(|key| !is_known(key)) {
            self.note(&format!("the tag {TEMPLATE}{key} is left out, because Ostler does not know it"));
        }
    }
}

/// The most that a node of this type may offer. The first node corrects too high an estimate, but too low a one
/// prevents its launch.
fn upper_estimate(machine: &MachineType, disk_gibibytes: Option<u32>) -> BTreeMap<String, f64> {
    let offered = machine.offers(&Shape::usual_node());
    let certain = offered.iter().filter(|(name, _)| ![POD_ENI, NEURON_CORE].contains(&&***name));
    let mut amounts: BTreeMap<_, _> =
        certain.map(|(name, amount)| (name.to_string(), amount.to_f64())).collect();

    amounts.insert("memory".to_owned(), machine.memory as f64 * USABLE_MEMORY);

    // A small volume may be there in addition to the image's own.
    let disk = Kubelet::default().usable_disk(u64::from(disk_gibibytes.unwrap_or(0)) << 30);
    amounts.insert(DISK.to_owned(), offered.get(DISK).to_f64().max(disk as f64));
    amounts
}

/// The resources that all have, each with its smallest amount.
fn smallest(all: impl Iterator<Item = BTreeMap<String, f64>>) -> BTreeMap<String, f64> {
    let common = all.reduce(|one, other| {
        one.into_iter()
            .filter_map(|(name, amount)| Some((name.clone(), amount.min(*other.get(&name)?))))
            .collect()
    });
    common.unwrap_or_default().into_iter().filter(|(_, amount)| *amount > 0.0).collect()
}

fn written(resource: &str, amount: f64) -> Value {
    match resource {
        "cpu" => format!("{:.0}m", amount * 1000.0).into(),
        "memory" | "ephemeral-storage" => format!("{}Mi", amount as u64 >> 20).into(),
        _ => number(&amount.to_string()),
    }
}

/// The labels of Kubernetes, AWS and drivers differ from node to node, or change with the image.
fn is_users(label: &str) -> bool {
    let domain = label.split_once('/').map_or("", |(domain, _)| domain);
    let of_others = [
        "kubernetes.io",
        "k8s.io",
        "k8s.aws",
        "aws.com",
        "amazonaws.com",
        "eksctl.io",
        "nvidia.com",
        "ostler.dev",
    ];
    domain == "node-role.kubernetes.io" || !of_others.iter().any(|end| domain.ends_with(end))
}
