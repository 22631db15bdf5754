//! Generated runs in which many faults occur at once. `cargo xtask bad-days --seeds N` runs more of them.

use flate2::read::MultiGzDecoder;
use ostler_generators::bad_days::{play, scenario, steady};
use ostler_model::Millis;
use ostler_sim::{Simulation, load_scenario};
use std::io::Read;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Calls `failures` for each case, on all cores, and returns everything that it reports.
pub(crate) fn failures_on_all_cores<T: Sync>(
    cases: &[T],
    failures: impl Fn(&T) -> Vec<String> + Sync,
) -> Vec<String> {
    let next = AtomicUsize::new(0);
    let failed = Mutex::new(Vec::new());
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let found = failures(case);
                    failed.lock().expect("no panic").extend(found);
                }
            });
        }
    });
    failed.into_inner().expect("no panic")
}

/// Simulates named days.
fn check(days: &[(String, String)]) {
    let failed = failures_on_all_cores(days, |(name, day)| {
        let (result, simulation) = play(day, false);
        let violation = result.err().map(|violation| violation.to_string());
        violation
            .into_iter()
            .chain(simulation.unmet_expectations())
            .map(|what| format!("{name} {what}"))
            .collect()
    });
    assert!(failed.is_empty(), "{} days went wrong:\n{}", failed.len(), failed.join("\n"));
}

/// `cargo xtask bad-days --from SEED --seeds 1` shows the shortest history of one that fails.
fn check_seeds(count: u64) {
    check(&(0..count).map(|seed| (format!("seed {seed}"), scenario(seed))).collect::<Vec<_>>());
}

#[test]
fn fifty_seeds() {
    check_seeds(50);
}

#[test]
#[ignore = "long tier: make test-days"]
fn a_thousand_seeds() {
    check_seeds(1000);
}

/// Asserts that each of `lines` is in the trace of one of the first days that have `event`.
fn assert_reached(event: &str, mut lines: Vec<&str>) {
    for day in (0..100).map(scenario).filter(|day| day.contains(event)) {
        let trace = play(&day, true).1.trace.to_string();
        lines.retain(|line| !trace.contains(line));
        if lines.is_empty() {
            return;
        }
    }
    panic!("no day reaches {lines:?}");
}

#[test]
fn the_first_days_cancel_launches() {
    assert_reached("fault: queued", vec!["cancel overdue launch"]);
}

#[test]
fn the_first_days_suspend_pools() {
    assert_reached("event: suspend", vec!["suspended pool k1", "suspended pool any-kubernetes"]);
}

/// Whole days that have failed. They are stored, because a seed gives another day once the generator changes.
#[test]
fn days_that_once_failed() {
    let mut text = String::new();
    let stored = include_bytes!("../failed-days.yaml.gz");
    MultiGzDecoder::new(&stored[..]).read_to_string(&mut text).expect("it is compressed text");
    let named = |day: &str| (day.lines().next().unwrap_or_default().to_owned(), day.to_owned());
    let days: Vec<_> = text.split("---\n").skip(1).map(named).collect();
    assert!(days.len() > 140, "only {} days", days.len());
    check(&days);
}

/// The shortest history of every fault that was found, each with what went wrong.
#[test]
fn what_once_went_wrong() {
    check(&files("found"));
}

/// Nodes are renewed one at a time, so these clusters are quiet only once their pods are gone.
#[test]
fn endless_renewals_keep_every_promise() {
    for (name, day) in files("renewals") {
        let scenario = load_scenario(&day, Path::new(&name)).unwrap_or_else(|problems| panic!("{problems}"));
        let mut simulation = Simulation::new(scenario);
        assert_eq!(simulation.run(), Ok(()), "{name}");
        simulation.env.clear_faults();
        assert_eq!(simulation.run_until(simulation.env.now + Millis::secs(900)), Ok(()), "{name}");
        assert_eq!(simulation.unmet_expectations(), [""; 0], "{name}");
        simulation.env.workloads.values_mut().for_each(|site| site.cluster.clear_demand());
        assert_eq!(simulation.settle(Millis::secs(100), Millis::secs(3600)), Ok(()), "{name}");
    }
}

/// The name and the text of each file in a folder of `tests`.
fn files(folder: &str) -> Vec<(String, String)> {
    let folder = Path::new("tests").join(folder);
    let files =
        std::fs::read_dir(&folder).expect("the folder is there").map(|file| file.expect("a file").path());
    let read = |file: std::path::PathBuf| {
        let day = std::fs::read_to_string(&file).expect("it can be read");
        (file.file_name().unwrap_or_default().to_string_lossy().into_owned(), day)
    };
    let days: Vec<_> = files.map(read).collect();
    assert!(!days.is_empty());
    days
}

/// `cargo xtask bad-days --steady --seeds N` plays more of them.
fn check_steady_seeds(count: u64) {
    let broken =
        |seed| Some(format!("seed {seed} {}", steady::play(&steady::scenario(seed), false).0.err()?));
    assert_eq!((0..count).filter_map(broken).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn ten_clusters_with_steady_pods_settle() {
    check_steady_seeds(10);
}

#[test]
#[ignore = "long tier: make test-days"]
fn clusters_with_steady_pods_settle() {
    check_steady_seeds(200);
}
