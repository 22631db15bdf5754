//! `ostler journal`: what was decided and why.

mod source;

pub(crate) use source::Source;

use crate::api::Api;
use crate::args::{Format, FormatArgs, StoreArgs, TargetArgs};
use crate::exit::{Exit, Trouble};
use crate::out::Out;
use crate::{nearby, store};
use clap::Args;
use ostler_console::explain::kind_and_name;
use ostler_console::{JournalLine, journal_line, utc};
use ostler_model::{Timestamp, WorkloadId};
use ostler_store::{JournalQuery, MAX_QUERY_LIMIT, Order, Subject};
use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Between two looks with `--follow`.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// Arguments of `ostler journal`.
#[derive(Debug, Args)]
pub(crate) struct JournalArgs {
    #[command(flatten)]
    store: StoreArgs,
    #[command(flatten)]
    target: TargetArgs,
    /// Show this workload only
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    /// Show one subject only: `pod/NAME`, `node/NAME`, `instance:i-1`, `pool:cpu`, `provider:…`, `demand:…`, `workload`
    #[arg(long, value_name = "KIND:ID", value_parser = subject)]
    subject: Option<Subject>,
    /// Show entries since a time (`2026-11-01T10:00:00Z`) or for the last `90s`, `10m`, `2h` or `1d`
    #[arg(long, value_name = "WHEN", value_parser = since)]
    since: Option<Timestamp>,
    /// Show at most this many entries, the newest ones
    #[arg(long, value_name = "N", default_value = "100", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_QUERY_LIMIT)))]
    limit: u32,
    /// Keep printing new entries
    #[arg(short, long)]
    follow: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// Shows the newest entries, oldest first, one on a line.
pub(crate) fn journal(args: &JournalArgs, out: &mut Out) -> Result<Exit, Trouble> {
    // A variable that is set for other commands does not replace a store, which can be read while Ostler is stopped.
    if args.target.api.has_address_flag() || args.target.cluster.is_given() {
        return list(&Source::Api(&Api::to_read(&args.target, None)?), args, out);
    }

    match store::open(&args.store) {
        Err(no_store @ Trouble::NoStore { .. }) => match ask_nearby_ostler(args, out) {
            Err(Trouble::NoAnswer { .. }) => Err(no_store),
            listed => listed,
        },
        store => list(&Source::Store(&*store?), args, out),
    }
}

/// Lists the journal of an Ostler that the user has not named, so it may be that of another configuration.
fn ask_nearby_ostler(args: &JournalArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let api = Api::to_read(&args.target, None)?;
    if api.cluster().is_none()
        && let Ok(status) = api.status()
    {
        nearby::warn_of_other_ostler(&api, &status, &args.target.api, None);
    }
    list(&Source::Api(&api), args, out)
}

fn list(source: &Source<'_>, args: &JournalArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let mut query = JournalQuery {
        workload: args.workload.as_deref().map(WorkloadId::from),
        subject: args.subject.clone(),
        since: args.since,
        limit: args.limit,
        ..JournalQuery::default()
    };
    let mut newest = source.read(&query)?;
    newest.reverse();
    query = JournalQuery { limit: MAX_QUERY_LIMIT, order: Order::OldestFirst, ..query };
    loop {
        query.after_seq = newest.last().map_or(query.after_seq, |record| record.seq);
        for record in newest {
            show(&journal_line(record), args.format.format, out)?;
        }
        out.flush()?;
        if !args.follow || out.is_closed() {
            return Ok(Exit::Done);
        }
        sleep(LOOK_INTERVAL);
        newest = match source.read(&query) {
            Err(trouble) if trouble.may_pass() => Vec::new(),
            read => read?,
        };
    }
}

fn show(line: &JournalLine, format: Format, out: &mut Out) -> std::io::Result<()> {
    match format {
        Format::Json => out.json_line(line),
        Format::Text => out.line(&text(line)),
    }
}

/// One line; the message comes last, since it has no bound that a column could have.
fn text(line: &JournalLine) -> String {
    let JournalLine { at, workload, subject, code, message, .. } = line;
    format!("{}  {workload}  {subject}  {code}  {message}", utc(*at))
}

fn subject(text: &str) -> Result<Subject, String> {
    let (kind, id) = kind_and_name(text).or(text.split_once(':')).unwrap_or((text, ""));
    if kind.is_empty() || (id.is_empty() && kind != "workload") {
        return Err("write KIND:ID, such as `pool:cpu`".to_owned());
    }
    Ok(Subject { kind: kind.to_owned(), id: id.to_owned() })
}

fn since(text: &str) -> Result<Timestamp, String> {
    if let Some(number) = text.strip_suffix('M').filter(|number| number.trim().parse::<u64>().is_ok()) {
        return Err(format!("write `{number}min` for minutes, or `{number}months`"));
    }
    let moment = match humantime::parse_duration(text) {
        Ok(span) => SystemTime::now().checked_sub(span).unwrap_or(UNIX_EPOCH),
        Err(_) => humantime::parse_rfc3339_weak(text)
            .map_err(|_| "write a time such as `2026-11-01T10:00:00Z` or a span such as `10m`".to_owned())?,
    };
    let since_epoch = moment.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)))
}
