//! The retry state of one request to the API server: the eviction of a pod, or a write to a node.
//!
//! At most one request is in flight at a time. Each response starts a delay, after which the request is sent again if
//! it is still needed. After a failure, the delay is an exponential backoff. After a success, it gives the watch cache
//! time to show the result.

use alloc::string::String;
use ostler_model::{Backoff, Millis, Timestamp};

/// The maximum age of the cached pods and nodes on which an eviction may be based. An eviction cannot be undone, so it
/// needs fresher data than the planning of launches and removals does.
pub const CACHE_AGE_MAX: Millis = Millis::secs(3);
/// Evictions are retried quickly, because a PodDisruptionBudget may allow one at any moment and the drain has a
/// deadline.
pub(crate) const EVICTION_BACKOFF: Backoff = Backoff { initial: Millis::secs(1), max: Millis::secs(10) };
/// Writes to a node are retried slowly, because a missing permission or an admission rule stays until somebody fixes
/// it.
pub(crate) const WRITE_BACKOFF: Backoff = Backoff { initial: Millis::secs(5), max: Millis::secs(120) };
/// An accepted request is sent again if its result is still not visible after this time.
const RESEND_ACCEPTED_AFTER: Millis = Millis::secs(10);

/// The API server's response to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiResponse {
    Accepted,
    /// The pod no longer exists, although it is still in the cache.
    Gone,
    /// The request was rejected, for example by a PodDisruptionBudget.
    Refused {
        message: String,
        /// The delay that the API server has requested, if any.
        retry_after: Option<Millis>,
    },
    /// It is unknown whether the request took effect, for example after a timeout.
    Lost {
        message: String,
    },
}

/// Tracks one request across its retries.
#[derive(Debug, Clone, Default)]
pub(crate) struct Attempt {
    /// Whether the request has been sent and its response is outstanding.
    pub(crate) is_in_flight: bool,
    last_response: Option<ApiResponse>,
    responded_at: Timestamp,
    /// How long after `responded_at` the request may be sent again.
    retry_delay: Millis,
    consecutive_failures: u32,
}

impl Attempt {
    /// Whether the delay after the last response is still running. Setting the clock back ends the delay.
    pub(crate) fn is_backing_off(&self, now: Timestamp) -> bool {
        (self.responded_at..self.responded_at + self.retry_delay).contains(&now)
    }

    /// Whether the request may be sent now.
    pub(crate) fn can_send(&self, now: Timestamp) -> bool {
        !self.is_in_flight && !self.is_backing_off(now)
    }

    pub(crate) fn was_accepted(&self) -> bool {
        self.last_response == Some(ApiResponse::Accepted)
    }

    /// Whether the request may have taken effect, even if the cache does not show that yet.
    pub(crate) fn may_be_accepted(&self, now: Timestamp) -> bool {
        let is_outcome_unknown =
            matches!(self.last_response, Some(ApiResponse::Lost { .. })) && self.is_backing_off(now);
        self.is_in_flight || self.was_accepted() || is_outcome_unknown
    }

    /// The error message of the last response, if the request was refused or lost.
    pub(crate) fn last_error(&self) -> Option<&str> {
        match self.last_response.as_ref()? {
            ApiResponse::Refused { message, .. } | ApiResponse::Lost { message } => Some(message),
            ApiResponse::Accepted | ApiResponse::Gone => None,
        }
    }

    /// Records a response, and starts the delay until the request may be sent again.
    pub(crate) fn record_response(&mut self, response: ApiResponse, backoff: Backoff, now: Timestamp) {
        let consecutive_failures =
            if response == ApiResponse::Accepted { 0 } else { self.consecutive_failures.saturating_add(1) };
        let retry_delay = match &response {
            ApiResponse::Accepted => RESEND_ACCEPTED_AFTER,
            ApiResponse::Refused { retry_after: Some(requested), .. } => backoff.max.min(*requested),
            ApiResponse::Refused { .. } | ApiResponse::Gone => backoff.delay_after(consecutive_failures),
            // Wait at least until the cache would show the result, in case the request did take effect.
            ApiResponse::Lost { .. } => backoff.delay_after(consecutive_failures).max(CACHE_AGE_MAX),
        };
        *self = Self {
            is_in_flight: false,
            last_response: Some(response),
            responded_at: now,
            retry_delay,
            consecutive_failures,
        };
    }
}
