//! The record of how demand has grown, in periods of one boot each.
//!
//! Demand is the sum of what runs and what waits. Only its growth within a period counts, because work that follows
//! other work takes over its room.

use super::{Request, above, covering, times};
use alloc::vec::Vec;
use ostler_model::{Millis, Resources, Timestamp};
use serde::{Deserialize, Serialize};

/// A rise counts once it has lasted this long. For a moment, Ray reports a starting task both as waiting and as running.
const SETTLE: Millis = Millis::secs(2);
/// Assumed until a machine has been seen to boot.
pub(crate) const USUAL_BOOT: Millis = Millis::secs(60);
/// These bound the size of the record. The oldest periods are dropped to keep within them.
const MOST_PERIODS: usize = 240;
const MOST_SHAPES: usize = 64;
/// Further shapes are ignored, so that one period cannot displace all the others.
const MOST_SHAPES_OF_A_PERIOD: usize = 16;

/// How demand has grown recently. It is empty without `headroom: auto`. Its stored names are released.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Growth<R> {
    /// How long machines take to boot. The records of machines are forgotten sooner than this is outdated.
    #[serde(rename = "boot")]
    boot: Option<Millis>,
    /// When the demand was last seen to change, and what it was then.
    #[serde(rename = "sample")]
    sample: Option<(Timestamp, Resources)>,
    /// The demand that has lasted.
    #[serde(rename = "level")]
    level: Resources,
    /// The level at which the last period began.
    #[serde(rename = "base")]
    base: Resources,
    /// The shapes that the periods refer to.
    #[serde(rename = "shapes")]
    pub(super) shapes: Vec<R>,
    /// Oldest first.
    #[serde(rename = "periods")]
    pub(super) periods: Vec<Period>,
}

/// The time of one boot from a change of demand on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Period {
    #[serde(rename = "since")]
    pub(super) since: Timestamp,
    /// What demand grew by: a place in [`Growth::shapes`], and how many.
    #[serde(rename = "arrived")]
    pub(super) arrived: Vec<(usize, u64)>,
    /// The highest demand in it.
    #[serde(default)]
    #[serde(rename = "top")]
    top: Resources,
}

/// A rise of demand, for the workload to say which requests it consists of.
pub(crate) struct Rise<'a, R> {
    pub(crate) amounts: Resources,
    /// It was first observed then.
    pub(crate) at: Timestamp,
    /// Shapes that have arrived before.
    pub(crate) known: &'a [R],
}

impl<R> Growth<R> {
    pub(crate) const fn is_empty(&self) -> bool {
        self.sample.is_none()
    }

    /// Do its bounds decide how far it reaches back? Then demand grows all the time.
    pub(super) const fn is_crowded(&self) -> bool {
        self.periods.len() > MOST_PERIODS / 2 || self.shapes.len() + MOST_SHAPES_OF_A_PERIOD > MOST_SHAPES
    }

    pub(crate) fn shapes(&self) -> &[R] {
        &self.shapes
    }

    pub(crate) fn times_mut(&mut self) -> impl Iterator<Item = &mut Timestamp> {
        let periods = self.periods.iter_mut().map(|period| &mut period.since);
        self.sample.iter_mut().map(|(at, _)| at).chain(periods)
    }

