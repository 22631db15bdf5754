//! The same events with different settings, side by side.

use super::chart;
use super::variant::{Settings, Variant, Variants};
use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{Exit, Trouble, say};
use crate::histories::{self, Passes};
use crate::out::Out;
use crate::table::table;
use crate::{files, progress};
use ostler_config::scenario::Habits;
use ostler_config::{Configuration, Overrides, WorkloadKind};
use ostler_model::{Millis, WorkloadId};
use ostler_sim::recorded::{Detail, PriceList, Trial, play};
use ostler_sim::{Scenario, Score, Simulation, load_changed_scenario};
use ostler_wire::changes::Kind;
use serde::Serialize;
use std::path::{Path, PathBuf};

/// What came of one scenario with different settings.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) scenario: String,
    pub(super) rows: Vec<Row>,
}

/// What came of one of them.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    pub(super) settings: String,
    #[serde(flatten)]
    pub(super) score: Score,
    /// Machines that were removed.
    pub(super) removed: u64,
}

/// Compares settings on each of these scenarios.
pub(super) fn files(
    paths: &[PathBuf],
    variants: &Variants,
    chart: Option<&Path>,
    format: Format,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let mut comparisons = Vec::new();
    for path in paths {
        comparisons.push(compare(path, &files::config(path)?, &variants.0)?);
    }
    show(&comparisons, chart, format, out)
}

/// Compares another configuration with the recorded one, on what recordings saw.
pub(crate) fn recordings(
    path: &Path,
    other: &Path,
    chart: Option<&Path>,
    format: Format,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    let recorded = histories::read(path, Passes::Always)?;
    let configuration = configuration(other)?;
    let own: Vec<Trial<'_>> =
        recorded.histories.iter().map(|history| Trial::as_recorded(history, PriceList::NONE)).collect();
    let changed: Vec<Trial<'_>> =
        own.iter().map(|trial| with_settings(trial, &configuration, own.len() == 1)).collect();
    for note in recorded.flaws.into_iter().chain(own.iter().flat_map(Trial::omissions)) {
        say(&format!("note: {note}"));
    }

    let row = |settings: String, trials: &[Trial<'_>]| {
        let played = play(trials, Detail::Score, &|percent| progress::bar("Replaying", percent));
        Row { settings, score: played.score, removed: played.removed }
    };
    let rows = vec![row("as recorded".to_owned(), &own), row(other.display().to_string(), &changed)];
    show(&[Comparison { scenario: path.display().to_string(), rows }], chart, format, out)
}

/// A workload gets the settings of the one with the same name, or of the only one.
fn with_settings<'h>(trial: &Trial<'h>, other: &Configuration, is_alone: bool) -> Trial<'h> {
    let history = trial.history;
    let is_only = is_alone && other.workloads.len() == 1;
    let mut same_kind = other.workloads.iter().filter(|workload| Kind::of(&workload.policy) == history.kind);
    let Some(workload) = same_kind.find(|workload| is_only || workload.id == history.workload) else {
        say(&format!(
            "warning: the file has no settings for workload {}, so it keeps its own",
            history.workload
        ));
        return trial.clone();
    };

    let offerings: Vec<_> = workload.offerings.iter().map(|configured| configured.offering.clone()).collect();
    trial.with(&workload.policy, &offerings, PriceList::NONE)
}

fn compare(path: &Path, text: &str, variants: &[Variant]) -> Result<Comparison, Trouble> {
    let row = |variant: &Variant| -> Result<Row, Trouble> {
        let mut simulation = Simulation::unchecked(scenario(path, text, variant)?);
        simulation.world.measure_use = true;
        // Without checks, what remains is a planner that panics: its workload stays as it is.
        let _ = simulation.run();
        let score = Score::of(&simulation.world);
        let removed = score.machines - simulation.world.machines().count() as u64;
        Ok(Row { settings: variant.name.clone(), score, removed })
    };
    Ok(Comparison {
        scenario: path.display().to_string(),
        rows: variants.iter().map(row).collect::<Result<_, _>>()?,
    })
}

