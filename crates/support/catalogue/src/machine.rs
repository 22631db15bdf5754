//! One type of machine: its labels, and what it offers to work.

use crate::ec2::{self, Facts};
use crate::kubelet::Kubelet;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, NEURON_CORE, POD_ENI, PODS, architecture};
use ostler_model::{Labels, Price, Quantity, Resources};

/// The domains of AWS's labels: for Karpenter, and for EKS Auto Mode.
pub const AWS: [&str; 2] = ["karpenter.k8s.aws", "eks.amazonaws.com"];
/// The domain of the labels of Karpenter's provider for Azure.
pub const AZURE: &str = "karpenter.azure.com";
/// The same for Google Cloud.
pub const GOOGLE: &str = "karpenter.k8s.gcp";
/// The resource by which a node offers its disk to pods.
pub const DISK: &str = "ephemeral-storage";
pub(crate) const MIB: u64 = 1 << 20;
/// The default disk on AWS. Azure's is larger, and the first node of an offering corrects it.
const USUAL_DISK: u64 = 20 << 30;
/// The kubelet's own default.
const USUAL_PODS: u32 = 110;
/// The kubelet keeps so many ten-thousandths of each core in a range: from the first core, the second, the third and the fifth on.
const RESERVED_CPU: [(u64, u64, u64); 4] =
    [(0, 1000, 600), (1000, 2000, 100), (2000, 4000, 50), (4000, u64::MAX, 25)];

/// A type of machine, wherever it is sold.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MachineType {
    /// The cloud's name for it.
    pub name: String,
    /// Zero if its size is not known.
    pub millicpus: u64,
    /// In bytes.
    pub memory: u64,
    /// What a table adds: devices, `pods` and `ephemeral-storage`.
    pub(crate) resources: Resources,
    /// What a table adds.
    pub labels: Labels,
    pub(crate) facts: Option<&'static Facts>,
}

/// What is known of one label of a type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Label {
    Is(String),
    Absent,
    Unknown,
}

/// What a workload gets of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Shape {
    /// What Kubernetes leaves to pods.
    Node {
        /// The same on every node, whatever its type.
        fixed: Resources,
        /// The local disks of a type, if it has any, are the node's `ephemeral-storage`.
        local_disks: bool,
        kubelet: Kubelet,
    },
    /// The whole machine, in the names of Ray.
    #[default]
    Worker,
}

impl Shape {
    /// A node whose pool says nothing about its resources.
    pub fn usual_node() -> Self {
        Self::Node { fixed: Resources::default(), local_disks: false, kubelet: Kubelet::default() }
    }
}

/// Whether the value of a label depends on the instance type.
pub fn describes_type(key: &str) -> bool {
    let (domain, name) = key.split_once('/').unwrap_or_default();
    let is_of_cloud = domain.starts_with("karpenter.") || AWS.contains(&domain);
    let is_of_type = name.starts_with("instance-") && name != "instance-tenancy" || name.starts_with("sku-");
    [ARCH, INSTANCE_TYPE].contains(&key) || is_of_cloud && is_of_type
}

