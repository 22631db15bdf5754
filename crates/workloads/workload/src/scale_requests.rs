//! The channel between a Polars workload's scaling service and the daemon's main loop.
//!
//! The service submits the scheduler's requests for a number of workers, and the main loop replies once it has stored
//! their effect. In the other direction, the main loop publishes the current [`Scale`] (the desired, available, minimum
//! and maximum number of workers), which the service can read without waiting.

use ostler_model::{Scale, ScaleRequest};
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// How many requests may be queued for the main loop. Further ones are rejected immediately.
const QUEUE_CAPACITY: usize = 256;
/// A working Polars scheduler reads the scale within this time: it polls every five minutes, or keeps a stream open.
const READ_INTERVAL_MAX: Duration = Duration::from_secs(11 * 60);
/// How long a request waits for the main loop. A Polars scheduler times out after five seconds.
const REPLY_TIMEOUT: Duration = Duration::from_secs(4);

/// The result of a scale request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The request is stored durably, and applies until the next one.
    Accepted,
    /// The request was rejected for the given reason, and nothing has changed.
    Refused(String),
    /// The request lists more worker names than can be stored, and nothing has changed.
    TooManyNames,
    /// The main loop could not handle the request in time. The caller should retry.
    Unavailable,
    /// The queue is full. The caller should retry later.
    Overloaded,
}

/// A scale request that is queued for the main loop.
#[derive(Debug)]
pub struct QueuedScaleRequest {
    /// The scheduler's request.
    pub request: ScaleRequest,
    /// How long the sender waits for the reply.
    pub timeout: Duration,
    /// The channel for the main loop's reply.
    pub reply: oneshot::Sender<Outcome>,
}

/// The receiver from which the main loop takes the queued requests.
pub type Inbox = mpsc::Receiver<QueuedScaleRequest>;

/// The queue of one workload's scale requests, and the current scale that is reported to its scheduler.
#[derive(Debug)]
pub struct ScaleRequests {
    requests: mpsc::Sender<QueuedScaleRequest>,
    /// `None` once the main loop has taken the receiver.
    inbox: Mutex<Option<Inbox>>,
    /// `None` until the main loop has set the first value.
    current_scale: watch::Sender<Option<Scale>>,
    /// When the scheduler last read the scale. It starts as the time of creation.
    read_at: Mutex<Instant>,
    /// When the scheduler last sent a request, if ever.
    requested_at: Mutex<Option<Instant>>,
}

impl Default for ScaleRequests {
    fn default() -> Self {
        let (requests, inbox) = mpsc::channel(QUEUE_CAPACITY);
        Self {
            requests,
            inbox: Mutex::new(Some(inbox)),
            current_scale: watch::Sender::new(None),
            read_at: Mutex::new(Instant::now()),
            requested_at: Mutex::default(),
        }
    }
}

impl ScaleRequests {
    /// Queues a request and waits up to four seconds for the main loop's reply. It does not wait for machines to start.
    pub async fn submit(&self, request: ScaleRequest) -> Outcome {
        *self.requested_at.lock() = Some(Instant::now());

        let (sender, receiver) = oneshot::channel();
        match self.requests.try_send(QueuedScaleRequest { request, timeout: REPLY_TIMEOUT, reply: sender }) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Full(_)) => return Outcome::Overloaded,
            Err(mpsc::error::TrySendError::Closed(_)) => return Outcome::Unavailable,
        }

        match tokio::time::timeout(REPLY_TIMEOUT, receiver).await {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(_)) | Err(_) => Outcome::Unavailable,
        }
    }

    /// Subscribes to the current scale, which counts as a read by the scheduler. The value is `None` until the main
    /// loop has loaded its stored state.
    pub fn subscribe(&self) -> watch::Receiver<Option<Scale>> {
        *self.read_at.lock() = Instant::now();
        self.current_scale.subscribe()
    }

    /// Detects a scheduler that still sends requests but has stopped reading the scale, and returns the time since its
    /// last read. Returns `None` for a healthy scheduler.
    pub fn unread_for(&self) -> Option<Duration> {
        let read_at = *self.read_at.lock();
        let requested_at = (*self.requested_at.lock())?;

        let is_overdue = requested_at.saturating_duration_since(read_at) > READ_INTERVAL_MAX;
        let has_open_stream = self.current_scale.receiver_count() > 0;
        (is_overdue && !has_open_stream).then(|| read_at.elapsed())
    }

    /// Sets the scale that is reported to the scheduler. Subscribers are woken only if it has changed.
    pub fn set_scale(&self, scale: Scale) {
        self.current_scale.send_if_modified(|current| current.replace(scale) != Some(scale));
    }

    /// Takes the receiver of the queued requests. Later calls return `None`.
    pub fn take_inbox(&self) -> Option<Inbox> {
        self.inbox.lock().take()
    }
}
