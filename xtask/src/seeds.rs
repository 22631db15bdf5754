//! Plays a range of seeds on several threads.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// The result of each of `count` seeds, of which `jobs` are played at a time.
pub(crate) fn play<T: Send>(
    from: u64,
    count: u64,
    jobs: usize,
    one: impl Fn(u64) -> T + Sync,
) -> BTreeMap<u64, T> {
    let (next, end) = (AtomicU64::new(from), from.saturating_add(count));
    let results = Mutex::new(BTreeMap::new());
    let take_seed = || Some(next.fetch_add(1, Ordering::Relaxed)).filter(|&seed| seed < end);
    let play_seeds = || {
        while let Some(seed) = take_seed() {
            let result = one(seed);
            results.lock().insert(seed, result);
        }
    };
    std::thread::scope(|scope| (0..jobs.max(1)).for_each(|_| drop(scope.spawn(play_seeds))));
    results.into_inner()
}
