//! `ostler replay`: runs the planner again on the snapshots of `ostler run --record`, and compares each new plan with
//! the recorded one. With `--with`, it simulates the recording under another configuration instead.
//!
//! A *snapshot* is the complete input of one run of the planner. Each new plan is also *audited*: checked against the
//! invariants that every plan must keep.

use crate::args::{FileArg, Format, FormatArgs, PolicyName};
use crate::exit::{CliError, Exit, report_error};
use crate::output::Output;
use crate::plan::{print_differences, run_planner};
use crate::plan_diff::{Difference, diff_plans};
use crate::sim::compare;
use crate::{files, progress};
use clap::Args;
use ostler_planner::{Plan, Reason, Vocabulary};
use ostler_wire::Recording;
use serde::Serialize;
use std::path::{Path, PathBuf};

/// Arguments of `ostler replay`.
#[derive(Debug, Args)]
#[command(mut_arg("path", |arg| arg.help("A plan snapshot, or a directory of `ostler run --record`")))]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    path: FileArg,
    /// Use this scoring policy instead of the recorded one
    #[arg(long, value_name = "POLICY")]
    policy: Option<PolicyName>,
    /// Simulate what was recorded with the recorded settings and with those of this configuration, and compare cost, waiting
    /// time, churn and utilization
    #[arg(long, value_name = "OSTLER.YAML", conflicts_with = "policy")]
    with: Option<PathBuf>,
    /// Also draw that comparison as an SVG file
    #[arg(long, value_name = "FILE.svg", requires = "with")]
    chart: Option<PathBuf>,
    #[command(flatten)]
    format: FormatArgs,
}

/// The result for one snapshot, which is also one line of the JSON output.
#[derive(Debug, Serialize)]
struct Replayed {
    file: String,
    /// Whether both plans serialize to the same bytes. `None` if planning failed when the snapshot was recorded.
    same: Option<bool>,
    /// The number of machines that the recorded plan and the new plan launch.
    launches: [usize; 2],
    /// The number of machines that the recorded plan and the new plan remove.
    removals: [usize; 2],
    differences: Vec<Difference>,
    /// The invariants that the new plan violates.
    #[serde(rename = "broken", skip_serializing_if = "Vec::is_empty")]
    violations: Vec<String>,
}

/// The sums over all snapshots, for the closing lines and the exit code.
#[derive(Debug, Default)]
struct ReplayTotals {
    compared: usize,
    different: usize,
    with_violations: usize,
    unreadable: usize,
    recorded_launches: usize,
    new_launches: usize,
    recorded_removals: usize,
    new_removals: usize,
}

impl ReplayTotals {
    fn add(&mut self, replayed: &Replayed) {
        self.compared += 1;
        self.different += usize::from(replayed.same == Some(false));
        self.with_violations += usize::from(!replayed.violations.is_empty());
        self.recorded_launches += replayed.launches[0];
        self.new_launches += replayed.launches[1];
        self.recorded_removals += replayed.removals[0];
        self.new_removals += replayed.removals[1];
    }

    fn print(&self, out: &mut Output) -> std::io::Result<()> {
        let mut summary = format!("{} plans compared, {} differ", self.compared, self.different);
        if self.unreadable > 0 {
            summary += &format!(", {} plan snapshots unreadable", self.unreadable);
        }
        out.line(&summary)?;
        out.line(&format!("launches: {} recorded, {} now", self.recorded_launches, self.new_launches))?;
        out.line(&format!("removals: {} recorded, {} now", self.recorded_removals, self.new_removals))
    }
}

/// Runs `ostler replay`. A snapshot that cannot be read is reported and skipped, and makes the command fail at the end.
pub(crate) fn replay(args: &ReplayArgs, out: &mut Output) -> Result<Exit, CliError> {
    if let Some(other) = &args.with {
        return compare::compare_recording(&args.path, other, args.chart.as_deref(), args.format.format, out);
    }

    let mut totals = ReplayTotals::default();
    let paths = files::find_recordings(&args.path)?;
    for (index, path) in paths.iter().enumerate() {
        progress::set_text(&format!("Replaying {} of {}", index + 1, paths.len()));
        let replayed = match files::read_recording(path) {
            Ok(recording) => replay_recording(path, &recording, args.policy),
            Err(error) => {
                report_error(&error);
                totals.unreadable += 1;
                continue;
            }
        };
        totals.add(&replayed);
        print_replayed(&replayed, args.format.format, out)?;
    }
    if args.format.format == Format::Text {
        totals.print(out)?;
    }

    if totals.unreadable > 0 {
        Ok(Exit::Failure)
    } else if totals.different > 0 || totals.with_violations > 0 {
        Ok(Exit::Negative)
    } else {
        Ok(Exit::Success)
    }
}

/// Plans one snapshot, compares the plan with the recorded one, and audits it.
fn replay_recording(path: &Path, recording: &Recording, policy: Option<PolicyName>) -> Replayed {
    let new_plan = run_planner(&recording.snapshot, policy);
    let recorded = recording.plan.as_ref();
    let vocabulary = Vocabulary::from_policy(&recording.snapshot.policy);
    Replayed {
        file: path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned()),
        same: recorded.map(|recorded| Recording::plan_text(recorded) == Recording::plan_text(&new_plan)),
        launches: [recorded.map_or(0, count_launches), count_launches(&new_plan)],
        removals: [recorded.map_or(0, count_removals), count_removals(&new_plan)],
        differences: recorded.map(|recorded| diff_plans(recorded, &new_plan, vocabulary)).unwrap_or_default(),
        violations: ostler_audit::check(&recording.snapshot, &new_plan)
            .iter()
            .map(ToString::to_string)
            .collect(),
    }
}

/// Prints the result for one snapshot. As text, a valid plan that equals the recorded one prints nothing.
fn print_replayed(replayed: &Replayed, format: Format, out: &mut Output) -> std::io::Result<()> {
    if format == Format::Json {
        return out.json_line(replayed);
    }

    for violation in &replayed.violations {
        out.line(&format!("{} breaks a promise: {violation}", replayed.file))?;
    }
    match replayed.same {
        Some(true) => Ok(()),
        Some(false) => {
            out.line(&format!("{} differs", replayed.file))?;
            print_differences(&replayed.differences, out)?;
            out.line("")
        }
        None => {
            out.line(&format!("{}: planning failed when this was recorded, and works now", replayed.file))
        }
    }
}

/// Counts the launches of a plan. Each has one step with the reason `Wanted`, which creates the machine's record.
fn count_launches(plan: &Plan) -> usize {
    plan.steps.iter().filter(|step| matches!(step.reason, Reason::Wanted { .. })).count()
}

/// Counts the instances that a plan removes. The removal of one instance may take several steps.
fn count_removals(plan: &Plan) -> usize {
    let mut removed: Vec<_> =
        plan.steps.iter().filter(|step| matches!(step.reason, Reason::Removed { .. })).collect();
    removed.sort_by_key(|step| &step.instance);
    removed.dedup_by_key(|step| &step.instance);
    removed.len()
}
