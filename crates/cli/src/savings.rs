//! `ostler savings`: compares what the nodes of a Kubernetes cluster cost now with what they would cost under Ostler.
//!
//! This file observes the cluster once and prints the estimate of `ostler-savings`. With `--from`, [`recording`]
//! simulates a recorded period instead.
//!
//! An *offering* is one kind of machine that a pool can launch. The estimate's first figure, the *headline*, changes
//! only the autoscaler. Its *additions* are further savings, such as from spot machines, and its *omissions* say which
//! nodes were left out.

mod comparison;
mod html_report;
mod messages;
mod recording;
mod simulations;

use crate::args::{Format, FormatArgs};
use crate::configuration::{self, Source};
use crate::exit::{CliError, Exit, print_stderr};
use crate::init::{ConnectionArgs, print_price_warnings, read_only_connection, read_prices};
use crate::output::Output;
use crate::progress;
use crate::runtime::build_runtime;
use crate::table::{columns, table};
use clap::{ArgGroup, Args};
use ostler_catalogue::{LiveSource, Prices};
use ostler_config::{Configuration, Overrides, WorkloadConfig};
use ostler_daemon::Pricing;
use ostler_kube_client::Connection;
use ostler_migrate::estimate::{self, Converted};
use ostler_savings::{NodeTotals, Savings, SavingsInput};
use ostler_wire::changes::Autoscaler;
use serde::Serialize;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// The configuration without `-f`: every setting has its default. The pool only makes the file valid.
pub(crate) const DEFAULTS: &str = "
workloads: {cluster: {kind: kubernetes, pools: {none: {provider: none, max: 0}}}}
providers: {none: {type: kwok}}
";
/// The footnote below every estimate that has prices.
const COMMITMENTS_NOTE: &str =
    "Savings Plans and Reserved Instances are not known, so their machines count at these prices too.";
/// How many entries of each list are shown without `--verbose`.
const LISTED_MAX: usize = 10;

/// Arguments of `ostler savings`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("source").multiple(true).args(["file", "from"])))]
pub(crate) struct SavingsArgs {
    /// Simulate this recording of `ostler record` or `ostler run --record`, instead of reading a cluster
    #[arg(long, value_name = "DIR", conflicts_with_all = ["kubeconfig", "context", "time_limit", "verbose"])]
    from: Option<PathBuf>,
    /// With --from: also simulate these configurations, side by side
    #[arg(long, value_name = "OSTLER.YAML,…", value_delimiter = ',', requires = "from")]
    compare: Vec<PathBuf>,
    /// With --from: also write a report with the bill over time, as one HTML file. `-` prints only the report
    #[arg(long, value_name = "FILE.html", requires = "from")]
    report: Option<PathBuf>,
    /// With --from: the cluster's name in the report [default: the recorded context]
    #[arg(long, value_name = "NAME", requires = "from")]
    name: Option<String>,
    /// With --from: use the node types and settings of this Ray cluster file
    #[arg(long, value_name = "CLUSTER.YAML", requires = "from", conflicts_with = "file")]
    ray: Option<PathBuf>,
    /// Prices per hour: Karpenter's metrics (a URL or a file), a cloud's price list, or a file with lines `INSTANCE-TYPE PRICE`. `-` is standard input [default: from the
    /// configuration, or on AWS the built-in ones; without prices, cores and memory are compared]
    #[arg(long, value_name = "SOURCE", alias = "instance-types")]
    prices: Option<String>,
    /// The region of a price list that has several [default: that of each node]
    #[arg(long, value_name = "NAME", requires = "prices")]
    region: Option<String>,
    /// Use the pools and settings of this configuration [default: converted from Karpenter or Cluster Autoscaler, or else pools from the nodes' labels]
    #[arg(short, long, value_name = "OSTLER.YAML")]
    file: Option<PathBuf>,
    /// The workload of the configuration or the recording, if it has several
    #[arg(long, value_name = "NAME", requires = "source")]
    workload: Option<String>,
    #[command(flatten)]
    connection: ConnectionArgs,
    /// Stop planning after this time, and report what has been reached
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = parse_duration)]
    time_limit: Duration,
    /// List every node
    #[arg(short, long)]
    verbose: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// The JSON output of `ostler savings`.
#[derive(Serialize)]
struct Estimate<'a> {
    #[serde(flatten)]
    savings: &'a Savings,
    /// The autoscaler whose settings the estimate uses. `None` if it uses a file or the defaults.
    converted_from: Option<Autoscaler>,
}

/// Parses a duration argument, such as `20s` or `15min`, of at most a week.
pub(crate) fn parse_duration(text: &str) -> Result<Duration, String> {
    if text.contains('M') {
        return Err("`M` may mean minutes or months; write `min`".to_owned());
    }
    let duration = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if duration.as_secs() > 7 * 24 * 3600 {
        return Err("it is longer than a week".to_owned());
    }
    Ok(duration)
}

