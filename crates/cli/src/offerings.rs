//! `ostler offerings`: lists the offerings to which the `requirements` of pools expand, with the source of each price.
//! An offering is one kind of machine that a pool can launch: an instance type, a capacity type and a zone.

use crate::args::{FileArg, Format, FormatArgs};
use crate::configuration::read_referenced_file;
use crate::exit::{CliError, Exit, print_stderr};
use crate::files;
use crate::output::Output;
use crate::runtime::build_runtime;
use crate::table::table;
use clap::Args;
use ostler_catalogue::{PricedType, Source};
use ostler_config::{Configuration, Overrides};
use ostler_model::{Labels, Millis, Offering, Resources, Timestamp};
use serde::Serialize;
use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

const GIB: f64 = (1 << 30) as f64;

/// Arguments of `ostler offerings`.
#[derive(Debug, Args)]
#[command(mut_arg("path", |arg| arg.help("The configuration; `-` reads stdin [default: ./ostler.yaml]")))]
#[command(mut_group("input", |group| group.required(false)))]
pub(crate) struct OfferingsArgs {
    #[command(flatten)]
    file: FileArg,
    /// Ask the providers for their prices and zones, as `ostler run` does
    #[arg(long)]
    live: bool,
    /// Only this pool
    #[arg(long, value_name = "NAME")]
    pool: Option<String>,
    #[command(flatten)]
    format: FormatArgs,
}

/// One offering in the JSON output.
#[derive(Debug, Serialize)]
struct JsonOffering<'c> {
    workload: &'c str,
    pool: &'c str,
    /// The offering's id, as `ostler status` shows it.
    priced_type: &'c str,
    instance_type: &'c str,
    capacity_type: &'static str,
    /// `None` if the offering is not tied to a zone.
    zone: Option<&'c str>,
    resources: &'c Resources,
    /// The node labels that pods and tasks can select.
    labels: Labels,
    /// The price per hour.
    price: f64,
    /// The discount, in percent.
    discount: u32,
    /// Where the price is from.
    source: &'static str,
    /// When a live source last confirmed the price.
    priced_at: Option<Timestamp>,
}

/// An offering, with the entry of the catalogue of instance types and prices from which it was made.
#[derive(Clone, Copy)]
struct PricedOffering<'c> {
    offering: &'c Offering,
    priced_type: &'c PricedType,
}

/// Runs `ostler offerings`. The result is negative if there is no offering to list.
pub(crate) fn offerings(args: &OfferingsArgs, out: &mut Output) -> Result<Exit, CliError> {
    let config = load_configuration(args)?;

    // Only the offerings of pools with `requirements` have a catalogue entry.
    let mut listed = Vec::new();
    for workload in &config.workloads {
        for representative in workload.offerings.iter().map(|configured| &configured.offering) {
            let Some(pool) = workload.expansion.pool_of(representative) else { continue };
            if args.pool.as_deref().is_none_or(|name| representative.pool.name.as_str() == name) {
                listed.extend(pool.offerings().into_iter().map(|offering| (workload, offering)));
            }
        }
    }
    let mut offerings = Vec::new();
    for (workload, offering) in &listed {
        let Some(priced_type) = workload.expansion.priced_type(&offering.id) else { continue };
        offerings.push(PricedOffering { offering, priced_type });
    }

    match args.format.format {
        Format::Json => out.json(&offerings.iter().copied().map(to_json).collect::<Vec<_>>())?,
        Format::Text if offerings.is_empty() => {
            out.line("There is no offering of a pool with `requirements`.")?
        }
        Format::Text => print_table(&offerings, out)?,
    }
    Ok(if offerings.is_empty() { Exit::Negative } else { Exit::Success })
}

