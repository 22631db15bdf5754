//! Simulates the same demand under different settings, and prints cost, waiting times and churn side by side. Used by
//! `ostler sim --compare` for scenarios, and by `ostler replay --with` for recordings.
//!
//! A *scenario* is a simulator file that describes a cluster and its demand over time, and a *recording* holds what a
//! real cluster did. A *variant* is one set of settings, and an *offering* is one kind of machine of a pool.

use super::chart;
use super::variant::{Settings, Variant, Variants};
use crate::args::Format;
use crate::configuration::{self, Source};
use crate::exit::{CliError, Exit, print_stderr};
use crate::histories::{self, ReadSnapshots};
use crate::output::Output;
use crate::table::table;
use crate::{files, progress};
use ostler_config::scenario::MachineBehaviour;
use ostler_config::{Configuration, Overrides, WorkloadKind};
use ostler_model::Millis;
use ostler_sim::recorded::{Detail, PriceList, ReplayCase, replay};
use ostler_sim::{Scenario, Score, Simulation, load_changed_scenario};
use ostler_wire::changes::Kind;
use serde::Serialize;
use std::path::{Path, PathBuf};

/// The results of one scenario or recording under several settings. Also one line of the JSON output.
#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) scenario: String,
    pub(super) rows: Vec<Row>,
}

/// The result under one variant of the settings.
#[derive(Debug, Serialize)]
pub(super) struct Row {
    /// The name of the variant.
    pub(super) settings: String,
    #[serde(flatten)]
    pub(super) score: Score,
    /// The number of machines that were removed.
    pub(super) removed: u64,
}

/// Runs each scenario file under each variant, and prints one table for each file.
pub(super) fn compare_scenarios(
    paths: &[PathBuf],
    variants: &Variants,
    chart: Option<&Path>,
    format: Format,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let mut comparisons = Vec::new();
    for path in paths {
        let text = files::read_config(path)?;
        let mut rows = Vec::new();
        for variant in &variants.0 {
            rows.push(simulate_variant(path, &text, variant)?);
        }
        comparisons.push(Comparison { scenario: path.display().to_string(), rows });
    }
    print_comparisons(&comparisons, chart, format, out)
}

/// Simulates the recording in `path` with its recorded settings, and with those of the configuration file `other`.
pub(crate) fn compare_recording(
    path: &Path,
    other: &Path,
    chart: Option<&Path>,
    format: Format,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let recorded = histories::read(path, ReadSnapshots::Always)?;
    let configuration = load_configuration(other)?;
    let as_recorded: Vec<ReplayCase<'_>> =
        recorded.histories.iter().map(|history| ReplayCase::as_recorded(history, PriceList::NONE)).collect();
    let changed: Vec<ReplayCase<'_>> =
        as_recorded.iter().map(|case| with_settings(case, &configuration, as_recorded.len() == 1)).collect();
    for note in recorded.warnings.into_iter().chain(as_recorded.iter().flat_map(ReplayCase::omissions)) {
        print_stderr(&format!("note: {note}"));
    }

    let rows = vec![
        simulate_cases("as recorded".to_owned(), &as_recorded),
        simulate_cases(other.display().to_string(), &changed),
    ];
    print_comparisons(&[Comparison { scenario: path.display().to_string(), rows }], chart, format, out)
}

/// Simulates all recorded workloads together. `settings` labels the row.
fn simulate_cases(settings: String, cases: &[ReplayCase<'_>]) -> Row {
    let result = replay(cases, Detail::Score, &|percent| progress::set_bar("Replaying", percent));
    Row { settings, score: result.score, removed: result.removed }
}

/// Gives a recorded workload the settings of the workload in `other` that has the same kind and name. If both sides
/// have only one workload, the names need not match.
fn with_settings<'h>(case: &ReplayCase<'h>, other: &Configuration, is_only_recorded: bool) -> ReplayCase<'h> {
    let history = case.history;
    let ignores_names = is_only_recorded && other.workloads.len() == 1;
    let mut same_kind =
        other.workloads.iter().filter(|workload| Kind::from_policy(&workload.policy) == history.kind);
    let Some(workload) = same_kind.find(|workload| ignores_names || workload.id == history.workload) else {
        print_stderr(&format!(
            "warning: the file has no settings for workload {}, so it keeps its own",
            history.workload
        ));
        return case.clone();
    };

    let offerings: Vec<_> = workload.all_offerings().collect();
    case.with_configuration(&workload.policy, &offerings, PriceList::NONE)
}

