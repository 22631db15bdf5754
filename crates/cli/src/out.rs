//! Where results go: stdout, buffered, in plain text unless it is a terminal.

use crate::{progress, terminal};
use clap::builder::styling::Style;
use std::io::{self, BufWriter, Write};

/// Standard output of a command.
#[derive(Debug)]
pub(crate) struct Out {
    inner: BufWriter<Stdout>,
    /// May it be redrawn?
    pub(crate) terminal: bool,
    colour: bool,
}

/// Discards everything once the reader has gone, as `head` does early. The command then still ends with the exit code
/// of its result.
#[derive(Debug, Default)]
struct Stdout {
    is_closed: bool,
}

impl Stdout {
    fn unless_closed(&mut self, write: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if self.is_closed {
            return Ok(());
        }
        let result = progress::above(write);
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

impl Out {
    pub(crate) fn stdout() -> Self {
        let (terminal, colour) =
            (terminal::is_interactive(&io::stdout()), terminal::has_colour(&io::stdout()));
        Self { terminal, colour, inner: BufWriter::new(Stdout::default()) }
    }

    /// Whether the reader has gone. Commands that print for ever end then.
    pub(crate) fn is_closed(&self) -> bool {
        self.inner.get_ref().is_closed
    }

    /// Writes a line, which may hold foreign text.
    pub(crate) fn line(&mut self, text: &str) -> io::Result<()> {
        writeln!(self.inner, "{}", terminal::printable(text, self.colour))
    }

    /// Writes lines.
    pub(crate) fn lines(&mut self, lines: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<()> {
        lines.into_iter().try_for_each(|line| self.line(line.as_ref()))
    }

    /// Writes a line that stands out.
    pub(crate) fn heading(&mut self, text: &str) -> io::Result<()> {
        self.styled(terminal::HEADING, text)
    }

    pub(crate) fn styled(&mut self, style: Style, text: &str) -> io::Result<()> {
        let style = if self.colour { style } else { Style::new() };
        writeln!(self.inner, "{style}{}{style:#}", terminal::printable(text, false))
    }

    /// Begins a new picture: over the old one on a terminal, below it elsewhere. The scrollback stays as it is.
    pub(crate) fn redraw(&mut self) -> io::Result<()> {
        self.inner.write_all(if self.terminal { b"\x1b[H\x1b[J" } else { b"" })
    }

    /// Writes a text that is known to be ours, as it is.
    pub(crate) fn verbatim(&mut self, text: &str) -> io::Result<()> {
        self.inner.write_all(text.as_bytes())
    }

    /// For output that is not text. `None` on a terminal.
    pub(crate) fn binary(&mut self) -> Option<&mut impl Write> {
        (!self.terminal).then_some(&mut self.inner)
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

    /// Lets the reader see everything now.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
