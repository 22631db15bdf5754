//! The head group or a worker group of a RayCluster, and the resources and labels that its pods will report to Ray. The
//! rules mirror those of the KubeRay operator, which generates the `ray start` command of each pod.

use crate::reader::quantity::parse_kubernetes_quantity;
use ostler_catalogue::SPOT_LABELS;
use ostler_model::{Labels, Quantity, Resources};
use serde::Deserialize;
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::sync::Arc;

const TPU_TOPOLOGY: &str = "cloud.google.com/gke-tpu-topology";
const TPU_ACCELERATOR: &str = "cloud.google.com/gke-tpu-accelerator";
/// Ray's standard resources, and the options of `ray start` that set them.
const START_PARAMS: [(&str, &str); 3] = [("CPU", "num-cpus"), ("GPU", "num-gpus"), ("memory", "memory")];
/// The accelerators other than GPUs. The operator takes at most one of them from the container's resources.
const OTHER_ACCELERATORS: [&str; 3] = ["TPU", "NPU", "neuron_cores"];

/// The fields of KubeRay's `WorkerGroupSpec` and `HeadGroupSpec` that Ostler reads.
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
    /// Ray labels whose values are copied from the pod's node, and so are unknown before a launch.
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
    /// The number of pods in one replica. It is more than 1 for multi-host TPU slices.
    pub(super) fn hosts(&self) -> u32 {
        self.num_of_hosts.unwrap_or(1).max(1)
    }

    /// The single value that the group's pods require for a node label, by `nodeSelector` or by a node affinity with
    /// one term. `None` if they accept several values.
    pub(super) fn required_node_label(&self, label: &str) -> Option<&str> {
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

    /// Whether the group's pods require spot nodes.
    pub(super) fn selects_spot(&self) -> bool {
        SPOT_LABELS.iter().any(|&(label, value)| self.required_node_label(label) == Some(value))
    }

    /// The Ray resources of one pod. The group's `resources` take precedence over `rayStartParams`, and those over the
    /// resources of the first container. The error is a message for the user.
    pub(super) fn ray_resources(&self) -> Result<Resources, String> {
        let mut resources = self.declared_resources()?;
        self.add_start_params(&mut resources)?;
        self.add_container_resources(&mut resources)?;

        if !resources.0.contains_key("CPU") {
            return Err("its first container has no CPU limit or request; add one, or set `num-cpus` in `rayStartParams`".to_owned());
        }
        if let Some(slice) = self.tpu_slice(&resources) {
            resources.0.insert(format!("TPU-{slice}-head").into(), Quantity::ONE);
        }
        Ok(resources)
    }

    /// The Ray labels of one pod: those that Ray sets itself, and the declared ones. A TPU slice gets the labels of its
    /// first host.
    pub(super) fn ray_labels(&self, resources: &Resources) -> Labels {
        let mut labels = Labels::new();
        labels.insert("ray.io/node-group".into(), self.group_name.as_str().into());

        if let Some(slice) = self.tpu_slice(resources) {
            let generation = slice.split('-').next().unwrap_or_default().to_uppercase();
            let topology = &self.template.spec.node_selector[TPU_TOPOLOGY];
            labels.insert("ray.io/accelerator-type".into(), format!("TPU-{generation}").into());
            labels.insert("ray.io/tpu-pod-type".into(), slice.into());
            labels.insert("ray.io/tpu-topology".into(), topology.as_str().into());
            labels.insert("ray.io/tpu-worker-id".into(), "0".into());
        }

        let declared = if self.labels.is_empty() { &self.labels_in_start_params() } else { &self.labels };
        for (key, value) in declared {
            labels.insert(key.as_str().into(), value.as_str().into());
        }
        labels
    }

    /// Parses `labels` in `rayStartParams`, which is either a JSON object or a list such as `a=1,b=2`.
    fn labels_in_start_params(&self) -> BTreeMap<String, String> {
        let text = self.ray_start_params.get("labels").map(|text| unquote(text)).unwrap_or_default();
        if let Ok(labels) = serde_json::from_str(&text) {
            return labels;
        }
        text.split(',')
            .filter_map(|pair| pair.split_once('='))
            .map(|(key, value)| (key.trim().into(), value.trim().into()))
            .collect()
    }

    /// The group's own `resources`, by their names in Ray. CPUs, GPUs and memory are rounded up to whole units.
    fn declared_resources(&self) -> Result<Resources, String> {
        let mut declared = Vec::new();
        for (key, amount) in &self.resources {
            let name = ray_name(&key.to_lowercase()).unwrap_or(key);
            let mut amount = parse_quantity(key, amount)?;
            if is_standard(name) {
                amount = round_up(amount);
            }
            declared.push((Arc::<str>::from(name), amount));
        }
        Ok(declared.into_iter().collect())
    }

    /// Adds the resources from `rayStartParams` that `resources` does not have yet.
    fn add_start_params(&self, resources: &mut Resources) -> Result<(), String> {
        for (name, param) in START_PARAMS {
            let Some(text) = self.ray_start_params.get(param) else { continue };
            let amount =
                text.trim().parse().map_err(|_| format!("`{param}: {text}` is not a whole number"))?;
            resources.0.entry(name.into()).or_insert(Quantity::units(amount));
        }

        // If the group declares any custom resource, the whole `resources` parameter is ignored.
        if resources.0.keys().any(|name| !is_standard(name)) {
            return Ok(());
        }
        let Some(text) = self.ray_start_params.get("resources") else {
            return Ok(());
        };
        let invalid = || {
            format!(
                "`resources` in `rayStartParams` is {text}, but should be like '\"{{\\\"Special\\\": 1}}\"'"
            )
        };
        let custom: BTreeMap<String, Json> = serde_json::from_str(&unquote(text)).map_err(|_| invalid())?;
        for (name, amount) in custom {
            resources.0.entry(name.as_str().into()).or_insert(parse_quantity(&name, &amount)?);
        }
        Ok(())
    }

    /// Adds the resources of the first container that `resources` does not have yet. Limits take precedence over
    /// requests.
    fn add_container_resources(&self, resources: &mut Resources) -> Result<(), String> {
        let container = self.template.spec.containers.first().ok_or("its pod template has no containers")?;
        for (key, amount) in container.resources.limits.iter().chain(&container.resources.requests) {
            let Some(name) = ray_name(key) else { continue };
            let amount = round_up(parse_quantity(key, amount)?);
            let is_second_accelerator =
                !is_standard(name) && OTHER_ACCELERATORS.iter().any(|other| resources.0.contains_key(*other));
            // Zero is meaningful only for CPUs, where it keeps tasks off the pod.
            if name == "CPU" || !(amount.is_zero() || is_second_accelerator) {
                resources.0.entry(name.into()).or_insert(amount);
            }
        }
        Ok(())
    }

    /// Ray's name for the TPU slice of the group's pods. `None` if they have no TPUs, or select no known slice.
    fn tpu_slice(&self, resources: &Resources) -> Option<String> {
        if !resources.0.contains_key("TPU") {
            return None;
        }
        tpu_slice_name(&self.template.spec.node_selector)
    }
}

