//! `ostler explain`: shows why a node, pod, pool or request is pending, kept, removed or refused.
//!
//! The name is looked up in the running Ostler's status, and in its past *disruptions*, which are the drains of
//! Kubernetes nodes with their evictions. If nothing current matches, [`terminated`] searches the *journal*, the log of
//! decisions in Ostler's state store, for nodes that no longer exist.

mod terminated;

use crate::api::Api;
use crate::args::{Format, FormatArgs, StoreArgs, TargetArgs};
use crate::exit::{CliError, Exit, print_stderr};
use crate::journal::JournalSource;
use crate::local_config;
use crate::output::Output;
use crate::store;
use crate::table::columns;
use clap::Args;
use ostler_console::explain::{
    self, ExplainQuery, Explanation, LogTail, PastDisruptions, SHOWN_MAX, SearchResult,
};
use ostler_console::{JournalLine, format_utc, journal_line};
use ostler_model::WorkloadId;
use ostler_store::{JournalQuery, Store, Subject};
use ostler_wire::Status;
use std::io;
use std::path::PathBuf;

/// How many journal entries are shown for each match.
const JOURNAL_LINES: u32 = 5;

/// Arguments of `ostler explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// The name of a node, pod, pool, provider or workload, or the beginning of an id; also of nodes that no longer
    /// exist. Or part of a pending request, such as `GPU`. `pod/NAME`, `pod/NAMESPACE/NAME` and `node/NAME` search
    /// one kind only, as does `KIND:NAME` for `pool`, `instance`, `demand`, `provider` and `workload`
    what: String,
    /// The name, if WHAT is only a kind, as in `pod web-0`
    name: Option<String>,
    /// Search this workload only
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    /// The configuration that Ostler runs with, for the address of the API and its token [default: ./ostler.yaml]
    #[arg(short, long, value_name = "OSTLER.YAML", conflicts_with_all = ["context", "namespace", "release", "kubeconfig"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    format: FormatArgs,
}

impl ExplainArgs {
    /// The search term. Two arguments are joined, so that `pod web-0` becomes `pod/web-0`.
    fn search_term(&self) -> Result<String, CliError> {
        let Some(name) = &self.name else { return Ok(self.what.clone()) };

        // Some kinds are written as `KIND/NAME`, and others only as `KIND:NAME`.
        for separator in ['/', ':'] {
            let term = format!("{}{separator}{name}", self.what);
            if explain::kind_and_name(&term).is_some_and(|(_, rest)| rest == name) {
                return Ok(term);
            }
        }
        Err(CliError::Usage(format!("`{}` is not a kind, such as `pod` or `node`", self.what)))
    }
}

/// Runs `ostler explain`, for up to [`SHOWN_MAX`] matches. The result is negative if nothing matches.
pub(crate) fn explain(args: &ExplainArgs, out: &mut Output) -> Result<Exit, CliError> {
    let term = args.search_term()?;
    let search = ExplainQuery::new(&term, args.workload.as_deref());
    let api = Api::for_reading(&args.target, args.file.as_deref())?;
    let status = api.status()?;
    local_config::warn_of_other_ostler(&api, &status, &args.target.api, args.file.as_deref());
    let store = store_to_read(args, &api)?;
    let journal = store.as_deref().map_or(JournalSource::Api(&api), JournalSource::Store);

    // Only Kubernetes workloads have a history of disruptions.
    let has_pods = status.workloads.iter().any(|workload| workload.kind == "kubernetes");
    let past = if has_pods && PastDisruptions::applies_to(&search) {
        api.past_disruptions(&term, search.workload())?
    } else {
        None
    };
    let (found, disruptions) = explain::find_with_past(&status, past.as_ref(), &search);

    let mut explanations = Vec::new();
    for result in found.iter().take(SHOWN_MAX) {
        let explanation = explain::explanation(result, &status);
        let log = explanation.details.as_deref().and_then(read_log_tail);
        explanations.push(Explanation { log, journal: recent_entries(&journal, result)?, ..explanation });
    }

    // Search the journal only if the name is neither in the status nor that of an evicted pod.
    if found.is_empty() && !past.as_ref().is_some_and(|past| past.matches_pod(&search)) {
        explanations = terminated::explain_from_journal(&journal, &search, &status)?;
    }
    explanations.extend(disruptions);
    if explanations.is_empty() {
        return report_no_match(&term, &search, &status, past.as_ref());
    }

    // An Ostler in a cluster reports paths in its pod, so a file with the same path on this host is not that log.
    if api.cluster().is_some() {
        for explanation in &mut explanations {
            explanation.log = None;
        }
    }
    match args.format.format {
        Format::Json => out.json(&explanations)?,
        Format::Text => print_explanations(&explanations, out)?,
    }
    if found.len() > SHOWN_MAX {
        print_stderr(&format!("{} more matches: use a longer name", found.len() - SHOWN_MAX));
    }
    Ok(Exit::Success)
}

