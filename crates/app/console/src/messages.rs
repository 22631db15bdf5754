//! Turns the steps and notes of a plan into messages for the journal, the log and the web console.
//!
//! A *step* is a state change of one instance, which is a machine that Ostler manages. A *note* is any other finding of
//! the planner, such as a warning. The *journal* is the log of decisions that Ostler stores.

use crate::language::{BilingualText, CodedText, Language};
use crate::read_model::JournalLine;
use ostler_lifecycle::Event;
use ostler_model::{InstanceId, RemovalCause, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Reason, Step, Subject, Vocabulary};
use std::collections::BTreeMap;

/// Formats the plans of one workload.
#[derive(Debug)]
pub struct PlanFormatter {
    /// The workload's terms for nodes and pools.
    pub vocabulary: Vocabulary,
    /// The provider's details about failed machines, such as their exit status and the location of their logs.
    pub failures: BTreeMap<InstanceId, String>,
}

/// The message for one step or note of a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlanMessage {
    /// The kind of object that the message is about, such as `instance` or `pool`.
    pub kind: &'static str,
    /// The object's name or id.
    pub id: String,
    /// The stable code of the reason.
    pub code: &'static str,
    /// The text in English.
    pub message: String,
    /// The text in Japanese.
    pub ja: String,
}

impl PlanFormatter {
    /// The English message for a step, prefixed with the instance's offering (its pool and kind of machine).
    pub fn step_message(&self, step: &Step, plan: &Plan) -> String {
        format!("{}: {}", step.offering, self.step_text(step, plan, Language::English))
    }

    /// The reason for a step, followed by the provider's details if the machine has failed.
    fn step_text(&self, step: &Step, plan: &Plan, language: Language) -> String {
        let failure = self.failures.get(&step.instance).map_or_else(String::new, |text| format!(" ({text})"));
        reason_sentence(&step.reason, step.event.as_ref(), self.vocabulary, plan.report.at, language)
            + &failure
    }

    /// The messages for all steps of a plan, followed by those for its notes.
    pub fn messages(&self, plan: &Plan) -> impl Iterator<Item = PlanMessage> {
        let steps = plan.steps.iter().map(move |step| PlanMessage {
            kind: "instance",
            id: step.instance.to_string(),
            code: step.reason.code(),
            message: self.step_message(step, plan),
            ja: self.step_text(step, plan, Language::Japanese),
        });
        let notes =
            plan.notes.iter().map(move |note| PlanMessage::from_note(note, self.vocabulary, plan.report.at));
        steps.chain(notes).map(PlanMessage::without_control_characters)
    }
}

/// The sentence for a reason. All steps of a removal have the same reason, so the later ones also state the progress.
pub(crate) fn reason_sentence(
    reason: &Reason,
    event: Option<&Event>,
    vocabulary: Vocabulary,
    at: Timestamp,
    language: Language,
) -> String {
    let progress = match (reason, event) {
        // The machine leaves Ostler's listing, but keeps running under Karpenter.
        (Reason::Removed { cause: RemovalCause::HandedBack }, _) => ["", ""],
        (Reason::Removed { .. }, Some(Event::TerminationRequested { .. })) => {
            ["; terminating its machine", "。マシンの削除を依頼"]
        }
        (Reason::Removed { .. }, Some(Event::MachineGone { .. })) => {
            ["; its machine is gone", "。マシンの削除が完了"]
        }
        _ => ["", ""],
    };
    language.reason(reason, vocabulary, at) + language.pick(progress)
}

impl PlanMessage {
    /// The message for a note.
    pub fn from_note(note: &Note, vocabulary: Vocabulary, at: Timestamp) -> Self {
        let (kind, id) = subject_kind_and_id(&note.subject);
        let CodedText { code, text: BilingualText { text, ja } } =
            CodedText::new(&note.reason, vocabulary, at);
        Self { kind, id, code, message: text, ja }
    }

    /// Replaces control characters with spaces, so that a line break in a user's name cannot forge a log entry.
    fn without_control_characters(self) -> Self {
        let sanitize = |text: String| text.replace(char::is_control, " ");
        Self { id: sanitize(self.id), message: sanitize(self.message), ..self }
    }

    /// Converts the message to the form that the API serves. It has no sequence number, as it is not stored yet.
    pub fn into_journal_line(self, workload: &WorkloadId, at: Timestamp) -> JournalLine {
        JournalLine {
            seq: 0,
            at,
            workload: workload.to_string(),
            subject: format!("{}:{}", self.kind, self.id),
            code: self.code.to_owned(),
            message: self.message,
            ja: self.ja,
        }
    }
}

/// The kind and the id under which the journal records the subject of a note.
fn subject_kind_and_id(subject: &Subject) -> (&'static str, String) {
    match subject {
        Subject::Workload => ("workload", String::new()),
        Subject::Provider(id) => ("provider", id.to_string()),
        Subject::Pool(id) => ("pool", id.to_string()),
        Subject::Instance(id) => ("instance", id.to_string()),
        Subject::Node(id) => ("node", id.to_string()),
        Subject::Demand(description) => ("demand", description.clone()),
        // Something inconsistent in the planner's input.
        Subject::Record(description) => ("record", description.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_was_handed_back_is_not_called_gone() {
        let sentence = |cause: RemovalCause| {
            let reason = Reason::Removed { cause };
            let event = Event::MachineGone { cause };
            reason_sentence(&reason, Some(&event), Vocabulary::Kubernetes, Timestamp(0), Language::English)
        };
        assert!(sentence(RemovalCause::Underused).ends_with("its machine is gone"));
        assert!(sentence(RemovalCause::HandedBack).ends_with("keeps running"));
    }
}
