//! A cloud knows better than Ostler which spot market has capacity, so a launch may leave it a choice.

use super::Rival;
use super::needs::Needs;
use crate::snapshot::Snapshot;
use crate::supply::health::OfferingHealth;
use crate::supply::markets::is_near;
use alloc::vec::Vec;
use ostler_model::{Offering, OfferingId};

impl Snapshot {
    /// The other spot offerings in its zone that hold the same pods as this one, at nearly its price.
    pub fn alternatives_to(&self, id: &OfferingId) -> Vec<Offering> {
        let Some(own) = self.offerings.iter().find(|offering| offering.id == *id && offering.is_spot())
        else {
            return Vec::new();
        };
        let needs = Needs::of(self);
        let kind = needs.kind_of(own);
        let own_place = place(own);
        let planned = Rival { offering: own, useful: needs.useful(own) };

        let will_do = |other: &&Offering| {
            other.instance_type != own.instance_type
                && self.is_affordable(other, own)
                && place(other) == own_place
                && Rival { offering: other, useful: needs.useful(other) }.can_stand_in_for(&planned)
                && needs.kind_of(other) == kind
                && self.is_trouble_free(other)
        };
        self.offerings.iter().filter(will_do).cloned().collect()
    }

    /// The plan has checked the `limits` only at its own price.
    fn is_affordable(&self, other: &Offering, own: &Offering) -> bool {
        other.price <= own.price || self.policy.limits.is_none() && is_near(other.price, own.price)
    }

    fn is_trouble_free(&self, offering: &Offering) -> bool {
        let health = OfferingHealth { memory: &self.memory, offering, policy: &self.policy, now: self.now };
        let kube = &self.memory.kube;
        health.is_sound()
            && health.closed().is_none()
            && kube.not_taken.iter().all(|one| *one.by != *offering.id.as_str())
            && kube
                .learned
                .get(&offering.id)
                .is_none_or(|learned| learned.taints.is_empty() && learned.lacks.is_empty())
    }
}

/// All that its id says beside the instance type.
fn place(offering: &Offering) -> Option<(&str, &str)> {
    offering.id.as_str().split_once(&alloc::format!("/{}-", offering.instance_type))
}
