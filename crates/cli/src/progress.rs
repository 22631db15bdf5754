//! A spinner line on stderr for long-running work. It is drawn only on a terminal, so it never reaches logs or pipes.

use crate::terminal;
use parking_lot::{Mutex, MutexGuard};
use std::io::{self, Write};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

/// The spinner appears only after this delay, so that quick commands do not flicker.
const INITIAL_DELAY: Duration = Duration::from_millis(700);
const FRAME_INTERVAL: Duration = Duration::from_millis(100);
const SPINNER: [char; 10] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];
/// The escape sequence that returns to the start of the line and clears it.
const ERASE: &str = "\r\x1b[K";

/// The only progress line of the process. Its lock also keeps other output from interleaving with a frame.
static LINE: Mutex<ProgressLine> = Mutex::new(ProgressLine { text: String::new(), is_drawn: false });

struct ProgressLine {
    text: String,
    /// Whether the line is on the screen, and must be erased before other output.
    is_drawn: bool,
}

/// Runs `work`, and meanwhile shows a spinner with `text` and the elapsed time.
pub(crate) fn with_spinner<T>(text: &str, work: impl FnOnce() -> T) -> T {
    if !terminal::is_interactive(&io::stderr()) {
        return work();
    }
    set_text(text);
    let started = Instant::now();
    let result = std::thread::scope(|scope| {
        // Dropping the sender ends the thread, also when `work` panics.
        let (_running, finished) = mpsc::channel::<()>();
        scope.spawn(move || {
            for (index, frame) in SPINNER.iter().cycle().enumerate() {
                let timeout = if index == 0 { INITIAL_DELAY } else { FRAME_INTERVAL };
                if finished.recv_timeout(timeout) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
                let mut line = lock_line();
                let seconds = started.elapsed().as_secs();
                line.is_drawn = write!(io::stderr(), "{ERASE}{frame} {} ({seconds} s)", line.text).is_ok();
            }
        });
        work()
    });
    // Erase the last frame.
    suspend(|| result)
}

/// Changes the text beside the spinner. The text must be short, because a line that wraps cannot be erased.
pub(crate) fn set_text(text: &str) {
    text.clone_into(&mut lock_line().text);
}

/// Changes the text beside the spinner to a labelled progress bar.
pub(crate) fn set_bar(label: &str, percent: u64) {
    const WIDTH: usize = 20;
    let filled = percent.min(100) as usize * WIDTH / 100;
    set_text(&format!("{label} [{}{}] {percent} %", "█".repeat(filled), "░".repeat(WIDTH - filled)));
}

/// Erases the progress line while `print` runs. The next frame draws it below what was printed.
pub(crate) fn suspend<T>(print: impl FnOnce() -> T) -> T {
    let mut line = lock_line();
    if std::mem::take(&mut line.is_drawn) {
        let _ = write!(io::stderr(), "{ERASE}");
    }
    print()
}

fn lock_line() -> MutexGuard<'static, ProgressLine> {
    LINE.lock()
}
