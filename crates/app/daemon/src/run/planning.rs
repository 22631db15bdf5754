//! Planning off the loop's thread, on an immutable snapshot. A panic of the pure ring costs one pass of one
//! workload: the snapshot is saved as a recording, and the others go on.

use crate::clock::micros;
use crate::recording::changes::Recorder;
use crate::recording::passes::record;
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

/// Plans, and records what was planned if told to.
#[derive(Debug, Clone)]
pub(crate) struct Planning {
    planner: Planner,
    inputs: mpsc::Sender<Input>,
    /// Where every pass that changes something is recorded, and every change of a workload.
    record: Option<PathBuf>,
    recorders: Arc<Mutex<BTreeMap<WorkloadId, Recorder>>>,
    /// Where a pass that failed is recorded.
    rescue: PathBuf,
}

impl Planning {
    pub(crate) fn new(
        planner: Planner,
        inputs: mpsc::Sender<Input>,
        record: Option<PathBuf>,
        rescue: PathBuf,
    ) -> Self {
        Self { planner, inputs, record, recorders: Arc::default(), rescue }
    }

    /// Plans on a thread that may be busy for long. `took` hears how long it took.
    pub(crate) fn plan(
        &self,
        snapshot: Arc<Snapshot>,
        took: impl FnOnce(std::time::Duration) + Send + 'static,
    ) {
        let this = self.clone();
        tokio::task::spawn_blocking(move || {
            let begun = std::time::Instant::now();
            let planned = catch_unwind(AssertUnwindSafe(|| (this.planner)(&snapshot)));
            took(begun.elapsed());
            let workload = snapshot.workload.clone();
            tracing::debug!(%workload, micros = micros(begun), "planned");
            if let Some(dir) = &this.record {
                this.record_changes(dir, &snapshot);
            }
            let input = match planned {
                Ok(plan) => {
                    if let Some(dir) = &this.record {
                        record(dir, &snapshot, Some(&plan));
                    }
                    Input::Planned { workload, plan }
                }
                Err(panic) => {
                    record(&this.rescue, &snapshot, None);
                    let message = panic_text(panic.as_ref());
                    Input::PlanFailed { workload, message }
                }
            };
            let _ = this.inputs.blocking_send(input);
        });
    }

    fn record_changes(&self, dir: &Path, snapshot: &Snapshot) {
        let new = || Recorder::new(dir, snapshot.workload.clone(), Kind::of(&snapshot.policy));
        let mut recorders = self.recorders.lock();
        let recorder = recorders.entry(snapshot.workload.clone()).or_insert_with(new);
        if let Some(Ok(state)) = snapshot.state.as_ref().map(|state| &state.result) {
            recorder.identify(state);
        }
        recorder.record(snapshot.now, |differ| differ.planned(snapshot));
    }

    /// Saves the snapshot of a plan that was dropped.
    pub(crate) fn rescue(&self, snapshot: &Snapshot) {
        record(&self.rescue, snapshot, None);
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|s| (*s).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no message".to_owned())
}
