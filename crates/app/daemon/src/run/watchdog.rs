//! Detects workloads that are not being planned, for the metrics, `ostler status` and the liveness probe.
//!
//! [`Heartbeat`](crate::Heartbeat) only covers the main loop, which keeps running while a plan hangs or panics on
//! another thread. The watchdog therefore follows the engine's inputs and outputs, and tracks for each workload how
//! long a plan has been due, running or failing. It reports a delay after a minute at most, and counts a workload as
//! stuck after ten minutes of a hung plan or of failures. The watchdog reads no clock: the caller passes the monotonic
//! time.
//!
//! A plan is *due* from the first observation of a workload after its last plan. It *takes effect* once it has passed
//! the engine's safety checks (the audit), and its changes, if any, are committed to the store.

use ostler_engine::{Alarm, Input, Output};
use ostler_model::{Timestamp, WorkloadId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A plan that has run for this long is reported. A plan for 5,000 nodes takes about five seconds.
const SLOW_PLAN: Duration = Duration::from_secs(30);
/// Any other delay of a plan is reported after this long. In an idle cluster, plans are up to 30 seconds apart.
pub(crate) const LONG_WAIT: Duration = Duration::from_secs(60);
/// A workload is stuck once a plan has run, or all plans have failed, for this long.
const STUCK_AFTER: Duration = Duration::from_secs(600);
/// A running plan is not stuck before it has taken this many times as long as the workload's slowest plan so far. After
/// a plan of 400 seconds, for example, the limit is 1,200 seconds instead of [`STUCK_AFTER`].
const SLOW_PLAN_FACTOR: u32 = 3;
/// The most time that counts between two updates of the watchdog. The main loop ticks every second, so a longer gap
/// probably means that the whole process was frozen.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Tracks the progress of planning for each configured workload.
#[derive(Debug)]
pub(crate) struct Watchdog {
    /// How long the process had been running at `updated_at`. All times in [`Progress`] are on this clock.
    uptime: Duration,
    updated_at: Instant,
    workloads: BTreeMap<WorkloadId, Progress>,
}

/// The progress of planning for one workload. Points in time are values of the watchdog's `uptime`.
#[derive(Debug, Default)]
struct Progress {
    /// Since when a plan has been due: the first event after the last plan took effect. `None` if no plan is due.
    due_since: Option<Duration>,
    running: Option<RunningPlan>,
    /// `None` while planning works.
    failures: Option<Failures>,
    /// The duration of the slowest plan so far.
    slowest_plan: Duration,
    /// Whether the current problem has been logged.
    is_logged: bool,
}

/// A plan that the planner is working on.
#[derive(Debug)]
struct RunningPlan {
    /// The time of the plan's snapshot. It distinguishes the plan from an earlier one that the engine has abandoned.
    snapshot_at: Timestamp,
    /// When the planner became busy.
    since: Duration,
}

/// Consecutive plans that panicked, or that the audit rejected.
#[derive(Debug)]
struct Failures {
    first_at: Duration,
    last_at: Duration,
    /// Whether another plan has begun since the last failure.
    is_retried: bool,
}

/// What can happen to a workload on the way from an observation to a plan that takes effect.
#[derive(Debug, Clone, Copy)]
enum Event {
    Observed,
    PlanBegan { snapshot_at: Timestamp },
    PlanReturned { snapshot_at: Timestamp },
    PlanFailed,
    PlanTookEffect,
}

impl Watchdog {
    pub(crate) fn new(now: Instant) -> Self {
        Self { uptime: Duration::ZERO, updated_at: now, workloads: BTreeMap::new() }
    }

    /// Updates the progress with an input that the engine is about to handle.
    pub(crate) fn record_input(&mut self, now: Instant, input: &Input) {
        match input {
            Input::Configured(setups) => self.configure(now, setups.iter().map(|setup| &setup.workload)),
            Input::Observed { workload, .. } => self.apply_event(now, workload, Event::Observed),
            Input::Planned { workload, plan } => {
                self.apply_event(now, workload, Event::PlanReturned { snapshot_at: plan.report.at });
            }
            Input::PlanFailed { workload, .. } => self.apply_event(now, workload, Event::PlanFailed),
            _ => {}
        }
    }

    /// Updates the progress with an output of the engine.
    pub(crate) fn record_output(&mut self, now: Instant, output: &Output) {
        match output {
            Output::Plan { snapshot } => {
                self.apply_event(now, &snapshot.workload, Event::PlanBegan { snapshot_at: snapshot.now });
            }
            Output::Alarm(Alarm::PlanDropped { workload, .. }) => {
                self.apply_event(now, workload, Event::PlanFailed)
            }
            Output::Publish { workload, .. } => self.apply_event(now, workload, Event::PlanTookEffect),
            _ => {}
        }
    }

    /// Advances the clock, and returns a log message for each problem that is new. Must be called about once a second.
    pub(crate) fn tick(&mut self, now: Instant) -> Vec<String> {
        self.advance(now);
        let mut new_problems = Vec::new();
        for (workload, progress) in &mut self.workloads {
            let problem = progress.problem(workload, self.uptime);
            let was_logged = progress.is_logged;
            progress.is_logged = problem.is_some();
            if !was_logged && let Some(problem) = problem {
                new_problems.push(problem);
            }
        }
        new_problems
    }

    /// How long each workload has been waiting for a plan to take effect, whatever the cause.
    pub(crate) fn delays(&self, now: Instant) -> BTreeMap<String, Duration> {
        // The delays must also grow while the main loop hangs and does not tick.
        let uptime = self.uptime + now.saturating_duration_since(self.updated_at);
        self.workloads.iter().map(|(id, progress)| (id.to_string(), progress.delay(uptime))).collect()
    }

    /// Returns a message for each workload that is not being planned.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.workloads.iter().filter_map(|(id, progress)| progress.problem(id, self.uptime)).collect()
    }

    /// Whether planning is stuck for every workload, so that a restart can only help.
    ///
    /// A workload that waits for its cluster, a provider or the store does not count as stuck, so that an outage
    /// elsewhere never causes a restart.
    pub(crate) fn is_stuck(&self) -> bool {
        !self.workloads.is_empty() && self.workloads.values().all(|progress| progress.is_stuck(self.uptime))
    }

    /// Moves the clock forward, without the limit of [`GAP_MAX`].
    #[cfg(test)]
    pub(crate) fn skip(&mut self, time: Duration) {
        self.uptime += time;
    }

    /// Adds the time since the last update to `uptime`.
    fn advance(&mut self, now: Instant) {
        self.uptime += now.saturating_duration_since(self.updated_at).min(GAP_MAX);
        self.updated_at = now;
    }

    /// Tracks exactly these workloads from now on. Known ones keep their progress, and a plan is due for new ones.
    fn configure<'a>(&mut self, now: Instant, workloads: impl Iterator<Item = &'a WorkloadId>) {
        self.advance(now);
        let mut previous = std::mem::take(&mut self.workloads);
        for workload in workloads {
            let new = Progress { due_since: Some(self.uptime), ..Progress::default() };
            self.workloads.insert(workload.clone(), previous.remove(workload).unwrap_or(new));
        }
    }

    /// Updates the progress of one workload. Events of workloads that are not configured are ignored.
    fn apply_event(&mut self, now: Instant, workload: &WorkloadId, event: Event) {
        self.advance(now);
        if let Some(progress) = self.workloads.get_mut(workload) {
            progress.apply_event(self.uptime, event);
        }
    }
}

