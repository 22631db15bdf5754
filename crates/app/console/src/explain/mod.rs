//! The logic of `ostler explain` and of the web console's details panel.
//!
//! A name is first resolved to pools, machines, pods and other objects: by `find` in the current status, and by `past`
//! in the archive of *disruptions*, which are past drains of Kubernetes nodes. Each match then gets an [`Explanation`]
//! of its state, the planner's reasons, advice on how to change it, and its entries in the *journal*, the log of
//! Ostler's decisions.

mod advice;
mod facts;
mod find;
mod past;
mod pod;
mod remedy;

pub use facts::explanation;
pub use find::{ExplainQuery, SearchResult, find, kind_and_name, most_similar_name};
pub use past::{PastDisruptions, find_with_past};

use crate::humanize::{ReasonText, reason_doc};
use crate::inventory::PodShare;
use crate::japanese;
use crate::language::Language;
use crate::read_model::{JournalLine, ReadModel};
use serde::Serialize;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;

/// The maximum number of objects that are explained for one name.
pub const SHOWN_MAX: usize = 20;
/// The maximum number of journal entries that the web console shows for one object.
const JOURNAL_LINES: usize = 20;
/// The number of lines shown from the end of a machine's log.
const LOG_LINES: usize = 10;
/// How many bytes are read from the end of a machine's log.
const LOG_BYTES: u64 = 8 * 1024;

/// The state of one object, and the reasons for it.
#[derive(Debug, Serialize)]
pub struct Explanation {
    /// The kind of object, such as `pool`, `instance` (a machine that Ostler manages), `node` or `pod`.
    pub kind: &'static str,
    /// The workload's term for `kind`, such as `node type` for a pool of Ray.
    #[serde(skip)]
    pub term: &'static str,
    pub name: String,
    /// The workload that the object belongs to. `None` for a provider, and for a workload itself.
    pub workload: Option<String>,
    /// The object's state, in one sentence.
    pub summary: String,
    /// The planner's reasons for that state.
    pub reasons: Vec<ExplainedReason>,
    /// Further details, as a list of names and values.
    pub facts: Vec<Fact>,
    /// The latest journal entries about the object, newest first.
    pub journal: Vec<JournalLine>,
    /// The pods on a Kubernetes node, largest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<PodShare>,
    /// The last lines of the machine's log, if the file is on this host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogTail>,
    /// The provider's details about a machine whose node has not joined. They may name a log file.
    #[serde(skip)]
    pub details: Option<String>,
}

/// The last lines of a log file.
#[derive(Debug, Serialize)]
pub struct LogTail {
    pub path: PathBuf,
    pub lines: Vec<String>,
}

impl LogTail {
    /// Reads the last lines of the file at `path`. Returns `None` if the file cannot be read.
    pub fn read(path: PathBuf) -> Option<Self> {
        let mut file = std::fs::File::open(&path).ok()?;
        let length = file.metadata().ok()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES))).ok()?;
        let mut end = Vec::new();
        file.take(LOG_BYTES).read_to_end(&mut end).ok()?;
        let text = String::from_utf8_lossy(&end);
        let lines: Vec<&str> = text.lines().collect();
        let last = lines[lines.len().saturating_sub(LOG_LINES)..].iter().map(|&line| line.to_owned());
        Some(Self { path, lines: last.collect() })
    }
}

/// A reason, with the documented meaning of its code and advice for the user.
#[derive(Debug, Serialize)]
pub struct ExplainedReason {
    /// The reason's code and sentence.
    #[serde(flatten)]
    pub why: ReasonText,
    /// The meaning of the code, as in `docs/reference/reasons.md`.
    pub meaning: &'static str,
    /// What the user can do. Empty if no action is needed.
    pub advice: String,
}

/// One detail of an explanation, such as `address: 10.0.0.1`.
#[derive(Debug, Serialize)]
pub struct Fact {
    /// The detail's name. Scripts may depend on it, so a released name never changes.
    pub name: String,
    /// A better name to display instead of `name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<&'static str>,
    pub value: String,
}

impl Fact {
    fn new(name: &str, value: String) -> Self {
        Self { name: name.to_owned(), label: None, value }
    }

    /// The name to display.
    pub fn title(&self) -> &str {
        self.label.unwrap_or(&self.name)
    }
}

impl ExplainedReason {
    /// Looks up the meaning and the general advice for the reason's code.
    fn new(why: ReasonText, language: Language) -> Self {
        let (meaning, advice) = reason_doc(&why.code).map_or(("", ""), |doc| (doc.meaning, doc.advice));
        let advice = language.pick([advice, japanese::advice(&why.code).unwrap_or(advice)]);
        Self { meaning, advice: advice.to_owned(), why }
    }
}

impl From<ReasonText> for ExplainedReason {
    fn from(why: ReasonText) -> Self {
        Self::new(why, Language::English)
    }
}

/// Explains every object that `name` matches, for `GET /api/v1/explain`. `workload` restricts the search.
pub(crate) fn explain_all(
    model: &dyn ReadModel,
    name: &str,
    workload: Option<&str>,
    language: Language,
) -> Vec<Explanation> {
    let status = model.status();
    let recent = model.recent_entries();
    let query = ExplainQuery::new(name, workload);

    let past = if PastDisruptions::applies_to(&query)
        && let Some((archive, now)) = model.archive()
    {
        Some(PastDisruptions::search(&archive, &query, now))
    } else {
        None
    };
    let (matches, disruptions) = past::find_with_past_in(&status, past.as_ref(), &query, language);

    let mut explanations = Vec::new();
    for found in matches.iter().take(SHOWN_MAX) {
        let journal = journal_entries_about(found, &recent);
        explanations.push(Explanation { journal, ..facts::explanation_in(found, &status, language) });
    }
    explanations.extend(disruptions);
    explanations
}

/// The first [`JOURNAL_LINES`] entries of `recent` that are about `found`.
fn journal_entries_about(found: &SearchResult<'_>, recent: &[JournalLine]) -> Vec<JournalLine> {
    let subjects: Vec<String> =
        found.subjects().into_iter().map(|(kind, id)| format!("{kind}:{id}")).collect();
    recent
        .iter()
        .filter(|line| subjects.contains(&line.subject))
        .filter(|line| found.workload().is_none_or(|workload| workload == line.workload))
        .take(JOURNAL_LINES)
        .cloned()
        .collect()
}
