//! Chooses the slots that `headroom: auto` keeps free: those that would have been used in enough recent periods. A slot
//! is free room for one request of a given shape.
//!
//! The shapes are examined largest first. Only one period happens at a time, so a slot serves every shape that fits
//! into it, and the requests that it serves are then subtracted from each period. Rare shapes would get no slot on
//! their own, so shapes of a similar size count together, and the largest of them determines the slot's size.
//!
//! A *shape* is what one task or pod requests. A *period* is one boot time in which demand grew (see
//! [`GrowthHistory`]), and periods that begin close together form a *burst*. The setting `used_every` says how often a
//! slot must be used to be worth keeping.

use super::{GrowthHistory, Request, count_covering, count_fitting, paired_amounts};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{AutoHeadroom, Millis, Offering, Price, Resources, Timestamp};

/// A slot is kept if it would have been used in this many bursts, within this many times `used_every`.
const REQUIRED_USES: usize = 3;
/// Periods that begin within this time belong to one burst. A quarter of `used_every` applies if that is shorter.
const BURST_DURATION: Millis = Millis::secs(450);
/// No slot is kept once demand has not grown for this many times `used_every`.
const QUIET_INTERVALS_MAX: u64 = 2;
/// A request justifies a slot only if it fills at least this percentage of it. Smaller ones use the slot if it exists.
const SIMILAR_SIZE_PERCENT: u128 = 35;
/// The cheapest machine for the request must also cost at least this percentage of the cheapest one for the slot.
const SIMILAR_PRICE_PERCENT: u64 = 45;
/// The fixed-point value of [`fill_ratio`] that means 100 %.
const FULL: u128 = 1 << 32;

impl<R> GrowthHistory<R> {
    /// Drops the history that is too old, and returns the shapes of the slots to keep with their counts, largest first.
    /// Returns none if demand has not grown for [`QUIET_INTERVALS_MAX`] times `used_every`.
    pub(crate) fn slots_to_keep(
        &mut self,
        auto: AutoHeadroom,
        offerings: &[Offering],
        now: Timestamp,
    ) -> Vec<(R, u64)>
    where
        R: Request,
    {
        // Keep one burst more than the horizon: `is_recurring` measures from the start of a burst, but the next use may
        // be timed from its end.
        self.drop_periods_before(now - horizon(auto) - self.burst_duration(auto));
        let last_growth = self.periods.iter().rfind(|period| !period.arrived.is_empty());
        let quiet_max_ms = auto.used_every.0.saturating_mul(QUIET_INTERVALS_MAX);
        if last_growth.is_none_or(|period| now.since(period.since).0 > quiet_max_ms) {
            return Vec::new();
        }

        // The requests that no chosen slot serves yet, by period and then by shape.
        let mut unserved = self.arrivals_by_period();
        let order = largest_first(&self.shapes);
        let prices: Vec<Price> =
            self.shapes.iter().map(|shape| cheapest_price(shape.resources(), offerings)).collect();

        let mut slots = Vec::new();
        for &slot in &order {
            // Never keep more slots of a shape than any one period had requests of exactly that shape.
            let max_arrivals = unserved.iter().map(|arrivals| arrivals[slot]).max().unwrap_or(0);
            if max_arrivals == 0 {
                continue;
            }

            let fitting = shapes_fitting_slot(&self.shapes, &prices, slot, &order);
            let is_mixed_stream = self.has_recurring_similar_shapes(slot, auto);
            let count =
                self.recurring_slot_count(&unserved, &fitting, is_mixed_stream, auto).min(max_arrivals);
            if count > 0 {
                for arrivals in &mut unserved {
                    subtract_served(arrivals, &fitting, count);
                }
                slots.push((self.shapes[slot].clone(), count));
            }
        }

        // If demand keeps turning back at the same peak, slots above that peak would never be used.
        let peak = self.peak(self.burst_duration(auto));
        if self.is_recurring(&peak.reached_at, auto) {
            for (shape, count) in &mut slots {
                *count = count_covering(shape.resources(), &peak.remaining_growth).min(*count);
            }
            slots.retain(|&(_, count)| count > 0);
        }
        slots
    }

