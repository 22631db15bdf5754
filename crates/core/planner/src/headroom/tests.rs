//! Tests which slots `headroom: auto` keeps free after a given history of demand.

use super::GrowthHistory;
use alloc::vec::Vec;
use ostler_model::{AutoHeadroom, Millis, Quantity, Resources, Shape, Timestamp};

const AUTO: AutoHeadroom = AutoHeadroom { used_every: Millis::secs(86_400) };

fn cpus(count: i64) -> Resources {
    if count > 0 { [("CPU", Quantity::units(count))].into_iter().collect() } else { Resources::default() }
}

/// A growth history, with the time and the demand of its last observation.
struct Fixture {
    growth: GrowthHistory<Shape>,
    now: Timestamp,
    demand_cpus: i64,
}

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self { growth: GrowthHistory::default(), now: Timestamp(0), demand_cpus: 0 };
        fixture.observe(0, 1, 0);
        fixture
    }

    /// Advances the time by `seconds`, and observes that demand has changed by `count` tasks of `size` CPUs each.
    fn observe(&mut self, seconds: u64, size: i64, count: i64) {
        self.now = self.now + Millis::secs(seconds);
        self.demand_cpus += size * count;
        let shape = Shape { resources: cpus(size), selectors: Vec::new() };
        self.growth.observe(self.now, cpus(self.demand_cpus), None, |_| alloc::vec![(shape, u64::MAX)]);
    }

    /// Adds `count` tasks of `size` CPUs as a separate burst. The tasks keep running.
    fn add_burst(&mut self, size: i64, count: i64) {
        self.observe(500, size, count);
        self.observe(3, size, 0);
    }

    fn slots(&mut self) -> Vec<(Resources, u64)> {
        let slots = self.growth.slots_to_keep(AUTO, &[], self.now);
        slots.into_iter().map(|(shape, count)| (shape.resources, count)).collect()
    }
}

#[test]
fn a_task_that_is_reported_twice_for_a_moment_counts_once() {
    let mut fixture = Fixture::new();
    for _ in 0..5 {
        fixture.observe(500, 4, 2);
        fixture.observe(1, 4, -1);
        fixture.observe(1, 4, 0);
        fixture.observe(3, 4, 0);
    }
    assert_eq!(fixture.slots(), [(cpus(4), 1)]);
}

#[test]
fn the_largest_bursts_do_not_decide() {
    let mut fixture = Fixture::new();
    for count in [2, 90, 3, 1, 40] {
        fixture.add_burst(4, count);
    }
    assert_eq!(fixture.slots(), [(cpus(4), 3)]);
}

#[test]
fn similar_shapes_share_a_slot_and_a_rare_large_one_gets_none() {
    let mut fixture = Fixture::new();
    for size in [7, 64, 8, 1, 6, 1, 1] {
        fixture.add_burst(size, 1);
    }
    assert_eq!(fixture.slots(), [(cpus(8), 1)]);
}

#[test]
fn the_history_stays_small() {
    let mut fixture = Fixture::new();
    for size in (1..=300).chain([5; 600]) {
        fixture.add_burst(size, 1);
        fixture.slots();
        assert!(fixture.growth.shapes.len() <= 64 && fixture.growth.periods.len() <= 240);
    }
    assert_eq!(fixture.slots(), [(cpus(5), 1)]);
}
