//! Runs the simulations of `ostler savings --from` on a few threads, and shows their combined progress.
//!
//! Each *case* replays the same recording of a cluster under Ostler, with a different set of restrictions, such as not
//! using spot machines.

use crate::exit::print_stderr;
use crate::{progress, terminal};
use ostler_sim::recorded::{Detail, ReplayCase, ReplayResult, replay};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::{io, thread};

/// How many simulations run at the same time. Each holds a copy of the cluster in memory.
const THREADS_MAX: usize = 3;
/// For a recording of at least this many node-hours, progress is printed even without a terminal, for example under
/// `kubectl exec`.
const LONG_NODE_HOURS: f64 = 1000.0;

/// Simulates each case, and returns the results in the order of `cases`. `node_hours` is the size of the recording.
pub(super) fn run(cases: &[ReplayCase<'_>], node_hours: f64) -> Vec<ReplayResult> {
    let progress = CombinedProgress {
        percents: Mutex::new(vec![0; cases.len()]),
        prints_lines: node_hours >= LONG_NODE_HOURS && !terminal::is_interactive(&io::stderr()),
    };

    // Later cases have fewer restrictions, and so more machine types to choose from, which takes longer. Start those
    // first.
    let queue = Mutex::new(cases.iter().enumerate());
    let results = Mutex::new(BTreeMap::new());
    let worker = || {
        loop {
            let Some((index, case)) = queue.lock().next_back() else { break };
            let result =
                replay(std::slice::from_ref(case), Detail::Bill, &|percent| progress.update(index, percent));
            results.lock().insert(index, result);
        }
    };

    // The calling thread is one of the workers.
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| {
        for _ in 1..cores.min(THREADS_MAX) {
            scope.spawn(worker);
        }
        worker();
    });
    results.into_inner().into_values().collect()
}

/// Shows the mean progress of all simulations.
struct CombinedProgress {
    /// The progress of each case, in percent.
    percents: Mutex<Vec<u64>>,
    /// Whether to print a line at every 5 %, because there is no terminal for the progress bar.
    prints_lines: bool,
}

impl CombinedProgress {
    /// Records the progress of the case with this index, and shows the new mean.
    fn update(&self, index: usize, percent: u64) {
        let mut percents = self.percents.lock();
        let before = mean(&percents);
        percents[index] = percent;
        let now = mean(&percents);

        progress::set_bar("Simulating", now);
        if self.prints_lines && now / 5 > before / 5 {
            print_stderr(&format!("Simulating: {now} %"));
        }
    }
}

fn mean(values: &[u64]) -> u64 {
    values.iter().sum::<u64>() / values.len() as u64
}
