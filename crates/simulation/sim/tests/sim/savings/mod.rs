//! Tests that the savings estimate is zero for a recording without waste, and that it finds waste that exists.
//!
//! `RECORDINGS=N` sets how many recordings of each kind are generated.

mod cluster;
mod features;

use cluster::{Cluster, DAY, price};
use features::FEATURES;
use ostler_savings::Restriction;
use ostler_sim::recorded::{Detail, History, Outcome, PriceList, ReplayCase, SavingsSources, replay};

pub(crate) fn seeds(usual: u64) -> std::ops::Range<u64> {
    0..std::env::var("RECORDINGS").map_or(usual, |text| text.parse().expect("a number"))
}

/// The actual side and Ostler's, within all restrictions but `lifted`.
fn compare(history: &History, lifted: Option<Restriction>) -> [Outcome; 2] {
    let trial = ReplayCase::as_recorded(history, PriceList { price: &price, catalogue: None });
    let mut kept = trial.restrictions();
    kept.retain(|&one| Some(one) != lifted);

    let mut played = replay(&[trial.restricted(&kept)], Detail::Bill, &|_| {});
    assert_eq!(played.fault, None);
    [trial.actual_outcome(), played.outcomes.remove(0)]
}

fn mixed(seed: u64) -> (Cluster, Vec<&'static str>) {
    let mut cluster = Cluster::new(seed);
    let mut left = FEATURES.to_vec();
    let mut names = Vec::new();
    while cluster.nodes.len() <= 14 && !left.is_empty() {
        let (name, add) = left.remove(cluster.random.between(0, left.len() as u64 - 1) as usize);
        add(&mut cluster);
        names.push(name);
    }
    (cluster, names)
}

#[test]
fn no_feature_alone_changes_the_bill() {
    let mut wrong = Vec::new();
    for (seed, (name, add)) in (0..).zip(FEATURES) {
        let mut cluster = Cluster::new(seed);
        add(&mut cluster);

        let history = cluster.record();
        let [actual, ostler] = compare(&history, None);
        let (ratio, caveat) = (ostler.amount() / actual.amount(), ostler.caveat(&actual, &history));
        if !(0.99..1.03).contains(&ratio) || caveat.is_some() || actual.evictions != Some(0) {
            wrong.push(format!("{name}: {ratio:.3}, {caveat:?}, {:?}", ostler.waiting));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn no_waste_means_no_saving() {
    let (mut ratios, mut flattered, mut without_figure) = (Vec::new(), Vec::new(), Vec::new());
    for seed in seeds(6) {
        let (cluster, names) = mixed(seed);
        let history = cluster.record();
        let [actual, ostler] = compare(&history, None);
        if let Some(caveat) = ostler.caveat(&actual, &history) {
            without_figure.push(format!("{seed} {names:?}: {caveat} {:?}", ostler.waiting));
            continue;
        }

        let ratio = ostler.amount() / actual.amount();
        flattered.extend((ratio < 0.98).then(|| format!("{seed} {names:?}: {ratio:.3}")));
        ratios.push(ratio);
    }

    ratios.sort_by(f64::total_cmp);
    let spread = [0, ratios.len() / 2, ratios.len() - 1].map(|place| ratios[place]);
    report(&format!(
        "{} figures; lowest, median and highest ratio {spread:.3?}; none for {without_figure:#?}",
        ratios.len()
    ));
    assert!(flattered.is_empty(), "{flattered:#?}");
    assert!(19 * without_figure.len() <= ratios.len());
}

#[test]
fn spare_nodes_are_found() {
    let mut shares = Vec::new();
    for seed in seeds(4) {
        let mut cluster = Cluster::new(seed);
        features::several_classes(&mut cluster);
        features::burst_of_jobs(&mut cluster);
        let (empty, spread) = (cluster.random.between(1, 3), cluster.random.between(0, 2));
        features::waste(&mut cluster, empty, spread);

        let history = cluster.record();
        let [actual, ostler] = compare(&history, Some(Restriction::Minimums));
        let one_node = 0.2 * DAY as f64 / 3600.0;
        let saving = actual.amount() - ostler.amount();
        shares.push(saving / one_node / (empty + spread) as f64);

        let sources = SavingsSources::from_outcomes(&actual, &ostler);
        let nodes =
            [sources.idle_nodes, sources.tighter_packing, sources.other_types].map(|part| part / one_node);
        assert_eq!(ostler.caveat(&actual, &history), None, "{seed}");
        assert_eq!(nodes.map(|count| count.round() as u64), [empty, spread, 0], "{seed}");
        assert!((nodes.iter().sum::<f64>() * one_node - saving).abs() < 1e-6, "{seed}");
    }

    report(&format!("found of the waste: {shares:.3?}"));
    assert!(shares.iter().all(|&share| share >= 0.9));
}

#[expect(clippy::print_stderr, reason = "the manual quotes these figures")]
pub(crate) fn report(figures: &str) {
    eprintln!("{figures}");
}
