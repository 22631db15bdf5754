//! The retry strategy for a group of failed launches (a [`Suspect`]): which offerings may be launched, and which first.
//! An offering is one kind of machine of a pool.
//!
//! Only the scaling policies know which offering suits the pending work. So a suspect does not pick one, but blocks
//! some offerings, and makes others a *last resort*, to be launched only if no other suits the work. Retries come in
//! *rounds*. When a backoff ends, all offerings are unblocked together, and the work gets the one that suits it best.
//! If that fails, a few others (*fallbacks*) are tried, and then all offerings of the suspect are blocked until the
//! next round.
//!
//! A *shortage* is a suspect whose provider is out of capacity. A suspect is *widened* once several offerings have
//! failed, so that it also applies to similar ones. An *exploring* round spends its attempts on offerings that have not
//! failed yet. In a shortage, such a round is a *search for capacity*, and tries up to ten offerings instead of three.
//!
//! A *refusal* is an error with which the provider's API rejected a launch. Other failures occur after a machine was
//! created. A suspect's `backoff_level` sets the length of its backoff, which doubles with each level.

use super::evidence::{Attempt, FailureEvidence};
use super::fault::SHORTAGE_RETRY_INTERVAL;
use super::{FailedLaunch, LaunchFault, Suspect};
use crate::attempts::attributes::{Attribute, Attributes};
use ostler_model::{Millis, Offering, Policy, Timestamp};

/// The usual number of attempts in a round.
const USUAL_ATTEMPTS: u32 = 3;
/// The number of attempts in a search for capacity. Spot markets sell out one by one, so it pays to try more of them.
const CAPACITY_SEARCH_ATTEMPTS: u32 = 10;
/// In a lasting shortage, every fourth round is a search for capacity.
const ROUNDS_PER_SEARCH: u32 = 4;
/// A refusal that takes longer than this cuts a search for capacity short.
const SLOW_RESPONSE: Millis = Millis::secs(30);
/// The number of attempts in later rounds if each failure costs a machine: the best offering, and one other.
const COSTLY_ATTEMPTS: u32 = 2;
/// An offering is far more expensive if it costs more than this multiple of the cheapest one that failed in the round.
const PRICE_FACTOR: u64 = 2;

impl Suspect {
    /// Updates the counters and the backoff for a failure that has not been added to `failed` yet.
    pub(super) fn advance_backoff(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        self.total_failures = self.total_failures.saturating_add(1);
        if self.failed.is_empty() {
            self.backoff_started_at = launch.failed_at;
            self.attempts_in_round = 1;
            return;
        }

        // Launches that were in flight together count as one attempt, however many there were.
        let is_new_attempt = launch.requested_at >= self.last_failure_at();
        let is_repeated = self.has_failed_in_this_round(launch.offering);
        let begins_round = self.begins_new_round(launch, policy);
        let is_refusal = self.fault == LaunchFault::Refused;

        // Count the attempt. An offering's second failure in a round counts only if it is a refusal for another
        // reason than a lack of capacity, such as an exceeded quota.
        let counts_repetitions = is_refusal && !self.is_shortage();
        if begins_round {
            self.round = self.next_round(launch);
            self.attempts_in_round = 1;
        } else if self.ends_capacity_search(launch) {
            // Mark all attempts of the round as used.
            self.attempts_in_round = self.attempts_in_round.max(self.max_attempts_in_round());
        } else if is_new_attempt && (!is_repeated || counts_repetitions) {
            self.attempts_in_round = self.attempts_in_round.saturating_add(1);
        }

        // Double the backoff: once per round for refusals, and once per attempt for machines that fail later.
        let should_double = match self.fault {
            LaunchFault::Refused => begins_round,
            // The backoff for unusable nodes grows only with trials (single test launches), which `record_trial`
            // counts.
            LaunchFault::Unusable => false,
            _ => is_new_attempt,
        };
        // A widened group of refusals returns to the shortest backoff if its last backoff ended more than
        // `launch_backoff_max` before this launch. The old failures then say little about the present.
        let follows_long_pause = launch.requested_at > self.retry_at(policy) + policy.launch_backoff_max;
        if is_refusal && self.is_widened() && follows_long_pause {
            self.backoff_level = 1;
        } else if should_double {
            self.backoff_level = self.backoff_level.saturating_add(1);
        }

        // Restart the backoff, unless an offering has only been refused once more in the same round.
        let is_repeated_refusal = is_refusal && is_repeated;
        if begins_round || !is_repeated_refusal {
            self.backoff_started_at = self.backoff_started_at.max(launch.failed_at);
        }
    }

