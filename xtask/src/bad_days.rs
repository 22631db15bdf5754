//! Plays scenarios: one from a file, or days on which many things break at once.

use clap::Args;
use ostler_sim::bad_days::{play, scenario, shorten, steady};
use ostler_sim::{Score, Simulation, load_scenario};
use parking_lot::Mutex;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Failures of which the shortest history is looked for.
const SHORTENED: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct BadDays {
    /// How many seeds to play.
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many to play at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Play small Kubernetes clusters without faults instead, which must settle.
    #[arg(long)]
    steady: bool,
    /// Print everything that happens, not only the scenario.
    #[arg(long)]
    trace: bool,
}

pub(crate) fn run(args: &BadDays) -> Result<bool, String> {
    let (next, failed, began) = (AtomicU64::new(args.from), Mutex::new(Vec::new()), Instant::now());
    std::thread::scope(|scope| {
        for _ in 0..args.jobs.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= args.from + args.seeds {
                        return;
                    }
                    let (result, _) = if args.steady {
                        steady::play(&steady::scenario(seed), false)
                    } else {
                        play(&scenario(seed), false)
                    };
                    if let Err(broken) = result {
                        println!("seed {seed} {broken}");
                        failed.lock().push(seed);
                    }
                }
            });
        }
    });
    let took = began.elapsed().as_secs_f64();
    let failed = failed.into_inner();
    for seed in failed.iter().take(SHORTENED) {
        if args.steady {
            let text = steady::scenario(*seed);
            println!("\nseed {seed}\n{text}{}", steady::play(&text, args.trace).1.trace);
        } else {
            show(*seed, args.trace);
        }
    }
    println!("{:.1} ms for each seed", took * 1000.0 / args.seeds.max(1) as f64);
    println!("{} passed, {} failed", args.seeds - failed.len() as u64, failed.len());
    Ok(failed.is_empty())
}

/// Prints the shortest history that fails in the same way.
fn show(seed: u64, trace: bool) {
    let text = scenario(seed);
    let (Err(broken), _) = play(&text, false) else { return };
    let text = shorten(&text, &broken);
    let (result, simulation) = play(&text, trace);
    println!("\nseed {seed} fails {}\n{text}{}", result.err().unwrap_or(broken), simulation.trace);
}

#[derive(Debug, Args)]
pub(crate) struct Play {
    /// The scenario.
    file: PathBuf,
    /// Print everything that happens.
    #[arg(long)]
    trace: bool,
}

pub(crate) fn play_file(args: &Play) -> Result<bool, String> {
    let text =
        std::fs::read_to_string(&args.file).map_err(|error| format!("{}: {error}", args.file.display()))?;
    let scenario = load_scenario(&text, &args.file).map_err(|problems| problems.to_string())?;
    let mut simulation = Simulation::new(scenario);
    simulation.trace.wanted = args.trace;
    let broken = simulation.run().err().map(|broken| broken.to_string());
    print!("{}{}", simulation.trace, Score::of(&simulation.world));
    let wrong: Vec<String> = broken.into_iter().chain(simulation.unmet()).collect();
    wrong.iter().for_each(|what| println!("FAILED     {what}"));
    Ok(wrong.is_empty())
}
