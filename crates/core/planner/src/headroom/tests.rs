use super::Growth;
use alloc::vec::Vec;
use ostler_model::{AutoHeadroom, Millis, Quantity, Resources, Shape, Timestamp};

const AUTO: AutoHeadroom = AutoHeadroom { used_every: Millis::secs(86_400) };

fn cpus(count: i64) -> Resources {
    [("CPU", Quantity::units(count))].into_iter().filter(|_| count > 0).collect()
}

/// A record, with the time and the demand of its last observation.
struct Watch(Growth<Shape>, Timestamp, i64);

impl Watch {
    fn new() -> Self {
        let mut watch = Self(Growth::default(), Timestamp(0), 0);
        watch.see(0, 1, 0);
        watch
    }

    /// After so many seconds, the demand has changed by so many tasks of one size.
    fn see(&mut self, after: u64, size: i64, count: i64) {
        (self.1, self.2) = (self.1 + Millis::secs(after), self.2 + size * count);
        let shape = Shape { resources: cpus(size), selectors: Vec::new() };
        self.0.observe(self.1, cpus(self.2), None, |_| alloc::vec![(shape, u64::MAX)]);
    }

    /// Tasks arrive in a burst of their own, and stay.
    fn arrive(&mut self, size: i64, count: i64) {
        self.see(500, size, count);
        self.see(3, size, 0);
    }

    fn places(&mut self) -> Vec<(Resources, u64)> {
        self.0.places(AUTO, &[], self.1).into_iter().map(|(shape, count)| (shape.resources, count)).collect()
    }
}

#[test]
fn a_task_that_is_reported_twice_for_a_moment_counts_once() {
    let mut watch = Watch::new();
    for _ in 0..5 {
        watch.see(500, 4, 2);
        watch.see(1, 4, -1);
        watch.see(1, 4, 0);
        watch.see(3, 4, 0);
    }
    assert_eq!(watch.places(), [(cpus(4), 1)]);
}

#[test]
fn the_largest_bursts_do_not_decide() {
    let mut watch = Watch::new();
    [2, 90, 3, 1, 40].into_iter().for_each(|count| watch.arrive(4, count));
    assert_eq!(watch.places(), [(cpus(4), 3)]);
}

#[test]
fn similar_shapes_share_a_place_and_a_rare_large_one_gets_none() {
    let mut watch = Watch::new();
    [7, 64, 8, 1, 6, 1, 1].into_iter().for_each(|size| watch.arrive(size, 1));
    assert_eq!(watch.places(), [(cpus(8), 1)]);
}

#[test]
fn the_record_stays_small() {
    let mut watch = Watch::new();
    for size in (1..=300).chain([5; 600]) {
        watch.arrive(size, 1);
        watch.places();
        assert!(watch.0.shapes.len() <= 64 && watch.0.periods.len() <= 240);
    }
    assert_eq!(watch.places(), [(cpus(5), 1)]);
}
