//! Measures how much work ran, because two bills can be compared only if they paid for the same work.

use ostler_model::Resources;
use serde::Serialize;
use std::iter::Sum;
use std::ops::{Add, AddAssign};

pub(crate) const GIB: f64 = (1 << 30) as f64;
/// Amounts that differ by at most this share count as the same work.
const TOLERANCE: f64 = 0.02;

/// Amounts of the resources that cost money, at one moment or multiplied by hours.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct Usage {
    pub cpu: f64,
    /// The memory, in GiB.
    pub memory: f64,
    pub accelerators: f64,
}

impl Usage {
    /// Reads the CPUs, memory and accelerators from resources with the names of Kubernetes or of Ray.
    pub fn from_resources(resources: &Resources) -> Self {
        let mut usage = Self::default();
        for (name, amount) in resources.iter() {
            match name.rsplit('/').next() {
                Some("cpu" | "CPU") => usage.cpu += amount.to_f64(),
                Some("memory") => usage.memory += amount.to_f64() / GIB,
                Some("gpu" | "GPU" | "tpu" | "TPU" | "neuron" | "neuron_cores") => {
                    usage.accelerators += amount.to_f64()
                }
                _ => {}
            }
        }
        usage
    }

    #[must_use]
    pub fn times(self, factor: f64) -> Self {
        Self {
            cpu: self.cpu * factor,
            memory: self.memory * factor,
            accelerators: self.accelerators * factor,
        }
    }

    /// An approximate hourly price in millionths, in the proportions of the large clouds. It makes sizes comparable
    /// where real prices are not known.
    pub fn weight(self) -> f64 {
        32_000.0 * self.cpu + 4_000.0 * self.memory + 1e6 * self.accelerators
    }

    /// The largest share of `whole` that this usage takes of any resource.
    pub fn share_of(self, whole: Self) -> f64 {
        self.ratios(whole).map(|(_, ratio)| ratio).fold(0.0, f64::max)
    }

    /// A message on how this usage differs from the `actual` one. `None` if they count as the same work.
    pub fn difference_from(self, actual: Self) -> Option<String> {
        let differences = self.ratios(actual).filter(|(_, ratio)| (ratio - 1.0).abs() > TOLERANCE);
        let (resource, ratio) = differences.min_by(|a, b| a.1.total_cmp(&b.1))?;
        let how_much = if ratio < 1.0 { "not all" } else { "more" };

        Some(format!("{how_much} work would have run ({:.0}% of the requested {resource})", 100.0 * ratio))
    }

    /// The ratio of this usage to `whole`, for each resource that `whole` has.
    fn ratios(self, whole: Self) -> impl Iterator<Item = (&'static str, f64)> {
        let all = [
            ("CPU", self.cpu, whole.cpu),
            ("memory", self.memory, whole.memory),
            ("accelerators", self.accelerators, whole.accelerators),
        ];
        all.into_iter().filter(|&(_, _, whole)| whole > 0.0).map(|(name, part, whole)| (name, part / whole))
    }
}

impl Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            cpu: self.cpu + other.cpu,
            memory: self.memory + other.memory,
            accelerators: self.accelerators + other.accelerators,
        }
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl Sum for Usage {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Add::add)
    }
}