    /// Whether requests of other shapes that are not much smaller than the slot keep arriving. The demand is then a
    /// stream of various requests, and not one periodic job.
    fn has_recurring_similar_shapes(&self, slot: usize, auto: AutoHeadroom) -> bool
    where
        R: Request,
    {
        let slot_size = self.shapes[slot].resources();
        let is_similar =
            |shape: usize| shape != slot && has_similar_size(self.shapes[shape].resources(), slot_size);

        let arrival_times: Vec<Timestamp> = self
            .periods
            .iter()
            .filter(|period| period.arrived.iter().any(|&(shape, _)| is_similar(shape)))
            .map(|period| period.since)
            .collect();
        self.is_recurring(&arrival_times, auto)
    }

    /// The highest number of slots whose use recurs. For example, separate bursts that needed 2, 90, 3, 1 and 40 slots
    /// give 3. In a mixed stream, any [`REQUIRED_USES`] periods count as recurring, however close together they are.
    fn recurring_slot_count(
        &self,
        unserved: &[Vec<u64>],
        fitting: &[FittingShape],
        is_mixed_stream: bool,
        auto: AutoHeadroom,
    ) -> u64 {
        let needed_by_period: Vec<u64> =
            unserved.iter().map(|arrivals| slots_needed(arrivals, fitting)).collect();
        let is_count_recurring = |count: &u64| {
            let uses = self.periods.iter().zip(&needed_by_period).filter(|(_, needed)| *needed >= count);
            let use_times: Vec<Timestamp> = uses.map(|(period, _)| period.since).collect();
            if is_mixed_stream {
                use_times.len() >= REQUIRED_USES
            } else {
                self.is_recurring(&use_times, auto)
            }
        };

        // A higher count has fewer uses, so a binary search finds the highest that recurs.
        let mut counts = needed_by_period.clone();
        counts.sort_unstable();
        counts[..counts.partition_point(is_count_recurring)].last().copied().unwrap_or(0)
    }

    /// Whether the sorted `use_times` contain [`REQUIRED_USES`] bursts that are close enough together. The next use is
    /// expected after the longest pause between them. The first burst must still be within the [`horizon`] then, or the
    /// slot would be released just before that use.
    ///
    /// For example, `used_every: 1h` gives a horizon of 183 minutes. Bursts at minutes 0, 60 and 120 recur, because the
    /// next is expected at 180. Bursts at 0, 20 and 120 do not, because the next is expected at 220.
    fn is_recurring(&self, use_times: &[Timestamp], auto: AutoHeadroom) -> bool {
        let burst_duration = self.burst_duration(auto);
        // The start of the following burst: the first use after the burst that begins at `start` is over.
        let next_burst = |&start: &Timestamp| {
            use_times.get(use_times.partition_point(|&at| at <= start + burst_duration)).copied()
        };

        use_times.iter().any(|&first| {
            let starts: Vec<Timestamp> =
                core::iter::successors(Some(first), next_burst).take(REQUIRED_USES).collect();
            let Some(&last) = starts.get(REQUIRED_USES - 1) else { return false };
            let longest_pause =
                starts.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap_or_default();
            let expected_next_use = last + longest_pause;
            expected_next_use.since(first) <= horizon(auto)
        })
    }

    /// How long one burst lasts. The result is zero if the history is nearly full because demand grows all the time, so
    /// that every period counts as a burst of its own.
    fn burst_duration(&self, auto: AutoHeadroom) -> Millis {
        if self.is_near_capacity() { Millis(0) } else { BURST_DURATION.min(Millis(auto.used_every.0 / 4)) }
    }

    /// The number of requests that arrived, indexed by period and then by shape.
    fn arrivals_by_period(&self) -> Vec<Vec<u64>> {
        let mut table = alloc::vec![alloc::vec![0; self.shapes.len()]; self.periods.len()];
        for (row, period) in table.iter_mut().zip(&self.periods) {
            for &(shape, count) in &period.arrived {
                row[shape] = count;
            }
        }
        table
    }
}

