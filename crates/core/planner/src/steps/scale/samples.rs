//! What the nodes of some offerings say about those of the other offerings in their pool.
//!
//! One node speaks for its instance type in all zones. It takes nodes of two types to speak for more, and only in what
//! they agree on. The closest relatives count, and of those the newest, so one sound node ends a suspicion.

use crate::attempts::attributes::{Attribute, Attributes};
use alloc::vec::Vec;
use ostler_model::{Offering, Quantity, Resources};

/// Ever wider circles around an offering, each by the attributes that its members share. The last is the whole pool.
const CIRCLES: [&[Attribute]; 3] =
    [&[Attribute::Family, Attribute::Accelerators], &[Attribute::Platform, Attribute::Accelerators], &[]];

/// What has been observed on the nodes of one offering.
struct Sample<'a, T> {
    offering: &'a Offering,
    attributes: Attributes,
    observed: T,
}

/// The newest first.
pub(crate) struct Samples<'a, T>(Vec<Sample<'a, T>>);

impl<'a, T> Samples<'a, T> {
    pub(crate) fn new(newest_first: impl Iterator<Item = (&'a Offering, T)>) -> Self {
        let with_siblings = newest_first.filter(|(offering, _)| !offering.pool.is_plain());
        Self(
            with_siblings
                .map(|(offering, observed)| Sample {
                    offering,
                    attributes: Attributes::of(offering),
                    observed,
                })
                .collect(),
        )
    }

    /// The observations that speak for an offering without nodes of its own: none, one or two.
    pub(crate) fn speaking_for(&self, offering: &Offering) -> Vec<&T> {
        self.witnesses(offering).into_iter().map(|sample| &sample.observed).collect()
    }

    /// All observations in the offering's pool: those of its own type, and then the newest first.
    pub(crate) fn closest_first(&self, offering: &Offering) -> impl Iterator<Item = &T> {
        self.of_type(offering).chain(self.of_pool(offering)).map(|sample| &sample.observed)
    }

    /// How little a node of this offering would add to what is known. Accelerators come last, for their price.
    pub(crate) fn familiarity(&self, offering: &Offering) -> [bool; 3] {
        if offering.pool.is_plain() {
            return [false; 3];
        }

        let own = Attributes::of(offering);
        let is_known = |attribute| self.of_pool(offering).any(|one| own.shares(attribute, &one.attributes));
        [own.has_accelerators, is_known(Attribute::Platform), is_known(Attribute::Family)]
    }

    fn of_pool(&self, offering: &Offering) -> impl Iterator<Item = &Sample<'a, T>> {
        self.0.iter().filter(|one| one.offering.pool.name == offering.pool.name)
    }

    fn of_type(&self, offering: &Offering) -> impl Iterator<Item = &Sample<'a, T>> {
        self.of_pool(offering).filter(|one| is_same_type(one.offering, offering))
    }

    fn witnesses(&self, offering: &Offering) -> Vec<&Sample<'a, T>> {
        let of_its_type: Vec<_> = self.of_type(offering).take(2).collect();
        if !of_its_type.is_empty() || self.of_pool(offering).nth(1).is_none() {
            return of_its_type;
        }

        let own = Attributes::of(offering);
        for circle in CIRCLES {
            let mut members = self
                .of_pool(offering)
                .filter(|one| circle.iter().all(|&attribute| own.shares(attribute, &one.attributes)));
            if let Some(first) = members.next()
                && let Some(second) = members.find(|one| !is_same_type(one.offering, first.offering))
                && !are_special([&first.attributes, &second.attributes], &own)
            {
                return alloc::vec![first, second];
            }
        }
        Vec::new()
    }
}

impl Samples<'_, Resources> {
    /// The amounts that a node of the offering is expected to have in place of the declared ones.
    pub(crate) fn expected_amounts(&self, offering: &Offering) -> Resources {
        let witnesses = self.witnesses(offering);
        let Some(first) = witnesses.first() else { return Resources::default() };
        if is_same_type(first.offering, offering) {
            let most = |name| witnesses.iter().map(|one| one.has(name)).max().unwrap_or_default();
            return first.observed.iter().map(|(name, _)| (name.clone(), most(name))).collect();
        }

        // Too high a guess costs one launch, but too low a one is never corrected. So the better witness counts.
        let expected = offering.resources.iter().filter_map(|(name, declared)| {
            let amount = witnesses.iter().map(|one| self.extrapolate(one, name, declared)).max()?;
            (amount < declared).then(|| (name.clone(), amount))
        });
        expected.collect()
    }

    /// What a type that declares this amount has of a resource, if it falls short for the same reason as the witness.
    fn extrapolate(&self, witness: &Sample<'_, Resources>, name: &str, declared: Quantity) -> Quantity {
        let has = witness.has(name);
        let should_have = witness.offering.resources.get(name);
        if has >= should_have {
            return declared;
        }

        // Types of different sizes with the same amount show that it is fixed, as by `maxPods`.
        let is_fixed = self.of_pool(witness.offering).any(|other| {
            let other_should_have = other.offering.resources.get(name);
            other.has(name) == has && other_should_have > has && other_should_have != should_have
        });
        if is_fixed {
            return declared.min(has);
        }

        // Otherwise a part is reserved. A larger type lacks at least as much, and a smaller one as large a share.
        if declared >= should_have {
            return declared - (should_have - has);
        }
        let thousandths =
            has.as_ten_thousandths().saturating_mul(1000) / should_have.as_ten_thousandths().max(1) + 1;
        Quantity::ten_thousandths(declared.as_ten_thousandths().saturating_mul(thousandths) / 1000)
    }
}

impl Sample<'_, Resources> {
    fn has(&self, name: &str) -> Quantity {
        self.observed.0.get(name).copied().unwrap_or_else(|| self.offering.resources.get(name))
    }
}

fn is_same_type(one: &Offering, other: &Offering) -> bool {
    !one.instance_type.is_empty()
        && one.instance_type == other.instance_type
        && one.resources == other.resources
}

/// Nodes with accelerators, Arm nodes and spot nodes often have an image or a taint of their own. What only such
/// nodes have shown says nothing about an ordinary one.
fn are_special(witnesses: [&Attributes; 2], other: &Attributes) -> bool {
    let kinds: [fn(&Attributes) -> bool; 3] =
        [|one| one.has_accelerators, |one| one.is_arm, |one| one.capacity_type == "spot"];
    kinds.into_iter().any(|is_special| witnesses.into_iter().all(is_special) && !is_special(other))
}
