//! `ostler init ray|kubernetes|polars`: a first configuration, for someone who has nothing to convert.

use crate::exit::{Exit, Trouble, say};
use crate::init::{self, InitArgs};
use crate::out::Out;
use clap::{Args, Subcommand};
use ostler_console::shell_word;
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

pub(crate) fn init(args: InitOrStarterArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let (text, destination) = match args.starter {
        None => return init::init(args.convert, out),
        Some(Starter::Kubernetes(to)) => (include_str!("../starters/kubernetes.yaml"), to),
        Some(Starter::Ray(to)) => (include_str!("../starters/ray.yaml"), to),
        Some(Starter::Polars(to)) => (include_str!("../starters/polars.yaml"), to),
    };
    let Some(path) = destination.file.filter(|path| path.as_os_str() != "-") else {
        out.verbatim(text)?;
        return Ok(Exit::Done);
    };
    let name = shell_word(&path.display().to_string());
    let written = File::create_new(&path).and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| Trouble::Unwritable { path, error })?;
    say(&format!("Created {name}. Adapt it, then:\n  ostler check -f {name} --live\n  ostler run -f {name}"));
    Ok(Exit::Done)
}
