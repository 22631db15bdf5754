//! Watches the progress of `ostler down`, and decides when it has finished: when neither Ostler's stored records of its
//! machines nor the providers' own lists have a machine left.

use crate::exit::print_stderr;
use ostler_console::{MachineView, ReadModel, view};
use ostler_daemon::{Connections, StatusStore, is_refusal};
use ostler_lifecycle::StateName;
use ostler_model::{CloudId, CloudPhase, Millis, NodeKind, WorkloadId};
use ostler_planner::Report;
use ostler_wire::Status;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause before the providers are listed again, if a listing failed or still had a machine.
const RELIST_INTERVAL: Duration = Duration::from_secs(2);
/// How long after the grace period the providers may take to terminate the last machine.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(300);
/// If a cluster still rejects Ostler's requests this shortly before the grace period ends, the shutdown is aborted.
const ABORT_MARGIN: Duration = Duration::from_secs(10);

/// Polls the status of the main loop during a shutdown.
pub(super) struct ShutdownWatch {
    pub(super) connections: Arc<Connections>,
    /// The workloads that are being shut down.
    pub(super) workloads: BTreeSet<WorkloadId>,
    /// How long running work gets to finish.
    pub(super) grace: Millis,
    /// Whether to abort if the nodes cannot be drained. False with `--now` or `--cluster-gone`.
    pub(super) must_drain: bool,
    /// How long a machine may still appear for a launch that was in progress when Ostler stopped. Zero if there was
    /// none.
    pub(super) appears_within: Millis,
}

/// The latest state of the shutdown.
#[derive(Default)]
pub(super) struct ShutdownOutcome {
    /// Whether no record is left, and a later listing of every provider has shown no machine to terminate.
    pub(super) is_complete: bool,
    /// The number of machines that the main loop has terminated.
    pub(super) terminated: usize,
    /// The provider ids of the machines that keep running because Ostler did not launch them, or launched them for
    /// another cluster.
    pub(super) kept: Vec<Option<CloudId>>,
    /// Machines that are yet to be terminated.
    pub(super) remaining: Vec<MachineView>,
    /// The latest plan's report of each workload with machines that have its tags, but may belong to another cluster.
    /// Those machines are left running.
    pub(super) unowned: Vec<(WorkloadId, Report)>,
    /// One message for each listed machine whose tags are damaged.
    pub(super) unreadable: Vec<String>,
}

impl ShutdownOutcome {
    /// Takes the counts and lists from the main loop's current status.
    fn update(&mut self, status: &Status, store: &StatusStore) {
        self.remaining = remaining_machines(status);
        self.terminated = store.counters().terminated.values().sum::<u64>() as usize;

        self.kept.clear();
        self.unowned.clear();
        for workload in &status.workloads {
            let Some(report) = &workload.report else { continue };
            let kept = report.instances.iter().filter(|record| record.kept.is_some());
            self.kept.extend(kept.map(|record| record.cloud.clone()));
            if !report.unowned.is_empty() {
                self.unowned.push((workload.workload.clone(), report.clone()));
            }
        }
    }
}

impl ShutdownWatch {
    /// Prints the progress until no machine is left, the shutdown times out, or it must be aborted. `outcome` is
    /// updated on every poll, because a signal may cancel this future.
    pub(super) async fn run(&self, store: &StatusStore, outcome: &mut ShutdownOutcome) {
        let started = Instant::now();
        let grace = Duration::from_millis(self.grace.0);
        let mut last_printed = String::new();
        while started.elapsed() < grace + TERMINATION_TIMEOUT {
            tokio::time::sleep(POLL_INTERVAL).await;

            // Before every workload has a plan, an empty list of machines means nothing.
            let status = store.status();
            let planned = status.workloads.iter().filter(|workload| workload.report.is_some()).count();
            if planned < self.workloads.len() {
                continue;
            }
            outcome.update(&status, store);
            if let Some(reason) = self.reason_to_abort(&status, started.elapsed()) {
                return print_stderr(&reason);
            }

            let progress = if !outcome.remaining.is_empty() {
                describe_progress(&status, &outcome.remaining, grace.saturating_sub(started.elapsed()))
            } else if started.elapsed() < Duration::from_millis(self.appears_within.0) {
                format!("waiting {} for machines that were being launched", self.appears_within)
            } else if let Err(reason) = self.confirm_none_listed(outcome).await {
                tokio::time::sleep(RELIST_INTERVAL).await;
                reason
            } else {
                outcome.is_complete = true;
                return;
            };
            if progress != last_printed {
                print_stderr(&progress);
                last_printed = progress;
            }
        }
    }

