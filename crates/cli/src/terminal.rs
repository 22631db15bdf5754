//! Terminal support: the colours of the output, and the removal of control characters from untrusted text.

use clap::builder::styling::{AnsiColor, Style, Styles};
use std::io::IsTerminal;

pub(crate) const HEADING: Style = Style::new().bold();
pub(crate) const ERROR: Style = AnsiColor::Red.on_default().bold();
const WARNING: Style = AnsiColor::Yellow.on_default().bold();
const SUCCESS: Style = AnsiColor::Green.on_default().bold();

/// The colours of `--help`.
pub(crate) const HELP: Styles = Styles::styled()
    .header(SUCCESS)
    .usage(SUCCESS)
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// Words that are coloured when a line begins with them.
const MARKERS: [(&str, Style); 4] =
    [("error", ERROR), ("FAILED", ERROR), ("warning", WARNING), ("passed", SUCCESS)];

/// Whether the cursor can be moved on this stream.
pub(crate) fn is_interactive(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb")
}

/// Asks a question on stderr, and returns whether the answer on stdin is yes.
pub(crate) fn confirm(question: &str) -> std::io::Result<bool> {
    crate::exit::print_stderr(&format!("{question} [y/N]"));
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    Ok(matches!(answer.trim(), "y" | "Y" | "yes"))
}

/// Whether to use colour on this stream. `NO_COLOR` turns it off, and `CLICOLOR_FORCE` turns it on for pipes and files.
pub(crate) fn has_colour(stream: &impl IsTerminal) -> bool {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    !is_set("NO_COLOR") && (is_set("CLICOLOR_FORCE") || is_interactive(stream))
}

/// Whether a character must not be printed: a control character could start an escape sequence, and a bidirectional
/// mark could reverse the rest of the line.
pub(crate) fn is_unsafe(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202A}'..='\u{202E}' | '\u{2066}'..='\u{2069}')
}

/// Replaces the unsafe characters of a line. With `colour`, also highlights a leading word from [`MARKERS`].
pub(crate) fn printable(line: &str, colour: bool) -> String {
    let line = line.replace(is_unsafe, "\u{FFFD}");
    let first_word = line.split([' ', ':', '[']).next().unwrap_or_default();
    match MARKERS.iter().find(|(word, _)| colour && *word == first_word) {
        Some((word, style)) => format!("{style}{word}{style:#}{}", &line[word.len()..]),
        None => line,
    }
}
