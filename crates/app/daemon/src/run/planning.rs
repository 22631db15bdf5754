//! Runs the planner on a blocking thread, so that a slow plan does not hold up the main loop.
//!
//! The planner works on an immutable snapshot of one workload, so a panic costs only one planning pass (one run of the
//! planner). The panic is caught, the snapshot is saved for a bug report, and the engine gets [`Input::PlanFailed`]
//! instead of a plan.

use crate::clock::elapsed_micros;
use crate::recording::changes::Recorder;
use crate::recording::passes::PassRecorder;
use ostler_engine::Input;
use ostler_model::WorkloadId;
use ostler_planner::{Plan, Snapshot};
use ostler_wire::changes::Kind;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Makes the plan for a snapshot. Tests pass a function that hangs or panics.
pub(crate) type Planner = fn(&Snapshot) -> Plan;

/// Runs the planner in the background, and writes the recordings of `ostler run --record`.
#[derive(Debug, Clone)]
pub(crate) struct PlanRunner {
    planner: Planner,
    /// The main loop's input queue, which receives the plans.
    inputs: mpsc::Sender<Input>,
    /// The directory for the recordings of planning passes and of each workload's changes. `None` turns recording off.
    record_dir: Option<PathBuf>,
    /// Records the changes of each workload, if `record_dir` is set.
    recorders: Arc<Mutex<BTreeMap<WorkloadId, Recorder>>>,
    /// Records the planning passes of each workload, if `record_dir` is set.
    pass_recorders: Arc<Mutex<BTreeMap<WorkloadId, PassRecorder>>>,
    /// The directory for the snapshots of planning passes that failed.
    rescue_dir: PathBuf,
}

impl PlanRunner {
    pub(crate) fn new(
        planner: Planner,
        inputs: mpsc::Sender<Input>,
        record_dir: Option<PathBuf>,
        rescue_dir: PathBuf,
    ) -> Self {
        Self {
            planner,
            inputs,
            record_dir,
            recorders: Arc::default(),
            pass_recorders: Arc::default(),
            rescue_dir,
        }
    }

    /// Starts to plan for a snapshot, and sends the result to the main loop. `on_finished` is called with the time that
    /// the planner took, even if it panicked.
    pub(crate) fn spawn_plan(
        &self,
        snapshot: Arc<Snapshot>,
        on_finished: impl FnOnce(std::time::Duration) + Send + 'static,
    ) {
        let runner = self.clone();
        tokio::task::spawn_blocking(move || {
            let start = std::time::Instant::now();
            let result = catch_unwind(AssertUnwindSafe(|| (runner.planner)(&snapshot)));
            on_finished(start.elapsed());
            let workload = snapshot.workload.clone();
            tracing::debug!(%workload, micros = elapsed_micros(start), "planned");

            if let Some(dir) = &runner.record_dir {
                runner.record_changes(dir, &snapshot);
            }
            let input = match result {
                Ok(plan) => {
                    if let Some(dir) = &runner.record_dir {
                        runner.record_pass(dir, &snapshot, &plan);
                    }
                    Input::Planned { workload, plan }
                }
                Err(panic) => {
                    runner.save_failed_snapshot(&snapshot);
                    Input::PlanFailed { workload, message: panic_message(panic.as_ref()) }
                }
            };

            // Sending fails only if the daemon is stopping.
            let _ = runner.inputs.blocking_send(input);
        });
    }

    /// Starts a search for savings on a thread of its own, and sends the result to the main loop.
    pub(crate) fn spawn_search(&self, snapshot: Arc<Snapshot>) {
        let runner = self.clone();
        tokio::task::spawn_blocking(move || {
            let start = std::time::Instant::now();
            let result = catch_unwind(AssertUnwindSafe(|| ostler_planner::search_for_savings(&snapshot)));
            let workload = snapshot.workload.clone();
            tracing::debug!(%workload, micros = elapsed_micros(start), "searched for savings");

            if result.is_err() {
                // Without the last result, a plan of the saved snapshot repeats the search that has failed.
                runner.save_failed_snapshot(&Snapshot { last_search: None, ..Snapshot::clone(&snapshot) });
            }
            let result = result.map_err(|panic| panic_message(panic.as_ref()));

            // Sending fails only if the daemon is stopping.
            let _ =
                runner.inputs.blocking_send(Input::Searched { workload, snapshot_at: snapshot.now, result });
        });
    }

    /// Records how the workload has changed since its previous snapshot.
    fn record_changes(&self, dir: &Path, snapshot: &Snapshot) {
        let mut recorders = self.recorders.lock();
        let recorder = recorders.entry(snapshot.workload.clone()).or_insert_with(|| {
            Recorder::new(dir, snapshot.workload.clone(), Kind::from_policy(&snapshot.policy))
        });
        if let Some(Ok(state)) = snapshot.state.as_ref().map(|observed| &observed.result) {
            recorder.set_cluster_id(state);
        }
        recorder.record(snapshot.now, |differ| differ.diff_snapshot(snapshot));
    }

    /// Records a snapshot with its plan.
    fn record_pass(&self, dir: &Path, snapshot: &Snapshot, plan: &Plan) {
        // Write without the lock, so that a large workload does not delay the plans of the others.
        let mut recorder = self.pass_recorders.lock().remove(&snapshot.workload).unwrap_or_default();
        recorder.record(dir, snapshot, Some(plan));
        self.pass_recorders.lock().insert(snapshot.workload.clone(), recorder);
    }

    /// Saves a snapshot for which the planner panicked, or made a plan that failed the engine's safety checks.
    pub(crate) fn save_failed_snapshot(&self, snapshot: &Snapshot) {
        // A new recorder has no base, so the file is whole and can be attached to a bug report alone.
        PassRecorder::default().record(&self.rescue_dir, snapshot, None);
    }
}

/// Extracts the message from the payload of a panic, which is usually a `&str` or a `String`.
fn panic_message(payload: &(dyn std::any::Any + Send)) -> String {
    if let Some(message) = payload.downcast_ref::<&str>() {
        (*message).to_owned()
    } else if let Some(message) = payload.downcast_ref::<String>() {
        message.clone()
    } else {
        "no message".to_owned()
    }
}
