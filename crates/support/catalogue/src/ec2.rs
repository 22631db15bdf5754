//! The built-in facts of EC2's instance types. `tools/catalogue/derive.py` writes `data/ec2-types.txt`.

use crate::machine::{Label, MachineType};
use ostler_model::Price;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Which prices are built in. Other regions have nearly the same proportions.
pub const PRICES_OF: &str = "on-demand prices of us-east-1 in July 2026";

static PRICES: LazyLock<BTreeMap<&str, Price>> = LazyLock::new(|| {
    let price = |line: &'static str| {
        let (name, price) = line.split_once(' ')?;
        Some((name, crate::prices::price_of(price.parse().ok()?)))
    };
    include_str!("../data/ec2-prices.txt").lines().filter_map(price).collect()
});

static TYPES: LazyLock<BTreeMap<&str, Facts>> = LazyLock::new(|| {
    let lines = include_str!("../data/ec2-types.txt").lines().filter(|line| !line.starts_with('#'));
    let facts = lines.map(|line| Facts::read(line).expect("the built-in table is valid"));
    facts.map(|facts| (facts.name, facts)).collect()
});

/// What EC2 says about one type. A fact that it lacks is `-`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Facts {
    pub(crate) name: &'static str,
    pub(crate) cpus: u32,
    pub(crate) mebibytes: u64,
    /// As many as the interfaces of its default network card have addresses for.
    pub(crate) pods: u32,
    /// The same over all cards.
    pub(crate) addresses: u32,
    pub(crate) architecture: &'static str,
    hypervisor: &'static str,
    cpu_manufacturer: &'static str,
    megahertz: &'static str,
    ebs_megabits: &'static str,
    network_megabits: &'static str,
    pub(crate) nvme_gigabytes: &'static str,
    encryption: &'static str,
    enclaves: &'static str,
    pub(crate) has_spot: bool,
    pub(crate) branch_interfaces: u32,
    pub(crate) efas: u32,
    pub(crate) neuron_cores: u32,
    pub(crate) devices: Option<Devices>,
}

/// The GPUs or other accelerators of a type.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Devices {
    /// `gpu` or `accelerator`, as in the names of labels.
    pub(crate) kind: &'static str,
    manufacturer: &'static str,
    pub(crate) model: &'static str,
    pub(crate) count: u32,
    mebibytes: &'static str,
}

/// The built-in type of this name.
pub fn machine(name: &str) -> Option<MachineType> {
    facts(name).map(MachineType::built_in)
}

pub(crate) fn facts(name: &str) -> Option<&'static Facts> {
    TYPES.get(name)
}

/// A few retired types have a price and no facts.
pub fn price(name: &str) -> Option<Price> {
    PRICES.get(name).copied()
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    TYPES.keys().copied()
}

impl Facts {
    fn read(line: &'static str) -> Option<Self> {
        let mut words = line.split(' ');
        let mut next = || words.next();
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

    /// `key` is what follows `instance-` in the name of the label.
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

    fn device_label(&self, key: &str) -> Label {
        let Some((kind @ ("gpu" | "accelerator"), what)) = key.split_once('-') else { return Label::Unknown };
        let devices = self.devices.as_ref().filter(|devices| devices.kind == kind);
        let value = match what {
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
    /// What their device plug-in calls them.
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

/// The label that follows from a name: `m7gd.large` is of category `m`, generation `7`, family `m7gd` and size `large`.
pub(crate) fn label_in_name<'n>(name: &'n str, key: &str) -> Option<&'n str> {
    let (family, size) = name.split_once('.')?;
    let (category, rest) = family.split_at(family.find(|c: char| !c.is_ascii_alphabetic())?);
    // In `u-6tb1`, the first number is the memory.
    let rest = rest.split_once("tb").filter(|_| rest.starts_with('-')).map_or(rest, |(_, rest)| rest);
    match key {
        "family" => Some(family),
        "category" => Some(category),
        "generation" => rest.split(|c: char| !c.is_ascii_digit()).next(),
        "size" => Some(size),
        "capability-flex" => Some(if family.contains("-flex") { "true" } else { "false" }),
        _ => None,
    }
}
