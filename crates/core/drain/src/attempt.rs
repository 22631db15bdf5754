//! A request that is repeated until it has its effect: the eviction of a pod, or a write to a node.

use alloc::string::String;
use ostler_model::{Backoff, Millis, Timestamp};

/// An eviction cannot be undone, so it needs newer pods and nodes than a plan does.
pub const CACHE_AGE_MAX: Millis = Millis::secs(3);
/// A budget may allow an eviction at any moment, and the drain has a deadline.
pub(crate) const EVICTION_BACKOFF: Backoff = Backoff { first: Millis::secs(1), most: Millis::secs(10) };
/// A missing permission or an admission rule stays until somebody changes it.
pub(crate) const WRITE_BACKOFF: Backoff = Backoff { first: Millis::secs(5), most: Millis::secs(120) };
/// An accepted request is repeated if the cluster still does not show its effect after this time.
const SHOWS_WITHIN: Millis = Millis::secs(10);

/// What the API server has made of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    Accepted,
    /// The pod no longer exists, which the cache will soon show.
    Gone,
    Refused {
        why: String,
        retry_after: Option<Millis>,
    },
    /// The request may or may not have had its effect.
    Lost {
        why: String,
    },
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Attempt {
    pub(crate) is_under_way: bool,
    last: Option<Answer>,
    answered_at: Timestamp,
    pause: Millis,
    failures: u32,
}

impl Attempt {
    /// A clock that is set back ends the pause.
    pub(crate) fn is_resting(&self, now: Timestamp) -> bool {
        (self.answered_at..self.answered_at + self.pause).contains(&now)
    }

    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        !self.is_under_way && !self.is_resting(now)
    }

    pub(crate) fn was_accepted(&self) -> bool {
        self.last == Some(Answer::Accepted)
    }

    pub(crate) fn may_be_accepted(&self, now: Timestamp) -> bool {
        let is_in_doubt = matches!(self.last, Some(Answer::Lost { .. })) && self.is_resting(now);
        self.is_under_way || self.was_accepted() || is_in_doubt
    }

    pub(crate) fn failure(&self) -> Option<&str> {
        match self.last.as_ref()? {
            Answer::Refused { why, .. } | Answer::Lost { why } => Some(why),
            Answer::Accepted | Answer::Gone => None,
        }
    }

    pub(crate) fn note(&mut self, answer: Answer, backoff: Backoff, now: Timestamp) {
        let failures = if answer == Answer::Accepted { 0 } else { self.failures.saturating_add(1) };
        let pause = match &answer {
            Answer::Accepted => SHOWS_WITHIN,
            Answer::Refused { retry_after: Some(asked), .. } => backoff.most.min(*asked),
            Answer::Refused { .. } | Answer::Gone => backoff.after(failures),
            Answer::Lost { .. } => backoff.after(failures).max(CACHE_AGE_MAX),
        };
        *self = Self { is_under_way: false, last: Some(answer), answered_at: now, pause, failures };
    }
}
