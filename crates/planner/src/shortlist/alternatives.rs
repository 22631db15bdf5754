//! A cloud knows better than Ostler which spot market has capacity, so a launch may leave it a choice.

use super::Rival;
use super::needs::Needs;
use crate::snapshot::Snapshot;
use crate::supply::health::PoolHealth;
use crate::supply::markets::is_near;
use alloc::vec::Vec;
use ostler_model::{Pool, PoolId};

impl Snapshot {
    /// The other spot offerings in its zone that hold the same pods as this one, at nearly its price.
    pub fn alternatives_to(&self, offering: &PoolId) -> Vec<Pool> {
        let Some(own) = self.pools.iter().find(|pool| pool.id == *offering && pool.is_spot()) else {
            return Vec::new();
        };
        let needs = Needs::of(self);
        let kind = needs.kind_of(own);
        let own_place = place(own);
        let planned = Rival { pool: own, useful: needs.useful(own) };

        let will_do = |other: &&Pool| {
            other.instance_type != own.instance_type
                && self.is_affordable(other, own)
                && place(other) == own_place
                && Rival { pool: other, useful: needs.useful(other) }.can_stand_in_for(&planned)
                && needs.kind_of(other) == kind
                && self.is_trouble_free(other)
        };
        self.pools.iter().filter(will_do).cloned().collect()
    }

    /// The plan has checked the `limits` only at its own price.
    fn is_affordable(&self, other: &Pool, own: &Pool) -> bool {
        other.price <= own.price || self.policy.limits.is_none() && is_near(other.price, own.price)
    }

    fn is_trouble_free(&self, pool: &Pool) -> bool {
        let health = PoolHealth { memory: &self.memory, pool, policy: &self.policy, now: self.now };
        let kube = &self.memory.kube;
        health.is_sound()
            && health.closed(self.instances.iter()).is_none()
            && kube.not_taken.iter().all(|one| *one.by != *pool.id.as_str())
            && kube
                .learned
                .get(&pool.id)
                .is_none_or(|learned| learned.taints.is_empty() && learned.lacks.is_empty())
    }
}

/// All that its id says beside the instance type.
fn place(pool: &Pool) -> Option<(&str, &str)> {
    pool.id.as_str().split_once(&alloc::format!("/{}-", pool.instance_type))
}
