//! Whether an offering gives machines. It is closed for a while after a refusal, or if its machines fail during startup, and
//! one launch then probes it. It is a last resort if its machines start late or keep being taken away. Every wait
//! doubles with each failure in a row.

use super::failures::fails_until;
use super::pool_backoff::PoolBackoff;
use crate::draft::Draft;
use crate::memory::{Memory, OfferingMemory};
use ostler_lifecycle::Instance;
use ostler_model::{Backoff, Failure, Millis, Offering, Policy, ProviderId, Timestamp};
use ostler_packing::ray::problem::Shortage as ForGroups;

/// The longest wait for trouble that does not pass soon, and that costs money each time it is tried.
const LONG_WAIT: Millis = Millis::secs(2 * 3600);

/// A provider may name a later time, but its clock may be wrong.
const LONGEST: Millis = Millis::secs(24 * 3600);

/// A provider's refusal to launch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    pub at: Timestamp,
    /// How many in a row.
    pub in_a_row: u32,
    /// What it said, and what else that concerns.
    pub failure: Failure,
    /// Who refused.
    pub provider: Option<ProviderId>,
}

impl Refusal {
    /// When the offering may be asked again: as the provider says, or after a wait that doubles with each refusal in a row.
    pub fn until(&self, policy: &Policy) -> Timestamp {
        match self.failure.scope.as_ref().and_then(|scope| scope.until) {
            Some(until) => until.min(self.at + LONGEST).max(self.at + policy.launch_backoff),
            None => self.at + policy.launch_retries().after(self.in_a_row.max(1)),
        }
    }

    /// Does it concern this offering too, although another one was asked for?
    pub(crate) fn covers(&self, offering: &Offering) -> bool {
        let scope =
            self.failure.scope.as_ref().filter(|_| self.provider.as_ref() == Some(&offering.pool.provider));
        scope.is_some_and(|scope| scope.covers(offering))
    }
}

/// The most machines that a pool could be had of. Placement groups that need more are not begun anew for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortage {
    /// Machines that it had when it was refused more.
    pub had: u32,
    /// When that was the last time.
    pub at: Timestamp,
    /// How many attempts in a row ended so.
    pub attempts: u32,
}

impl Shortage {
    /// For so many attempts, a quarter of an hour by default, a placement group keeps the nodes that it has.
    const HELD: u32 = 5;

    /// After another refusal. Those that come together are one attempt.
    pub(crate) fn after(before: Option<&Self>, had: u32, policy: &Policy, now: Timestamp) -> Self {
        let attempts = match before {
            Some(before) if now.since(before.at) < policy.launch_backoff => before.attempts,
            Some(before) if had <= before.had => before.attempts + 1,
            _ => 1,
        };
        Self { had, at: now, attempts }
    }
}

/// Machines of a pool were taken away soon after their launch, and so were those that replaced them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Losses {
    /// When the last loss was noticed.
    pub at: Timestamp,
    /// How often in a row this happened.
    pub in_a_row: u32,
    /// The serial number of the newest record at that time. Only the loss of a newer machine counts again.
    pub serial: u64,
}

impl Losses {
    /// So many losses in a row are bad luck.
    const TOLERATED: u32 = 2;

    /// Until when other offerings come first.
    pub(super) fn until(&self, policy: &Policy) -> Timestamp {
        match self.in_a_row.saturating_sub(Self::TOLERATED) {
            0 => self.at,
            failures => {
                self.at + Backoff { first: policy.availability_recovery, most: LONG_WAIT }.after(failures)
            }
        }
    }
}

/// An offering that is not asked for machines.
pub(crate) struct Unavailable<'m> {
    pub(crate) until: Timestamp,
    /// What the provider said; `None`: it launches machines, but they fail during startup.
    pub(crate) refusal: Option<&'m Failure>,
}

/// What is known about the failures of one offering at one moment.
#[derive(Clone, Copy)]
pub(crate) struct OfferingHealth<'m> {
    pub(crate) memory: &'m Memory,
    pub(crate) offering: &'m Offering,
    pub(crate) policy: &'m Policy,
    pub(crate) now: Timestamp,
}

