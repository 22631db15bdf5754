//! Notices a workload that is not being planned, for the metrics, `ostler status` and the liveness probe.
//!
//! [`Heartbeat`](crate::Heartbeat) watches the main loop. Plans run on other threads, so that loop goes on while a plan
//! hangs or panics. Nothing here reads a clock: the caller passes the monotonic time.

use ostler_engine::{Alarm, Input, Output};
use ostler_model::{Timestamp, WorkloadId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A plan that has run for this long is reported. One for 5,000 nodes takes about five seconds.
const SLOW_PLAN: Duration = Duration::from_secs(30);
/// Any other wait for a plan is reported after this long. In an idle cluster, the engine rests for up to 30 seconds.
pub(crate) const LONG_WAIT: Duration = Duration::from_secs(60);
/// A workload is stuck once a plan has run, or all plans have failed, for this long.
const STUCK_AFTER: Duration = Duration::from_secs(600);
/// Where plans are known to take minutes, a plan may run this many times as long as the slowest one so far.
const SLOW_PLAN_FACTOR: u32 = 3;
/// The main loop ticks every second. A longer gap counts as this much, because the process may have been frozen.
const GAP_MAX: Duration = Duration::from_secs(5);

/// Follows the engine's inputs and outputs, and knows how planning goes for each configured workload.
#[derive(Debug)]
pub(crate) struct Watchdog {
    /// How long the process had been running at `updated_at`. All times in [`Progress`] are on this clock.
    uptime: Duration,
    updated_at: Instant,
    workloads: BTreeMap<WorkloadId, Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// When the first thing happened that calls for a plan, since the last plan took effect.
    due_since: Option<Duration>,
    running: Option<RunningPlan>,
    failures: Option<Failures>,
    slowest_plan: Duration,
    /// Whether the current problem has been logged.
    is_logged: bool,
}

#[derive(Debug)]
struct RunningPlan {
    /// The time of its snapshot, which tells it from an earlier plan that the engine no longer waits for.
    snapshot_at: Timestamp,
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

    /// Takes note of an input before the engine handles it.
    pub(crate) fn note_input(&mut self, now: Instant, input: &Input) {
        match input {
            Input::Configured(setups) => self.configure(now, setups.iter().map(|setup| &setup.workload)),
            Input::Observed { workload, .. } => self.note(now, workload, Event::Observed),
            Input::Planned { workload, plan } => {
                self.note(now, workload, Event::PlanReturned { snapshot_at: plan.report.at });
            }
            Input::PlanFailed { workload, .. } => self.note(now, workload, Event::PlanFailed),
            _ => {}
        }
    }

    /// Takes note of an output of the engine.
    pub(crate) fn note_output(&mut self, now: Instant, output: &Output) {
        match output {
            Output::Plan { snapshot } => {
                self.note(now, &snapshot.workload, Event::PlanBegan { snapshot_at: snapshot.now });
            }
            Output::Alarm(Alarm::PlanDropped { workload, .. }) => self.note(now, workload, Event::PlanFailed),
            Output::Publish { workload, .. } => self.note(now, workload, Event::PlanTookEffect),
            _ => {}
        }
    }

    /// Must be called about once a second. Returns the problems that have begun since the last call, for the log.
    pub(crate) fn tick(&mut self, now: Instant) -> Vec<String> {
        self.advance(now);
        let mut new_problems = Vec::new();
        for (workload, progress) in &mut self.workloads {
            let problem = progress.problem(workload, self.uptime);
            let was_logged = std::mem::replace(&mut progress.is_logged, problem.is_some());
            if !was_logged {
                new_problems.extend(problem);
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

    /// A sentence for each workload that is not being planned.
    pub(crate) fn problems(&self) -> Vec<String> {
        self.workloads.iter().filter_map(|(id, progress)| progress.problem(id, self.uptime)).collect()
    }

    /// Whether planning is stuck for every workload, so that a restart can only help.
    ///
    /// A workload that waits for its cluster, a provider or the store is not stuck. It keeps the process alive, as it would
    /// if it were being planned, so that an outage elsewhere never causes a restart.
    pub(crate) fn is_stuck(&self) -> bool {
        !self.workloads.is_empty() && self.workloads.values().all(|progress| progress.is_stuck(self.uptime))
    }

    /// Lets time pass at once.
    #[cfg(test)]
    pub(crate) fn skip(&mut self, time: Duration) {
        self.uptime += time;
    }

    fn advance(&mut self, now: Instant) {
        self.uptime += now.saturating_duration_since(self.updated_at).min(GAP_MAX);
        self.updated_at = now;
    }

    fn configure<'a>(&mut self, now: Instant, workloads: impl Iterator<Item = &'a WorkloadId>) {
        self.advance(now);
        let mut known = std::mem::take(&mut self.workloads);
        for workload in workloads {
            let new = Progress { due_since: Some(self.uptime), ..Progress::default() };
            self.workloads.insert(workload.clone(), known.remove(workload).unwrap_or(new));
        }
    }

    fn note(&mut self, now: Instant, workload: &WorkloadId, event: Event) {
        self.advance(now);
        if let Some(progress) = self.workloads.get_mut(workload) {
            progress.note(self.uptime, event);
        }
    }
}

impl Progress {
    fn note(&mut self, now: Duration, event: Event) {
        match event {
            Event::Observed => {
                self.due_since.get_or_insert(now);
            }
            Event::PlanBegan { snapshot_at } => {
                self.due_since.get_or_insert(now);
                // After a jump of the wall clock, the engine begins a new plan without waiting for the one that hangs.
                let since = self.running.as_ref().map_or(now, |plan| plan.since);
                self.running = Some(RunningPlan { snapshot_at, since });

                // If the previous retry did not fail, planning works again, even if the store has refused its result.
                self.failures.take_if(|failures| failures.is_retried);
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

    fn delay(&self, now: Duration) -> Duration {
        self.due_since.map_or(Duration::ZERO, |since| now - since)
    }

    fn running_for(&self, now: Duration) -> Duration {
        self.running.as_ref().map_or(Duration::ZERO, |plan| now - plan.since)
    }

    fn is_stuck(&self, now: Duration) -> bool {
        let hangs = self.running_for(now) >= STUCK_AFTER.max(self.slowest_plan * SLOW_PLAN_FACTOR);
        // One failure is not enough, however long the next plan has to wait for something else.
        let keeps_failing = self
            .failures
            .as_ref()
            .is_some_and(|failures| failures.last_at - failures.first_at >= STUCK_AFTER);
        hangs || keeps_failing
    }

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
