//! A worker group, and the resources and labels that its pods will have in Ray. The rules are those of KubeRay's
//! operator, which writes the `ray start` command of each pod.

use crate::reader::quantity::kubernetes_quantity;
use ostler_catalogue::SPOT_LABELS;
use ostler_model::{Labels, Quantity, Resources};
use serde::Deserialize;
use serde_json::Value as Json;
use std::collections::BTreeMap;

const TPU_TOPOLOGY: &str = "cloud.google.com/gke-tpu-topology";
const TPU_ACCELERATOR: &str = "cloud.google.com/gke-tpu-accelerator";
/// Ray's standard resources, and the options of `ray start` that set them.
const START_PARAMS: [(&str, &str); 3] = [("CPU", "num-cpus"), ("GPU", "num-gpus"), ("memory", "memory")];
/// Of these, the operator takes only one from the container.
const OTHER_ACCELERATORS: [&str; 3] = ["TPU", "NPU", "neuron_cores"];

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Group {
    #[serde(default)]
    pub(super) group_name: String,
    #[serde(default)]
    pub(super) min_replicas: u32,
    pub(super) max_replicas: Option<u32>,
    num_of_hosts: Option<u32>,
    pub(super) idle_timeout_seconds: Option<u64>,
    #[serde(default)]
    pub(super) priority: i32,
    #[serde(default)]
    pub(super) suspend: bool,
    #[serde(default)]
    resources: BTreeMap<String, Json>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(default)]
    pub(super) ray_start_params: BTreeMap<String, String>,
    pub(super) label_refs: Option<Vec<Json>>,
    template: Template,
}

#[derive(Deserialize)]
struct Template {
    spec: PodSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodSpec {
    containers: Vec<Container>,
    #[serde(default)]
    node_selector: BTreeMap<String, String>,
    #[serde(default)]
    affinity: Json,
}

#[derive(Deserialize)]
struct Container {
    #[serde(default)]
    resources: ContainerResources,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ContainerResources {
    limits: BTreeMap<String, Json>,
    requests: BTreeMap<String, Json>,
}

impl Group {
    pub(super) fn hosts(&self) -> u32 {
        self.num_of_hosts.unwrap_or(1).max(1)
    }

