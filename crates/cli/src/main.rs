//! The `ostler` command. Results go to stdout, talk to stderr; every error ends with its code.
//!
//! One file for each command; [`args`] says what can be called, [`exit`] what the exit codes mean.

mod adopt;
mod api;
mod args;
mod check;
mod configuration;
mod demo;
mod difference;
mod down;
mod exit;
mod explain;
mod files;
mod init;
mod journal;
mod kuberay;
mod leadership;
mod out;
mod plan;
mod replay;
mod run;
mod sim;
mod snapshot;
mod status;
mod store;
mod table;

use args::{Cli, Command};
use clap::Parser;
use exit::{Exit, Trouble};
use out::Out;
use std::process::ExitCode;

/// Planning allocates a lot, and is a quarter faster than with the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(refusal) => return exit::usage(&refusal).into(),
    };
    let mut out = Out::stdout();
    match call(cli.command, &mut out) {
        Ok(exit) => exit.into(),
        Err(trouble) => exit::failed(&trouble).into(),
    }
}

fn call(command: Command, out: &mut Out) -> Result<Exit, Trouble> {
    let exit = match command {
        Command::Run(args) => run::run(args),
        Command::Init(args) => init::init(args, out),
        Command::KubeRay(args) => kuberay::run(args),
        Command::Down(args) => down::down(&args, out),
        Command::Adopt(args) => adopt::adopt(&args, out),
        Command::Status(args) => status::status(&args, out),
        Command::Explain(args) => explain::explain(&args, out),
        Command::Snapshot(args) => snapshot::snapshot(args, out),
        Command::Plan(args) => plan::plan(&args, out),
        Command::Replay(args) => replay::replay(&args, out),
        Command::Sim(args) => sim::sim(&args, out),
        Command::Journal(args) => journal::journal(&args, out),
        Command::Check(args) => check::check(&args, out),
        Command::Demo(args) => demo::demo(&args, out),
    }?;
    out.flush()?;
    Ok(exit)
}

#[cfg(test)]
mod reference;
