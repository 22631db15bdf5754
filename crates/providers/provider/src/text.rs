//! Helpers for quoting another program's output in messages, and for building shell commands.

/// The most characters of another program's output that a message quotes.
const LENGTH_MAX: usize = 500;

/// Trims and truncates `text`, and replaces line breaks and other control characters with spaces.
pub fn one_line(text: &str) -> String {
    let control_to_space = |c: char| if c.is_control() { ' ' } else { c };
    text.trim().chars().take(LENGTH_MAX).map(control_to_space).collect()
}

/// The last non-blank line of `text`, cleaned up by [`one_line`].
pub fn last_line(text: &str) -> Option<String> {
    text.lines().rev().find(|line| !line.trim().is_empty()).map(one_line)
}

/// Quotes `text` so that a POSIX shell treats it as one literal word.
pub fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
