//! What a plan did and why, line by line: for the journal, and for everybody who watches.

use crate::language::{Coded, Language, Text};
use crate::read_model::JournalLine;
use ostler_lifecycle::Event;
use ostler_model::{InstanceId, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Reason, Step, Subject, Vocabulary};
use std::collections::BTreeMap;

/// How a plan is told.
#[derive(Debug)]
pub struct Wording {
    /// The terms of the workload's users.
    pub terms: Vocabulary,
    /// What the provider knows of machines that failed: how they ended, and where their logs are.
    pub failures: BTreeMap<InstanceId, String>,
}

/// What a step or a note says, for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// What it is about: `instance`, `pool` …
    pub kind: &'static str,
    pub id: String,
    /// The stable code of the reason.
    pub code: &'static str,
    /// In words.
    pub message: String,
    /// The same in Japanese.
    pub ja: String,
}

impl Wording {
    /// What a step says.
    pub fn step(&self, step: &Step, plan: &Plan) -> String {
        format!("{}: {}", step.pool, self.step_in(step, plan, Language::English))
    }

    fn step_in(&self, step: &Step, plan: &Plan, language: Language) -> String {
        let failure = self.failures.get(&step.instance).map_or_else(String::new, |text| format!(" ({text})"));
        sentence(&step.reason, step.event.as_ref(), self.terms, plan.report.at, language) + &failure
    }

    /// Each step and each note as one line. Users choose names, and a line break in one must not begin another entry.
    pub fn lines(&self, plan: &Plan) -> impl Iterator<Item = Line> {
        let at = plan.report.at;
        let step = move |step: &Step| Line {
            kind: "instance",
            id: step.instance.to_string(),
            code: step.reason.code(),
            message: self.step(step, plan),
            ja: self.step_in(step, plan, Language::Japanese),
        };
        let note = move |note: &Note| Line::note(note, self.terms, at);
        let one_line = |text: String| text.replace(char::is_control, " ");
        let lines = plan.steps.iter().map(step).chain(plan.notes.iter().map(note));
        lines.map(move |line| Line { id: one_line(line.id), message: one_line(line.message), ..line })
    }
}

/// A reason in words. Every step of a removal has the same one, so the later steps add how far it has come.
pub(crate) fn sentence(
    reason: &Reason,
    event: Option<&Event>,
    terms: Vocabulary,
    at: Timestamp,
    language: Language,
) -> String {
    let stage = match (reason, event) {
        (Reason::Removed { .. }, Some(Event::TerminationRequested { .. })) => {
            ["; terminating its machine", "。マシンの削除を依頼"]
        }
        (Reason::Removed { .. }, Some(Event::MachineGone { .. })) => {
            ["; its machine is gone", "。マシンの削除が完了"]
        }
        _ => ["", ""],
    };
    language.reason(reason, terms, at) + language.pick(stage)
}

impl Line {
    /// What a note says.
    pub fn note(note: &Note, terms: Vocabulary, at: Timestamp) -> Self {
        let (kind, id) = subject(&note.subject);
        let Coded { code, text: Text { text, ja } } = Coded::new(&note.reason, terms, at);
        Self { kind, id, code, message: text, ja }
    }

    /// The line as the API shows it before it is stored.
    pub fn of(self, workload: &WorkloadId, at: Timestamp) -> JournalLine {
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

/// What a note is about, as a kind and a name.
fn subject(subject: &Subject) -> (&'static str, String) {
    match subject {
        Subject::Workload => ("workload", String::new()),
        Subject::Provider(id) => ("provider", id.to_string()),
        Subject::Pool(id) => ("pool", id.to_string()),
        Subject::Instance(id) => ("instance", id.to_string()),
        Subject::Node(id) => ("node", id.to_string()),
        Subject::Demand(words) => ("demand", words.clone()),
        Subject::Record(words) => ("record", words.clone()),
    }
}
