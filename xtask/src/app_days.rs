//! Simulates days on which nodes are renewed and consolidated, and checks that every app stays available.

use crate::seeds;
use clap::Args;
use ostler_generators::app_days::{scenario, simulate};
use ostler_sim::Score;

#[derive(Debug, Args)]
pub(crate) struct AppDays {
    /// How many seeds to simulate.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many to simulate at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Print each scenario, everything that happens in it, and its score.
    #[arg(long)]
    trace: bool,
}

/// Returns whether all days pass.
pub(crate) fn run(args: &AppDays) -> bool {
    let passes = seeds::play(args.from, args.seeds, args.jobs, |seed| {
        let text = scenario(seed);
        let (result, simulation) = simulate(&text, args.trace);
        if args.trace {
            println!("{text}{}{}", simulation.trace, Score::from_environment(&simulation.env));
        }
        if let Err(violation) = &result {
            println!("seed {seed} {violation}");
        }
        result.is_ok()
    });

    let failed = passes.values().filter(|&&passed| !passed).count();
    println!("{} passed, {failed} failed", passes.len() - failed);
    failed == 0
}