/// For how long a burst counts: [`REQUIRED_USES`] times `used_every`, plus a margin of 5 % of `used_every`. A job that
/// runs exactly that often is not observed at exactly the same moment each time.
const fn horizon(auto: AutoHeadroom) -> Millis {
    Millis(auto.used_every.0.saturating_mul(REQUIRED_USES as u64).saturating_add(auto.used_every.0 / 20))
}

/// The price of the cheapest machine that can hold the shape. Zero if there is none.
fn cheapest_price(shape: &Resources, offerings: &[Offering]) -> Price {
    let large_enough =
        offerings.iter().filter(|offering| offering.max > 0 && count_fitting(shape, &offering.resources) > 0);
    large_enough.map(|offering| offering.price).min().unwrap_or_default()
}

/// A shape whose requests can use a given slot.
struct FittingShape {
    /// An index into [`GrowthHistory::shapes`].
    shape: usize,
    /// How many requests of the shape fit into one slot.
    per_slot: u64,
    /// Whether the shape is close enough to the slot, in size and in price, to justify keeping it.
    is_similar: bool,
}

/// The `candidates` that can use a slot of the shape `slot`, in their given order. Both are indexes into `shapes`.
fn shapes_fitting_slot<R: Request>(
    shapes: &[R],
    prices: &[Price],
    slot: usize,
    candidates: &[usize],
) -> Vec<FittingShape> {
    let slot_size = shapes[slot].resources();

    let mut fitting = Vec::new();
    for &shape in candidates {
        let size = shapes[shape].resources();
        let per_slot = count_fitting(size, slot_size);
        if per_slot > 0 && shapes[slot].shares_nodes_with(&shapes[shape]) {
            let is_similar = has_similar_size(size, slot_size)
                && prices[shape].times(100) >= prices[slot].times(SIMILAR_PRICE_PERCENT);
            fitting.push(FittingShape { shape, per_slot, is_similar });
        }
    }
    fitting
}

fn has_similar_size(request: &Resources, slot: &Resources) -> bool {
    fill_ratio(request, slot) * 100 >= SIMILAR_SIZE_PERCENT * FULL
}

/// How many slots one period's requests of similar shapes would take. `arrivals` is indexed by shape.
fn slots_needed(arrivals: &[u64], fitting: &[FittingShape]) -> u64 {
    let similar = fitting.iter().filter(|candidate| candidate.is_similar);
    similar
        .map(|candidate| arrivals[candidate.shape].div_ceil(candidate.per_slot))
        .fold(0, u64::saturating_add)
}

/// Subtracts from one period's `arrivals` the requests that `slot_count` slots can hold, largest shape first.
fn subtract_served(arrivals: &mut [u64], fitting: &[FittingShape], mut slot_count: u64) {
    for &FittingShape { shape, per_slot, .. } in fitting {
        let used = slot_count.min(arrivals[shape].div_ceil(per_slot));
        arrivals[shape] = arrivals[shape].saturating_sub(used.saturating_mul(per_slot));
        slot_count -= used;
    }
}

/// The indexes of the shapes, ordered so that each shape comes before those that fit into it.
fn largest_first<R: Request>(shapes: &[R]) -> Vec<usize> {
    let mut total = Resources::default();
    for shape in shapes {
        total.add(shape.resources());
    }

    let mut order: Vec<usize> = (0..shapes.len()).collect();
    order.sort_by_cached_key(|&index| {
        (Reverse(fill_ratio(shapes[index].resources(), &total)), &shapes[index])
    });
    order
}

/// The fraction of `capacity` that `request` takes, averaged over the resources of `capacity`, from 0 to [`FULL`].
fn fill_ratio(request: &Resources, capacity: &Resources) -> u128 {
    let mut sum = 0;
    let mut resource_count: u128 = 0;
    for (available, requested) in paired_amounts(capacity, request) {
        sum += requested.min(available).saturating_mul(FULL) / available;
        resource_count += 1;
    }
    sum / resource_count.max(1)
}
