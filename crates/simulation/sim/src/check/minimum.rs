//! The simulator's `minimum` invariant check: a pool does not stay below its minimum for long, unless a fault or a
//! limit prevents launches.
//!
//! An offering is one kind of machine of a pool. The offerings of a pool with `requirements` come from the instance
//! type catalogue, and share one minimum.

use super::{Check, limits};
use crate::cluster::AnyCluster;
use crate::environment::{Environment, WorkloadEnv};
use ostler_model::{Millis, Offering, OfferingId, Timestamp, WorkloadId};
use std::collections::BTreeMap;

/// How long a pool may be below its minimum. Longer than Ostler takes to notice a missing machine and launch another.
const REFILL_TIMEOUT: Millis = Millis::secs(180);
/// The time allowed from the end of a launch backoff until a machine exists.
const LAUNCH_TIME: Millis = Millis::secs(60);

#[derive(Debug, Default)]
pub(super) struct MinimumCheck {
    /// Since when each pool has been below its minimum without an excuse, by [`group_name`].
    below_since: BTreeMap<(WorkloadId, OfferingId), Timestamp>,
}

impl Check for MinimumCheck {
    fn name(&self) -> &'static str {
        "minimum"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        for (id, workload_env) in
            env.workloads.iter().filter(|(_, workload_env)| !is_scaled_by_request(workload_env))
        {
            for offering in
                one_offering_per_group(workload_env).filter(|offering| effective_min(offering) > 0)
            {
                let key = (id.clone(), group_name(offering));
                let count = workload_env
                    .live_machines()
                    .filter(|machine| counts_toward_min(&machine.offering, offering))
                    .count();
                let is_below = (count as u64) < effective_min(offering)
                    && limits_allow_min(workload_env, offering, env.now);

                // Ostler does not terminate busy machines of other pools to make room.
                let max_workers = workload_env.setup.policy.max_workers;
                let is_full = max_workers.is_some_and(|max| workload_env.machines.len() >= max as usize);
                let is_excused = || {
                    let is_blocked_by_work = is_full && workload_env.cluster.is_busy();
                    let has_active_fault = !env.is_fault_free_for(Millis(0));
                    is_blocked_by_work || has_active_fault
                };
                if !is_below || is_excused() {
                    self.below_since.remove(&key);
                    continue;
                }

                // After a fault, the pool may have to wait out the longest launch backoff.
                let since = *self.below_since.entry(key).or_insert(env.now);
                let recovery_time =
                    Millis(workload_env.setup.policy.launch_backoff_max.0.saturating_add(LAUNCH_TIME.0));
                if env.now.since(since) > REFILL_TIMEOUT && env.is_fault_free_for(recovery_time) {
                    return Err(format!(
                        "pool {} has {count} machines, its minimum is {}",
                        group_name(offering),
                        effective_min(offering)
                    ));
                }
            }
        }
        Ok(())
    }
}

/// The first offering of each group that has a minimum of its own. The offerings of a pool with `requirements` form one
/// group, and are adjacent. Any other offering is a group by itself.
pub(super) fn one_offering_per_group(workload_env: &WorkloadEnv) -> impl Iterator<Item = &Offering> {
    let mut rest = &workload_env.setup.offerings[..];
    std::iter::from_fn(move || {
        let first = rest.first()?;
        let group_size = if first.is_from_catalogue() {
            rest.partition_point(|offering| offering.pool.name == first.pool.name)
        } else {
            1
        };
        rest = &rest[group_size..];
        Some(first)
    })
}

/// The pool's name for an offering of a pool with `requirements`, and otherwise the offering's own id.
pub(super) fn group_name(offering: &Offering) -> OfferingId {
    if offering.is_from_catalogue() { offering.pool.name.as_str().into() } else { offering.id.clone() }
}

/// Whether a machine that is tagged with the offering id `tag` counts toward the minimum of `offering`'s group.
pub(super) fn counts_toward_min(tag: &OfferingId, offering: &Offering) -> bool {
    *tag == offering.id
        || (offering.is_from_catalogue() && tag.presumed_pool() == offering.pool.name.as_str())
}

/// The larger of the offering's and its pool's minimum, capped at the offering's maximum.
pub(super) fn effective_min(offering: &Offering) -> u64 {
    offering.min.max(offering.pool.min).min(offering.max).into()
}

/// Whether the workload's scheduler requests a worker count and chooses which workers are removed, as with Polars. Only
/// the sum of the pools' minimums then holds.
pub(super) fn is_scaled_by_request(workload_env: &WorkloadEnv) -> bool {
    matches!(workload_env.cluster, AnyCluster::Polars(_))
}

/// Whether the limits allow another machine of the offering, and `max_workers` allows the sum of all minimums. Both
/// take precedence over a minimum.
pub(super) fn limits_allow_min(workload_env: &WorkloadEnv, offering: &Offering, now: Timestamp) -> bool {
    let total: u64 = one_offering_per_group(workload_env).map(effective_min).sum();
    limits::limits_allow(workload_env, offering, 1, now)
        && workload_env.setup.policy.max_workers.is_none_or(|max| total <= u64::from(max))
}
