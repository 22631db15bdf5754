//! The attributes by which the offerings (kinds of machine) of a pool are compared, such as zone and instance family.
//! If launches of several offerings fail, the failure is attributed to what they have in common.

use alloc::string::String;
use ostler_model::kube::{ARCH, CAPACITY_TYPE, INSTANCE_TYPE, ZONE, architecture};
use ostler_model::{FailureScope, Offering, Quantity};

/// The attribute values of one offering. An unknown value is an empty string, and so equal for all offerings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attributes {
    pub(crate) instance_type: String,
    pub(crate) zone: String,
    /// For example, `spot` or `on-demand`.
    pub(crate) capacity_type: String,
    pub(crate) is_arm: bool,
    pub(crate) has_accelerators: bool,
    pub(crate) cpus: Quantity,
}

/// A respect in which two offerings can be alike.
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
    /// Having more than half as many CPUs as the other offering. Account policies and quotas limit the size from above,
    /// so a refusal also applies to all larger types.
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
    pub(crate) fn from_offering(offering: &Offering) -> Self {
        let label = |key: &str| offering.labels.get(key).map(|value| &**value);
        let instance_type = label(INSTANCE_TYPE).unwrap_or(&offering.instance_type);
        let capacity_type = offering.capacity_type.as_deref().or(label(CAPACITY_TYPE)).unwrap_or_default();
        let architecture = label(ARCH).or_else(|| architecture(instance_type));
        let has_accelerators =
            offering.resources.iter().any(|(name, amount)| !amount.is_zero() && is_accelerator(name));
        Self {
            instance_type: instance_type.into(),
            zone: label(ZONE).unwrap_or_default().into(),
            capacity_type: capacity_type.into(),
            is_arm: architecture == Some("arm64"),
            has_accelerators,
            cpus: offering.resources.cpus(),
        }
    }

    /// Whether this offering is like `other` in the given respect. This is symmetric except for [`Attribute::Size`].
    pub(crate) fn shares(&self, attribute: Attribute, other: &Self) -> bool {
        match attribute {
            Attribute::Accelerators => self.has_accelerators == other.has_accelerators,
            Attribute::CapacityType => self.capacity_type == other.capacity_type,
            Attribute::Architecture => self.is_arm == other.is_arm,
            Attribute::Platform => self.is_arm == other.is_arm && self.capacity_type == other.capacity_type,
            Attribute::Category => {
                FailureScope::category(&self.instance_type) == FailureScope::category(&other.instance_type)
            }
            Attribute::Family => self.family() == other.family(),
            Attribute::InstanceType => self.instance_type == other.instance_type,
            Attribute::Zone => self.zone == other.zone,
            Attribute::Size => self.cpus.times(2) > other.cpus || self.cpus == other.cpus,
        }
    }

    /// The instance family: `c6g` for `c6g.xlarge`, and `n2d` for `n2d-standard-8`.
    pub(crate) fn family(&self) -> &str {
        let name = &self.instance_type;
        name.split_once('.').or_else(|| name.split_once('-')).map_or(name, |(family, _)| family)
    }
}

/// Whether a resource name, such as `nvidia.com/gpu`, is that of an accelerator.
fn is_accelerator(resource: &str) -> bool {
    ["gpu", "GPU", "tpu", "TPU", "neuron"].iter().any(|kind| resource.contains(kind))
}