    /// Whether the failure ends a search for capacity early. A long search pays only while the provider responds
    /// quickly and the prices are similar. So the search ends with a slow refusal from the third attempt on, and with
    /// the refusal of a far more expensive offering from the fourth on.
    fn ends_capacity_search(&self, launch: &FailedLaunch<'_>) -> bool {
        if !self.is_shortage() {
            return false;
        }
        // The count does not include `launch` yet.
        let earlier_attempts = self.attempts_in_round;
        let was_slow = launch.failed_at.since(launch.requested_at) > SLOW_RESPONSE;
        (was_slow && earlier_attempts >= USUAL_ATTEMPTS - 1)
            || (self.is_far_more_expensive(launch.offering) && earlier_attempts >= USUAL_ATTEMPTS)
    }

    /// Whether the failed launch came after the end of the last backoff.
    fn begins_new_round(&self, launch: &FailedLaunch<'_>, policy: &Policy) -> bool {
        // A fallback belongs to the round in which it was requested, however long the response takes. For a repeated
        // failure of a suspect's only offering, the time of the failure counts.
        let is_fallback = self.is_widened() || !self.has_failed(launch.offering);
        let attempted_at = if is_fallback { launch.requested_at } else { launch.failed_at };

        let retry_at = self.retry_at(policy);
        let had_backoff = retry_at > self.backoff_started_at;
        had_backoff && retry_at <= attempted_at
    }

    /// The number of the round that the launch begins. After a wait of 12 minutes or more in a shortage, the count
    /// skips ahead to the next search for capacity (from round 5 to 8, say), so that rounds far apart always search.
    fn next_round(&self, launch: &FailedLaunch<'_>) -> u32 {
        let next = self.round.saturating_add(1);
        let was_long_wait = launch.requested_at.since(self.backoff_started_at).0
            >= SHORTAGE_RETRY_INTERVAL.0 * u64::from(ROUNDS_PER_SEARCH);
        if self.is_shortage() && was_long_wait {
            next.checked_next_multiple_of(ROUNDS_PER_SEARCH).unwrap_or(next)
        } else {
            next
        }
    }

    /// Whether the current round looks for offerings that have not been tried. That is so in rounds 1, 2, 4, 6 and so
    /// on, or in a shortage in rounds 1, 2, 4, 8, 12 and so on. Other rounds only retry the cheapest offerings.
    fn is_exploring_round(&self) -> bool {
        let interval = if self.is_shortage() { ROUNDS_PER_SEARCH } else { 2 };
        self.round <= 2 || self.round.is_multiple_of(interval)
    }

    /// How many attempts the current round allows.
    fn max_attempts_in_round(&self) -> u32 {
        if self.is_shortage() && self.is_exploring_round() {
            CAPACITY_SEARCH_ATTEMPTS
        } else if self.fault.is_during_startup() && self.round > 1 {
            COSTLY_ATTEMPTS
        } else {
            USUAL_ATTEMPTS
        }
    }

    fn failures_of_this_round(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.failed.iter().filter(|attempt| attempt.round == self.round)
    }

    /// Whether the offering has failed in the current round. Until the suspect is widened, any earlier failure counts.
    fn has_failed_in_this_round(&self, offering: &Offering) -> bool {
        self.failure_of(offering).is_some_and(|attempt| attempt.round == self.round || !self.is_widened())
    }

