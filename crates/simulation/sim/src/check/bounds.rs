//! The simulator's `bounds` invariant check: no new machine exceeds the maximum of its offering (its kind of machine in
//! a pool), `max_workers` or one of the `limits`.
//!
//! Only machines with a live *instance record* count, which is Ostler's stored state of one machine. If a launch timed
//! out and its machine appears later, that machine counts only once Ostler has adopted it. A lowered bound applies only
//! to launches that are decided later.

use super::{Check, limits, record_of, requesting_record};
use crate::environment::{Environment, WorkloadEnv};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudInstance, Offering, OfferingId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct BoundsCheck;

impl Check for BoundsCheck {
    fn name(&self) -> &'static str {
        "bounds"
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        for workload_env in env.workloads.values() {
            check_new_machines(workload_env, env.now)?;
        }
        Ok(())
    }
}

/// Checks the bounds for each machine that was created at `now`.
fn check_new_machines(workload_env: &WorkloadEnv, now: Timestamp) -> Result<(), String> {
    // After losing its state store, Ostler cannot know the size and price of offerings (kinds of machine) that are no
    // longer configured, so those do not count then.
    let removed: &[Offering] =
        if workload_env.has_lost_a_store { &[] } else { &workload_env.removed_offerings };
    let mut existing: BTreeMap<&OfferingId, u64> = BTreeMap::new();
    for machine in &workload_env.machines {
        *existing.entry(&machine.offering).or_default() += 1;
    }

    // The offering and request time of each batch of launches that has passed the quick test below.
    let mut passed_batches = BTreeSet::new();
    for machine in workload_env.machines.iter().filter(|machine| machine.created_at == Some(now)) {
        let requested_at = requesting_record(workload_env, machine).map_or(now, Instance::since);
        if passed_batches.contains(&(&machine.offering, requested_at)) {
            continue;
        }
        let Some(offering) = workload_env.offering(&machine.offering) else { continue };

        // Quick test: finding the records of a large launch is slow, and unnecessary if the bounds hold even when every
        // existing machine counts. For speed, the machines of all offerings are compared with both maximums.
        let count_existing = |other: &Offering| existing.get(&other.id).copied().unwrap_or(0);
        let workload_max = workload_env.setup.policy.max_workers.unwrap_or(u32::MAX);
        let lowest_max = workload_max.min(offering.max);
        if limits::exceeded_limit(workload_env, offering, requested_at, removed, count_existing).is_none()
            && workload_env.machines.len() <= lowest_max as usize
        {
            passed_batches.insert((&machine.offering, requested_at));
            continue;
        }

        if has_live_record(workload_env, machine)
            && !was_requested_before_reconfiguration(workload_env, machine)
        {
            check_known_machines(workload_env, offering, requested_at, removed)?;
        }
    }
    Ok(())
}

/// Checks the bounds that apply to `offering`, counting only the machines that Ostler knew of at `requested_at`.
/// `removed` lists the offerings that are no longer configured, but whose machines still count toward the limits.
fn check_known_machines(
    workload_env: &WorkloadEnv,
    offering: &Offering,
    requested_at: Timestamp,
    removed: &[Offering],
) -> Result<(), String> {
    let count_known = |other: &Offering| known_machine_count(workload_env, Some(&other.id), requested_at);
    if let Some(limit) = limits::exceeded_limit(workload_env, offering, requested_at, removed, count_known) {
        return Err(format!("a new machine of pool {} exceeds {limit}", offering.id));
    }

    let count = count_known(offering);
    if count > u64::from(offering.max) {
        return Err(format!("pool {} has {count} machines, at most {} may be", offering.id, offering.max));
    }

    let all = known_machine_count(workload_env, None, requested_at);
    if let Some(max) = workload_env.setup.policy.max_workers
        && all > u64::from(max)
    {
        return Err(format!("there are {all} machines in all, at most {max} may be"));
    }
    Ok(())
}

/// Whether the machine's launch was decided before the last configuration change, and so under the old bounds.
fn was_requested_before_reconfiguration(workload_env: &WorkloadEnv, machine: &CloudInstance) -> bool {
    requesting_record(workload_env, machine).is_some_and(|record| {
        record.since() <= workload_env.reconfigured_at
            || workload_env.launches_before_reconfiguration.contains(&(record.id().clone(), record.attempt()))
    })
}

/// The number of machines whose record existed at the time `at` and is not terminated. `None` counts all offerings.
fn known_machine_count(workload_env: &WorkloadEnv, offering: Option<&OfferingId>, at: Timestamp) -> u64 {
    let mut count = 0;
    for machine in
        workload_env.machines.iter().filter(|machine| offering.is_none_or(|id| machine.offering == *id))
    {
        let first_entry = record_of(workload_env, machine).and_then(|record| record.history().first());
        if has_live_record(workload_env, machine) && first_entry.is_none_or(|entry| entry.at <= at) {
            count += 1;
        }
    }
    count
}

fn has_live_record(workload_env: &WorkloadEnv, machine: &CloudInstance) -> bool {
    record_of(workload_env, machine).is_some_and(|record| record.state().name() != StateName::Terminated)
}
