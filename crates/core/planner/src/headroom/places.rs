//! The places to keep free: those that would have been used in enough of the recent periods.
//!
//! Periods are alternatives to each other, so one place serves all the shapes that fit into it. Rare shapes would
//! get no place on their own, so those of a similar size count together, and the largest of them gives the place its size.

use super::{Growth, Request, covering, fitting, ratios};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{AutoHeadroom, Millis, Offering, Price, Resources, Timestamp};

/// A place must have been of use in so many bursts, within so many times `used_every`.
const USES: usize = 3;
/// Periods within this time are steps of one burst. It is at most a quarter of `used_every`.
const BURST: Millis = Millis::secs(450);
/// Nothing is kept after so many times `used_every` without any growth.
const SILENCE: u64 = 2;
/// A request is a reason to keep a place if it fills this percentage of it. Smaller ones only use it if it is there.
const SIMILAR_SIZE: u128 = 35;
/// It must also need a machine of at least this percentage of the price.
const SIMILAR_PRICE: u64 = 45;

impl<R> Growth<R> {
    /// Forgets what is too old to count, and returns the places with their numbers, the largest first.
    pub(crate) fn places(
        &mut self,
        auto: AutoHeadroom,
        offerings: &[Offering],
        now: Timestamp,
    ) -> Vec<(R, u64)>
    where
        R: Request,
    {
        // The next use may follow the end of a burst, while `recurs` counts from its start.
        self.forget(now - horizon(auto) - self.burst(auto));
        let last = self.periods.iter().rfind(|period| !period.arrived.is_empty());
        if last.is_none_or(|last| now.since(last.since).0 > auto.used_every.0.saturating_mul(SILENCE)) {
            return Vec::new();
        }
        let (mut unserved, order) = (self.table(), largest_first(&self.shapes));
        let prices: Vec<Price> =
            self.shapes.iter().map(|shape| price(shape.resources(), offerings)).collect();
        let mut places = Vec::new();
        for &place in &order {
            let most = unserved.iter().map(|period| period[place]).max().unwrap_or(0);
            if most == 0 {
                continue;
            }
            let held = held_by(&self.shapes, &prices, place, &order);
            let count =
                self.often_needed(&unserved, &held, self.has_other_users(place, auto), auto).min(most);
            if count > 0 {
                unserved.iter_mut().for_each(|period| serve(period, &held, count));
                places.push((self.shapes[place].clone(), count));
            }
        }

        // Demand that keeps turning back at the same height has no use for places above it.
        let (room, reached) = self.below_the_peak(self.burst(auto));
        if self.recurs(&reached, auto) {
            for (shape, count) in &mut places {
                *count = covering(shape.resources(), &room).min(*count);
            }
            places.retain(|&(_, count)| count > 0);
        }
        places
    }

    /// Do requests of other shapes keep coming that are not much smaller? Then the demand is not one job with a rhythm.
    fn has_other_users(&self, place: usize, auto: AutoHeadroom) -> bool
    where
        R: Request,
    {
        let room = self.shapes[place].resources();
        let is_rival = |&(shape, _): &(usize, u64)| {
            shape != place && share(self.shapes[shape].resources(), room) * 100 >= SIMILAR_SIZE * WHOLE
        };

        let arrivals = self.periods.iter().filter(|period| period.arrived.iter().any(is_rival));
        self.recurs(&arrivals.map(|period| period.since).collect::<Vec<_>>(), auto)
    }

    /// The highest number of places whose use recurs. In a stream of various requests, any [`USES`] periods show that.
    fn often_needed(&self, unserved: &[Vec<u64>], held: &[Held], is_stream: bool, auto: AutoHeadroom) -> u64 {
        let needs: Vec<u64> = unserved.iter().map(|period| needed(period, held)).collect();
        let recurs = |count: &u64| {
            let uses = self.periods.iter().zip(&needs).filter(|(_, need)| *need >= count);
            let uses: Vec<Timestamp> = uses.map(|(period, _)| period.since).collect();
            if is_stream { uses.len() >= USES } else { self.recurs(&uses, auto) }
        };

        let mut counts = needs.clone();
        counts.sort_unstable();
        counts[..counts.partition_point(recurs)].last().copied().unwrap_or(0)
    }

