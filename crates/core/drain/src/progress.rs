//! The evictor's in-memory state of one drain: its requests to the API server, and its timeout.
//!
//! The evictor keeps the annotations that the node should have, and writes them whenever the observed ones differ. A
//! drain times out once its deadline has passed and it has made no progress for a whole timeout.

use crate::attempt::Attempt;
use crate::state::{DrainAnnotations, DrainPod};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use ostler_model::{Millis, Timestamp};

/// What the evictor remembers about one drain between two steps.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    /// The annotations that the node should have.
    pub(crate) desired: DrainAnnotations,
    /// The annotations in the latest write request.
    last_sent: Option<DrainAnnotations>,
    /// The request that writes the annotations.
    pub(crate) annotation_write: Attempt,
    /// The request that cancels the drain.
    pub(crate) cancellation: Attempt,
    /// The eviction requests, by pod UID.
    pub(crate) evictions: BTreeMap<Arc<str>, Attempt>,
    /// When the timeout last restarted, because the drain made progress or had to wait. `None` if it never did.
    pub(crate) timeout_reset_at: Option<Timestamp>,
}

impl Progress {
    /// Starts tracking a drain whose node has these annotations.
    pub(crate) fn new(annotations: &DrainAnnotations) -> Self {
        Self { desired: annotations.clone(), ..Self::default() }
    }

    /// Updates the state from the node's observed annotations and its current pods.
    pub(crate) fn sync(&mut self, observed: &DrainAnnotations, pods: &[DrainPod]) {
        // The list of pods to evict (the roster) and the time of the exclusion from load balancers (`excluded_at`) are
        // decided in memory first, so the node may not show them yet.
        let roster = core::mem::take(&mut self.desired.roster);
        let excluded_at = observed.excluded_at.or(self.desired.excluded_at);
        self.desired = DrainAnnotations { roster, excluded_at, ..observed.clone() };

        self.desired.roster.add_arrivals(pods);
        self.evictions.retain(|uid, _| pods.iter().any(|pod| pod.pod.uid == *uid));
    }

    /// Whether the deadline has passed, and the timeout was not reset within the last `timeout`.
    pub(crate) fn has_timed_out(&self, timeout: Millis, now: Timestamp) -> bool {
        now >= self.desired.deadline
            && self.timeout_reset_at.is_none_or(|reset_at| now.since(reset_at) >= timeout)
    }

    /// Whether an eviction of the pod with this UID may have been accepted.
    pub(crate) fn may_have_evicted(&self, uid: &str, now: Timestamp) -> bool {
        self.evictions.get(uid).is_some_and(|attempt| attempt.may_be_accepted(now))
    }

    /// Returns the annotations to write, and marks that write as in flight. Returns `None` if the node is up to date,
    /// or if the write has to wait.
    pub(crate) fn start_annotation_write(
        &mut self,
        observed: &DrainAnnotations,
        now: Timestamp,
    ) -> Option<DrainAnnotations> {
        if *observed == self.desired || self.annotation_write.is_in_flight {
            return None;
        }

        // The delay after a successful write only prevents sending the same annotations again.
        let changed_since_success =
            self.annotation_write.was_accepted() && self.last_sent.as_ref() != Some(&self.desired);
        if self.annotation_write.is_backing_off(now) && !changed_since_success {
            return None;
        }

        self.annotation_write.is_in_flight = true;
        self.last_sent = Some(self.desired.clone());
        self.last_sent.clone()
    }
}
