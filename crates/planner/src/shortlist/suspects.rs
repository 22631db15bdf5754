//! An offering that resembles a faulty one may share its fault, so it must not push a different one off the shortlist.

use crate::attributes::{Attribute, Attributes};
use crate::snapshot::Snapshot;
use crate::supply::pool_backoff::is_unexplained;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{EffectOutcome, Offering, OfferingId, PoolName};

/// The offerings from which the planner draws conclusions about others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Examples {
    faulty: BTreeSet<OfferingId>,
    working: BTreeSet<OfferingId>,
}

impl Examples {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        let memory = &snapshot.memory;
        let mut examples = Self::default();
        for backoff in &memory.pool_backoffs {
            examples.faulty.extend(backoff.failed.iter().map(|one| one.offering.clone()));
            examples.working.extend(backoff.working.iter().map(|one| one.offering.clone()));
        }

        // This plan is about to learn of these failures, and sends their demand elsewhere at once.
        for report in &snapshot.reports {
            if matches!(&report.outcome, EffectOutcome::Failed(failure) if is_unexplained(failure))
                && let Some(record) = snapshot.instances.iter().find(|record| *record.id() == report.instance)
                && record.state().cloud().is_none()
            {
                examples.faulty.insert(record.offering().clone());
            }
        }
        examples
    }

    pub(super) fn contains(&self, id: &OfferingId) -> bool {
        self.faulty.contains(id) || self.working.contains(id)
    }

    pub(super) fn among<'o>(&self, offerings: &'o [Offering]) -> Resemblance<'o> {
        Resemblance([&self.faulty, &self.working].map(|ids| {
            let examples = offerings.iter().filter(|offering| ids.contains(&offering.id));
            examples.map(|offering| (&offering.pool.name, Attributes::of(offering))).collect()
        }))
    }
}

pub(super) struct Resemblance<'o>([Vec<(&'o PoolName, Attributes)>; 2]);

impl Resemblance<'_> {
    /// Which attributes the offering shares with a faulty offering of its pool, and which with a working one.
    pub(super) fn of(&self, offering: &Offering) -> [Option<[bool; Attribute::ALL.len()]>; 2] {
        self.0.each_ref().map(|examples| {
            let siblings = examples.iter().filter(|(pool, _)| **pool == offering.pool.name);
            siblings.clone().next()?;
            let own = Attributes::of(offering);
            Some(
                Attribute::ALL
                    .map(|attribute| siblings.clone().any(|(_, other)| own.shares(attribute, other))),
            )
        })
    }
}
