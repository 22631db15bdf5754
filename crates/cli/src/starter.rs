//! `ostler init ray|kubernetes|polars`: writes a starter configuration from `starters/`. Without such a subcommand,
//! [`crate::init`] converts the configuration of another autoscaler instead.

use crate::exit::{CliError, Exit, print_stderr};
use crate::init::{self, InitArgs};
use crate::output::Output;
use clap::{Args, Subcommand};
use ostler_console::shell_quote;
use std::fs::File;
use std::io::Write;
use std::path::PathBuf;

/// Arguments of `ostler init`: a kind of workload, or what to convert.
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    arg_required_else_help = true
)]
#[command(disable_help_subcommand = true, subcommand_value_name = "KIND", subcommand_help_heading = "Kinds")]
pub(crate) struct InitOrStarterArgs {
    #[command(subcommand)]
    starter: Option<Starter>,
    #[command(flatten)]
    convert: InitArgs,
}

#[derive(Debug, Subcommand)]
enum Starter {
    /// A Kubernetes cluster, in shadow mode: Ostler only reports what it would do
    Kubernetes(Destination),
    /// A Ray cluster whose workers are processes on this host
    Ray(Destination),
    /// A Polars cluster whose workers are processes on this host
    Polars(Destination),
}

#[derive(Debug, Args)]
struct Destination {
    /// Create this file, which must not exist [default: print to stdout]
    #[arg(short, long, value_name = "OSTLER.YAML")]
    file: Option<PathBuf>,
}

/// Prints the starter or writes it to a new file. An existing file is never overwritten.
pub(crate) fn init(args: InitOrStarterArgs, out: &mut Output) -> Result<Exit, CliError> {
    let (text, destination) = match args.starter {
        None => return init::init(args.convert, out),
        Some(Starter::Kubernetes(destination)) => (include_str!("../starters/kubernetes.yaml"), destination),
        Some(Starter::Ray(destination)) => (include_str!("../starters/ray.yaml"), destination),
        Some(Starter::Polars(destination)) => (include_str!("../starters/polars.yaml"), destination),
    };
    let Some(path) = destination.file.filter(|path| path.as_os_str() != "-") else {
        out.verbatim(text)?;
        return Ok(Exit::Success);
    };

    let name = shell_quote(&path.display().to_string());
    let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| CliError::Unwritable { path, error })?;
    print_stderr(&format!(
        "Created {name}. Adapt it, then:\n  ostler check -f {name} --live\n  ostler run -f {name}"
    ));
    Ok(Exit::Success)
}
