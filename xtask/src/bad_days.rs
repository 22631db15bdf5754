//! Plays scenarios: one from a file, or days on which many things break at once.

use crate::seeds;
use clap::Args;
use ostler_generators::bad_days::{play, scenario, shorten, steady};
use ostler_sim::{Score, Simulation, load_scenario};
use std::path::{Path, PathBuf};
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
    /// Write each day that fails to `SEED.yaml` in this directory, and the shortest histories to `SEED-short.yaml`.
    #[arg(long, value_name = "DIRECTORY")]
    save: Option<PathBuf>,
    /// Play this file as a bad day, instead of seeds.
    #[arg(long, conflicts_with_all = ["seeds", "from", "steady", "save"])]
    file: Option<PathBuf>,
}

pub(crate) fn run(args: &BadDays) -> Result<bool, String> {
    if let Some(file) = &args.file {
        return play_stored(file, args.trace);
    }
    if let Some(directory) = &args.save {
        std::fs::create_dir_all(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    }
    let began = Instant::now();
    let passes = seeds::play(args.from, args.seeds, args.jobs, |seed| {
        let (result, _) = if args.steady {
            steady::play(&steady::scenario(seed), false)
        } else {
            play(&scenario(seed), false)
        };
        result.inspect_err(|broken| println!("seed {seed} {broken}")).is_ok()
    });
    let took = began.elapsed().as_secs_f64();
    let failed: Vec<u64> =
        passes.into_iter().filter_map(|(seed, passed)| (!passed).then_some(seed)).collect();
    for &seed in &failed {
        let day = if args.steady { steady::scenario(seed) } else { scenario(seed) };
        // The marker separates the days once they are in one file.
        save(args, &format!("{seed}.yaml"), &format!("---\n{day}"))?;
    }
    for seed in failed.iter().take(SHORTENED) {
        if args.steady {
            let text = steady::scenario(*seed);
            println!("\nseed {seed}\n{text}{}", steady::play(&text, args.trace).1.trace);
        } else if let Some(short) = show(*seed, args.trace) {
            save(args, &format!("{seed}-short.yaml"), &short)?;
        }
    }
    println!("{:.1} ms for each seed", took * 1000.0 / args.seeds.max(1) as f64);
    println!("{} passed, {} failed", args.seeds - failed.len() as u64, failed.len());
    Ok(failed.is_empty())
}

fn save(args: &BadDays, name: &str, text: &str) -> Result<(), String> {
    let Some(path) = args.save.as_ref().map(|directory| directory.join(name)) else { return Ok(()) };
    std::fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))
}

fn play_stored(file: &Path, trace: bool) -> Result<bool, String> {
    let text = std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
    load_scenario(&text, file).map_err(|problems| problems.to_string())?;
    let (result, simulation) = play(&text, trace);
    print!("{}", simulation.trace);
    match &result {
        Ok(()) => println!("passed"),
        Err(broken) => println!("failed {broken}"),
    }
    Ok(result.is_ok())
}

/// Prints and returns the shortest history that fails in the same way.
fn show(seed: u64, trace: bool) -> Option<String> {
    let text = scenario(seed);
    let broken = play(&text, false).0.err()?;
    let text = shorten(&text, &broken);
    let (result, simulation) = play(&text, trace);
    println!("\nseed {seed} fails {}\n{text}{}", result.err().unwrap_or(broken), simulation.trace);
    Some(text)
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
    simulation.trace.is_enabled = args.trace;
    let broken = simulation.run().err().map(|broken| broken.to_string());
    print!("{}{}", simulation.trace, Score::from_environment(&simulation.env));
    let wrong: Vec<String> = broken.into_iter().chain(simulation.unmet_expectations()).collect();
    wrong.iter().for_each(|what| println!("FAILED     {what}"));
    Ok(wrong.is_empty())
}
