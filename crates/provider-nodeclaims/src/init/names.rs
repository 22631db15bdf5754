//! What the name of an instance type says about its labels and devices. Karpenter's metrics have neither.

use super::types::InstanceType;
use crate::claim::AZURE;
use ostler_model::kube::{ARCH, INSTANCE_TYPE, architecture};

/// The domains of AWS's labels: for Karpenter, and for EKS Auto Mode.
pub(super) const AWS: [&str; 2] = ["karpenter.k8s.aws", "eks.amazonaws.com"];
const XEN: [&str; 23] = [
    "c1", "c3", "c4", "d2", "f1", "g2", "g3", "g3s", "h1", "i2", "i3", "m1", "m2", "m3", "m4", "p2", "p3",
    "r3", "r4", "t1", "t2", "x1", "x1e",
];
/// Categories of AWS's types that have GPUs or other accelerators.
const ACCELERATED: [&str; 6] = ["g", "gr", "p", "inf", "trn", "dl"];

/// A family of AWS, the manufacturer and name of its devices, and the sizes that have more than one.
type Family = (&'static str, &'static str, &'static str, &'static [(&'static str, u32)]);
const UP_TO_EIGHT: &[(&str, u32)] = &[("12xlarge", 4), ("24xlarge", 4), ("48xlarge", 8)];
const DOUBLING: &[(&str, u32)] = &[("12xlarge", 2), ("24xlarge", 4), ("48xlarge", 8)];
const EIGHT: &[(&str, u32)] = &[("24xlarge", 8), ("48xlarge", 8)];
const SIXTEEN: &[(&str, u32)] = &[("32xlarge", 16), ("48xlarge", 16)];
const FAMILIES: [Family; 23] = [
    ("g4ad", "amd", "radeon-pro-v520", &[("8xlarge", 2), ("16xlarge", 4)]),
    ("g4dn", "nvidia", "t4", &[("12xlarge", 4), ("metal", 8)]),
    ("g5", "nvidia", "a10g", UP_TO_EIGHT),
    ("g5g", "nvidia", "t4g", &[("16xlarge", 2), ("metal", 2)]),
    ("g6", "nvidia", "l4", UP_TO_EIGHT),
    ("g6e", "nvidia", "l40s", UP_TO_EIGHT),
    ("g7", "nvidia", "rtx-pro-4500", DOUBLING),
    ("g7e", "nvidia", "rtx-pro-server-6000", DOUBLING),
    ("gr6", "nvidia", "l4", &[]),
    ("p3", "nvidia", "v100", &[("8xlarge", 4), ("16xlarge", 8)]),
    ("p3dn", "nvidia", "v100", EIGHT),
    ("p4d", "nvidia", "a100", EIGHT),
    ("p4de", "nvidia", "a100", EIGHT),
    ("p5", "nvidia", "h100", EIGHT),
    ("p5e", "nvidia", "h200", EIGHT),
    ("p5en", "nvidia", "h200", EIGHT),
    ("p6-b200", "nvidia", "b200", EIGHT),
    ("p6-b300", "nvidia", "b300", EIGHT),
    ("inf1", "aws", "inferentia", &[("6xlarge", 4), ("24xlarge", 16)]),
    ("inf2", "aws", "inferentia2", &[("24xlarge", 6), ("48xlarge", 12)]),
    ("trn1", "aws", "trainium", SIXTEEN),
    ("trn1n", "aws", "trainium", SIXTEEN),
    ("trn2", "aws", "trainium2", SIXTEEN),
];

/// What is known of one label of an instance type.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Label {
    Is(String),
    Absent,
    Unknown,
}

/// The GPUs or other accelerators of an instance type.
pub(super) struct Devices {
    pub(super) resource: &'static str,
    pub(super) count: u32,
    manufacturer: &'static str,
    name: &'static str,
}

/// Whether the value of a label depends on the instance type.
pub(super) fn describes_type(key: &str) -> bool {
    let (domain, name) = key.split_once('/').unwrap_or_default();
    let is_of_cloud = domain.starts_with("karpenter.") || AWS.contains(&domain);
    let is_of_type = name.starts_with("instance-") && name != "instance-tenancy" || name.starts_with("sku-");
    [ARCH, INSTANCE_TYPE].contains(&key) || is_of_cloud && is_of_type
}

/// `m7gd.large` is of category `m`, generation `7`, has the options `gd`, and the size `large`.
struct AwsName<'a> {
    family: &'a str,
    category: &'a str,
    generation: &'a str,
    options: &'a str,
    size: &'a str,
}

impl<'a> AwsName<'a> {
    fn of(name: &'a str) -> Option<Self> {
        let (family, size) = name.split_once('.')?;
        let (category, rest) = family.split_at(family.find(|c: char| !c.is_ascii_alphabetic())?);
        // In `u-6tb1`, the first number is the memory.
        let rest = rest.split_once("tb").filter(|_| rest.starts_with('-')).map_or(rest, |(_, rest)| rest);
        let (generation, options) =
            rest.split_at(rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len()));
        Some(Self { family, category, generation, options, size })
    }
}

