//! The entry point of the `ostler` command: parses the command line and calls the module of the subcommand.
//!
//! Results are written to stdout, and progress, warnings and errors to stderr. Every error message ends with an error
//! code. [`args`] defines the subcommands, and [`exit`] the exit codes.

mod actions;
mod adopt;
mod api;
mod args;
mod check;
mod configuration;
mod demo;
mod down;
mod examples;
mod exit;
mod explain;
mod files;
mod handover;
mod histories;
mod init;
mod journal;
mod kuberay;
mod leadership;
mod local_config;
mod logging;
mod manual;
mod offerings;
mod output;
mod overview;
mod owner;
mod plan;
mod plan_diff;
mod processes;
mod progress;
mod record;
mod replay;
mod run;
mod runtime;
mod savings;
mod sim;
mod snapshot;
mod start;
mod starter;
mod status;
mod store;
mod table;
mod terminal;

use args::Command;
use exit::{CliError, Exit};
use ostler_planner::Action;
use output::Output;
use progress::with_spinner;
use std::process::ExitCode;

/// Planning allocates a lot, and is a quarter faster with mimalloc than with the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let mut out = Output::stdout();
    let result = match args::parse() {
        Ok(cli) => dispatch(cli.command, &mut out),
        Err(error) => exit::print_clap_error(&error, &mut out),
    };
    let flushed = out.flush().map_err(CliError::from);
    exit::finish(result.and_then(|exit| flushed.map(|()| exit))).into()
}

/// Runs a subcommand. Those that can take long without printing anything get a spinner.
fn dispatch(command: Command, out: &mut Output) -> Result<Exit, CliError> {
    match command {
        Command::Init(args) => with_spinner("Reading the cluster", || starter::init(args, out)),
        Command::Check(args) => {
            with_spinner("Waiting for providers and workloads", || check::check(&args, out))
        }
        Command::Offerings(args) => with_spinner("Waiting for prices", || offerings::offerings(&args, out)),
        Command::Savings(args) => with_spinner("Reading the cluster", || savings::savings(args, out)),
        Command::Record(args) => record::record(&args, out),
        Command::Handover(args) => handover::handover(args, out),
        Command::Run(args) => run::run(args),
        Command::Status(args) => status::status(&args, out),
        Command::Explain(args) => explain::explain(&args, out),
        Command::Journal(args) => journal::journal(&args, out),
        Command::Pause(args) => actions::pause(&args, out),
        Command::Resume(args) => actions::apply_to_workloads(&args, &Action::Resume, out),
        Command::Drain(args) => actions::drain(&args, out),
        Command::Protect(args) => actions::apply_to_nodes(&args, Action::Protect, out),
        Command::Unprotect(args) => actions::apply_to_nodes(&args, Action::Unprotect, out),
        Command::Cap(args) => actions::cap(&args, out),
        Command::Uncap(args) => actions::uncap(&args, out),
        Command::Adopt(args) => adopt::adopt(&args, out),
        Command::Start(args) => start::start(&args, out),
        Command::Stop(args) => start::stop(&args, out),
        Command::Down(args) => down::down(&args, out),
        Command::Sim(args) => with_spinner("Simulating", || sim::sim(&args, out)),
        Command::Snapshot(args) => with_spinner("Reading the cluster", || snapshot::snapshot(args, out)),
        Command::Plan(args) => with_spinner("Planning", || plan::plan(&args, out)),
        Command::Replay(args) => with_spinner("Replaying", || replay::replay(&args, out)),
        Command::Demo(args) => demo::demo(&args, out),
        Command::KubeRay(args) => kuberay::run(args),
        Command::Completions(args) => manual::completions(&args, out),
        Command::Man(args) => manual::man(&args, out),
        Command::Version => manual::version(out),
    }
}

#[cfg(test)]
mod reference;
