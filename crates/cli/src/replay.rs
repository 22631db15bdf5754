//! `ostler replay`: plans recordings again.

use crate::args::{FileArg, Format, FormatArgs, PolicyName};
use crate::difference::{Difference, difference};
use crate::exit::{Exit, Trouble, report};
use crate::out::Out;
use crate::plan::{differences_text, planned};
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

/// One recording, planned again.
#[derive(Debug, Serialize)]
struct Replayed {
    file: String,
    /// Byte for byte? `None`: planning failed when it was recorded, and does not now.
    same: Option<bool>,
    /// Machines wanted by the recorded plan and by the new one.
    launches: [usize; 2],
    /// Machines removed by the recorded plan and by the new one.
    removals: [usize; 2],
    differences: Vec<Difference>,
    /// Promises that the new plan would break.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    broken: Vec<String>,
}

/// Shows which plans differ from the recorded ones. A recording that cannot be read costs only itself.
pub(crate) fn replay(args: &ReplayArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if let Some(other) = &args.with {
        return compare::recordings(&args.path, other, args.chart.as_deref(), args.format.format, out);
    }
    let (mut count, mut differ, mut broken, mut unreadable) = (0, 0, 0, 0);
    let (mut launches, mut removals) = ([0; 2], [0; 2]);
    let paths = files::recordings(&args.path)?;
    for (n, path) in paths.iter().enumerate() {
        progress::set(&format!("Replaying {} of {}", n + 1, paths.len()));
        let replayed = match files::recording(path) {
            Ok(recording) => again(path, &recording, args.policy),
            Err(trouble) => {
                report(&trouble);
                unreadable += 1;
                continue;
            }
        };
        count += 1;
        differ += usize::from(replayed.same == Some(false));
        broken += usize::from(!replayed.broken.is_empty());
        launches = [launches[0] + replayed.launches[0], launches[1] + replayed.launches[1]];
        removals = [removals[0] + replayed.removals[0], removals[1] + replayed.removals[1]];
        show(&replayed, args.format.format, out)?;
    }
    if args.format.format == Format::Text {
        let bad =
            if unreadable > 0 { format!(", {unreadable} plan snapshots unreadable") } else { String::new() };
        out.line(&format!("{count} plans compared, {differ} differ{bad}"))?;
        out.line(&format!("launches: {} recorded, {} now", launches[0], launches[1]))?;
        out.line(&format!("removals: {} recorded, {} now", removals[0], removals[1]))?;
    }
    Ok(match (unreadable, differ + broken) {
        (0, 0) => Exit::Done,
        (0, _) => Exit::No,
        _ => Exit::Trouble,
    })
}

fn again(path: &Path, recording: &Recording, policy: Option<PolicyName>) -> Replayed {
    let now = planned(&recording.snapshot, policy);
    let recorded = recording.plan.as_ref();
    let words = Vocabulary::of(&recording.snapshot.policy);
    Replayed {
        file: path.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned()),
        same: recorded.map(|recorded| Recording::plan_text(recorded) == Recording::plan_text(&now)),
        launches: [recorded.map_or(0, launches), launches(&now)],
        removals: [recorded.map_or(0, removals), removals(&now)],
        differences: recorded.map(|recorded| difference(recorded, &now, words)).unwrap_or_default(),
        broken: ostler_audit::check(&recording.snapshot, &now).iter().map(ToString::to_string).collect(),
    }
}

fn show(replayed: &Replayed, format: Format, out: &mut Out) -> std::io::Result<()> {
    if format == Format::Text {
        let line = |broken| format!("{} breaks a promise: {broken}", replayed.file);
        out.lines(replayed.broken.iter().map(line))?;
    }
    match (format, replayed.same) {
        (Format::Json, _) => out.json_line(replayed),
        (Format::Text, Some(true)) => Ok(()),
        (Format::Text, Some(false)) => {
            out.line(&format!("{} differs", replayed.file))?;
            differences_text(&replayed.differences, out)?;
            out.line("")
        }
        (Format::Text, None) => {
            out.line(&format!("{}: planning failed when this was recorded, and works now", replayed.file))
        }
    }
}

fn launches(plan: &Plan) -> usize {
    plan.steps.iter().filter(|step| matches!(step.reason, Reason::Wanted { .. })).count()
}

fn removals(plan: &Plan) -> usize {
    let mut removed: Vec<_> =
        plan.steps.iter().filter(|step| matches!(step.reason, Reason::Removed { .. })).collect();
    removed.sort_by_key(|step| &step.instance);
    removed.dedup_by_key(|step| &step.instance);
    removed.len()
}
