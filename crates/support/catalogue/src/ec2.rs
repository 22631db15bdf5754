//! The built-in specifications and prices of EC2 instance types, parsed from the files in `data/` on first use.
//! `tools/catalogue/derive.py` generates `data/ec2-types.txt`.

use crate::machine::{Label, MachineType};
use ostler_model::Price;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Describes the built-in prices to users. In other regions, the ratios between prices are nearly the same.
pub const PRICES_DESCRIPTION: &str = "on-demand prices of us-east-1 in July 2026";

static PRICES: LazyLock<BTreeMap<&str, Price>> = LazyLock::new(|| {
    let price = |line: &'static str| {
        let (name, price) = line.split_once(' ')?;
        Some((name, crate::prices::price_from_amount(price.parse().ok()?)))
    };
    include_str!("../data/ec2-prices.txt").lines().filter_map(price).collect()
});

static TYPES: LazyLock<BTreeMap<&str, Ec2Spec>> = LazyLock::new(|| {
    let lines = include_str!("../data/ec2-types.txt").lines().filter(|line| !line.starts_with('#'));
    let specs = lines.map(|line| Ec2Spec::parse(line).expect("the built-in table is valid"));
    specs.map(|spec| (spec.name, spec)).collect()
});

/// The specification of one EC2 instance type. A text field is `-` if EC2 gives no value for it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Ec2Spec {
    pub(crate) name: &'static str,
    pub(crate) cpus: u32,
    pub(crate) mebibytes: u64,
    /// The pod limit, from the IP addresses that the interfaces of the default network card can have.
    pub(crate) pods: u32,
    /// The pod limit if the interfaces of all network cards were used.
    pub(crate) addresses: u32,
    pub(crate) architecture: &'static str,
    hypervisor: &'static str,
    cpu_manufacturer: &'static str,
    megahertz: &'static str,
    ebs_megabits: &'static str,
    network_megabits: &'static str,
    pub(crate) nvme_gigabytes: &'static str,
    /// `true` or `false`: whether traffic between instances is encrypted in transit.
    encryption: &'static str,
    /// `true` or `false`: whether Nitro Enclaves are supported.
    enclaves: &'static str,
    pub(crate) has_spot: bool,
    /// The number of branch network interfaces, which pods with their own security groups use.
    pub(crate) branch_interfaces: u32,
    /// The maximum number of Elastic Fabric Adapters.
    pub(crate) efas: u32,
    pub(crate) neuron_cores: u32,
    pub(crate) devices: Option<Devices>,
}

/// The GPUs or other accelerators of an instance type.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Devices {
    /// `gpu` or `accelerator`, as in Karpenter's labels such as `instance-gpu-name`.
    pub(crate) kind: &'static str,
    manufacturer: &'static str,
    pub(crate) model: &'static str,
    pub(crate) count: u32,
    mebibytes: &'static str,
}

/// Looks up a built-in instance type by its name.
pub fn machine(name: &str) -> Option<MachineType> {
    spec(name).map(MachineType::from_ec2_spec)
}

pub(crate) fn spec(name: &str) -> Option<&'static Ec2Spec> {
    TYPES.get(name)
}

/// Looks up the built-in on-demand price of an instance type. A few retired types have a price but no specification.
pub fn price(name: &str) -> Option<Price> {
    PRICES.get(name).copied()
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    TYPES.keys().copied()
}

impl Ec2Spec {
    /// Parses one line of `data/ec2-types.txt`, whose columns are in the order of the fields.
    fn parse(line: &'static str) -> Option<Self> {
        let mut columns = line.split(' ');
        let mut next = || columns.next();
        let name = next()?;
        Some(Self {
            name,
            cpus: next()?.parse().ok()?,
            mebibytes: next()?.parse().ok()?,
            pods: next()?.parse().ok()?,
            addresses: next()?.parse().ok()?,
            architecture: next()?,
            hypervisor: next()?,
            cpu_manufacturer: next()?,
            megahertz: next()?,
            ebs_megabits: next()?,
            network_megabits: next()?,
            nvme_gigabytes: next()?,
            encryption: next()?,
            enclaves: next()?,
            has_spot: next()? == "true",
            branch_interfaces: next()?.parse().ok()?,
            efas: next()?.parse().ok()?,
            neuron_cores: next()?.parse().ok()?,
            devices: match next() {
                Some(kind) => Some(Devices {
                    kind,
                    manufacturer: next()?,
                    model: next()?,
                    count: next()?.parse().ok()?,
                    mebibytes: next()?,
                }),
                None => None,
            },
        })
    }

    /// The value of Karpenter's label `karpenter.k8s.aws/instance-<key>`.
    pub(crate) fn label(&self, key: &str) -> Label {
        let value = match key {
            // Karpenter gives metal machines this label with an empty value.
            "hypervisor" if self.hypervisor == "-" => "",
            "hypervisor" => self.hypervisor,
            "cpu-manufacturer" => self.cpu_manufacturer,
            "cpu-sustained-clock-speed-mhz" => self.megahertz,
            "ebs-bandwidth" => self.ebs_megabits,
            "network-bandwidth" => self.network_megabits,
            "local-nvme" => self.nvme_gigabytes,
            "encryption-in-transit-supported" => self.encryption,
            "nitro-enclaves-supported" => self.enclaves,
            _ => return self.device_label(key),
        };
        if value == "-" { Label::Absent } else { Label::Is(value.to_owned()) }
    }

    /// The value of a label about accelerators, for a key such as `gpu-count` or `accelerator-name`.
    fn device_label(&self, key: &str) -> Label {
        let Some((kind @ ("gpu" | "accelerator"), attribute)) = key.split_once('-') else {
            return Label::Unknown;
        };
        let devices = self.devices.as_ref().filter(|devices| devices.kind == kind);
        let value = match attribute {
            "name" => devices.map(|devices| devices.model.to_lowercase()),
            "manufacturer" => devices.map(|devices| devices.manufacturer.to_owned()),
            "count" => devices.map(|devices| devices.count.to_string()),
            "memory" if kind == "gpu" => devices.map(|devices| devices.mebibytes.to_owned()),
            _ => return Label::Unknown,
        };
        value.map_or(Label::Absent, Label::Is)
    }
}

impl Devices {
    /// The extended resource under which the Kubernetes device plugin offers these devices, if it is known.
    pub(crate) fn resource(&self) -> Option<&'static str> {
        match self.manufacturer {
            _ if self.count == 0 => None,
            "nvidia" => Some("nvidia.com/gpu"),
            "amd" => Some("amd.com/gpu"),
            "aws" | "annapurna" => Some("aws.amazon.com/neuron"),
            _ => None,
        }
    }
}

/// The value of the label `instance-<key>`, if it can be derived from the name of the instance type. For example,
/// `m7gd.large` has the category `m`, the generation `7`, the family `m7gd` and the size `large`.
pub(crate) fn label_in_name<'n>(name: &'n str, key: &str) -> Option<&'n str> {
    let (family, size) = name.split_once('.')?;
    let (category, rest) = family.split_at(family.find(|c: char| !c.is_ascii_alphabetic())?);

    // In a family such as `u-6tb1`, the first number is the memory, and the generation follows it.
    let rest = match rest.split_once("tb") {
        Some((_, generation)) if rest.starts_with('-') => generation,
        _ => rest,
    };
    match key {
        "family" => Some(family),
        "category" => Some(category),
        "generation" => rest.split(|c: char| !c.is_ascii_digit()).next(),
        "size" => Some(size),
        "capability-flex" => Some(if family.contains("-flex") { "true" } else { "false" }),
        _ => None,
    }
}
