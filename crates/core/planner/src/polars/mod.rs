//! Scales Polars clusters to the number of workers that the scheduler requests. There are no drains: the scheduler says
//! which workers may go. A removal is one committed step, so a worker that a later request keeps is either gone already
//! or stays.

pub(crate) mod scale_request;
pub(crate) mod target_status;
pub(crate) mod worker_stays;

use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use crate::report::TargetReport;
use crate::steps::overrides::hold_if_paused;
use crate::steps::scale::carry_out;
use crate::supply::{generations, markets};
use alloc::vec::Vec;
use ostler_model::Timestamp;
use ostler_scaling::polars::{self, Answer, Worker};
use ostler_scaling::ray::problem::Keep;
use target_status::TargetStatus;

/// New records for what is lacking, ends for what is too much.
pub(crate) fn scale(draft: &mut Draft<'_>, seen_at: Timestamp) {
    let (answer, question, serials, report) = {
        let target_status = target_status(draft);
        let (question, records) = target_status.question();
        let answer = polars::decide(&question);
        let serials: Vec<Serial> = records.iter().map(|record| record.serial()).collect();
        let report = TargetReport::new(&target_status, &answer);
        (answer, question, serials, report)
    };
    if draft.memory.polars.target.is_none() {
        // A scheduler that was told how many workers there are does not ask for them. Those that end by themselves are
        // replaced.
        draft.memory.polars.found =
            Some(answer.goal.saturating_add(answer.held)).filter(|workers| *workers > 0);
    }
    draft.report.target = Some(report);
    draft.displaced = answer.short > 0;
    for (worker, serial) in question.workers.iter().zip(&serials) {
        draft.explain(*serial, Some(why_it_stays(worker)), None);
    }
    if hold_if_paused(draft) {
        return;
    }
    for (&n, &cause) in &answer.removals {
        carry_out::remove(draft, serials[n], cause, seen_at);
    }
    let launches = generations::newest(draft, &answer.launches);
    for launch in
        markets::spread(draft, &launches, false, |offering| &draft.snapshot.offerings[offering].resources)
    {
        carry_out::launch(draft, &launch);
    }
    say(draft, &answer);
}

/// Where the workload stands after what this plan has done so far.
fn target_status<'d>(draft: &'d Draft<'_>) -> TargetStatus<'d> {
    let snapshot = draft.snapshot;
    TargetStatus {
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

/// If it is not removed.
fn why_it_stays(worker: &Worker) -> Keep {
    match worker.stage {
        _ if worker.keep => Keep::Kept,
        _ if worker.unseen => Keep::Protected,
        stage if stage.is_coming() => Keep::Coming,
        _ => Keep::Counted,
    }
}

fn say(draft: &mut Draft<'_>, answer: &Answer) {
    if answer.short > 0 {
        let reason = Reason::TargetShort { missing: answer.short };
        draft.note(Subject::Workload, Severity::Warning, reason);
    }
    if answer.held > 0 {
        draft.note(Subject::Workload, Severity::Info, Reason::TargetHeld { surplus: answer.held });
    }
}