    /// The value of a label on the nodes of its pods, if they accept only one.
    pub(super) fn selected(&self, label: &str) -> Option<&str> {
        let pod = &self.template.spec;
        if let Some(value) = pod.node_selector.get(label) {
            return Some(value);
        }

        let required = &pod.affinity["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let [term] = required["nodeSelectorTerms"].as_array()?.as_slice() else { return None };
        let rule = term["matchExpressions"]
            .as_array()?
            .iter()
            .find(|rule| rule["key"] == label && rule["operator"] == "In")?;
        let [value] = rule["values"].as_array()?.as_slice() else { return None };
        value.as_str()
    }

    pub(super) fn selects_spot(&self) -> bool {
        SPOT_LABELS.iter().any(|&(label, value)| self.selected(label) == Some(value))
    }

    /// The group's `resources` come first, then `rayStartParams`, and then the first container.
    pub(super) fn ray_resources(&self) -> Result<Resources, String> {
        let mut all = self.declared_resources()?;
        self.add_start_params(&mut all)?;
        self.add_container(&mut all)?;

        if !all.0.contains_key("CPU") {
            return Err("its first container has no CPU limit or request; add one, or set `num-cpus` in `rayStartParams`".to_owned());
        }
        if let Some(slice) = self.tpu_slice(&all) {
            all.0.insert(format!("TPU-{slice}-head").into(), Quantity::ONE);
        }
        Ok(all)
    }

    /// The labels that Ray sets itself, and the declared ones. A slice has those of its first host.
    pub(super) fn ray_labels(&self, resources: &Resources) -> Labels {
        let mut labels = Labels::new();
        let mut set = |key: &str, value: &str| labels.insert(key.into(), value.into());
        set("ray.io/node-group", &self.group_name);

        if let Some(slice) = self.tpu_slice(resources) {
            let generation = slice.split('-').next().unwrap_or_default().to_uppercase();
            set("ray.io/accelerator-type", &format!("TPU-{generation}"));
            set("ray.io/tpu-pod-type", &slice);
            set("ray.io/tpu-topology", &self.template.spec.node_selector[TPU_TOPOLOGY]);
            set("ray.io/tpu-worker-id", "0");
        }

        let declared = if self.labels.is_empty() { &self.labels_in_start_params() } else { &self.labels };
        for (key, value) in declared {
            set(key, value);
        }
        labels
    }

    fn labels_in_start_params(&self) -> BTreeMap<String, String> {
        let text = self.ray_start_params.get("labels").map(|text| unquoted(text)).unwrap_or_default();
        let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
        serde_json::from_str(&text)
            .unwrap_or_else(|_| pairs.map(|(key, value)| (key.trim().into(), value.trim().into())).collect())
    }

    fn declared_resources(&self) -> Result<Resources, String> {
        let resource = |(key, amount): (&String, &Json)| {
            let name = ray_name(&key.to_lowercase()).unwrap_or(key);
            let amount = quantity(key, amount)?;
            Ok((
                std::sync::Arc::<str>::from(name),
                if is_standard(name) { rounded_up(amount) } else { amount },
            ))
        };
        self.resources.iter().map(resource).collect()
    }

    fn add_start_params(&self, all: &mut Resources) -> Result<(), String> {
        for (name, param) in START_PARAMS {
            let Some(text) = self.ray_start_params.get(param) else { continue };
            let amount =
                text.trim().parse().map_err(|_| format!("`{param}: {text}` is not a whole number"))?;
            all.0.entry(name.into()).or_insert(Quantity::units(amount));
        }

        // Custom resources of the group replace this option as a whole.
        let is_replaced = !all.0.keys().all(|name| is_standard(name));
        let Some(text) = self.ray_start_params.get("resources").filter(|_| !is_replaced) else {
            return Ok(());
        };
        let invalid = || {
            format!(
                "`resources` in `rayStartParams` is {text}, but should be like '\"{{\\\"Special\\\": 1}}\"'"
            )
        };
        let custom: BTreeMap<String, Json> = serde_json::from_str(&unquoted(text)).map_err(|_| invalid())?;
        for (name, amount) in custom {
            all.0.entry(name.as_str().into()).or_insert(quantity(&name, &amount)?);
        }
        Ok(())
    }

    fn add_container(&self, all: &mut Resources) -> Result<(), String> {
        let container = self.template.spec.containers.first().ok_or("its pod template has no containers")?;
        for (key, amount) in container.resources.limits.iter().chain(&container.resources.requests) {
            let Some(name) = ray_name(key) else { continue };
            let amount = rounded_up(quantity(key, amount)?);
            let is_second =
                !is_standard(name) && OTHER_ACCELERATORS.iter().any(|other| all.0.contains_key(*other));
            if name == "CPU" || !(amount.is_zero() || is_second) {
                all.0.entry(name.into()).or_insert(amount);
            }
        }
        Ok(())
    }

    fn tpu_slice(&self, resources: &Resources) -> Option<String> {
        tpu_slice(&self.template.spec.node_selector).filter(|_| resources.0.contains_key("TPU"))
    }
}

fn is_standard(name: &str) -> bool {
    START_PARAMS.iter().any(|(standard, _)| *standard == name)
}

/// Ray's name for a resource of Kubernetes.
fn ray_name(key: &str) -> Option<&'static str> {
    match key {
        "cpu" => Some("CPU"),
        "memory" => Some("memory"),
        "google.com/tpu" => Some("TPU"),
        "aws.amazon.com/neuroncore" => Some("neuron_cores"),
        _ if key.ends_with("gpu") || is_mig_device(key) => Some("GPU"),
        _ => is_ascend_device(&key.to_lowercase()).then_some("NPU"),
    }
}

/// Such as `nvidia.com/mig-1g.10gb`.
fn is_mig_device(key: &str) -> bool {
    let sizes =
        key.strip_prefix("nvidia.com/mig-").and_then(|profile| profile.strip_suffix("gb")?.split_once("g."));
    sizes.is_some_and(|(slices, memory)| slices.parse::<u32>().is_ok() && memory.parse::<u32>().is_ok())
}

fn is_ascend_device(key: &str) -> bool {
    let is_a_share = key.ends_with("-memory") || key.ends_with("-core");
    key == "huawei.com/npu" || key.starts_with("huawei.com/ascend") && !is_a_share
}

/// A shell reads `rayStartParams`, so JSON is usually quoted once more: `'"{\"Special\": 1}"'`.
fn unquoted(text: &str) -> String {
    text.replace('\\', "").trim().trim_matches(['"', '\'']).to_owned()
}

fn quantity(name: &str, amount: &Json) -> Result<Quantity, String> {
    let text = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
    let quantity = kubernetes_quantity(&text).filter(|&quantity| quantity <= Quantity::units(i64::MAX));
    quantity.ok_or_else(|| format!("`{name}: {text}` is not a quantity"))
}

fn rounded_up(amount: Quantity) -> Quantity {
    Quantity::ten_thousandths((amount.as_ten_thousandths() + 9_999) / 10_000 * 10_000)
}

/// Ray's name for a slice of TPUs, such as `v4-16`: generation and cores.
fn tpu_slice(selector: &BTreeMap<String, String>) -> Option<String> {
    let (generation, cores_per_chip) = match selector.get(TPU_ACCELERATOR)?.as_str() {
        "tpu-v4-podslice" => ("v4", 2),
        "tpu-v5-lite-device" | "tpu-v5-lite-podslice" => ("v5litepod", 1),
        "tpu-v5p-slice" => ("v5p", 2),
        "tpu-v6e-slice" => ("v6e", 1),
        "tpu7x" => ("v7x", 2),
        _ => return None,
    };
    let sides = selector.get(TPU_TOPOLOGY)?.split('x').map(|side| side.trim().parse::<u64>().ok());
    let cores = sides.collect::<Option<Vec<_>>>()?.into_iter().try_fold(cores_per_chip, u64::checked_mul)?;
    Some(format!("{generation}-{cores}"))
}
