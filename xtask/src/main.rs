//! Chores of the project: `cargo xtask --help`.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "what a chore finds goes to the terminal")]

mod ablate;
mod app_days;
mod bad_days;
mod bench;
mod files;
mod karpenter;
mod kube_case;
mod kube_scores;
mod kube_weigh;
mod oracle;
mod output_hashes;
mod pairs;
mod plan_hashes;
mod policy;
mod race;
mod ray_prices;
mod seeds;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// As in `ostler`, so that benchmarks measure the same.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Chores of the project.
#[derive(Debug, Parser)]
struct Cli {
    #[command(subcommand)]
    chore: Chore,
}

#[derive(Debug, Subcommand)]
enum Chore {
    /// Turn off one rule of the Kubernetes planner at a time, and print what that does to simulated days.
    Ablate(ablate::Ablate),
    /// Simulate days with renewals and consolidation, and check that no app notices them.
    AppDays(app_days::AppDays),
    /// Simulate days on which many things break at once, and print the shortest history of each failure.
    BadDays(bad_days::BadDays),
    /// Simulate random days twice with one difference, and check that more choice never hurts.
    Pairs(pairs::Pairs),
    /// Print a hash of all plans and stored memories for each scenario and random day. A refactoring keeps them.
    PlanHashes(plan_hashes::PlanHashes),
    /// Print a hash of what `init`, `check` and `offerings` write for each YAML file, and its launch hashes.
    OutputHashes(output_hashes::OutputHashes),
    /// Simulate a scenario, print how it went, and check what it expects.
    Play(bad_days::Play),
    /// Compare decisions with those of another scheduler, recorded in a file.
    #[command(subcommand)]
    Oracle(oracle::Oracle),
    /// Measure how long a policy takes to decide on a case.
    BenchRay(bench::Bench),
    /// Time one plan for many constrained pods, beside Karpenter's scheduling package.
    BenchKarpenter(karpenter::Bench),
    /// Plan machines for generated Ray demand, and print what they cost beside Ray's choice and a lower bound.
    RayPrices(ray_prices::Prices),
    /// Plan the nodes of a Kubernetes cluster for a scenario file.
    Race(race::Race),
    /// Recompute fit, price, lower bound and pods left of a plan that `race --plan` wrote, from the two files alone.
    RaceVerify(race::Verify),
}

fn main() -> ExitCode {
    let outcome = match Cli::parse().chore {
        Chore::Ablate(ablate) => ablate::run(&ablate),
        Chore::AppDays(app_days) => Ok(app_days::run(&app_days)),
        Chore::BadDays(bad_days) => bad_days::run(&bad_days),
        Chore::Pairs(pairs) => Ok(pairs::run(&pairs)),
        Chore::PlanHashes(hashes) => plan_hashes::run(&hashes),
        Chore::OutputHashes(hashes) => output_hashes::run(&hashes),
        Chore::Play(play) => bad_days::play_file(&play),
        Chore::Oracle(oracle) => oracle::run(oracle),
        Chore::BenchRay(bench) => bench::run(&bench),
        Chore::BenchKarpenter(bench) => karpenter::bench(&bench),
        Chore::RayPrices(prices) => ray_prices::run(&prices),
        Chore::Race(race) => race::run(&race),
        Chore::RaceVerify(verify) => race::verify(&verify),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(mistake) => {
            eprintln!("error: {mistake}");
            ExitCode::from(2)
        }
    }
}
