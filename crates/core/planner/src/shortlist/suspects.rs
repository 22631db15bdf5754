//! An offering that resembles a faulty one may share its fault, so it must not push a different one off the shortlist.

use crate::attempts::attributes::{Attribute, Attributes};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{EffectOutcome, Offering, OfferingId, PoolName, Resources};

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
        for suspect in memory.attempts.suspects.iter().filter(|suspect| suspect.may_widen()) {
            examples.faulty.extend(suspect.failed.iter().map(|one| one.offering.clone()));
            examples.working.extend(suspect.working.iter().map(|one| one.offering.clone()));
        }

        let nodes = memory.kube.learned.iter().filter(|(_, one)| {
            !one.taints.is_empty()
                || !one.lacks.is_empty()
                || is_much_smaller(&one.allocatable, &one.declared)
        });
        let workers = memory.offerings.iter().filter(|(_, one)| {
            one.smaller.as_ref().is_some_and(|smaller| is_much_smaller(&smaller.has, &smaller.declared))
        });
        examples.faulty.extend(nodes.map(|(id, _)| id).chain(workers.map(|(id, _)| id)).cloned());

        // This plan is about to learn of these failures, and sends their demand elsewhere at once.
        for report in &snapshot.reports {
            if matches!(&report.outcome, EffectOutcome::Failed(_))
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

/// Nearly all real nodes lack a few percent. That is the same for their rivals, and would only lengthen the shortlist.
fn is_much_smaller(observed: &Resources, declared: &Resources) -> bool {
    observed.iter().any(|(name, amount)| amount.times(10) < declared.get(name).times(9))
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
