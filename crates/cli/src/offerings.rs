//! `ostler offerings`: the machines that pools with `requirements` may launch, and where their prices are from.

use crate::args::{FileArg, Format, FormatArgs};
use crate::configuration::read_file;
use crate::exit::{Exit, Trouble, say};
use crate::files;
use crate::out::Out;
use crate::run::{runtime, trouble};
use crate::table::table;
use clap::Args;
use ostler_catalogue::{PricedType, Source};
use ostler_config::{Overrides, WorkloadConfig};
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

/// One offering, for programs.
#[derive(Debug, Serialize)]
struct Listed<'c> {
    workload: &'c str,
    pool: &'c str,
    /// As `ostler status` calls it.
    priced_type: &'c str,
    instance_type: &'c str,
    capacity_type: &'static str,
    zone: Option<&'c str>,
    resources: &'c Resources,
    /// What work can select.
    labels: Labels,
    price: f64,
    /// In percent.
    discount: u32,
    source: &'static str,
    /// When a live source last confirmed the price.
    priced_at: Option<Timestamp>,
}

/// The answer is no if there is nothing to list.
pub(crate) fn offerings(args: &OfferingsArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let (text, env) = (files::config(&args.file)?, |name: &str| std::env::var(name).ok());
    let overrides = Overrides { check_only: true, ..Overrides::default() };
    let loaded = ostler_config::load(&text, &args.file, &env, &read_file, &overrides);
    let loaded = loaded.map_err(|mistakes| Trouble::Configuration(mistakes.to_string()))?;
    loaded.warnings.iter().for_each(|warning| say(&warning.to_string()));
    let mut config =
        runtime()?.block_on(ostler_daemon::with_node_pools(loaded.configuration)).map_err(trouble)?;
    config.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
    if args.live {
        let (priced, problems) = runtime()?.block_on(ostler_daemon::at_live_prices(&config));
        problems
            .iter()
            .for_each(|(provider, problem)| say(&format!("warning: provider {provider}: {problem}")));
        config = priced;
    }
    let problems = config.workloads.iter().flat_map(|workload| &workload.expansion.problems);
    problems.for_each(|problem| say(&format!("warning: {problem}")));
    let is_meant = |(offering, _): &(&Offering, &PricedType)| {
        args.pool.as_deref().is_none_or(|name| offering.pool.name.as_str() == name)
    };
    let all: Vec<_> = config.workloads.iter().flat_map(of_workload).filter(is_meant).collect();
    match args.format.format {
        Format::Json => out.json(&all.iter().copied().map(listed).collect::<Vec<_>>())?,
        Format::Text if all.is_empty() => out.line("There is no offering of a pool with `requirements`.")?,
        Format::Text => {
            let heads = [
                "POOL", "TYPE", "CAPACITY", "ZONE", "CPU", "GiB", "GPU", "PODS", "PER HOUR", "SOURCE", "AGE",
            ];
            // The variants of an offering differ in nothing that the table shows.
            let mut rows = all.clone();
            rows.dedup_by_key(|(offering, priced_type)| {
                (&offering.pool.workload, offering.pool.name.as_str(), &priced_type.identity)
            });
            out.lines(table(0, &heads, &rows.into_iter().map(row).collect::<Vec<_>>()))?;
            let sources: BTreeSet<Source> =
                all.iter().map(|(_, priced_type)| priced_type.priced.source).collect();
            out.line("")?;
            out.lines(sources.into_iter().map(|source| format!("{}: {}", source.name(), source.meaning())))?;
        }
    }
    Ok(if all.is_empty() { Exit::No } else { Exit::Done })
}

fn of_workload(workload: &WorkloadConfig) -> impl Iterator<Item = (&Offering, &PricedType)> {
    workload
        .offerings
        .iter()
        .filter_map(|one| Some((&one.offering, workload.expansion.offerings.get(&one.offering.id)?)))
}

fn listed<'c>((offering, priced_type): (&'c Offering, &'c PricedType)) -> Listed<'c> {
    Listed {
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
        priced_at: priced_type.priced.at,
    }
}

fn row((offering, priced_type): (&Offering, &PricedType)) -> Vec<String> {
    let sum = |is_it: fn(&str) -> bool| -> f64 {
        offering.resources.iter().filter(|(name, _)| is_it(name)).map(|(_, amount)| amount.to_f64()).sum()
    };
    let or_dash = |amount: f64| if amount > 0.0 { amount.to_string() } else { "-".to_owned() };
    let (priced, zone) = (priced_type.priced, &priced_type.identity.zone);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let age = priced.at.map(|at| Millis::secs(now.saturating_sub(at.0 / 1000)).to_string());
    let discount = if priced.discount > 0 { format!(", {}% off", priced.discount) } else { String::new() };
    vec![
        offering.pool.name.as_str().to_owned(),
        offering.instance_type.clone(),
        priced_type.identity.capacity.to_string(),
        if zone.is_empty() { "any".to_owned() } else { zone.clone() },
        or_dash(sum(|name| name.eq_ignore_ascii_case("cpu"))),
        format!("{:.1}", sum(|name| name == "memory") / GIB),
        or_dash(sum(|name| name == "GPU" || name.ends_with("/gpu"))),
        or_dash(sum(|name| name == "pods")),
        offering.price.to_string(),
        format!("{}{discount}", priced.source.name()),
        age.unwrap_or_else(|| "-".to_owned()),
    ]
}
