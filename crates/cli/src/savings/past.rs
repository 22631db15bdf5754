//! `ostler savings --from`: what a recorded time cost, and what it would have cost under Ostler.

use super::comparison::Comparison;
use super::{SavingsArgs, page, priced};
use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble};
use crate::histories::{self, Passes};
use crate::out::Out;
use ostler_catalogue::{Prices, Source as PriceSource};
use ostler_config::{Overrides, WorkloadConfig};
use ostler_daemon::Pricing;
use ostler_migrate::estimate::{self, Converted};
use ostler_model::kube::KubeNode;
use ostler_model::{Offering, Policy};
use ostler_sim::recorded::{History, PriceList, Trial, default_policy};
use ostler_wire::changes::{Autoscaler, Identity, Kind};
use std::fs::File;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

/// The settings of one row, and the prices that go with them.
#[derive(Debug)]
struct Settings {
    policy: Policy,
    pools: Vec<Offering>,
    pricing: Pricing,
    converted_from: Option<Autoscaler>,
}

/// The answer is no if there is no node to compare.
pub(super) fn savings(
    args: &SavingsArgs,
    from: &Path,
    given: Option<&Prices>,
    currency: Option<String>,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let report_file = args.report.as_deref().filter(|path| *path != Path::new("-"));
    report_file.map_or(Ok(()), check_writable)?;
    let recorded = histories::read(from, Passes::AsLastResort)?;
    let history = choose(&recorded.histories, args.workload.as_deref())?;
    let source = args.file.as_deref().map(Source::File).or(args.ray.as_deref().map(Source::Ray));
    let mut own = Settings::read(source, history, given)?;
    let has_settings = source.is_some() || history.setup.is_some();
    let unusable = if has_settings { None } else { own.convert(history, given.is_some()).err() };
    let others =
        args.compare.iter().map(|path| Ok((path, Settings::read(Some(Source::File(path)), history, given)?)));
    let others = others.collect::<Result<Vec<_>, Trouble>>()?;

    let mut trial = own.with_prices(|prices| Trial::new(history, &own.policy, &own.pools, prices));
    if own.converted_from.is_some() {
        trial.fleet.mark_converted();
    }
    let nodes = trial.kube_nodes();
    if !nodes.is_empty() && own.pricing.needs_a_region(&nodes) {
        return Err(super::no_region());
    }

    let mut comparison = Comparison::new(history, trial.actual());
    comparison.cluster =
        args.name.clone().unwrap_or_else(|| name(history, recorded.clusters.get(&history.workload), &nodes));
    comparison.has_settings = has_settings || own.converted_from.is_some();
    comparison.converted_from = own.converted_from;
    comparison.guesses_spot_prices = own.pricing.guesses_spot_prices(&nodes);
    comparison.prices = own.pricing.sources(&nodes);
    comparison.currency =
        currency.or_else(|| built_in_currency(&comparison.prices)).filter(|_| trial.fleet.has_prices);
    comparison.left_out.extend(recorded.flaws);
    comparison.left_out.extend(unusable);
    comparison.left_out.extend(trial.keeping(&trial.restrictions()).omissions());

    let has_nodes = comparison.actual.node_hours > 0.0;
    if has_nodes {
        comparison.simulate("Ostler", &trial);
        for (path, other) in &others {
            let trial = other.with_prices(|prices| trial.with(&other.policy, &other.pools, prices));
            comparison.simulate(&path.display().to_string(), &trial);
        }
    }

    match args.format.format {
        _ if args.report.is_some() && report_file.is_none() => out.verbatim(&page::html(&comparison))?,
        Format::Json => out.json(&comparison)?,
        Format::Text => comparison.show(out)?,
    }
    if let Some(path) = report_file {
        let unwritable = |error| Trouble::Unwritable { path: path.to_owned(), error };
        std::fs::write(path, page::html(&comparison)).map_err(unwritable)?;
    }
    Ok(if has_nodes { Exit::Done } else { Exit::No })
}

/// Leaves the path as it was, so that an earlier report survives a failure.
fn check_writable(path: &Path) -> Result<(), Trouble> {
    // Opening a pipe twice would end its reader.
    if path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo()) {
        return Ok(());
    }

    let is_new = path.symlink_metadata().is_err();
    let opened = File::options().append(true).create(true).open(path);
    let restored = opened.and_then(|_| if is_new { std::fs::remove_file(path) } else { Ok(()) });
    restored.map_err(|error| Trouble::Unwritable { path: path.to_owned(), error })
}

