//! `ostler savings`: what the nodes of a Kubernetes cluster cost now, and what Ostler's would. With `--from`, the same
//! for a recorded time.

mod comparison;
mod page;
mod past;
mod simulations;
mod wording;

use crate::args::{Format, FormatArgs};
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble, say};
use crate::init::{ConnectionArgs, connection_of, read_prices, warn};
use crate::out::Out;
use crate::progress;
use crate::run::{runtime, trouble};
use crate::table::{columns, table};
use clap::{ArgGroup, Args};
use ostler_catalogue::{Live, Prices};
use ostler_config::{Configuration, Overrides, WorkloadConfig};
use ostler_daemon::Pricing;
use ostler_kube_client::Connection;
use ostler_migrate::estimate::{self, Converted};
use ostler_savings::{Question, Savings, Size};
use ostler_wire::changes::Autoscaler;
use serde::Serialize;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

/// Every setting at its default. The pool only makes the file valid.
pub(crate) const DEFAULTS: &str = "
workloads: {cluster: {kind: kubernetes, pools: {none: {provider: none, max: 0}}}}
providers: {none: {type: kwok}}
";
const COMMITMENTS: &str =
    "Savings Plans and Reserved Instances are not known, so their machines count at these prices too.";
/// Entries of each list that are shown without `--verbose`.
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
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = duration)]
    time_limit: Duration,
    /// List every node
    #[arg(short, long)]
    verbose: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// The JSON of `ostler savings`.
#[derive(Serialize)]
struct Estimate<'a> {
    #[serde(flatten)]
    savings: &'a Savings,
    converted_from: Option<Autoscaler>,
}

/// A duration of at most a week.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    if text.contains('M') {
        return Err("`M` may mean minutes or months; write `min`".to_owned());
    }
    let duration = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    Some(duration)
        .filter(|duration| duration.as_secs() <= 7 * 24 * 3600)
        .ok_or_else(|| "it is longer than a week".to_owned())
}

/// The answer is no if there is no node to compare.
pub(crate) fn savings(args: SavingsArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let read = |text: &str| Ok((Prices::read(text)?, ostler_catalogue::currency(text)));
    let (mut given, currency) =
        args.prices.as_deref().map(|source| read_prices(source, read)).transpose()?.unzip();
    if let Some((source, prices)) = args.prices.as_deref().zip(given.as_ref()) {
        warn(source, &prices.warnings);
    }
    if let Some(region) = &args.region {
        given = given.map(|prices| prices.in_region(region));
    }

    if let Some(from) = &args.from {
        return past::savings(&args, from, given.as_ref(), currency.flatten(), out);
    }

    let workload = workload(&args, given.as_ref())?;
    // The runtime ends here, and with it the watches and their memory.
    let mut question = runtime()?.block_on(ostler_daemon::observe_cluster(&workload)).map_err(trouble)?;
    let converted_from = match connection_of(&workload).filter(|_| args.file.is_none()) {
        Some(connection) => convert(&connection, &mut question, given.is_some())?,
        None => None,
    };

    let pricing = Pricing::of(given, &workload);
    if pricing.needs_a_region(&question.cluster.nodes) {
        return Err(no_region());
    }

    progress::set("Planning");
    let savings = pricing.estimate(question, args.time_limit);
    match args.format.format {
        Format::Json => out.json(&Estimate { savings: &savings, converted_from })?,
        Format::Text => show(&savings, converted_from, &args, out)?,
    }
    Ok(if savings.now.nodes == 0 { Exit::No } else { Exit::Done })
}

/// Gives the question the settings that a switch would install. Returns the autoscaler that they are from.
fn convert(
    connection: &Connection,
    question: &mut Question,
    has_own_prices: bool,
) -> Result<Option<Autoscaler>, Trouble> {
    let warn = |text: &str| say(&format!("warning: {text}"));
    let Some(conversion) = runtime()?.block_on(estimate::read(connection, warn)) else { return Ok(None) };

    let nodes = Vec::from_iter(&question.cluster.nodes);
    let converted = Converted::of(&conversion, &nodes, question.cluster.specs.iter(), has_own_prices);
    let Ok(Some(Converted { from, policy, offerings })) = converted.inspect_err(|why| warn(&unusable(why)))
    else {
        return Ok(None);
    };

    question.policy = policy;
    question.offerings = offerings;
    question.is_converted = true;
    Ok(Some(from))
}

fn unusable(why: &str) -> String {
    format!(
        "Ostler's defaults are used, because the converted settings are invalid: {}",
        why.replace(char::is_control, " ")
    )
}

fn no_region() -> Trouble {
    Trouble::Usage(
        "the prices are for several regions, and no node has a zone; choose one with --region".to_owned(),
    )
}

