//! Records how demand has grown recently, so that `headroom: auto` can keep spare capacity for the same growth again.
//!
//! Demand is the sum of the running and the pending requests. The history consists of periods of one boot time each,
//! because headroom only has to bridge the time until a new node is ready. Only net growth within a period counts: a
//! request that follows a finished one takes over its room. A *shape* is what one task or pod requests, and a *burst*
//! is a run of periods that begin close together.

use super::{Request, count_covering, excess, multiply};
use alloc::vec::Vec;
use ostler_model::{Millis, Resources, Timestamp};
use serde::{Deserialize, Serialize};

/// A rise in demand counts once it has lasted this long. Ray briefly reports a starting task as both pending and
/// running.
const DEBOUNCE: Millis = Millis::secs(2);
/// The boot time that is assumed until a boot has been observed.
pub(crate) const DEFAULT_BOOT_TIME: Millis = Millis::secs(60);
/// The most periods that are stored. The oldest are dropped first.
const PERIODS_MAX: usize = 240;
/// The most distinct shapes that are stored. The oldest periods are dropped until no more are in use.
const SHAPES_MAX: usize = 64;
/// Further shapes in one period are ignored, so that a single period cannot displace all others.
const SHAPES_PER_PERIOD_MAX: usize = 16;

/// The recent growth of demand, in requests of the type `R`. The history is empty without `headroom: auto`.
///
/// The serialized names are part of the store's format, and must not change.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct GrowthHistory<R> {
    /// The last known boot time. It is stored here because it stays valid for longer than instance records are kept.
    #[serde(rename = "boot")]
    boot_time: Option<Millis>,
    /// When demand was last observed to change, and its value then. `None` before the first observation.
    #[serde(rename = "sample")]
    last_sample: Option<(Timestamp, Resources)>,
    /// The demand without rises that have not lasted for [`DEBOUNCE`] yet.
    #[serde(rename = "level")]
    stable_demand: Resources,
    /// The stable demand at the start of the last period.
    #[serde(rename = "base")]
    period_baseline: Resources,
    /// The distinct shapes that the periods refer to by index.
    #[serde(rename = "shapes")]
    pub(super) shapes: Vec<R>,
    /// Oldest first.
    #[serde(rename = "periods")]
    pub(super) periods: Vec<Period>,
}

/// A span of one boot time that begins with a change in demand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Period {
    #[serde(rename = "since")]
    pub(super) since: Timestamp,
    /// The requests by which demand grew: an index into [`GrowthHistory::shapes`], and a count.
    #[serde(rename = "arrived")]
    pub(super) arrived: Vec<(usize, u64)>,
    /// The highest demand during the period, for each resource.
    #[serde(default)]
    #[serde(rename = "top")]
    max_demand: Resources,
}

/// A rise in demand, which the workload is asked to break down into requests.
pub(crate) struct Rise<'a, R> {
    pub(crate) amounts: Resources,
    /// When the rise was first observed.
    pub(crate) at: Timestamp,
    /// The shapes that are already in the history.
    pub(crate) known_shapes: &'a [R],
}

/// The highest demand in the history.
pub(super) struct Peak {
    /// By how much the current demand would have to grow to reach the peak.
    pub(super) remaining_growth: Resources,
    /// The start of each period in which demand grew to about the peak.
    pub(super) reached_at: Vec<Timestamp>,
}

impl<R> GrowthHistory<R> {
    pub(crate) const fn is_empty(&self) -> bool {
        self.last_sample.is_none()
    }

    /// Whether the history has more than half of [`PERIODS_MAX`], or one more period could exceed [`SHAPES_MAX`].
    /// Demand then grows all the time, and periods may be dropped for these limits before they are too old.
    pub(super) const fn is_near_capacity(&self) -> bool {
        self.periods.len() > PERIODS_MAX / 2 || self.shapes.len() + SHAPES_PER_PERIOD_MAX > SHAPES_MAX
    }

    pub(crate) fn shapes(&self) -> &[R] {
        &self.shapes
    }

    /// All timestamps in the history, for adjusting them after a clock jump.
    pub(crate) fn wall_clock_timestamps(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let periods = self.periods.iter_mut().map(|period| &mut period.since);
        self.last_sample.iter_mut().map(|(at, _)| at).chain(periods)
    }

