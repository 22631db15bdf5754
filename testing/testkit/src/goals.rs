//! How a benchmark ends.
#![allow(clippy::print_stdout, reason = "its output is its result")]

use std::process::ExitCode;

/// Says which goals are missed, and fails if any is. Each has a name, what was measured, and the most that it may be.
pub fn judge(goals: &[(&str, f64, f64)]) -> ExitCode {
    let missed: Vec<_> = goals.iter().filter(|(_, found, most)| found > most).collect();
    if missed.is_empty() {
        println!("All goals are met.");
        return ExitCode::SUCCESS;
    }

    for (what, found, most) in missed {
        println!("MISSED: {what} is {found:.2}, and the goal is {most}");
    }
    ExitCode::FAILURE
}
