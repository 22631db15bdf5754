//! Days on which many things break at once. `cargo xtask bad-days --seeds N` plays more of them.

use ostler_sim::bad_days::{plain_scenario, play, scenario, steady};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Plays days by name on all cores.
fn check(days: &[(String, String)]) {
    let (next, failed) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                while let Some((name, day)) = days.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let (result, simulation) = play(day, false);
                    let wrong = result.err().map(|broken| broken.to_string()).into_iter();
                    let wrong = wrong.chain(simulation.unmet()).map(|what| format!("{name} {what}"));
                    failed.lock().expect("no panic").extend(wrong);
                }
            });
        }
    });
    let failed = failed.into_inner().expect("no panic");
    assert!(failed.is_empty(), "{} days went wrong:\n{}", failed.len(), failed.join("\n"));
}

/// `cargo xtask bad-days --from SEED --seeds 1` shows the shortest history of one that fails.
#[test]
fn a_thousand_seeds() {
    check(&(0..1000).map(|seed| (format!("seed {seed}"), scenario(seed))).collect::<Vec<_>>());
}

/// Seeds beyond these that have failed, whole. Those marked with `+` did so with their optional features.
#[test]
fn seeds_that_once_failed() {
    let day = |seed: &str| {
        let write = if seed.starts_with('+') { scenario } else { plain_scenario };
        (format!("seed {seed}"), write(seed.parse().expect("a number")))
    };
    check(&include_str!("../failed-seeds.txt").split_whitespace().map(day).collect::<Vec<_>>());
}

/// The shortest history of every fault that was found, each with what went wrong.
#[test]
fn what_once_went_wrong() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/found");
    let files =
        std::fs::read_dir(&folder).expect("the folder is there").map(|file| file.expect("a file").path());
    let read = |file: std::path::PathBuf| {
        let day = std::fs::read_to_string(&file).expect("it can be read");
        (file.file_name().unwrap_or_default().to_string_lossy().into_owned(), day)
    };
    let days: Vec<_> = files.map(read).collect();
    assert!(!days.is_empty());
    check(&days);
}

/// `cargo xtask bad-days --steady --seeds N` plays more of them.
#[test]
fn clusters_with_steady_pods_settle() {
    let broken =
        |seed| Some(format!("seed {seed} {}", steady::play(&steady::scenario(seed), false).0.err()?));
    assert_eq!((0..200).filter_map(broken).collect::<Vec<_>>(), [""; 0]);
}
