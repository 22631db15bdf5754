//! Infers the cause of failed launches: the attributes that the failed offerings share, and that the working ones lack.
//! An offering is one kind of machine of a pool, such as an instance type in one zone.
//!
//! If `c6g.large` and `m6g.large` fail in zone a, the Arm types of that zone are suspected. If `c6g.large` then works
//! in zone b, the architecture is cleared, and all of zone a is suspected.

use crate::attempts::attributes::{Attribute, Attributes};
use crate::draft::Serial;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{FailureScope, Offering, OfferingId, Price, Timestamp};

/// Failures in more zones than this are not attributed to the zones.
const ZONES_MAX: usize = 2;

/// The last attempt to launch one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Attempt {
    pub(crate) offering: OfferingId,
    pub(crate) attributes: Attributes,
    pub(crate) price: Price,
    /// When the result of the attempt became known.
    pub(crate) at: Timestamp,
    /// The number of the retry round in which the attempt was made. A round is a few attempts and the backoff after
    /// them.
    pub(crate) round: u32,
    /// The serial number of the first machine that was planned together with the attempt. Machines are numbered in the
    /// order of their launch, and the success of an older machine says nothing about this failure.
    /// Unused, and 0, for a success.
    pub(crate) first_disproving_serial: Serial,
    /// The offerings that the refusal covers, if the provider said so.
    pub(crate) scope: Option<Box<FailureScope>>,
}

impl Attempt {
    /// An attempt whose result became known at `at`. For a failure, the caller then sets the last three fields.
    pub(crate) fn new(offering: &Offering, at: Timestamp) -> Self {
        Self {
            offering: offering.id.clone(),
            attributes: Attributes::from_offering(offering),
            price: offering.price,
            at,
            round: 1,
            first_disproving_serial: 0,
            scope: None,
        }
    }

    /// Whether the attempt was for this offering, or its scope covers it. The caller must pass an offering of the
    /// attempt's provider, because the scope is not checked for that.
    pub(super) fn applies_to(&self, offering: &Offering) -> bool {
        self.offering == offering.id || self.scope.as_ref().is_some_and(|scope| scope.covers(offering))
    }
}

/// The failed and the successful launches from which a cause is inferred.
pub(super) struct FailureEvidence<'a> {
    /// The attributes of each offering that has failed.
    pub(super) failed: Vec<&'a Attributes>,
    /// The launches of other offerings of the pool that have succeeded since the first failure.
    pub(super) successes: &'a [Attempt],
    /// The attributes that can cause this kind of failure.
    pub(super) possible_causes: &'static [Attribute],
}

impl FailureEvidence<'_> {
    /// The attributes to which the failures are attributed. If there are none, the whole pool is suspected.
    pub(super) fn blamed_attributes(&self) -> Vec<Attribute> {
        let mut shared: Vec<Attribute> = self
            .possible_causes
            .iter()
            .copied()
            .filter(|&attribute| self.is_common_to_failures(attribute))
            .collect();

        // Prefer the attributes that no working offering has. If there is none, only their combination can be the
        // cause.
        let is_unique_to_failures = |&attribute: &Attribute| {
            self.successes.iter().all(|success| !self.any_failure_shares(attribute, &success.attributes))
        };
        if shared.iter().any(is_unique_to_failures) {
            shared.retain(is_unique_to_failures);
        }
        shared
    }

    /// Whether an offering has all blamed attributes. A single failure is no evidence against other offerings.
    pub(super) fn covers(&self, offering: &Attributes) -> bool {
        self.failed.len() > 1
            && self
                .blamed_attributes()
                .into_iter()
                .all(|attribute| self.any_failure_shares(attribute, offering))
    }

    /// Whether an offering has worked although it has all blamed attributes, so that the failures have no common cause.
    pub(super) fn is_refuted(&self) -> bool {
        self.successes.iter().any(|success| self.covers(&success.attributes))
    }

    /// Whether the offering's instance type, zone and capacity type each occur among the failures. If so, trying the
    /// offering would add little evidence. Always `false` if its instance type is unknown.
    pub(super) fn resembles(&self, offering: &Attributes) -> bool {
        !offering.instance_type.is_empty()
            && [Attribute::InstanceType, Attribute::Zone, Attribute::CapacityType]
                .into_iter()
                .all(|attribute| self.any_failure_shares(attribute, offering))
    }

    /// Whether the offering is like at least one of the failed ones in this attribute. For [`Attribute::Size`], that
    /// means having more than half of the CPUs of a failed offering, so it includes all larger ones.
    pub(super) fn any_failure_shares(&self, attribute: Attribute, offering: &Attributes) -> bool {
        self.failed.iter().any(|failed| offering.shares(attribute, failed))
    }

    /// Whether the failed offerings are alike enough in this attribute for it to be their cause.
    fn is_common_to_failures(&self, attribute: Attribute) -> bool {
        match attribute {
            // `Size` stands for "this large or larger". That is true of all failures if the smallest one is the bound.
            Attribute::Size => true,
            Attribute::Zone => {
                self.failed.iter().map(|failed| &failed.zone).collect::<BTreeSet<_>>().len() <= ZONES_MAX
            }
            // A lack of accelerators causes no failure, and blaming it would send work to machines that have them.
            Attribute::Accelerators => self.failed.iter().all(|failed| failed.has_accelerators),
            _ => self.failed.windows(2).all(|pair| pair[0].shares(attribute, pair[1])),
        }
    }
}
