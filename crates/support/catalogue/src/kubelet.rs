//! What the kubelet keeps from pods.

use crate::machine::{DISK, MIB};
use ostler_model::kube::quantity::{NANO, nanos};

const MILLION: u64 = 1_000_000;

/// The settings of a kubelet that change what its node offers. `None` stands for the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Kubelet {
    /// Each amount replaces the default of the instance type.
    pub kube_reserved: Reserved,
    pub system_reserved: Reserved,
    /// The hard eviction threshold `memory.available`.
    pub memory_available: Option<Threshold>,
    /// The hard eviction threshold `nodefs.available`.
    pub nodefs_available: Option<Threshold>,
    /// Zero means no limit.
    pub pods_per_core: u32,
}

/// One of the kubelet's reservations. Memory and disk are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Reserved {
    pub millicpus: Option<u64>,
    pub memory: Option<u64>,
    pub disk: Option<u64>,
}

/// How much of a resource must stay free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Threshold {
    Bytes(u64),
    Millionths(u64),
}

impl Kubelet {
    /// `usual` is what the instance type reserves by default.
    pub(crate) fn usable_millicpus(&self, capacity: u64, usual: u64) -> u64 {
        capacity
            .saturating_sub(self.kube_reserved.millicpus.unwrap_or(usual))
            .saturating_sub(self.system_reserved.millicpus.unwrap_or(0))
    }

    /// `usual` is what the instance type reserves by default.
    pub(crate) fn usable_memory(&self, capacity: u64, usual: u64) -> u64 {
        let threshold = self.memory_available.unwrap_or(Threshold::Bytes(100 * MIB));
        capacity
            .saturating_sub(self.kube_reserved.memory.unwrap_or(usual))
            .saturating_sub(self.system_reserved.memory.unwrap_or(0))
            .saturating_sub(threshold.of(capacity))
    }

    /// The bytes that pods may use of a disk, rounded down to mebibytes.
    pub fn usable_disk(&self, capacity: u64) -> u64 {
        let threshold = self.nodefs_available.unwrap_or(Threshold::Millionths(MILLION / 10));
        let usable = capacity
            .saturating_sub(self.kube_reserved.disk.unwrap_or(1 << 30))
            .saturating_sub(self.system_reserved.disk.unwrap_or(0))
            .saturating_sub(threshold.of(capacity));
        usable / MIB * MIB
    }
}

impl Reserved {
    /// Reserves so many cores or bytes. Returns `false` for a resource that cannot be reserved.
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
    /// Reads a quantity such as `500Mi`, or a percentage.
    pub fn read(text: &str) -> Option<Self> {
        let Some(percent) = text.strip_suffix('%') else {
            return u64::try_from(nanos(text).ok()? / NANO).ok().map(Self::Bytes);
        };

        match u64::try_from(nanos(percent).ok()? / (NANO / 10_000)).ok()? {
            share @ ..MILLION => Some(Self::Millionths(share)),
            // The kubelet takes 100% to mean that there is no threshold.
            MILLION => Some(Self::Bytes(0)),
            _ => None,
        }
    }

    fn of(self, capacity: u64) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Millionths(share) => {
                (u128::from(capacity) * u128::from(share)).div_ceil(MILLION.into()) as u64
            }
        }
    }
}
