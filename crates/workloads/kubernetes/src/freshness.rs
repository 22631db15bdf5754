//! When each kind of object was last known to be current.
//!
//! A kind is current while its watch is open and has caught up. It ages from the moment that the watch ends,
//! whether the requests that follow are refused, slow or never answered.

use ostler_model::FailureClass;
use ostler_workload::WorkloadError;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The kinds that are not current.
#[derive(Debug, Default)]
pub(crate) struct Freshness(BTreeMap<&'static str, Lag>);

#[derive(Debug)]
struct Lag {
    since: Instant,
    last_error: Option<WorkloadError>,
}

impl Freshness {
    pub(crate) fn set_current(&mut self, kind: &'static str) {
        self.0.remove(kind);
    }

    /// A list shows the objects as they were when it began.
    pub(crate) fn set_listed(&mut self, kind: &'static str, began: Instant) {
        self.0.insert(kind, Lag { since: began, last_error: None });
    }

    /// Lets the kind age from now on, unless it does already.
    pub(crate) fn set_behind(&mut self, kind: &'static str, error: Option<WorkloadError>) {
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

    pub(crate) fn any_error(&self) -> Option<&WorkloadError> {
        self.0.values().find_map(|lag| lag.last_error.as_ref())
    }

    /// Fails if any kind is at least as old as `limit`, and names the oldest.
    pub(crate) fn check(&self, limit: Duration) -> Result<(), WorkloadError> {
        let oldest = self.0.iter().min_by_key(|(_, lag)| lag.since);
        let Some((kind, lag)) = oldest.filter(|(_, lag)| lag.since.elapsed() >= limit) else { return Ok(()) };

        let mut error = lag.last_error.clone().unwrap_or_else(|| {
            let cause = "the API server has not sent them yet";
            WorkloadError::new(FailureClass::Transient, "kubernetes.away", cause)
        });
        // The text does not change with the age, so it is not reported anew every second.
        error.message =
            format!("no current {kind} objects for over {} s: {}", limit.as_secs(), error.message);
        Err(error)
    }
}
