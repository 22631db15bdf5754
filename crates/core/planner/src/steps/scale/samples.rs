//! Predicts the allocatable resources, labels and taints of an offering that has had no node yet, from the nodes of
//! other offerings in its pool. An offering is one kind of machine of a pool, and a *sample* is what was observed on
//! the nodes of one offering.
//!
//! Real nodes can differ from what their offering declares, for example by reserved memory or an extra taint. One node
//! is evidence for its instance type in all zones. A prediction for another type needs nodes of two different types,
//! and covers only what they agree on. The most similar offerings are used, and of those the newest observations, so a
//! single good node is enough to correct a pessimistic prediction.

use crate::attempts::attributes::{Attribute, Attributes};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{Offering, PoolName, Quantity, Resources};

/// The attributes that a sample must share with an offering, from the closest match to the loosest. The last level
/// accepts any offering of the pool. `Platform` is the architecture and the capacity type together.
const SIMILARITY_LEVELS: [&[Attribute]; 3] =
    [&[Attribute::Family, Attribute::Accelerators], &[Attribute::Platform, Attribute::Accelerators], &[]];

/// What has been observed on the nodes of one offering.
struct Sample<'a, T> {
    offering: &'a Offering,
    attributes: Attributes,
    observed: T,
}

/// Observations of nodes, by pool: one for each offering, the newest first. `T` is the observed data, such as the
/// resources.
pub(crate) struct Samples<'a, T>(BTreeMap<&'a PoolName, Vec<Sample<'a, T>>>);

/// Ranks the candidates for a trial launch, a single machine that tests the predictions. The lowest rank wins, and the
/// fields are compared in order: avoid the price of accelerators, and then prefer what has not been sampled yet.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TrialLaunchRank {
    has_accelerators: bool,
    /// Whether a sample has the same architecture and capacity type.
    is_platform_sampled: bool,
    is_family_sampled: bool,
}

impl<'a, T> Samples<'a, T> {
    pub(crate) fn new(newest_first: impl Iterator<Item = (&'a Offering, T)>) -> Self {
        // A plain pool is configured as a single kind of machine, so there is no other offering to predict.
        let mut by_pool: BTreeMap<&PoolName, Vec<_>> = BTreeMap::new();
        for (offering, observed) in newest_first.filter(|(offering, _)| !offering.pool.is_plain()) {
            let sample = Sample { offering, attributes: Attributes::from_offering(offering), observed };
            by_pool.entry(&offering.pool.name).or_default().push(sample);
        }
        Self(by_pool)
    }

    /// Up to two observations from which the nodes of `offering` can be predicted.
    pub(crate) fn closest_observations(&self, offering: &Offering) -> Vec<&T> {
        self.closest_samples(offering).into_iter().map(|sample| &sample.observed).collect()
    }

    /// The observations of the offering's own instance type, followed by all of its pool, each the newest first. The
    /// former therefore occur twice.
    pub(crate) fn same_type_then_pool(&self, offering: &Offering) -> impl Iterator<Item = &T> {
        self.of_same_type(offering).chain(self.of_same_pool(offering)).map(|sample| &sample.observed)
    }

    /// The offering's rank for a trial launch. A pool with a single offering has no samples, and gets the lowest rank.
    pub(crate) fn trial_launch_rank(&self, offering: &Offering) -> TrialLaunchRank {
        if offering.pool.is_plain() {
            return TrialLaunchRank::default();
        }

        let attributes = Attributes::from_offering(offering);
        let is_sampled = |attribute| {
            self.of_same_pool(offering).any(|sample| attributes.shares(attribute, &sample.attributes))
        };
        TrialLaunchRank {
            has_accelerators: attributes.has_accelerators,
            is_platform_sampled: is_sampled(Attribute::Platform),
            is_family_sampled: is_sampled(Attribute::Family),
        }
    }

    fn of_same_pool(&self, offering: &Offering) -> impl Iterator<Item = &Sample<'a, T>> {
        self.0.get(&offering.pool.name).into_iter().flatten()
    }

