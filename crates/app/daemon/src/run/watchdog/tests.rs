//! Tests when the watchdog reports a workload that is not being planned, and when it counts planning as stuck.

use super::*;

const BEGAN: Event = Event::PlanBegan { snapshot_at: Timestamp(1) };
const RETURNED: Event = Event::PlanReturned { snapshot_at: Timestamp(1) };
const GOOD_PLAN: &[Event] = &[Event::Observed, BEGAN, RETURNED, Event::PlanTookEffect];
const PANIC: &[Event] = &[Event::Observed, BEGAN, Event::PlanFailed];
const REJECTED_PLAN: &[Event] = &[Event::Observed, BEGAN, RETURNED, Event::PlanFailed];
const REFUSED_COMMIT: &[Event] = &[Event::Observed, BEGAN, RETURNED];

/// A watchdog with a clock that the test moves.
struct Fixture {
    watchdog: Watchdog,
    now: Instant,
    log: Vec<String>,
}

impl Fixture {
    fn new(workloads: &[&str]) -> Self {
        let now = Instant::now();
        let mut fixture = Self { watchdog: Watchdog::new(now), now, log: Vec::new() };
        fixture.configure(workloads);
        fixture
    }

    fn configure(&mut self, workloads: &[&str]) {
        let ids: Vec<WorkloadId> = workloads.iter().map(|&name| name.into()).collect();
        self.watchdog.configure(self.now, ids.iter());
    }

    fn note(&mut self, workload: &str, events: &[Event]) {
        for &event in events {
            self.watchdog.apply_event(self.now, &workload.into(), event);
        }
    }

    fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            self.log.extend(self.watchdog.tick(self.now));
        }
    }

    /// Applies the events once a second, for `seconds` seconds.
    fn repeat(&mut self, seconds: u64, workload: &str, events: &[Event]) {
        for _ in 0..seconds {
            self.note(workload, events);
            self.wait(1);
        }
    }

    fn delay(&self, workload: &str) -> u64 {
        self.watchdog.delays(self.now)[workload].as_secs()
    }

    fn problems(&self) -> String {
        self.watchdog.problems().join("\n")
    }
}

#[test]
fn a_hung_plan_is_reported_after_30_seconds_and_is_stuck_after_10_minutes() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", GOOD_PLAN);
    fixture.note("a", &[BEGAN]);
    fixture.repeat(29, "a", &[Event::Observed]);
    assert_eq!(fixture.problems(), "");
    fixture.wait(1);
    assert!(fixture.problems().contains("its plan has been running for 30 s"), "{}", fixture.problems());

    // A reloaded configuration does not reset the time.
    fixture.configure(&["a"]);
    fixture.repeat(569, "a", &[Event::Observed]);
    assert!(!fixture.watchdog.is_stuck());
    fixture.wait(1);
    assert!(fixture.watchdog.is_stuck());
    assert_eq!(fixture.delay("a"), 600);
    assert_eq!(fixture.log.len(), 1, "{:?}", fixture.log);

    fixture.note("a", &[RETURNED, Event::PlanTookEffect]);
    assert!(!fixture.watchdog.is_stuck());
    assert_eq!(fixture.problems(), "");
    assert_eq!(fixture.delay("a"), 0);
}

#[test]
fn plans_that_keep_failing_are_stuck_after_10_minutes() {
    for failure in [PANIC, REJECTED_PLAN] {
        let mut fixture = Fixture::new(&["a"]);
        fixture.repeat(600, "a", failure);
        assert!(fixture.problems().contains("has been failing for 600 s"), "{}", fixture.problems());
        assert!(!fixture.watchdog.is_stuck());
        fixture.note("a", failure);
        assert!(fixture.watchdog.is_stuck());
        assert_eq!(fixture.delay("a"), 600);

        fixture.note("a", GOOD_PLAN);
        assert!(!fixture.watchdog.is_stuck());
        assert_eq!(fixture.problems(), "");
    }
}

#[test]
fn an_idle_workload_has_no_problem_however_rarely_it_is_observed() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", GOOD_PLAN);
    fixture.wait(3600);
    assert_eq!(fixture.delay("a"), 0);

    // The engine plans nothing for 30 s, and then takes 20 s for a plan.
    fixture.repeat(30, "a", &[Event::Observed]);
    fixture.note("a", &[BEGAN]);
    fixture.wait(20);
    fixture.note("a", &[RETURNED, Event::PlanTookEffect]);
    assert!(fixture.log.is_empty(), "{:?}", fixture.log);
}

#[test]
fn an_outage_elsewhere_is_reported_but_never_counts_as_stuck() {
    // The three cases: nothing responds; only the workload responds; the store refuses every commit.
    for events in [&[], &[Event::Observed][..], REFUSED_COMMIT] {
        let mut fixture = Fixture::new(&["a"]);
        fixture.repeat(3600, "a", events);
        assert!(fixture.problems().contains("no plan has taken effect for 3600 s"), "{}", fixture.problems());
        assert_eq!(fixture.delay("a"), 3600);
        assert!(!fixture.watchdog.is_stuck());
    }
}

#[test]
fn occasional_failures_during_an_outage_do_not_add_up() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", PANIC);
    fixture.wait(3600);
    assert!(!fixture.watchdog.is_stuck());

    fixture.note("a", REFUSED_COMMIT);
    fixture.note("a", PANIC);
    assert!(!fixture.watchdog.is_stuck());
}

#[test]
fn a_cluster_with_slow_plans_gets_more_time() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", &[BEGAN]);
    fixture.wait(400);
    fixture.note("a", &[RETURNED, Event::PlanTookEffect]);
    fixture.note("a", GOOD_PLAN);

    fixture.note("a", &[BEGAN]);
    fixture.wait(1199);
    assert!(!fixture.watchdog.is_stuck());
    fixture.wait(1);
    assert!(fixture.watchdog.is_stuck());
}

#[test]
fn the_process_is_stuck_only_if_every_workload_is() {
    for other in [GOOD_PLAN, REFUSED_COMMIT, &[]] {
        let mut fixture = Fixture::new(&["a", "b"]);
        fixture.note("a", &[BEGAN]);
        fixture.repeat(3600, "b", other);
        assert!(fixture.problems().starts_with("Workload a is not being scaled"), "{}", fixture.problems());
        assert!(!fixture.watchdog.is_stuck());

        fixture.repeat(601, "b", PANIC);
        assert!(fixture.watchdog.is_stuck());
    }
}

#[test]
fn a_workload_that_was_removed_is_forgotten() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", &[BEGAN]);
    fixture.wait(600);
    fixture.configure(&[]);
    fixture.note("a", PANIC);
    assert!(!fixture.watchdog.is_stuck());
    assert!(fixture.watchdog.delays(fixture.now).is_empty());
}

#[test]
fn the_time_for_which_the_process_was_frozen_does_not_count() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", &[BEGAN]);
    fixture.now += Duration::from_secs(3600);
    // Until the next tick, this may also be a main loop that hangs.
    assert_eq!(fixture.delay("a"), 3600);
    assert!(!fixture.watchdog.is_stuck());

    fixture.wait(1);
    assert_eq!(fixture.delay("a"), GAP_MAX.as_secs());
    assert_eq!(fixture.problems(), "");
}

#[test]
fn the_late_result_of_an_abandoned_plan_does_not_hide_one_that_hangs() {
    let mut fixture = Fixture::new(&["a"]);
    fixture.note("a", &[BEGAN, Event::PlanBegan { snapshot_at: Timestamp(2) }, RETURNED]);
    fixture.wait(600);
    assert!(fixture.watchdog.is_stuck());
}
