//! The event loop of the simulator.
//!
//! A [`Simulation`] takes events from a queue in the order of their virtual time, and checks the invariants after each
//! event that can change the environment. The `driver` module passes inputs to Ostler's engine (its IO-free core), and
//! carries out the engine's outputs.

mod driver;

use crate::call::{Call, Reply};
use crate::check::{self, Check};
use crate::cluster::AnyCluster;
use crate::crash::{CrashPoint, InFlightCalls};
use crate::environment::{Environment, START, format_elapsed};
use crate::process::Process;
use crate::random::Random;
use crate::trace::Trace;
use ostler_config::scenario::{Clock, Event, Pause, Restart, Scenario, SurvivingRecords};
use ostler_engine::{Input, Source};
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// With more machines than this, the invariants are checked less often.
const LARGE_FLEET_SIZE: usize = 100;

/// One run of a scenario: the simulated environment, the Ostler process in it, and the queue of future events.
///
/// Ostler can crash and restart during a run. Each start is an *incarnation*, numbered from 1.
#[derive(Debug)]
pub struct Simulation {
    /// Everything outside the Ostler process.
    pub env: Environment,
    pub trace: Trace,
    /// The latest published plan of each workload.
    pub plans: BTreeMap<WorkloadId, Arc<Plan>>,
    /// Set to `Some` to collect the snapshot (the planner's input) of each plan that changes something, as `ostler run
    /// --record` does.
    pub snapshots: Option<Vec<Arc<Snapshot>>>,
    /// Whether `snapshots` also collects the snapshots of empty plans.
    pub keeps_empty_plan_snapshots: bool,
    /// Set to `Some` to collect the notes of all published plans, which are their messages that belong to no state
    /// change.
    pub notes: Option<Vec<Note>>,
    /// Set to `Some` to collect the published plans. The caller may empty the list at any time.
    pub published: Option<Vec<(WorkloadId, Arc<Plan>)>>,
    /// When a plan last changed an instance record, which is Ostler's stored state of one machine.
    pub changed_at: Timestamp,
    /// The number of engine outputs so far, over all incarnations.
    pub(crate) outputs: u64,
    pub(crate) scenario: Arc<Scenario>,
    /// The outputs at which Ostler is killed.
    pub(crate) crashes: Vec<CrashPoint>,
    /// The running Ostler process, or `None` while Ostler is down.
    pub(crate) process: Option<Process>,
    /// The number of the latest incarnation.
    pub(crate) incarnation: u32,
    /// Killed incarnations whose in-flight calls still reach their destination.
    pub(crate) incarnations_with_late_calls: BTreeSet<u32>,
    /// The first incarnation that uses the current store. Earlier ones used a store that has been replaced.
    pub(crate) first_incarnation_on_store: u32,
    /// Future events, by time and then by sequence number.
    pub(crate) queue: BTreeMap<(Timestamp, u64), QueuedEvent>,
    /// The sequence number of the last scheduled event. Events with equal times run in the order of their scheduling.
    pub(crate) sequence: u64,
    /// The random stream from which call latencies are drawn.
    pub(crate) latency: Random,
    /// How far Ostler's clock is ahead of the simulated time. Negative if it is behind.
    pub(crate) clock_skew_ms: i64,
    /// Until when the Ostler process is frozen, as by `SIGSTOP`.
    pub(crate) paused_until: Timestamp,
    pub(crate) checks: Vec<Box<dyn Check>>,
    /// Whether to run [`check::check_idempotence`] and the `rest_check` on the plans.
    pub(crate) checks_idempotence: bool,
    pub(crate) rest_check: check::RestCheck,
    pub(crate) last_check: LastCheck,
    /// The first invariant violation, which ends the run.
    pub(crate) violation: Option<Violation>,
    /// If `Some`, collects a crashed copy of the simulation for each crash point that the run passes.
    pub(crate) forks: Option<Vec<(CrashPoint, Simulation)>>,
}

/// When the invariants were last checked.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LastCheck {
    at: Timestamp,
    /// The environment's change counter at that time.
    changes: u64,
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    pub at: Timestamp,
    /// The name of the check that found the violation.
    pub check: &'static str,
    pub message: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}: {} [{}]", format_elapsed(self.at), self.message, self.check)
    }
}

impl std::error::Error for Violation {}

