//! Crash injection: kills and restarts the Ostler process, either at a `restart` event of the scenario or at a chosen
//! output of the engine.
//!
//! The engine is Ostler's IO-free core. Each of its *outputs* asks for one thing to be done, such as a commit to the
//! state store or an effect (a launch, a drain or a termination). An *incarnation* is one run of the Ostler process,
//! from a start to a crash.

use crate::call::Call;
use crate::check;
use crate::cluster::AnyCluster;
use crate::environment::START;
use crate::final_state::FinalState;
use crate::process::SimAction;
use crate::simulation::{QueuedEvent, Simulation, Violation};
use crate::trace::Trace;
use ostler_config::scenario::{Scenario, SurvivingRecords};

/// When and how Ostler is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct CrashPoint {
    /// The number of the engine output, counted from 1 over the whole run, across restarts.
    pub output: u64,
    pub mode: CrashMode,
}

/// What happens to the current output and to in-flight calls when Ostler is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CrashMode {
    /// The output is not carried out, and in-flight calls are lost.
    Before,
    /// The output is carried out, but its reply is lost. Other in-flight calls are lost.
    Done,
    /// The output and all in-flight calls arrive after their usual latency. Their replies are lost.
    Late,
}

/// What happens to the calls that are in flight when a restart kills Ostler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlightCalls {
    Lost,
    /// The calls still reach the store, the providers and the clusters. Their replies are lost.
    Delivered,
}

impl CrashMode {
    pub const ALL: [Self; 3] = [Self::Before, Self::Done, Self::Late];
}

impl Simulation {
    /// Arranges for Ostler to be killed when the run reaches `point`.
    pub fn crash_at(&mut self, point: CrashPoint) {
        self.crashes.push(point);
    }

    /// Runs a scenario once for each engine output and each [`CrashMode`], and passes the result of each run to
    /// `visit`. The runs are forked from one run without a crash, whose final state is returned.
    ///
    /// # Errors
    /// The first invariant violation of the run without a crash.
    pub fn run_with_each_crash(
        scenario: Scenario,
        mut visit: impl FnMut(CrashPoint, Result<FinalState, Violation>),
    ) -> Result<FinalState, Violation> {
        let end = START + scenario.end;
        let mut simulation = Self { forks: Some(Vec::new()), ..Self::new(scenario) };
        while simulation.run_next_event(end)? {
            let forks = simulation.forks.replace(Vec::new()).unwrap_or_default();
            for (point, mut fork) in forks {
                visit(point, fork.run().map(|()| FinalState::from_environment(&fork.env)));
            }
        }
        Ok(FinalState::from_environment(&simulation.env))
    }

    /// Kills Ostler now. `surviving` says which of the records in the state store are left. Unless all are, the next
    /// process finds an empty store.
    pub fn kill(&mut self, surviving: SurvivingRecords) {
        // No timeline event has this index, so there is no backup to restore.
        self.restart(usize::MAX, surviving, InFlightCalls::Lost);
    }

    /// Kills Ostler and schedules its restart. Does nothing if Ostler is already down.
    ///
    /// With [`SurvivingRecords::Old`], the store is restored from the backup that was taken for the timeline event at
    /// `event_index`.
    pub(crate) fn restart(&mut self, event_index: usize, surviving: SurvivingRecords, calls: InFlightCalls) {
        if self.process.is_none() {
            return;
        }
        // During some simulated operator mistakes, the store survives whatever the scenario says.
        let surviving = self.env.mistakes.on_restart(surviving);
        if calls == InFlightCalls::Delivered {
            self.incarnations_with_late_calls.insert(self.incarnation);
        }
        if surviving == SurvivingRecords::Old {
            self.replace_store(Some(event_index));
        } else if surviving != SurvivingRecords::All {
            self.replace_store(None);
        }
        self.crash(Vec::new());
    }

    /// Replaces the store with a backup, or with an empty store if `backup_id` is `None`.
    fn replace_store(&mut self, backup_id: Option<usize>) {
        let mut contents = self.env.store.restore(backup_id);
        self.first_incarnation_on_store = self.incarnation + 1;

        for (workload, workload_env) in &mut self.env.workloads {
            let stored = contents.remove(workload).unwrap_or_default();
            workload_env.records = stored.records;
            workload_env.memory = stored.memory;
            workload_env.has_lost_a_store = true;
            self.env.changes += 1;

            // Tell the cluster what Ostler has forgotten, so that the invariant checks do not expect Ostler to know it.
            match &mut workload_env.cluster {
                AnyCluster::Polars(polars) => polars.request_lost = true,
                AnyCluster::Kube(kube) => {
                    let recorded =
                        workload_env.records.values().filter_map(|record| record.state().node()).collect();
                    kube.forget_nodes_except(&recorded);
                }
                AnyCluster::Ray(_) => {}
            }
        }
    }

