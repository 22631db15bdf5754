//! Failures that probably have one cause, and how further outcomes widen, split or clear that suspicion.

use super::evidence::{Attempt, Evidence};
use super::{FailedLaunch, LaunchFault};
use crate::attempts::attributes::{Attribute, Attributes};
use alloc::vec::Vec;
use ostler_model::kube::INSTANCE_TYPE;
use ostler_model::{Failure, FailureClass, Millis, Offering, Policy, PoolName, ProviderId, Timestamp};

/// This bounds what the store holds. The oldest attempts are forgotten first.
const ATTEMPTS_MAX: usize = 128;
/// A launch that is planned this soon after a refusal is taken for its fallback.
const FALLBACK_WITHIN: Millis = Millis::secs(30);

/// Failures of one kind, until an offering that has failed works again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Suspect {
    pub(crate) pool: PoolName,
    pub(crate) provider: Option<ProviderId>,
    pub(crate) fault: LaunchFault,
    /// What the provider said last.
    pub(crate) refusal: Option<Failure>,
    /// When the present wait began.
    pub(crate) at: Timestamp,
    /// Each step doubles the wait. It counts rounds of refusals, and machines that failed one after the other.
    pub(crate) in_a_row: u32,
    /// How many launches have failed in all.
    pub(crate) failures: u32,
    /// A round is a few attempts and the wait after them.
    pub(crate) round: u32,
    /// How many of this round's attempts are used up.
    pub(crate) tries: u32,
    /// Oldest first.
    pub(crate) failed: Vec<Attempt>,
    /// The offerings of the pool that have worked since the first failure.
    pub(crate) working: Vec<Attempt>,
}

impl Suspect {
    pub(crate) const fn new(pool: PoolName, fault: LaunchFault, at: Timestamp) -> Self {
        Self {
            pool,
            provider: None,
            fault,
            refusal: None,
            at,
            in_a_row: if matches!(fault, LaunchFault::Unusable) { 0 } else { 1 },
            failures: 0,
            round: 1,
            tries: 0,
            failed: Vec::new(),
            working: Vec::new(),
        }
    }

    /// Whether the offering has failed itself, or its provider has said that it would.
    pub(crate) fn has_failed(&self, offering: &Offering) -> bool {
        self.failure_of(offering).is_some()
    }

    pub(super) fn failure_of(&self, offering: &Offering) -> Option<&Attempt> {
        let has_its_provider = self.provider.as_ref() == Some(&offering.pool.provider);
        self.failed
            .iter()
            .rfind(|one| if has_its_provider { one.is_of(offering) } else { one.offering == offering.id })
    }

    /// Whether the offering has failed, or is suspected with those that have.
    pub(crate) fn implicates(&self, offering: &Offering) -> bool {
        self.has_failed(offering)
            || self.reaches(offering) && self.evidence(&self.failed).covers(&Attributes::of(offering))
    }

    /// Whether conclusions are drawn about offerings that have not failed.
    pub(crate) fn is_wide(&self) -> bool {
        self.failed.len() > 1 && self.may_widen()
    }

    /// Whether another offering of the pool has worked since the present wait began.
    pub(crate) fn has_alternative(&self) -> bool {
        self.working.iter().any(|success| success.at > self.at)
    }

    pub(crate) fn may_widen(&self) -> bool {
        !matches!(self.fault, LaunchFault::Lost | LaunchFault::Reclaimed)
            && !self.refusal.as_ref().is_some_and(names_its_extent)
    }

    pub(super) fn reaches(&self, offering: &Offering) -> bool {
        self.is_wide() && self.pool == offering.pool.name
    }

    pub(super) fn evidence<'a>(&'a self, failed: impl IntoIterator<Item = &'a Attempt>) -> Evidence<'a> {
        use Attribute::{
            Accelerators, Architecture, CapacityType, Category, Family, InstanceType, Size, Zone,
        };
        const ALL: &[Attribute] =
            &[Size, InstanceType, Family, Category, Architecture, Accelerators, CapacityType, Zone];

        let candidates = match &self.refusal {
            // Each such launch has taken several calls, and the kind of machine is hardly to blame.
            Some(refusal) if refusal.class == FailureClass::Transient => &[],
            Some(_) => ALL,
            // Ruling out one size after the other would cost too many machines.
            None => &ALL[1..],
        };
        let failed = failed.into_iter().map(|attempt| &attempt.attributes).collect();
        Evidence { failed, working: &self.working, candidates }
    }

