//! `ostler sim`: plays scenarios in a simulated cluster.

mod chart;
pub(crate) mod compare;
mod variant;

use crate::args::{Format, FormatArgs};
use crate::exit::{Exit, Trouble, say};
use crate::histories::{self, Passes};
use crate::out::Out;
use crate::{files, progress};
use clap::Args;
use ostler_model::{Millis, OfferingId};
use ostler_sim::recorded;
use ostler_sim::{Broken, Line, Remaining, START, Score, Simulation, load_scenario};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use variant::Variants;

/// Lines of a timeline that are shown.
const LINES_MAX: usize = 500;
/// Only so many reasons are shown for the machines that remain at the end.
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
    #[arg(long, value_name = "A,B,…", value_parser = Variants::read)]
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

/// A scenario that was played.
#[derive(Debug, Serialize)]
struct Played {
    file: String,
    passed: bool,
    /// What is not as expected.
    problems: Vec<String>,
    /// Absent if the file is not valid.
    score: Option<Score>,
    /// The machines at the end, by pool or offering.
    machines: BTreeMap<OfferingId, u32>,
    #[serde(skip)]
    story: Vec<Line>,
    #[serde(skip)]
    remaining: Vec<Remaining>,
}

/// Plays all scenarios, whatever becomes of one.
pub(crate) fn sim(args: &SimArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if let Some(recordings) = &args.from {
        let recorded = histories::read(recordings, Passes::Always)?;
        for flaw in &recorded.flaws {
            say(&format!("warning: {flaw}"));
        }
        out.verbatim(&recorded::scenario(&recorded.histories))?;
        return Ok(Exit::Done);
    }
    let files = files::scenarios(&[args.paths.as_slice(), &args.file].concat())?;
    if let Some(variants) = &args.compare {
        return compare::files(&files, variants, args.chart.as_deref(), args.format.format, out);
    }
    let lines_max = if args.full_timeline { usize::MAX } else { LINES_MAX };
    let mut failed = 0;
    for file in &files {
        let played = play(file)?;
        failed += usize::from(!played.passed);
        match args.format.format {
            Format::Json => out.json_line(&played)?,
            Format::Text => show(&played, files.len() == 1, lines_max, out)?,
        }
        out.flush()?;
    }
    if args.format.format == Format::Text {
        out.line(&format!("{} passed, {failed} failed", files.len() - failed))?;
    }
    Ok(if failed == 0 { Exit::Done } else { Exit::No })
}

fn play(path: &Path) -> Result<Played, Trouble> {
    let text = files::config(path)?;
    let file = path.display().to_string();
    let scenario = match load_scenario(&text, path) {
        Ok(scenario) => scenario,
        Err(mistakes) => {
            let problems = vec![mistakes.to_string()];
            return Ok(Played {
                file,
                passed: false,
                problems,
                score: None,
                machines: BTreeMap::new(),
                story: Vec::new(),
                remaining: Vec::new(),
            });
        }
    };
    let end = scenario.end;
    let mut simulation = Simulation::new(scenario);
    simulation.trace.story = Some(Vec::new());
    simulation.world.measure_use = true;
    let broken = run(&mut simulation, end).err().map(|broken| format!("Ostler broke a promise {broken}"));
    let problems: Vec<String> = broken.into_iter().chain(simulation.unmet()).collect();
    let score = Some(Score::of(&simulation.world));
    let story = simulation.trace.story.take().unwrap_or_default();
    Ok(Played {
        file,
        passed: problems.is_empty(),
        problems,
        score,
        machines: simulation.world.fleet(),
        story,
        remaining: simulation.remaining(),
    })
}

/// Runs to the end, and shows how far it has come.
fn run(simulation: &mut Simulation, end: Millis) -> Result<(), Broken> {
    (1..=100).try_for_each(|percent| {
        progress::set(&format!("Simulating, {} %", percent - 1));
        simulation.run_until(START + Millis(end.0 * percent / 100))
    })
}

/// The only scenario with its timeline, one of several in one line.
fn show(played: &Played, only: bool, lines_max: usize, out: &mut Out) -> std::io::Result<()> {
    let problems = || played.problems.iter().flat_map(|problem| problem.lines());
    let Some(score) = played.score.as_ref().filter(|_| only) else {
        out.line(&format!("{}  {}", if played.passed { "passed" } else { "FAILED" }, played.file))?;
        return out.lines(problems().map(|line| format!("        {line}").trim_end().to_owned()));
    };
    let workloads: BTreeSet<_> = played.story.iter().filter_map(|line| line.workload.as_ref()).collect();
    let several = workloads.len() > 1;
    for line in played.story.iter().take(lines_max) {
        let workload =
            line.workload.as_ref().filter(|_| several).map(|id| format!("{id}: ")).unwrap_or_default();
        let mark = if line.workload.is_none() { "●" } else { " " };
        out.line(&format!("{:>9}  {mark} {workload}{}", clock(line.at.since(START)), line.text))?;
    }
    if played.story.len() > lines_max {
        out.line(&format!(
            "           … and {} more lines, which --full-timeline shows",
            played.story.len() - lines_max
        ))?;
    }
    out.line("")?;
    out.lines(score.to_string().lines())?;
    if score.timed_out > 0 {
        out.line(&format!(
            "timed out  {} of the served queries waited longer than Polars does by default (5 min)",
            score.timed_out
        ))?;
    }
    out.line(&format!("in use     {} %", score.utilization))?;
    for (row, Remaining { pool, count, why }) in played.remaining.iter().take(REASONS_MAX).enumerate() {
        out.line(&format!("{:11}{count} × {pool}: {why}", if row == 0 { "remaining" } else { "" }))?;
    }
    let others: u32 = played.remaining.iter().skip(REASONS_MAX).map(|group| group.count).sum();
    if others > 0 {
        out.line(&format!("           … and {others} more"))?;
    }
    out.line("")?;
    out.lines(problems().map(|line| format!("FAILED     {line}")))
}

/// `1:02:03`
fn clock(span: Millis) -> String {
    let seconds = span.0 / 1000;
    format!("{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}