/// Prints that nothing matches, with the most similar name, and with a warning if Ostler's view is incomplete.
fn report_no_match(
    term: &str,
    search: &ExplainQuery<'_>,
    status: &Status,
    past: Option<&PastDisruptions>,
) -> Result<Exit, CliError> {
    match search.why_incomplete(status) {
        Some(why) if status.workloads.is_empty() => return Err(CliError::Unavailable { why }),
        Some(why) => print_stderr(&format!("warning: it may exist without Ostler knowing. {why}")),
        None => {}
    }

    let nearest = explain::most_similar_name(status, search);
    let suggestion = nearest.map_or_else(String::new, |name| format!(" Did you mean `{name}`?"));
    let period = past
        .map(|past| format!(": not now, and not in {}", past.searched_period(status.at)))
        .unwrap_or_default();
    print_stderr(&format!(
        "nothing found for `{term}`{period}.{suggestion} `ostler status -v` lists all names [OSTLER-U010]"
    ));
    Ok(Exit::Negative)
}

/// Opens the store for its journal. `None` means that the journal is to be read through the API instead. Failing to
/// open the store is an error only if the user has named it.
fn store_to_read(args: &ExplainArgs, api: &Api) -> Result<Option<Box<dyn Store>>, CliError> {
    if api.cluster().is_some() || args.file.is_some() && args.store.store.is_none() {
        return Ok(None);
    }
    match store::open(&args.store) {
        Ok(store) => Ok(Some(store)),
        Err(error) if args.store.store.is_some() => Err(error),
        Err(_) => Ok(None),
    }
}

/// The newest journal entries about a match, newest first.
fn recent_entries(
    journal: &JournalSource<'_>,
    found: &SearchResult<'_>,
) -> Result<Vec<JournalLine>, CliError> {
    let mut lines = Vec::new();
    for (kind, id) in found.subjects() {
        let query = JournalQuery {
            workload: found.workload().map(WorkloadId::from),
            subject: Some(Subject { kind: kind.to_owned(), id }),
            limit: JOURNAL_LINES,
            ..JournalQuery::default()
        };
        lines.extend(journal.read_if_served(&query)?.into_iter().map(journal_line));
    }
    lines.sort_by_key(|line| std::cmp::Reverse(line.seq));
    // An entry may concern both the machine and its node.
    lines.dedup();
    lines.truncate(JOURNAL_LINES as usize);
    Ok(lines)
}

fn print_explanations(explanations: &[Explanation], out: &mut Output) -> io::Result<()> {
    for (index, explanation) in explanations.iter().enumerate() {
        if index > 0 {
            out.line("")?;
        }
        print_explanation(explanation, out)?;
    }
    Ok(())
}

/// Prints the summary and the reasons, and then the facts, journal entries and log lines, if there are any.
fn print_explanation(explanation: &Explanation, out: &mut Output) -> io::Result<()> {
    let workload =
        explanation.workload.as_ref().map_or_else(String::new, |workload| format!(" of {workload}"));
    out.heading(&format!("{} {}{workload}", explanation.term, explanation.name))?;
    out.line(&format!("  {}", explanation.summary))?;
    for reason in &explanation.reasons {
        out.line(&format!("  Reason: {} [{}]", reason.why.text, reason.why.code))?;
        if !reason.advice.is_empty() {
            out.line(&format!("    {}", reason.advice))?;
        }
    }

    if !explanation.facts.is_empty() {
        let rows: Vec<_> =
            explanation.facts.iter().map(|fact| vec![fact.title().to_owned(), fact.value.clone()]).collect();
        out.line("")?;
        out.lines(columns(2, &rows))?;
    }
    if !explanation.journal.is_empty() {
        let rows: Vec<_> = explanation
            .journal
            .iter()
            .map(|line| vec![format_utc(line.at), line.code.clone(), line.message.clone()])
            .collect();
        out.line("")?;
        out.lines(columns(2, &rows))?;
    }
    if let Some(LogTail { path, lines }) = &explanation.log {
        out.line("")?;
        out.line(&format!("  The log ends with ({}):", path.display()))?;
        out.lines(lines.iter().map(|line| format!("    {line}")))?;
    }
    Ok(())
}

/// Reads the end of the log file that a machine's details name, as in `exit code 1, log /tmp/m-1.log`. Logs may hold
/// secrets, so the file is read here with the user's own permissions, and not through the API.
fn read_log_tail(details: &str) -> Option<LogTail> {
    let path = PathBuf::from(details.rsplit_once("log ")?.1.trim_end_matches(')'));
    if !path.is_absolute() {
        return None;
    }
    LogTail::read(path)
}