    /// Have there been [`USES`] bursts, of which the first is still remembered after one more of their longest pause? Otherwise the
    /// place would go before the next one. Even pauses may thus last `used_every`.
    fn recurs(&self, uses: &[Timestamp], auto: AutoHeadroom) -> bool {
        let burst = self.burst(auto);
        let next_burst =
            |&start: &Timestamp| uses.get(uses.partition_point(|&at| at <= start + burst)).copied();

        uses.iter().any(|&first| {
            let starts: Vec<Timestamp> = core::iter::successors(Some(first), next_burst).take(USES).collect();
            let Some(&last) = starts.get(USES - 1) else { return false };
            let pause = starts.windows(2).map(|two| two[1].since(two[0])).max().unwrap_or_default();
            (last + pause).since(first) <= horizon(auto)
        })
    }

    fn burst(&self, auto: AutoHeadroom) -> Millis {
        if self.is_crowded() { Millis(0) } else { BURST.min(Millis(auto.used_every.0 / 4)) }
    }

    /// For each period, how many of each shape arrived.
    fn table(&self) -> Vec<Vec<u64>> {
        let row = |arrived: &[(usize, u64)]| {
            let mut row = alloc::vec![0; self.shapes.len()];
            arrived.iter().for_each(|&(shape, count)| row[shape] = count);
            row
        };
        self.periods.iter().map(|period| row(&period.arrived)).collect()
    }
}

/// For how long a burst counts. It is a little longer than [`USES`] times `used_every`, because a job that runs exactly that
/// often is not seen at exactly the same moment each time.
const fn horizon(auto: AutoHeadroom) -> Millis {
    Millis(auto.used_every.0.saturating_mul(USES as u64).saturating_add(auto.used_every.0 / 20))
}

/// The price of the cheapest machine that holds the shape.
fn price(shape: &Resources, offerings: &[Offering]) -> Price {
    let holding =
        offerings.iter().filter(|offering| offering.max > 0 && fitting(shape, &offering.resources) > 0);
    holding.map(|offering| offering.price).min().unwrap_or_default()
}

/// A shape that fits into a place.
struct Held {
    shape: usize,
    /// How many of it fit.
    each: u64,
    is_similar: bool,
}

/// Those of the `candidates` that fit into the place.
fn held_by<R: Request>(shapes: &[R], prices: &[Price], place: usize, candidates: &[usize]) -> Vec<Held> {
    let held = |&shape: &usize| {
        let (resources, room) = (shapes[shape].resources(), shapes[place].resources());
        let each = Some(fitting(resources, room)).filter(|&each| each > 0)?;
        let is_similar = share(resources, room) * 100 >= SIMILAR_SIZE * WHOLE
            && prices[shape].times(100) >= prices[place].times(SIMILAR_PRICE);
        shapes[place].shares_nodes_with(&shapes[shape]).then_some(Held { shape, each, is_similar })
    };
    candidates.iter().filter_map(held).collect()
}

/// How many places the similar requests of a period take.
fn needed(period: &[u64], held: &[Held]) -> u64 {
    let similar = held.iter().filter(|one| one.is_similar);
    similar.map(|one| period[one.shape].div_ceil(one.each)).fold(0, u64::saturating_add)
}

/// Takes off the requests of a period that so many places hold.
fn serve(period: &mut [u64], held: &[Held], mut places: u64) {
    for &Held { shape, each, .. } in held {
        let used = places.min(period[shape].div_ceil(each));
        period[shape] = period[shape].saturating_sub(used.saturating_mul(each));
        places -= used;
    }
}

/// Each shape comes before those that fit into it.
fn largest_first<R: Request>(shapes: &[R]) -> Vec<usize> {
    let mut all = Resources::default();
    shapes.iter().for_each(|shape| all.add(shape.resources()));
    let mut order: Vec<usize> = (0..shapes.len()).collect();
    order.sort_by_cached_key(|&n| (Reverse(share(shapes[n].resources(), &all)), &shapes[n]));
    order
}

const WHOLE: u128 = 1 << 32;

/// How much of the room the shape takes, in the mean over the room's resources. All of it is [`WHOLE`].
fn share(shape: &Resources, room: &Resources) -> u128 {
    let shares = ratios(room, shape).map(|(room, taken)| taken.min(room).saturating_mul(WHOLE) / room);
    let (sum, resources) = shares.fold((0, 0), |(sum, resources), share| (sum + share, resources + 1));
    sum / resources.max(1)
}
