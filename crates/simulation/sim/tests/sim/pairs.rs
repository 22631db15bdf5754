//! Compares pairs of generated runs: the seeds that once failed, and in the long tier also the first few seeds.
//! `cargo xtask pairs` runs more.

use ostler_generators::pairs::{Days, Law, Pair};
use ostler_generators::ray_pairs::{self, Workload};

const SEEDS: u64 = 5;

fn pairs(days: &mut [Days], law: Law) -> Vec<Pair> {
    days.iter_mut().map(|days| days.pair(law).unwrap_or_else(|what| panic!("{law:?}: {what}"))).collect()
}

#[test]
#[ignore = "long tier: make test-days"]
fn consolidation_more_types_and_a_cron_job_do_not_raise_the_mean_bill() {
    let mut days: Vec<Days> = (0..SEEDS).map(Days::new).collect();
    for law in [Law::Consolidation, Law::Types, Law::CronJob] {
        let ratios = pairs(&mut days, law).into_iter().map(|pair| pair.ratio.expect("a law about bills"));
        let mean = ratios.sum::<f64>() / SEEDS as f64;
        assert!(mean <= 1.0, "{law:?}: {mean}");
    }
}

#[test]
#[ignore = "long tier: make test-days"]
fn steady_pods_end_at_nearly_the_same_price_from_any_first_fleet() {
    let pairs = pairs(&mut (0..SEEDS).map(Days::new).collect::<Vec<_>>(), Law::Fleet);
    let ratios: Vec<_> = pairs.iter().map(|pair| pair.ratio.expect("a law about bills")).collect();

    // About one pair in six differs by 5 to 10 %, and any change of the planner decides anew which.
    let mean = ratios.iter().sum::<f64>() / ratios.len() as f64;
    let above_five_percent = ratios.iter().filter(|&&ratio| ratio > 1.05).count();
    assert!(mean <= 1.03 && above_five_percent <= 1, "{ratios:?}");
    assert!(ratios.iter().all(|&ratio| ratio <= 1.1), "{ratios:?}");
}

/// The first needs a margin for the scheduler, the others a model of evictions that wait for a budget.
#[test]
fn a_steady_pod_is_not_moved_by_changes_that_only_work_by_luck() {
    pairs(&mut [60, 121, 129, 192].map(Days::with_offerings), Law::Moves);
}

/// The first drained a node whose pods fit only after a replacement. The second took a drain back in the next plan.
#[test]
fn drains_hold_when_the_order_of_moves_matters_to_a_topology_spread() {
    pairs(&mut [1168, 2033].map(Days::with_offerings), Law::Consolidation);
}

#[test]
fn a_steady_pod_is_not_moved_to_an_equal_node() {
    pairs(&mut [Days::new(22)], Law::Moves);
}

#[test]
fn a_steady_pod_is_not_moved_by_drains_that_only_work_in_turn() {
    pairs(&mut [393, 1315].map(Days::new), Law::Moves);
}

#[test]
#[ignore = "long tier: make test-days"]
fn a_demand_that_was_served_still_is_with_more_choice() {
    pairs(&mut (0..SEEDS).map(Days::new).collect::<Vec<_>>(), Law::Served);
}

#[test]
fn unrelated_pools_begin_their_replacements_in_the_same_plan() {
    pairs(&mut [441, 1596].map(Days::new), Law::Unrelated);
}

#[test]
#[ignore = "long tier: make test-days"]
fn headroom_that_raises_the_bill_shortens_the_waits_of_the_first_days() {
    pairs(&mut (0..4 * SEEDS).map(Days::new).collect::<Vec<_>>(), Law::Headroom);
}

/// Each run of this job is long enough to count as two bursts, and the next one comes after 56 minutes.
#[test]
fn headroom_is_not_kept_for_bursts_whose_longest_pause_outlasts_it() {
    pairs(&mut [Days::new(5000)], Law::Headroom);
}

/// While the machines for one step of this job boot, the step before it ends and frees its room. Many new machines stay empty.
#[test]
fn machines_that_go_unused_in_different_bursts_are_no_loop() {
    pairs(&mut [Days::new(291)], Law::Headroom);
}

#[test]
#[ignore = "long tier: make test-days"]
fn unrelated_pools_do_not_delay_each_other() {
    pairs(&mut (0..4 * SEEDS).map(Days::new).collect::<Vec<_>>(), Law::Unrelated);
}

#[test]
#[ignore = "long tier: make test-days"]
fn ray_and_polars_serve_what_fits_and_lose_nothing_by_more_choice() {
    for workload in [Workload::Ray, Workload::Polars] {
        for &law in ray_pairs::Law::of(workload) {
            // The bills of two policies differ by a fifth from day to day, so their mean needs many days.
            let seeds = if matches!(law, ray_pairs::Law::Fits | ray_pairs::Law::Setbacks) {
                20 * SEEDS
            } else {
                2 * SEEDS
            };
            let play = |seed| {
                let pair = ray_pairs::play(workload, law, seed);
                pair.unwrap_or_else(|what| panic!("{workload:?}, {law:?}, seed {seed}: {what}")).ratio
            };
            let ratios: Vec<f64> = (0..seeds).filter_map(play).collect();
            assert!(ratios.iter().sum::<f64>() <= ratios.len() as f64, "{workload:?}, {law:?}: {ratios:?}");
        }
    }
}

#[test]
#[ignore = "long tier: make test-days"]
fn a_fault_of_a_whole_pool_is_not_learned_for_each_offering() {
    pairs(&mut (0..20).map(Days::new).collect::<Vec<_>>(), Law::Offerings);
}