fn scenario(path: &Path, text: &str, variant: &Variant) -> Result<Scenario, Trouble> {
    let load = |changes| {
        load_changed_scenario(text, path, changes).map_err(|all| Trouble::Configuration(all.to_string()))
    };
    match &variant.settings {
        Settings::Changed(changes) => {
            let scenario = load(changes)?;
            let has = |kind: &&str| {
                scenario.workloads.iter().any(|one| match one.kind {
                    WorkloadKind::Ray(_) => *kind == "ray",
                    WorkloadKind::Kubernetes(_) => *kind == "kubernetes",
                    WorkloadKind::Polars(..) => *kind == "polars",
                })
            };
            if let Some(kind) = changes.iter().filter_map(|change| change.kind).find(|kind| !has(kind)) {
                let (name, file) = (&variant.name, path.display());
                say(&format!("warning: `{name}` has no effect: {file} has no workload of kind `{kind}`"));
            }
            Ok(scenario)
        }
        Settings::File(other) => {
            let mut scenario = load(&[])?;
            configure(&mut scenario, &configuration(other)?);
            Ok(scenario)
        }
    }
}

fn configuration(path: &Path) -> Result<Configuration, Trouble> {
    configuration::load(Source::File(path), &Overrides { check_only: true, ..Overrides::default() })
}

/// Workloads get the settings of those with the same name, or of the only one. New pools behave like the slowest that is
/// known.
fn configure(scenario: &mut Scenario, other: &Configuration) {
    let is_only = scenario.workloads.len() == 1 && other.workloads.len() == 1;
    let cloud = scenario.providers.values().next().cloned();
    let slowest = scenario.habits.values().map(|habits| habits.boot).max().unwrap_or(Millis::secs(1));
    for workload in &mut scenario.workloads {
        let is_it = |id: &WorkloadId| is_only || *id == workload.id;
        let Some(new) = other.workloads.iter().find(|new| is_it(&new.id)) else { continue };
        let mut offerings = new.offerings.clone();
        for configured in &mut offerings {
            configured.offering.pool_mut().workload = workload.id.clone();
            let old = workload.offerings.iter().find(|old| old.offering.id == configured.offering.id);
            if let Some(old) = old.filter(|_| configured.offering.resources.0.is_empty()) {
                configured.offering.resources = old.offering.resources.clone(); // learned from its nodes
            }
            if let Some(cloud) = &cloud {
                scenario
                    .providers
                    .entry(configured.offering.pool.provider.clone())
                    .or_insert_with(|| cloud.clone());
            }
            let key = (workload.id.clone(), configured.offering.id.clone());
            scenario.habits.entry(key).or_insert_with(|| Habits { boot: slowest, ..Habits::default() });
        }
        (workload.policy, workload.offerings) = (new.policy.clone(), offerings);
    }
}

fn show(
    comparisons: &[Comparison],
    chart: Option<&Path>,
    format: Format,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    for comparison in comparisons {
        if format == Format::Json {
            out.json_line(comparison)?;
            continue;
        }
        out.heading(&comparison.scenario)?;
        let heads = [
            "SETTINGS",
            "COST",
            "WAIT (MEAN)",
            "WAIT (MEDIAN)",
            "WAIT (95 %)",
            "UNSERVED",
            "LAUNCHED",
            "REMOVED",
            "IN USE",
            "EVICTIONS",
        ];
        // Only pods are evicted.
        let has_pods = comparison.rows.iter().any(|row| row.score.floor.is_some() || row.score.evictions > 0);
        let columns = heads.len() - usize::from(!has_pods);
        let rows: Vec<_> = comparison.rows.iter().map(|row| cells(row)[..columns].to_vec()).collect();
        out.lines(table(2, &heads[..columns], &rows))?;
        out.line("")?;
    }
    if let Some(path) = chart {
        chart::write(path, comparisons)?;
    }
    Ok(Exit::Done)
}

fn cells(row: &Row) -> Vec<String> {
    let Row { settings, score, removed } = row;
    vec![
        settings.clone(),
        score.rounded_cost(),
        score.wait_mean.to_string(),
        score.wait_p50.to_string(),
        score.wait_p95.to_string(),
        (score.waiting + score.timed_out).to_string(),
        score.machines.to_string(),
        removed.to_string(),
        format!("{} %", score.utilization),
        score.evictions.to_string(),
    ]
}