/// Runs `ostler savings`. The result is negative if there is no node to compare.
pub(crate) fn savings(args: SavingsArgs, out: &mut Output) -> Result<Exit, CliError> {
    let mut user_prices = None;
    let mut currency = None;
    if let Some(source) = &args.prices {
        let (prices, detected_currency) =
            read_prices(source, |text| Ok((Prices::parse(text)?, ostler_catalogue::currency(text))))?;
        print_price_warnings(source, &prices.warnings);
        currency = detected_currency;
        user_prices = Some(match &args.region {
            Some(region) => prices.in_region(region),
            None => prices,
        });
    }

    if let Some(from) = &args.from {
        return recording::savings(&args, from, user_prices.as_ref(), currency, out);
    }

    let workload = select_workload(&args, user_prices.as_ref())?;
    // The runtime is dropped at the end of this statement, which stops the watches and frees their memory.
    let mut input =
        build_runtime()?.block_on(ostler_daemon::observe_cluster(&workload)).map_err(CliError::daemon)?;

    // Without `-f`, estimate with the settings that would be converted from the cluster's current autoscaler.
    let converted_from = match read_only_connection(&workload) {
        Some(connection) if args.file.is_none() => {
            apply_converted_settings(&connection, &mut input, user_prices.is_some())?
        }
        _ => None,
    };

    let pricing = Pricing::for_workload(user_prices, &workload);
    if pricing.needs_a_region(&input.cluster.nodes) {
        return Err(missing_region_error());
    }

    progress::set_text("Planning");
    let savings = pricing.estimate(input, args.time_limit);
    match args.format.format {
        Format::Json => out.json(&Estimate { savings: &savings, converted_from })?,
        Format::Text => print_estimate(&savings, converted_from, &args, out)?,
    }
    Ok(if savings.now.nodes == 0 { Exit::Negative } else { Exit::Success })
}

/// Replaces the policy and offerings of `input` with those converted from Karpenter or Cluster Autoscaler, and returns
/// which of the two it was. Returns `None`, and changes nothing, if there are no usable settings to convert.
fn apply_converted_settings(
    connection: &Connection,
    input: &mut SavingsInput,
    has_user_prices: bool,
) -> Result<Option<Autoscaler>, CliError> {
    let warn = |text: &str| print_stderr(&format!("warning: {text}"));
    let Some(conversion) = build_runtime()?.block_on(estimate::read(connection, warn)) else {
        return Ok(None);
    };

    let nodes = Vec::from_iter(&input.cluster.nodes);
    let specs = input.cluster.specs.iter();
    let converted =
        match Converted::from_conversion(&conversion, &nodes, specs, has_user_prices, |workload| {
            ostler_daemon::offerings_for_estimate(workload, &input.cluster)
        }) {
            Ok(Some(converted)) => converted,
            Ok(None) => return Ok(None),
            Err(reason) => {
                warn(&invalid_conversion_warning(&reason));
                return Ok(None);
            }
        };

    input.policy = converted.policy;
    input.offerings = converted.offerings;
    input.is_converted = true;
    Ok(Some(converted.from))
}

fn invalid_conversion_warning(reason: &str) -> String {
    format!(
        "Ostler's defaults are used, because the converted settings are invalid: {}",
        reason.replace(char::is_control, " ")
    )
}

fn missing_region_error() -> CliError {
    CliError::Usage(
        "the prices are for several regions, and no node has a zone; choose one with --region".to_owned(),
    )
}

/// Loads the Kubernetes workload to estimate, from `-f` or else from [`DEFAULTS`], with prices for its offerings.
fn select_workload(args: &SavingsArgs, user_prices: Option<&Prices>) -> Result<WorkloadConfig, CliError> {
    let path = args.file.as_deref();
    let mut file = configuration::load_once(
        path.map_or(Source::BuiltIn(DEFAULTS), Source::File),
        &Overrides::default(),
    )?;
    // A file can read its pools from Karpenter's NodePools. Use the cluster that the flags select for those too.
    args.connection.apply_to_node_pools(&mut file);
    let mut config =
        build_runtime()?.block_on(ostler_daemon::with_node_pools(file)).map_err(CliError::daemon)?;
    // Adding the NodePools parses the file again, which discards the flags, so apply them a second time.
    args.connection.apply_to_node_pools(&mut config);

    config.workloads.retain(|workload| {
        workload.policy.kubernetes().is_some()
            && args.workload.as_deref().is_none_or(|name| name == workload.id.as_str())
    });
    let Ok([mut workload]) = <[_; 1]>::try_from(priced_workloads(&config, user_prices)?) else {
        return Err(CliError::Usage(
            "the configuration must have one workload of kind `kubernetes`, or --workload must name one"
                .to_owned(),
        ));
    };

    // The pool in `DEFAULTS` is only a placeholder.
    if path.is_none() {
        workload.offerings.clear();
    }
    args.connection.apply_to(&mut workload);
    Ok(workload)
}

