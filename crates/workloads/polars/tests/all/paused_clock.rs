//! Pauses Tokio's clock, so that the service's timeouts do not expire on a slow host.

use std::sync::mpsc;
use std::time::Duration;
use tokio::time::Instant;

/// In real time.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs `work` while the clock of this runtime stands still. It fails if `work` has to wait for a timer.
pub(crate) async fn frozen<T>(work: impl Future<Output = T>) -> T {
    // A paused clock jumps to the next timer when the runtime is idle, but not while a blocking task runs.
    let (done, wait) = mpsc::channel::<()>();
    let holder = tokio::task::spawn_blocking(move || wait.recv_timeout(PATIENCE));
    tokio::time::pause();
    let begun = Instant::now();
    let result = tokio::select! {
        result = work => result,
        _ = holder => panic!("it waits for a time limit"),
    };
    assert_eq!(Instant::now(), begun);
    tokio::time::resume();
    drop(done);
    result
}
