//! A fault is put down to what the failed offerings share and the working ones lack.
//!
//! If `c6g.large` and `m6g.large` fail in zone a, the Arm types of that zone are suspected. If `c6g.large` then works in
//! zone b, the architecture is cleared, and all of zone a is suspected.

use crate::attempts::attributes::{Attribute, Attributes};
use crate::draft::Serial;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingId, Price, Scope, Timestamp};

/// Failures in more zones than this have another cause.
const ZONES_MAX: usize = 2;

/// The last attempt to launch one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) offering: OfferingId,
    pub(crate) attributes: Attributes,
    pub(crate) price: Price,
    /// When its outcome was known.
    pub(crate) at: Timestamp,
    /// In which round of its suspect it was made.
    pub(crate) round: u32,
    /// The machines of records before this one were launched earlier, and say nothing against the failure.
    pub(crate) batch: Serial,
    /// What else the provider said that it refuses.
    pub(crate) scope: Option<Box<Scope>>,
}

impl Attempt {
    pub(crate) fn of(offering: &Offering, at: Timestamp) -> Self {
        let attributes = Attributes::of(offering);
        Self {
            offering: offering.id.clone(),
            attributes,
            price: offering.price,
            at,
            round: 1,
            batch: 0,
            scope: None,
        }
    }

    /// The offering must be of the same provider.
    pub(super) fn is_of(&self, offering: &Offering) -> bool {
        self.offering == offering.id || self.scope.as_ref().is_some_and(|scope| scope.covers(offering))
    }
}

pub(super) struct Evidence<'a> {
    pub(super) failed: Vec<&'a Attributes>,
    pub(super) working: &'a [Attempt],
    /// What could have caused such failures.
    pub(super) candidates: &'static [Attribute],
}

impl Evidence<'_> {
    /// The attributes that are to blame. Without any, the whole pool is.
    pub(super) fn blamed(&self) -> Vec<Attribute> {
        let mut shared: Vec<Attribute> =
            self.candidates.iter().copied().filter(|&attribute| self.is_shared(attribute)).collect();

        let no_success_has = |&attribute: &Attribute| {
            self.working.iter().all(|success| !self.has_failed(attribute, &success.attributes))
        };
        if shared.iter().any(no_success_has) {
            shared.retain(no_success_has);
        }
        shared
    }

    /// A single failure says nothing about other offerings.
    pub(super) fn covers(&self, other: &Attributes) -> bool {
        self.failed.len() > 1 && self.blamed().into_iter().all(|attribute| self.has_failed(attribute, other))
    }

    /// Whether an offering has worked although it has all that the failed ones share.
    pub(super) fn is_refuted(&self) -> bool {
        self.working.iter().any(|success| self.covers(&success.attributes))
    }

    /// Whether both its type and its zone have failed, so that another offering would show more.
    pub(super) fn resembles(&self, other: &Attributes) -> bool {
        !other.instance_type.is_empty()
            && [Attribute::InstanceType, Attribute::Zone, Attribute::CapacityType]
                .into_iter()
                .all(|attribute| self.has_failed(attribute, other))
    }

    pub(super) fn has_failed(&self, attribute: Attribute, other: &Attributes) -> bool {
        self.failed.iter().any(|failed| other.shares(attribute, failed))
    }

    fn is_shared(&self, attribute: Attribute) -> bool {
        match attribute {
            Attribute::Size => true,
            Attribute::Zone => {
                self.failed.iter().map(|one| &one.zone).collect::<BTreeSet<_>>().len() <= ZONES_MAX
            }
            // A lack of accelerators causes no fault, and must not send work to machines that have them.
            Attribute::Accelerators => self.failed.iter().all(|one| one.has_accelerators),
            _ => self.failed.windows(2).all(|pair| pair[0].shares(attribute, pair[1])),
        }
    }
}