/// The workloads with their offerings at the prices of `--prices`, or without those at the providers' current prices.
fn priced_workloads(
    config: &Configuration,
    user_prices: Option<&Prices>,
) -> Result<Vec<WorkloadConfig>, CliError> {
    let Some(prices) = user_prices else {
        let (config, problems) = build_runtime()?.block_on(ostler_daemon::with_live_prices(config));
        for (provider, problem) in &problems {
            print_stderr(&format!("warning: provider {provider}: {problem}"));
        }
        return Ok(config.workloads);
    };
    let live = LiveSource { prices: prices.clone().into(), ..LiveSource::default() };
    let live = config.providers.keys().map(|id| (id.clone(), live.clone())).collect();
    Ok(config.workloads.iter().map(|workload| workload.expanded(&live, &BTreeSet::new())).collect())
}

/// Prints the headline, the table of pools, the changes to nodes, and the footnotes.
fn print_estimate(
    savings: &Savings,
    converted_from: Option<Autoscaler>,
    args: &SavingsArgs,
    out: &mut Output,
) -> io::Result<()> {
    if savings.now.nodes == 0 {
        out.line("There are no nodes to compare.")?;
        return out.lines(savings.omissions());
    }
    out.heading(&savings.summary())?;
    out.lines(savings.additions())?;
    out.lines(savings.omissions())?;
    out.line("")?;
    if !savings.additions.is_empty() {
        out.line("With all of these:")?;
    }

    // Show the pools with the most cores first.
    let limit = if args.verbose { usize::MAX } else { LISTED_MAX };
    let mut pools: Vec<_> = savings.pools.iter().collect();
    pools.sort_by(|a, b| b.now.cpu.total_cmp(&a.now.cpu));
    let rows: Vec<_> =
        pools.iter().take(limit).map(|pool| pool_row(&pool.pool, pool.now, pool.ostler)).collect();
    out.lines(table(2, &["POOL", "NODES", "CORES", "MEMORY (GiB)", "PER HOUR"], &rows))?;
    out.lines(omitted_note(pools.len(), limit))?;

    let removed: Vec<_> = savings.removed.iter().map(|node| vec![node.to_string()]).collect();
    print_list(&format!("Nodes that would be removed: {}", savings.removed.len()), &removed, limit, out)?;

    let launched: Vec<_> =
        savings.launched.iter().map(|(kind, count)| vec![count.to_string(), kind.clone()]).collect();
    let launched_count: usize = savings.launched.values().sum();
    print_list(&format!("Nodes that would be launched: {launched_count}"), &launched, limit, out)?;

    let kept: Vec<_> =
        savings.staying.iter().map(|group| vec![group.nodes.to_string(), group.example.clone()]).collect();
    print_list("Why the rest would stay, for example:", &kept, limit, out)?;

    out.lines(["", &format!("Pods that would move: {}", savings.moved_pods)])?;
    print_footnotes(savings, converted_from, args, out)
}

/// A table row in which each cell shows the current value and that under Ostler, such as `12 → 9`.
fn pool_row(name: &str, now: NodeTotals, ostler: NodeTotals) -> Vec<String> {
    let format_change = |before: f64, after: f64| format!("{before:.0} → {after:.0}");
    let price = match (now.price, ostler.price) {
        (Some(now), Some(ostler)) => format!("{now:.2} → {ostler:.2}"),
        _ => "-".to_owned(),
    };
    vec![
        name.to_owned(),
        format_change(now.nodes as f64, ostler.nodes as f64),
        format_change(now.cpu, ostler.cpu),
        format_change(now.gibibytes(), ostler.gibibytes()),
        price,
    ]
}

/// Prints a title and up to `limit` rows, or nothing if there are no rows.
fn print_list(title: &str, rows: &[Vec<String>], limit: usize, out: &mut Output) -> io::Result<()> {
    if !rows.is_empty() {
        out.lines(["", title])?;
        out.lines(columns(2, &rows[..rows.len().min(limit)]))?;
    }
    out.lines(omitted_note(rows.len(), limit))
}

/// The line that says how many of `count` rows were omitted. `None` if all were shown.
fn omitted_note(count: usize, limit: usize) -> Option<String> {
    (count > limit).then(|| format!("  … and {} more; -v lists them", count - limit))
}

/// Prints where the prices and settings are from, and how to get a better estimate.
fn print_footnotes(
    savings: &Savings,
    converted_from: Option<Autoscaler>,
    args: &SavingsArgs,
    out: &mut Output,
) -> io::Result<()> {
    let has_prices = savings.now.price.is_some();
    out.lines(savings.prices.iter().map(|source| format!("Prices: {source}")))?;
    if !savings.settled {
        out.line("The cluster had not settled when the estimate ended. --time-limit allows more time.")?;
    }
    if !has_prices {
        out.line(match args.prices {
            None => "To compare costs, pass --prices.",
            Some(_) => "--prices has none of the nodes' instance types in their region.",
        })?;
    }

    if let Some(autoscaler) = converted_from {
        out.line(messages::converted_settings_note(autoscaler))?;
    } else if args.file.is_none() {
        out.line("The first line keeps the types that run now, and the size of each node group. It uses Ostler's defaults. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.")?;
    }
    if has_prices {
        out.line(COMMITMENTS_NOTE)?;
    }
    Ok(())
}
