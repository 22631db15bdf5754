//! The fallback of `ostler explain` for nodes and machines that no longer exist: explains them from the journal.
//!
//! The *journal* is the log of Ostler's decisions. It lists a machine's entries under its *instance* id, the name that
//! Ostler gives the machine before it is launched.

use crate::exit::CliError;
use crate::journal::JournalSource;
use ostler_console::explain::{ExplainQuery, ExplainedReason, Explanation, SHOWN_MAX};
use ostler_console::{ReasonText, format_ago, journal_line};
use ostler_model::{Timestamp, WorkloadId};
use ostler_store::{JournalQuery, JournalRecord, MAX_QUERY_LIMIT, Subject};
use ostler_wire::Status;

/// How many journal entries are shown for each machine. A whole life cycle has about ten.
const JOURNAL_LINES: u32 = 20;

/// Explains the instances in the journal that match the name, which may be an instance id or its beginning, a
/// provider's machine id, or a node name.
pub(super) fn explain_from_journal(
    source: &JournalSource<'_>,
    search: &ExplainQuery<'_>,
    status: &Status,
) -> Result<Vec<Explanation>, CliError> {
    if !search.includes_kind("node") && !search.includes_kind("instance") {
        return Ok(Vec::new());
    }

    // A machine that is missing from the status is known to be gone only if Ostler can observe its workload.
    let is_unobserved = |workload: &WorkloadId| {
        ExplainQuery::new("", Some(workload.as_str())).why_incomplete(status).is_some()
    };
    let workload = search.workload().map(WorkloadId::from);
    let query = JournalQuery { workload, limit: MAX_QUERY_LIMIT, ..JournalQuery::default() };

    let mut found: Vec<(WorkloadId, Subject)> = Vec::new();
    for JournalRecord { workload, entry, .. } in source.read_if_served(&query)? {
        let is_duplicate = found
            .iter()
            .any(|(found_workload, subject)| *found_workload == workload && *subject == entry.subject);
        // The ids of the machine and of its node occur only as strings in the entry's JSON data.
        let is_match = entry.subject.id.starts_with(search.name())
            || entry.data.contains(&format!("\"{}\"", search.name()));
        if entry.subject.kind == "instance"
            && is_match
            && !is_duplicate
            && !is_unobserved(&workload)
            && found.len() < SHOWN_MAX
        {
            found.push((workload, entry.subject));
        }
    }
    found
        .into_iter()
        .map(|(workload, subject)| explain_instance(source, workload, subject, status.at))
        .collect()
}

/// Builds the explanation of one terminated instance from its newest journal entries.
fn explain_instance(
    source: &JournalSource<'_>,
    workload: WorkloadId,
    subject: Subject,
    now: Timestamp,
) -> Result<Explanation, CliError> {
    let query = JournalQuery {
        workload: Some(workload.clone()),
        subject: Some(subject.clone()),
        limit: JOURNAL_LINES,
        ..JournalQuery::default()
    };
    let journal: Vec<_> = source.read(&query)?.into_iter().map(journal_line).collect();

    // Prefer a failure that names a log file to the newest entry, which is usually only a consequence of that failure.
    let failure = journal.iter().find(|line| super::read_log_tail(&line.message).is_some());
    let reason = failure.or(journal.first());
    let why = reason.map(|line| ReasonText { code: line.code.clone(), text: line.message.clone() });
    Ok(Explanation {
        kind: "instance",
        term: "node",
        name: subject.id,
        workload: Some(workload.to_string()),
        summary: format!(
            "no longer exists, last change {}",
            format_ago(now, journal.first().map(|line| line.at))
        ),
        log: reason.and_then(|line| super::read_log_tail(&line.message)),
        reasons: why.into_iter().map(ExplainedReason::from).collect(),
        facts: Vec::new(),
        pods: Vec::new(),
        details: None,
        journal,
    })
}
