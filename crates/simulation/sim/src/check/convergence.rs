//! The simulator's `settled` invariant check, which runs once, after all demand is gone and plans have stopped changing
//! anything. Machines and instance records (Ostler's stored state of each machine) must then match one to one, and each
//! pool must be at its minimum.

use super::minimum::{
    counts_toward_min, effective_min, group_name, is_scaled_by_request, limits_allow_min,
    one_offering_per_group,
};
use super::record_of;
use crate::environment::{Environment, WorkloadEnv};
use crate::simulation::Violation;
use ostler_model::{Millis, Offering, OfferingId, Timestamp};
use std::collections::BTreeMap;

/// For this long after a scheduled minimum has ended, its machines may still be waiting for their idle timeout.
const SCHEDULE_GRACE_PERIOD: Millis = Millis::secs(100);

/// Checks the final state of every workload. `clock` is the time on Ostler's clock, by which schedules apply.
///
/// # Errors
/// The first violation.
pub(crate) fn check_convergence(env: &Environment, clock: Timestamp) -> Result<(), Violation> {
    for workload_env in env.workloads.values() {
        if let Err(message) = check_workload(workload_env, env.now, clock) {
            return Err(Violation { at: env.now, check: "settled", message });
        }
    }
    Ok(())
}

fn check_workload(workload_env: &WorkloadEnv, now: Timestamp, clock: Timestamp) -> Result<(), String> {
    if let Some(machine) =
        workload_env.machines.iter().find(|machine| record_of(workload_env, machine).is_none())
    {
        return Err(format!("machine {} of {} has no record", machine.id, machine.offering));
    }
    if let Some(record) = workload_env.records_without_machine().next() {
        return Err(format!("record {} ({}) has no machine", record.id(), record.state().name()));
    }

    let workers = workload_env.cluster.workers(now);
    if is_scaled_by_request(workload_env) {
        check_total_workers(workload_env, workers.values().sum(), now)
    } else {
        check_workers_per_pool(workload_env, &workers, now, clock)
    }
}

/// Checks the total number of workers of a Polars cluster, for which only the sum of the pools' minimums holds. The
/// total may be below that sum if a limit leaves no room for some pool's minimum.
fn check_total_workers(workload_env: &WorkloadEnv, count: u64, now: Timestamp) -> Result<(), String> {
    let min: u64 = one_offering_per_group(workload_env).map(effective_min).sum();
    // A scheduled minimum adds workers. Only the Polars scheduler knows when those are free, so they stay until its
    // next scale request, even after the schedule has ended.
    let max = min + workload_env.setup.policy.schedule.iter().map(|entry| u64::from(entry.min)).sum::<u64>();
    let is_limited =
        !workload_env.setup.offerings.iter().all(|offering| limits_allow_min(workload_env, offering, now));

    if count > max || (count < min && !is_limited) {
        return Err(format!("there are {count} workers, the minimum is {min}"));
    }
    Ok(())
}

/// Checks that each pool has at least its minimum, unless a limit prevents that, and no more workers than its schedule
/// or its headroom explains. Also fails if a pool that is no longer configured has workers.
fn check_workers_per_pool(
    workload_env: &WorkloadEnv,
    workers: &BTreeMap<OfferingId, u64>,
    now: Timestamp,
    clock: Timestamp,
) -> Result<(), String> {
    if let Some(offering) = workers.keys().find(|offering| workload_env.offering(offering).is_none()) {
        return Err(format!("pool {offering} is no longer configured, and still has workers"));
    }

    let policy = &workload_env.setup.policy;
    for offering in one_offering_per_group(workload_env) {
        let count: u64 =
            workers.iter().filter(|(id, _)| counts_toward_min(id, offering)).map(|(_, count)| count).sum();
        let min = effective_min(offering);

        // `min_at` is the minimum at a time, which a schedule may have raised. Headroom is not added to that minimum,
        // because idle nodes count toward both: a minimum of 2 and a headroom of 3 explain 3 workers.
        let min_now = policy.min_at(offering, clock);
        let recent_min = policy.min_at(offering, clock - SCHEDULE_GRACE_PERIOD);
        let kept_for_min = min_now.max(recent_min).min(offering.max);
        let max = u64::from(kept_for_min.max(headroom_count(workload_env, offering)));

        let is_too_small = count < min && limits_allow_min(workload_env, offering, now);
        if is_too_small || count > max {
            let name = group_name(offering);
            return Err(format!("pool {name} has {count} workers, its minimum is {min}"));
        }
    }
    Ok(())
}

/// The number of spare nodes (`headroom`) that is configured for the offering's pool. An offering is one of the pool's
/// kinds of machine, and headroom that names any of them counts.
fn headroom_count(workload_env: &WorkloadEnv, offering: &Offering) -> u32 {
    let mut count = 0;
    for headroom in workload_env.setup.policy.pool_headroom() {
        let target = workload_env.offering(&headroom.pool.as_str().into());
        if headroom.pool.selects(offering)
            || target.is_some_and(|other| other.pool.name == offering.pool.name)
        {
            count += headroom.count;
        }
    }
    count
}
