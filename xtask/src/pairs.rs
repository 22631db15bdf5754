//! Plays pairs of days that differ in one thing, and checks the laws between them.

use crate::seeds;
use clap::{Args, ValueEnum};
use ostler_generators::pairs::{self, Days, Pair};
use ostler_generators::ray_pairs;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// What the ratios of a law about bills must meet.
struct Goal {
    /// So many percent of them are within the tolerance.
    percent: usize,
    tolerance: f64,
    highest_mean: f64,
}

impl Goal {
    fn of(name: &str) -> Self {
        match name {
            // Its ratio is the higher price over the lower, so it is never below one.
            "Kubernetes, Fleet" => Self { percent: 95, tolerance: 1.05, highest_mean: 1.03 },
            _ => Self { percent: 99, tolerance: 1.1, highest_mean: 1.005 },
        }
    }
}

/// A pair, or what did not hold and the scenario that shows it.
type Outcome = Result<Pair, String>;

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
    /// Only this law: consolidation, types, cronjob, restarts, served, moves, unrelated, headroom, offerings, fleet,
    /// steady, fits, renames, group or setbacks.
    #[arg(long)]
    law: Option<String>,
    /// Only this kind of workload.
    #[arg(long)]
    workload: Option<Workload>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    Kubernetes,
    Ray,
    Polars,
}

pub(crate) fn run(args: &Pairs) -> bool {
    let mut verdicts = check(args, Workload::Kubernetes, &pairs::Law::ALL, |seed, laws| {
        let mut days = Days::new(seed);
        laws.iter().map(|&law| days.pair(law)).collect()
    });
    let others = [(Workload::Ray, ray_pairs::Workload::Ray), (Workload::Polars, ray_pairs::Workload::Polars)];
    for (workload, kind) in others {
        verdicts.extend(check(args, workload, ray_pairs::Law::of(kind), |seed, laws| {
            laws.iter().map(|&law| ray_pairs::play(kind, law, seed)).collect()
        }));
    }
    if verdicts.is_empty() {
        println!("there is no such law; see --help");
    }
    !verdicts.is_empty() && !verdicts.contains(&false)
}

/// Whether each of the laws that were asked for holds. All laws of a seed are played together, since they share days.
fn check<L: Copy + Debug + Sync>(
    args: &Pairs,
    workload: Workload,
    laws: &[L],
    play: impl Fn(u64, &[L]) -> Vec<Outcome> + Sync,
) -> Vec<bool> {
    if args.workload.is_some_and(|only| only != workload) {
        return Vec::new();
    }
    let is_chosen =
        |law: &L| args.law.as_ref().is_none_or(|only| only.eq_ignore_ascii_case(&format!("{law:?}")));
    let laws: Vec<L> = laws.iter().copied().filter(is_chosen).collect();
    let played = seeds::play(args.from, args.seeds, args.jobs, |seed| play(seed, &laws));
    let verdict = |(n, law): (usize, &L)| {
        let results = played.iter().map(|(&seed, outcomes)| (seed, &outcomes[n])).collect();
        holds(&format!("{workload:?}, {law:?}"), &results)
    };
    laws.iter().enumerate().map(verdict).collect()
}

/// Prints the result, and the scenarios of the worst pair if the law does not hold.
fn holds(name: &str, results: &BTreeMap<u64, &Outcome>) -> bool {
    let failures: Vec<(u64, &str)> =
        results.iter().filter_map(|(&seed, result)| Some((seed, result.as_ref().err()?.as_str()))).collect();

    println!("{name}: {} of {} pairs failed", failures.len(), results.len());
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
    let Goal { percent, tolerance, highest_mean } = Goal::of(name);
    let mean = ratios.iter().map(|(ratio, ..)| ratio).sum::<f64>() / ratios.len() as f64;
    let within = ratios.iter().filter(|(ratio, ..)| *ratio <= tolerance).count();
    println!(
        "  second bill over first: mean {mean:.3}, {within} within {tolerance}, worst {worst:.3} (seed {seed})"
    );
    let far_above: Vec<_> =
        ratios.iter().filter(|(ratio, ..)| *ratio > 1.2).map(|(_, seed, _)| seed).collect();
    println!("  {} above 1.2: {far_above:?}", far_above.len());
    let is_cheap = mean < highest_mean && within * 100 >= ratios.len() * percent;
    if !is_cheap {
        println!("---\n{}---\n{}", days[0], days[1]);
    }
    is_cheap && failures.is_empty()
}
