//! Runs the simulations of one comparison, several at a time, and shows how far they are.

use crate::exit::say;
use crate::{progress, terminal};
use ostler_sim::recorded::{Detail, Played, Trial, play};
use parking_lot::Mutex;
use std::num::NonZero;
use std::{io, thread};

/// Each simulation has a copy of the cluster in memory.
const AT_ONCE_MAX: usize = 3;
/// From this size on, progress is also shown without a terminal, as under `kubectl exec`.
const LONG_NODE_HOURS: f64 = 1000.0;

/// Returns the results in the order of the trials.
pub(super) fn run(trials: &[Trial<'_>], node_hours: f64) -> Vec<Played> {
    let prints_lines = node_hours >= LONG_NODE_HOURS && !terminal::is_interactive(&io::stderr());
    let percents = Mutex::new(vec![0; trials.len()]);
    let show = |trial: usize, percent: u64| {
        let mean = |all: &[u64]| all.iter().sum::<u64>() / all.len() as u64;
        let mut percents = percents.lock();
        let before = mean(&percents);
        percents[trial] = percent;

        let now = mean(&percents);
        progress::bar("Simulating", now);
        if prints_lines && now / 5 > before / 5 {
            say(&format!("Simulating: {now} %"));
        }
    };

    // Fewer restrictions mean more offerings and a longer simulation, so the last trials begin first.
    let queue = Mutex::new(trials.iter().enumerate());
    let results = Mutex::new(std::collections::BTreeMap::new());
    let work = || {
        for (n, trial) in std::iter::from_fn(|| queue.lock().next_back()) {
            let played = play(std::slice::from_ref(trial), Detail::Bill, &|percent| show(n, percent));
            results.lock().insert(n, played);
        }
    };

    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| {
        for _ in 1..cores.min(AT_ONCE_MAX) {
            scope.spawn(work);
        }
        work();
    });
    results.into_inner().into_values().collect()
}