    fn of_same_type(&self, offering: &Offering) -> impl Iterator<Item = &Sample<'a, T>> {
        self.of_same_pool(offering).filter(|sample| is_same_type(sample.offering, offering))
    }

    /// One or two samples of the offering's own instance type, or else two of different types that resemble it. Empty
    /// if neither exists.
    fn closest_samples(&self, offering: &Offering) -> Vec<&Sample<'a, T>> {
        let same_type: Vec<_> = self.of_same_type(offering).take(2).collect();
        if !same_type.is_empty() {
            return same_type;
        }
        let has_fewer_than_two_samples = self.of_same_pool(offering).nth(1).is_none();
        if has_fewer_than_two_samples {
            return Vec::new();
        }

        let attributes = Attributes::from_offering(offering);
        for required in SIMILARITY_LEVELS {
            let mut similar = self.of_same_pool(offering).filter(|sample| {
                required.iter().all(|&attribute| attributes.shares(attribute, &sample.attributes))
            });
            if let Some(first) = similar.next()
                && let Some(second) = similar.find(|sample| !is_same_type(sample.offering, first.offering))
                && !are_unrepresentative(&first.attributes, &second.attributes, &attributes)
            {
                return alloc::vec![first, second];
            }
        }
        Vec::new()
    }
}

impl Samples<'_, Resources> {
    /// The resources that a node of the offering is expected to have. For a resource that is absent from the result,
    /// the declared amount applies.
    pub(crate) fn expected_amounts(&self, offering: &Offering) -> Resources {
        let samples = self.closest_samples(offering);
        let Some(first) = samples.first() else { return Resources::default() };

        // An estimate that is too high costs one launch, but one that is too low is never corrected. So the larger
        // amount of the two samples counts. Samples of the same instance type apply as they are.
        if is_same_type(first.offering, offering) {
            let largest = |name| samples.iter().map(|sample| sample.amount(name)).max().unwrap_or_default();
            return first.observed.iter().map(|(name, _)| (name.clone(), largest(name))).collect();
        }

        // Samples of other types are scaled to this one, and matter only where they predict less than it declares.
        let below_declared = offering.resources.iter().filter_map(|(name, declared)| {
            let expected = samples.iter().map(|sample| self.extrapolate(sample, name, declared)).max()?;
            (expected < declared).then(|| (name.clone(), expected))
        });
        below_declared.collect()
    }

    /// Estimates the real amount of a resource on a type that declares `declared`, assuming that the type falls short
    /// for the same reason as the sample.
    fn extrapolate(&self, sample: &Sample<'_, Resources>, name: &str, declared: Quantity) -> Quantity {
        let sample_amount = sample.amount(name);
        let sample_declared = sample.offering.resources.get(name);
        if sample_amount >= sample_declared {
            return declared;
        }

        // If types of different sizes end up with the same amount, a fixed limit applies, such as kubelet's `maxPods`.
        let is_fixed_limit = self.of_same_pool(sample.offering).any(|other| {
            let other_declared = other.offering.resources.get(name);
            other.amount(name) == sample_amount
                && other_declared > sample_amount
                && other_declared != sample_declared
        });
        if is_fixed_limit {
            return declared.min(sample_amount);
        }

        // Otherwise, a part is reserved. Assume that a larger type loses the same amount, and a smaller one the same
        // share. If the sample has 14 of 16 GiB, a type with 32 GiB gets 30, and one with 8 GiB about 7.
        if declared >= sample_declared {
            return declared - (sample_declared - sample_amount);
        }

        // The division rounds down, so add one thousandth to keep the estimate from being too low: 14 of 16 gives 876.
        // Ten-thousandths are only the unit of `Quantity`, and cancel out in the share.
        let share_in_thousandths = sample_amount.as_ten_thousandths().saturating_mul(1000)
            / sample_declared.as_ten_thousandths().max(1)
            + 1;
        Quantity::ten_thousandths(declared.as_ten_thousandths().saturating_mul(share_in_thousandths) / 1000)
    }
}

impl Sample<'_, Resources> {
    /// The observed amount of a resource, or the declared amount if none was observed.
    fn amount(&self, name: &str) -> Quantity {
        self.observed.0.get(name).copied().unwrap_or_else(|| self.offering.resources.get(name))
    }
}

fn is_same_type(left: &Offering, right: &Offering) -> bool {
    !left.instance_type.is_empty()
        && left.instance_type == right.instance_type
        && left.resources == right.resources
}

/// Whether both samples are of a special kind that `target` is not. Nodes with accelerators, Arm nodes and spot nodes
/// often have an image or a taint of their own, so they are no evidence for an ordinary node.
fn are_unrepresentative(first: &Attributes, second: &Attributes, target: &Attributes) -> bool {
    let is_spot = |attributes: &Attributes| attributes.capacity_type == "spot";
    (first.has_accelerators && second.has_accelerators && !target.has_accelerators)
        || (first.is_arm && second.is_arm && !target.is_arm)
        || (is_spot(first) && is_spot(second) && !is_spot(target))
}
