//! Why something waits, stays, goes, or was refused: what `ostler explain` prints and the page shows.

mod advice;
mod facts;
mod find;
mod past;
mod pod;
mod remedy;

pub use facts::explanation;
pub use find::{Found, Wanted, find, kind_and_name, nearest};
pub use past::{Past, find_with_past};

use crate::japanese;
use crate::language::Language;
use crate::read_model::{JournalLine, ReadModel};
use crate::words::{Why, meaning};
use serde::Serialize;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;

/// Things that are explained at one time.
pub const SHOWN_MAX: usize = 20;
/// Entries of the journal that the page shows of each.
const JOURNAL_LINES: usize = 20;
/// Lines of a machine's log that are shown, and how much of its end is searched for them.
const LOG_LINES: usize = 10;
const LOG_BYTES: u64 = 8 * 1024;

/// What there is to say about one thing.
#[derive(Debug, Serialize)]
pub struct Explanation {
    /// `pool`, `instance`, `node`, `pod` …
    pub kind: &'static str,
    /// The same in the terms of the workload's users.
    #[serde(skip)]
    pub term: &'static str,
    pub name: String,
    pub workload: Option<String>,
    /// In one sentence.
    pub summary: String,
    /// Why it is so.
    pub reasons: Vec<Because>,
    /// What else is known.
    pub facts: Vec<Fact>,
    /// Newest first.
    pub journal: Vec<JournalLine>,
    /// The end of the machine's log, if it is on this host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogEnd>,
    /// What the provider knows of a machine whose node has not joined; it may name a log.
    #[serde(skip)]
    pub details: Option<String>,
}

/// The last lines of a log.
#[derive(Debug, Serialize)]
pub struct LogEnd {
    /// Its file.
    pub path: PathBuf,
    pub lines: Vec<String>,
}

impl LogEnd {
    /// `None` if the file cannot be read.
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

/// A reason, with what its code means.
#[derive(Debug, Serialize)]
pub struct Because {
    /// The reason.
    #[serde(flatten)]
    pub why: Why,
    /// What it means.
    pub meaning: &'static str,
    /// What to do about it; empty if nothing needs doing.
    pub advice: String,
}

/// Something that is known.
#[derive(Debug, Serialize)]
pub struct Fact {
    /// What it is about.
    pub name: String,
    /// What people are shown in place of the name, which stays as it was released because programs read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<&'static str>,
    /// What is so.
    pub value: String,
}

impl Fact {
    fn new(name: &str, value: String) -> Self {
        Self { name: name.to_owned(), label: None, value }
    }

    /// The name for people.
    pub fn title(&self) -> &str {
        self.label.unwrap_or(&self.name)
    }
}

impl Because {
    fn new(why: Why, language: Language) -> Self {
        let (meaning, advice) = meaning(&why.code).map_or(("", ""), |doc| (doc.meaning, doc.advice));
        let advice = language.pick([advice, japanese::advice(&why.code).unwrap_or(advice)]);
        Self { meaning, advice: advice.to_owned(), why }
    }
}

impl From<Why> for Because {
    fn from(why: Why) -> Self {
        Self::new(why, Language::English)
    }
}

/// Everything that the words may mean, with what happened to it lately.
pub(crate) fn explained(
    model: &dyn ReadModel,
    what: &str,
    workload: Option<&str>,
    language: Language,
) -> Vec<Explanation> {
    let (status, recent) = (model.status(), model.recent());
    let wanted = Wanted::new(what, workload);
    let archive = Past::may_have(&wanted).then(|| model.archive()).flatten();
    let past = archive.map(|(archive, now)| Past::search(&archive, &wanted, now));
    let (found, disruptions) = past::find_with_past_in(&status, past.as_ref(), &wanted, language);
    let lately = |one: &Found<'_>| -> Vec<JournalLine> {
        let subjects: Vec<String> =
            one.subjects().into_iter().map(|(kind, id)| format!("{kind}:{id}")).collect();
        let of = |line: &&JournalLine| {
            subjects.contains(&line.subject)
                && one.workload().is_none_or(|workload| workload == line.workload)
        };
        recent.iter().filter(of).take(JOURNAL_LINES).cloned().collect()
    };
    let each = found.iter().take(SHOWN_MAX);
    each.map(|one| Explanation { journal: lately(one), ..facts::explanation_in(one, &status, language) })
        .chain(disruptions)
        .collect()
}
