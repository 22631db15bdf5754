//! A pool backs off as a whole when several of its offerings fail in the same way, and nothing says why.
//!
//! The failure is put down to all that the failed offerings have in common. If `c6g.large`, `c7g.large` and
//! `m6g.large` are denied, the pool's Arm types back off, and the work gets `c6a.large` at once. If that is denied too,
//! all types back off. So a missing permission costs a handful of attempts, however many offerings there are.
//!
//! After each wait comes a round of probes. The first is whatever suits the work best, so a fault that has passed
//! leaves no expensive machine behind. The others differ from all that have failed, in one attribute at a time.

use super::failures::{failed_during_startup, has_stayed_up};
use crate::attributes::{Attribute, Attributes};
use crate::draft::{Draft, Serial};
use alloc::vec::Vec;
use ostler_model::{Failure, FailureClass, Millis, Offering, OfferingId, Policy, PoolName, Timestamp};

/// So many offerings fail before the others back off with them.
pub(crate) const FAILURES_PER_ROUND: u32 = 3;
/// This bounds what the store holds. The oldest attempts are forgotten first.
const ATTEMPTS_MAX: usize = 128;
/// Finding the few types that a policy allows takes many rounds, so the result outlasts a quiet night.
const REMEMBERED_FOR: Millis = Millis::secs(24 * 3600);
/// What probes vary, in turn.
const PROBED: [Attribute; 5] =
    [Attribute::Family, Attribute::Zone, Attribute::Category, Attribute::Platform, Attribute::Size];

/// The failures of one kind in one pool, until an offering that has failed gives a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolBackoff {
    pub(crate) pool: PoolName,
    pub(crate) last_failure: Failure,
    /// The provider launches the machines, but they end before they are of use.
    pub(crate) is_during_startup: bool,
    /// When the last failure was.
    pub(crate) at: Timestamp,
    pub(crate) rounds: u32,
    pub(crate) failures_in_round: u32,
    pub(crate) failed: Vec<Attempt>,
    /// The offerings that have given a machine since the first failure.
    pub(crate) working: Vec<Attempt>,
    /// The next probe differs from all failed offerings in the first of these.
    pub(crate) to_vary: Vec<Attribute>,
}

/// The last attempt to launch one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) offering: OfferingId,
    pub(crate) attributes: Attributes,
    /// The newest record at that time. Only a later launch tells anything new.
    pub(crate) serial: Serial,
}

/// A sold-out market concerns one offering, and a refusal with a scope says itself what it concerns.
pub(crate) fn is_unexplained(failure: &Failure) -> bool {
    failure.class != FailureClass::OutOfCapacity && failure.scope.is_none()
}

impl PoolBackoff {
    /// When the next round may begin.
    pub(crate) fn until(&self, policy: &Policy) -> Timestamp {
        self.at + policy.launch_retries().after(self.rounds.max(1))
    }

    /// Whether the offering is not launched before the next round.
    pub(crate) fn closes(&self, offering: &Offering) -> bool {
        // An offering that fails alone has its own back-off.
        let has_failed_with_others = self.failed.len() > 1 && self.failure_of(&offering.id).is_some();
        has_failed_with_others || self.failures_in_round >= FAILURES_PER_ROUND && self.suspects(offering)
    }

    /// A launch that fails transiently has taken several calls, so other kinds of machines wait for the next round too.
    fn suspects(&self, offering: &Offering) -> bool {
        match self.last_failure.class {
            FailureClass::Transient => !self.works(&offering.id, &Attributes::of(offering)),
            _ => self.covers(offering),
        }
    }

    /// Whether another offering would make a better probe in this round.
    pub(crate) fn defers(&self, offering: &Offering) -> bool {
        // Two failures have much in common by chance, so that does not narrow the suspicion yet.
        let is_early = self.rounds == 1 && self.failed.len() == 2;
        self.failed.len() > 1
            && (is_early || self.covers(offering))
            && self.to_vary.first().is_some_and(|&attribute| self.has_tried(attribute, offering))
    }

    /// Whether launches of the offering are probes, of which one is made at a time.
    pub(crate) fn doubts(&self, offering: &Offering, policy: &Policy, now: Timestamp) -> bool {
        offering.pool.name == self.pool
            && self.failed.len() > 1
            && self.is_recent(policy, now)
            && (self.working.is_empty() || self.covers(offering))
    }

    fn is_recent(&self, policy: &Policy, now: Timestamp) -> bool {
        now < self.until(policy) + policy.launch_backoff_max
    }

    /// Whether the offering has all that the failed ones have in common, and is not known to work.
    fn covers(&self, offering: &Offering) -> bool {
        let Some(Attempt { attributes: first, .. }) = self.failed.first() else { return false };
        let own = Attributes::of(offering);

        // There are too many sizes to rule out one after the other.
        let sets_it_apart = |attribute: Attribute| {
            attribute != Attribute::Size
                && !own.shares(attribute, first)
                && self.failed.iter().all(|one| one.attributes.shares(attribute, first))
        };
        !Attribute::ALL.into_iter().any(sets_it_apart) && !self.works(&offering.id, &own)
    }

    /// A machine vouches for its own offering, and for its family if nothing of that has failed.
    fn works(&self, id: &OfferingId, own: &Attributes) -> bool {
        let is_related = |one: &Attempt| {
            own.shares(Attribute::Family, &one.attributes)
                && own.shares(Attribute::CapacityType, &one.attributes)
        };
        self.working.iter().any(|one| one.offering == *id)
            || self.working.iter().any(is_related) && !self.failed.iter().any(is_related)
    }

