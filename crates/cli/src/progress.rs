//! A line on stderr that shows that long work goes on. It appears only on a terminal, so logs and pipes never hold it.

use crate::terminal;
use parking_lot::{Mutex, MutexGuard};
use std::io::{self, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// Work that is over by then shows nothing.
const DELAY: Duration = Duration::from_millis(700);
const FRAME: Duration = Duration::from_millis(100);
const SPINNER: [char; 10] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];
const ERASE: &str = "\r\x1b[K";

/// A process has one terminal, so it has one such line.
static LINE: Mutex<Line> = Mutex::new(Line { text: String::new(), is_drawn: false });

struct Line {
    text: String,
    is_drawn: bool,
}

/// Shows `text` and the time that has passed until `work` returns.
pub(crate) fn during<T>(text: &str, work: impl FnOnce() -> T) -> T {
    if !terminal::is_interactive(&io::stderr()) {
        return work();
    }
    set(text);
    let begun = Instant::now();
    let result = std::thread::scope(|scope| {
        // Dropping the sender ends the thread, also when `work` panics.
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            for (n, frame) in SPINNER.iter().cycle().enumerate() {
                if ended.recv_timeout(if n == 0 { DELAY } else { FRAME }) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
                let mut line = line();
                let seconds = begun.elapsed().as_secs();
                line.is_drawn = write!(io::stderr(), "{ERASE}{frame} {} ({seconds} s)", line.text).is_ok();
            }
        });
        work()
    });
    above(|| result)
}

/// Changes the text. It must be short: a line that wraps cannot be erased.
pub(crate) fn set(text: &str) {
    text.clone_into(&mut line().text);
}

/// Shows how far the work has come.
pub(crate) fn bar(what: &str, percent: u64) {
    const WIDTH: usize = 20;
    let done = percent.min(100) as usize * WIDTH / 100;
    set(&format!("{what} [{}{}] {percent} %", "█".repeat(done), "░".repeat(WIDTH - done)));
}

/// Erases the line while `print` runs. The next frame draws it below what was printed.
pub(crate) fn above<T>(print: impl FnOnce() -> T) -> T {
    let mut line = line();
    if std::mem::take(&mut line.is_drawn) {
        let _ = write!(io::stderr(), "{ERASE}");
    }
    print()
}

fn line() -> MutexGuard<'static, Line> {
    LINE.lock()
}