/// Simulates the scenario with the YAML `text` under one variant.
fn simulate_variant(path: &Path, text: &str, variant: &Variant) -> Result<Row, CliError> {
    let mut simulation = Simulation::unchecked(load_variant(path, text, variant)?);
    simulation.env.measures_utilization = true;
    // Invariants are not checked here, so the only error is a panic of the planner. Its workload then stays unchanged.
    let _ = simulation.run();
    let score = Score::from_environment(&simulation.env);
    let removed = score.machines - simulation.env.machines().count() as u64;
    Ok(Row { settings: variant.name.clone(), score, removed })
}

/// Loads a scenario with a variant's settings applied.
fn load_variant(path: &Path, text: &str, variant: &Variant) -> Result<Scenario, CliError> {
    let load = |changes| {
        load_changed_scenario(text, path, changes)
            .map_err(|diagnostics| CliError::Configuration(diagnostics.to_string()))
    };
    match &variant.settings {
        Settings::Changed(changes) => {
            let scenario = load(changes)?;
            let mut kinds = changes.iter().filter_map(|change| change.kind);
            if let Some(kind) = kinds.find(|kind| !has_workload_of_kind(&scenario, kind)) {
                let name = &variant.name;
                let file = path.display();
                print_stderr(&format!(
                    "warning: `{name}` has no effect: {file} has no workload of kind `{kind}`"
                ));
            }
            Ok(scenario)
        }
        Settings::File(other) => {
            let mut scenario = load(&[])?;
            apply_configuration(&mut scenario, &load_configuration(other)?);
            Ok(scenario)
        }
    }
}

fn has_workload_of_kind(scenario: &Scenario, kind: &str) -> bool {
    scenario.workloads.iter().any(|workload| match workload.kind {
        WorkloadKind::Ray(_) => kind == "ray",
        WorkloadKind::Kubernetes(_) => kind == "kubernetes",
        WorkloadKind::Polars(..) => kind == "polars",
    })
}

fn load_configuration(path: &Path) -> Result<Configuration, CliError> {
    configuration::load_once(Source::File(path), &Overrides { check_only: true, ..Overrides::default() })
}

/// Replaces the policy and pools of each workload in the scenario with those of the workload in `other` that has the
/// same name. If both sides have only one workload, the names need not match.
fn apply_configuration(scenario: &mut Scenario, other: &Configuration) {
    let ignores_names = scenario.workloads.len() == 1 && other.workloads.len() == 1;
    let first_provider = scenario.providers.values().next().cloned();
    let slowest_boot =
        scenario.machine_behaviours.values().map(|behaviour| behaviour.boot).max().unwrap_or(Millis::secs(1));

    for workload in &mut scenario.workloads {
        let Some(new) = other.workloads.iter().find(|new| ignores_names || new.id == workload.id) else {
            continue;
        };
        let mut offerings = new.clone().with_all_offerings().offerings;
        for configured in &mut offerings {
            let offering = &mut configured.offering;
            offering.pool_mut().workload = workload.id.clone();

            // A pool without configured resources learns them from its nodes. Use the scenario's in their place.
            if offering.resources.0.is_empty()
                && let Some(old) = workload.offerings.iter().find(|old| old.offering.id == offering.id)
            {
                offering.resources = old.offering.resources.clone();
            }

            // A provider that the scenario lacks behaves like its first one, and a new offering boots like its slowest.
            if let Some(provider) = &first_provider {
                scenario.providers.entry(offering.pool.provider.clone()).or_insert_with(|| provider.clone());
            }
            let key = (workload.id.clone(), offering.id.clone());
            scenario
                .machine_behaviours
                .entry(key)
                .or_insert_with(|| MachineBehaviour { boot: slowest_boot, ..MachineBehaviour::default() });
        }
        workload.policy = new.policy.clone();
        workload.offerings = offerings;
    }
}

/// Prints each comparison as a table or a line of JSON, and writes the SVG chart if one is requested.
fn print_comparisons(
    comparisons: &[Comparison],
    chart: Option<&Path>,
    format: Format,
    out: &mut Output,
) -> Result<Exit, CliError> {
    for comparison in comparisons {
        if format == Format::Json {
            out.json_line(comparison)?;
            continue;
        }
        out.heading(&comparison.scenario)?;
        let headers = [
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
        // Only pods are evicted, so omit the last column without them. A score has a `floor` (a lower bound on the
        // cost) only if all workloads are Kubernetes clusters.
        let has_pods = comparison.rows.iter().any(|row| row.score.floor.is_some() || row.score.evictions > 0);
        let columns = headers.len() - usize::from(!has_pods);
        let rows: Vec<_> = comparison.rows.iter().map(|row| cells(row)[..columns].to_vec()).collect();
        out.lines(table(2, &headers[..columns], &rows))?;
        out.line("")?;
    }
    if let Some(path) = chart {
        chart::write(path, comparisons)?;
    }
    Ok(Exit::Success)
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
