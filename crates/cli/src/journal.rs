//! `ostler journal`: prints past decisions and their reasons, from a store or through a running Ostler's API.
//!
//! The *store* is the database with Ostler's state, and the *journal* is the log of decisions in it. The *subject* of
//! an entry is the object that it is about, such as a pool or a node.

mod source;

pub(crate) use source::JournalSource;

use crate::api::Api;
use crate::args::{Format, FormatArgs, StoreArgs, TargetArgs};
use crate::exit::{CliError, Exit};
use crate::output::Output;
use crate::{local_config, store};
use clap::Args;
use ostler_console::explain::kind_and_name;
use ostler_console::{JournalLine, format_utc, journal_line};
use ostler_model::{Timestamp, WorkloadId};
use ostler_store::{JournalQuery, MAX_QUERY_LIMIT, Order, Subject};
use std::thread::sleep;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How often `--follow` checks for new entries.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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
    #[arg(long, value_name = "KIND:ID", value_parser = parse_subject)]
    subject: Option<Subject>,
    /// Show entries since a time (`2026-11-01T10:00:00Z`) or for the last `90s`, `10m`, `2h` or `1d`
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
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

/// Runs `ostler journal`. It reads a local store if there is one and no flag selects a running Ostler.
pub(crate) fn journal(args: &JournalArgs, out: &mut Output) -> Result<Exit, CliError> {
    // `OSTLER_API` alone does not select the API. It may be set for other commands, and a store can be read while
    // Ostler is stopped.
    if args.target.api.has_address_flag() || args.target.cluster.is_given() {
        return print_journal(&JournalSource::Api(&Api::for_reading(&args.target, None)?), args, out);
    }

    // Without a local store, try the API. If that is unreachable too, the missing store is the more useful error.
    match store::open(&args.store) {
        Err(no_store @ CliError::NoStore { .. }) => match print_from_default_api(args, out) {
            Err(CliError::Unreachable { .. }) => Err(no_store),
            listed => listed,
        },
        store => print_journal(&JournalSource::Store(&*store?), args, out),
    }
}

/// Prints the journal of an Ostler that the user has not named, with a warning if it runs with another configuration.
fn print_from_default_api(args: &JournalArgs, out: &mut Output) -> Result<Exit, CliError> {
    let api = Api::for_reading(&args.target, None)?;
    if api.cluster().is_none()
        && let Ok(status) = api.status()
    {
        local_config::warn_of_other_ostler(&api, &status, &args.target.api, None);
    }
    print_journal(&JournalSource::Api(&api), args, out)
}

/// Prints the newest `--limit` entries, oldest first. With `--follow`, it then polls for later entries.
fn print_journal(source: &JournalSource<'_>, args: &JournalArgs, out: &mut Output) -> Result<Exit, CliError> {
    let mut query = JournalQuery {
        workload: args.workload.as_deref().map(WorkloadId::from),
        subject: args.subject.clone(),
        since: args.since,
        limit: args.limit,
        ..JournalQuery::default()
    };
    let mut records = source.read(&query)?;
    records.reverse();

    query = JournalQuery { limit: MAX_QUERY_LIMIT, order: Order::OldestFirst, ..query };
    loop {
        query.after_seq = records.last().map_or(query.after_seq, |record| record.seq);
        for record in records {
            print_entry(&journal_line(record), args.format.format, out)?;
        }
        out.flush()?;
        if !args.follow || out.is_closed() {
            return Ok(Exit::Success);
        }
        sleep(POLL_INTERVAL);
        records = match source.read(&query) {
            Err(error) if error.is_transient() => Vec::new(),
            read => read?,
        };
    }
}

fn print_entry(line: &JournalLine, format: Format, out: &mut Output) -> std::io::Result<()> {
    match format {
        Format::Json => out.json_line(line),
        Format::Text => out.line(&format_entry(line)),
    }
}

/// Formats an entry as one line. The message comes last, because its length is unbounded.
fn format_entry(line: &JournalLine) -> String {
    let JournalLine { at, workload, subject, code, message, .. } = line;
    format!("{}  {workload}  {subject}  {code}  {message}", format_utc(*at))
}

/// Parses `--subject`: `KIND/NAME`, `KIND:ID` or `workload`.
fn parse_subject(text: &str) -> Result<Subject, String> {
    let (kind, id) = kind_and_name(text).or(text.split_once(':')).unwrap_or((text, ""));
    if kind.is_empty() || (id.is_empty() && kind != "workload") {
        return Err("write KIND:ID, such as `pool:cpu`".to_owned());
    }
    Ok(Subject { kind: kind.to_owned(), id: id.to_owned() })
}

/// Parses `--since`: an RFC 3339 time, or a duration before now.
fn parse_since(text: &str) -> Result<Timestamp, String> {
    // humantime reads `10M` as ten months, but the user probably means minutes.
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