fn workload(args: &SavingsArgs, given: Option<&Prices>) -> Result<WorkloadConfig, Trouble> {
    let path = args.file.as_deref();
    let mut file =
        configuration::load(path.map_or(Source::BuiltIn(DEFAULTS), Source::File), &Overrides::default())?;
    args.connection.apply_to_node_pools(&mut file);
    let mut config = runtime()?.block_on(ostler_daemon::with_node_pools(file)).map_err(trouble)?;
    // Adding the NodePools reads the file again, and the flags are not in it.
    args.connection.apply_to_node_pools(&mut config);

    config.workloads.retain(|one| {
        one.policy.kubernetes().is_some()
            && args.workload.as_deref().is_none_or(|name| name == one.id.as_str())
    });
    let Ok([mut workload]) = <[_; 1]>::try_from(priced(&config, given)?) else {
        return Err(Trouble::Usage(
            "the configuration must have one workload of kind `kubernetes`, or --workload must name one"
                .to_owned(),
        ));
    };
    if path.is_none() {
        workload.offerings.clear();
    }
    args.connection.apply_to(&mut workload);
    Ok(workload)
}

/// The workloads at live prices. Those of `--prices` stand in for what the providers would answer.
fn priced(config: &Configuration, given: Option<&Prices>) -> Result<Vec<WorkloadConfig>, Trouble> {
    let Some(prices) = given else {
        let (config, problems) = runtime()?.block_on(ostler_daemon::at_live_prices(config));
        problems
            .iter()
            .for_each(|(provider, problem)| say(&format!("warning: provider {provider}: {problem}")));
        return Ok(config.workloads);
    };
    let live = Live { prices: prices.clone().into(), ..Live::default() };
    let live = config.providers.keys().map(|id| (id.clone(), live.clone())).collect();
    Ok(config.workloads.iter().map(|workload| workload.expanded(&live, &BTreeSet::new())).collect())
}

fn show(
    savings: &Savings,
    converted_from: Option<Autoscaler>,
    args: &SavingsArgs,
    out: &mut Out,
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
    let row = |name: &str, now: Size, ostler: Size| {
        let both = |value: fn(Size) -> f64| format!("{:.0} → {:.0}", value(now), value(ostler));
        let price = now
            .price
            .zip(ostler.price)
            .map_or("-".to_owned(), |(now, ostler)| format!("{now:.2} → {ostler:.2}"));
        vec![
            name.to_owned(),
            both(|size| size.nodes as f64),
            both(|size| size.cpu),
            both(|size| size.gibibytes()),
            price,
        ]
    };
    let limit = if args.verbose { usize::MAX } else { LISTED_MAX };
    let more =
        |count: usize| (count > limit).then(|| format!("  … and {} more; -v lists them", count - limit));
    let mut pools: Vec<_> = savings.pools.iter().collect();
    pools.sort_by(|a, b| b.now.cpu.total_cmp(&a.now.cpu));
    let rows: Vec<_> = pools.iter().take(limit).map(|pool| row(&pool.pool, pool.now, pool.ostler)).collect();
    out.lines(table(2, &["POOL", "NODES", "CORES", "MEMORY (GiB)", "PER HOUR"], &rows))?;
    out.lines(more(pools.len()))?;
    let mut list = |title: String, rows: Vec<Vec<String>>| {
        if !rows.is_empty() {
            out.lines(["", &title])?;
            out.lines(columns(2, &rows[..rows.len().min(limit)]))?;
        }
        out.lines(more(rows.len()))
    };
    let removed = savings.removed.iter().map(|node| vec![node.to_string()]);
    list(format!("Nodes that would be removed: {}", savings.removed.len()), removed.collect())?;
    let launched = savings.launched.iter().map(|(kind, count)| vec![count.to_string(), kind.clone()]);
    list(
        format!("Nodes that would be launched: {}", savings.launched.values().sum::<usize>()),
        launched.collect(),
    )?;
    let staying = savings.staying.iter().map(|one| vec![one.nodes.to_string(), one.example.clone()]);
    list("Why the rest would stay, for example:".to_owned(), staying.collect())?;
    out.lines(["", &format!("Pods that would move: {}", savings.moved_pods)])?;
    out.lines(savings.prices.iter().map(|source| format!("Prices: {source}")))?;
    let hints = [
        (
            !savings.settled,
            "The cluster had not settled when the estimate ended. --time-limit allows more time.",
        ),
        (savings.now.price.is_none() && args.prices.is_none(), "To compare costs, pass --prices."),
        (
            savings.now.price.is_none() && args.prices.is_some(),
            "--prices has none of the nodes' instance types in their region.",
        ),
        (
            args.file.is_none() && converted_from.is_none(),
            "The first line keeps the types that run now, and the size of each node group. It uses Ostler's defaults. -f uses the pools and settings of a file.",
        ),
    ];
    out.lines(hints.into_iter().filter_map(|(applies, hint)| applies.then_some(hint)))?;
    out.lines(converted_from.map(wording::basis))?;
    out.lines(savings.now.price.map(|_| COMMITMENTS))
}