impl InstanceType {
    /// The table comes before the name.
    pub(super) fn label(&self, key: &str) -> Label {
        let known = match key.split_once('/').unwrap_or_default() {
            _ if self.labels.contains_key(key) => self.labels.get(key).cloned(),
            _ if key == INSTANCE_TYPE => Some(self.name.clone()),
            _ if key == ARCH => {
                let otherwise = if self.name.contains("arm64") { "arm64" } else { "amd64" };
                Some(architecture(&self.name).unwrap_or(otherwise).to_owned())
            }
            (_, "instance-cpu" | "sku-cpu") => Some(self.cpu.to_string()),
            (_, "instance-memory" | "sku-memory") => {
                Some((self.memory / f64::from(1 << 20)).round().to_string())
            }
            (AZURE, name) => self.azure_label(name),
            (domain, name) if AWS.contains(&domain) => return self.aws_label(name).unwrap_or(Label::Unknown),
            _ => None,
        };
        known.map_or(Label::Unknown, Label::Is)
    }

    fn aws_label(&self, key: &str) -> Option<Label> {
        let (name, key) = (AwsName::of(&self.name)?, key.strip_prefix("instance-")?);
        let is_ordinary = matches!(name.category, "c" | "m" | "r" | "t");
        let value = match key {
            "family" => name.family,
            "category" => name.category,
            "generation" => name.generation,
            "size" => name.size,
            "capability-flex" => return Some(Label::Is(name.family.ends_with("-flex").to_string())),
            "hypervisor" if name.size.starts_with("metal") => "",
            "hypervisor" if XEN.contains(&name.family) => "xen",
            "hypervisor" => "nitro",
            "cpu-manufacturer" if architecture(&self.name) == Some("arm64") && name.category != "p" => "aws",
            "cpu-manufacturer" if is_ordinary && name.options.starts_with('a') => "amd",
            "cpu-manufacturer" if is_ordinary => "intel",
            "local-nvme" if is_ordinary && !name.options.contains('d') => return Some(Label::Absent),
            _ => {
                let (kind, what) =
                    key.split_once('-').filter(|(kind, _)| matches!(*kind, "gpu" | "accelerator"))?;
                if !ACCELERATED.contains(&name.category) {
                    return Some(Label::Absent);
                }
                let devices = self.devices()?;
                match what {
                    _ if (kind == "gpu") != devices.resource.ends_with("/gpu") => return Some(Label::Absent),
                    "count" => return Some(Label::Is(devices.count.to_string())),
                    "manufacturer" => devices.manufacturer,
                    "name" => devices.name,
                    _ => return None,
                }
            }
        };
        Some(Label::Is(value.to_owned()))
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

    pub(super) fn devices(&self) -> Option<Devices> {
        let aws = AwsName::of(&self.name)?;
        let &(_, manufacturer, name, sizes) = FAMILIES.iter().find(|(family, ..)| *family == aws.family)?;
        let resource = match manufacturer {
            "nvidia" => "nvidia.com/gpu",
            "amd" => "amd.com/gpu",
            _ => "aws.amazon.com/neuron",
        };
        let count = sizes.iter().find(|(size, _)| *size == aws.size).map_or(1, |(_, count)| *count);
        Some(Devices { resource, count, manufacturer, name })
    }

    /// Whether its name says that it has accelerators, but neither the name nor the table says how many.
    pub(super) fn has_unknown_devices(&self) -> bool {
        let is_accelerated = AwsName::of(&self.name).is_some_and(|name| ACCELERATED.contains(&name.category))
            || self.name.starts_with("Standard_N");
        is_accelerated && self.devices().is_none() && !self.resources.keys().any(|name| name.contains('/'))
    }
}
