//! The buffered stdout to which commands write their results. Styles are used only if the stream supports colour.

use crate::{progress, terminal};
use clap::builder::styling::Style;
use std::io::{self, BufWriter, Write};

/// Standard output of a command.
#[derive(Debug)]
pub(crate) struct Output {
    inner: BufWriter<Stdout>,
    /// Whether stdout is a terminal whose screen can be redrawn.
    is_terminal: bool,
    colour: bool,
}

/// Stdout that discards all output after a broken pipe, as in `ostler journal | head`. The command then still exits
/// with the code of its result.
#[derive(Debug, Default)]
struct Stdout {
    is_closed: bool,
}

impl Stdout {
    /// Runs `write` with the progress line erased, unless the pipe is closed. A broken pipe is not an error.
    fn unless_closed(&mut self, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let result = progress::suspend(write);
        self.is_closed = result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::BrokenPipe);
        if self.is_closed { Ok(()) } else { result }
    }
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.unless_closed(|| io::stdout().write_all(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.unless_closed(|| io::stdout().flush())
    }
}

impl Output {
    pub(crate) fn stdout() -> Self {
        let is_terminal = terminal::is_interactive(&io::stdout());
        let colour = terminal::has_colour(&io::stdout());
        Self { is_terminal, colour, inner: BufWriter::new(Stdout::default()) }
    }

    /// Whether the reader has closed the pipe. `--watch` and `--follow` stop then.
    pub(crate) fn is_closed(&self) -> bool {
        self.inner.get_ref().is_closed
    }

    /// Writes a line of possibly untrusted text, with control characters replaced. If colour is on, a leading marker
    /// word such as `warning` is highlighted.
    pub(crate) fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.inner, "{}", terminal::printable(text, self.colour))
    }

    /// Calls [`Self::line`] for each item.
    pub(crate) fn lines(&mut self, lines: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<()> {
        for line in lines {
            self.line(line.as_ref())?;
        }
        Ok(())
    }

    /// Writes a line in bold.
    pub(crate) fn heading(&mut self, text: &str) -> io::Result<()> {
        self.styled(terminal::HEADING, text)
    }

    /// Writes a line in `style`, or plainly if colour is off.
    pub(crate) fn styled(&mut self, style: Style, text: &str) -> io::Result<()> {
        let style = if self.colour { style } else { Style::new() };
        let highlights_marker = false;
        writeln!(self.inner, "{style}{}{style:#}", terminal::printable(text, highlights_marker))
    }

    /// Clears the screen of a terminal, but not its scrollback. Does nothing if stdout is not a terminal.
    pub(crate) fn clear_screen(&mut self) -> io::Result<()> {
        self.inner.write_all(if self.is_terminal { b"\x1b[H\x1b[J" } else { b"" })
    }

    /// Writes trusted text unchanged, without adding a newline.
    pub(crate) fn verbatim(&mut self, text: &str) -> io::Result<()> {
        self.inner.write_all(text.as_bytes())
    }

    /// The writer for binary output, or `None` if stdout is a terminal.
    pub(crate) fn binary(&mut self) -> Option<&mut impl Write> {
        (!self.is_terminal).then_some(&mut self.inner)
    }

    /// Writes a value as JSON over several lines.
    pub(crate) fn json(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer_pretty(&mut self.inner, value)?;
        self.inner.write_all(b"\n")
    }

    /// Writes a value as JSON on one line.
    pub(crate) fn json_line(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        serde_json::to_writer(&mut self.inner, value)?;
        self.inner.write_all(b"\n")
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
