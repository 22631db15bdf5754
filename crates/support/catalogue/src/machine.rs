//! Describes one instance type: the values of its well-known labels, and the resources that a Kubernetes node or a Ray
//! worker of that type has.

use crate::ec2::{self, Ec2Spec};
use crate::kubelet::Kubelet;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, NEURON_CORE, POD_ENI, PODS, architecture};
use ostler_model::{Labels, Price, Quantity, Resources};

/// The label domains of Karpenter's provider for AWS, and of EKS Auto Mode.
pub const AWS_LABEL_DOMAINS: [&str; 2] = ["karpenter.k8s.aws", "eks.amazonaws.com"];
/// The label domain of Karpenter's provider for Azure.
pub const AZURE_LABEL_DOMAIN: &str = "karpenter.azure.com";
/// The label domain of Karpenter's provider for Google Cloud.
pub const GOOGLE_LABEL_DOMAIN: &str = "karpenter.k8s.gcp";
/// The Kubernetes resource for a node's disk space.
pub const DISK: &str = "ephemeral-storage";
pub(crate) const MIB: u64 = 1 << 20;
/// The default disk size on AWS, which is assumed for other clouds too. Where the real disk is larger, as on Azure, the
/// planner learns its size from the first node of that type that joins.
const DEFAULT_DISK_BYTES: u64 = 20 << 30;
/// The kubelet's default for `maxPods`.
const DEFAULT_MAX_PODS: u32 = 110;
/// The default CPU reservation on EC2: 6% of the first core, 1% of the second, 0.5% of the next two, and 0.25% of the
/// rest.
const RESERVED_CPU_TIERS: [CpuTier; 4] = [
    CpuTier { millicpus: 0..1000, basis_points: 600 },
    CpuTier { millicpus: 1000..2000, basis_points: 100 },
    CpuTier { millicpus: 2000..4000, basis_points: 50 },
    CpuTier { millicpus: 4000..u64::MAX, basis_points: 25 },
];

/// The share that the kubelet reserves of one range of a machine's CPU.
struct CpuTier {
    millicpus: std::ops::Range<u64>,
    basis_points: u64,
}

/// An instance type, independent of zone and capacity type.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MachineType {
    /// The cloud's name for the type, such as `m5.large`.
    pub name: String,
    /// The vCPUs in thousandths. It is zero if the size is unknown.
    pub millicpus: u64,
    /// The nominal memory in bytes.
    pub memory: u64,
    /// The resources that a price table sets: devices, `pods` and `ephemeral-storage`.
    pub(crate) resources: Resources,
    /// The labels that a price table sets.
    pub labels: Labels,
    /// The built-in specification, if this is an EC2 type.
    pub(crate) ec2_spec: Option<&'static Ec2Spec>,
}

/// The value of one label for an instance type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    /// Nodes of the type have the label with this value.
    Is(String),
    /// Nodes of the type are known not to have the label.
    Absent,
    /// The catalogue has no information about the label.
    Unknown,
}

/// How the usable resources of a machine are computed, which depends on the kind of workload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ResourceModel {
    /// The allocatable resources of a Kubernetes node.
    Node {
        /// Resources that the pool sets for every node, regardless of its type.
        fixed: Resources,
        /// Whether the type's local NVMe disks, if it has any, provide the node's `ephemeral-storage`.
        local_disks: bool,
        kubelet: Kubelet,
    },
    /// The whole machine, under Ray's resource names.
    #[default]
    Worker,
}

impl ResourceModel {
    /// A Kubernetes node with default settings.
    pub fn default_node() -> Self {
        Self::Node { fixed: Resources::default(), local_disks: false, kubelet: Kubelet::default() }
    }
}

/// Whether the value of a label depends on the instance type.
pub fn is_instance_type_label(key: &str) -> bool {
    let (domain, name) = key.split_once('/').unwrap_or_default();
    let is_cloud_domain = domain.starts_with("karpenter.") || AWS_LABEL_DOMAINS.contains(&domain);
    let is_type_label =
        (name.starts_with("instance-") && name != "instance-tenancy") || name.starts_with("sku-");
    [ARCH, INSTANCE_TYPE].contains(&key) || (is_cloud_domain && is_type_label)
}