    /// Takes note of the demand at one time. `explain` lists the requests of a rise, the likeliest first.
    pub(crate) fn observe(
        &mut self,
        at: Timestamp,
        demand: Resources,
        boot: Option<Millis>,
        explain: impl FnOnce(Rise<'_, R>) -> Vec<(R, u64)>,
    ) where
        R: Request,
    {
        self.boot = boot.or(self.boot);
        let Some((sampled_at, sample)) = self.sample.clone() else {
            (self.level, self.sample) = (demand.clone(), Some((at, demand)));
            return;
        };
        if at < sampled_at + SETTLE {
            return;
        }
        let level = above(&demand, &above(&demand, &sample));
        if demand != sample {
            self.sample = Some((at, demand));
        }
        if level == self.level {
            return;
        }
        if self.periods.last().is_none_or(|last| at >= last.since + self.boot.unwrap_or(USUAL_BOOT)) {
            self.periods.retain(|period| !period.arrived.is_empty());
            self.periods.push(Period { since: at, arrived: Vec::new(), top: Resources::default() });
            self.base = self.level.clone();
        }
        let amounts = above(&level, &self.level);
        if let Some(last) = self.periods.last_mut() {
            last.top.add(&above(&level, &last.top));
        }
        self.level = level;
        if !amounts.0.is_empty() && !self.unexplained().0.is_empty() {
            let requests = explain(Rise { amounts, at: sampled_at, known: &self.shapes });
            self.record(requests);
        }
    }

    /// The growth of the last period beyond the requests that it has on record.
    fn unexplained(&self) -> Resources
    where
        R: Request,
    {
        let mut known = self.base.clone();
        if let Some(last) = self.periods.last() {
            known.add(&self.arrivals(last));
        }
        above(&self.level, &known)
    }

    fn arrivals(&self, period: &Period) -> Resources
    where
        R: Request,
    {
        let mut sum = Resources::default();
        for &(shape, count) in &period.arrived {
            sum.add(&times(self.shapes[shape].resources(), count));
        }
        sum
    }

    /// How far the demand is below its highest on record, and when it grew that high, give or take a quarter of that growth.
    /// The first burst does not set the height, because work piles up while it waits for machines.
    pub(super) fn below_the_peak(&self, burst: Millis) -> (Resources, Vec<Timestamp>)
    where
        R: Request,
    {
        let mut peak = Resources::default();
        for period in self.periods.iter().filter(|period| period.since > self.periods[0].since + burst) {
            if period.top.iter().any(|(name, amount)| amount > peak.get(name)) {
                peak.add(&above(&period.top, &peak));
            }
        }

        let has_reached = |period: &&Period| {
            let arrivals = self.arrivals(period);
            !period.arrived.is_empty()
                && !period.top.0.is_empty()
                && peak
                    .iter()
                    .all(|(name, most)| (most - period.top.get(name)).times(4) <= arrivals.get(name))
        };
        let reached = self.periods.iter().filter(has_reached).map(|period| period.since).collect();

        let demand = self.sample.as_ref().map_or(&self.level, |(_, demand)| demand);
        (above(&peak, demand), reached)
    }

    /// Adds as many of the requests to the last period as make up its growth.
    fn record(&mut self, requests: Vec<(R, u64)>)
    where
        R: Request,
    {
        let mut rest = self.unexplained();
        let Some(Period { arrived, .. }) = self.periods.last_mut() else { return };
        for (request, most) in requests {
            let count = most.min(covering(request.resources(), &rest));
            if count == 0 {
                continue;
            }
            rest = above(&rest, &times(request.resources(), count));
            let shape = self.shapes.iter().position(|known| *known == request).unwrap_or(self.shapes.len());
            if let Some((_, sum)) = arrived.iter_mut().find(|(known, _)| *known == shape) {
                *sum = sum.saturating_add(count);
            } else if arrived.len() < MOST_SHAPES_OF_A_PERIOD {
                arrived.push((shape, count));
                self.shapes.extend((shape == self.shapes.len()).then_some(request));
            }
        }
    }

    /// Drops the periods that began before this time, and those beyond the bounds of the record.
    pub(super) fn forget(&mut self, before: Timestamp) {
        let old = self.periods.iter().take_while(|period| period.since < before).count();
        let mut surplus = old.max(self.periods.len().saturating_sub(MOST_PERIODS));
        while surplus > 0 || self.shapes.len() > MOST_SHAPES && !self.periods.is_empty() {
            self.periods.drain(..surplus.max(1));
            self.drop_unused_shapes();
            surplus = 0;
        }
    }

    fn drop_unused_shapes(&mut self) {
        let mut used = Vec::new();
        for (old, shape) in core::mem::take(&mut self.shapes).into_iter().enumerate() {
            if self.periods.iter().flat_map(|period| &period.arrived).any(|&(one, _)| one == old) {
                used.push(old);
                self.shapes.push(shape);
            }
        }
        for (shape, _) in self.periods.iter_mut().flat_map(|period| &mut period.arrived) {
            *shape = used.partition_point(|&old| old < *shape);
        }
    }
}
