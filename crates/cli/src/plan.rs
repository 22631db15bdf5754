//! `ostler plan`: runs the planner on a saved snapshot, and prints the plan or how it differs from the recorded one.
//! It contacts no cluster or provider.
//!
//! A *snapshot* is the complete input of the planner for one workload. The file of `ostler run --record` also holds the
//! plan that was made from it.

use crate::args::{FileArg, Format, FormatArgs, PolicyName};
use crate::exit::{CliError, Exit};
use crate::files;
use crate::output::Output;
use crate::plan_diff::{Difference, diff_plans, sections};
use crate::table::table;
use clap::Args;
use ostler_console::format_utc;
use ostler_model::WorkloadPolicy;
use ostler_planner::{Plan, Reason, Snapshot, Vocabulary};
use ostler_wire::Recording;
use serde::Serialize;
use std::io;

/// Arguments of `ostler plan`.
#[derive(Debug, Args)]
#[command(mut_arg("path", |arg| arg.help("A plan snapshot from `ostler run --record` or `ostler snapshot`; `-` reads stdin")))]
pub(crate) struct PlanArgs {
    #[command(flatten)]
    snapshot: FileArg,
    /// Use this scoring policy instead of the recorded one
    #[arg(long, value_name = "POLICY")]
    policy: Option<PolicyName>,
    /// Show what differs from the recorded plan, or with --policy from the plan of the recorded policy
    #[arg(long)]
    diff: bool,
    #[command(flatten)]
    format: FormatArgs,
}

/// The JSON output of `ostler plan --diff`.
#[derive(Debug, Serialize)]
struct Comparison {
    /// Whether the two plans serialize to the same bytes.
    same: bool,
    /// The rows that differ. Can be empty although `same` is false, if only details differ that the tables omit.
    differences: Vec<Difference>,
}

/// Runs `ostler plan`. With `--diff`, the result is negative if the plans differ.
pub(crate) fn plan(args: &PlanArgs, out: &mut Output) -> Result<Exit, CliError> {
    let recording = files::read_recording(&args.snapshot)?;
    let planned = run_planner(&recording.snapshot, args.policy);
    if !args.diff {
        match args.format.format {
            Format::Json => out.verbatim(&Recording::plan_text(&planned))?,
            Format::Text => print_plan(&recording.snapshot, &planned, out)?,
        }
        return Ok(Exit::Success);
    }

    // With `--policy`, the baseline is planned anew under the recorded policy, so that only the policy differs.
    let baseline = match (args.policy, recording.plan) {
        (Some(_), _) => run_planner(&recording.snapshot, None),
        (None, Some(recorded)) => recorded,
        (None, None) => return Err(CliError::NothingToCompare { path: args.snapshot.to_path_buf() }),
    };
    let vocabulary = Vocabulary::from_policy(&recording.snapshot.policy);
    let same = Recording::plan_text(&baseline) == Recording::plan_text(&planned);
    let comparison = Comparison { same, differences: diff_plans(&baseline, &planned, vocabulary) };
    match args.format.format {
        Format::Json => out.json(&comparison)?,
        Format::Text if same => out.line("The plans are identical.")?,
        Format::Text => print_differences(&comparison.differences, out)?,
    }
    Ok(if same { Exit::Success } else { Exit::Negative })
}

/// Plans a snapshot. If `policy` is given, it replaces the scoring policy of a Ray workload.
pub(crate) fn run_planner(snapshot: &Snapshot, policy: Option<PolicyName>) -> Plan {
    let Some(policy) = policy else { return ostler_planner::plan(snapshot) };
    let mut snapshot = snapshot.clone();
    if let WorkloadPolicy::Ray(ray) = &mut snapshot.policy.workload {
        ray.scoring = policy.into();
    }
    ostler_planner::plan(&snapshot)
}

fn print_plan(snapshot: &Snapshot, plan: &Plan, out: &mut Output) -> io::Result<()> {
    let vocabulary = Vocabulary::from_policy(&snapshot.policy);
    out.line(&format!("Plan for {} at {}", snapshot.workload, format_utc(snapshot.now)))?;
    if let Some(hold) = &plan.report.hold {
        let why = Reason::WorkloadHeld { why: hold.clone() };
        let text = why.text(vocabulary, snapshot.now);
        out.line(&format!("Nothing is launched or removed: {text} [{}]", why.code()))?;
    }
    if plan.is_empty() {
        out.line("No changes.")?;
    }
    // `quote` is the cost of the latest scale-up. Show it only if this plan has made that scale-up.
    if let Some(last) = plan.report.last_launch.filter(|last| last.at == snapshot.now) {
        out.line(&format!("Cost: {} for {}", vocabulary.nodes(last.quote.machines), last.quote))?;
    }

    for section in sections(plan, vocabulary).iter().filter(|section| !section.rows.is_empty()) {
        out.line("")?;
        out.heading(section.title)?;
        out.lines(table(2, section.headers, &section.rows))?;
    }
    Ok(())
}

/// Prints differences like a diff: rows with `-` are only in the first plan, and rows with `+` only in the second.
pub(crate) fn print_differences(differences: &[Difference], out: &mut Output) -> io::Result<()> {
    if differences.is_empty() {
        return out.line("The plans differ only in details. `--format json` shows them.");
    }
    for Difference { section, removed, added } in differences {
        out.heading(section)?;
        out.lines(removed.iter().map(|row| format!("- {row}")))?;
        out.lines(added.iter().map(|row| format!("+ {row}")))?;
    }
    Ok(())
}