/// The Ray resources of a machine, as Ray's own autoscaler computes them. `memory` is in bytes, and only 70% of it is
/// offered, since the rest goes to the object store.
pub fn ray_resources(cpus: u32, gpus: u32, gpu_model: Option<&str>, memory: u64) -> Resources {
    let model = gpu_model.map(|model| format!("accelerator_type:{model}"));
    let amounts = [("CPU", cpus.into()), ("GPU", gpus.into()), ("memory", memory / 10 * 7)];
    let known = amounts.into_iter().chain(model.as_deref().map(|name| (name, 1)));
    known.filter(|(_, amount)| *amount > 0).map(|(name, amount)| (name, units(amount))).collect()
}

pub(crate) fn units(amount: u64) -> Quantity {
    Quantity::ten_thousandths(i128::from(amount) * 10_000)
}

fn millis(amount: u64) -> Quantity {
    Quantity::ten_thousandths(i128::from(amount) * 10)
}

impl MachineType {
    pub(crate) fn from_ec2_spec(spec: &'static Ec2Spec) -> Self {
        Self {
            name: spec.name.to_owned(),
            millicpus: u64::from(spec.cpus) * 1000,
            memory: spec.mebibytes * MIB,
            ec2_spec: Some(spec),
            ..Self::default()
        }
    }

    /// Overrides this type's size, resources and labels with those that another source specifies for it.
    pub(crate) fn override_with(&mut self, other: &Self) {
        if other.has_size() {
            self.millicpus = other.millicpus;
            self.memory = other.memory;
        }
        self.resources.overwrite(&other.resources);
        self.labels.extend(other.labels.clone());
    }

    /// Whether the CPUs and memory are known. A price table may list a type with only its price.
    pub const fn has_size(&self) -> bool {
        self.millicpus > 0
    }

    /// The number of pods for which the network interfaces have IP addresses. `None` unless this is an EC2 type.
    pub fn pod_limit(&self) -> Option<u32> {
        self.ec2_spec.map(|spec| spec.pods)
    }

    /// The number of IP addresses for Windows pods, which use only the first network interface. `None` unless this is
    /// an EC2 type.
    pub fn windows_addresses(&self) -> Option<u32> {
        // The pod limit is `interfaces * addresses per interface + 2`, but the table has only the total. Find a known
        // per-interface count that divides it, assuming at least two interfaces.
        const PER_INTERFACE: [u32; 9] = [49, 63, 29, 14, 11, 9, 5, 3, 1];
        let total = self.pod_limit()?.checked_sub(2)?;
        PER_INTERFACE.into_iter().find(|&count| total > count && total.is_multiple_of(count))
    }

    /// The maximum number of Elastic Fabric Adapters.
    pub fn efas(&self) -> u32 {
        self.ec2_spec.map_or(0, |spec| spec.efas)
    }

    /// The value of a label on nodes of this type. A price table's labels take precedence over the built-in
    /// specification and over what the type's name implies.
    pub fn label(&self, key: &str) -> Label {
        if let Some(value) = self.labels.get(key) {
            return Label::Is(value.to_string());
        }
        if key == INSTANCE_TYPE {
            return Label::Is(self.name.clone());
        }
        if key == ARCH {
            return Label::Is(self.architecture().to_owned());
        }

        let known = match key.split_once('/').unwrap_or_default() {
            (_, "instance-cpu" | "sku-cpu") if self.has_size() => Some(millis(self.millicpus).to_string()),
            (_, "instance-memory" | "sku-memory") if self.has_size() => {
                Some(((self.memory + MIB / 2) / MIB).to_string())
            }
            (AZURE_LABEL_DOMAIN, name) => self.azure_label(name),
            (GOOGLE_LABEL_DOMAIN, "instance-family") => {
                self.name.split_once('-').map(|(family, _)| family.to_owned())
            }
            (domain, name) if AWS_LABEL_DOMAINS.contains(&domain) => {
                let name = name.strip_prefix("instance-").unwrap_or_default();
                match (ec2::label_in_name(&self.name, name), self.ec2_spec) {
                    (None, Some(spec)) => return spec.label(name),
                    (value, _) => value.map(str::to_owned),
                }
            }
            _ => None,
        };
        known.map_or(Label::Unknown, Label::Is)
    }