impl Draft<'_> {
    pub(crate) const fn health<'m>(&'m self, offering: &'m Offering) -> OfferingHealth<'m> {
        OfferingHealth {
            memory: &self.memory,
            offering,
            policy: &self.snapshot.policy,
            now: self.snapshot.now,
        }
    }
}

impl<'m> OfferingHealth<'m> {
    fn own(self) -> Option<&'m OfferingMemory> {
        self.memory.offerings.get(&self.offering.id)
    }

    /// Is the offering not to be asked for machines just now?
    pub(crate) fn closed<'i>(
        self,
        instances: impl Iterator<Item = &'i Instance> + Clone,
    ) -> Option<Unavailable<'m>> {
        let crashes = fails_until(instances, &self.offering.id, self.policy, self.now);
        let crashes = crashes.map(|until| Unavailable { until, refusal: None });
        let refused = self
            .refusals()
            .map(|one| Unavailable { until: one.until(self.policy), refusal: Some(&one.failure) });
        let with_its_pool = self
            .pool_backoffs()
            .filter(|one| one.closes(self.offering))
            .map(|one| Unavailable { until: one.until(self.policy), refusal: Some(&one.last_failure) });
        with_its_pool
            .chain(refused.filter(|one| self.now < one.until))
            .chain(crashes)
            .max_by_key(|one| one.until)
    }

    /// The back-offs of its pool that wait for their next round.
    fn pool_backoffs(self) -> impl Iterator<Item = &'m PoolBackoff> {
        let all = self.memory.pool_backoffs.iter();
        all.filter(move |one| one.pool == self.offering.pool.name && self.now < one.until(self.policy))
    }

    /// What was refused to the offering, and to others if that concerns it, until a machine came.
    pub(crate) fn refusals(self) -> impl Iterator<Item = &'m Refusal> {
        let all =
            self.memory.offerings.iter().filter_map(|(id, memory)| Some((id, memory.refusal.as_ref()?)));
        all.filter(move |(id, one)| **id == self.offering.id || one.covers(self.offering)).map(|(_, one)| one)
    }

    /// How long ago a machine last took too long to start, if no node has come up since.
    pub(crate) fn since_timeout(self) -> Option<Millis> {
        Some(self.now.since(self.own()?.timed_out_at?))
    }

    /// Until when other offerings come first because its machines keep being taken away.
    pub(crate) fn loses_machines(self) -> Option<Timestamp> {
        Some(self.own()?.losses.as_ref()?.until(self.policy)).filter(|&until| self.now < until)
    }

    /// Is the offering used only if no other will do?
    pub(crate) fn is_last_resort(self) -> bool {
        self.since_timeout().is_some_and(|since| since < self.policy.availability_recovery)
            || self.is_scarce()
    }

    /// Does its provider lack such machines, take them back, or refuse others like them?
    pub(crate) fn is_scarce(self) -> bool {
        self.offering.is_sold_out
            || self.pool_backoffs().any(|one| one.defers(self.offering))
            || self.loses_machines().is_some()
            || self.own().is_some_and(|memory| memory.reclaimed_at.is_some())
    }

    /// Does nothing speak against it?
    pub(crate) fn is_sound(self) -> bool {
        let is_recent = |refusal: &Refusal| self.now.since(refusal.at) < self.policy.availability_recovery;
        !self.is_last_resort() && !self.refusals().any(is_recent)
    }

    /// What placement groups may expect of the offering, given how many of its machines stay.
    pub(crate) fn shortage(self, staying: impl FnOnce() -> usize) -> Option<ForGroups> {
        let Shortage { had, at, attempts } = *self.own()?.shortage.as_ref()?;
        if staying() < had as usize {
            let until =
                at + Backoff { first: self.policy.launch_backoff, most: LONG_WAIT }.after(attempts + 1);
            return (self.now < until).then_some(ForGroups::Only(had.into()));
        }
        let retry = self.refusals().map(|one| one.until(self.policy)).max().filter(|&retry| self.now < retry);
        let is_soon = |retry| attempts <= Shortage::HELD && retry <= at + self.policy.launch_backoff_max;
        retry.map_or(Some(ForGroups::Probe), |retry| is_soon(retry).then_some(ForGroups::Hold))
    }
}
