//! `ostler savings --from`: computes what a recorded period cost, and simulates what it would have cost under Ostler.
//!
//! This file selects the workload, settings and prices. [`Comparison`] runs the simulations and holds their results.
//!
//! An *offering* is one kind of machine that a pool can launch. A *restriction* is something that the first simulation
//! keeps as it was recorded, such as not using spot machines.

use super::comparison::Comparison;
use super::{SavingsArgs, html_report, priced_workloads};
use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{CliError, Exit};
use crate::histories::{self, ReadSnapshots};
use crate::output::Output;
use ostler_catalogue::{Prices, Source as PriceSource};
use ostler_config::{Overrides, WorkloadConfig};
use ostler_daemon::Pricing;
use ostler_migrate::estimate::{self, Converted};
use ostler_model::kube::KubeNode;
use ostler_model::{Offering, Policy};
use ostler_sim::recorded::{History, PriceList, ReplayCase, default_policy};
use ostler_wire::changes::{Autoscaler, ClusterIdentity, Kind};
use std::fs::File;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

/// One configuration to simulate, with its prices.
#[derive(Debug)]
struct Settings {
    policy: Policy,
    offerings: Vec<Offering>,
    pricing: Pricing,
    /// The autoscaler from which the policy and offerings were converted, if they were.
    converted_from: Option<Autoscaler>,
}

/// Runs the comparison for the recording in `from`. `user_prices` and `currency` come from `--prices`. The result is
/// negative if the recording has no nodes.
pub(super) fn savings(
    args: &SavingsArgs,
    from: &Path,
    user_prices: Option<&Prices>,
    currency: Option<String>,
    out: &mut Output,
) -> Result<Exit, CliError> {
    // The simulations can take long, so check first that the report can be written.
    let report_file = args.report.as_deref().filter(|path| *path != Path::new("-"));
    if let Some(path) = report_file {
        check_writable(path)?;
    }
    let recorded = histories::read(from, ReadSnapshots::AsLastResort)?;
    let history = select_history(&recorded.histories, args.workload.as_deref())?;

    // The main estimate, the headline, uses the settings of a file, or else those of the Ostler that recorded, or else
    // those converted from the recorded autoscaler, or else the defaults.
    let source = args.file.as_deref().map(Source::File).or(args.ray.as_deref().map(Source::Ray));
    let mut headline = Settings::load(source, history, user_prices)?;
    let has_settings = source.is_some() || history.setup.is_some();
    let conversion_warning =
        if has_settings { None } else { headline.apply_conversion(history, user_prices.is_some()).err() };
    let mut others = Vec::new();
    for path in &args.compare {
        others.push((path, Settings::load(Some(Source::File(path)), history, user_prices)?));
    }

    let mut case = headline
        .with_prices(|prices| ReplayCase::new(history, &headline.policy, &headline.offerings, prices));
    // The user has not chosen converted settings for Ostler, so their scale-down rules and minimum sizes become
    // restrictions that later simulations lift.
    if headline.converted_from.is_some() {
        case.fleet.mark_converted();
    }
    let nodes = case.kube_nodes();
    if !nodes.is_empty() && headline.pricing.needs_a_region(&nodes) {
        return Err(super::missing_region_error());
    }

    let mut comparison = Comparison::new(history, case.actual_outcome());
    comparison.cluster = args
        .name
        .clone()
        .unwrap_or_else(|| cluster_name(history, recorded.clusters.get(&history.workload), &nodes));
    comparison.has_settings = has_settings || headline.converted_from.is_some();
    comparison.converted_from = headline.converted_from;
    comparison.guesses_spot_prices = headline.pricing.guesses_spot_prices(&nodes);
    comparison.price_sources = headline.pricing.sources(&nodes);
    if case.fleet.has_prices {
        comparison.currency = currency.or_else(|| built_in_currency(&comparison.price_sources));
    }
    comparison.notes.extend(recorded.warnings);
    comparison.notes.extend(conversion_warning);
    comparison.notes.extend(case.restricted(&case.restrictions()).omissions());

    let has_nodes = comparison.actual.node_hours > 0.0;
    if has_nodes {
        comparison.simulate("Ostler", &case);
        for (path, other) in &others {
            let case =
                other.with_prices(|prices| case.with_configuration(&other.policy, &other.offerings, prices));
            comparison.simulate(&path.display().to_string(), &case);
        }
    }

    // With `--report -`, the HTML takes the place of the usual output.
    if args.report.is_some() && report_file.is_none() {
        out.verbatim(&html_report::render(&comparison))?;
    } else {
        match args.format.format {
            Format::Json => out.json(&comparison)?,
            Format::Text => comparison.print(out)?,
        }
    }
    if let Some(path) = report_file {
        let unwritable = |error| CliError::Unwritable { path: path.to_owned(), error };
        std::fs::write(path, html_report::render(&comparison)).map_err(unwritable)?;
    }
    Ok(if has_nodes { Exit::Success } else { Exit::Negative })
}

