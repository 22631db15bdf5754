//! A [`Suspect`] is a group of failed launches that probably have one cause, such as a zone without capacity.
//! `ostler status` shows it as `suspecting general{zone=us-east-1a}`.
//!
//! A suspect begins with one failure, which concerns only its own offering. Related failures *widen* it to all
//! offerings that share the attributes of the failed ones. A success of another offering narrows or splits it, and a
//! success of an offering that had failed clears it.
//!
//! An offering is one kind of machine of a pool, such as an instance type in one zone. A *refusal* is an error with
//! which the provider's API rejected a launch. Its *scope*, if it has one, says what else would be rejected, such as a
//! whole zone.

use super::evidence::{Attempt, FailureEvidence};
use super::{FailedLaunch, LaunchFault};
use crate::attempts::attributes::{Attribute, Attributes};
use alloc::vec::Vec;
use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{Failure, FailureClass, Millis, Offering, Policy, PoolName, ProviderId, Timestamp};

/// The most failures that a suspect stores; the oldest are dropped first. From this number of successes on, it stores
/// only those that contradict it.
const ATTEMPTS_MAX: usize = 128;
/// A launch that is planned this soon after a refusal is assumed to be the fallback for it: another offering for the
/// same work.
const FALLBACK_WITHIN: Millis = Millis::secs(30);

/// Related failures of one kind in one pool, and their shared backoff.
///
/// Retries come in *rounds*: a few attempts with different offerings, and then a backoff. For example, three offerings
/// are refused one after the other, and one more after the backoff. Then `total_failures` is 4, `round` is 2,
/// `attempts_in_round` is 1, and `backoff_level` is 2.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suspect {
    pub(crate) pool: PoolName,
    /// The provider of the last failed launch. `None` if it is unknown.
    pub(crate) provider: Option<ProviderId>,
    pub(crate) fault: LaunchFault,
    /// The provider's last error, if the launches were refused.
    pub(crate) refusal: Option<Failure>,
    /// When the current backoff began.
    pub(crate) backoff_started_at: Timestamp,
    /// The length of the backoff: level 1 is the initial delay, and each further level doubles it. The level rises with
    /// each round for refusals, and with each attempt for machines that fail after they were created.
    pub(crate) backoff_level: u32,
    pub(crate) total_failures: u32,
    /// The number of the current round, from 1.
    pub(crate) round: u32,
    /// How many attempts the current round has used, of those that `max_attempts_in_round` allows (usually three).
    pub(crate) attempts_in_round: u32,
    /// The last failure of each offering, oldest first.
    pub(crate) failed: Vec<Attempt>,
    /// The offerings of the pool that have worked since the first failure.
    pub(crate) working: Vec<Attempt>,
}

impl Suspect {
    pub(crate) const fn new(pool: PoolName, fault: LaunchFault, backoff_started_at: Timestamp) -> Self {
        Self {
            pool,
            provider: None,
            fault,
            refusal: None,
            backoff_started_at,
            // `Unusable` means that a node joined, but lacks something that the work needs. The first launch that tests
            // its offering again needs no wait.
            backoff_level: if matches!(fault, LaunchFault::Unusable) { 0 } else { 1 },
            total_failures: 0,
            round: 1,
            attempts_in_round: 0,
            failed: Vec::new(),
            working: Vec::new(),
        }
    }

    /// Whether the offering has failed itself, or lies in the scope of another offering's refusal.
    pub(crate) fn has_failed(&self, offering: &Offering) -> bool {
        self.failure_of(offering).is_some()
    }

    /// The newest failure that applies to the offering.
    pub(super) fn failure_of(&self, offering: &Offering) -> Option<&Attempt> {
        // The scope of a refusal, such as a zone or a quota, has a meaning only at the provider that reported it.
        if self.provider.as_ref() == Some(&offering.pool.provider) {
            self.failed.iter().rfind(|attempt| attempt.applies_to(offering))
        } else {
            self.failed.iter().rfind(|attempt| attempt.offering == offering.id)
        }
    }

    /// Whether the offering has failed, or has the attributes to which the failures are attributed.
    pub(crate) fn applies_to(&self, offering: &Offering) -> bool {
        self.has_failed(offering)
            || (self.extends_to_pool_of(offering)
                && self.evidence(&self.failed).covers(&Attributes::from_offering(offering)))
    }

    /// Whether the suspect has been widened, so that it also applies to offerings that have not failed themselves.
    pub(crate) fn is_widened(&self) -> bool {
        self.failed.len() > 1 && self.may_widen()
    }

    /// Whether another offering of the pool has worked since the current backoff began.
    pub(crate) fn has_alternative(&self) -> bool {
        self.working.iter().any(|success| success.at > self.backoff_started_at)
    }

    /// Whether failures of this kind allow conclusions about other offerings. That is not so for machines that were
    /// preempted or lost soon after their start, or if the refusal has a scope.
    pub(crate) fn may_widen(&self) -> bool {
        !matches!(self.fault, LaunchFault::Lost | LaunchFault::Reclaimed)
            && !self.refusal.as_ref().is_some_and(has_explicit_scope)
    }

    /// Whether the suspect has been widened, and the offering is in its pool.
    pub(super) fn extends_to_pool_of(&self, offering: &Offering) -> bool {
        self.is_widened() && self.pool == offering.pool.name
    }

