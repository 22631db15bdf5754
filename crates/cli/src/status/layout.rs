//! Keeps the text of `ostler status` within a screen. With `--verbose`, nothing is wrapped, cut or left out.

use crate::output::Output;
use crate::table::table;
use std::io;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// The width of the output in terminal cells.
const COLUMNS: usize = 120;
/// How many items of each list are shown, so that a cluster of any size fits on a screen.
const ROWS_MAX: usize = 10;
/// How much further than its first line the other lines of a wrapped text are indented.
const HANGING_INDENT: usize = 2;

/// The limits of the output.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub(super) is_verbose: bool,
    /// The width in terminal cells.
    pub(super) columns: usize,
    /// The length of a list.
    pub(super) rows: usize,
}

impl Layout {
    pub(super) const fn new(is_verbose: bool) -> Self {
        if is_verbose {
            Self { is_verbose, columns: usize::MAX, rows: usize::MAX }
        } else {
            Self { is_verbose, columns: COLUMNS, rows: ROWS_MAX }
        }
    }

    /// Indents a text, and wraps it at spaces. Text in backticks stays on one line, so that a command can be pasted.
    pub(super) fn wrap(self, indent: usize, text: &str) -> Vec<String> {
        let mut lines = Vec::new();
        let mut line = " ".repeat(indent);
        for word in split_outside_backticks(text) {
            if !line.trim().is_empty() && line.width() + word.trim_end().width() > self.columns {
                lines.push(line.trim_end().to_owned());
                line = " ".repeat(indent + HANGING_INDENT);
            }
            line += word;
        }
        lines.push(line.trim_end().to_owned());
        lines
    }

    /// Prints the first texts of a list, indented and wrapped, and how many are left out.
    pub(super) fn print_list(self, texts: &[impl AsRef<str>], out: &mut Output) -> io::Result<()> {
        for text in texts.iter().take(self.rows) {
            out.lines(self.wrap(2, text.as_ref()))?;
        }
        out.lines(omitted_note(texts.len(), self.rows))
    }

    /// Prints a table after an empty line, with its first rows only. Prints nothing without rows.
    pub(super) fn print_table(
        self,
        headers: &[&str],
        rows: &[Vec<String>],
        out: &mut Output,
    ) -> io::Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        out.line("")?;
        for line in table(2, headers, &rows[..rows.len().min(self.rows)]) {
            out.line(&cut(&line, self.columns))?;
        }
        out.lines(omitted_note(rows.len(), self.rows))
    }
}

/// Splits a text after each space that is not between backticks.
fn split_outside_backticks(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    for (index, character) in text.char_indices() {
        if character == '`' {
            // A backtick without a partner quotes nothing.
            is_quoted = !is_quoted && text[index + 1..].contains('`');
        } else if character == ' ' && !is_quoted {
            words.push(&text[start..=index]);
            start = index + 1;
        }
    }
    words.push(&text[start..]);
    words
}

/// Shortens a text to `columns` terminal cells, of which an ellipsis is the last.
pub(super) fn cut(text: &str, columns: usize) -> String {
    if text.width() <= columns {
        return text.to_owned();
    }
    let mut shortened = String::new();
    let mut width = 0;
    for character in text.chars() {
        // A control character has no width, but is printed as a replacement character.
        width += character.width().unwrap_or(1);
        if width >= columns {
            break;
        }
        shortened.push(character);
    }
    format!("{}…", shortened.trim_end())
}

/// The line that says how many of `count` items were left out. `None` if all were shown.
pub(super) fn omitted_note(count: usize, shown: usize) -> Option<String> {
    (count > shown).then(|| format!("  … and {} more; `ostler status -v` lists all", count - shown))
}

pub(super) fn dash_if_empty(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_not_wrapped() {
        let layout = Layout { columns: 24, ..Layout::new(false) };
        let lines = layout
            .wrap(2, "To settle it, run `ostler adopt --all -f a.yaml`, and wait for a ` or two of them");
        assert_eq!(
            lines,
            [
                "  To settle it, run",
                "    `ostler adopt --all -f a.yaml`,",
                "    and wait for a ` or",
                "    two of them"
            ]
        );
    }

    #[test]
    fn a_cut_counts_terminal_cells() {
        assert_eq!([cut("計算用のノード", 8), cut("計算用の", 8)], ["計算用…", "計算用の"]);
    }
}
