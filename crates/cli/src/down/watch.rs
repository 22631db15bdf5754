//! Follows a shutdown until the records and the providers agree that no machine is left.

use crate::exit::say;
use ostler_console::{MachineView, ReadModel, view};
use ostler_daemon::{Connections, StatusStore, is_refusal};
use ostler_lifecycle::StateName;
use ostler_model::{CloudId, CloudInstance, CloudPhase, Millis, NodeKind, WorkloadId};
use ostler_planner::Report;
use ostler_wire::Status;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(200);
/// Before the providers are asked again whether they are empty.
const CONFIRM_AGAIN: Duration = Duration::from_secs(2);
/// After running work has had its time, providers get this long to end the last machine.
const PATIENCE: Duration = Duration::from_secs(300);
/// A cluster that refuses to be observed this shortly before the deadline stops the shutdown.
const LAST_CHANCE: Duration = Duration::from_secs(10);

pub(super) struct Watch {
    pub(super) connections: Arc<Connections>,
    pub(super) workloads: BTreeSet<WorkloadId>,
    /// How long running work may take.
    pub(super) grace: Millis,
    /// The operator has not agreed to terminate machines whose cluster does not let Ostler drain them.
    pub(super) must_drain: bool,
    /// For so long, a machine may still appear for a launch that was in progress when Ostler stopped.
    pub(super) appears_within: Millis,
}

/// How far the shutdown has come.
#[derive(Default)]
pub(super) struct Outcome {
    /// No record is left, and a later listing of every provider has shown no machine of ours.
    pub(super) is_complete: bool,
    pub(super) terminated: usize,
    /// Machines that stay because Ostler did not launch them, or did so for another cluster.
    pub(super) kept: Vec<Option<CloudId>>,
    pub(super) left: Vec<MachineView>,
    /// The last reports that name machines without proof of ownership.
    pub(super) unowned: Vec<(WorkloadId, Report)>,
    /// Machines with damaged tags.
    pub(super) unreadable: Vec<String>,
}

impl Watch {
    /// Says what changes, until no machine is left or nobody can be expected to end it any more. `outcome` is kept
    /// current, because the user may interrupt this.
    pub(super) async fn follow(&self, store: &StatusStore, outcome: &mut Outcome) {
        let begun = Instant::now();
        let mut said = String::new();
        while begun.elapsed() < Duration::from_millis(self.grace.0) + PATIENCE {
            tokio::time::sleep(POLL).await;
            let status = store.status();
            if status.workloads.iter().filter(|workload| workload.report.is_some()).count()
                < self.workloads.len()
            {
                continue;
            }
            outcome.left = remaining(&status);
            outcome.terminated = store.counters().terminated.values().sum::<u64>() as usize;
            let reports =
                status.workloads.iter().filter_map(|one| Some((&one.workload, one.report.as_ref()?)));
            let records = reports.clone().flat_map(|(_, report)| &report.instances);
            outcome.kept =
                records.filter(|record| record.kept.is_some()).map(|record| record.cloud.clone()).collect();
            let with_unowned = reports.filter(|(_, report)| !report.unowned.is_empty());
            outcome.unowned =
                with_unowned.map(|(workload, report)| (workload.clone(), report.clone())).collect();
            if let Some(refusal) = self.reason_to_stop(&status, begun.elapsed()) {
                return say(&refusal);
            }

            let progress = if !outcome.left.is_empty() {
                progress(
                    &status,
                    &outcome.left,
                    Duration::from_millis(self.grace.0).saturating_sub(begun.elapsed()),
                )
            } else if begun.elapsed() < Duration::from_millis(self.appears_within.0) {
                format!("waiting {} for machines that were being launched", self.appears_within)
            } else if let Err(why) = self.confirm(outcome).await {
                tokio::time::sleep(CONFIRM_AGAIN).await;
                why
            } else {
                outcome.is_complete = true;
                return;
            };
            if progress != said {
                say(&progress);
                said = progress;
            }
        }
    }

    /// At the deadline, machines are terminated even if none of their pods could be evicted.
    fn reason_to_stop(&self, status: &Status, elapsed: Duration) -> Option<String> {
        let time_left = Duration::from_millis(self.grace.0).checked_sub(elapsed)?;
        if !self.must_drain || time_left > LAST_CHANCE || remaining(status).is_empty() {
            return None;
        }

        status.workloads.iter().find_map(|workload| {
            let refusal = workload.failure.as_ref().filter(|failure| is_refusal(failure))?;
            Some(format!("stopping, because workload {} cannot be drained: {refusal}", workload.workload))
        })
    }

    /// Lists every provider once more. The records alone do not know of a machine that has just appeared.
    async fn confirm(&self, outcome: &mut Outcome) -> Result<(), String> {
        // After this, no machine can come that the listing lacks.
        self.connections.cancel_open_launches().await.map_err(|error| error.to_string())?;
        let listings = self.connections.list_all().await.map_err(|error| error.to_string())?;
        outcome.unreadable = listings.values().flat_map(|listing| listing.skipped.clone()).collect();
        let unowned = outcome.unowned.iter().flat_map(|(_, report)| &report.unowned);
        let unowned: BTreeSet<_> =
            unowned.map(|machine| &machine.cloud).chain(outcome.kept.iter().flatten()).collect();
        let is_left = |machine: &&CloudInstance| {
            let is_worker = machine.launched_for.is_some() && machine.kind == NodeKind::Worker;
            let is_ours = self.workloads.contains(&machine.workload) && !unowned.contains(&machine.id);
            is_worker && is_ours && machine.phase != CloudPhase::Stopping
        };
        let left = listings.values().flat_map(|listing| &listing.instances).find(is_left);
        left.map_or(Ok(()), |machine| Err(format!("machine {} is still listed", machine.id)))
    }
}

/// Those that Ostler did not launch are marked as kept, and stay.
fn remaining(status: &Status) -> Vec<MachineView> {
    let reports = status.workloads.iter().filter_map(|workload| workload.report.as_ref());
    let records = reports.flat_map(|report| &report.instances);
    let views = view(status).workloads.into_iter().flat_map(|workload| workload.machines);
    records.zip(views).filter(|(record, _)| record.kept.is_none()).map(|(_, view)| view).collect()
}

fn progress(status: &Status, left: &[MachineView], grace: Duration) -> String {
    use StateName::{DrainRequested, Draining, Running, UndrainRequested};
    let is_draining = |record: &&MachineView| {
        matches!(record.state, Running | DrainRequested | Draining | UndrainRequested)
    };
    let draining = left.iter().filter(is_draining).count();
    let mut text = format!("{draining} draining, {} terminating", left.len() - draining);
    if draining > 0 && !grace.is_zero() {
        text += &format!("; running work has up to {} min left", grace.as_secs().div_ceil(60).max(1));
    }
    let view = view(status);
    for provider in &view.providers {
        text.extend(
            provider.failure.iter().map(|failure| format!("\nprovider {}: {failure}", provider.name)),
        );
    }
    for workload in view.workloads {
        text.extend(workload.warnings.iter().map(|warning| format!("\n{}: {}", workload.name, warning.text)));
        if let Some(hold) = workload.hold {
            let (name, why) = (workload.name, hold.text);
            text += &format!("\n{name}: cannot drain: {why}. `--now` terminates without draining");
        }
    }
    text
}
