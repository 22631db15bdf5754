//! `ostler sim`: runs scenario files in a simulated cluster, and checks their expectations.
//!
//! With `--compare`, it runs each scenario under several settings instead ([`compare`]). With `--from`, it converts a
//! recording to a scenario.

mod chart;
pub(crate) mod compare;
mod variant;

use crate::args::{Format, FormatArgs};
use crate::exit::{CliError, Exit, print_stderr};
use crate::histories::{self, ReadSnapshots};
use crate::output::Output;
use crate::{files, progress};
use clap::Args;
use ostler_model::{Millis, OfferingId};
use ostler_sim::recorded;
use ostler_sim::{LogEntry, RemainingMachines, START, Score, Simulation, Violation, load_scenario};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use variant::Variants;

/// How many lines of a timeline are shown without `--full-timeline`.
const LINES_MAX: usize = 500;
/// How many groups of the machines that remain at the end are listed with their reason.
const REASONS_MAX: usize = 10;

/// Arguments of `ostler sim`.
#[derive(Debug, Args)]
pub(crate) struct SimArgs {
    /// Scenario files, or directories with scenario files
    #[arg(value_name = "FILE|DIR", required_unless_present_any = ["from", "file"])]
    paths: Vec<PathBuf>,
    /// The same as FILE|DIR
    #[arg(short, long, value_name = "FILE|DIR")]
    file: Vec<PathBuf>,
    /// Compare different settings, separated by commas: scoring policies (`ray-exact,ray`), expanders
    /// (`cost,least-waste`), settings of the workload (`policy.idle_timeout=1min`, `pools.spot.max=0`), several of them at once
    /// (`A=1+B=2`), or the workloads of another file (`ostler.yaml`)
    #[arg(long, value_name = "A,B,…", value_parser = Variants::parse)]
    compare: Option<Variants>,
    /// Also draw the comparison as an SVG file
    #[arg(long, value_name = "FILE.svg", requires = "compare")]
    chart: Option<PathBuf>,
    /// Turn recordings of `ostler record` or `ostler run --record` into a scenario without names and secrets, for bug reports
    #[arg(long, value_name = "RECORDINGS", conflicts_with_all = ["paths", "file", "compare"])]
    from: Option<PathBuf>,
    /// Show the whole timeline, instead of its first 500 lines
    #[arg(long, conflicts_with_all = ["compare", "from"])]
    full_timeline: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// The result of one scenario, which is also one line of the JSON output.
#[derive(Debug, Serialize)]
struct ScenarioResult {
    file: String,
    passed: bool,
    /// The file's errors, or else the violated invariant and the unmet expectations.
    problems: Vec<String>,
    /// Cost, waiting times and utilization. `None` if the file is invalid.
    score: Option<Score>,
    /// The number of machines of each offering (a pool's kind of machine) at the end.
    machines: BTreeMap<OfferingId, u32>,
    #[serde(skip)]
    timeline: Vec<LogEntry>,
    /// The machines at the end, grouped by offering and by why they were kept.
    #[serde(skip)]
    remaining: Vec<RemainingMachines>,
}

/// Runs `ostler sim`. A scenario that fails does not stop the others, but makes the result negative.
pub(crate) fn sim(args: &SimArgs, out: &mut Output) -> Result<Exit, CliError> {
    if let Some(recordings) = &args.from {
        let recorded = histories::read(recordings, ReadSnapshots::Always)?;
        for warning in &recorded.warnings {
            print_stderr(&format!("warning: {warning}"));
        }
        out.verbatim(&recorded::export_scenario(&recorded.histories))?;
        return Ok(Exit::Success);
    }

    let files = files::find_yaml_files(&[args.paths.as_slice(), &args.file].concat())?;
    if let Some(variants) = &args.compare {
        return compare::compare_scenarios(&files, variants, args.chart.as_deref(), args.format.format, out);
    }

    let lines_max = if args.full_timeline { usize::MAX } else { LINES_MAX };
    let mut failed = 0;
    for file in &files {
        let result = run_scenario(file)?;
        failed += usize::from(!result.passed);
        match (args.format.format, &result.score) {
            (Format::Json, _) => out.json_line(&result)?,
            (Format::Text, Some(score)) if files.len() == 1 => print_details(&result, score, lines_max, out)?,
            (Format::Text, _) => print_verdict(&result, out)?,
        }
        out.flush()?;
    }
    if args.format.format == Format::Text {
        out.line(&format!("{} passed, {failed} failed", files.len() - failed))?;
    }
    Ok(if failed == 0 { Exit::Success } else { Exit::Negative })
}

/// Loads and simulates a scenario. An invalid file is a failed scenario, and only an unreadable one is an error.
fn run_scenario(path: &Path) -> Result<ScenarioResult, CliError> {
    let text = files::read_config(path)?;
    let file = path.display().to_string();
    let scenario = match load_scenario(&text, path) {
        Ok(scenario) => scenario,
        Err(diagnostics) => {
            let problems = vec![diagnostics.to_string()];
            return Ok(ScenarioResult {
                file,
                passed: false,
                problems,
                score: None,
                machines: BTreeMap::new(),
                timeline: Vec::new(),
                remaining: Vec::new(),
            });
        }
    };

    let end = scenario.end;
    let mut simulation = Simulation::new(scenario);
    simulation.trace.event_log = Some(Vec::new());
    simulation.env.measures_utilization = true;

    let mut problems = Vec::new();
    if let Err(violation) = run_with_progress(&mut simulation, end) {
        problems.push(format!("Ostler broke a promise {violation}"));
    }
    problems.extend(simulation.unmet_expectations());
    let score = Some(Score::from_environment(&simulation.env));
    let timeline = simulation.trace.event_log.take().unwrap_or_default();
    Ok(ScenarioResult {
        file,
        passed: problems.is_empty(),
        problems,
        score,
        machines: simulation.env.fleet(),
        timeline,
        remaining: simulation.remaining_machines(),
    })
}

/// Simulates until `end` in steps of 1 %, to update the progress line. Stops at the first violated invariant.
fn run_with_progress(simulation: &mut Simulation, end: Millis) -> Result<(), Violation> {
    for percent in 1..=100 {
        progress::set_text(&format!("Simulating, {} %", percent - 1));
        simulation.run_until(START + Millis(end.0 * percent / 100))?;
    }
    Ok(())
}

/// Prints whether a scenario passed, and its problems.
fn print_verdict(result: &ScenarioResult, out: &mut Output) -> io::Result<()> {
    out.line(&format!("{}  {}", if result.passed { "passed" } else { "FAILED" }, result.file))?;
    for line in result.problems.iter().flat_map(|problem| problem.lines()) {
        out.line(format!("        {line}").trim_end())?;
    }
    Ok(())
}

/// Prints the timeline, the score, the remaining machines and the problems. Used if only one scenario is run.
fn print_details(
    result: &ScenarioResult,
    score: &Score,
    lines_max: usize,
    out: &mut Output,
) -> io::Result<()> {
    print_timeline(&result.timeline, lines_max, out)?;

    out.line("")?;
    out.lines(score.to_string().lines())?;
    if score.timed_out > 0 {
        out.line(&format!(
            "timed out  {} of the served queries waited longer than Polars does by default (5 min)",
            score.timed_out
        ))?;
    }
    out.line(&format!("in use     {} %", score.utilization))?;

    for (row, RemainingMachines { offering, count, reason }) in
        result.remaining.iter().take(REASONS_MAX).enumerate()
    {
        out.line(&format!("{:11}{count} × {offering}: {reason}", if row == 0 { "remaining" } else { "" }))?;
    }
    let others: u32 = result.remaining.iter().skip(REASONS_MAX).map(|group| group.count).sum();
    if others > 0 {
        out.line(&format!("           … and {others} more"))?;
    }

    out.line("")?;
    for line in result.problems.iter().flat_map(|problem| problem.lines()) {
        out.line(&format!("FAILED     {line}"))?;
    }
    Ok(())
}

/// Prints the first `lines_max` lines of a timeline. Events of the scenario get a bullet, unlike Ostler's decisions.
fn print_timeline(timeline: &[LogEntry], lines_max: usize, out: &mut Output) -> io::Result<()> {
    let workloads: BTreeSet<_> = timeline.iter().filter_map(|line| line.workload.as_ref()).collect();
    for line in timeline.iter().take(lines_max) {
        let workload = match &line.workload {
            Some(id) if workloads.len() > 1 => format!("{id}: "),
            _ => String::new(),
        };
        let mark = if line.workload.is_none() { "●" } else { " " };
        out.line(&format!("{:>9}  {mark} {workload}{}", format_elapsed(line.at.since(START)), line.text))?;
    }
    if timeline.len() > lines_max {
        out.line(&format!(
            "           … and {} more lines, which --full-timeline shows",
            timeline.len() - lines_max
        ))?;
    }
    Ok(())
}

/// Formats a duration as hours, minutes and seconds, such as `1:02:03`.
fn format_elapsed(elapsed: Millis) -> String {
    let seconds = elapsed.0 / 1000;
    format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}
