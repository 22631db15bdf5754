//! Summarizes the [failed launches](crate::attempts) for one offering, which is one kind of machine of a pool. It is
//! either in backoff and not launched at all, a *last resort* that is launched only if no other offering suits the
//! work, or healthy.
//!
//! A [`Suspect`] is a group of related failed launches. It *applies to* the offerings that have failed, and those that
//! probably share the cause.

use crate::attempts::{LONG_WAIT, LaunchFault, Suspect};
use crate::draft::Draft;
use crate::memory::{Memory, OfferingMemory};
use ostler_model::{Backoff, Failure, FailureClass, Millis, Offering, Policy, Timestamp};
use ostler_scaling::ray::types::Shortage as PlacementGroupAdvice;

/// Remembers that a provider refused to give an offering more than a certain number of machines. Ray placement groups
/// that need more are not launched again for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shortage {
    /// How many machines the offering had when a further one was refused.
    pub machine_count: u32,
    /// When the last refusal occurred.
    pub at: Timestamp,
    /// How many attempts in a row were refused without getting more machines.
    pub attempts: u32,
    /// How often new machines were launched during the shortage, only for the rest to be refused again.
    pub relaunches: u32,
}

impl Shortage {
    /// For how many refused attempts a placement group keeps the nodes that it has. That is 10 to 15 minutes by
    /// default.
    const ATTEMPTS_WITH_NODES_KEPT: u32 = 5;

    /// The shortage after another refusal, at which the offering has `machine_count` machines. `has_new_machines` says
    /// whether some of those were launched after the previous refusal.
    pub(crate) fn after_refusal(
        previous: Option<&Self>,
        machine_count: u32,
        has_new_machines: bool,
        policy: &Policy,
        now: Timestamp,
    ) -> Self {
        let attempts = match previous {
            // Refusals that arrive together count as one attempt.
            Some(previous) if now.since(previous.at) < policy.launch_backoff => previous.attempts,
            Some(previous) if machine_count <= previous.machine_count => previous.attempts + 1,
            _ => 1,
        };
        let relaunches =
            previous.map_or(0, |previous| previous.relaunches.saturating_add(has_new_machines.into()));
        Self { machine_count, at: now, attempts, relaunches }
    }

    /// When a placement group that has lost its nodes may launch them again.
    ///
    /// The provider may have recovered, so the first wait is short. If it again gives only a part of the machines,
    /// those were paid for in vain. By default, the waits are 4 minutes, 64 minutes, and then 2 hours.
    fn relaunch_at(&self, policy: &Policy) -> Timestamp {
        // The first wait is `launch_backoff` (30 s) doubled three times, and each relaunch adds four doublings.
        let backoff = Backoff { initial: policy.launch_backoff, max: LONG_WAIT };
        let doublings = self.relaunches.saturating_mul(4).saturating_add(3);
        // `delay_after` counts failures, of which the first causes no doubling.
        self.at + backoff.delay_after(doublings.saturating_add(1))
    }
}

/// A backoff during which an offering is not launched.
pub(crate) struct ActiveBackoff<'m> {
    pub(crate) until: Timestamp,
    /// The provider's error. `None` if the provider launches machines, but they fail during startup.
    pub(crate) refusal: Option<&'m Failure>,
}