    pub(super) fn last_failure_at(&self) -> Timestamp {
        self.failed.last().map_or(self.at, |last| last.at)
    }

    /// Whether the failure of another offering may have the same cause.
    pub(super) fn could_explain(&self, launch: &FailedLaunch<'_>, policy: &Policy) -> bool {
        let class = |refusal: Option<&Failure>| refusal.map(|refusal| refusal.class);
        let is_alike = self.fault == launch.fault
            && self.pool == launch.offering.pool.name
            && class(self.refusal.as_ref()) == class(launch.refusal.as_ref());
        if !is_alike
            || !self.may_widen()
            || launch.refusal.as_ref().is_some_and(names_its_extent)
            || policy.is_ray_exact()
        {
            return false;
        }

        // Some market is always sold out, so refusals of unrelated launches have nothing to do with each other.
        let is_fallback = launch.planned_at <= self.last_failure_at() + FALLBACK_WITHIN;
        if self.fault == LaunchFault::Refused && !is_fallback && !self.implicates(launch.offering) {
            return false;
        }

        let attempt = Attempt::of(launch.offering, launch.failed_at);
        !self.evidence(self.failed.iter().chain([&attempt])).is_refuted()
    }

    pub(super) fn add_failure(&mut self, launch: &FailedLaunch<'_>, policy: &Policy) {
        self.count(launch, policy);
        self.provider = Some(launch.offering.pool.provider.clone());
        self.refusal.clone_from(&launch.refusal);

        let oldest = launch.failed_at - self.remembered_for();
        let is_shortage = self.is_shortage();
        self.failed.retain(|one| one.offering != launch.offering.id && (!is_shortage || one.at >= oldest));
        if self.failed.len() >= ATTEMPTS_MAX {
            self.failed.remove(0);
        }
        self.failed.push(Attempt {
            round: self.round,
            batch: launch.batch,
            scope: launch.refusal.as_ref().and_then(|refusal| refusal.scope.clone()),
            ..Attempt::of(launch.offering, launch.failed_at)
        });
    }

    /// What is left of the suspicion once the offering has worked.
    pub(super) fn after_success(
        mut self,
        offering: &Offering,
        now: Timestamp,
        is_later: impl Fn(&Attempt) -> bool,
    ) -> Vec<Self> {
        match self.failure_of(offering) {
            Some(failure) if is_later(failure) => return Vec::new(),
            Some(_) => return alloc::vec![self],
            None => {}
        }

        let is_news = self.pool == offering.pool.name
            && self.may_widen()
            && self.failed.iter().any(is_later)
            && self.working.iter().all(|one| one.offering != offering.id);
        if is_news && (self.working.len() < ATTEMPTS_MAX || self.implicates(offering)) {
            self.working.push(Attempt::of(offering, now));
            if self.evidence(&self.failed).is_refuted() {
                return self.split();
            }
        }
        alloc::vec![self]
    }

    /// Groups the failures so that no group covers an offering that works.
    fn split(&self) -> Vec<Self> {
        let mut groups: Vec<Vec<Attempt>> = Vec::new();
        for attempt in &self.failed {
            match groups.iter_mut().find(|group| !self.evidence(group.iter().chain([attempt])).is_refuted()) {
                Some(group) => group.push(attempt.clone()),
                None => groups.push(alloc::vec![attempt.clone()]),
            }
        }

        let part = |failed: Vec<Attempt>| {
            let count = failed.len() as u32;
            Self { failures: count, tries: self.tries.min(count), failed, ..self.clone() }
        };
        groups.into_iter().map(part).collect()
    }
}

/// A provider that names a zone or a quota knows best. One that names a type has only answered what it was asked.
fn names_its_extent(refusal: &Failure) -> bool {
    refusal.scope.as_ref().is_some_and(|scope| !scope.labels.contains_key(INSTANCE_TYPE))
}
