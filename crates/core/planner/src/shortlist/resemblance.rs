//! Keeps the shortlist diverse after failed launches. The shortlist holds the offerings (kinds of machine of a pool)
//! that a plan considers, and leaves out those that a cheaper one can replace.
//!
//! An offering that resembles a faulty one, for example by zone or instance family, may have the same fault. So it must
//! not push an offering off the shortlist that does not resemble it. Offerings are compared only if they have the same
//! [`Resemblance`] to the known faulty and working ones.

use super::needs::ids_in_pool;
use crate::attempts::attributes::{Attribute, Attributes};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{EffectOutcome, Offering, OfferingId, PoolName, Resources};

/// The offerings from whose failure or success the planner draws conclusions about others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Examples {
    faulty: BTreeSet<OfferingId>,
    working: BTreeSet<OfferingId>,
}

impl Examples {
    pub(super) fn new(snapshot: &Snapshot) -> Self {
        let memory = &snapshot.memory;
        let mut examples = Self::default();
        // A suspect is a group of related failed launches. Use only those that allow conclusions about other offerings.
        for suspect in memory.attempts.suspects.iter().filter(|suspect| suspect.may_widen()) {
            examples.faulty.extend(suspect.failed.iter().map(|attempt| attempt.offering.clone()));
            examples.working.extend(suspect.working.iter().map(|attempt| attempt.offering.clone()));
        }

        // An offering is also faulty if its Kubernetes nodes or Ray workers turned out worse than it declares.
        for (id, learned) in &memory.kube.learned {
            if !learned.taints.is_empty()
                || !learned.missing_labels.is_empty()
                || is_much_smaller(&learned.allocatable, &learned.declared)
            {
                examples.faulty.insert(id.clone());
            }
        }
        for (id, offering) in &memory.offerings {
            if offering
                .size_shortfall
                .as_ref()
                .is_some_and(|shortfall| is_much_smaller(&shortfall.observed, &shortfall.declared))
            {
                examples.faulty.insert(id.clone());
            }
        }

        // The next plan is about to record these failed launches, and sends their demand to other offerings at once.
        for report in &snapshot.reports {
            if matches!(&report.outcome, EffectOutcome::Failed(_))
                && let Some(record) = snapshot.instances.iter().find(|record| *record.id() == report.instance)
                // A record without a machine id means that the failed call was a launch.
                && record.state().cloud_id().is_none()
            {
                examples.faulty.insert(record.offering().clone());
            }
        }
        examples
    }

    /// The examples that belong to one pool with `requirements`. Those of other pools say nothing about it.
    pub(super) fn for_pool(&self, pool: &PoolName) -> Self {
        Self { faulty: ids_in_pool(&self.faulty, pool), working: ids_in_pool(&self.working, pool) }
    }

    pub(super) fn contains(&self, id: &OfferingId) -> bool {
        self.faulty.contains(id) || self.working.contains(id)
    }

    /// Looks up the pools and attributes of the examples in `offerings`.
    pub(super) fn attributes_among<'o>(&self, offerings: &'o [Offering]) -> ExampleAttributes<'o> {
        let attributes_of = |ids: &BTreeSet<OfferingId>| {
            let examples = offerings.iter().filter(|offering| ids.contains(&offering.id));
            examples.map(|offering| (&offering.pool.name, Attributes::from_offering(offering))).collect()
        };
        ExampleAttributes { faulty: attributes_of(&self.faulty), working: attributes_of(&self.working) }
    }
}

/// Whether a resource is more than 10% below its declared amount. Nearly all real nodes lack a few percent, so counting
/// that as a fault would only lengthen the shortlist.
fn is_much_smaller(observed: &Resources, declared: &Resources) -> bool {
    observed.iter().any(|(name, amount)| amount.times(10) < declared.get(name).times(9))
}

/// The pool and the attributes of each of the [`Examples`].
pub(super) struct ExampleAttributes<'o> {
    faulty: Vec<(&'o PoolName, Attributes)>,
    working: Vec<(&'o PoolName, Attributes)>,
}

/// For each of [`Attribute::ALL`], whether an offering shares it with an example of its pool.
type SharedAttributes = [bool; Attribute::ALL.len()];

/// What an offering has in common with the examples. A field is `None` if the pool has no example of that kind.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Resemblance {
    to_faulty: Option<SharedAttributes>,
    to_working: Option<SharedAttributes>,
}

impl ExampleAttributes<'_> {
    pub(super) fn resemblance_of(&self, offering: &Offering) -> Resemblance {
        Resemblance {
            to_faulty: shared_attributes(offering, &self.faulty),
            to_working: shared_attributes(offering, &self.working),
        }
    }
}

/// `None` if none of the examples is in the offering's pool.
fn shared_attributes(offering: &Offering, examples: &[(&PoolName, Attributes)]) -> Option<SharedAttributes> {
    let same_pool = examples.iter().filter(|(pool, _)| **pool == offering.pool.name);
    same_pool.clone().next()?;

    let attributes = Attributes::from_offering(offering);
    Some(
        Attribute::ALL
            .map(|attribute| same_pool.clone().any(|(_, example)| attributes.shares(attribute, example))),
    )
}