    /// Adds an observation of the total demand. The first one only sets the baseline, and one that comes within
    /// [`DEBOUNCE`] of the last change is ignored.
    ///
    /// If demand has grown, `infer_requests` is called to list the shapes that may have caused the rise, the likeliest
    /// first, each with its highest possible count.
    pub(crate) fn observe(
        &mut self,
        at: Timestamp,
        demand: Resources,
        boot_time: Option<Millis>,
        infer_requests: impl FnOnce(Rise<'_, R>) -> Vec<(R, u64)>,
    ) where
        R: Request,
    {
        self.boot_time = boot_time.or(self.boot_time);
        let Some((sampled_at, sample)) = self.last_sample.clone() else {
            self.stable_demand = demand.clone();
            self.last_sample = Some((at, demand));
            return;
        };
        if at < sampled_at + DEBOUNCE {
            return;
        }

        // The demand that has lasted is the minimum of this sample and the previous one, for each resource. After 4
        // CPUs and then 10, it is 4. `excess(a, b)` is `a - b` for the resources of which `a` has more.
        let rise_since_sample = excess(&demand, &sample);
        let stable_demand = excess(&demand, &rise_since_sample);
        if demand != sample {
            self.last_sample = Some((at, demand));
        }
        if stable_demand == self.stable_demand {
            return;
        }

        // Begin a new period if the last one is over. Finished periods without growth are of no further use.
        let period_length = self.boot_time.unwrap_or(DEFAULT_BOOT_TIME);
        if self.periods.last().is_none_or(|last| at >= last.since + period_length) {
            self.periods.retain(|period| !period.arrived.is_empty());
            self.periods.push(Period { since: at, arrived: Vec::new(), max_demand: Resources::default() });
            self.period_baseline = self.stable_demand.clone();
        }

        let amounts = excess(&stable_demand, &self.stable_demand);
        if let Some(last) = self.periods.last_mut() {
            // Raise each resource of `max_demand` to the stable demand.
            last.max_demand.add(&excess(&stable_demand, &last.max_demand));
        }
        self.stable_demand = stable_demand;

        // A rise that only makes up for a fall in the same period is not growth.
        if !amounts.0.is_empty() && !self.unrecorded_growth().0.is_empty() {
            let requests = infer_requests(Rise { amounts, at: sampled_at, known_shapes: &self.shapes });
            self.record_arrivals(requests);
        }
    }

    /// The growth in the last period that its recorded requests do not account for.
    fn unrecorded_growth(&self) -> Resources
    where
        R: Request,
    {
        let mut accounted_for = self.period_baseline.clone();
        if let Some(last) = self.periods.last() {
            accounted_for.add(&self.total_arrivals(last));
        }
        excess(&self.stable_demand, &accounted_for)
    }

    /// The sum of the requests that arrived in the period.
    fn total_arrivals(&self, period: &Period) -> Resources
    where
        R: Request,
    {
        let mut total = Resources::default();
        for &(shape, count) in &period.arrived {
            total.add(&multiply(self.shapes[shape].resources(), count));
        }
        total
    }

    /// Finds the highest demand in the history, and the periods that reached it.
    pub(super) fn peak(&self, burst_duration: Millis) -> Peak
    where
        R: Request,
    {
        // The first burst does not count toward the peak, because requests piled up while they waited for machines.
        let mut peak = Resources::default();
        for period in
            self.periods.iter().filter(|period| period.since > self.periods[0].since + burst_duration)
        {
            if period.max_demand.iter().any(|(name, amount)| amount > peak.get(name)) {
                peak.add(&excess(&period.max_demand, &peak));
            }
        }

        // A period has reached the peak if it fell short by at most a quarter of its own growth. With a peak of 100
        // CPUs, a period that grew by 20 must have reached 95.
        let mut reached_at = Vec::new();
        for period in &self.periods {
            if period.arrived.is_empty() || period.max_demand.0.is_empty() {
                continue;
            }
            let growth = self.total_arrivals(period);
            let is_near_peak = peak
                .iter()
                .all(|(name, highest)| (highest - period.max_demand.get(name)).times(4) <= growth.get(name));
            if is_near_peak {
                reached_at.push(period.since);
            }
        }

        let demand = self.last_sample.as_ref().map_or(&self.stable_demand, |(_, demand)| demand);
        Peak { remaining_growth: excess(&peak, demand), reached_at }
    }

    /// Adds requests to the last period until they cover its growth. Each comes with its highest possible count.
    fn record_arrivals(&mut self, requests: Vec<(R, u64)>)
    where
        R: Request,
    {
        let mut remaining = self.unrecorded_growth();
        let Some(Period { arrived, .. }) = self.periods.last_mut() else { return };
        for (request, max_count) in requests {
            let count = max_count.min(count_covering(request.resources(), &remaining));
            if count == 0 {
                continue;
            }
            remaining = excess(&remaining, &multiply(request.resources(), count));

            // A new shape gets the next free index, but is stored only if the period has room for it.
            let shape = self.shapes.iter().position(|known| *known == request).unwrap_or(self.shapes.len());
            if let Some((_, total)) = arrived.iter_mut().find(|(known, _)| *known == shape) {
                *total = total.saturating_add(count);
            } else if arrived.len() < SHAPES_PER_PERIOD_MAX {
                arrived.push((shape, count));
                if shape == self.shapes.len() {
                    self.shapes.push(request);
                }
            }
        }
    }

    /// Drops the periods that began before `cutoff`, and then further old ones until the history is within its limits.
    pub(super) fn drop_periods_before(&mut self, cutoff: Timestamp) {
        let expired = self.periods.iter().take_while(|period| period.since < cutoff).count();
        let dropped = expired.max(self.periods.len().saturating_sub(PERIODS_MAX));
        if dropped > 0 {
            self.periods.drain(..dropped);
            self.drop_unused_shapes();
        }

        while self.shapes.len() > SHAPES_MAX && !self.periods.is_empty() {
            self.periods.remove(0);
            self.drop_unused_shapes();
        }
    }

    /// Drops the shapes that no period refers to, and renumbers the others.
    fn drop_unused_shapes(&mut self) {
        let mut kept_indexes = Vec::new();
        for (index, shape) in core::mem::take(&mut self.shapes).into_iter().enumerate() {
            if self.periods.iter().flat_map(|period| &period.arrived).any(|&(used, _)| used == index) {
                kept_indexes.push(index);
                self.shapes.push(shape);
            }
        }
        // A shape's new index is the number of kept shapes before it: if 0, 2 and 5 are kept, 5 becomes 2.
        for (shape, _) in self.periods.iter_mut().flat_map(|period| &mut period.arrived) {
            *shape = kept_indexes.partition_point(|&index| index < *shape);
        }
    }
}