impl Progress {
    fn apply_event(&mut self, now: Duration, event: Event) {
        match event {
            Event::Observed => {
                self.due_since.get_or_insert(now);
            }
            Event::PlanBegan { snapshot_at } => {
                self.due_since.get_or_insert(now);
                // After a jump of the wall clock, the engine begins a new plan without waiting for the one that hangs.
                let since = self.running.as_ref().map_or(now, |plan| plan.since);
                self.running = Some(RunningPlan { snapshot_at, since });

                // A retry that was not followed by a failure ends the series of failures, even if the store has refused
                // its plan. Otherwise this plan is the retry.
                if self.failures.as_ref().is_some_and(|failures| failures.is_retried) {
                    self.failures = None;
                }
                if let Some(failures) = &mut self.failures {
                    failures.is_retried = true;
                }
            }
            Event::PlanReturned { snapshot_at } => {
                if let Some(plan) = self.running.take_if(|plan| plan.snapshot_at == snapshot_at) {
                    self.slowest_plan = self.slowest_plan.max(now - plan.since);
                }
            }
            Event::PlanFailed => {
                self.running = None;
                let first_at = self.failures.as_ref().map_or(now, |failures| failures.first_at);
                self.failures = Some(Failures { first_at, last_at: now, is_retried: false });
            }
            Event::PlanTookEffect => {
                self.due_since = None;
                self.failures = None;
            }
        }
    }

    /// How long a plan has been due, or zero if none is.
    fn delay(&self, now: Duration) -> Duration {
        self.due_since.map_or(Duration::ZERO, |since| now - since)
    }

    /// How long the current plan has been running, or zero if none is.
    fn running_for(&self, now: Duration) -> Duration {
        self.running.as_ref().map_or(Duration::ZERO, |plan| now - plan.since)
    }

    /// Whether the current plan hangs, or plans have kept failing, for so long that only a restart would help.
    fn is_stuck(&self, now: Duration) -> bool {
        let hangs = self.running_for(now) >= STUCK_AFTER.max(self.slowest_plan * SLOW_PLAN_FACTOR);
        // Measure up to the last failure and not up to now, so that one failure followed by a long outage does not
        // count.
        let keeps_failing = self
            .failures
            .as_ref()
            .is_some_and(|failures| failures.last_at - failures.first_at >= STUCK_AFTER);
        hangs || keeps_failing
    }

    /// The message that says why the workload is not being scaled. `None` if planning works.
    fn problem(&self, workload: &WorkloadId, now: Duration) -> Option<String> {
        let cause = if self.running_for(now) >= SLOW_PLAN {
            let seconds = self.running_for(now).as_secs();
            format!("its plan has been running for {seconds} s. If the plan does not finish, restart Ostler")
        } else if let Some(failures) = &self.failures {
            let seconds = (now - failures.first_at).as_secs();
            format!(
                "planning has been failing for {seconds} s. This is a bug in Ostler: please report it with the log"
            )
        } else if self.delay(now) >= LONG_WAIT {
            let seconds = self.delay(now).as_secs();
            format!(
                "no plan has taken effect for {seconds} s. Check the store, the providers and the workload"
            )
        } else {
            return None;
        };
        Some(format!("Workload {workload} is not being scaled: {cause} [OSTLER-D040]"))
    }
}

#[cfg(test)]
mod tests;