/// Whether a Ray resource is `CPU`, `GPU` or `memory`.
fn is_standard(name: &str) -> bool {
    START_PARAMS.iter().any(|(standard, _)| *standard == name)
}

/// Ray's name for a Kubernetes resource. `None` if Ray has no equivalent.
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

/// Whether a resource is an NVIDIA Multi-Instance GPU profile, such as `nvidia.com/mig-1g.10gb`.
fn is_mig_device(key: &str) -> bool {
    let sizes =
        key.strip_prefix("nvidia.com/mig-").and_then(|profile| profile.strip_suffix("gb")?.split_once("g."));
    sizes.is_some_and(|(slices, memory)| slices.parse::<u32>().is_ok() && memory.parse::<u32>().is_ok())
}

/// Whether a resource is a whole Huawei Ascend NPU, as opposed to a share of its memory or cores.
fn is_ascend_device(key: &str) -> bool {
    let is_a_share = key.ends_with("-memory") || key.ends_with("-core");
    key == "huawei.com/npu" || (key.starts_with("huawei.com/ascend") && !is_a_share)
}

/// Removes shell quoting. A shell reads `rayStartParams`, so JSON is usually quoted once more: `'"{\"Special\": 1}"'`.
fn unquote(text: &str) -> String {
    text.replace('\\', "").trim().trim_matches(['"', '\'']).to_owned()
}

/// Parses the amount of the resource `name`, which may be a JSON number or string.
fn parse_quantity(name: &str, amount: &Json) -> Result<Quantity, String> {
    let text = amount.as_str().map_or_else(|| amount.to_string(), str::to_owned);
    let quantity = parse_kubernetes_quantity(&text).filter(|&quantity| quantity <= Quantity::units(i64::MAX));
    quantity.ok_or_else(|| format!("`{name}: {text}` is not a quantity"))
}

/// Rounds up to a whole number.
fn round_up(amount: Quantity) -> Quantity {
    Quantity::ten_thousandths((amount.as_ten_thousandths() + 9_999) / 10_000 * 10_000)
}

/// Ray's name for the TPU slice that a `nodeSelector` selects, as `GENERATION-CORES`. For example, a v4 slice with the
/// topology `2x2x2` has 8 chips with 2 cores each, and is called `v4-16`.
fn tpu_slice_name(selector: &BTreeMap<String, String>) -> Option<String> {
    let (generation, cores_per_chip) = match selector.get(TPU_ACCELERATOR)?.as_str() {
        "tpu-v4-podslice" => ("v4", 2),
        "tpu-v5-lite-device" | "tpu-v5-lite-podslice" => ("v5litepod", 1),
        "tpu-v5p-slice" => ("v5p", 2),
        "tpu-v6e-slice" => ("v6e", 1),
        "tpu7x" => ("v7x", 2),
        _ => return None,
    };

    let mut cores: u64 = cores_per_chip;
    for side in selector.get(TPU_TOPOLOGY)?.split('x') {
        cores = cores.checked_mul(side.trim().parse().ok()?)?;
    }
    Some(format!("{generation}-{cores}"))
}
