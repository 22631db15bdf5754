//! Plays pairs of days that differ in one thing, and checks the laws between them.

use clap::Args;
use ostler_sim::pairs::{Law, play};

/// Of the pairs of a law about bills, so many percent must be within the tolerance.
const WITHIN_PERCENT: usize = 99;
const TOLERANCE: f64 = 1.1;

#[derive(Debug, Args)]
pub(crate) struct Pairs {
    /// How many pairs to play for each law.
    #[arg(long, default_value_t = 200)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Only this law: consolidation, types, cronjob, restarts, served or moves.
    #[arg(long, value_parser = law)]
    law: Option<Law>,
}

fn law(name: &str) -> Result<Law, String> {
    let found = Law::ALL.into_iter().find(|law| format!("{law:?}").eq_ignore_ascii_case(name));
    found.ok_or_else(|| "there is no such law; see --help".to_owned())
}

pub(crate) fn run(args: &Pairs) -> bool {
    let laws = Law::ALL.into_iter().filter(|&law| args.law.is_none_or(|only| only == law));
    laws.filter(|&law| !holds(law, args)).count() == 0
}

/// Prints the result, and the scenarios of the worst pair if the law does not hold.
fn holds(law: Law, args: &Pairs) -> bool {
    let (mut ratios, mut failures) = (Vec::new(), Vec::new());
    for seed in args.from..args.from.saturating_add(args.seeds) {
        match play(law, seed) {
            Ok(pair) => ratios.extend(pair.ratio.map(|ratio| (ratio, seed, pair.days))),
            Err(what) => failures.push((seed, what)),
        }
    }
    println!("{law:?}: {} of {} pairs failed", failures.len(), args.seeds);
    failures.iter().take(1).for_each(|(seed, what)| println!("seed {seed}: {what}"));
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