    /// Kills Ostler at the engine output that has resulted in `actions`.
    pub(crate) fn crash_with(&mut self, mode: CrashMode, actions: &[SimAction]) {
        let calls = outgoing_calls(actions);
        match mode {
            CrashMode::Before => self.crash(Vec::new()),
            CrashMode::Done => self.crash(calls),
            CrashMode::Late => {
                let incarnation = self.incarnation;
                self.incarnations_with_late_calls.insert(incarnation);
                for call in calls {
                    self.schedule_with_latency(self.env.now, QueuedEvent::CallArrives { incarnation, call });
                }
                self.crash(Vec::new());
            }
        }
    }

    /// Serves `last_calls`, kills Ostler, and schedules the restart that a supervisor would make.
    fn crash(&mut self, last_calls: Vec<Call>) {
        for call in last_calls {
            self.trace.log_call(self.env.now, &call);
            let _lost_reply = self.env.serve(call);
        }

        if let Some(process) = self.process.take() {
            process.kill();
        }
        // The simulated cluster holds Ostler's in-memory drain state, which is lost with the process.
        for cluster in self.env.kube_clusters() {
            cluster.drainer = Default::default();
        }
        self.paused_until = self.env.now;
        self.trace.log(self.env.now, || "Ostler is killed".to_owned());

        let restart_at = self.env.now + self.scenario.speed.restart;
        self.env.faults_until = self.env.faults_until.max(restart_at);
        self.schedule(restart_at, QueuedEvent::Boot);
    }

    /// Adds to `forks` a copy of the simulation that has crashed at this output, for each [`CrashMode`]. `is_write` is
    /// whether the output is a commit or an effect.
    pub(crate) fn fork_crashes(&mut self, output: u64, is_write: bool, actions: &[SimAction]) {
        for mode in CrashMode::ALL {
            // If no write is affected, the other modes give the same result as `Before`.
            let is_distinct = match mode {
                CrashMode::Before => true,
                CrashMode::Done => is_write,
                CrashMode::Late => is_write || self.queue.values().any(is_write_in_flight),
            };
            if is_distinct {
                let mut fork = self.fork();
                fork.crash_with(mode, actions);
                if let Some(forks) = &mut self.forks {
                    forks.push((CrashPoint { output, mode }, fork));
                }
            }
        }
    }

    /// Copies the simulation without the Ostler process and its events. In-flight calls are kept.
    fn fork(&self) -> Self {
        Self {
            env: self.env.fork(),
            trace: Trace::default(),
            plans: self.plans.clone(),
            snapshots: None,
            notes: None,
            published: None,
            scenario: self.scenario.clone(),
            crashes: self.crashes.clone(),
            process: None,
            incarnations_with_late_calls: self.incarnations_with_late_calls.clone(),
            queue: self
                .queue
                .iter()
                .filter_map(|(key, event)| Some((*key, copy_external_event(event)?)))
                .collect(),
            latency: self.latency.clone(),
            checks: check::all(),
            violation: None,
            forks: None,
            ..*self
        }
    }
}

fn is_write_in_flight(event: &QueuedEvent) -> bool {
    matches!(
        event,
        QueuedEvent::CallArrives { call: Call::Commit(..) | Call::RunEffect(..) | Call::Cancel(..), .. }
    )
}

/// Copies an event, or returns `None` if the event is addressed to the Ostler process.
fn copy_external_event(event: &QueuedEvent) -> Option<QueuedEvent> {
    match event {
        QueuedEvent::Tick => Some(QueuedEvent::Tick),
        QueuedEvent::Timeline(index) => Some(QueuedEvent::Timeline(*index)),
        QueuedEvent::BackUp(index) => Some(QueuedEvent::BackUp(*index)),
        QueuedEvent::Boot => Some(QueuedEvent::Boot),
        QueuedEvent::CallArrives { incarnation, call } => {
            Some(QueuedEvent::CallArrives { incarnation: *incarnation, call: call.clone() })
        }
        QueuedEvent::ReplyArrives { .. } | QueuedEvent::Deliver { .. } | QueuedEvent::Poll { .. } => None,
    }
}

fn outgoing_calls(actions: &[SimAction]) -> Vec<Call> {
    let mut calls = Vec::new();
    for action in actions {
        if let SimAction::Send { call, .. } = action {
            calls.push(call.clone());
        }
    }
    calls
}