    /// Pairs the given failures with the suspect's successes, and with the attributes that can cause such a failure.
    pub(super) fn evidence<'a>(
        &'a self,
        failed: impl IntoIterator<Item = &'a Attempt>,
    ) -> FailureEvidence<'a> {
        use Attribute::{
            Accelerators, Architecture, CapacityType, Category, Family, InstanceType, Size, Zone,
        };
        const ALL: &[Attribute] =
            &[Size, InstanceType, Family, Category, Architecture, Accelerators, CapacityType, Zone];
        const ALL_BUT_SIZE: &[Attribute] =
            &[InstanceType, Family, Category, Architecture, Accelerators, CapacityType, Zone];

        let possible_causes = match &self.refusal {
            // A transient error is reported only after several calls, and rarely depends on the kind of machine.
            Some(refusal) if refusal.class == FailureClass::Transient => &[],
            Some(_) => ALL,
            // The provider created the machines, and they failed later. Each such failure costs a machine, so ruling
            // out one size after the other would be too expensive.
            None => ALL_BUT_SIZE,
        };
        let failed = failed.into_iter().map(|attempt| &attempt.attributes).collect();
        FailureEvidence { failed, successes: &self.working, possible_causes }
    }

    pub(super) fn last_failure_at(&self) -> Timestamp {
        self.failed.last().map_or(self.backoff_started_at, |last| last.at)
    }

    /// Whether the failure of another offering may have the same cause as this suspect's failures.
    pub(super) fn could_explain(&self, launch: &FailedLaunch<'_>, policy: &Policy) -> bool {
        let class = |refusal: Option<&Failure>| refusal.map(|refusal| refusal.class);
        let is_same_kind = self.fault == launch.fault
            && self.pool == launch.offering.pool.name
            && class(self.refusal.as_ref()) == class(launch.refusal.as_ref());
        if !is_same_kind || !self.may_widen() || launch.refusal.as_ref().is_some_and(has_explicit_scope) {
            return false;
        }
        // `ray-exact` reproduces Ray's own autoscaler, which treats each node type on its own.
        if policy.is_ray_exact() {
            return false;
        }

        // Some spot market is always sold out, so two refusals can be a coincidence. A refusal joins the group only if
        // its launch was the fallback for the group's last failure, or if its offering is already suspected.
        let is_fallback = launch.planned_at <= self.last_failure_at() + FALLBACK_WITHIN;
        if self.fault == LaunchFault::Refused && !is_fallback && !self.applies_to(launch.offering) {
            return false;
        }

        // The enlarged group must not cover an offering that is known to work.
        let attempt = Attempt::new(launch.offering, launch.failed_at);
        !self.evidence(self.failed.iter().chain([&attempt])).is_refuted()
    }

    /// Adds a failure to the group, and advances the backoff.
    pub(super) fn add_failure(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        self.advance_backoff(launch, policy);
        self.provider = Some(launch.offering.pool.provider.clone());
        self.refusal.clone_from(&launch.refusal);

        // Only the last failure of each offering is kept. Capacity changes quickly, so if the provider is out of
        // capacity (a shortage), old failures expire too.
        self.failed.retain(|attempt| attempt.offering != launch.offering.id);
        if self.is_shortage() {
            let oldest = launch.failed_at - self.retention();
            self.failed.retain(|attempt| attempt.at >= oldest);
        }
        if self.failed.len() >= ATTEMPTS_MAX {
            self.failed.remove(0);
        }

        self.failed.push(Attempt {
            round: self.round,
            first_disproving_serial: launch.first_disproving_serial,
            scope: launch.refusal.as_ref().and_then(|refusal| refusal.scope.clone()),
            ..Attempt::new(launch.offering, launch.failed_at)
        });
    }

    /// The suspects that remain after a launch of the offering has worked: none, this one, or the parts of a split.
    ///
    /// `precedes_success` is true for the failures from before the successful launch began. Only those are disproved: a
    /// zone may have run out of capacity while the successful machine was booting.
    pub(super) fn after_success(
        mut self,
        offering: &Offering,
        now: Timestamp,
        precedes_success: impl Fn(&Attempt) -> bool,
    ) -> Vec<Self> {
        // If an offering that had failed works again, the cause is gone.
        match self.failure_of(offering) {
            Some(failure) if precedes_success(failure) => return Vec::new(),
            Some(_) => return alloc::vec![self],
            None => {}
        }

        // The success of another offering in the pool shows which attributes are not to blame.
        let is_new_evidence = self.pool == offering.pool.name
            && self.may_widen()
            && self.failed.iter().any(precedes_success)
            && self.working.iter().all(|success| success.offering != offering.id);
        if !is_new_evidence {
            return alloc::vec![self];
        }

        // Past `ATTEMPTS_MAX`, store a success only if its offering is under suspicion, so that it narrows the suspect.
        if self.working.len() < ATTEMPTS_MAX || self.applies_to(offering) {
            self.working.push(Attempt::new(offering, now));
            if self.evidence(&self.failed).is_refuted() {
                return self.split();
            }
        }
        alloc::vec![self]
    }

    /// Regroups the failures into several suspects, so that none covers an offering that works.
    fn split(&self) -> Vec<Self> {
        let mut groups: Vec<Vec<Attempt>> = Vec::new();
        for attempt in &self.failed {
            match groups.iter_mut().find(|group| !self.evidence(group.iter().chain([attempt])).is_refuted()) {
                Some(group) => group.push(attempt.clone()),
                None => groups.push(alloc::vec![attempt.clone()]),
            }
        }

        let mut suspects = Vec::new();
        for failed in groups {
            let total_failures = failed.len() as u32;
            let attempts_in_round = self.attempts_in_round.min(total_failures);
            suspects.push(Self { total_failures, attempts_in_round, failed, ..self.clone() });
        }
        suspects
    }
}

/// Whether the provider has said which offerings its refusal covers, such as a zone or a quota. A scope that names an
/// instance type does not count, because it only repeats the request.
fn has_explicit_scope(refusal: &Failure) -> bool {
    refusal.scope.as_ref().is_some_and(|scope| !scope.labels.contains_key(INSTANCE_TYPE))
}