/// A view of the launch history for one offering at one moment.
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
    fn offering_memory(self) -> Option<&'m OfferingMemory> {
        self.memory.offerings.get(&self.offering.id)
    }

    /// The offering's current backoff, if it has one. Of several, the one that ends last.
    pub(crate) fn active_backoff(self) -> Option<ActiveBackoff<'m>> {
        let suspects = self.memory.attempts.suspects.iter();
        let blocking = suspects.filter(|suspect| suspect.blocks(self.offering, self.policy, self.now));
        let longest = blocking.max_by_key(|suspect| suspect.retry_at(self.policy))?;
        Some(ActiveBackoff { until: longest.retry_at(self.policy), refusal: longest.refusal.as_ref() })
    }

    /// The groups of refused launches that apply to the offering, and that no success has cleared yet.
    pub(crate) fn refusals(self) -> impl Iterator<Item = &'m Suspect> {
        self.memory
            .attempts
            .with_fault(LaunchFault::Refused)
            .filter(move |suspect| suspect.applies_to(self.offering))
    }

    /// How long ago a machine of the offering timed out during startup. `None` if none has, or a node has joined since.
    pub(crate) fn since_timeout(self) -> Option<Millis> {
        Some(self.now.since(self.offering_memory()?.timed_out_at?))
    }

    /// Until when the offering is a last resort because its machines keep being preempted or lost soon after their
    /// start. `None` if it is not.
    pub(crate) fn avoided_for_losses_until(self) -> Option<Timestamp> {
        let losses = self
            .memory
            .attempts
            .with_fault(LaunchFault::Lost)
            .find(|suspect| suspect.has_failed(self.offering))?;
        let until = losses.avoided_until(self.policy);
        (self.now < until).then_some(until)
    }

    /// Whether the offering is launched only if no other suits the work.
    pub(crate) fn is_last_resort(self) -> bool {
        let suspects = &self.memory.attempts.suspects;
        self.offering.is_sold_out
            || suspects.iter().any(|suspect| suspect.makes_last_resort(self.offering, self.policy, self.now))
    }

    /// Whether the offering is sold out, or is still avoided after a refusal that was more than a transient error.
    pub(crate) fn is_refused(self) -> bool {
        let is_definite =
            |failure: &Failure| !matches!(failure.class, FailureClass::Transient | FailureClass::Throttled);
        let is_avoided = self.active_backoff().is_some() || self.is_last_resort();
        self.offering.is_sold_out
            || (is_avoided
                && self.refusals().any(|suspect| suspect.refusal.as_ref().is_some_and(is_definite)))
    }

    /// Whether the offering is no last resort, and has had no refusal within `availability_recovery`.
    pub(crate) fn is_healthy(self) -> bool {
        let is_recent = |refusal: &Suspect| {
            self.now.since(refusal.backoff_started_at) < self.policy.availability_recovery
        };
        !self.is_last_resort() && !self.refusals().any(is_recent)
    }

    /// Whether the offering has been refused so often in a row that no placement group keeps idle nodes for it.
    pub(crate) fn is_persistently_refused(self) -> bool {
        // There are two counts of refusals in a row, and the higher one applies. A provider that gives a few machines
        // in between resets the suspect's count, but not the shortage's. In a pool of many offerings, the suspect
        // counts the refusals of all of them, and the shortage only those of this one.
        let shortage_attempts = self.recorded_shortage().map_or(0, |shortage| shortage.attempts);
        self.refusals()
            .any(|suspect| suspect.backoff_level.max(shortage_attempts) > Shortage::ATTEMPTS_WITH_NODES_KEPT)
    }

    fn recorded_shortage(self) -> Option<&'m Shortage> {
        self.offering_memory()?.shortage.as_ref()
    }

    /// How Ray placement groups should treat the offering after its provider has refused to grow it:
    ///
    /// - `Only(n)`: the offering has shrunk since, and may not be relaunched yet, so count on at most `n` machines.
    /// - `Probe`: no backoff is running, so launch a single machine as a test.
    /// - `Hold`: a backoff is running, but the idle nodes are worth keeping until it ends.
    /// - `None`: there was no such refusal, or no special rule applies.
    ///
    /// `active_machines` counts the offering's machines that are not being removed.
    pub(crate) fn placement_group_advice(
        self,
        active_machines: impl FnOnce() -> usize,
    ) -> Option<PlacementGroupAdvice> {
        let shortage = self.recorded_shortage()?;
        if active_machines() < shortage.machine_count as usize {
            // The group has lost nodes. Launching them again would probably run into the same refusal.
            let must_wait = self.now < shortage.relaunch_at(self.policy);
            return if must_wait {
                // Plan with at most as many machines as the provider gave before.
                Some(PlacementGroupAdvice::AtMost(shortage.machine_count.into()))
            } else {
                None
            };
        }

        let retry_at = self.refusals().map(|suspect| suspect.retry_at(self.policy)).max();
        let Some(retry_at) = retry_at.filter(|&retry_at| self.now < retry_at) else {
            // No backoff is running, so a single launch tests whether the provider has recovered.
            return Some(PlacementGroupAdvice::Probe);
        };

        // During the backoff, the group keeps its nodes (`Hold`) only if the next attempt is near and may still
        // succeed.
        let is_worth_waiting =
            !self.is_persistently_refused() && retry_at <= shortage.at + self.policy.launch_backoff_max;
        is_worth_waiting.then_some(PlacementGroupAdvice::AwaitsRetry)
    }
}
