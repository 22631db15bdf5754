//! Scores how well a machine suits the requests that it would receive. Greedy placement fills the machine with the
//! best score first.
//!
//! The criteria are those that Ray documents, plus one for custom resources. Fractions are fixed-point integers, so
//! that no result depends on floating-point rounding.

use super::context::MachineSpec;
use super::resource_index::resource_bit;
use super::usage::Usage;

/// The bits after the point of a fraction. Units of 2⁻⁴⁰ distinguish any amounts that people configure.
const FRACTION_BITS: u32 = 40;

/// The fixed-point value of 1.
const FIXED_POINT_ONE: i128 = 1 << FRACTION_BITS;

/// What [`fraction`] returns in place of a division by zero. It ranks above any realistic fraction.
const HUGE_FRACTION: i128 = FIXED_POINT_ONE << 40;

/// The cap on a numerator, so that it still fits into an `i128` after the shift to fixed point.
const NUMERATOR_MAX: i128 = 1 << 80;

/// `part / whole` in units of 2⁻⁴⁰. The result is above one if `part` is larger, and huge if `whole` is not positive.
pub(super) fn fraction(part: i128, whole: i128) -> i128 {
    if whole <= 0 {
        return HUGE_FRACTION;
    }

    // Scale `whole` down to 63 bits, so that nothing overflows. Beyond 2⁶³ (9·10¹⁴ bytes), the low bits do not matter.
    let excess_bits = (i128::BITS - whole.leading_zeros()).saturating_sub(63);
    let part = (part.max(0) >> excess_bits).min(NUMERATOR_MAX);
    let whole = (whole >> excess_bits).max(1);

    // Both arms give the same result. The first is a fast path for operands of 64 bits.
    match (u64::try_from(part), u64::try_from(whole)) {
        (Ok(part), Ok(whole)) => ((u128::from(part) << FRACTION_BITS) / u128::from(whole)) as i128,
        _ => (part << FRACTION_BITS) / whole,
    }
}

/// The score of a filled machine. The fields are compared in order, and greater is better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Score {
    /// Higher if the machine matches an earlier label selector of its requests.
    label_preference: i32,
    /// Whether the machine wastes no accelerators. See [`FilledMachine::gpu_ok`].
    gpu_ok: bool,
    /// Whether the machine wastes no custom resources. See [`FilledMachine::custom_resources_ok`].
    custom_resources_ok: bool,
    /// How many of the machine's resource types are requested.
    requested_resource_types: u32,
    utilization: Utilization,
    /// Higher if launches of this kind of machine (its offering) have not timed out recently, or its pool has a higher
    /// priority.
    offering_rank: u32,
}

/// The used fractions of a machine's resources, in units of 2⁻⁴⁰.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Utilization {
    /// The utilization of the least used resource.
    min: i128,
    mean: i128,
}

/// A machine as it would be after receiving all the requests that fit on it.
pub(super) struct FilledMachine<'a> {
    pub(super) spec: &'a MachineSpec,
    /// The amounts that would stay free, by resource index.
    pub(super) free: &'a [i128],
    /// A summary of the requests on the machine.
    pub(super) usage: Usage,
    /// False if work that needs no GPU would occupy a machine with accelerators, while `conserve_gpu` is on.
    pub(super) gpu_ok: bool,
    /// False if the machine would be launched with a custom resource that nothing on it requests.
    pub(super) custom_resources_ok: bool,
}

impl FilledMachine<'_> {
    pub(super) fn score(&self) -> Score {
        Score {
            label_preference: self.usage.label_preference,
            gpu_ok: self.gpu_ok,
            custom_resources_ok: self.custom_resources_ok,
            requested_resource_types: (self.usage.resource_mask & self.spec.resource_mask).count_ones(),
            utilization: self.utilization(),
            offering_rank: self.spec.offering_rank,
        }
    }

    /// The utilization of the resources that the offering declares. What a node reports beyond those (its address, the
    /// object store, the resources of placement groups) is the same for all nodes, or says nothing about waste.
    fn utilization(&self) -> Utilization {
        let mut min = i128::MAX;
        let mut sum = 0;
        let mut count = 0;
        for (resource, (&total, &free)) in self.spec.total.iter().zip(self.free).enumerate() {
            if total > 0 && self.spec.declared_mask & resource_bit(resource) != 0 {
                let used = fraction(total - free, total);
                min = min.min(used);
                sum += used;
                count += 1;
            }
        }
        if count == 0 { Utilization { min: 0, mean: 0 } } else { Utilization { min, mean: sum / count } }
    }
}
