//! The shortest part of a scenario that still fails in the same way.

use super::play;
use ostler_config::scenario::load_scenario;
use ostler_sim::Violation;
use std::path::Path;

/// A scenario is played at most so often.
const TRIES: u32 = 300;

/// Leaves out lines for as long as the same check finds something.
pub fn shorten(text: &str, broken: &Violation) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    let mut tries = 0;
    let mut size = lines.len().div_ceil(2);
    while size > 0 && tries < TRIES {
        let mut at = 0;
        let mut shorter = false;
        while at < lines.len() && tries < TRIES {
            let part = at..lines.len().min(at + size);
            let rest: Vec<&str> = [&lines[..part.start], &lines[part.end..]].concat();
            if may_go(&lines[part]) && fails(&rest.join("\n"), broken, &mut tries) {
                lines = rest;
                shorter = true;
            } else {
                at += size;
            }
        }
        if !shorter || size > 1 {
            size /= 2;
        }
    }
    lines.join("\n") + "\n"
}

/// Events, workloads and providers.
fn may_go(part: &[&str]) -> bool {
    part.iter().all(|line| line.starts_with(' '))
}

fn fails(text: &str, broken: &Violation, tries: &mut u32) -> bool {
    // What is about something that was left out before is no scenario.
    if load_scenario(text, Path::new("scenario")).is_err() {
        return false;
    }
    *tries += 1;
    play(text, false).0.is_err_and(|other| other.check == broken.check)
}