/// A recorder in a pod has no context, but some installers label nodes with the name of their cluster.
fn name(history: &History, cluster: Option<&Identity>, nodes: &[KubeNode]) -> String {
    const LABELS: [&str; 2] = ["alpha.eksctl.io/cluster-name", "kubernetes.azure.com/cluster"];
    let recorded = cluster.map(|cluster| cluster.name.as_str()).filter(|name| !name.is_empty());
    let label = nodes.iter().find_map(|node| LABELS.into_iter().find_map(|key| node.labels.get(key)));

    recorded.or(label.map(|name| &**name)).unwrap_or(history.workload.as_str()).to_owned()
}

fn built_in_currency(sources: &[String]) -> Option<String> {
    let built_in = [PriceSource::BuiltIn, PriceSource::OnDemand].map(PriceSource::meaning);
    (sources.contains(&built_in[0]) && sources.iter().all(|source| built_in.contains(source)))
        .then(|| "USD".to_owned())
}

fn choose<'h>(histories: &'h [History], name: Option<&str>) -> Result<&'h History, Trouble> {
    let named = histories.iter().find(|history| Some(history.workload.as_str()) == name);
    let only = histories.first().filter(|_| histories.len() == 1 && name.is_none());
    named.or(only).ok_or_else(|| {
        let names: Vec<&str> = histories.iter().map(|history| history.workload.as_str()).collect();
        Trouble::Usage(format!("--workload must name one of the recorded workloads: {}", names.join(", ")))
    })
}

impl Settings {
    /// Without a file they are those of the Ostler that recorded, or else the defaults.
    fn read(source: Option<Source<'_>>, history: &History, given: Option<&Prices>) -> Result<Self, Trouble> {
        let Some(source) = source else {
            let (policy, offerings) = match &history.setup {
                Some(setup) => (setup.policy.clone(), setup.offerings.clone()),
                None => (default_policy(history.kind), Vec::new()),
            };
            return Ok(Self {
                pricing: Pricing::of_pools(given.cloned(), &offerings),
                policy,
                pools: offerings,
                converted_from: None,
            });
        };

        let overrides = Overrides { check_only: true, look_only: true, ..Overrides::default() };
        let file = configuration::load(source, &overrides)?;
        let mut configuration =
            estimate::with_node_pools(file, history.conversion.as_ref()).map_err(|why| {
                let why = why.replace(char::is_control, " ");
                Trouble::Usage(format!(
                    "cannot give {} the recorded NodePools: {why}",
                    source.path().display()
                ))
            })?;
        configuration.workloads.retain(|workload| Kind::of(&workload.policy) == history.kind);
        if configuration.workloads.len() > 1 {
            configuration.workloads.retain(|workload| workload.id == history.workload);
        }
        let Ok([workload]) = <[WorkloadConfig; 1]>::try_from(priced(&configuration, given)?) else {
            return Err(Trouble::Usage(format!(
                "{} must have one workload of kind `{}`, or one with the recorded name `{}`",
                source.path().display(),
                history.kind.name(),
                history.workload
            )));
        };
        Ok(Self {
            pricing: Pricing::of(given.cloned(), &workload),
            pools: workload.offerings.iter().map(|configured| configured.offering.clone()).collect(),
            policy: workload.policy,
            converted_from: None,
        })
    }

    /// Takes the recorded settings of the cluster's autoscaler, if there are any.
    fn convert(&mut self, history: &History, has_own_prices: bool) -> Result<(), String> {
        let Some(conversion) = &history.conversion else { return Ok(()) };
        let nodes = Vec::from_iter(history.kube_nodes());
        let converted = Converted::of(conversion, &nodes, history.pod_specs(), has_own_prices);

        if let Some(Converted { from, policy, offerings }) = converted.map_err(|why| super::unusable(&why))? {
            self.policy = policy;
            self.pools = offerings;
            self.converted_from = Some(from);
        }
        Ok(())
    }

    fn with_prices<T>(&self, work: impl FnOnce(PriceList<'_>) -> T) -> T {
        work(PriceList {
            price: &|labels| self.pricing.price(labels),
            catalogue: Some(self.pricing.catalogue()),
        })
    }
}
