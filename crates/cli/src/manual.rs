//! `ostler completions`, `ostler man` and `ostler version`, whose output is generated from the clap definitions.

use crate::args;
use crate::exit::{CliError, Exit};
use crate::output::Output;
use clap::{Args, Command};
use clap_complete::Shell;
use clap_mangen::Man;
use std::io;
use std::path::{Path, PathBuf};

/// Arguments of `ostler completions`.
#[derive(Debug, Args)]
pub(crate) struct CompletionsArgs {
    /// Your shell
    shell: Shell,
}

/// Arguments of `ostler man`.
#[derive(Debug, Args)]
pub(crate) struct ManArgs {
    /// Print the page of this command [default: the overview]
    #[arg(value_name = "COMMAND")]
    name: Option<String>,
    /// Write the pages of all commands into this directory
    #[arg(long, value_name = "DIR", conflicts_with = "name")]
    dir: Option<PathBuf>,
}

/// Prints the completion script for a shell.
pub(crate) fn completions(args: &CompletionsArgs, out: &mut Output) -> Result<Exit, CliError> {
    // The generator panics if it cannot write, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut args::command(), "ostler", &mut script);
    out.verbatim(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Success)
}

/// Prints one man page, or with `--dir` writes all of them to a directory.
pub(crate) fn man(args: &ManArgs, out: &mut Output) -> Result<Exit, CliError> {
    let mut root = args::command().disable_help_subcommand(true);
    root.build();
    if let Some(dir) = &args.dir {
        let written = std::fs::create_dir_all(dir).and_then(|()| write_pages(&root, dir));
        written.map_err(|error| CliError::Unwritable { path: dir.clone(), error })?;
        return Ok(Exit::Success);
    }
    let command = match &args.name {
        Some(name) => root
            .find_subcommand(name)
            .ok_or_else(|| CliError::Usage(format!("there is no command `{name}`")))?,
        None => &root,
    };
    out.verbatim(&render_page(command)?)?;
    Ok(Exit::Success)
}

/// Writes the man pages of a command and of all its subcommands.
fn write_pages(command: &Command, dir: &Path) -> io::Result<()> {
    std::fs::write(dir.join(Man::new(command.clone()).get_filename()), render_page(command)?)?;
    for subcommand in command.get_subcommands() {
        write_pages(subcommand, dir)?;
    }
    Ok(())
}

/// Renders the man page of one command as roff.
fn render_page(command: &Command) -> io::Result<String> {
    let mut roff = Vec::new();
    Man::new(command.clone()).source(concat!("Ostler ", env!("CARGO_PKG_VERSION"))).render(&mut roff)?;
    // clap_mangen puts all text after the options under the heading EXTRA, and would reflow it. Rename the heading, and
    // keep the line breaks of examples with `.nf`.
    let roff = String::from_utf8_lossy(&roff).replace(".SH EXTRA\nExamples:", ".SH EXAMPLES\n.nf");
    Ok(roff.replace(".SH EXTRA", ".SH NOTES"))
}

pub(crate) fn version(out: &mut Output) -> Result<Exit, CliError> {
    out.verbatim(&args::command().render_version())?;
    Ok(Exit::Success)
}
