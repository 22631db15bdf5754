//! Scales a Polars cluster to the number of workers that its scheduler requests.
//!
//! Polars has no drains. Instead, each request of the scheduler says which workers must be kept. A removal is a single
//! committed step, so a worker that a later request keeps is either already terminated or stays.
//!
//! The last accepted request is the *target*. The stateless policy in `scaling::polars` decides, and this module
//! applies the decision to the [`Draft`], the plan being built. An offering is one kind of machine of a pool.

pub(crate) mod scale_request;
pub(crate) mod snapshot_view;
pub(crate) mod worker_protection;

use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use crate::report::TargetReport;
use crate::steps::overrides::hold_if_paused;
use crate::steps::scale::execute;
use crate::supply::generations;
use crate::supply::markets::{self, LabelRule};
use alloc::vec::Vec;
use ostler_model::{OfferingIx, Timestamp};
use ostler_scaling::polars::{self, Decision, Worker};
use ostler_scaling::ray::types::KeepReason;
use snapshot_view::SnapshotView;

/// Launches or removes workers until their number matches the last accepted request. During a pause, only fills in the
/// report.
pub(crate) fn scale(draft: &mut Draft<'_>, observed_at: Timestamp) {
    let view = current_view(draft);
    let (input, instances) = view.scaling_input();
    let decision = polars::decide(&input);
    let serials: Vec<Serial> = instances.iter().map(|instance| instance.serial()).collect();
    draft.report.target = Some(TargetReport::new(&view, &decision));

    // A scheduler that has read the current size does not request it again. So until the first request, remember that
    // size, and replace workers that terminate on their own.
    if draft.memory.polars.target.is_none() {
        let workers = decision.goal.saturating_add(decision.unremovable_surplus);
        draft.memory.polars.initial_workers = if workers > 0 { Some(workers) } else { None };
    }
    // Work counts as displaced (without a machine to run on) while some requested workers cannot be launched.
    draft.has_displaced_work = decision.shortfall > 0;
    for (worker, serial) in input.workers.iter().zip(&serials) {
        draft.explain_kept(*serial, keep_reason(worker));
    }
    if hold_if_paused(draft) {
        return;
    }

    for (&index, &cause) in &decision.removals {
        execute::start_removal(draft, serials[index], cause, observed_at);
    }

    // The policy does not compare prices, so prefer newer instance types and spread spot launches here.
    let launches = generations::upgrade_launches(draft, &decision.launches);
    let declared_size = |offering: OfferingIx| &draft.snapshot.offerings[offering].resources;
    for launch in markets::spread(draft, &launches, LabelRule::MayDiffer, declared_size) {
        execute::queue_launch(draft, &launch);
    }
    report_missed_target(draft, &decision);
}

/// The state of the cluster, including the changes that this plan has made so far.
fn current_view<'d>(draft: &'d Draft<'_>) -> SnapshotView<'d> {
    let snapshot = draft.snapshot;
    SnapshotView {
        now: snapshot.now,
        workload: &snapshot.workload,
        policy: &snapshot.policy,
        offerings: &snapshot.offerings,
        memory: &draft.memory,
        instances: draft.instances.values().collect(),
        listings: &snapshot.listings,
        state: snapshot.state.as_ref(),
    }
}

/// The reason to report for a worker that this plan does not remove.
///
/// The flag `protected` means that the scheduler or an operator keeps the worker. `KeepReason::Protected` is something
/// else: the general reason for a machine that cannot be removed, here because of its provider.
fn keep_reason(worker: &Worker) -> KeepReason {
    if worker.protected {
        KeepReason::KeptByScheduler
    } else if worker.cannot_be_terminated {
        KeepReason::Protected
    } else if worker.stage.is_starting() {
        KeepReason::Starting
    } else {
        KeepReason::CountsTowardTarget
    }
}

/// Reports workers that cannot be launched, and surplus workers that cannot be removed.
fn report_missed_target(draft: &mut Draft<'_>, decision: &Decision) {
    if decision.shortfall > 0 {
        let reason = Reason::TargetShort { missing: decision.shortfall };
        draft.note(Subject::Workload, Severity::Warning, reason);
    }
    if decision.unremovable_surplus > 0 {
        draft.note(
            Subject::Workload,
            Severity::Info,
            Reason::TargetHeld { surplus: decision.unremovable_surplus },
        );
    }
}
