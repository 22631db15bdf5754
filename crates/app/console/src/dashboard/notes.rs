//! The warnings and informational lines at the top of the web console, in English and Japanese.
//!
//! They come from the report of each workload's latest plan. *Headroom* is spare capacity that is kept free for new
//! work. In *shadow mode*, Ostler only reports what it would do.

use super::{LISTED_MAX, Problem};
use crate::language::{BilingualText, CodedText};
use crate::view::{target_text, warning_text};
use ostler_model::Timestamp;
use ostler_planner::{HeadroomReport, HoldReason, Reason, Report, Vocabulary};
use ostler_wire::{Status, WorkloadStatus};

/// Everything that needs an operator's attention: general notices first, then failing providers, then workloads.
pub(super) fn problems(status: &Status) -> Vec<Problem> {
    let mut problems = Vec::new();
    for notice in &status.notices {
        let reason = CodedText { code: "notice", text: BilingualText::new(|_| notice.clone()) };
        problems.push(Problem { workload: String::new(), reason });
    }

    for provider in &status.providers {
        let Some(failure) = &provider.failure else { continue };
        let reason =
            Reason::ProviderHeld { provider: provider.provider.to_string(), failure: failure.clone() };
        // This reason reads the same for every kind of workload, so any vocabulary will do.
        let text = BilingualText::new(|language| {
            format!("{}: {}", provider.provider, language.reason(&reason, Vocabulary::Ray, status.at))
        });
        problems.push(Problem { workload: String::new(), reason: CodedText { code: reason.code(), text } });
    }

    for workload in &status.workloads {
        for reason in workload_problems(workload, status.at) {
            problems.push(Problem { workload: workload.workload.to_string(), reason });
        }
    }
    problems
}

/// Why scaling is suspended for a workload, followed by its inconsistent records and the planner's warnings.
/// The last two are each cut off at [`LISTED_MAX`], because the dashboard shows no more.
fn workload_problems(workload: &WorkloadStatus, now: Timestamp) -> Vec<CodedText> {
    let vocabulary = Vocabulary::from_kind(&workload.kind);
    let mut problems = Vec::new();

    // `hold` is the reason why scaling is suspended. A failed observation suspends it too, even if no plan has reported
    // that yet.
    let mut hold = workload.report.as_ref().and_then(|report| report.hold.clone());
    if hold.is_none()
        && let Some(failure) = &workload.failure
    {
        hold = Some(HoldReason::Unobserved { failure: Some(failure.clone()) });
    }
    // Shadow mode is a setting and no problem, so it is among the notes.
    if let Some(why) = hold
        && why != HoldReason::Shadow
    {
        problems.push(CodedText::new(&Reason::WorkloadHeld { why }, vocabulary, now));
    }

    let Some(report) = &workload.report else { return problems };
    for fault in report.faults.iter().take(LISTED_MAX) {
        problems.push(CodedText::new(&Reason::BadRecord { fault: fault.clone() }, vocabulary, now));
    }
    for note in report.warnings.iter().take(LISTED_MAX) {
        let text = BilingualText::new(|language| warning_text(note, vocabulary, now, language));
        problems.push(CodedText { code: note.reason.code(), text });
    }
    problems
}

/// The informational lines of a workload: the Polars scheduler's last request, the cost of the headroom, and what
/// Ostler would do outside shadow mode.
pub(super) fn workload_notes(report: &Report, vocabulary: Vocabulary, now: Timestamp) -> Vec<BilingualText> {
    let mut notes = Vec::new();
    if report.hold == Some(HoldReason::Shadow) {
        let reason = Reason::WorkloadHeld { why: HoldReason::Shadow };
        notes.push(BilingualText::new(|language| language.reason(&reason, vocabulary, now)));
    }
    if let Some(target) = &report.target {
        notes.push(BilingualText::new(|language| target_text(target, now, language)));
    }
    if let Some(headroom) = &report.headroom {
        notes.push(BilingualText { text: headroom.text(vocabulary), ja: headroom_in_japanese(headroom) });
    }

    // The two languages may have different numbers of lines. The web console hides a line that is empty.
    let japanese = shadow_actions_in_japanese(report);
    for index in 0..report.would.len().max(japanese.len()) {
        notes.push(BilingualText {
            text: report.would.get(index).cloned().unwrap_or_default(),
            ja: japanese.get(index).cloned().unwrap_or_default(),
        });
    }
    notes
}

/// The launches and removals that shadow mode has suppressed in a Kubernetes cluster.
fn shadow_actions_in_japanese(report: &Report) -> Vec<String> {
    let Some(pods) = &report.pods else { return Vec::new() };
    let mut lines = Vec::new();
    for (pool, count) in &pods.would_launch {
        lines.push(format!("実運用なら、プール {pool} に {count} 台を追加する"));
    }
    for node in pods.would_remove.keys() {
        lines.push(format!("実運用なら、ノード {node} を削除する"));
    }
    lines
}

/// Describes the configured headroom, the number of spare nodes, and their hourly cost.
fn headroom_in_japanese(headroom: &HeadroomReport) -> String {
    let HeadroomReport { machines, price, .. } = headroom;
    let places = headroom.slots_text().unwrap_or_else(|| "なし".to_owned());
    let cost = if price.is_zero() { String::new() } else { format!("、1時間あたり {price}") };
    format!("余裕: {places}。予備のノードは {machines} 台{cost}")
}
