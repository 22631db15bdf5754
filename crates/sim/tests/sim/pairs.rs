//! The first few of the paired days. `cargo xtask pairs` plays more.

use ostler_sim::pairs::{Law, play};

const SEEDS: u64 = 5;

fn mean_ratio(law: Law) -> f64 {
    let pairs = (0..SEEDS).map(|seed| play(law, seed).unwrap_or_else(|what| panic!("seed {seed}: {what}")));
    pairs.map(|pair| pair.ratio.expect("a law about bills")).sum::<f64>() / SEEDS as f64
}

#[test]
fn consolidation_more_types_and_a_cron_job_do_not_raise_the_mean_bill() {
    for law in [Law::Consolidation, Law::Types, Law::CronJob] {
        let mean = mean_ratio(law);
        assert!(mean <= 1.0, "{law:?}: {mean}");
    }
}

#[test]
fn a_demand_that_was_served_still_is_with_more_choice() {
    for seed in 0..SEEDS {
        play(Law::Served, seed).unwrap_or_else(|what| panic!("seed {seed}: {what}"));
    }
}