/// An entry of the event queue. Events that belong to an incarnation are dropped once that incarnation is killed,
/// except for its late calls.
#[derive(Debug)]
pub(crate) enum QueuedEvent {
    /// The periodic step of the clusters and of the simulated operator.
    Tick,
    /// The event at this index of the scenario's timeline.
    Timeline(usize),
    /// Backs up the store, so that the restart at this index of the timeline can restore it.
    BackUp(usize),
    /// Starts the next incarnation.
    Boot,
    /// A call reaches the store, a provider or a cluster.
    CallArrives { incarnation: u32, call: Call },
    /// The reply to a call reaches Ostler.
    ReplyArrives { incarnation: u32, reply: Box<Reply> },
    /// A delayed input, such as a timer or a finished plan, reaches the engine.
    Deliver { incarnation: u32, input: Box<Input> },
    /// The poll interval of a source has passed. See [`Process::poll`] for `generation`.
    Poll { incarnation: u32, source: Source, generation: u64 },
}

impl Simulation {
    /// Sets up a run of the scenario at [`START`], with all checks enabled.
    pub fn new(scenario: Scenario) -> Self {
        let mut simulation = Self {
            env: Environment::new(&scenario),
            trace: Trace::default(),
            plans: BTreeMap::new(),
            snapshots: None,
            keeps_empty_plan_snapshots: false,
            notes: None,
            published: None,
            changed_at: START,
            outputs: 0,
            crashes: Vec::new(),
            process: None,
            incarnation: 0,
            incarnations_with_late_calls: BTreeSet::new(),
            first_incarnation_on_store: 0,
            queue: BTreeMap::new(),
            sequence: 0,
            latency: Random::stream(scenario.seed, "latency"),
            clock_skew_ms: 0,
            paused_until: START,
            checks: check::all(),
            checks_idempotence: true,
            rest_check: check::RestCheck::default(),
            last_check: LastCheck { at: START, changes: 0 },
            violation: None,
            forks: None,
            scenario: Arc::new(scenario),
        };

        simulation.schedule(START, QueuedEvent::Tick);
        simulation.schedule(START, QueuedEvent::Boot);
        for index in 0..simulation.scenario.timeline.len() {
            let scheduled = &simulation.scenario.timeline[index];
            let at = START + scheduled.at;
            // A restart on an old store needs a backup that is taken `age` earlier.
            if let Event::Restart(Restart { records: SurvivingRecords::Old, age, .. }) = &scheduled.event {
                let backup_at = (at - *age).max(START);
                simulation.schedule(backup_at, QueuedEvent::BackUp(index));
            }
            simulation.schedule(at, QueuedEvent::Timeline(index));
        }
        simulation
    }

    /// Like [`Self::new`], but without the invariant checks, for callers that only need the outcome.
    pub fn unchecked(scenario: Scenario) -> Self {
        Self { checks: Vec::new(), checks_idempotence: false, ..Self::new(scenario) }
    }

    /// Runs an Ostler in shadow mode, which should only report what it would do, beside the live one, and checks that
    /// it changes nothing. With `inherits_records`, the shadow starts from the live Ostler's stored state.
    pub fn add_shadow(&mut self, inherits_records: bool) {
        self.checks.push(Box::new(check::ShadowCheck::new(inherits_records)));
    }

    /// Also checks that the apps of Kubernetes clusters do not notice Ostler's drains. That can hold only in a scenario
    /// without faults, whose pools have room to grow.
    pub fn add_app_check(&mut self) {
        self.checks.push(Box::new(check::AppCheck));
        for cluster in
            self.env.workloads.values_mut().filter_map(|workload_env| workload_env.cluster.kube_mut())
        {
            cluster.app_audit = Some(Default::default());
        }
    }

    /// Disables the check whose [`Check::name`] is `name`.
    pub fn disable_check(&mut self, name: &str) {
        self.checks.retain(|check| check.name() != name);
    }

    /// Skips the availability, cost and utilization statistics of Kubernetes clusters, which are slow to compute.
    pub fn without_statistics(mut self) -> Self {
        for workload_env in self.env.workloads.values_mut() {
            if let AnyCluster::Kube(cluster) = &mut workload_env.cluster {
                cluster.skips_statistics = true;
            }
        }
        self
    }

    /// Shifts the whole scenario so that it starts at `origin` instead of [`START`].
    pub(crate) fn beginning_at(mut self, origin: Timestamp) -> Self {
        let offset = origin.since(START);
        self.queue =
            self.queue.into_iter().map(|((at, sequence), event)| ((at + offset, sequence), event)).collect();
        self.env.advance(origin);
        self
    }