/// Checks that a file can be written. It leaves the path unchanged, so that an earlier report survives a later failure.
fn check_writable(path: &Path) -> Result<(), CliError> {
    // Opening and closing a named pipe would signal the end of the file to its reader.
    if path.metadata().is_ok_and(|metadata| metadata.file_type().is_fifo()) {
        return Ok(());
    }

    let is_new = path.symlink_metadata().is_err();
    let opened = File::options().append(true).create(true).open(path);
    let restored = opened.and_then(|_| if is_new { std::fs::remove_file(path) } else { Ok(()) });
    restored.map_err(|error| CliError::Unwritable { path: path.to_owned(), error })
}

/// The cluster's name for the report: the recorded kubeconfig context, or else a node label, or else the workload's
/// name. A recorder in a pod has no context, but eksctl and AKS label their nodes with the cluster's name.
fn cluster_name(history: &History, cluster: Option<&ClusterIdentity>, nodes: &[KubeNode]) -> String {
    const LABELS: [&str; 2] = ["alpha.eksctl.io/cluster-name", "kubernetes.azure.com/cluster"];
    let recorded = cluster.map(|cluster| cluster.name.as_str()).filter(|name| !name.is_empty());
    let label = nodes.iter().find_map(|node| LABELS.into_iter().find_map(|key| node.labels.get(key)));

    recorded.or(label.map(|name| &**name)).unwrap_or(history.workload.as_str()).to_owned()
}

/// Returns `USD` if the built-in prices, which are in dollars, are the only source of prices.
fn built_in_currency(sources: &[String]) -> Option<String> {
    let built_in = PriceSource::BuiltIn.description();
    let on_demand = PriceSource::OnDemand.description();
    let is_only_built_in = sources.contains(&built_in)
        && sources.iter().all(|source| *source == built_in || *source == on_demand);
    is_only_built_in.then(|| "USD".to_owned())
}

/// Selects the recorded workload that `--workload` names, or the only one.
fn select_history<'h>(histories: &'h [History], name: Option<&str>) -> Result<&'h History, CliError> {
    let selected = match (name, histories) {
        (Some(name), _) => histories.iter().find(|history| history.workload.as_str() == name),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    selected.ok_or_else(|| {
        let names: Vec<&str> = histories.iter().map(|history| history.workload.as_str()).collect();
        CliError::Usage(format!("--workload must name one of the recorded workloads: {}", names.join(", ")))
    })
}

impl Settings {
    /// Loads the settings for the recorded workload from `source`. Without a source, they are those of the Ostler that
    /// made the recording, or else the defaults.
    fn load(
        source: Option<Source<'_>>,
        history: &History,
        user_prices: Option<&Prices>,
    ) -> Result<Self, CliError> {
        let Some(source) = source else {
            let (policy, offerings) = match &history.setup {
                Some(setup) => (setup.policy.clone(), setup.offerings.clone()),
                None => (default_policy(history.kind), Vec::new()),
            };
            return Ok(Self {
                pricing: Pricing::for_offerings(user_prices.cloned(), &offerings),
                policy,
                offerings,
                converted_from: None,
            });
        };

        let overrides = Overrides { check_only: true, observe_only: true, ..Overrides::default() };
        let file = configuration::load_once(source, &overrides)?;
        let mut configuration =
            estimate::with_node_pools(file, history.conversion.as_ref()).map_err(|reason| {
                let reason = reason.replace(char::is_control, " ");
                CliError::Usage(format!(
                    "cannot give {} the recorded NodePools: {reason}",
                    source.path().display()
                ))
            })?;

        // Use the file's workload of the recorded kind. If there are several, the name must match too.
        configuration.workloads.retain(|workload| Kind::from_policy(&workload.policy) == history.kind);
        if configuration.workloads.len() > 1 {
            configuration.workloads.retain(|workload| workload.id == history.workload);
        }
        let Ok([workload]) = <[WorkloadConfig; 1]>::try_from(priced_workloads(&configuration, user_prices)?)
        else {
            return Err(CliError::Usage(format!(
                "{} must have one workload of kind `{}`, or one with the recorded name `{}`",
                source.path().display(),
                history.kind.name(),
                history.workload
            )));
        };
        Ok(Self {
            pricing: Pricing::for_workload(user_prices.cloned(), &workload),
            offerings: workload.all_offerings().collect(),
            policy: workload.policy,
            converted_from: None,
        })
    }

    /// Replaces the policy and offerings with those converted from the recorded autoscaler, if there is one. The error
    /// is a warning for the report, and leaves the settings unchanged.
    fn apply_conversion(&mut self, history: &History, has_user_prices: bool) -> Result<(), String> {
        let Some(conversion) = &history.conversion else { return Ok(()) };
        let nodes = Vec::from_iter(history.kube_nodes());
        let converted = Converted::from_conversion(
            conversion,
            &nodes,
            history.pod_specs(),
            has_user_prices,
            |workload| workload.all_offerings().collect(),
        );

        if let Some(Converted { from, policy, offerings }) =
            converted.map_err(|reason| super::invalid_conversion_warning(&reason))?
        {
            self.policy = policy;
            self.offerings = offerings;
            self.converted_from = Some(from);
        }
        Ok(())
    }

    /// Calls `work` with a [`PriceList`] that borrows these settings' prices.
    fn with_prices<T>(&self, work: impl FnOnce(PriceList<'_>) -> T) -> T {
        work(PriceList {
            price: &|labels| self.pricing.price(labels),
            catalogue: Some(self.pricing.catalogue()),
        })
    }
}
