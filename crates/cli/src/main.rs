//! The `ostler` command. Results go to stdout, talk to stderr; every error ends with its code.
//!
//! One file for each command; [`args`] says what can be called, [`exit`] what the exit codes mean.

mod act;
mod adopt;
mod api;
mod args;
mod check;
mod configuration;
mod demo;
mod difference;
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
mod manual;
mod nearby;
mod offerings;
mod out;
mod overview;
mod owner;
mod plan;
mod processes;
mod progress;
mod record;
mod replay;
mod run;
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
use exit::{Exit, Trouble};
use ostler_planner::Action;
use out::Out;
use progress::during;
use std::process::ExitCode;

/// Planning allocates a lot, and is a quarter faster than with the system's allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    let mut out = Out::stdout();
    let result = match args::parse() {
        Ok(cli) => call(cli.command, &mut out),
        Err(refusal) => exit::usage(&refusal, &mut out),
    };
    let flushed = out.flush().map_err(Trouble::from);
    exit::of(result.and_then(|exit| flushed.map(|()| exit))).into()
}

fn call(command: Command, out: &mut Out) -> Result<Exit, Trouble> {
    match command {
        Command::Init(args) => during("Reading the cluster", || starter::init(args, out)),
        Command::Check(args) => during("Waiting for providers and workloads", || check::check(&args, out)),
        Command::Offerings(args) => during("Waiting for prices", || offerings::offerings(&args, out)),
        Command::Savings(args) => during("Reading the cluster", || savings::savings(args, out)),
        Command::Record(args) => record::record(&args, out),
        Command::Handover(args) => handover::handover(args, out),
        Command::Run(args) => run::run(args),
        Command::Status(args) => status::status(&args, out),
        Command::Explain(args) => explain::explain(&args, out),
        Command::Journal(args) => journal::journal(&args, out),
        Command::Pause(args) => act::pause(&args, out),
        Command::Resume(args) => act::on_workloads(&args, &Action::Resume, out),
        Command::Drain(args) => act::drain(&args, out),
        Command::Protect(args) => act::on_nodes(&args, Action::Protect, out),
        Command::Unprotect(args) => act::on_nodes(&args, Action::Unprotect, out),
        Command::Cap(args) => act::cap(&args, out),
        Command::Uncap(args) => act::uncap(&args, out),
        Command::Adopt(args) => adopt::adopt(&args, out),
        Command::Start(args) => start::start(&args, out),
        Command::Stop(args) => start::stop(&args, out),
        Command::Down(args) => down::down(&args, out),
        Command::Sim(args) => during("Simulating", || sim::sim(&args, out)),
        Command::Snapshot(args) => during("Reading the cluster", || snapshot::snapshot(args, out)),
        Command::Plan(args) => during("Planning", || plan::plan(&args, out)),
        Command::Replay(args) => during("Replaying", || replay::replay(&args, out)),
        Command::Demo(args) => demo::demo(&args, out),
        Command::KubeRay(args) => kuberay::run(args),
        Command::Completions(args) => manual::completions(&args, out),
        Command::Man(args) => manual::man(&args, out),
        Command::Version => manual::version(out),
    }
}

#[cfg(test)]
mod reference;