    /// `amd64` or `arm64`: from the built-in specification, or else guessed from the type's name.
    fn architecture(&self) -> &'static str {
        let fallback = if self.name.contains("arm64") { "arm64" } else { "amd64" };
        self.ec2_spec.map(|spec| spec.architecture).or_else(|| architecture(&self.name)).unwrap_or(fallback)
    }

    /// Derives a label from the name of an Azure size. For example, `Standard_D4s_v5` has family `D` and version `5`.
    fn azure_label(&self, key: &str) -> Option<String> {
        let size = self.name.strip_prefix("Standard_")?;
        let value = match key {
            "sku-name" => &self.name,
            "sku-family" => size.get(..1)?,
            "sku-version" => size
                .rsplit_once("_v")
                .map_or("1", |(_, version)| version.split('_').next().unwrap_or(version)),
            _ => return None,
        };
        Some(value.to_owned())
    }

    /// The CPU, memory and devices of the machine, before anything is reserved.
    pub fn capacity(&self) -> Resources {
        let mut capacity = self.devices();
        capacity.overwrite(
            &[("cpu", millis(self.millicpus)), ("memory", units(self.memory))].into_iter().collect(),
        );
        capacity
    }

    /// The extended resources, such as `nvidia.com/gpu`. A price table overrides the built-in specification.
    pub fn devices(&self) -> Resources {
        let built_in = self.ec2_spec.and_then(|spec| spec.devices.as_ref());
        let built_in = built_in.and_then(|devices| Some((devices.resource()?, units(devices.count.into()))));
        let added = self.resources.iter().filter(|(name, _)| name.contains('/'));
        let mut devices: Resources = built_in.into_iter().collect();
        devices.overwrite(&added.map(|(name, amount)| (name.clone(), amount)).collect());
        devices
    }

    fn gpus(&self) -> u32 {
        let devices = self.devices();
        let gpus = devices.iter().filter(|(name, _)| name.ends_with("/gpu"));
        gpus.map(|(_, count)| count.to_f64() as u32).fold(0, u32::saturating_add)
    }

    /// Whether the name implies accelerators, although no source says how many there are.
    pub fn has_unknown_devices(&self) -> bool {
        let category = ec2::label_in_name(&self.name, "category").unwrap_or_default();
        let is_accelerated =
            ["g", "gr", "p", "inf", "trn", "dl"].contains(&category) || self.name.starts_with("Standard_N");
        is_accelerated && self.ec2_spec.is_none() && self.devices().0.is_empty()
    }

    /// The resources that pods or Ray tasks can use on a machine of this type. The result is empty if the size is
    /// unknown.
    pub fn usable_resources(&self, model: &ResourceModel) -> Resources {
        if !self.has_size() {
            return Resources::default();
        }

        match model {
            ResourceModel::Node { fixed, local_disks, kubelet } => {
                self.allocatable(fixed, *local_disks, kubelet)
            }
            ResourceModel::Worker => {
                let cpus = u32::try_from(self.millicpus / 1000).unwrap_or(u32::MAX);
                let gpus = self.gpus();
                let gpu_model = match self.ec2_spec.and_then(|spec| spec.devices.as_ref()) {
                    Some(devices) if gpus > 0 => Some(devices.model),
                    _ => None,
                };
                ray_resources(cpus, gpus, gpu_model, self.memory)
            }
        }
    }

    /// Predicts `status.allocatable` of a Kubernetes node of this type. [`ResourceModel::Node`] describes the
    /// arguments.
    fn allocatable(&self, fixed: &Resources, local_disks: bool, kubelet: &Kubelet) -> Resources {
        // Start with the defaults. A disk is assumed only for the types of clouds that are recognized.
        let mut resources = self.devices();
        resources.0.insert(PODS.into(), units(self.pod_limit().unwrap_or(DEFAULT_MAX_PODS).into()));
        if self.ec2_spec.is_some() || architecture(&self.name).is_some() {
            resources.0.insert(DISK.into(), units(kubelet.usable_disk(DEFAULT_DISK_BYTES)));
        }
        if let Some(spec) = self.ec2_spec {
            for (name, count) in [(POD_ENI, spec.branch_interfaces), (NEURON_CORE, spec.neuron_cores)] {
                if count > 0 {
                    resources.0.insert(name.into(), units(count.into()));
                }
            }
        }

        // The price table overrides the defaults, and the pool's settings override both.
        resources.overwrite(&self.resources);
        resources.overwrite(fixed);
        if local_disks
            && let Some(gigabytes) = self.ec2_spec.and_then(|spec| spec.nvme_gigabytes.parse::<u64>().ok())
        {
            resources.0.insert(DISK.into(), units(kubelet.usable_disk(gigabytes * 1_000_000_000)));
        }
        if kubelet.pods_per_core > 0 {
            let limit = units((self.millicpus / 1000).max(1).saturating_mul(kubelet.pods_per_core.into()));
            let pods = resources.get(PODS).min(limit);
            resources.0.insert(PODS.into(), pods);
        }

        // CPU and memory come last, because the memory reservation depends on the pod limit. If the pool has set them
        // in `fixed`, those amounts are kept.
        let pods = resources.get(PODS).to_f64() as u64;
        let millicpus = kubelet.usable_millicpus(self.millicpus, self.default_reserved_millicpus());
        let memory = kubelet.usable_memory(self.visible_memory(), self.default_reserved_memory(pods));
        resources.0.entry("cpu".into()).or_insert(millis(millicpus));
        resources.0.entry("memory".into()).or_insert(units(memory));
        resources
    }

    /// Estimates the node's memory capacity in bytes, after the overhead of the hypervisor and the kernel. The overhead
    /// is 7.5% on EC2, after another 64 MiB on arm64, and 10% elsewhere.
    fn visible_memory(&self) -> u64 {
        let Some(spec) = self.ec2_spec else { return self.memory / MIB * 9 / 10 * MIB };

        let mebibytes = (self.memory / MIB).saturating_sub(if spec.architecture == "arm64" { 64 } else { 0 });
        (mebibytes - (mebibytes * 75).div_ceil(1000)) * MIB
    }

    /// The default CPU of `kubeReserved`: [`RESERVED_CPU_TIERS`] on EC2, and 4% elsewhere.
    fn default_reserved_millicpus(&self) -> u64 {
        if self.ec2_spec.is_none() {
            return (self.millicpus * 4).div_ceil(100);
        }

        let mut reserved = 0;
        for CpuTier { millicpus, basis_points } in RESERVED_CPU_TIERS {
            let in_tier = self.millicpus.min(millicpus.end).saturating_sub(millicpus.start);
            reserved += in_tier * basis_points / 10_000;
        }
        reserved
    }

    /// The default memory of `kubeReserved` in bytes: 255 MiB plus 11 MiB per pod on EC2, and 500 MiB elsewhere.
    fn default_reserved_memory(&self, pods: u64) -> u64 {
        let Some(spec) = self.ec2_spec else { return 500 * MIB };

        // Some images reserve memory by the kubelet's pod limit, and others by the number of IP addresses. Assume the
        // larger one.
        pods.max(spec.addresses.into()).saturating_mul(11 * MIB).saturating_add(255 * MIB)
    }

    /// Estimates an hourly price from the size, for types without a known price. The rates (0.06 per vCPU, about 0.008
    /// per GiB and 10 per device) are above those of the large clouds, so that types with a known price are preferred.
    pub(crate) fn estimated_price(&self) -> Price {
        const PRICE_FOR_UNKNOWN_SIZE: Price = Price(1_000_000);
        // A `Price` counts millionths, so these rates are per millicore and per MiB.
        let by_size = Price(60).times(self.millicpus) + Price(8).times(self.memory / MIB);
        let devices = self.devices().iter().map(|(_, count)| count.to_f64() as u64).max().unwrap_or(0);
        if self.has_size() { by_size + Price(10_000_000).times(devices) } else { PRICE_FOR_UNKNOWN_SIZE }
    }
}
