//! The command list of `ostler --help`: the most important subcommands in titled groups, and the others by name only.

use crate::terminal::HELP;
use clap::Command;
use std::fmt::Write;

/// The title and the subcommands of each group.
const GROUPS: [(&str, &[&str]); 4] = [
    ("Try", &["demo", "savings", "record"]),
    ("Set up", &["init", "check", "handover"]),
    ("Run", &["run", "start", "stop", "down"]),
    ("Operate", &["status", "explain", "journal", "pause", "resume"]),
];
const NAMES_PER_LINE: usize = 10;

/// Replaces clap's flat list of subcommands in the help. Completions and man pages are not affected.
pub(crate) fn group_commands(root: Command) -> Command {
    let header = HELP.get_header();
    let literal = HELP.get_literal();
    let mut list = String::new();
    for (title, names) in GROUPS {
        let _ = writeln!(list, "{header}{title}:{header:#}");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(list, "  {literal}{:<8}{literal:#}  {about}", command.get_name());
        }
        list.push('\n');
    }

    let is_grouped = |name: &&str| GROUPS.iter().any(|(_, names)| names.contains(name));
    let others: Vec<&str> =
        root.get_subcommands().map(Command::get_name).filter(|name| !is_grouped(name)).collect();
    let lines: Vec<String> = others.chunks(NAMES_PER_LINE).map(|names| names.join(", ")).collect();
    let _ = writeln!(list, "{header}Other commands:{header:#}\n  {}", lines.join(",\n  "));

    root.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    ))
}