    /// Runs to the end of the scenario.
    ///
    /// # Errors
    /// The first invariant violation.
    pub fn run(&mut self) -> Result<(), Violation> {
        self.run_until(START + self.scenario.end)
    }

    /// Runs all events up to and including the time `end`.
    ///
    /// # Errors
    /// The first invariant violation.
    pub fn run_until(&mut self, end: Timestamp) -> Result<(), Violation> {
        while self.run_next_event(end)? {}
        Ok(())
    }

    /// Removes and returns the recorded violation, so that the run can continue and show its consequences.
    pub fn take_violation(&mut self) -> Option<Violation> {
        self.violation.take()
    }

    /// Runs the next event. If none is due by `end`, advances the time to `end` and returns `false`.
    pub(crate) fn run_next_event(&mut self, end: Timestamp) -> Result<bool, Violation> {
        let Some(entry) = self.queue.first_entry().filter(|entry| entry.key().0 <= end) else {
            self.env.advance(end);
            return Ok(false);
        };
        let ((at, _), event) = entry.remove_entry();
        self.env.advance(at);

        let affects_environment =
            matches!(event, QueuedEvent::Tick | QueuedEvent::CallArrives { .. } | QueuedEvent::Timeline(_));
        self.handle_event(event);
        if affects_environment {
            self.check_invariants();
        }

        match &self.violation {
            Some(violation) => Err(violation.clone()),
            None => Ok(true),
        }
    }

