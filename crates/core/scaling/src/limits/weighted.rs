//! The configured `limits` on total resources and prices. They are called *weighted limits*, because the machines of
//! each offering (a kind of machine that a pool can launch) count toward them with a weight of their own.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use ostler_model::{LimitKind, OfferingIx};

/// A limit on a sum, such as CPUs or the hourly price, to which each offering's machines add a different amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WeightedLimit {
    /// The entry of the configured `limits` that this stands for.
    pub limit: LimitKind,
    /// The amount that the counted machines leave. It is negative if they exceed the limit.
    pub remaining: i128,
    /// The offering with which `per_machine` begins. A pool's limit thus takes no memory for the other pools.
    pub first_offering: OfferingIx,
    /// The amount that one machine uses, for each offering from `first_offering` on. All other offerings use none.
    pub per_machine: Arc<[i128]>,
}

impl WeightedLimit {
    /// How many more machines of the offering this limit allows. It is `u64::MAX` if they use none of it.
    #[inline]
    pub fn machines_allowed(&self, offering: OfferingIx) -> u64 {
        match self.weight(offering) {
            0 => u64::MAX,
            weight => u64::try_from(self.remaining.max(0) / weight).unwrap_or(u64::MAX),
        }
    }

    /// The fraction of the remaining amount that one machine of the offering uses, in millionths.
    pub(crate) fn fraction_used(&self, offering: OfferingIx) -> i128 {
        self.weight(offering).saturating_mul(1_000_000) / self.remaining.max(1)
    }

    /// Counts machines of the offering toward this limit. A negative number releases them.
    pub(crate) fn reserve(&mut self, offering: OfferingIx, machines: i128) {
        let weight = self.weight(offering);
        if weight != 0 {
            self.remaining = self.remaining.saturating_sub(weight.saturating_mul(machines));
        }
    }

    /// The amount that one machine of the offering uses.
    #[inline]
    pub(super) fn weight(&self, offering: OfferingIx) -> i128 {
        let position = offering.0.checked_sub(self.first_offering.0);
        position.and_then(|position| self.per_machine.get(position)).copied().unwrap_or(0)
    }

    /// The indexes of the offerings that may have a weight.
    fn offerings(&self) -> Range<usize> {
        self.first_offering.0..self.first_offering.0 + self.per_machine.len()
    }
}

/// A list of weighted limits, in which those of one offering are found quickly. Each of 200 pools may have limits of
/// its own, and a decision asks about every offering many times.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct WeightedLimits {
    limits: Vec<WeightedLimit>,
    /// Sorted by their first offerings. Each segment ends where the next one begins.
    segments: Arc<[Segment]>,
}

/// Consecutive offerings to which the same limits apply.
#[derive(Debug, PartialEq, Eq)]
struct Segment {
    first_offering: usize,
    /// The indexes of the limits, in ascending order.
    limits: Vec<usize>,
}

impl WeightedLimits {
    pub(super) fn new(limits: Vec<WeightedLimit>) -> Self {
        let boundaries: BTreeSet<usize> =
            limits.iter().map(WeightedLimit::offerings).flat_map(|range| [range.start, range.end]).collect();
        let mut segments = Vec::with_capacity(boundaries.len());
        for first_offering in boundaries {
            let applying =
                (0..limits.len()).filter(|&index| limits[index].offerings().contains(&first_offering));
            segments.push(Segment { first_offering, limits: applying.collect() });
        }
        Self { limits, segments: segments.into() }
    }

    pub(super) fn all(&self) -> &[WeightedLimit] {
        &self.limits
    }

    /// The limits toward which the offering may count, in their original order. It has no weight in any other.
    pub(super) fn for_offering(&self, offering: OfferingIx) -> impl Iterator<Item = &WeightedLimit> {
        limit_indexes(&self.segments, offering).iter().map(|&index| &self.limits[index])
    }

    /// Counts machines of the offering toward its limits. A negative number releases them.
    pub(super) fn reserve(&mut self, offering: OfferingIx, machines: i128) {
        for &index in limit_indexes(&self.segments, offering) {
            self.limits[index].reserve(offering, machines);
        }
    }
}

fn limit_indexes(segments: &[Segment], offering: OfferingIx) -> &[usize] {
    let begun = segments.partition_point(|segment| segment.first_offering <= offering.0);
    segments[..begun].last().map_or(&[], |segment| &segment.limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offering_has_exactly_the_limits_that_cover_it() {
        let limit = |offerings: Range<usize>| WeightedLimit {
            limit: LimitKind::PerHour,
            remaining: 10,
            first_offering: OfferingIx(offerings.start),
            per_machine: offerings.map(|_| 1).collect(),
        };
        let limits = WeightedLimits::new([2..4, 1..7, 2..4, 3..3, 3..5, 9..10].map(limit).into());

        for offering in OfferingIx::all(12) {
            let covering = limits.all().iter().filter(|limit| limit.weight(offering) > 0);
            assert!(limits.for_offering(offering).eq(covering), "{offering:?}");
        }
    }
}
