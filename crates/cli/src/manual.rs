//! `ostler completions`, `man` and `version`: what the command says about itself.

use crate::args;
use crate::exit::{Exit, Trouble};
use crate::out::Out;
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

pub(crate) fn completions(args: &CompletionsArgs, out: &mut Out) -> Result<Exit, Trouble> {
    // The generator panics if it cannot write, so it writes to memory.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut args::command(), "ostler", &mut script);
    out.verbatim(&String::from_utf8_lossy(&script))?;
    Ok(Exit::Done)
}

pub(crate) fn man(args: &ManArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let mut root = args::command().disable_help_subcommand(true);
    root.build();
    if let Some(dir) = &args.dir {
        let written = std::fs::create_dir_all(dir).and_then(|()| write_pages(&root, dir));
        written.map_err(|error| Trouble::Unwritable { path: dir.clone(), error })?;
        return Ok(Exit::Done);
    }
    let command = match &args.name {
        Some(name) => root
            .find_subcommand(name)
            .ok_or_else(|| Trouble::Usage(format!("there is no command `{name}`")))?,
        None => &root,
    };
    out.verbatim(&page(command)?)?;
    Ok(Exit::Done)
}

fn write_pages(command: &Command, dir: &Path) -> io::Result<()> {
    std::fs::write(dir.join(Man::new(command.clone()).get_filename()), page(command)?)?;
    command.get_subcommands().try_for_each(|below| write_pages(below, dir))
}

fn page(command: &Command) -> io::Result<String> {
    let mut roff = Vec::new();
    Man::new(command.clone()).source(concat!("Ostler ", env!("CARGO_PKG_VERSION"))).render(&mut roff)?;
    // The generator has one heading for whatever follows the options, and would fill it as a paragraph.
    let roff = String::from_utf8_lossy(&roff).replace(".SH EXTRA\nExamples:", ".SH EXAMPLES\n.nf");
    Ok(roff.replace(".SH EXTRA", ".SH NOTES"))
}

pub(crate) fn version(out: &mut Out) -> Result<Exit, Trouble> {
    out.verbatim(&args::command().render_version())?;
    Ok(Exit::Done)
}
