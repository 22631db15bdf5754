//! Requests for a number of workers (Polars), on their way from a workload's service to the main loop.
//!
//! Nothing is decided here. The main loop answers a request once its effect is saved, and shows the current scale, which
//! can be read without waiting.

use ostler_model::{Scale, ScaleRequest};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// Requests that wait for the main loop. More are turned away at once.
const WAITING_MAX: usize = 256;
/// A Polars scheduler reads the scale every five minutes, or keeps a stream open.
const READS_WITHIN: Duration = Duration::from_secs(11 * 60);
/// How long a request may take. A Polars scheduler waits five seconds for its answer.
const PATIENCE: Duration = Duration::from_secs(4);

/// The answer to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// Saved; it applies until the next one.
    Accepted,
    /// Nothing has changed. The text says why.
    Refused(String),
    /// It lists more names than can be remembered; nothing has changed.
    TooManyNames,
    /// Not now: ask again.
    Unavailable,
    /// Too many ask at once: ask again later.
    Overloaded,
}

/// A request that waits for its answer.
#[derive(Debug)]
pub struct Asked {
    /// What the scheduler asks for.
    pub request: ScaleRequest,
    /// How long the scheduler still waits.
    pub patience: Duration,
    /// Where the answer goes.
    pub answer: oneshot::Sender<Outcome>,
}

/// The main loop's end of [`ScaleRequests`].
pub type Inbox = mpsc::Receiver<Asked>;

/// The requests of one workload, and the scale that it is shown.
#[derive(Debug)]
pub struct ScaleRequests {
    requests: mpsc::Sender<Asked>,
    inbox: Mutex<Option<Inbox>>,
    shown: watch::Sender<Option<Scale>>,
    read_at: Mutex<Instant>,
    asked_at: Mutex<Option<Instant>>,
}

impl Default for ScaleRequests {
    fn default() -> Self {
        let (requests, inbox) = mpsc::channel(WAITING_MAX);
        let shown = watch::Sender::new(None);
        let read_at = Mutex::new(Instant::now());
        Self { requests, inbox: Mutex::new(Some(inbox)), shown, read_at, asked_at: Mutex::default() }
    }
}

impl ScaleRequests {
    /// Passes a request on and waits for the answer, at most four seconds. It does not wait for machines.
    pub async fn ask(&self, request: ScaleRequest) -> Outcome {
        *self.asked_at.lock() = Some(Instant::now());
        let (answer, answered) = oneshot::channel();
        match self.requests.try_send(Asked { request, patience: PATIENCE, answer }) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => return Outcome::Overloaded,
            Err(mpsc::error::TrySendError::Closed(_)) => return Outcome::Unavailable,
        }
        match tokio::time::timeout(PATIENCE, answered).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => Outcome::Unavailable,
        }
    }

    /// The current scale, for the scheduler; `None` until the records have been read.
    pub fn shown(&self) -> watch::Receiver<Option<Scale>> {
        *self.read_at.lock() = Instant::now();
        self.shown.subscribe()
    }

    /// Set if the scheduler still asks for workers but no longer reads the scale: for how long it has not.
    pub fn unread_for(&self) -> Option<Duration> {
        let (read_at, asked_at) = (*self.read_at.lock(), (*self.asked_at.lock())?);
        let is_late = asked_at.saturating_duration_since(read_at) > READS_WITHIN;
        (is_late && self.shown.receiver_count() == 0).then(|| read_at.elapsed())
    }

    /// Shows this scale from now on. Readers are woken only if it is another one.
    pub fn show(&self, scale: Scale) {
        self.shown.send_if_modified(|shown| shown.replace(scale) != Some(scale));
    }

    /// The main loop's end. Only the first caller gets it.
    pub fn inbox(&self) -> Option<Inbox> {
        self.inbox.lock().take()
    }
}
