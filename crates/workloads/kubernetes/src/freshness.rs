//! Tracks how stale each kind of object in the cache is.
//!
//! A kind is current while its watch is open and has caught up. Its age counts from the moment when the watch ended,
//! whether the following requests are rejected, slow or never answered.

use ostler_model::FailureClass;
use ostler_workload::WorkloadError;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The staleness of each kind, by name. A current kind has no entry.
#[derive(Debug, Default)]
pub(crate) struct Freshness(BTreeMap<&'static str, Lag>);

/// How long a kind has been stale, and why.
#[derive(Debug)]
struct Lag {
    /// When the kind was last known to be current.
    since: Instant,
    last_error: Option<WorkloadError>,
}

impl Freshness {
    pub(crate) fn set_current(&mut self, kind: &'static str) {
        self.0.remove(kind);
    }

    /// Records a complete list. Its age counts from its start, because a list shows the objects as they were then.
    pub(crate) fn set_listed(&mut self, kind: &'static str, started_at: Instant) {
        self.0.insert(kind, Lag { since: started_at, last_error: None });
    }

    /// Marks the kind as stale from now on, unless it already is. A new error replaces the previous one.
    pub(crate) fn set_stale(&mut self, kind: &'static str, error: Option<WorkloadError>) {
        let lag = self.0.entry(kind).or_insert(Lag { since: Instant::now(), last_error: None });
        if error.is_some() {
            lag.last_error = error;
        }
    }

    pub(crate) fn age(&self, kind: &str) -> Duration {
        self.0.get(kind).map_or(Duration::ZERO, |lag| lag.since.elapsed())
    }

    /// Returns the kind's last error, if that was about permissions or credentials.
    pub(crate) fn denial(&self, kind: &str) -> Option<&WorkloadError> {
        self.0.get(kind)?.last_error.as_ref().filter(|error| error.class == FailureClass::Denied)
    }

    /// The last error of any stale kind.
    pub(crate) fn any_error(&self) -> Option<&WorkloadError> {
        self.0.values().find_map(|lag| lag.last_error.as_ref())
    }

    /// Fails if any kind is at least as old as `limit`, and names the oldest.
    pub(crate) fn check(&self, limit: Duration) -> Result<(), WorkloadError> {
        let Some((kind, lag)) = self.0.iter().min_by_key(|(_, lag)| lag.since) else { return Ok(()) };
        if lag.since.elapsed() < limit {
            return Ok(());
        }

        let mut error = lag.last_error.clone().unwrap_or_else(|| {
            let cause = "the API server has not sent them yet";
            WorkloadError::new(FailureClass::Transient, "kubernetes.away", cause)
        });
        // Name the limit instead of the age, so that the message stays the same and is not reported every second.
        error.message =
            format!("no current {kind} objects for over {} s: {}", limit.as_secs(), error.message);
        Err(error)
    }
}
