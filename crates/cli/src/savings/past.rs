//! `ostler savings --from`: what a recorded time cost, and what it would have cost under Ostler.

use super::comparison::{Comparison, Row};
use super::{SavingsArgs, page, priced};
use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble};
use crate::histories::{self, Passes};
use crate::out::Out;
use crate::progress;
use ostler_catalogue::Prices;
use ostler_config::{Overrides, WorkloadConfig};
use ostler_daemon::Pricing;
use ostler_model::{Offering, Policy};
use ostler_sim::recorded::{Detail, History, Outcome, PriceList, Trial, default_policy, play};
use ostler_wire::changes::Kind;
use std::path::Path;

/// The settings of one row, and the prices that go with them.
#[derive(Debug)]
struct Settings {
    policy: Policy,
    pools: Vec<Offering>,
    pricing: Pricing,
}

/// The answer is no if there is no node to compare.
pub(super) fn savings(
    args: &SavingsArgs,
    from: &Path,
    given: Option<&Prices>,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let recorded = histories::read(from, Passes::AsLastResort)?;
    let history = choose(&recorded.histories, args.workload.as_deref())?;
    let source = args.file.as_deref().map(Source::File).or(args.ray.as_deref().map(Source::Ray));
    let own = Settings::read(source, history, given)?;
    let others =
        args.compare.iter().map(|path| Ok((path, Settings::read(Some(Source::File(path)), history, given)?)));
    let others = others.collect::<Result<Vec<_>, Trouble>>()?;

    let trial = own.with_prices(|prices| Trial::new(history, &own.policy, &own.pools, prices));
    let nodes = trial.kube_nodes();
    if !nodes.is_empty() && own.pricing.needs_a_region(&nodes) {
        return Err(super::no_region());
    }

    let mut comparison = Comparison::new(history, trial.actual());
    comparison.prices = own.pricing.sources(&nodes);
    comparison.left_out.extend(recorded.flaws);
    comparison.left_out.extend(trial.omissions());
    let has_nodes = comparison.actual.node_hours > 0.0;
    if has_nodes {
        add_rows(&mut comparison, "Ostler", &trial);
        for (path, other) in &others {
            let trial = other.with_prices(|prices| trial.with(&other.policy, &other.pools, prices));
            add_rows(&mut comparison, &path.display().to_string(), &trial);
        }
    }

    match args.format.format {
        Format::Json => out.json(&comparison)?,
        Format::Text => comparison.show(source.is_some() || history.setup.is_some(), out)?,
    }
    if let Some(path) = &args.report {
        let unwritable = |error| Trouble::Unwritable { path: path.clone(), error };
        std::fs::write(path, page::html(&comparison)).map_err(unwritable)?;
    }
    Ok(if has_nodes { Exit::Done } else { Exit::No })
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
            });
        };

        let overrides = Overrides { check_only: true, look_only: true, ..Overrides::default() };
        let mut configuration = configuration::load(source, &overrides)?;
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
        })
    }

    fn with_prices<T>(&self, work: impl FnOnce(PriceList<'_>) -> T) -> T {
        work(PriceList {
            price: &|labels| self.pricing.price(labels),
            catalogue: Some(self.pricing.catalogue()),
        })
    }
}

/// The row for like machines comes first. Any autoscaler would save with spot, Arm or burstable ones.
fn add_rows(comparison: &mut Comparison, name: &str, trial: &Trial<'_>) {
    let outcome = played(comparison, name, trial);
    let like = trial.on_like_machines(&outcome);
    if let Some(like) = &like {
        let outcome = played(comparison, name, like);
        comparison.rows.push(Row { name: name.to_owned(), like_machines: true, outcome });
    }
    comparison.rows.push(Row { name: name.to_owned(), like_machines: like.is_none(), outcome });
}

fn played(comparison: &mut Comparison, name: &str, trial: &Trial<'_>) -> Outcome {
    let what = format!("Playing row {}", comparison.rows.len() + 1);
    progress::bar(&what, 0);
    let mut played =
        play(std::slice::from_ref(trial), Detail::Bill, &|percent| progress::bar(&what, percent));

    comparison.step = played.step;
    if let Some(fault) = played.fault {
        comparison.left_out.push(format!("With {name}, a plan failed. This is a bug in Ostler: {fault}"));
    }
    played.outcomes.remove(0)
}