    /// Returns a message if the grace period is about to end while a cluster rejects Ostler's requests. The machines
    /// would then be terminated although none of their pods could be evicted.
    fn reason_to_abort(&self, status: &Status, elapsed: Duration) -> Option<String> {
        let time_left = Duration::from_millis(self.grace.0).checked_sub(elapsed)?;
        if !self.must_drain || time_left > ABORT_MARGIN || remaining_machines(status).is_empty() {
            return None;
        }

        status.workloads.iter().find_map(|workload| {
            let refusal = workload.failure.as_ref().filter(|failure| is_refusal(failure))?;
            Some(format!("stopping, because workload {} cannot be drained: {refusal}", workload.workload))
        })
    }

    /// Lists every provider once more, because a machine that has just appeared has no record yet. Fails if a provider
    /// cannot be listed, or still has a machine to terminate.
    async fn confirm_none_listed(&self, outcome: &mut ShutdownOutcome) -> Result<(), String> {
        // First cancel the launches that have no machine yet, so that none can appear after the listing.
        self.connections.cancel_open_launches().await.map_err(|error| error.to_string())?;
        let listings = self.connections.list_all().await.map_err(|error| error.to_string())?;
        outcome.unreadable = listings.values().flat_map(|listing| listing.skipped.clone()).collect();

        let unowned = outcome.unowned.iter().flat_map(|(_, report)| &report.unowned);
        let left_alone: BTreeSet<_> =
            unowned.map(|machine| &machine.cloud).chain(outcome.kept.iter().flatten()).collect();
        for machine in listings.values().flat_map(|listing| &listing.instances) {
            let is_worker = machine.launched_for.is_some() && machine.kind == NodeKind::Worker;
            let is_owned = self.workloads.contains(&machine.workload) && !left_alone.contains(&machine.id);
            if is_worker && is_owned && machine.phase != CloudPhase::Stopping {
                return Err(format!("machine {} is still listed", machine.id));
            }
        }
        Ok(())
    }
}

/// The machines that are yet to be terminated. Those that Ostler did not launch are marked as kept, and do not count.
fn remaining_machines(status: &Status) -> Vec<MachineView> {
    let reports = status.workloads.iter().filter_map(|workload| workload.report.as_ref());
    let records = reports.flat_map(|report| &report.instances);
    let views = view(status).workloads.into_iter().flat_map(|workload| workload.machines);
    records.zip(views).filter(|(record, _)| record.kept.is_none()).map(|(_, view)| view).collect()
}

/// A line such as "2 draining, 1 terminating", followed by one line for each problem of a provider or workload.
fn describe_progress(status: &Status, remaining: &[MachineView], grace_left: Duration) -> String {
    use StateName::{DrainRequested, Draining, Running, UndrainRequested};
    let draining = remaining
        .iter()
        .filter(|machine| matches!(machine.state, Running | DrainRequested | Draining | UndrainRequested))
        .count();
    let mut text = format!("{draining} draining, {} terminating", remaining.len() - draining);
    if draining > 0 && !grace_left.is_zero() {
        text += &format!("; running work has up to {} min left", grace_left.as_secs().div_ceil(60).max(1));
    }

    let view = view(status);
    for provider in &view.providers {
        if let Some(failure) = &provider.failure {
            text += &format!("\nprovider {}: {failure}", provider.name);
        }
    }
    for workload in view.workloads {
        let name = workload.name;
        for warning in &workload.warnings {
            text += &format!("\n{name}: {}", warning.text);
        }
        // `hold` is the reason why the planner does not scale the workload at present.
        if let Some(hold) = workload.hold {
            text += &format!("\n{name}: cannot drain: {}. `--now` terminates without draining", hold.text);
        }
    }
    text
}
