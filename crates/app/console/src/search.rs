//! Past decisions, found by their words.

use crate::disruptions::{Moment, entries};
use crate::language::Language;
use crate::read_model::{JournalLine, ReadModel};
use crate::wording::sentence;
use ostler_lifecycle::Event;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Reason, Vocabulary};
use ostler_store::{JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Order, StoreError, Subject};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// Entries on one page.
const PAGE: u32 = 200;
/// Batches that a search in Japanese reads, which is all of a journal of the default size.
const BATCHES_MAX: usize = 10;

/// A [`JournalQuery`] as the parameters of a URL.
#[derive(Debug, Serialize, Deserialize)]
pub struct EntryQuery {
    workload: Option<WorkloadId>,
    kind: Option<String>,
    id: Option<String>,
    since: Option<Timestamp>,
    /// Follows the journal from this number on, oldest first.
    after: Option<u64>,
    limit: Option<u32>,
    /// Goes on in the archive of disruptions where the journal ends, which takes longer.
    #[serde(default)]
    pub archived: bool,
}

impl From<&JournalQuery> for EntryQuery {
    fn from(query: &JournalQuery) -> Self {
        let (kind, id) = query.subject.clone().map(|subject| (subject.kind, subject.id)).unzip();
        let after = (query.order == Order::OldestFirst).then_some(query.after_seq);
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
            limit: limit.unwrap_or(PAGE),
            order: if after.is_some() { Order::OldestFirst } else { Order::NewestFirst },
            ..Self::default()
        }
    }
}

/// Entries of a store with this text, newest first, from before the one with this number. `words` are the terms of a
/// workload by its name.
pub(crate) fn stored(
    model: &dyn ReadModel,
    text: &str,
    before_seq: Option<u64>,
    words: impl Fn(&str) -> Vocabulary,
) -> Result<Vec<JournalLine>, StoreError> {
    let translated = |record: JournalRecord| {
        let ja = japanese(&record, words(record.workload.as_str())).unwrap_or_default();
        JournalLine { ja, ..journal_line(record) }
    };
    if text.is_ascii() {
        let text = Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let query = JournalQuery { text, before_seq, limit: PAGE, ..JournalQuery::default() };
        return Ok(entries(model, &query)?.into_iter().map(translated).collect());
    }
    // The store holds only the English sentence. Most entries repeat another one, so each is judged once.
    let text = text.trim().to_lowercase();
    let mut query = JournalQuery { before_seq, limit: MAX_QUERY_LIMIT, ..JournalQuery::default() };
    let (mut judged, mut found) = (HashMap::new(), Vec::new());
    for _ in 0..BATCHES_MAX {
        for record in entries(model, &query)? {
            query.before_seq = Some(record.seq);
            let has_it =
                judged.entry((record.workload.clone(), record.entry.message.clone())).or_insert_with(|| {
                    let line = translated(record.clone());
                    has([&line.message, &line.ja], &text)
                });
            if *has_it || has([&record.entry.subject.id], &text) {
                found.push(translated(record));
            }
            if found.len() == PAGE as usize {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

/// The same of entries that are not stored.
pub(crate) fn recent(lines: Vec<JournalLine>, text: &str) -> Vec<JournalLine> {
    let text = text.trim().to_lowercase();
    let has_text = |line: &JournalLine| has([&line.message, &line.ja, &line.code, &line.subject], &text);
    lines.into_iter().filter(has_text).take(PAGE as usize).collect()
}

/// The page shows no backquotes, so text that is copied from it has none.
fn has<const N: usize>(places: [&String; N], text: &str) -> bool {
    places.iter().any(|place| place.replace('`', "").to_lowercase().contains(&text.replace('`', "")))
}

/// The entry in Japanese, from the step or note that is stored with it.
fn japanese(record: &JournalRecord, words: Vocabulary) -> Option<String> {
    #[derive(Deserialize)]
    struct Data {
        reason: Reason,
        event: Option<Event>,
    }
    if let Ok(moment) = serde_json::from_str::<Moment>(&record.entry.data) {
        return Some(moment.text(Language::Japanese));
    }
    let Data { reason, event } = serde_json::from_str(&record.entry.data).ok()?;
    let said = |language| sentence(&reason, event.as_ref(), words, record.entry.at, language);
    // Only the message has what the provider knew of a failed machine.
    let details = record.entry.message.split_once(&said(Language::English)).map_or("", |(_, rest)| rest);
    Some(said(Language::Japanese) + details)
}

/// An entry as it is shown.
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
