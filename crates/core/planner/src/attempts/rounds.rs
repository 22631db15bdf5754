//! Which offerings of a suspect may be launched, and which of them first.
//!
//! Only the policies know what suits the work. So a suspect steers them by closing offerings, and by making others a
//! last resort. When a wait ends, all of them open together, and the work gets the one that suits it best. If that
//! fails, a few others are tried, and then the whole suspect is closed until the next round.

use super::evidence::{Attempt, Evidence};
use super::fault::SHORTAGE_PROBE;
use super::{FailedLaunch, LaunchFault, Suspect};
use crate::attempts::attributes::{Attribute, Attributes};
use ostler_model::{Millis, Offering, Policy, Timestamp};

/// The usual number of attempts in a round.
const TRIES: u32 = 3;
/// Markets sell out one by one, so a search for capacity goes on for longer.
const TRIES_FOR_CAPACITY: u32 = 10;
/// In a lasting shortage, such a search is made in one of so many rounds.
const SEARCH_EVERY: u32 = 4;
const QUICK_ANSWER: Millis = Millis::secs(30);
/// After the first round, a failure that costs a machine gets the best offering and one other.
const TRIES_WITH_MACHINES: u32 = 2;
/// An offering that costs more than so many times the cheapest of a round is far more expensive.
const PRICE_FACTOR: u64 = 2;

impl Suspect {
    /// Moves the counters and the wait on for a failure that is not in `failed` yet.
    pub(super) fn count(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        self.failures = self.failures.saturating_add(1);
        if self.failed.is_empty() {
            (self.at, self.tries) = (launch.failed_at, 1);
            return;
        }

        // Launches that were under way together are one answer, however many there were.
        let is_next = launch.requested_at >= self.last_failure_at();
        let is_repeated = self.has_failed_in_this_round(launch.offering);
        let begins_a_round = self.begins_a_round(launch, policy);

        if begins_a_round {
            (self.round, self.tries) = (self.next_round(launch), 1);
        } else if self.ends_the_search(launch) {
            self.tries = self.tries.max(self.most_tries());
        } else if is_next && (!is_repeated || self.fault == LaunchFault::Refused && !self.is_shortage()) {
            // Only in a shortage is the cheapest offering asked again for free.
            self.tries = self.tries.saturating_add(1);
        }

        let doubles = match self.fault {
            LaunchFault::Refused => begins_a_round,
            // Only trials wait for each other.
            LaunchFault::Unusable => false,
            _ => is_next,
        };
        let was_quiet = launch.requested_at > self.retry_at(policy) + policy.launch_backoff_max;
        if self.fault == LaunchFault::Refused && self.is_wide() && was_quiet {
            self.in_a_row = 1;
        } else if doubles {
            self.in_a_row = self.in_a_row.saturating_add(1);
        }

        if begins_a_round || !is_repeated || self.fault != LaunchFault::Refused {
            self.at = self.at.max(launch.failed_at);
        }
    }

    /// A long search pays only while the answers are quick and the prices similar.
    fn ends_the_search(&self, launch: &FailedLaunch<'_>) -> bool {
        let was_slow = launch.failed_at.since(launch.requested_at) > QUICK_ANSWER;
        self.is_shortage()
            && (was_slow && self.tries >= TRIES - 1
                || self.is_far_more_expensive(launch.offering) && self.tries >= TRIES)
    }

    fn begins_a_round(&self, launch: &FailedLaunch<'_>, policy: &Policy) -> bool {
        let retry_at = self.retry_at(policy);
        // A fallback belongs to the round in which it was requested, however long its answer takes.
        let is_fallback = self.is_wide() || !self.has_failed(launch.offering);
        retry_at > self.at && retry_at <= if is_fallback { launch.requested_at } else { launch.failed_at }
    }

    /// The rounds of a shortage that a long wait has left out count too, so rare rounds always explore.
    fn next_round(&self, launch: &FailedLaunch<'_>) -> u32 {
        let next = self.round.saturating_add(1);
        let was_long = launch.requested_at.since(self.at).0 >= SHORTAGE_PROBE.0 * u64::from(SEARCH_EVERY);
        if self.is_shortage() && was_long {
            next.checked_next_multiple_of(SEARCH_EVERY).unwrap_or(next)
        } else {
            next
        }
    }

    /// Whether this round looks for an offering that has not been tried. The others only repeat the cheapest ones.
    fn explores(&self) -> bool {
        let every = if self.is_shortage() { SEARCH_EVERY } else { 2 };
        self.round <= 2 || self.round.is_multiple_of(every)
    }