/// As Ray's own autoscaler counts: the other 30 % of the memory are for the object store.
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
    pub(crate) fn built_in(facts: &'static Facts) -> Self {
        Self {
            name: facts.name.to_owned(),
            millicpus: u64::from(facts.cpus) * 1000,
            memory: facts.mebibytes * MIB,
            facts: Some(facts),
            ..Self::default()
        }
    }

    /// Takes over what another source says about the same type.
    pub(crate) fn correct(&mut self, other: &Self) {
        if other.has_size() {
            (self.millicpus, self.memory) = (other.millicpus, other.memory);
        }
        self.resources.overwrite(&other.resources);
        self.labels.extend(other.labels.clone());
    }

    /// A table may have only its price.
    pub const fn has_size(&self) -> bool {
        self.millicpus > 0
    }

    /// The most pods that its network interfaces have addresses for, if it is one of EC2's.
    pub fn pod_limit(&self) -> Option<u32> {
        self.facts.map(|facts| facts.pods)
    }

    /// How many Windows pods get an address. They use only the first network interface, whose size follows from the pod limit.
    pub fn windows_addresses(&self) -> Option<u32> {
        const PER_INTERFACE: [u32; 9] = [49, 63, 29, 14, 11, 9, 5, 3, 1];
        let all = self.pod_limit()?.checked_sub(2)?;
        PER_INTERFACE.into_iter().find(|&each| all > each && all.is_multiple_of(each))
    }

    /// How many Elastic Fabric Adapters it can have.
    pub fn efas(&self) -> u32 {
        self.facts.map_or(0, |facts| facts.efas)
    }

    /// A table comes before the built-in facts, and these before the name.
    pub fn label(&self, key: &str) -> Label {
        let known = match key.split_once('/').unwrap_or_default() {
            _ if self.labels.contains_key(key) => self.labels.get(key).map(ToString::to_string),
            _ if key == INSTANCE_TYPE => Some(self.name.clone()),
            _ if key == ARCH => Some(self.architecture().to_owned()),
            (_, "instance-cpu" | "sku-cpu") if self.has_size() => Some(millis(self.millicpus).to_string()),
            (_, "instance-memory" | "sku-memory") if self.has_size() => {
                Some(((self.memory + MIB / 2) / MIB).to_string())
            }
            (AZURE, name) => self.azure_label(name),
            (GOOGLE, "instance-family") => self.name.split_once('-').map(|(family, _)| family.to_owned()),
            (domain, name) if AWS.contains(&domain) => {
                let name = name.strip_prefix("instance-").unwrap_or_default();
                match (ec2::label_in_name(&self.name, name), self.facts) {
                    (None, Some(facts)) => return facts.label(name),
                    (value, _) => value.map(str::to_owned),
                }
            }
            _ => None,
        };
        known.map_or(Label::Unknown, Label::Is)
    }

    fn architecture(&self) -> &'static str {
        let otherwise = if self.name.contains("arm64") { "arm64" } else { "amd64" };
        self.facts.map(|facts| facts.architecture).or_else(|| architecture(&self.name)).unwrap_or(otherwise)
    }

    /// `Standard_D4s_v5` is of family `D` and version `5`.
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

    /// What the machine has before Kubernetes reserves its part.
    pub fn capacity(&self) -> Resources {
        let mut capacity = self.devices();
        capacity.overwrite(
            &[("cpu", millis(self.millicpus)), ("memory", units(self.memory))].into_iter().collect(),
        );
        capacity
    }

    pub fn devices(&self) -> Resources {
        let built_in = self.facts.and_then(|facts| facts.devices.as_ref());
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

    /// Whether its name says that it has accelerators, but nothing says how many.
    pub fn has_unknown_devices(&self) -> bool {
        let category = ec2::label_in_name(&self.name, "category").unwrap_or_default();
        let is_accelerated =
            ["g", "gr", "p", "inf", "trn", "dl"].contains(&category) || self.name.starts_with("Standard_N");
        is_accelerated && self.facts.is_none() && self.devices().0.is_empty()
    }

    /// What work can use of it. That is nothing if its size is not known.
    pub fn offers(&self, shape: &Shape) -> Resources {
        match shape {
            _ if !self.has_size() => Resources::default(),
            Shape::Node { fixed, local_disks, kubelet } => self.allocatable(fixed, *local_disks, kubelet),
            Shape::Worker => {
                let devices = self.facts.and_then(|facts| facts.devices.as_ref()).filter(|_| self.gpus() > 0);
                let cpus = u32::try_from(self.millicpus / 1000).unwrap_or(u32::MAX);
                ray_resources(cpus, self.gpus(), devices.map(|devices| devices.model), self.memory)
            }
        }
    }

    fn allocatable(&self, fixed: &Resources, local_disks: bool, kubelet: &Kubelet) -> Resources {
        let mut resources = self.devices();
        resources.0.insert(PODS.into(), units(self.pod_limit().unwrap_or(USUAL_PODS).into()));
        if self.facts.is_some() || architecture(&self.name).is_some() {
            resources.0.insert(DISK.into(), units(kubelet.usable_disk(USUAL_DISK)));
        }
        if let Some(facts) = self.facts {
            let add_ons = [(POD_ENI, facts.branch_interfaces), (NEURON_CORE, facts.neuron_cores)];
            let add_ons = add_ons.into_iter().filter(|(_, count)| *count > 0);
            resources.0.extend(add_ons.map(|(name, count)| (name.into(), units(count.into()))));
        }
        resources.overwrite(&self.resources);
        resources.overwrite(fixed);
        let local = self.facts.and_then(|facts| facts.nvme_gigabytes.parse::<u64>().ok());
        if let Some(gigabytes) = local.filter(|_| local_disks) {
            resources.0.insert(DISK.into(), units(kubelet.usable_disk(gigabytes * 1_000_000_000)));
        }
        if kubelet.pods_per_core > 0 {
            let most = units((self.millicpus / 1000).max(1).saturating_mul(kubelet.pods_per_core.into()));
            let pods = resources.get(PODS).min(most);
            resources.0.insert(PODS.into(), pods);
        }

        let pods = resources.get(PODS).to_f64() as u64;
        let millicpus = kubelet.usable_millicpus(self.millicpus, self.usual_reserved_millicpus());
        let memory = kubelet.usable_memory(self.visible_memory(), self.usual_reserved_memory(pods));
        resources.0.entry("cpu".into()).or_insert(millis(millicpus));
        resources.0.entry("memory".into()).or_insert(units(memory));
        resources
    }

    /// The bytes that the hypervisor and the kernel leave, which the node reports as its capacity.
    fn visible_memory(&self) -> u64 {
        let Some(facts) = self.facts else { return self.memory / MIB * 9 / 10 * MIB };

        let mebibytes =
            (self.memory / MIB).saturating_sub(if facts.architecture == "arm64" { 64 } else { 0 });
        (mebibytes - (mebibytes * 75).div_ceil(1000)) * MIB
    }

    fn usual_reserved_millicpus(&self) -> u64 {
        if self.facts.is_none() {
            return (self.millicpus * 4).div_ceil(100);
        }

        let reserved =
            |(from, to, share): (u64, u64, u64)| self.millicpus.min(to).saturating_sub(from) * share / 10_000;
        RESERVED_CPU.map(reserved).iter().sum()
    }

    fn usual_reserved_memory(&self, pods: u64) -> u64 {
        let Some(facts) = self.facts else { return 500 * MIB };

        // Some images reserve memory for the pods that the kubelet allows, and others for those that could
        // have an address.
        pods.max(facts.addresses.into()).saturating_mul(11 * MIB).saturating_add(255 * MIB)
    }

    /// Stands in for an unknown price. It is above the rates of the large clouds, so that a known price is preferred.
    pub(crate) fn estimated_price(&self) -> Price {
        const OF_UNKNOWN_SIZE: Price = Price(1_000_000);
        let by_size = Price(60).times(self.millicpus) + Price(8).times(self.memory / MIB);
        let devices = self.devices().iter().map(|(_, count)| count.to_f64() as u64).max().unwrap_or(0);
        if self.has_size() { by_size + Price(10_000_000).times(devices) } else { OF_UNKNOWN_SIZE }
    }
}
