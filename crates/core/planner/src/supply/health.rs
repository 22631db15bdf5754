//! What the [failed attempts](crate::attempts) mean for one offering: it is closed, a last resort, or sound.

use crate::attempts::{LONG_WAIT, LaunchFault, Suspect};
use crate::draft::Draft;
use crate::memory::{Memory, OfferingMemory};
use ostler_model::{Backoff, Failure, Millis, Offering, Policy, Timestamp};
use ostler_scaling::ray::problem::Shortage as ForGroups;

/// The most machines that a pool could be had of. Placement groups that need more are not begun anew for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortage {
    /// Machines that it had when it was refused more.
    pub had: u32,
    /// When that was the last time.
    pub at: Timestamp,
    /// How many attempts in a row ended so.
    pub attempts: u32,
    /// How often machines were launched anew during the shortage, only to be refused the rest again.
    pub relaunches: u32,
}

impl Shortage {
    /// For so many attempts, 10 to 15 minutes by default, a placement group keeps the nodes that it has.
    const HELD: u32 = 5;

    /// After another refusal. Those that come together are one attempt. `has_new_machines` says whether some of the
    /// offering's machines were launched after the previous refusal.
    pub(crate) fn after(
        before: Option<&Self>,
        had: u32,
        has_new_machines: bool,
        policy: &Policy,
        now: Timestamp,
    ) -> Self {
        let attempts = match before {
            Some(before) if now.since(before.at) < policy.launch_backoff => before.attempts,
            Some(before) if had <= before.had => before.attempts + 1,
            _ => 1,
        };
        let relaunches = before.map_or(0, |before| before.relaunches.saturating_add(has_new_machines.into()));
        Self { had, at: now, attempts, relaunches }
    }

    /// When a placement group that has lost its nodes may launch them again.
    ///
    /// The provider may have recovered, so the first wait is short. If it again gives only a part of the machines, those
    /// were paid for in vain. By default, the waits are 4 minutes, 64 minutes, and then 2 hours.
    fn relaunch_at(&self, policy: &Policy) -> Timestamp {
        let doublings = self.relaunches.saturating_mul(4).saturating_add(3);
        self.at + Backoff { first: policy.launch_backoff, most: LONG_WAIT }.after(doublings.saturating_add(1))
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
    pub(crate) fn closed(self) -> Option<Unavailable<'m>> {
        let suspects = self.memory.attempts.suspects.iter();
        let closing = suspects.filter(|suspect| suspect.closes(self.offering, self.policy, self.now));
        let last = closing.max_by_key(|suspect| suspect.retry_at(self.policy))?;
        Some(Unavailable { until: last.retry_at(self.policy), refusal: last.refusal.as_ref() })
    }

    /// What was refused to the offering, and to others if that concerns it, until a machine came.
    pub(crate) fn refusals(self) -> impl Iterator<Item = &'m Suspect> {
        self.memory.attempts.with_fault(LaunchFault::Refused).filter(move |one| one.implicates(self.offering))
    }

    /// How long ago a machine last took too long to start, if no node has come up since.
    pub(crate) fn since_timeout(self) -> Option<Millis> {
        Some(self.now.since(self.own()?.timed_out_at?))
    }

    /// Until when other offerings come first because its machines keep being taken away.
    pub(crate) fn loses_machines(self) -> Option<Timestamp> {
        let losses =
            self.memory.attempts.with_fault(LaunchFault::Lost).find(|one| one.has_failed(self.offering))?;
        Some(losses.avoided_until(self.policy)).filter(|&until| self.now < until)
    }

    /// Is the offering used only if no other will do?
    pub(crate) fn is_last_resort(self) -> bool {
        self.offering.is_sold_out
            || self
                .memory
                .attempts
                .suspects
                .iter()
                .any(|one| one.defers(self.offering, self.policy, self.now))
    }

    /// Does nothing speak against it?
    pub(crate) fn is_sound(self) -> bool {
        let is_recent = |refusal: &Suspect| self.now.since(refusal.at) < self.policy.availability_recovery;
        !self.is_last_resort() && !self.refusals().any(is_recent)
    }

    /// Whether the offering has been refused so often in a row that no placement group keeps idle nodes for it.
    pub(crate) fn is_refused_again_and_again(self) -> bool {
        // A provider that gives a few machines in between ends the suspect, but not the shortage. And in a pool of many
        // offerings, the suspect is refused far more often than each of them.
        let attempts =
            self.own().and_then(|own| own.shortage.as_ref()).map_or(0, |shortage| shortage.attempts);
        self.refusals().any(|suspect| suspect.in_a_row.max(attempts) > Shortage::HELD)
    }

    /// What placement groups may expect of the offering, given how many of its machines stay.
    pub(crate) fn shortage(self, staying: impl FnOnce() -> usize) -> Option<ForGroups> {
        let shortage = self.own()?.shortage.as_ref()?;
        let Shortage { had, at, .. } = *shortage;
        if staying() < had as usize {
            return (self.now < shortage.relaunch_at(self.policy)).then_some(ForGroups::Only(had.into()));
        }
        let retry =
            self.refusals().map(|one| one.retry_at(self.policy)).max().filter(|&retry| self.now < retry);
        let is_soon =
            |retry| !self.is_refused_again_and_again() && retry <= at + self.policy.launch_backoff_max;
        retry.map_or(Some(ForGroups::Probe), |retry| is_soon(retry).then_some(ForGroups::Hold))
    }
}