    fn most_tries(&self) -> u32 {
        if self.is_shortage() && self.explores() {
            TRIES_FOR_CAPACITY
        } else if self.fault.is_during_startup() && self.round > 1 {
            TRIES_WITH_MACHINES
        } else {
            TRIES
        }
    }

    fn this_round(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.failed.iter().filter(|attempt| attempt.round == self.round)
    }

    fn has_failed_in_this_round(&self, offering: &Offering) -> bool {
        self.failure_of(offering).is_some_and(|attempt| attempt.round == self.round || !self.is_wide())
    }

    /// Capacity comes back in one zone or market at a time, so a shortage must show its extent in each round.
    fn present_evidence(&self) -> Evidence<'_> {
        if self.is_shortage() { self.evidence(self.this_round()) } else { self.evidence(&self.failed) }
    }

    pub(super) fn cheapest(&self) -> Option<&Attempt> {
        self.this_round().rev().min_by_key(|attempt| attempt.price)
    }

    pub(super) fn is_far_more_expensive(&self, offering: &Offering) -> bool {
        self.cheapest()
            .is_some_and(|cheapest| offering.price.0 > cheapest.price.0.saturating_mul(PRICE_FACTOR))
    }

    /// Whether a refusal has just sent work on, which has no machine yet.
    fn is_searching(&self, policy: &Policy, now: Timestamp) -> bool {
        let last = self.last_failure_at();
        self.fault == LaunchFault::Refused && now < last + policy.launch_backoff && !self.has_alternative()
    }

    /// The cheapest offering is open again as a last resort after a more expensive one was refused. Far more expensive
    /// ones are a last resort too, so the cheapest is asked just before any of them, if it suits the work.
    fn asks_again(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        let is_due =
            |cheapest: &Attempt| cheapest.offering == offering.id && cheapest.at < self.last_failure_at();
        self.is_searching(policy, now)
            && (self.is_shortage() || self.tries < self.most_tries())
            && self.cheapest().is_some_and(is_due)
    }

    /// Whether the offering is not launched before the next round.
    pub(crate) fn closes(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        // What was learned from unusable nodes keeps just the work away that they do not suit.
        if self.fault == LaunchFault::Unusable || now >= self.retry_at(policy) {
            return false;
        }
        if !self.reaches(offering) {
            return self.has_failed(offering);
        }
        if self.has_failed_in_this_round(offering) {
            return !self.asks_again(offering, policy, now);
        }

        let own = Attributes::of(offering);
        if self.tries >= self.most_tries() && self.present_evidence().covers(&own) {
            return true;
        }
        if !self.explores() {
            return false;
        }
        if self.is_shortage() {
            return self.tries >= TRIES && self.has_failed(offering) && self.present_evidence().covers(&own);
        }
        self.has_failed(offering) || self.round > 1 && self.evidence(&self.failed).resembles(&own)
    }

    /// Whether the offering is launched only if no other will do.
    pub(crate) fn defers(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        if self.fault == LaunchFault::Refused && now < self.retry_at(policy) {
            return self.reaches(offering) && self.is_poor_fallback(offering, policy, now);
        }
        if now >= self.avoided_until(policy) {
            return false;
        }
        self.implicates(offering)
            || self.reaches(offering) && (self.adds_accelerators(offering) || self.shows_little(offering))
    }

    fn is_poor_fallback(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        self.is_searching(policy, now)
            && (self.has_failed_in_this_round(offering)
                || self.is_far_more_expensive(offering)
                || self.present_evidence().resembles(&Attributes::of(offering)))
    }

    /// Few machines may be wasted. So until one works, the third is of another family, and the fourth of another
    /// capacity type.
    fn shows_little(&self, offering: &Offering) -> bool {
        let to_vary = match self.failed.len() {
            2 => Attribute::Family,
            3 => Attribute::CapacityType,
            _ => return false,
        };
        self.fault.is_during_startup()
            && self.working.is_empty()
            && self.evidence(&self.failed).has_failed(to_vary, &Attributes::of(offering))
    }

    /// Work that avoids a suspect must not end up on accelerators for that.
    fn adds_accelerators(&self, offering: &Offering) -> bool {
        let own = Attributes::of(offering);
        own.has_accelerators && !self.evidence(&self.failed).has_failed(Attribute::Accelerators, &own)
    }
}
