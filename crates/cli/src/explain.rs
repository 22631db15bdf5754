//! `ostler explain`: why something waits, stays, goes, or was refused.

mod gone;

use crate::api::Api;
use crate::args::{Format, FormatArgs, StoreArgs, TargetArgs};
use crate::exit::{Exit, Trouble, say};
use crate::journal::Source;
use crate::nearby;
use crate::out::Out;
use crate::store;
use crate::table::columns;
use clap::Args;
use ostler_console::explain::{self, Because, Explanation, Found, LogEnd, Past, SHOWN_MAX, Wanted};
use ostler_console::{JournalLine, journal_line, utc};
use ostler_model::WorkloadId;
use ostler_store::{JournalQuery, Store, Subject};
use ostler_wire::Status;
use std::io;
use std::path::PathBuf;

/// Entries of the journal that are shown of each.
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
    fn what(&self) -> Result<String, Trouble> {
        let Some(name) = &self.name else { return Ok(self.what.clone()) };
        let forms = ['/', ':'].map(|separator| format!("{}{separator}{name}", self.what));
        let is_known = |what: &String| explain::kind_and_name(what).is_some_and(|(_, rest)| rest == name);
        let usage = || Trouble::Usage(format!("`{}` is not a kind, such as `pod` or `node`", self.what));
        forms.into_iter().find(is_known).ok_or_else(usage)
    }
}

/// Explains everything that the words may mean.
pub(crate) fn explain(args: &ExplainArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let what = args.what()?;
    let wanted = Wanted::new(&what, args.workload.as_deref());
    let api = Api::to_read(&args.target, args.file.as_deref())?;
    let status = api.status()?;
    nearby::warn_of_other_ostler(&api, &status, &args.target.api, args.file.as_deref());
    let store = store_to_read(args, &api)?;
    let journal = store.as_deref().map_or(Source::Api(&api), Source::Store);

    let has_pods = status.workloads.iter().any(|workload| workload.kind == "kubernetes");
    let past = if has_pods && Past::may_have(&wanted) { api.past(&what, wanted.workload())? } else { None };
    let (found, disruptions) = explain::find_with_past(&status, past.as_ref(), &wanted);
    let mut explanations = Vec::new();
    for one in found.iter().take(SHOWN_MAX) {
        let explanation = explain::explanation(one, &status);
        let log = explanation.details.as_deref().and_then(log_of);
        explanations.push(Explanation { log, journal: lately(&journal, one)?, ..explanation });
    }
    if found.is_empty() && !past.as_ref().is_some_and(|past| past.has_a_pod(&wanted)) {
        explanations = gone::explanations(&journal, &wanted, &status)?;
    }
    explanations.extend(disruptions);
    if explanations.is_empty() {
        return nothing_found(&what, &wanted, &status, past.as_ref());
    }

    // The paths in a cluster's answers are not those of this host.
    if api.cluster().is_some() {
        explanations.iter_mut().for_each(|explanation| explanation.log = None);
    }
    match args.format.format {
        Format::Json => out.json(&explanations)?,
        Format::Text => text(&explanations, out)?,
    }
    if found.len() > SHOWN_MAX {
        say(&format!("{} more matches: use a longer name", found.len() - SHOWN_MAX));
    }
    Ok(Exit::Done)
}

fn nothing_found(
    what: &str,
    wanted: &Wanted<'_>,
    status: &Status,
    past: Option<&Past>,
) -> Result<Exit, Trouble> {
    match wanted.blind_spot(status) {
        Some(why) if status.workloads.is_empty() => return Err(Trouble::DoesNotKnow { why }),
        Some(why) => say(&format!("warning: it may exist without Ostler knowing. {why}")),
        None => {}
    }

    let near = explain::nearest(status, wanted);
    let near = near.map_or_else(String::new, |name| format!(" Did you mean `{name}`?"));
    let when =
        past.map(|past| format!(": not now, and not in {}", past.reach(status.at))).unwrap_or_default();
    say(&format!("nothing found for `{what}`{when}.{near} `ostler status -v` lists all names [OSTLER-U010]"));
    Ok(Exit::No)
}

/// A store that is named must be there. Without one on this host, the running Ostler is asked for its journal.
fn store_to_read(args: &ExplainArgs, api: &Api) -> Result<Option<Box<dyn Store>>, Trouble> {
    if api.cluster().is_some() || args.file.is_some() && args.store.store.is_none() {
        return Ok(None);
    }
    match store::open(&args.store) {
        Ok(store) => Ok(Some(store)),
        Err(trouble) if args.store.store.is_some() => Err(trouble),
        Err(_) => Ok(None),
    }
}

fn lately(journal: &Source<'_>, found: &Found<'_>) -> Result<Vec<JournalLine>, Trouble> {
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
            one.facts.iter().map(|fact| vec![fact.title().to_owned(), fact.value.clone()]).collect();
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
