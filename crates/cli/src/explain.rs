//! `ostler explain`: why something waits, stays, goes, or was refused.

mod gone;

use crate::api::Api;
use crate::args::{ApiArgs, Format, FormatArgs, StoreArgs};
use crate::exit::{Exit, Trouble, say};
use crate::out::Out;
use crate::store;
use crate::table::columns;
use clap::Args;
use ostler_console::explain::{self, Because, Explanation, Found, LogEnd, SHOWN_MAX, Wanted};
use ostler_console::{JournalLine, journal_line, utc};
use ostler_model::WorkloadId;
use ostler_store::{JournalQuery, Store, Subject};
use std::io;
use std::path::PathBuf;

/// Entries of the journal that are shown of each.
const JOURNAL_LINES: u32 = 5;

/// Arguments of `ostler explain`.
#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// The name of a node, pod, pool, provider or workload, or the beginning of an id; also of nodes that no longer
    /// exist. Or part of a pending request, such as `GPU`. `KIND:NAME` searches one kind only: `pool`, `instance`,
    /// `node`, `pod`, `demand`, `provider` or `workload`
    what: String,
    /// Search this workload only
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    #[command(flatten)]
    api: ApiArgs,
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    format: FormatArgs,
}

/// Explains everything that the words may mean.
pub(crate) fn explain(args: &ExplainArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let status = Api::new(&args.api)?.status()?;
    let wanted = Wanted::new(&args.what, args.workload.as_deref());
    let found = explain::find(&status, &wanted);
    let journal = journal(args)?;
    let shown = &found[..found.len().min(SHOWN_MAX)];
    let mut explanations: Vec<Explanation> =
        shown.iter().map(|one| explain::explanation(one, &status)).collect();
    for explanation in &mut explanations {
        explanation.log = explanation.details.as_deref().and_then(log_of);
    }
    if let (true, Some(store)) = (found.is_empty(), &journal) {
        explanations = gone::explanations(&**store, &wanted, status.at)?;
    }
    if explanations.is_empty() {
        let near = explain::nearest(&status, &wanted);
        let near = near.map_or_else(String::new, |name| format!(" Did you mean `{name}`?"));
        say(&format!(
            "nothing found for `{}`.{near} `ostler status -v` lists all names [OSTLER-U010]",
            args.what
        ));
        return Ok(Exit::No);
    }
    if let Some(store) = &journal {
        for (explanation, found) in explanations.iter_mut().zip(shown) {
            explanation.journal = lately(&**store, found)?;
        }
    }
    match args.format.format {
        Format::Json => out.json(&explanations)?,
        Format::Text => text(&explanations, out)?,
    }
    if found.len() > shown.len() {
        say(&format!("{} more matches: use a longer name", found.len() - shown.len()));
    }
    Ok(Exit::Done)
}

/// The journal, if a store is named or there is one where stores usually are. One that is named must be there.
fn journal(args: &ExplainArgs) -> Result<Option<Box<dyn Store>>, Trouble> {
    match store::open(&args.store) {
        Ok(store) => Ok(Some(store)),
        Err(trouble) if args.store.store.is_some() => Err(trouble),
        Err(_) => Ok(None),
    }
}

fn lately(store: &dyn Store, found: &Found<'_>) -> Result<Vec<JournalLine>, Trouble> {
    let mut lines = Vec::new();
    for (kind, id) in found.subjects() {
        let query = JournalQuery {
            workload: found.workload().map(WorkloadId::from),
            subject: Some(Subject { kind: kind.to_owned(), id }),
            limit: JOURNAL_LINES,
            ..JournalQuery::default()
        };
        lines.extend(store.journal(&query)?.into_iter().map(journal_line));
    }
    lines.sort_by_key(|line| std::cmp::Reverse(line.seq));
    lines.truncate(JOURNAL_LINES as usize);
    Ok(lines)
}

fn text(explanations: &[Explanation], out: &mut Out) -> io::Result<()> {
    for (n, one) in explanations.iter().enumerate() {
        if n > 0 {
            out.line("")?;
        }
        let of = one.workload.as_ref().map_or_else(String::new, |workload| format!(" of {workload}"));
        out.heading(&format!("{} {}{of}", one.term, one.name))?;
        out.line(&format!("  {}", one.summary))?;
        for because in &one.reasons {
            because_text(because, out)?;
        }
        let facts: Vec<Vec<String>> =
            one.facts.iter().map(|fact| vec![fact.name.clone(), fact.value.clone()]).collect();
        if !facts.is_empty() {
            out.line("")?;
        }
        out.lines(columns(2, &facts))?;
        if !one.journal.is_empty() {
            out.line("")?;
        }
        let line = |line: &JournalLine| vec![utc(line.at), line.code.clone(), line.message.clone()];
        out.lines(columns(2, &one.journal.iter().map(line).collect::<Vec<_>>()))?;
        if let Some(LogEnd { path, lines }) = &one.log {
            out.line("")?;
            out.line(&format!("  The log ends with ({}):", path.display()))?;
            out.lines(lines.iter().map(|line| format!("    {line}")))?;
        }
    }
    Ok(())
}

/// The end of the log that the details of a machine name, as in `exit code 1, log /tmp/m-1.log`. Only who may read the
/// file sees it: logs may hold secrets.
fn log_of(details: &str) -> Option<LogEnd> {
    let path = PathBuf::from(details.rsplit_once("log ")?.1.trim_end_matches(')'));
    path.is_absolute().then_some(path).and_then(LogEnd::read)
}

fn because_text(because: &Because, out: &mut Out) -> io::Result<()> {
    out.line(&format!("  Reason: {} [{}]", because.why.text, because.why.code))?;
    if !because.advice.is_empty() {
        out.line(&format!("    {}", because.advice))?;
    }
    Ok(())
}