/// Loads the configuration, with the pools that it reads from Karpenter's NodePools and, with `--live`, the providers'
/// current prices. Prints all warnings.
fn load_configuration(args: &OfferingsArgs) -> Result<Configuration, CliError> {
    let text = files::read_config(&args.file)?;
    let env = |name: &str| std::env::var(name).ok();
    let overrides = Overrides { check_only: true, ..Overrides::default() };
    let loaded = ostler_config::load(&text, &args.file, &env, &read_referenced_file, &overrides);
    let loaded = loaded.map_err(|diagnostics| CliError::Configuration(diagnostics.to_string()))?;
    for warning in &loaded.warnings {
        print_stderr(&warning.to_string());
    }

    let mut config = build_runtime()?
        .block_on(ostler_daemon::with_node_pools(loaded.configuration))
        .map_err(CliError::daemon)?;
    for warning in &config.warnings {
        print_stderr(&format!("warning: {warning}"));
    }

    if args.live {
        let (priced, problems) = build_runtime()?.block_on(ostler_daemon::with_live_prices(&config));
        for (provider, problem) in &problems {
            print_stderr(&format!("warning: provider {provider}: {problem}"));
        }
        config = priced;
    }
    for problem in config.workloads.iter().flat_map(|workload| &workload.expansion.problems) {
        print_stderr(&format!("warning: {problem}"));
    }
    Ok(config)
}

/// Prints the table of offerings, and below it the meaning of each price source that occurs.
fn print_table(offerings: &[PricedOffering<'_>], out: &mut Output) -> std::io::Result<()> {
    let headers =
        ["POOL", "TYPE", "CAPACITY", "ZONE", "CPU", "GiB", "GPU", "PODS", "PER HOUR", "SOURCE", "AGE"];

    // An offering can have variants, such as for different labels that pods select. They differ in nothing that the
    // table shows, so they share one row.
    let mut distinct = offerings.to_vec();
    distinct.dedup_by_key(|&mut PricedOffering { offering, priced_type }| {
        (&offering.pool.workload, offering.pool.name.as_str(), &priced_type.identity)
    });
    out.lines(table(0, &headers, &distinct.into_iter().map(table_row).collect::<Vec<_>>()))?;

    let sources: BTreeSet<Source> =
        offerings.iter().map(|offering| offering.priced_type.priced.source).collect();
    out.line("")?;
    out.lines(sources.into_iter().map(|source| format!("{}: {}", source.name(), source.description())))
}

fn to_json(PricedOffering { offering, priced_type }: PricedOffering<'_>) -> JsonOffering<'_> {
    JsonOffering {
        workload: offering.pool.workload.as_str(),
        pool: offering.pool.name.as_str(),
        priced_type: offering.id.as_str(),
        instance_type: &offering.instance_type,
        capacity_type: priced_type.identity.capacity.name(),
        zone: Some(priced_type.identity.zone.as_str()).filter(|zone| !zone.is_empty()),
        resources: &offering.resources,
        labels: offering
            .node
            .iter()
            .flat_map(|node| node.provider_labels.clone())
            .chain(offering.labels.clone())
            .collect(),
        price: offering.price.0 as f64 / 1e6,
        discount: priced_type.priced.discount,
        source: priced_type.priced.source.name(),
        priced_at: priced_type.priced.confirmed_at,
    }
}

fn table_row(PricedOffering { offering, priced_type }: PricedOffering<'_>) -> Vec<String> {
    let priced = priced_type.priced;
    let zone = &priced_type.identity.zone;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let age = priced.confirmed_at.map(|at| Millis::secs(now.saturating_sub(at.0 / 1000)).to_string());
    let discount = if priced.discount > 0 { format!(", {}% off", priced.discount) } else { String::new() };
    vec![
        offering.pool.name.as_str().to_owned(),
        offering.instance_type.clone(),
        priced_type.identity.capacity.to_string(),
        if zone.is_empty() { "any".to_owned() } else { zone.clone() },
        // Ray and Kubernetes name their resources differently: `CPU` and `cpu`, `GPU` and `nvidia.com/gpu`.
        amount_or_dash(sum_resources(offering, |name| name.eq_ignore_ascii_case("cpu"))),
        format!("{:.1}", sum_resources(offering, |name| name == "memory") / GIB),
        amount_or_dash(sum_resources(offering, |name| name == "GPU" || name.ends_with("/gpu"))),
        amount_or_dash(sum_resources(offering, |name| name == "pods")),
        offering.price.to_string(),
        format!("{}{discount}", priced.source.name()),
        age.unwrap_or_else(|| "-".to_owned()),
    ]
}

/// The total amount of the offering's resources whose name matches.
fn sum_resources(offering: &Offering, matches: fn(&str) -> bool) -> f64 {
    offering.resources.iter().filter(|(name, _)| matches(name)).map(|(_, amount)| amount.to_f64()).sum()
}

fn amount_or_dash(amount: f64) -> String {
    if amount > 0.0 { amount.to_string() } else { "-".to_owned() }
}
