//! Plays pairs of days that differ in one thing, and checks the laws between them.

use clap::Args;
use ostler_sim::pairs::{Days, Law, Pair};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// Of the pairs of a law about bills, so many percent must be within the tolerance.
const WITHIN_PERCENT: usize = 99;
const TOLERANCE: f64 = 1.1;

/// The pairs of one law, by seed.
type Results = BTreeMap<u64, Result<Pair, String>>;

#[derive(Debug, Args)]
pub(crate) struct Pairs {
    /// How many pairs to play for each law.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// How many seeds to play at a time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Only this law: consolidation, types, cronjob, restarts, served or moves.
    #[arg(long, value_parser = law)]
    law: Option<Law>,
}

fn law(name: &str) -> Result<Law, String> {
    let found = Law::ALL.into_iter().find(|law| format!("{law:?}").eq_ignore_ascii_case(name));
    found.ok_or_else(|| "there is no such law; see --help".to_owned())
}

pub(crate) fn run(args: &Pairs) -> bool {
    let chosen = Law::ALL.into_iter().filter(|&law| args.law.is_none_or(|only| only == law));
    let laws: Vec<(Law, Mutex<Results>)> = chosen.map(|law| (law, Mutex::default())).collect();
    let (next, end) = (AtomicU64::new(args.from), args.from.saturating_add(args.seeds));
    let take_seed = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|&seed| seed < end);
    let play_seeds = || {
        while let Some(seed) = take_seed() {
            let mut days = Days::new(seed);
            for (law, results) in &laws {
                let result = days.pair(*law);
                results.lock().insert(seed, result);
            }
        }
    };
    std::thread::scope(|scope| (0..args.jobs.max(1)).for_each(|_| drop(scope.spawn(play_seeds))));
    laws.into_iter().filter(|(law, results)| !holds(*law, &results.lock())).count() == 0
}

/// Prints the result, and the scenarios of the worst pair if the law does not hold.
fn holds(law: Law, results: &Results) -> bool {
    let failures: Vec<(&u64, &String)> =
        results.iter().filter_map(|(seed, result)| Some((seed, result.as_ref().err()?))).collect();
    println!("{law:?}: {} of {} pairs failed", failures.len(), results.len());
    for (seed, what) in &failures {
        println!("  seed {seed}: {}", what.lines().next().unwrap_or_default());
    }
    if let Some((_, scenario)) = failures.first().and_then(|(_, what)| what.split_once('\n')) {
        println!("---\n{scenario}");
    }
    let pairs = results.iter().filter_map(|(seed, result)| Some((seed, result.as_ref().ok()?)));
    let ratios: Vec<_> = pairs.filter_map(|(seed, pair)| Some((pair.ratio?, seed, &pair.days))).collect();
    let Some((worst, seed, days)) = ratios.iter().max_by(|a, b| a.0.total_cmp(&b.0)) else {
        return failures.is_empty();
    };
    let mean = ratios.iter().map(|(ratio, ..)| ratio).sum::<f64>() / ratios.len() as f64;
    let within = ratios.iter().filter(|(ratio, ..)| *ratio <= TOLERANCE).count();
    println!(
        "  second bill over first: mean {mean:.3}, {within} within {TOLERANCE}, worst {worst:.3} (seed {seed})"
    );
    let is_cheap = mean < 1.005 && within * 100 >= ratios.len() * WITHIN_PERCENT;
    if !is_cheap {
        println!("---\n{}---\n{}", days[0], days[1]);
    }
    is_cheap && failures.is_empty()
}