    pub(crate) fn schedule(&mut self, at: Timestamp, event: QueuedEvent) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), event);
    }

    /// Schedules an event one randomly drawn call latency after `from`.
    pub(crate) fn schedule_with_latency(&mut self, from: Timestamp, event: QueuedEvent) {
        let min_ms = self.scenario.speed.call.0;
        let max_ms = self.scenario.speed.call_max.map_or(min_ms, |max| max.0.max(min_ms));
        let latency = Millis(self.latency.between(min_ms, max_ms));
        self.schedule(from + latency, event);
    }

    /// The time on Ostler's clock, which includes the skew.
    pub(crate) fn clock(&self) -> Timestamp {
        Timestamp(self.env.now.0.saturating_add_signed(self.clock_skew_ms))
    }

    fn handle_event(&mut self, event: QueuedEvent) {
        let now = self.env.now;

        // A frozen process handles its events when it resumes. Calls that it has already sent still arrive.
        let is_for_process = matches!(
            event,
            QueuedEvent::ReplyArrives { .. } | QueuedEvent::Deliver { .. } | QueuedEvent::Poll { .. }
        );
        if is_for_process && now < self.paused_until {
            self.schedule(self.paused_until, event);
            return;
        }

        match event {
            QueuedEvent::Tick => {
                self.env.step_clusters();
                self.serve_polars_schedulers();
                self.undo_operator_actions();
                self.advance_mistake();
                // Five ticks per poll interval, but between 0.2 and 6 seconds apart.
                let interval_ms = self.scenario.speed.poll.0 / 5;
                self.schedule(now + Millis(interval_ms.clamp(200, 6000)), QueuedEvent::Tick);
            }
            QueuedEvent::Timeline(index) => self.apply_timeline_event(index),
            QueuedEvent::BackUp(index) => self.env.store.back_up(index),
            QueuedEvent::Boot => self.boot(),
            QueuedEvent::CallArrives { incarnation, call } if self.is_delivered(incarnation, &call) => {
                self.trace.log_call(now, &call);
                let (replied_at, reply) = self.env.serve(call);
                let reply = Box::new(reply);
                self.schedule_with_latency(replied_at, QueuedEvent::ReplyArrives { incarnation, reply });
            }
            QueuedEvent::ReplyArrives { incarnation, reply } if self.is_alive(incarnation) => {
                let clock = self.clock();
                let Some(process) = &mut self.process else { return };
                let reaction = process.handle_reply(clock, *reply, &self.env);
                self.perform(reaction.actions);
                if let Some(input) = reaction.input {
                    self.feed_engine(input);
                }
            }
            QueuedEvent::Deliver { incarnation, input } if self.is_alive(incarnation) => {
                self.feed_engine(*input)
            }
            QueuedEvent::Poll { incarnation, source, generation } if self.is_alive(incarnation) => {
                let clock = self.clock();
                let action =
                    self.process.as_mut().and_then(|process| process.poll(clock, source, generation));
                self.perform(action);
            }
            // The event belongs to an incarnation that has been killed.
            QueuedEvent::CallArrives { .. }
            | QueuedEvent::ReplyArrives { .. }
            | QueuedEvent::Deliver { .. }
            | QueuedEvent::Poll { .. } => {}
        }
    }

    pub(crate) fn is_alive(&self, incarnation: u32) -> bool {
        self.process.is_some() && incarnation == self.incarnation
    }

    /// Whether a call of this incarnation reaches its destination. A late commit to a replaced store does not.
    fn is_delivered(&self, incarnation: u32, call: &Call) -> bool {
        if self.is_alive(incarnation) {
            return true;
        }
        let is_to_replaced_store =
            matches!(call, Call::Commit(..)) && incarnation < self.first_incarnation_on_store;
        self.incarnations_with_late_calls.contains(&incarnation) && !is_to_replaced_store
    }

    /// Applies the event at `index` of the scenario's timeline, either to the Ostler process or to the environment.
    fn apply_timeline_event(&mut self, index: usize) {
        let scenario = self.scenario.clone();
        let Some(scheduled) = scenario.timeline.get(index) else { return };
        self.trace.log_timeline_event(self.env.now, scheduled);

        match &scheduled.event {
            Event::Restart(Restart { records, late_calls, .. }) => {
                let calls = if *late_calls { InFlightCalls::Delivered } else { InFlightCalls::Lost };
                self.restart(index, *records, calls);
            }
            Event::Pause(Pause { lasts, .. }) => {
                self.paused_until = self.paused_until.max(self.env.now + *lasts);
                self.env.faults_until = self.env.faults_until.max(self.paused_until);
                for cluster in self.env.kube_clusters() {
                    cluster.drainer.suspended_until = self.paused_until;
                }
            }
            Event::Operate(operation) => {
                if let Some(workload) = &scheduled.workload {
                    self.apply_operator_action(workload, operation);
                }
            }
            Event::Mistake(mistake) => self.begin_mistake(index, scheduled.workload.as_ref(), mistake),
            Event::Clock(Clock { forward, back, .. }) => {
                self.clock_skew_ms =
                    self.clock_skew_ms.saturating_add_unsigned(forward.0).saturating_sub_unsigned(back.0);
                let now = self.env.now;
                for cluster in self.env.kube_clusters() {
                    cluster.record_clock_step(now, *forward);
                }
                self.env.faults_until = self.env.faults_until.max(self.env.now);
            }
            event => {
                let config_changed = self.env.apply_event(scheduled.workload.as_ref(), event);
                if config_changed {
                    self.record_reconfiguration();
                    self.reload_config();
                }
            }
        }
    }

    /// For each workload whose configuration has just changed, records what the `bounds` check needs to recognize
    /// launches that were decided earlier.
    fn record_reconfiguration(&mut self) {
        let now = self.env.now;
        let clock = self.clock();
        for workload_env in
            self.env.workloads.values_mut().filter(|workload_env| workload_env.reconfigured_at == now)
        {
            // The check compares this with the times in instance records, which come from Ostler's clock.
            workload_env.reconfigured_at = clock;
            workload_env.launches_before_reconfiguration = workload_env.open_launches();
        }
    }

    fn check_invariants(&mut self) {
        // With a large fleet the checks would dominate the run time, so run them only after a change of machines or
        // records, and otherwise once per poll interval.
        let is_large = self.env.machines().count() > LARGE_FLEET_SIZE;
        if is_large
            && self.last_check.changes == self.env.changes
            && self.env.now.since(self.last_check.at) < self.scenario.speed.poll
        {
            return;
        }

        self.last_check = LastCheck { at: self.env.now, changes: self.env.changes };
        for index in 0..self.checks.len() {
            let result = self.checks[index].after_event(&self.env);
            self.record_check_result(index, result);
        }
    }

    fn record_check_result(&mut self, check_index: usize, result: Result<(), String>) {
        if let Err(message) = result {
            let name = self.checks[check_index].name();
            self.report_violation(name, message);
        }
    }

    /// Logs a violation, and records it unless an earlier one is recorded.
    pub(crate) fn report_violation(&mut self, check: &'static str, message: String) {
        self.trace.log(self.env.now, || format!("BROKEN {check}: {message}"));
        let at = self.env.now;
        self.violation.get_or_insert(Violation { at, check, message });
    }
}
