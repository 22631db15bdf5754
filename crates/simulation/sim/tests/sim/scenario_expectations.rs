//! Runs every file in `scenarios`, and checks its `expect` section. `ostler sim FILE` shows the details of one run.

use ostler_sim::{Simulation, load_scenario};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

fn scenarios(folder: &str) -> Vec<PathBuf> {
    let dir = Path::new("../../../scenarios").join(folder);
    let entries = std::fs::read_dir(&dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let mut paths: Vec<PathBuf> =
        paths.filter(|path| path.extension().is_some_and(|end| end == "yaml")).collect();
    paths.sort();
    paths
}

/// What is not as the file says.
fn play(path: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(path).expect("it can be read");
    let is_report = path.parent().is_some_and(|folder| folder.ends_with("reports"));
    if is_report
        && !text
            .lines()
            .take_while(|line| line.starts_with('#'))
            .any(|line| line.contains("https://github.com/"))
    {
        return vec!["it does not link to its report".to_owned()];
    }
    let scenario = match load_scenario(&text, path) {
        Ok(scenario) => scenario,
        Err(mistakes) => return vec![mistakes.to_string()],
    };
    let mut simulation = Simulation::new(scenario);
    let broken = simulation.run().err().map(|broken| broken.to_string());
    broken.into_iter().chain(simulation.unmet_expectations()).collect()
}

#[test]
fn reported_problems_do_not_happen() {
    check("reports", 50);
}

#[test]
fn work_gets_the_machines_that_it_needs_and_no_others() {
    check("scaling", 20);
}

#[test]
fn ray_clusters_pay_only_for_what_their_work_needs() {
    check("ray", 15);
}

#[test]
fn kubernetes_clusters_settle_on_cheap_nodes() {
    check("consolidation", 20);
    check("rules", 10);
}

#[test]
fn apps_stay_available_during_moves() {
    check("moves", 10);
}

#[test]
fn one_thing_holds_up_only_itself() {
    check("renewals", 5);
}

#[test]
fn the_bill_does_not_depend_on_the_first_nodes() {
    check("fleet", 10);
}

#[test]
fn spot_machines_are_spread_over_markets() {
    check("spot", 15);
}

#[test]
fn no_work_ends_without_a_deadline() {
    check("disruption", 10);
    check("drains", 10);
}

#[test]
fn any_offering_serves_its_pool() {
    check("pools", 20);
}

#[test]
fn launches_that_do_not_help_are_not_repeated() {
    check("launches", 10);
}

#[test]
fn constrained_pods_are_bought_for_together() {
    check("constraints", 15);
    check("manifests", 2);
}

fn check(folder: &str, fewest: usize) {
    let (paths, next, failed) = (scenarios(folder), AtomicUsize::new(0), Mutex::new(Vec::new()));
    assert!(paths.len() > fewest, "only {} scenarios", paths.len());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some(path) = paths.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let problems = play(path);
                    if !problems.is_empty() {
                        let name = path.file_name().expect("a file").to_string_lossy();
                        failed.lock().expect("no panic").push(format!("{name}: {}", problems.join("; ")));
                    }
                }
            });
        }
    });
    let mut failed = failed.into_inner().expect("no panic");
    failed.sort();
    assert!(failed.is_empty(), "{} scenarios failed:\n{}", failed.len(), failed.join("\n"));
}