    /// The failures that still count as evidence. Capacity returns in one zone or market at a time, so for a shortage
    /// these are only the failures of the current round.
    fn current_evidence(&self) -> FailureEvidence<'_> {
        if self.is_shortage() {
            self.evidence(self.failures_of_this_round())
        } else {
            self.evidence(&self.failed)
        }
    }

    /// The cheapest offering that has failed in the current round. Of equal ones, the newest failure.
    pub(super) fn cheapest_failure(&self) -> Option<&Attempt> {
        self.failures_of_this_round().rev().min_by_key(|attempt| attempt.price)
    }

    /// Whether the offering costs more than [`PRICE_FACTOR`] times as much as the cheapest failure of this round.
    pub(super) fn is_far_more_expensive(&self, offering: &Offering) -> bool {
        self.cheapest_failure()
            .is_some_and(|cheapest| offering.price.0 > cheapest.price.0.saturating_mul(PRICE_FACTOR))
    }

    /// Whether a launch has just been refused, and no other offering has produced a machine for its work yet.
    fn is_seeking_fallback(&self, policy: &Policy, now: Timestamp) -> bool {
        self.fault == LaunchFault::Refused
            && now < self.last_failure_at() + policy.launch_backoff
            && !self.has_alternative()
    }

    /// Whether the offering is the cheapest failure of the round, and may be retried because a fallback has just been
    /// refused too. Outside a shortage, the round must also have attempts left.
    ///
    /// The offering is then a last resort, as far more expensive offerings are. Being cheaper, it is retried just
    /// before any of those would be launched.
    fn may_retry_cheapest(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        if !self.is_seeking_fallback(policy, now) {
            return false;
        }
        if !self.is_shortage() && self.attempts_in_round >= self.max_attempts_in_round() {
            return false;
        }
        self.cheapest_failure()
            .is_some_and(|cheapest| cheapest.offering == offering.id && cheapest.at < self.last_failure_at())
    }

    /// Whether the offering must not be launched before the next round.
    pub(crate) fn blocks(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        // Unusable nodes block no offering. What was learned from them keeps away only the work that they do not suit.
        if self.fault == LaunchFault::Unusable || now >= self.retry_at(policy) {
            return false;
        }
        // If the suspect is not widened, or belongs to another pool, it blocks only the offerings that have failed.
        if !self.extends_to_pool_of(offering) {
            return self.has_failed(offering);
        }
        if self.has_failed_in_this_round(offering) {
            return !self.may_retry_cheapest(offering, policy, now);
        }

        // Once the round's attempts are used up, every offering that the evidence covers is blocked.
        let attributes = Attributes::from_offering(offering);
        if self.attempts_in_round >= self.max_attempts_in_round()
            && self.current_evidence().covers(&attributes)
        {
            return true;
        }

        // An exploring round also blocks the failures of earlier rounds, so that its attempts go to new offerings.
        if !self.is_exploring_round() {
            return false;
        }
        if self.is_shortage() {
            // Capacity may have returned, so the first three attempts may still go to offerings that failed earlier.
            return self.attempts_in_round >= USUAL_ATTEMPTS
                && self.has_failed(offering)
                && self.current_evidence().covers(&attributes);
        }
        if self.has_failed(offering) {
            return true;
        }
        // From the second round on, also skip an offering whose type, zone and capacity type have each failed before.
        self.round > 1 && self.evidence(&self.failed).resembles(&attributes)
    }

    /// Whether the offering is a last resort, which is launched only if no other suits the work.
    pub(crate) fn makes_last_resort(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        // During the backoff after a refusal, only the choice of the fallback matters.
        if self.fault == LaunchFault::Refused && now < self.retry_at(policy) {
            return self.extends_to_pool_of(offering) && self.is_poor_fallback(offering, policy, now);
        }

        // Otherwise, the suspected offerings are avoided for a time that depends on the fault. A widened suspect also
        // avoids the offerings of its pool that would be a poor substitute for them.
        if now >= self.avoided_until(policy) {
            return false;
        }
        if self.applies_to(offering) {
            return true;
        }
        self.extends_to_pool_of(offering)
            && (self.adds_accelerators(offering) || self.is_uninformative_retry(offering))
    }

    /// Whether a fallback is being sought, and the offering is likely to be refused too, or is far more expensive than
    /// the refused ones.
    fn is_poor_fallback(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        self.is_seeking_fallback(policy, now)
            && (self.has_failed_in_this_round(offering)
                || self.is_far_more_expensive(offering)
                || self.current_evidence().resembles(&Attributes::from_offering(offering)))
    }

    /// Whether launching the offering would reveal little about why machines fail during startup. Each attempt costs a
    /// machine, so until one works, the third should be of another family, and the fourth of another capacity type.
    fn is_uninformative_retry(&self, offering: &Offering) -> bool {
        let to_vary = match self.failed.len() {
            2 => Attribute::Family,
            3 => Attribute::CapacityType,
            _ => return false,
        };
        self.fault.is_during_startup()
            && self.working.is_empty()
            && self.evidence(&self.failed).any_failure_shares(to_vary, &Attributes::from_offering(offering))
    }

    /// Whether the offering has accelerators although none of the failed ones has. Work should not end up on expensive
    /// accelerators just to avoid a suspect.
    fn adds_accelerators(&self, offering: &Offering) -> bool {
        let attributes = Attributes::from_offering(offering);
        attributes.has_accelerators
            && !self.evidence(&self.failed).any_failure_shares(Attribute::Accelerators, &attributes)
    }
}
