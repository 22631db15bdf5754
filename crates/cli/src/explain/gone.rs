//! Nodes and machines that no longer exist: what the journal says about them.

use crate::exit::Trouble;
use crate::journal::Source;
use ostler_console::explain::{Because, Explanation, SHOWN_MAX, Wanted};
use ostler_console::{Why, ago, journal_line};
use ostler_model::{Timestamp, WorkloadId};
use ostler_store::{JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Subject};
use ostler_wire::Status;

/// Entries that are shown of each: a whole life has about ten.
const LINES: u32 = 20;

/// Whatever the journal knows under this name: the record's id, the provider's, or the node's.
pub(super) fn explanations(
    source: &Source<'_>,
    wanted: &Wanted<'_>,
    status: &Status,
) -> Result<Vec<Explanation>, Trouble> {
    if !wanted.kind("node") && !wanted.kind("instance") {
        return Ok(Vec::new());
    }
    // What is missing from a status may still exist, unless its workload has been observed.
    let is_blind =
        |workload: &WorkloadId| Wanted::new("", Some(workload.as_str())).blind_spot(status).is_some();
    let workload = wanted.workload().map(WorkloadId::from);
    let all = JournalQuery { workload, limit: MAX_QUERY_LIMIT, ..JournalQuery::default() };
    let mut found: Vec<(WorkloadId, Subject)> = Vec::new();
    for JournalRecord { workload, entry, .. } in source.read_if_served(&all)? {
        let known = found.iter().any(|(of, subject)| *of == workload && *subject == entry.subject);
        let named = entry.subject.id.starts_with(wanted.name())
            || entry.data.contains(&format!("\"{}\"", wanted.name()));
        if entry.subject.kind == "instance"
            && named
            && !known
            && !is_blind(&workload)
            && found.len() < SHOWN_MAX
        {
            found.push((workload, entry.subject));
        }
    }
    found.into_iter().map(|(workload, subject)| explanation(source, workload, subject, status.at)).collect()
}

fn explanation(
    source: &Source<'_>,
    workload: WorkloadId,
    subject: Subject,
    now: Timestamp,
) -> Result<Explanation, Trouble> {
    let query = JournalQuery {
        workload: Some(workload.clone()),
        subject: Some(subject.clone()),
        limit: LINES,
        ..JournalQuery::default()
    };
    let journal: Vec<_> = source.read(&query)?.into_iter().map(journal_line).collect();
    // A failure tells more than the steps that followed from it.
    let failure = journal.iter().find(|line| super::log_of(&line.message).is_some());
    let reason = failure.or(journal.first());
    let why = reason.map(|line| Why { code: line.code.clone(), text: line.message.clone() });
    Ok(Explanation {
        kind: "instance",
        term: "node",
        name: subject.id,
        workload: Some(workload.to_string()),
        summary: format!("no longer exists, last change {}", ago(now, journal.first().map(|line| line.at))),
        log: reason.and_then(|line| super::log_of(&line.message)),
        reasons: why.into_iter().map(Because::from).collect(),
        facts: Vec::new(),
        details: None,
        journal,
    })
}