    fn has_tried(&self, attribute: Attribute, offering: &Offering) -> bool {
        let own = Attributes::of(offering);
        self.failed.iter().any(|one| own.shares(attribute, &one.attributes))
    }

    fn failure_of(&self, id: &OfferingId) -> Option<&Attempt> {
        self.failed.iter().find(|one| one.offering == *id)
    }

    fn count_failure(&mut self, offering: &Offering, newest: Serial, policy: &Policy, now: Timestamp) {
        if now >= self.until(policy) {
            self.rounds = if self.is_recent(policy, now) { self.rounds.saturating_add(1) } else { 1 };
            self.failures_in_round = 0;
        } else if self.defers(offering) {
            // The work fits no offering that differs in this attribute.
            self.to_vary.remove(0);
        } else if self.covers(offering) && !self.to_vary.is_empty() {
            self.to_vary.rotate_left(1);
        }

        self.at = now;
        self.failures_in_round = self.failures_in_round.saturating_add(1);
        self.working.retain(|one| one.offering != offering.id);
        self.failed.retain(|one| one.offering != offering.id);
        if self.failed.len() >= ATTEMPTS_MAX {
            self.failed.remove(0);
        }
        self.failed.push(Attempt::of(offering, newest));
    }

    /// Leaves out the attributes of which every value has failed.
    fn choose_next_probe(&mut self, offerings: &[Offering]) {
        let mut to_vary = if self.to_vary.is_empty() { PROBED.to_vec() } else { self.to_vary.clone() };
        let own = offerings.iter().filter(|offering| offering.pool.name == self.pool);
        to_vary.retain(|&attribute| own.clone().any(|offering| !self.has_tried(attribute, offering)));
        self.to_vary = to_vary;
    }

    /// Takes note of the machines that have come since the first failure. Returns whether the fault has passed.
    fn count_successes(&mut self, draft: &Draft<'_>) -> bool {
        let first = self.failed.first().map_or(0, |one| one.serial);
        for record in draft.instances.values().filter(|record| record.launched_for().is_some()) {
            let Some(offering) = draft.offering(record.offering()).filter(|one| one.pool.name == self.pool)
            else {
                continue;
            };
            let has_come = if self.is_during_startup {
                has_stayed_up(draft, record)
            } else {
                record.state().cloud().is_some()
            };
            if !has_come || record.serial() <= first {
                continue;
            }

            match self.failure_of(&offering.id) {
                Some(failure) if record.serial() > failure.serial => return true,
                None if self.working.len() < ATTEMPTS_MAX
                    && self.working.iter().all(|one| one.offering != offering.id) =>
                {
                    self.working.push(Attempt::of(offering, record.serial()));
                }
                _ => {}
            }
        }
        false
    }
}

impl Attempt {
    fn of(offering: &Offering, serial: Serial) -> Self {
        Self { offering: offering.id.clone(), attributes: Attributes::of(offering), serial }
    }
}

/// The provider has refused to launch the machine of this record.
pub(crate) fn note_refusal(draft: &mut Draft<'_>, serial: Serial, failure: &Failure) {
    if is_unexplained(failure) {
        note_failure(draft, serial, failure, false);
    }
}

/// Counts the machines that have just failed during startup, and ends the back-offs whose fault has passed.
pub(crate) fn review(draft: &mut Draft<'_>) {
    for serial in draft.serials(|record| failed_during_startup(draft, record)) {
        let failure =
            Failure::new(FailureClass::Permanent, "machines of several offerings ended during startup");
        note_failure(draft, serial, &failure, true);
    }

    let mut backoffs = core::mem::take(&mut draft.memory.pool_backoffs);
    backoffs
        .retain_mut(|one| draft.snapshot.now.since(one.at) < REMEMBERED_FOR && !one.count_successes(draft));
    draft.memory.pool_backoffs = backoffs;
}

fn note_failure(draft: &mut Draft<'_>, serial: Serial, failure: &Failure, is_during_startup: bool) {
    let snapshot = draft.snapshot;
    let offering = draft.offering(draft.instances[&serial].offering());
    let Some(offering) = offering.filter(|one| !one.pool.is_plain() && !snapshot.policy.is_ray_exact())
    else {
        return;
    };

    let all = &mut draft.memory.pool_backoffs;
    let is_the_same = |one: &PoolBackoff| {
        one.pool == offering.pool.name
            && one.last_failure.class == failure.class
            && one.is_during_startup == is_during_startup
    };
    let position = all.iter().position(is_the_same).unwrap_or(all.len());
    if position == all.len() {
        all.push(PoolBackoff {
            pool: offering.pool.name.clone(),
            last_failure: failure.clone(),
            is_during_startup,
            at: snapshot.now,
            rounds: 1,
            failures_in_round: 0,
            failed: Vec::new(),
            working: Vec::new(),
            to_vary: Vec::new(),
        });
    }

    // Launches of one offering that were under way together count as one failure.
    let backoff = &mut all[position];
    if backoff.failure_of(&offering.id).is_some_and(|last| serial <= last.serial) {
        return;
    }
    backoff.last_failure = failure.clone();
    backoff.count_failure(offering, draft.memory.serial, &snapshot.policy, snapshot.now);
    backoff.choose_next_probe(&snapshot.offerings);
}
