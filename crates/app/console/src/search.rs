//! Full-text search in the journal for the web console, and the URL form of journal queries for the command line.
//!
//! The *journal* is the log of decisions in Ostler's state store. Past drains and evictions are also kept in an
//! *archive*, which reaches further back.

use crate::disruptions::{DisruptionEvent, query_with_archive};
use crate::language::Language;
use crate::messages::reason_sentence;
use crate::read_model::{JournalLine, ReadModel};
use ostler_lifecycle::Event;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Reason, Vocabulary};
use ostler_store::{JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, StoreError, Subject};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// The number of entries in one page of results.
const PAGE_SIZE: u32 = 200;
/// The maximum number of queries for one non-ASCII search. Ten cover a journal of the default size.
const BATCHES_MAX: usize = 10;

/// A [`JournalQuery`] as the URL parameters of `/api/v1/entries`.
#[derive(Debug, Serialize, Deserialize)]
pub struct EntryQuery {
    workload: Option<WorkloadId>,
    /// The kind of the entries' subject, such as `pool`.
    kind: Option<String>,
    /// The id of the entries' subject.
    id: Option<String>,
    since: Option<Timestamp>,
    /// Selects the entries after this sequence number, oldest first. Without it, the newest come first.
    after: Option<u64>,
    limit: Option<u32>,
    /// Whether to also search the archive of disruptions, which reaches further back than the journal but is slower.
    #[serde(default)]
    pub archived: bool,
}

impl From<&JournalQuery> for EntryQuery {
    fn from(query: &JournalQuery) -> Self {
        let (kind, id) = query.subject.clone().map(|subject| (subject.kind, subject.id)).unzip();
        let after = match query.order {
            Order::OldestFirst => Some(query.after_seq),
            Order::NewestFirst => None,
        };
        Self {
            workload: query.workload.clone(),
            kind,
            id,
            since: query.since,
            after,
            limit: Some(query.limit),
            archived: false,
        }
    }
}

impl From<EntryQuery> for JournalQuery {
    fn from(EntryQuery { workload, kind, id, since, after, limit, .. }: EntryQuery) -> Self {
        Self {
            workload,
            subject: kind.map(|kind| Subject { kind, id: id.unwrap_or_default() }),
            since,
            after_seq: after.unwrap_or(0),
            limit: limit.unwrap_or(PAGE_SIZE),
            order: if after.is_some() { Order::OldestFirst } else { Order::NewestFirst },
            ..Self::default()
        }
    }
}

/// One page of the stored entries that contain `text`, newest first, starting below the sequence number `before_seq`.
/// `vocabulary_of` maps the name of a workload to its terms for nodes and pools: those of Ray, Kubernetes or Polars.
pub(crate) fn search_stored(
    model: &dyn ReadModel,
    text: &str,
    before_seq: Option<u64>,
    vocabulary_of: impl Fn(&str) -> Vocabulary,
) -> Result<Vec<JournalLine>, StoreError> {
    let translate = |record: JournalRecord| {
        let ja = japanese_message(&record, vocabulary_of(record.workload.as_str())).unwrap_or_default();
        JournalLine { ja, ..journal_line(record) }
    };

    // The store has the English messages, so it can search for ASCII text itself.
    if text.is_ascii() {
        let text = text.trim();
        let text = if text.is_empty() { None } else { Some(text.to_owned()) };
        let query = JournalQuery { text, before_seq, limit: PAGE_SIZE, ..JournalQuery::default() };
        return Ok(query_with_archive(model, &query)?.into_iter().map(translate).collect());
    }

    // For other text, the entries have to be translated first. Most messages repeat, so cache the result for each.
    let text = text.trim().to_lowercase();
    let mut query = JournalQuery { before_seq, limit: MAX_QUERY_LIMIT, ..JournalQuery::default() };
    let mut matches_by_message = HashMap::new();
    let mut found = Vec::new();
    for _ in 0..BATCHES_MAX {
        for record in query_with_archive(model, &query)? {
            query.before_seq = Some(record.seq);
            let key = (record.workload.clone(), record.entry.message.clone());
            let message_matches = *matches_by_message.entry(key).or_insert_with(|| {
                let line = translate(record.clone());
                any_contains([&line.message, &line.ja], &text)
            });
            if message_matches || any_contains([&record.entry.subject.id], &text) {
                found.push(translate(record));
            }
            if found.len() == PAGE_SIZE as usize {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

/// One page of the `lines` that contain `text`. Used for the recent entries in memory if there is no store.
pub(crate) fn search_recent(lines: Vec<JournalLine>, text: &str) -> Vec<JournalLine> {
    let text = text.trim().to_lowercase();
    let has_text =
        |line: &JournalLine| any_contains([&line.message, &line.ja, &line.code, &line.subject], &text);
    lines.into_iter().filter(has_text).take(PAGE_SIZE as usize).collect()
}

/// Whether any of `fields` contains the lowercase `text`, ignoring case.
/// Backticks are ignored too, because text that is copied from the web console has none.
fn any_contains<const N: usize>(fields: [&String; N], text: &str) -> bool {
    fields.iter().any(|field| field.replace('`', "").to_lowercase().contains(&text.replace('`', "")))
}

/// Builds the Japanese message of an entry from its structured data. Returns `None` if the data has an unknown form.
fn japanese_message(record: &JournalRecord, vocabulary: Vocabulary) -> Option<String> {
    #[derive(Deserialize)]
    struct Data {
        reason: Reason,
        event: Option<Event>,
    }

    if let Ok(event) = serde_json::from_str::<DisruptionEvent>(&record.entry.data) {
        return Some(event.text(Language::Japanese));
    }
    let Data { reason, event } = serde_json::from_str(&record.entry.data).ok()?;
    let text_in = |language| reason_sentence(&reason, event.as_ref(), vocabulary, record.entry.at, language);
    // The provider's details about a failed machine are not in the data, so copy them from the English message.
    let details = record.entry.message.split_once(&text_in(Language::English)).map_or("", |(_, rest)| rest);
    Some(text_in(Language::Japanese) + details)
}

/// Converts a stored entry to the form in which it is displayed, without a Japanese translation.
pub fn journal_line(record: JournalRecord) -> JournalLine {
    let JournalRecord { seq, workload, entry } = record;
    let subject = match (entry.subject.kind, entry.subject.id) {
        (kind, id) if id.is_empty() => kind,
        (kind, id) => format!("{kind}:{id}"),
    };
    JournalLine {
        seq,
        at: entry.at,
        workload: workload.to_string(),
        subject,
        code: entry.code,
        message: entry.message,
        ja: String::new(),
    }
}
