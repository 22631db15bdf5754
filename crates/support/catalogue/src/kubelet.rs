//! Computes a node's allocatable resources from its capacity, by subtracting the kubelet's reservations and eviction
//! thresholds.

use crate::machine::{DISK, MIB};
use ostler_model::kube::quantity::{NANO, parse_nanos};

const MILLION: u64 = 1_000_000;

/// The kubelet settings that affect a node's allocatable resources. `None` means the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Kubelet {
    /// `kubeReserved`. Each amount that is set replaces the instance type's default.
    pub kube_reserved: Reserved,
    /// `systemReserved`, which is zero by default.
    pub system_reserved: Reserved,
    /// The hard eviction threshold `memory.available`.
    pub memory_available: Option<Threshold>,
    /// The hard eviction threshold `nodefs.available`.
    pub nodefs_available: Option<Threshold>,
    /// `podsPerCore`. Zero means no limit.
    pub pods_per_core: u32,
}

/// The amounts of `kubeReserved` or `systemReserved`. Memory and disk are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reserved {
    pub millicpus: Option<u64>,
    pub memory: Option<u64>,
    pub disk: Option<u64>,
}

/// An eviction threshold: how much of a resource must stay free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threshold {
    Bytes(u64),
    /// A fraction of the capacity. 100,000 is 10%.
    Millionths(u64),
}

impl Kubelet {
    /// The allocatable CPU in millicores. `default_reserved` applies if `kubeReserved` has no CPU amount.
    pub(crate) fn usable_millicpus(&self, capacity: u64, default_reserved: u64) -> u64 {
        capacity
            .saturating_sub(self.kube_reserved.millicpus.unwrap_or(default_reserved))
            .saturating_sub(self.system_reserved.millicpus.unwrap_or(0))
    }

    /// The allocatable memory in bytes. `default_reserved` applies if `kubeReserved` has no memory amount. The eviction
    /// threshold defaults to 100 MiB, as in the kubelet.
    pub(crate) fn usable_memory(&self, capacity: u64, default_reserved: u64) -> u64 {
        let threshold = self.memory_available.unwrap_or(Threshold::Bytes(100 * MIB));
        capacity
            .saturating_sub(self.kube_reserved.memory.unwrap_or(default_reserved))
            .saturating_sub(self.system_reserved.memory.unwrap_or(0))
            .saturating_sub(threshold.bytes(capacity))
    }

    /// The allocatable `ephemeral-storage` in bytes, rounded down to whole mebibytes. By default, 1 GiB is reserved,
    /// and the eviction threshold is 10%.
    pub fn usable_disk(&self, capacity: u64) -> u64 {
        let threshold = self.nodefs_available.unwrap_or(Threshold::Millionths(MILLION / 10));
        let usable = capacity
            .saturating_sub(self.kube_reserved.disk.unwrap_or(1 << 30))
            .saturating_sub(self.system_reserved.disk.unwrap_or(0))
            .saturating_sub(threshold.bytes(capacity));
        usable / MIB * MIB
    }
}

impl Reserved {
    /// Sets the reservation of a resource, in cores or bytes. Returns `false` if the resource cannot be reserved.
    pub fn set(&mut self, resource: &str, amount: f64) -> bool {
        match resource {
            "cpu" => self.millicpus = Some((amount * 1000.0).round() as u64),
            "memory" => self.memory = Some(amount.ceil() as u64),
            DISK => self.disk = Some(amount.ceil() as u64),
            _ => return false,
        }
        true
    }
}

impl Threshold {
    /// Parses a quantity such as `500Mi`, or a percentage such as `5%`.
    pub fn parse(text: &str) -> Option<Self> {
        let Some(percent) = text.strip_suffix('%') else {
            return u64::try_from(parse_nanos(text).ok()? / NANO).ok().map(Self::Bytes);
        };

        // Convert the percentage to millionths: `5%` becomes 50,000.
        match u64::try_from(parse_nanos(percent).ok()? / (NANO / 10_000)).ok()? {
            share @ ..MILLION => Some(Self::Millionths(share)),
            // The kubelet takes 100% to mean that there is no threshold.
            MILLION => Some(Self::Bytes(0)),
            _ => None,
        }
    }

    /// The threshold in bytes, for a resource with this capacity.
    fn bytes(self, capacity: u64) -> u64 {
        match self {
            Self::Bytes(amount) => amount,
            Self::Millionths(share) => {
                (u128::from(capacity) * u128::from(share)).div_ceil(MILLION.into()) as u64
            }
        }
    }
}
