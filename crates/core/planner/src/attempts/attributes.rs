//! What offerings of a pool can have in common. A fault that several of them show is put down to that.

use alloc::string::String;
use ostler_model::kube::{ARCH, CAPACITY_TYPE, INSTANCE_TYPE, ZONE, architecture};
use ostler_model::{Offering, Quantity, Scope};

/// What is not known is empty, and so the same for all offerings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) instance_type: String,
    pub(crate) zone: String,
    pub(crate) capacity_type: String,
    pub(crate) is_arm: bool,
    pub(crate) has_accelerators: bool,
    pub(crate) cpus: Quantity,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attribute {
    Accelerators,
    CapacityType,
    Architecture,
    /// The architecture and the capacity type together.
    Platform,
    /// `c` for `c6g.xlarge`.
    Category,
    /// `c6g` for `c6g.xlarge`.
    Family,
    InstanceType,
    Zone,
    /// More than half as many CPUs. Policies and quotas limit a size from above.
    Size,
}

impl Attribute {
    pub(crate) const ALL: [Self; 9] = [
        Self::Accelerators,
        Self::CapacityType,
        Self::Architecture,
        Self::Platform,
        Self::Category,
        Self::Family,
        Self::InstanceType,
        Self::Zone,
        Self::Size,
    ];
}

impl Attributes {
    pub(crate) fn of(offering: &Offering) -> Self {
        let label = |key: &str| offering.labels.get(key).map(|value| &**value);
        let instance_type = label(INSTANCE_TYPE).unwrap_or(&offering.instance_type);
        let is_accelerator =
            |name: &str| ["gpu", "GPU", "tpu", "TPU", "neuron"].iter().any(|kind| name.contains(kind));
        Self {
            instance_type: instance_type.into(),
            zone: label(ZONE).unwrap_or_default().into(),
            capacity_type: offering
                .capacity_type
                .as_deref()
                .or(label(CAPACITY_TYPE))
                .unwrap_or_default()
                .into(),
            is_arm: label(ARCH).or_else(|| architecture(instance_type)) == Some("arm64"),
            has_accelerators: offering
                .resources
                .iter()
                .any(|(name, amount)| !amount.is_zero() && is_accelerator(name)),
            cpus: offering.resources.cpus(),
        }
    }

    pub(crate) fn shares(&self, attribute: Attribute, other: &Self) -> bool {
        match attribute {
            Attribute::Accelerators => self.has_accelerators == other.has_accelerators,
            Attribute::CapacityType => self.capacity_type == other.capacity_type,
            Attribute::Architecture => self.is_arm == other.is_arm,
            Attribute::Platform => self.is_arm == other.is_arm && self.capacity_type == other.capacity_type,
            Attribute::Category => {
                Scope::category(&self.instance_type) == Scope::category(&other.instance_type)
            }
            Attribute::Family => self.family() == other.family(),
            Attribute::InstanceType => self.instance_type == other.instance_type,
            Attribute::Zone => self.zone == other.zone,
            Attribute::Size => self.cpus.times(2) > other.cpus || self.cpus == other.cpus,
        }
    }

    pub(crate) fn family(&self) -> &str {
        let name = &self.instance_type;
        name.split_once('.').or_else(|| name.split_once('-')).map_or(name, |(family, _)| family)
    }
}
